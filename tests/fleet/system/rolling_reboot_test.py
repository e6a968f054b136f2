"""Three machines are rebooted one after the other, with `memberctl maintenance` alone, while HAProxy sends them
requests. None may fail.

    rolling_reboot_test.py MEMBERCTL MEMBERD EXAMPLE [--without]

A reboot ends all processes of a machine in the order of systemd, and removes its runtime directory. HAProxy may not
repeat a request. With --without, nobody says `maintenance`, to see that requests fail then. Needs Debian's haproxy;
exits with 77 without it.
"""

import contextlib
import http.client
import json
import pathlib
import shutil
import sys
import tempfile
import threading
import time

from tests.support.agents import free_ports, spawn_program
from tests.support.commands import expect
from tests.support.waits import wait_until
from tests.support.web_node import NodeWithWebServer

MEMBERCTL, MEMBERD, EXAMPLE = sys.argv[1:4]
CONFIG = """
global
    stats socket {folder}/admin.sock level admin
defaults
    mode http
    retries 0
    timeout connect 2s
    timeout client 10s
    timeout server 10s
frontend front
    bind 127.0.0.1:{port}
    default_backend web
backend web
    balance roundrobin
    server-template web 1-5 127.0.0.1:1 disabled
"""
USERS = 8


class Load:
    """Users who send one request after the other. An answer takes up to 0.3 s."""

    def __init__(self, port):
        self.port, self.served, self.failures, self.ends = port, 0, [], False
        self.users = [threading.Thread(target=self.ask, args=(number,)) for number in range(USERS)]
        for user in self.users:
            user.start()

    def ask(self, number):
        while not self.ends:
            connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=10)
            try:
                connection.request("GET", f"/{number * 0.04}")
                reply = connection.getresponse()
                problem = None if (reply.status, reply.read()) == (200, b"ok") else f"status {reply.status}"
            except (OSError, http.client.HTTPException) as error:
                problem = repr(error)
            connection.close()
            self.served += not problem
            if problem:
                self.failures.append(problem)
            time.sleep(0.01)

    def stop(self):
        self.ends = True
        for user in self.users:
            user.join()


def reboot(machine, watcher, is_announced):
    begin = time.monotonic()
    if is_announced:
        done = machine.ctl("maintenance", "on", "--reason", "kernel update")
        expect(done.returncode == 0, f"{machine.name} can go: {done}")
    ready_after = time.monotonic() - begin
    machine.stop()
    time.sleep(1)
    machine.start()
    if is_announced:
        machine.ctl("maintenance", "off")
    wait_until(lambda: watcher.states("web").get(machine.name) == "ready", f"{machine.name} serves again")
    print(
        f"{machine.name} could go after {ready_after:.1f} s, and served again after {time.monotonic() - begin:.1f} s",
        flush=True,
    )


def main():
    if shutil.which("haproxy") is None:
        print("haproxy is not installed")
        sys.exit(77)
    *ports, front = free_ports(9)
    with tempfile.TemporaryDirectory(prefix="memberd-reboot-") as root, contextlib.ExitStack() as stack:
        names = ("ash", "birch", "cedar", "proxy")
        machines = [
            NodeWithWebServer((MEMBERCTL, MEMBERD), root, name, ports[i], ports[3], ports[i + 4])
            for i, name in enumerate(names)
        ]
        watcher = machines.pop()
        watcher.start(serves=False)
        stack.callback(watcher.stop)
        for machine in machines:
            machine.start()
            stack.callback(machine.stop)
        wait_until(
            lambda: set(watcher.states("web").values()) == {"ready"} and len(watcher.states("web")) == 3, "all serve"
        )
        config = pathlib.Path(root, "haproxy.cfg")
        config.write_text(CONFIG.format(folder=root, port=front), encoding="utf-8")
        for command in (
            ["haproxy", "-f", str(config)],
            [
                MEMBERCTL,
                "--runtime-dir",
                watcher.runtime_dir,
                "watch",
                "--service",
                "web",
                "--",
                EXAMPLE,
                f"{root}/admin.sock",
                "web",
            ],
        ):
            process = spawn_program(command)
            stack.callback(process.wait)
            stack.callback(process.kill)

        def answers():
            with contextlib.suppress(OSError, http.client.HTTPException):
                connection = http.client.HTTPConnection("127.0.0.1", front, timeout=5)
                connection.request("GET", "/0")
                return connection.getresponse().status == 200
            return False

        wait_until(answers, "HAProxy answers")
        load = Load(front)
        stack.callback(load.stop)
        for machine in machines:
            reboot(machine, watcher, "--without" not in sys.argv)
        load.stop()
        print(
            json.dumps(
                {"served": load.served, "failed": len(load.failures), "examples": sorted(set(load.failures))[:5]}
            )
        )
        expect(load.served > 100, "there was a steady load")
        expect(("--without" in sys.argv) == bool(load.failures), "no request fails, but some would without the command")


main()
