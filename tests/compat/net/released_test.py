"""Programs that were written for a released version work with today's headers, libraries and agent.

    released_test.py MEMBERD PROGRAMS

Runs what is in programs/released/. PROGRAMS is the folder with those in C++. Then it asks what is in
tests/compat/data/released/ again. Each answer must have all keys of the saved one, with values of the same type.
"""

import contextlib
import json
import os
import pathlib
import signal
import socket
import subprocess
import sys
import tempfile
import time

import msgpack
import zmq

from tests.support import LIBRARY, SOURCES
from tests.support.agents import free_ports, start_agent
from tests.support.commands import expect
from tests.support.waits import wait_until

RELEASED = SOURCES / "tests/compat/data/released"
NAMES = ("ash", "birch")
OWNS_ALL = "user:4711 is kept by me\nthe next request goes to 127.0.0.1:7000\n"
# Release, program with arguments, what is typed, what it says.
PROGRAMS = [
    ("before-0.1.0", "every_header", "", "answered 0, batch empty 1, owner "),
    ("0.1.0", "readme", "", OWNS_ALL),
    ("0.1.0", "readme.py", "", OWNS_ALL),
    ("0.1.0", "view_follower RUNTIME_DIR", "", '"name":"ash"'),
    ("0.1.0", "follow.py RUNTIME_DIR", "", '{"type": "snapshot", "epoch": '),
    ("0.2.0", "only_cluster", "", ""),
    ("0.2.0", "views", "", ""),
    ("0.3.0", "cache elm 127.0.0.1:PORT 7000", "set a 1\nget a\n", "ready\na=1\na=1\n"),
    ("0.3.0", "workers elm 127.0.0.1:PORT", "", "elm does mail backup report cleanup billing search\n"),
    ("0.3.0", "world", "", "all know that m7 is dead\n"),
    ("0.4.0", "cache fir 127.0.0.1:PORT 7000", "set a 1\nget a\n", "ready\na=1\na=1\n"),
    ("0.4.0", "workers fir 127.0.0.1:PORT", "", "fir does mail backup report cleanup billing search\n"),
    ("0.4.0", "world", "", "all know that m7 is dead\n"),
    ("0.5.0", "cache oak 127.0.0.1:PORT 7000", "set a 1\nget a\n", "ready\na=1\na=1\n"),
    ("0.5.0", "workers oak 127.0.0.1:PORT", "", "oak does mail backup report cleanup billing search\n"),
    ("0.7.0", "follow.py RUNTIME_DIR", "", '{"type": "snapshot", "epoch": '),
    ("0.8.0", "follow.py RUNTIME_DIR", "", '{"type": "snapshot", "epoch": '),
    ("0.8.0", "subscribe.py", "", "ash is alive"),
    ("0.12.0", "cache yew 127.0.0.1:PORT 7000", "set a 1\nget a\n", "ready\na=1\na=1\n"),
    ("0.12.0", "world", "", "all know that m7 is dead\n"),
]
GO_ON = {"view_follower", "follow.py", "subscribe.py", "workers"}  # These don't end by themselves.


def wait_until_idle(process):
    """Until no thread of the process runs or waits for a processor, five times in a row."""
    idle_count = 0

    def is_idle():
        nonlocal idle_count
        with contextlib.suppress(OSError):  # A thread has ended.
            states = {
                file.read_text().rpartition(")")[2].split()[0]
                for file in pathlib.Path(f"/proc/{process.pid}/task").glob("*/stat")
            }
            idle_count = idle_count + 1 if states == {"S"} else 0
        return idle_count == 5 or process.poll() is not None

    wait_until(is_idle, f"{process.args[0]} becomes idle", 60)


