"""The libraries are guests in the processes of others: those that fork, run out of descriptors, use gevent or asyncio,
or wait for signals. Each test is a program of its own, beside a real agent.

    host_process_test.py MEMBERD GUEST      (the compiled C++ programs)

After fork() and in serve(), a library waits only 1 s for its agent's news, and then goes on with an older view. So the
programs poll for the view.
"""

import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import time

from tests.support import LIBRARY, SOURCES
from tests.support.agents import free_ports, start_agent
from tests.support.commands import expect

import memberd
from memberd.base.threads import start_thread

FORK = """
import os, signal, sys, threading, time, memberd
from tests.support.waits import wait_until

def worker(number):
    signal.alarm(30)  # A child that hangs must not keep the test waiting.
    if number % 3 == 0:
        sys.exit(0)  # It never uses the cluster, and leaves the `with` block of its parent.
    caches = cluster.service("fork")
    assert caches.owner("x") == me
    wait_until(cluster.is_current, "the child has a connection of its own", 20)
    mine = cluster.serve("worker", 7100 + number)
    wait_until(lambda: mine in cluster.service("worker").instances(), "the child follows the cluster itself", 20)
    began = time.monotonic()
    me.stop()
    assert time.monotonic() - began < 3, "there is nothing to wait for"
    try:
        me.drain()
        os._exit(1)
    except memberd.Error as error:
        assert "belongs to process" in str(error)
    if number % 3 == 1:
        mine.stop()
        os._exit(0)
    sys.exit(0)

def ask():
    while True:
        cluster.members()  # takes a lock, which a child then has too

with memberd.connect() as cluster:
    me = cluster.serve("fork", 7001)
    wait_until(cluster.service("fork").instances)
    threading.Thread(target=ask, daemon=True).start()
    print("serves", flush=True)
    sys.stdin.readline()
    for number in range(12):
        if os.fork() == 0:
            worker(number)
        assert os.wait()[1] == 0, f"child {number} ends well"
    print("forked", flush=True)
    sys.stdin.readline()
"""

# Some programs, such as uWSGI, fork without telling Python.
SILENT_FORK = """
import ctypes, os, memberd
cluster = memberd.connect()
me = cluster.serve("silent", 7002)
if ctypes.PyDLL(None).fork() == 0:
    os._exit(0 if cluster.serve("silent", 7003).number == 2 and cluster.service("silent").instances()[0] == me else 1)
assert os.wait()[1] == 0
"""

DESCRIPTORS = """
import os, resource, sys, memberd
cluster = memberd.connect()
me = cluster.serve("poor", 7004, listens="127.0.0.1:7004")
resource.setrlimit(resource.RLIMIT_NOFILE, (50, 50))
taken = []
try:
    while True:
        taken.append(os.open("/dev/null", os.O_RDONLY))
except OSError:
    print("poor", flush=True)
sys.stdin.readline()
for descriptor in taken:
    os.close(descriptor)
me.drain("still here")
print(next(change.after.reason for change in cluster.service("poor").changes() if change.after and change.after.reason))
"""

GEVENT = """
import gevent.monkey
gevent.monkey.patch_all()
import gevent, os, memberd
from tests.support.waits import wait_until
ticks = 0
def tick():
    global ticks
    while True:
        ticks += 1
        gevent.sleep(0.01)
gevent.spawn(tick)
cluster = memberd.connect()
found = []
gevent.spawn(lambda: found.extend(change.after.name for change in cluster.service("green").changes()))
gevent.sleep(0.3)
me = cluster.serve("green", 7005)
wait_until(lambda: found and ticks > 10)
assert found == [me.name], found
if os.fork() == 0:
    gevent.sleep(0.7)  # The child has copies of its parent's threads. They must do nothing.
    os._exit(0 if cluster.service("green").instances() == [me] and cluster.serve("green", 7006).number == 2 else 1)
assert os.waitpid(-1, 0)[1] == 0
for turns in range(1, 5):  # The library's thread has just begun to poll its sockets.
    cluster._latest.wake()
    for _ in range(turns):
        gevent.sleep(0.0001 * (turns % 2))
    if os.fork() == 0:
        gevent.sleep(0.02)
        os._exit(0)
    assert os.waitpid(-1, 0)[1] == 0
cluster.close()
"""

SIGNALS = """
import signal, memberd
cluster = memberd.connect()
cluster.serve("polite", 7007)
signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
print("ready", flush=True)
assert signal.sigwait({signal.SIGTERM}) == signal.SIGTERM
print("ends in order", flush=True)
"""

ASYNCIO = """
import asyncio, memberd.aio

async def main():
    async with memberd.aio.connect() as cluster:
        me = await cluster.serve("async", 7008)
        moves, changes = cluster.service("async").moves(), cluster.service("async").changes()
        assert (await anext(moves)).to == me and (await anext(changes)).after == me
        await me.drain("deploy")
        assert (await anext(changes)).after.reason == "deploy"
        try:
            await asyncio.wait_for(anext(changes), 0.1)
        except TimeoutError:
            print("ready", flush=True)
        async for move in moves:
            pass

asyncio.run(main())
"""

