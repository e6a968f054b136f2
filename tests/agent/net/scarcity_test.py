"""A member whose machine has nothing left lives on: no thread, process, descriptor, room on the disk, or memory.

    scarcity_test.py MEMBERD LIBRARY [--passes COUNT]

LIBRARY is failing_calls.cpp. It refuses each place in the code once, while the agent does all kinds of work. No other
member may see it die, and afterwards everything works again. Without --passes, this goes on until no place is left that
wasn't refused.
"""

from __future__ import annotations

import argparse
import json
import mmap
import os
import pathlib
import signal
import socket
import struct
import sys
import time
import urllib.error
import urllib.request
from typing import Any

import msgpack
import zmq

from tests.support.agents import agent_folder, free_ports, launch_agent, start_agent
from tests.support.commands import expect
from tests.support.waits import wait_until

KINDS = ["thread", "process", "descriptor", "disk", "memory"]
PATIENCE_S = 30


class Refusals:
    """What the library refuses, and how many places it has refused."""

    def __init__(self, path: str) -> None:
        pathlib.Path(path).write_bytes(bytes(4 + 4 * len(KINDS)))
        with open(path, "r+b") as file:
            self.memory = mmap.mmap(file.fileno(), 0)

    def choose(self, kind: str | None) -> None:
        self.memory[:4] = struct.pack("=I", 0 if kind is None else 1 << KINDS.index(kind))

    def count(self, kind: str) -> int:
        return int(struct.unpack_from("=I", self.memory, 4 + 4 * KINDS.index(kind))[0])


class Victim:
    """The agent that is refused what it asks for."""

    def __init__(self, program: str, library: str, root: str, ports: list[int], seed: int) -> None:
        self.folder, (self.port, self.http, self.consul, self.dns) = pathlib.Path(root, "elm"), ports
        (self.folder / "services").mkdir(parents=True)
        self.config = self.folder / "memberd.toml"
        self.config.write_text(f"""
            name = "elm"\ncluster = "{root}"\ninsecure = true
            bind = "127.0.0.1:{self.port}"\njoin = ["127.0.0.1:{seed}"]
            runtime_dir = "{self.folder}/run"\ndata_dir = "{self.folder}/data"
            http = "127.0.0.1:{self.http}"\ndns = "127.0.0.1:{self.dns}"
            consul = "127.0.0.1:{self.consul}"\nconsul_register = true\n""")
        (self.folder / "services/jobs.toml").write_text('service = "jobs"\ncheck = "true"\n')
        self.refusals = Refusals(f"{root}/refusals")
        self.environment = [f"LD_PRELOAD={library}", f"MEMBERD_REFUSALS={root}/refusals"]
        self.program, self.process, self.asked = program, None, 0
        self.start()

    def start(self) -> None:
        self.process = launch_agent(
            ["env", *self.environment, self.program, "--config", self.config], self.folder / "log"
        )

    def restart(self) -> None:
        self.process.send_signal(signal.SIGUSR1)
        self.process.wait()
        self.start()

    def log(self) -> str:
        return (self.folder / "log").read_text(encoding="utf-8")

    def ask(self, op: str, **arguments: Any) -> Any:
        """The answer, or None if there is none soon."""
        with zmq.Context.instance().socket(zmq.DEALER) as control:
            control.linger = 0
            control.connect(f"ipc://{self.folder}/run/control.sock")
            control.send(msgpack.packb([1, 1, op, arguments]))
            return msgpack.unpackb(control.recv())[3] if control.poll(1000) else None

    def serve(self, *lines: dict[str, Any]) -> list[Any]:
        """What services.sock answers. The services belong to this process."""
        with socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(1)
            try:
                connection.connect(f"{self.folder}/run/services.sock")
                replies = connection.makefile()
                answers = []
                for line in lines:
                    connection.sendall(json.dumps(line).encode() + b"\n")
                    answers.append(json.loads(replies.readline() or "null"))
                return answers
            except OSError:
                return []

    def fetch(self, port: int, path: str, method: str = "GET", body: Any = None) -> int:
        """The status, or 0 without an answer."""
        data = None if body is None else json.dumps(body).encode()
        try:
            with urllib.request.urlopen(
                urllib.request.Request(f"http://127.0.0.1:{port}{path}", data, method=method), timeout=2
            ) as answer:
                return int(answer.status) if answer.read() is not None else 0
        except urllib.error.HTTPError as error:
            return error.code
        except OSError:
            return 0

    def work(self) -> None:
        """All kinds of work that need something of the system. Each may fail."""
        for path in ("/metrics", "/v1/overview", "/v1/why/ash"):
            self.fetch(self.http, path)
        self.serve(
            {"op": "serve", "service": "web", "number": 1, "port": self.http, "check": "/metrics"},
            {"op": "set", "service": "web", "number": 1, "state": "draining", "reason": "test"},
            {"op": "set", "service": "web", "number": 1, "state": "ready"},
        )
        self.fetch(
            self.consul, "/v1/agent/service/register", "PUT", {"Name": "job", "Port": self.dns, "Check": {"TTL": "1h"}}
        )
        self.fetch(self.consul, "/v1/agent/check/pass/service:job", "PUT")
        self.ask("service_set", service="web", state="draining")
        self.ask("service_set", service="web", state="ready")
        self.ask("maintenance_on", reason="test")
        self.ask("maintenance_off")
        self.ask("tags_set", tags={"role": str(time.monotonic())})
        self.ask("overview")
        self.process.send_signal(signal.SIGHUP)
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as question:
            question.sendto(
                struct.pack(">HHHHHH", 7, 0x100, 1, 0, 0, 0) + b"\3web\7service\6consul\0" + struct.pack(">HH", 33, 1),
                ("127.0.0.1", self.dns),
            )
        self.fetch(self.consul, "/v1/agent/service/deregister/job", "PUT")
        for children in pathlib.Path(f"/proc/{self.process.pid}/task").glob("*/children"):
            for helper in children.read_text().split():  # The agent starts it again.
                os.kill(int(helper), signal.SIGKILL)
        time.sleep(0.5)


