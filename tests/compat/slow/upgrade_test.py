"""Upgrades six agents of the last release one after the other, and goes back again. One of them is killed in between.

    upgrade_test.py PROGRAMS

After each step, all agents must agree within 2 s. No other member may be declared dead, and no keys may move but those
of the killed one.
"""

import datetime
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import time

import msgpack
import zmq

from tests.compat.system.release_build import RELEASE, build_release
from tests.support.agents import Node, free_ports
from tests.support.commands import expect
from tests.support.waits import wait_until

NAMES = [f"u{i}" for i in range(6)]
KILLED = "u4"
AGREE_WITHIN = 2
REPLY_WITHIN_MS = 300


class UpgradedNode(Node):
    """An agent that may run another version after each start."""

    def __init__(self, root, name, port, seeds):
        command = [
            "memberd",
            "--config",
            root / "memberd.toml",
            "--name",
            name,
            "--bind",
            f"127.0.0.1:{port}",
            "--runtime-dir",
            root / name,
        ]
        command += ["--data-dir", root / f"{name}.data"] + [
            word for seed in seeds for word in ("--join", f"127.0.0.1:{seed}")
        ]
        super().__init__(name, root / name, command)
        self.starts = []

    def start(self, programs):
        self.starts.append(datetime.datetime.now(datetime.UTC))
        self.command[0] = programs / "memberd"
        self.start_agent()

    def stop(self):
        self.stop_agent(limit_s=10)
        expect(self.agent.returncode == 0, f"{self.name} ends well")

    def request(self, operation, **arguments):
        """The answer of the agent, or None."""
        with zmq.Context.instance().socket(zmq.DEALER) as control:
            control.linger = 0
            control.connect(f"ipc://{self.runtime_dir}/control.sock")
            control.send(msgpack.packb([1, 1, operation, arguments]))
            answer = []
            while control.poll(REPLY_WITHIN_MS):
                _, _, status, page = msgpack.unpackb(control.recv())
                answer = page if status == "ok" and not answer else answer + page if status in ("ok", "more") else None
                if status != "more":
                    return answer
        return None

    def view(self):
        """The members that are up, and the ring."""
        snapshot = self.request("snapshot")
        return snapshot and (
            frozenset(m["name"] for m in snapshot["members"] if m["state"] in ("alive", "suspect")),
            snapshot["ring_digest"],
        )

    def check_events(self, since):
        """What the agent has seen since then, in all its runs. What it sees just after a start of its own doesn't
        count."""
        for event in self.request("history", last=10_000):
            at = datetime.datetime.fromisoformat(event["time"].replace("Z", "+00:00"))
            is_start = any(0 <= (at - start).total_seconds() <= AGREE_WITHIN for start in self.starts)
            if at < since or is_start:
                continue
            expect(
                event["type"] != "dead" or event["member"]["name"] == KILLED,
                f"{self.name} declares no healthy member dead: {event}",
            )
            for move in event.get("transfers", ()):
                expect(KILLED in move.values(), f"{self.name} sees no other keys move than those of {KILLED}: {event}")


class Upgrade:
    def __init__(self, root):
        ports = free_ports(len(NAMES))
        (root / "memberd.toml").write_text("leave_on_term = false\n")  # Restarted agents keep their keys.
        self.agents = {name: UpgradedNode(root, name, port, ports[:2]) for name, port in zip(NAMES, ports)}

    def agree(self, step, missing=()):
        """All agents that run see the same members and the same ring."""
        begin, views, expected = time.monotonic(), {}, frozenset(NAMES) - set(missing)

        def do_agree():
            views.update({name: self.agents[name].view() for name in expected})
            return (
                None not in views.values()
                and {up for up, _ in views.values()} == {expected}
                and len({ring for _, ring in views.values()}) == 1
            )

        wait_until(do_agree, lambda: f"{step}: all agree, not {views}", AGREE_WITHIN)
        print(f"{step}: all agree after {time.monotonic() - begin:.2f} s", flush=True)

    def replace(self, name, programs, label):
        self.agents[name].stop()
        self.agents[name].start(programs)
        self.agree(f"{name} runs {label}")

    def run(self, old, new):
        for agent in self.agents.values():
            agent.start(old)
        time.sleep(1)
        self.agree(f"six agents of {RELEASE}")
        formed = datetime.datetime.now(datetime.UTC)
        self.show(new, "u0")
        for name in NAMES:
            self.replace(name, new, "today's version")
            if name == "u2":
                self.agents[KILLED].stop_agent(signal.SIGKILL)
                self.agree(f"{KILLED} is killed", [KILLED])
                self.agents[KILLED].start(old)
                self.agree(f"{KILLED} is back")
        self.show(old, "u0")
        for name in NAMES:
            self.replace(name, old, f"{RELEASE} again")
        for agent in self.agents.values():
            agent.check_events(formed)

    def show(self, programs, name):
        """memberctl of one version shows what an agent of the other one says."""
        for command in ("members", "info", "ring", "why u1", "events --since 1h", "services", "ring lookup user:4711"):
            words = [programs / "memberctl", "--runtime-dir", self.agents[name].runtime_dir, *command.split()]
            said = subprocess.run(words, capture_output=True, text=True, check=False)
            expect(said.returncode == 0 and said.stdout, f"memberctl {command} works with another version: {said}")


def main():
    old, new = build_release() / "bin", pathlib.Path(sys.argv[1]).resolve()
    with tempfile.TemporaryDirectory(prefix="memberd-test-") as root:
        upgrade = Upgrade(pathlib.Path(root))
        try:
            upgrade.run(old, new)
        finally:
            for node in upgrade.agents.values():
                if node.agent:
                    node.stop_agent(signal.SIGKILL)


if __name__ == "__main__":
    os.environ.pop("MEMBERD_RUNTIME_DIR", None)
    main()