def check_programs(folder, runtime_dir, port):
    environment = {
        **os.environ,
        "MEMBERD_RUNTIME_DIR": runtime_dir,
        "PYTHONPATH": str(LIBRARY),
        "PYTHONDONTWRITEBYTECODE": "1",
    }
    for release, command, typed, says in PROGRAMS:
        name, *words = command.replace("RUNTIME_DIR", runtime_dir).replace("PORT", str(port)).split()
        if name.endswith(".py"):
            program = [sys.executable, "-u", SOURCES / "tests/compat/programs/released" / release / name]
        else:
            program = [pathlib.Path(folder, f"released_{release}_{name}")]
        with subprocess.Popen(
            [*program, *words], env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        ) as process:
            process.stdin.write(typed)
            process.stdin.flush()
            if not typed:
                process.stdin.close()
            said = process.stdout.readline()
            while (
                said
                and says not in said
                and not (typed and said.count("\n") >= says.count("\n"))
                and (line := process.stdout.readline())
            ):
                said += line
            if typed:
                # The cache of 0.3.0 destroys its map before its Cluster. With every version of the library, it crashes
                # if its input ends before the first calls of its on_moved() function are over.
                wait_until_idle(process)
                process.stdin.close()
            if name in GO_ON:
                process.kill()
            works = process.wait(60) == (-signal.SIGKILL if name in GO_ON else 0)
            expect(
                works and says in said,
                f"{name} of {release} works: it says {said!r} and ends with {process.returncode}",
            )


def missing(saved, now, where):
    """The places where `now` lacks something that `saved` has."""
    if saved is None or now is None:
        return []  # A value that is not always known.
    if isinstance(saved, bool) or not isinstance(saved, (int, float)):
        if not isinstance(now, type(saved)):
            return [where]
    elif isinstance(now, bool) or not isinstance(now, (int, float)):
        return [where]
    if isinstance(saved, dict):
        keys = set(saved) - {"commanded", "maintenance", "memberd-turns", "role"}  # tags
        keys = {key for key in keys if not key.startswith("memberd-ended-")}  # No lease has ended in this cluster.
        return [
            place
            for key in keys
            for place in (missing(saved[key], now[key], f"{where}.{key}") if key in now else [f"{where}.{key}"])
        ]
    if isinstance(saved, list) and saved and now:
        # Events of other types have other keys.
        return min((missing(saved[0], entry, f"{where}[0]") for entry in now), key=len)
    return []


def check_control(runtime_dir, release):
    control = zmq.Context.instance().socket(zmq.DEALER)
    control.linger = 0
    control.connect(f"ipc://{runtime_dir}/control.sock")
    for line in (RELEASED / release / "replies.jsonl").read_text().splitlines():
        saved = json.loads(line)
        control.send(msgpack.packb([1, 7, saved["op"], saved["arguments"]]))
        expect(control.poll(10_000), f"{saved['op']} is answered")
        before, now = msgpack.unpackb(bytes.fromhex(saved["reply"])), msgpack.unpackb(control.recv())
        if (before[2], now[2]) != ("error", "ok"):  # What was unknown then may work now.
            expect(now[2] == before[2], f"{saved['op']} is answered with {before[2]}, not with {now}")
            lacking = missing(before[3], now[3], saved["op"])
            expect(not lacking, f"the answer has all that {release} said; missing: {lacking}")


def check_services(agent, release):
    for line in (RELEASED / release / "services.jsonl").read_text().splitlines():
        request, reply = json.loads(line)
        agent.sendall(json.dumps(request).encode() + b"\n")
        now = json.loads(agent.recv(4096))
        expect(json.loads(reply).items() <= now.items(), f"{request} is answered with {reply}, not with {now}")


@contextlib.contextmanager
def new_cluster(ports, services_of):
    """Yields the runtime directory of ash, which offers what was saved for this release."""
    with tempfile.TemporaryDirectory(prefix="memberd-test-") as root, contextlib.ExitStack() as stack:
        for name, port in zip(NAMES, ports):
            stack.callback(stack.enter_context(start_agent(sys.argv[1], root, name, port, ports[0])).kill)
        time.sleep(1)  # Until they have found each other.
        agent = stack.enter_context(socket.socket(socket.AF_UNIX))
        agent.connect(f"{root}/ash/services.sock")
        check_services(agent, services_of)
        yield f"{root}/ash"


def main():
    releases = "0.12.0", "0.11.0", "0.10.0", "0.9.0", "0.8.0", "0.7.0", "0.6.0", "0.5.0", "0.4.0"
    *ports, free = free_ports((len(releases) + 1) * len(NAMES) + 1)
    for release in releases:
        with new_cluster([ports.pop() for _ in NAMES], release) as runtime_dir:
            check_control(runtime_dir, release)
    with new_cluster(ports, "0.1.0") as runtime_dir:
        for release in ("0.3.0", "0.1.0", "before-0.1.0"):
            check_control(runtime_dir, release)
        check_programs(sys.argv[2], runtime_dir, free)


if __name__ == "__main__":
    main()
