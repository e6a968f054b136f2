"""A program with keep() that ends in the way that its argument names, for keep_end_test.py. It prints "give" when it
has written its state."""

import asyncio
import multiprocessing
import os
import signal
import sys
import threading
import time

import memberd
import memberd.aio


def serve(way):
    def give(_):
        if way == "sigterm-twice":
            os.kill(os.getpid(), signal.SIGTERM)
            time.sleep(600)
        print("give", flush=True)

    def request(pause):
        time.sleep(pause)
        with me.hold("key", wait=30):
            print("held", flush=True)

    me = memberd.connect().keep(f"python-{way}", 0, give=give, may_lose_writes=True)
    if way == "fork-with-thread":
        threading.Thread(target=request, args=[1]).start()
    else:
        request(0)
    if way.startswith("sigterm"):
        os.kill(os.getpid(), signal.SIGTERM)
        while True:
            time.sleep(0.05)


def end_inside_hold(way):
    cluster = memberd.connect()
    me = cluster.keep(
        f"python-{way}",
        0,
        give=lambda keys: keys.contains("key") and print("give", flush=True),
        limit=600,
        may_lose_writes=True,
    )
    if way == "exit-in-hold":
        me.hold("key", wait=30).__enter__()
        return
    signal.signal(signal.SIGTERM, lambda *_: (me.stop() if way == "stop-in-hold" else cluster.close(), sys.exit()))
    with me.hold("key", wait=30):
        try:
            os.kill(os.getpid(), signal.SIGTERM)
            time.sleep(600)
        finally:
            time.sleep(0.5)
            print("held", flush=True)


def hold_in_child():
    me = memberd.connect().keep("python-forks", 0)
    with me.hold("key", wait=30):
        child = os.fork()
    if child:
        return os.waitstatus_to_exitcode(os.wait()[1])
    try:
        me.hold("key", wait=600).__enter__()
    except memberd.Elsewhere as error:
        print("has it" if me.has("key") or me.is_settled() else "refused")
        print(error, file=sys.stderr)


async def serve_in_loop(way):
    cluster = await memberd.aio.connect()
    me = await cluster.keep(
        f"python-{way}", 0, give=lambda _: asyncio.to_thread(print, "give", flush=True), limit=600, may_lose_writes=True
    )
    held = await me.hold("key", wait=30).__aenter__()
    if way != "loop-stopped-with-hold":
        await held.__aexit__()
    return me


if __name__ == "__main__":
    if sys.argv[1] == "hold-in-child":
        sys.exit(hold_in_child())
    if sys.argv[1].endswith("-in-hold"):
        sys.exit(end_inside_hold(sys.argv[1]))
    if sys.argv[1].startswith("loop-"):
        loop = asyncio.new_event_loop()
        instance = loop.run_until_complete(serve_in_loop(sys.argv[1]))
        if sys.argv[1] == "loop-resumed":
            asyncio.run(instance.set_weight(0))
            time.sleep(1)
            loop.run_until_complete(instance.stop())
        if sys.argv[1] == "loop-closed":
            loop.close()
        sys.exit()
    if sys.argv[1].startswith("sigterm"):
        serve(sys.argv[1])
    worker = multiprocessing.get_context(sys.argv[1].split("-")[0]).Process(target=serve, args=[sys.argv[1]])
    worker.start()
    worker.join()
    sys.exit(worker.exitcode)