def history(port: int) -> list[dict[str, Any]]:
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/v1/events?since_s=3600&last=1000", timeout=10) as answer:
        return list(json.load(answer))


def refuse(victim: Victim, kind: str, passes: int, newcomer: Any) -> None:
    """Lets the agent work until each place has been refused, or for some passes."""
    known = 0
    for number in range(passes):
        victim.refusals.choose(kind)
        victim.work()
        if number == 0:
            newcomer()  # Others connect, and the agent connects to them.
        victim.refusals.choose(None)
        expect(
            victim.process.poll() is None,
            f"without a {kind}, elm lives on; its status is {victim.process.returncode}:\n{victim.log()[-3000:]}",
        )
        if known == (known := victim.refusals.count(kind)) and number > 1:
            break
    print(f"{kind}: {known} places were refused once, in {number + 1} passes", flush=True)
    expect(known > 0, f"some place asks for a {kind}")


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("memberd")
    parser.add_argument("library")
    parser.add_argument("--passes", type=int, default=1000)
    parser.add_argument("--kinds", default=",".join(KINDS))
    options = parser.parse_args()
    with agent_folder(prefix="memberd-scarcity-") as root:
        ports = free_ports(8)
        agents = [
            start_agent(options.memberd, root, "ash", ports[0], ports[0], options=["--http", f"127.0.0.1:{ports[1]}"]),
            start_agent(options.memberd, root, "oak", ports[2], ports[0]),
        ]
        victim = Victim(options.memberd, options.library, root, ports[4:], ports[0])

        def newcomer() -> None:
            agent = start_agent(options.memberd, root, "yew", ports[3], ports[0])
            time.sleep(0.5)
            agent.terminate()
            agent.wait()

        try:
            wait_until(
                lambda: any(event.get("member", {}).get("name") == "elm" for event in history(ports[1])),
                "ash knows elm",
            )
            for kind in options.kinds.split(","):
                refuse(victim, kind, options.passes, newcomer)

            seen = [event["type"] for event in history(ports[1]) if event.get("member", {}).get("name") == "elm"]
            expect("dead" not in seen and "left" not in seen, f"ash has always seen elm alive: {seen}")
            wait_until(lambda: victim.fetch(victim.http, "/metrics") == 200, "then it answers again")
            wait_until(
                lambda: (victim.ask("info") or {}).get("data_dir", {}).get("error", 1) is None, "and saves its state"
            )
            wait_until(
                lambda: victim.serve({"op": "serve", "service": "late", "port": 1})[0]["ok"], "and takes services"
            )
            victim.ask("service_set", service="late", state="draining", reason="broken")
            victim.restart()
            [late] = [
                entry
                for entry in json.loads((victim.folder / "run/services").read_text())
                if entry.get("service") == "late"
            ]
            expect("draining" in late["by_operator"], f"after a restart, nothing is forgotten: {late}")
            expect(
                "can't be written" in victim.log() or "disk" not in options.kinds,
                f"it says what it couldn't do:\n{victim.log()[-3000:]}",
            )
        finally:
            for agent in [*agents, victim.process]:
                agent.kill()
                agent.wait()


if __name__ == "__main__":
    sys.exit(main())
