"""The examples for Node, Java and Rust name the owners that memberctl names, or say why they can't.

    examples_test.py MEMBERD MEMBERCTL

So does a ring built from the HTTP stream that the reference recommends. The examples are built as their first lines
say, with libraries from npm and Maven Central. Needs root: the trial has a /run and a network of its own. PATH must
have the Node.js, Java, Maven and Rust that the examples require.
"""

import bisect
import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import struct
import subprocess
import sys
import tempfile
import threading
import time
import unittest
import urllib.request

import xxhash

from tests.support import SOURCES
from tests.support.agents import Node
from tests.support.instances import owners, serve, start
from tests.support.machines import enter_own_world, is_in_own_world
from tests.support.waits import wait_until

MEMBERD, MEMBERCTL = sys.argv.pop(1), sys.argv.pop(1)
SOURCE_FILES = "share.mjs", "Share.java", "share.rs"
SERVICE = 'k "v" &c'
KEYS = [*(f"user:{number}" for number in range(1000)), "schlüssel", 'a "key" &c', "k" * 300]
LIMIT_S = 120
NOBODY = 65534
AS_NOBODY = "setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"
IN_A_CONTAINER = "unshare", "--net"


def commands(source_file):
    """The command that builds an example, and the one that runs it, without its arguments."""
    return re.search(r"(?m)^//     (.*) && (.*) kv 7000 ", pathlib.Path(source_file).read_text()).groups()


def build_and_run():
    os.environ["JAVA_TOOL_OPTIONS"] = (
        "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData"  # These save CPU time.
    )
    os.environ["LC_ALL"] = "C.UTF-8"
    with tempfile.TemporaryDirectory(prefix="memberd-examples-", dir="/tmp") as folder:
        os.umask(0o022)
        shutil.copytree(SOURCES / "membership/examples/share", folder, dirs_exist_ok=True)
        for program in MEMBERD, MEMBERCTL:
            shutil.copy(program, folder)  # The build folder may be closed to other users.
        os.chmod(folder, 0o755)
        sys.argv[:1] = os.path.abspath(__file__), f"{folder}/memberd", f"{folder}/memberctl"
        with contextlib.chdir(folder):
            for source_file in SOURCE_FILES:
                subprocess.run(commands(source_file)[0], shell=True, stdin=subprocess.DEVNULL, check=True)
            enter_own_world()


class Example:
    """A running example, and what it has printed."""

    def __init__(self, stack, source_file, wrapper, service, keys):
        self.source_file = source_file
        self.output, self.errors = (stack.enter_context(tempfile.NamedTemporaryFile("a")) for _ in range(2))
        command = "sh", "-c", f'exec {commands(source_file)[1]} "$@"', "sh", service, "0", *keys
        self.process = start(stack, *wrapper, *command, stdout=self.output, stderr=self.errors)

    def complaints(self):
        return f"{self.source_file}: {pathlib.Path(self.errors.name).read_text()}"

    def says(self, pattern):
        wait_until(lambda: re.search(pattern, self.complaints()), lambda: f"{pattern} in {self.complaints()}", LIMIT_S)

    def owners(self):
        """The latest owner of each key: its name and address, or "I"."""
        line = r"(?m)^(?:I have (.*)|(.*/\d+) has (.*) at (\S*)|nobody has (.*))\n"
        found = re.findall(line, pathlib.Path(self.output.name).read_text())
        return {mine or key or free: "I" if mine else (name, address) for mine, name, key, address, free in found}

    def agrees_with(self, wanted):
        """True if it names these owners, and calls exactly one of them, which it never names, "I"."""
        said = self.owners()
        myself = {wanted[key] for key in said if said[key] == "I"}
        return len(myself) == 1 and said == {key: "I" if one in myself else one for key, one in wanted.items()}


