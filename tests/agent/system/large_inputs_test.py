"""No pass of the agent's loop takes long, however large the things are that local programs control.

    large_inputs_test.py PROGRAMS

The agent measures the CPU time of each pass, which a loaded machine doesn't lengthen.
"""

import json
import pathlib
import resource
import socket
import subprocess
import sys
import time
import unittest

from tests.support.lone_agent import LoneAgent, connect, request, say
from tests.support.machines import enter_own_world, until

PASS_CPU_MS_MAX = 500  # Other members declare an agent dead after about a second without an answer.
# Has 80 children with 3,000 files each.
SERVER = """
import os, subprocess, sys
files = [os.dup(0) for _ in range(3000)]
children = [subprocess.Popen("cat", pass_fds=files) for _ in range(80)]
print(flush=True)
for child in children:
    child.wait()
"""


class LargeInputs(LoneAgent):
    def connect(self):
        return self.enterContext(connect(self.folder / "services.sock"))

    def expect_short_passes(self):
        longest = self.node.ask("info")["counters"]["turn_cpu_ms_max"]
        print(f"{longest} ms ", end="", flush=True)
        self.assertLess(longest, PASS_CPU_MS_MAX)

    def offer_most_instances(self):
        connection = self.connect()
        for number in range(1, 257):
            self.assertTrue(say(connection, op="serve", service="web", number=number, port=8000 + number)["ok"])

    def test_a_server_with_many_children_and_files(self):
        server = self.enterContext(
            subprocess.Popen([sys.executable, "-c", SERVER], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        )
        server.stdout.readline()
        # The sockets are in none of its processes, so the agent has a reason to search them all.
        for address in ("192.0.2.1", "127.0.0.1"):
            self.enterContext(socket.create_server((address, 8080)))
        self.assertTrue(say(self.connect(), op="serve", service="web", port=8080, process=server.pid)["ok"])
        until(lambda: self.node.ask("services", "web")[0]["state"] == "ready", "it is ready", 60)
        time.sleep(1)
        self.expect_short_passes()

    def test_many_programs_that_send_many_lines_at_once(self):
        self.offer_most_instances()
        connections = [self.connect() for _ in range(64)]
        for number, connection in enumerate(connections, 1):
            line = json.dumps({"op": "serve", "service": "web", "number": number, "port": 8000 + number})
            connection.sendall(f"{line}\n".encode() * 40)
        for connection in connections:
            with connection.makefile() as lines:
                self.assertTrue(all(json.loads(lines.readline())["ok"] for _ in range(40)))
        self.expect_short_passes()

    def test_a_line_with_thousands_of_keys_or_levels_is_refused(self):
        connection = self.connect()
        self.assertFalse(say(connection, op="report", report={f"{number}": 0 for number in range(5000)})["ok"])
        connection.sendall(b'{"op": "report", "report": {"checks": ' + b"[" * 32_000 + b"]" * 32_000 + b"}}\n")
        self.assertFalse(json.loads(connection.recv(999))["ok"])
        self.assertTrue(say(connection, op="report", report={"source": '\\"' + "[:" * 300})["ok"])
        self.expect_short_passes()

    def test_many_reports_about_many_instances(self):
        self.offer_most_instances()
        for number in range(1000):
            say(self.connect(), op="report", report={"service": "web", "source": str(number), "checks": []})
        request(self.folder / "read/control.sock", "checks")
        self.expect_short_passes()

    def test_many_sockets_on_the_machine(self):
        for port in range(20_000, 35_000):
            self.enterContext(socket.socket(type=socket.SOCK_DGRAM)).bind(("127.0.0.1", port))
        self.offer_most_instances()
        self.expect_short_passes()

    def test_large_requests_of_a_reader(self):
        control = self.folder / "read/control.sock"
        request(control, "answers", service="web", answers=[[f"{number}", 1, 1] for number in range(10_000)])
        request(control, "ring_lookup", keys=["k"] * 10_000)
        self.expect_short_passes()


if __name__ == "__main__":
    enter_own_world()
    resource.setrlimit(resource.RLIMIT_NOFILE, (16_384, 16_384))
    LoneAgent.programs = pathlib.Path(sys.argv.pop(1)).resolve()
    unittest.main(verbosity=2)
