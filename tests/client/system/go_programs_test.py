"""The examples of the Go module, in pods and in containers that have only the agent's sockets.

    go_programs_test.py PROGRAMS GO_FOLDER [unittest options]

Needs root, and what pods.py and go_toolchain.py need.
"""

import collections
import concurrent.futures
import http.client
import itertools
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
import unittest

from tests.support.commands import must
from tests.support.go_toolchain import Go
from tests.support.machines import enter_own_world, until
from tests.support.pods import PATIENCE_S, Network, Pods

go = Go(pathlib.Path(sys.argv[2]).resolve())
go.install()
enter_own_world()
PROGRAMS = pathlib.Path(sys.argv[1]).resolve()
del sys.argv[1:3]
NOBODY, NOBODY_IN_THE_GROUP = "65534:65534", "65534:0"


def request(address, method, key, value=None):
    connection = http.client.HTTPConnection(address, timeout=PATIENCE_S)
    try:
        connection.request(method, f"/{key}", value)
        response = connection.getresponse()
        return response.status, response.read().decode()
    finally:
        connection.close()


def signal_container(container, number):
    os.kill(int(pathlib.Path(f"/proc/{container.pid}/task/{container.pid}/children").read_text()), number)


class GoPrograms(Pods):
    programs = PROGRAMS

    def await_caches(self, nodes, addresses):
        def caches(node):
            return sorted((one.address, one.state) for one in node.cluster.service("cache").instances())

        for node in nodes:
            self.soon(lambda: caches(node), sorted((address, "ready") for address in addresses))

    def test_caches_in_pods_share_the_keys_and_fail_no_request_in_a_rolling_update(self):
        nodes = self.start_cluster("10.9.0.1", "10.9.0.2", "10.9.0.3")
        numbers, caches = itertools.count(1), {}

        def start_cache(node):
            pod = Network(self, f"10.9.1.{next(numbers)}")
            caches[f"{pod.address}:7000"] = pod.run_container(node, go.programs / "cache", "7000")

        def shares_keys():
            for number in range(20):
                writer, *readers = list(caches)[number % 3 :] + list(caches)[: number % 3]
                value = f"{number} at {time.monotonic()}"
                request(writer, "PUT", f"user:{number}", value)
                if any(request(reader, "GET", f"user:{number}") != (200, value) for reader in readers):
                    return False
            return True

        def send_requests(node):
            outcomes = collections.Counter()
            while not is_over.wait(0.02):
                key = f"key-{outcomes.total() % 500}"
                for method, value in ("PUT", key), ("GET", None):
                    try:
                        status, body = request(node.cluster.service("cache").pick().address, method, key, value)
                    except (OSError, http.client.HTTPException) as error:
                        status, body = repr(error), ""
                    outcomes[method, status, method == "PUT" or status != 200 or body == key] += 1
            return outcomes

        for node in nodes:
            start_cache(node)
        self.await_caches(nodes, caches)
        until(shares_keys, "each cache reads what another one has stored", PATIENCE_S)

        is_over = threading.Event()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            clients = [pool.submit(send_requests, node) for node in nodes]
            try:
                for node, address in zip(nodes, list(caches)):
                    old = caches.pop(address)
                    signal_container(old, signal.SIGTERM)
                    self.assertEqual(old.wait(PATIENCE_S), 0)
                    start_cache(node)
                    self.await_caches(nodes, caches)
            finally:
                is_over.set()
        outcomes = sum((client.result() for client in clients), collections.Counter())

        print(dict(outcomes))
        self.assertLessEqual(set(outcomes), {("PUT", 200, True), ("GET", 200, True), ("GET", 404, True)})
        self.assertGreater(outcomes["GET", 200, True], 20)
        until(shares_keys, "the new caches share the keys", PATIENCE_S)

    def run_in_empty_image(self, network, sockets, user, program, *arguments):
        """The image has only the program, and the folder `sockets` as /run/memberd. Returns the process and its log."""
        image = pathlib.Path(tempfile.mkdtemp(dir=self.folder))
        image.chmod(0o755)
        shutil.copy(go.programs / program, image)
        must("mount", "--mkdir", "--bind", sockets, image / "run/memberd")
        log = image.with_suffix(".log")
        with log.open("w") as output:
            process = network.spawn(
                *("unshare", "--pid", "--fork", "--kill-child", "setpriv", "--no-new-privs"),
                *("chroot", f"--userspec={user}", "--groups=", image, f"/{program}", *arguments),
                env={"PATH": os.environ["PATH"]},
                stdout=output,
                stderr=subprocess.STDOUT,
            )
        return process, log

    def await_text(self, log, text):
        until(lambda: text in log.read_text(), lambda: f"{text!r} is in the log:\n{log.read_text()}", PATIENCE_S)

    def test_programs_need_only_the_sockets_and_outlast_a_restart_of_the_agent(self):
        node, other = self.start_cluster("10.9.0.1", "10.9.0.2")
        node.folder.chmod(0o755)  # as the package's
        pod = Network(self, "10.9.1.1")
        cache, _ = self.run_in_empty_image(pod, node.folder, NOBODY_IN_THE_GROUP, "cache", "7000")
        logs = [
            self.run_in_empty_image(pod, sockets, NOBODY, "members")[1]
            for sockets in (node.folder, node.folder / "read")
        ]
        self.await_caches([other], ["10.9.1.1:7000"])
        for log in logs:
            self.await_text(log, f"{other.name} is alive")

        os.kill(node.pid(), signal.SIGKILL)
        node.container.wait(PATIENCE_S)
        self.await_caches([other], [])
        for log in logs:
            self.await_text(log, "the view of the cluster may be stale")
        node.start()
        self.await_caches([node, other], ["10.9.1.1:7000"])
        for log in logs:
            self.await_text(log, "is current again")

        signal_container(cache, signal.SIGKILL)
        self.await_caches([other], [])
        os.kill(other.pid(), signal.SIGKILL)
        for log in logs:
            self.await_text(log, f"{other.name} is dead")

    def test_a_program_says_what_its_container_lacks(self):
        (node,) = self.start_cluster("10.9.0.1")
        node.folder.chmod(0o755)
        empty = pathlib.Path(tempfile.mkdtemp(dir=self.folder))
        empty.chmod(0o755)
        advice = {
            node.folder: "this user needs the agent's group",
            node.folder / "read": "not only its read-only sockets",
            empty: "a container needs that directory mounted",
        }
        caches = {
            sockets: self.run_in_empty_image(node, sockets, NOBODY, "cache", port)
            for port, sockets in enumerate(advice, 7000)
        }
        for sockets, (cache, log) in caches.items():
            self.assertEqual(cache.wait(PATIENCE_S), 1)
            self.assertIn(advice[sockets], log.read_text())


unittest.main()
