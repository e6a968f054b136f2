"""The examples of the last release work with today's headers, libraries and agent.

    released_test.py MEMBERD PROGRAMS

Runs what is in programs/released/. PROGRAMS is the folder with those in C++. It also repeats the requests that were
saved with that release. Each answer must have all keys of the saved one, with values of the same type.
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
from tests.support.releases import RELEASES

SAVED = SOURCES / "tests/compat/data/released" / list(RELEASES)[-1]
NAMES = ("ash", "birch")
# Program with arguments, what is typed, what it says.
PROGRAMS = [
    ("cache elm 127.0.0.1:PORT 7000", "set a 1\nget a\n", "ready\na=1\na=1\n"),
    ("workers elm 127.0.0.1:PORT", "", "elm does mail backup report cleanup billing search\n"),
    ("world", "", "all know that m7 is dead\n"),
    ("deaths.py", "", "subscribed"),
    ("follow.py RUNTIME_DIR", "", '{"type": "snapshot", "epoch": '),
    ("subscribe.py", "", "ash is alive"),
]
GO_ON = {"deaths.py", "follow.py", "subscribe.py", "workers"}  # These don't end by themselves.


def check_programs(folder, runtime_dir, port):
    environment = {
        **os.environ,
        "MEMBERD_RUNTIME_DIR": runtime_dir,
        "PYTHONPATH": str(LIBRARY),
        "PYTHONDONTWRITEBYTECODE": "1",
    }
    for command, typed, says in PROGRAMS:
        name, *words = command.replace("RUNTIME_DIR", runtime_dir).replace("PORT", str(port)).split()
        if name.endswith(".py"):
            program = [sys.executable, "-u", SOURCES / "tests/compat/programs/released" / name]
        else:
            program = [pathlib.Path(folder, f"released_{name}")]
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
            process.stdin.close()
            if name in GO_ON:
                process.kill()
            works = process.wait(60) == (-signal.SIGKILL if name in GO_ON else 0)
            expect(works and says in said, f"{name} works: it says {said!r} and ends with {process.returncode}")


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


def check_control(runtime_dir):
    control = zmq.Context.instance().socket(zmq.DEALER)
    control.linger = 0
    control.connect(f"ipc://{runtime_dir}/control.sock")
    for line in (SAVED / "replies.jsonl").read_text().splitlines():
        saved = json.loads(line)
        control.send(msgpack.packb([1, 7, saved["op"], saved["arguments"]]))
        expect(control.poll(10_000), f"{saved['op']} is answered")
        before, now = msgpack.unpackb(bytes.fromhex(saved["reply"])), msgpack.unpackb(control.recv())
        if (before[2], now[2]) != ("error", "ok"):  # What was unknown then may work now.
            expect(now[2] == before[2], f"{saved['op']} is answered with {before[2]}, not with {now}")
            lacking = missing(before[3], now[3], saved["op"])
            expect(not lacking, f"the answer has all that the release said; missing: {lacking}")


def check_services(agent):
    for line in (SAVED / "services.jsonl").read_text().splitlines():
        request, reply = json.loads(line)
        agent.sendall(json.dumps(request).encode() + b"\n")
        now = json.loads(agent.recv(4096))
        expect(json.loads(reply).items() <= now.items(), f"{request} is answered with {reply}, not with {now}")


def main():
    *ports, free = free_ports(len(NAMES) + 1)
    with tempfile.TemporaryDirectory(prefix="memberd-test-") as root, contextlib.ExitStack() as stack:
        for name, port in zip(NAMES, ports):
            stack.callback(stack.enter_context(start_agent(sys.argv[1], root, name, port, ports[0])).kill)
        time.sleep(1)  # Until they have found each other.
        check_programs(sys.argv[2], f"{root}/ash", free)
        agent = stack.enter_context(socket.socket(socket.AF_UNIX))
        agent.connect(f"{root}/ash/services.sock")
        check_services(agent)
        check_control(f"{root}/ash")


if __name__ == "__main__":
    main()
