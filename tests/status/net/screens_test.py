"""What `memberctl` and the log show after deaths, and while a heartbeat keeps a port busy.

screens_test.py MEMBERCTL MEMBERD
"""

import contextlib
import json
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import termios
import unittest

from tests.support.agents import Node, agent_command, free_ports
from tests.support.commands import must
from tests.support.waits import wait_until

MEMBERCTL, MEMBERD = sys.argv[1:3]


class Screens(unittest.TestCase):
    def setUp(self):
        self.root = self.enterContext(tempfile.TemporaryDirectory(prefix="memberd-screens-"))
        self.ports, self.nodes = free_ports(5), []
        self.ash = self.start("ash", "--log-level", "debug")

    def start(self, name, *options, services=()):
        command = [*agent_command(MEMBERD, self.root, name, self.ports[len(self.nodes)], self.ports[0]), *options]
        node = self.enterContext(Node(name, f"{self.root}/{name}", command, MEMBERCTL, f"{self.root}/{name}.log"))
        self.nodes.append(node)
        wait_until(lambda: any(one["name"] == name for one in self.nodes[0].ask("members")), f"{name} joins")
        self.serve(node, services)
        return node

    def serve(self, node, services, port=0, **state):
        for service in services:
            program = self.enterContext(socket.socket(socket.AF_UNIX))
            program.connect(f"{node.runtime_dir}/services.sock")
            program.sendall(json.dumps({"op": "serve", "service": service, "port": port, **state}).encode() + b"\n")
            self.assertTrue(json.loads(program.recv(4096))["ok"])
        if services:
            wait_until(lambda: node.name in self.ash.states(services[-1]), "it serves")

    def on_narrow_terminal(self, *words):
        """Only a terminal gets truncated tables."""
        screen, terminal = os.openpty()
        self.addCleanup(os.close, screen)
        termios.tcsetwinsize(terminal, (24, 64))
        shown = b""
        with subprocess.Popen(self.ash.ctl_command(*words), stdout=terminal, env={**os.environ, "NO_COLOR": "1"}):
            os.close(terminal)
            with contextlib.suppress(OSError):  # A terminal ends with EIO.
                while part := os.read(screen, 4096):
                    shown += part
        return shown.decode().replace("\r", "")

    def end(self, node, how=signal.SIGKILL):
        node.agent.send_signal(how)
        wait_until(lambda: self.ash.member(node.name)["state"] in ("dead", "left"), "it is gone", 90, pause_s=0.3)

    def test_the_service_that_was_hit_comes_first_and_its_impact_stays_the_same(self):
        def impact():
            return re.findall("Impact +(.*)", self.ash.ctl("why", "elm").stdout)

        self.serve(self.ash, [*(f"api-{number}" for number in range(13)), "web"])
        elm, fir = (self.start(name, services=["web"]) for name in ("elm", "fir"))
        self.end(elm)
        self.assertRegex(self.ash.ctl().stdout, r"\n\nweb +ash fir\n(api.*\n){11}And 2 more")
        (first,) = wait_until(impact)
        self.assertRegex(first, r"\d+ % of the keys of web moved: (ash|fir) \d+ %, (ash|fir) \d+ %$")

        self.start("oak", services=["web"])
        self.assertEqual(impact(), [first])
        self.end(fir, signal.SIGTERM)
        must(*self.ash.ctl_command("forget", "fir"))
        self.assertEqual(impact(), [first])

    def test_cut_lists_of_faults_causes_and_instances_begin_with_the_worst(self):
        apis = [f"api-{number}" for number in range(7)]
        elm, fir = self.start("elm", services=apis), self.start("fir", services=apis)
        self.serve(self.ash, apis, state="unhealthy", reason="a typo")
        self.serve(self.ash, ["web"], 8080, listens=["0.0.0.0:8080"])
        self.serve(self.ash, ["web"], 8081, state="unhealthy", reason="a typo")
        for node in elm, fir:
            self.serve(node, ["web"], 8080, state="unhealthy", reason="no memory")

        with self.subTest("faults"):
            self.assertRegex(self.ash.ctl().stdout, r"(?s)^web has 3 of 4 instances unhealthy: no memory.*And 3 more")
        with self.subTest("members"):
            self.assertRegex(self.on_narrow_terminal("members"), r"\nelm .* web:8080 \(unhealthy\) api-0 .*\+\d\n")
        with self.subTest("services"):
            self.assertRegex(self.on_narrow_terminal("services"), r"\nweb .*  ash:8081 .*\+\d")

    def test_the_debug_log_tells_of_a_death_and_scripts_get_only_names(self):
        elm, fir = self.start("elm"), self.start("fir")
        self.end(fir, signal.SIGSTOP)

        for line in "connecting to", "is up", "ping of fir went unanswered", "to ping fir", "sync (from|to)":
            self.assertRegex(self.ash.log.read_text(), line)
            self.assertNotRegex(elm.log.read_text(), line)
        self.assertEqual(self.ash.ctl("members", "--state", "alive", "--format", "names").stdout, "ash\nelm\n")
        self.assertEqual(self.ash.ctl("members", "--state", "left", "--format", "names").stdout, "")
        for words in ["info"], ["members", "--watch"], []:
            self.assertEqual(self.ash.ctl(*words, "--format", "names").returncode, 2, words)

    def test_wide_shows_versions_and_truncates_nothing(self):
        version, tag = must(MEMBERD, "--version").split()[1], "note=" + "x" * 300
        self.start("elm", "--tag", tag)

        table = self.on_narrow_terminal("members", "--wide")
        self.assertRegex(table, rf"\nelm .* {re.escape(version)} +{tag}\n")
        self.assertEqual([one["version"] for one in self.ash.ask("members", "--wide")], [version] * 2)

    def test_maintenance_names_a_client_and_waits_for_it_only_until_the_drain_timeout(self):
        self.start("elm")
        server = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        port = server.getsockname()[1]
        self.serve(self.ash, ["web"], port)
        client = self.enterContext(socket.create_connection(("127.0.0.1", port), source_address=("127.0.0.7", 0)))

        for option, code, advice in ("--wait", 1, "--drain-timeout"), ("--drain-timeout", 0, "ash can go"):
            client.sendall(b"PING")
            done = self.ash.ctl("maintenance", "on", option, "3s")
            self.assertEqual(done.returncode, code, done)
            said = " ".join((done.stderr if code else done.stdout).split())
            self.assertRegex(said, f"from 127.0.0.7 to port {port}.*{advice}")
        for words in ["--wait", "1s"], ["--member", "ash", "--for", "1m"]:
            self.assertEqual(self.ash.ctl("maintenance", "on", "--drain-timeout", "3s", *words).returncode, 2)


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0], *sys.argv[3:]])
