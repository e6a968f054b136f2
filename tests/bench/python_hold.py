#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Measures a busy key beside asyncio.Lock and threading.Lock: the median time from a request's arrival to its end.

Requests arrive at random, and hold the key for 1 ms. Needs an agent, which it finds as memberd.connect() does.
"""

import asyncio
import itertools
import random
import threading
import time

import tests.support  # noqa: F401 (it makes memberd importable)

import memberd
import memberd.aio

THREADS, ROUNDS, HOLD_S = 64, 5, 0.001


def arrivals(rate, seed):
    """Of one second."""
    chance = random.Random(seed)
    return list(
        itertools.accumulate((chance.expovariate(rate) for _ in range(rate - 1)), initial=time.monotonic() + 0.05)
    )


def with_threads(lock, due):
    def serve(own):
        for at in own:
            time.sleep(max(0, at - time.monotonic()))
            began = time.monotonic()
            with lock():
                time.sleep(HOLD_S)
            times.append(time.monotonic() - began)

    times, threads = [], [threading.Thread(target=serve, args=[due[first::THREADS]]) for first in range(THREADS)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    return times


def with_tasks(lock, due):
    async def request(at):
        await asyncio.sleep(at - time.monotonic())
        began = time.monotonic()
        async with lock():
            await asyncio.sleep(HOLD_S)
        return time.monotonic() - began

    return loop.run_until_complete(asyncio.gather(*(loop.create_task(request(at)) for at in due)))


def compare(measure, locks):
    for rate in 200, 500:
        times = {name: [] for name in locks}
        for seed in range(ROUNDS):
            for name, lock in locks.items():  # Alternately, so both meet the same load.
                times[name] += measure(lock, arrivals(rate, seed))
        for name, found in times.items():
            found.sort()
            print(
                f"{name:16} {rate}/s: median {found[len(found) // 2] * 1000:.2f} ms, "
                f"99 % {found[len(found) * 99 // 100] * 1000:.1f} ms"
            )


with memberd.connect() as cluster:
    me, loop, thread_lock, task_lock = (
        cluster.keep("python-hold-bench", 0),
        asyncio.new_event_loop(),
        threading.Lock(),
        asyncio.Lock(),
    )
    with me.hold("room"):
        aio = memberd.aio.Keeping(me)
    compare(with_tasks, {"asyncio.Lock": lambda: task_lock, "hold(), asyncio": lambda: aio.hold("room")})
    compare(with_threads, {"threading.Lock": lambda: thread_lock, "hold(), threads": lambda: me.hold("room")})