class StreamFollower:
    """Builds a service's ring from /v1/events?follow, as HTTP_API.md says."""

    def __init__(self, address):
        self.members = {}
        stream = urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{address}/v1/events?follow")
        threading.Thread(target=self.read, args=[stream], daemon=True).start()

    def read(self, stream):
        with contextlib.suppress(Exception), stream:  # The agent is killed at the end.
            for event in map(json.loads, stream):
                if event["type"] == "snapshot":
                    self.members = {member["name"]: member for member in event["members"]}
                elif event["type"] == "forgotten":
                    del self.members[event["member"]["name"]]
                elif "member" in event:
                    self.members[event["member"]["name"]] = event["member"]

    def owners(self):
        points = sorted(
            (
                xxhash.xxh3_64_intdigest(one["name"].encode() + struct.pack("<I", i), 0x6D656D6265726401),
                one["name"],
                one["address"],
            )
            for member in list(self.members.values())
            for one in member["services"]
            if one["service"] == SERVICE and one["weight"]
            for i in range(max(1, (160 * round(1000 * one["weight"]) + 500) // 1000))
        )
        hashes = {key: xxhash.xxh3_64_intdigest(key.encode(), 0x6D656D6265726402) for key in KEYS}
        return {
            key: points[bisect.bisect(points, (value,)) % len(points)][1:] for key, value in hashes.items() if points
        }


class Examples(unittest.TestCase):
    def setUp(self):
        self.stack = self.enterContext(contextlib.ExitStack())
        self.addCleanup(shutil.rmtree, "/run/memberd", ignore_errors=True)
        for name in "MEMBERD_RUNTIME_DIR", "XDG_RUNTIME_DIR":
            os.environ.pop(name, None)

    def agent(self, name, port, runtime_dir, *options, wrapper=()):
        place = "--bind", f"127.0.0.1:{port}", "--join", "127.0.0.1:7747", "--runtime-dir", runtime_dir
        return self.stack.enter_context(
            Node(name, runtime_dir, [*wrapper, MEMBERD, "--name", name, *place, *options], MEMBERCTL)
        )

    def examples(self, wrapper=(), service=SERVICE):
        return [Example(self.stack, source_file, wrapper, service, KEYS) for source_file in SOURCE_FILES]

    def expect_owners(self, node, examples, count, stream=None):
        """Waits until memberctl names `count` owners, and all followers agree. Returns their names."""
        state = {}

        def is_settled():
            addresses = {one["name"]: one["address"] for one in node.instances(SERVICE)}
            names = owners(node, SERVICE, KEYS) if addresses else {}
            wanted = {key: (name, addresses.get(name)) for key, name in names.items()}
            state["owners"] = set(names.values())
            state["wrong"] = [example.complaints() for example in examples if not example.agrees_with(wanted)]
            state["wrong"] += ["the HTTP stream"] if stream and stream.owners() != wanted else []
            return len(state["owners"]) == count and not state["wrong"]

        wait_until(is_settled, lambda: f"{count} owners, on which all agree: {state}", LIMIT_S, pause_s=0.5)
        return state["owners"]

    def test_in_a_container_they_name_the_owners_through_holds_failed_checks_cordons_and_restarts(self):
        examples = self.examples(IN_A_CONTAINER)
        for example in examples:
            example.says("can't register at /run/memberd: .*(ENOENT|No such file)")
        ash = self.agent("ash", 7747, "/run/memberd", "--http", "127.0.0.1:7780")
        birch, cedar = self.agent("birch", 7748, "/run/birch"), self.agent("cedar", 7749, "/run/cedar")
        stream = StreamFollower("127.0.0.1:7780")
        plain, held, checked = (
            serve(self.stack, birch, SERVICE, **request)
            for request in ({"weight": 0.347}, {"hold": 600}, {"check": "/"})
        )
        serve(self.stack, cedar, SERVICE, weight=2.5)
        serve(self.stack, cedar, "another service")
        self.expect_owners(ash, examples, 7, stream)

        held.kill()
        wait_until(lambda: "ended" in [one["state"] for one in ash.instances(SERVICE)], limit_s=LIMIT_S)
        plain.kill()
        self.assertIn(held.name, self.expect_owners(ash, examples, 6, stream))

        checked.send_signal(signal.SIGSTOP)
        self.assertNotIn(checked.name, self.expect_owners(ash, examples, 5, stream))

        self.assertEqual(ash.ctl("maintenance", "on", "--member", "cedar", "--for", "1h").returncode, 0)
        self.expect_owners(ash, examples, 4, stream)
        self.assertEqual(ash.ctl("maintenance", "off", "--member", "cedar").returncode, 0)
        self.expect_owners(ash, examples, 5, stream)

        ash.stop_agent(signal.SIGKILL)
        ash.agent.stdout.close()
        serve(self.stack, cedar, SERVICE)
        ash.command += ["--join", "127.0.0.1:7748"]
        ash.start_agent()
        self.expect_owners(ash, examples, 6)

        cedar.stop_agent(signal.SIGKILL)
        self.expect_owners(ash, examples, 4)

        ash.agent.send_signal(signal.SIGSTOP)
        for example in examples:
            example.says("can't follow the ring at /run/memberd: the agent has been silent for 5 s")

    def test_another_user_learns_of_the_group_and_then_uses_an_agent_of_their_own_and_stops_in_order(self):
        self.agent("ash", 7748, "/run/memberd")
        os.mkdir("/run/user")
        os.chown("/run/user", NOBODY, NOBODY)
        os.environ["XDG_RUNTIME_DIR"] = "/run/user"
        examples = [Example(self.stack, name, AS_NOBODY, service=name, keys=["a"]) for name in SOURCE_FILES]
        for example in examples:
            example.says("can't register at /run/memberd: permission denied: this user needs the agent's group")

        own = self.agent("own", 7747, "/run/user/memberd", "--cluster", "own", wrapper=AS_NOBODY)
        for example in examples:
            wait_until(lambda: example.owners() == {"a": "I"}, example.complaints, LIMIT_S)
            own.wait_for(example.source_file, "the instance is ready", state="ready")
            example.process.terminate()
        for example in examples:
            self.assertIn(example.process.wait(LIMIT_S), (0, 128 + signal.SIGTERM))  # Java reports the signal.
        time.sleep(2.5)  # The agent announces a crash within a second.
        self.assertEqual([fault for fault in own.ask()["faults"] if "service" in fault], [])

    def test_a_refused_registration_ends_them_with_the_reason(self):
        self.agent("ash", 7747, "/run/memberd")
        for example in self.examples(service="not/valid"):
            example.says("name of a service")
            self.assertEqual(example.process.wait(LIMIT_S), 1)


if not is_in_own_world():
    build_and_run()
subprocess.run(["mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", "/run"], check=True)
unittest.main()