STRANGER = """
import os, sys, time, memberd
if os.geteuid() == 0:
    os.setgroups([])
    os.setgid(65534)
    os.setuid(65534)
began = time.monotonic()
try:
    memberd.connect()
except memberd.Error as error:
    print(error, time.monotonic() - began < 5)
"""


class Guest:
    """A program that uses a library: a text in Python, or the command of one in C++."""

    def __init__(self, program, runtime_dir):
        environment = {
            **os.environ,
            "MEMBERD_RUNTIME_DIR": runtime_dir,
            "PYTHONPATH": f"{LIBRARY}:{SOURCES}",
        }
        # Otherwise ThreadSanitizer ends each child that starts a thread.
        environment["TSAN_OPTIONS"] = os.environ.get("TSAN_OPTIONS", "") + ":die_after_fork=0"
        command = program if isinstance(program, list) else [sys.executable, "-c", program]
        self.process = subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", "timeout", "--foreground", "60", *command],
            env=environment,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )

    def says(self, line):
        found = self.process.stdout.readline()
        expect(
            found == line + "\n",
            f"the program says '{line}', not '{found}' {'' if found else self.process.stderr.read()}",
        )

    def ends(self, code=0):
        output, errors = self.process.communicate("\n", timeout=70)
        expect(
            self.process.returncode == code, f"the program ends with {code}, not {self.process.returncode}: {errors}"
        )
        return output


def signal_program(guest, number):
    """Sends it to the program itself, which is the only child of `timeout`."""
    child = pathlib.Path(f"/proc/{guest.process.pid}/task/{guest.process.pid}/children").read_text()
    os.kill(int(child), number)


def check_fork(program, agent, process):
    with memberd.connect(agent) as there:
        ended = []
        start_thread(lambda: ended.extend(change for change in there.service("fork").changes() if not change.after))
        guest = Guest(program, agent)
        guest.says("serves")
        process.send_signal(signal.SIGSTOP)  # The first children find an agent that is slow, as on a busy machine.
        print(file=guest.process.stdin, flush=True)
        time.sleep(1.5)
        process.send_signal(signal.SIGCONT)
        guest.says("forked")
        expect(not ended, f"the instance of the parent has never ended: {ended}")
        guest.ends()


def check_descriptors(program, agent, restart):
    guest = Guest(program, agent)
    guest.says("poor")
    restart()
    time.sleep(1)  # It now tries to connect, in vain.
    expect(guest.ends() == "still here\n", "it is registered again when there are descriptors")


def check_signals(program, agent):
    guest = Guest(program, agent)
    guest.says("ready")
    signal_program(guest, signal.SIGTERM)
    expect(guest.ends() == "ends in order\n", "the application gets its signals")


def check_daemon(compiled, agent):
    said = Guest([compiled, "daemon"], agent).ends()
    expect(said.endswith("after fork() or daemon()\nserves\n"), f"a daemon learns that its instance is gone: {said}")


def check_asyncio(agent):
    guest = Guest(ASYNCIO, agent)
    guest.says("ready")
    began = time.monotonic()
    signal_program(guest, signal.SIGINT)
    guest.process.communicate(timeout=70)
    expect(time.monotonic() - began < 20, "Ctrl-C ends a process that waits for moves")


def check_stranger(program, root, agent):
    if os.geteuid() == 0:
        os.chmod(root, 0o755)
        os.chown(agent, 0, 4)  # the group `adm` of every Debian system
        os.chmod(agent, 0o750)
        advice = "Run `sudo usermod -aG adm nobody`, then log in again True\n"
    else:
        os.chmod(agent, 0)
        advice = "may True\n"
    said = Guest(program, agent).ends()
    os.chmod(agent, 0o750)
    expect(said.endswith(advice), f"a user who may not talk to the agent reads why: {said}")


def main():
    program, compiled = sys.argv[1:]
    with tempfile.TemporaryDirectory(prefix="memberd-test-") as root:
        port, agents = free_ports(1)[0], []

        def restart():
            for old in agents:
                old.kill()
                old.wait()
            agents[:] = [start_agent(program, root, "a", port, port)]

        try:
            restart()
            runtime_dir = f"{root}/a"
            for fork, descriptors, signals, stranger in (
                (FORK, DESCRIPTORS, SIGNALS, STRANGER),
                [[compiled, what] for what in ("fork", "descriptors", "signals", "stranger")],
            ):
                check_fork(fork, runtime_dir, agents[0])
                check_descriptors(descriptors, runtime_dir, restart)
                check_signals(signals, runtime_dir)
                check_stranger(stranger, root, runtime_dir)
            check_daemon(compiled, runtime_dir)
            for callback in "outlives_cluster", "subscription", "on_problem":
                Guest([compiled, "exit", callback], runtime_dir).ends()
            Guest(SILENT_FORK, runtime_dir).ends()
            Guest(GEVENT, runtime_dir).ends()
            check_asyncio(runtime_dir)
        finally:
            for agent in agents:
                agent.kill()
                agent.wait()


if __name__ == "__main__":
    main()
