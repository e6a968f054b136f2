"""The examples of the Go module, in pods and in containers that have only the agent's sockets, or with their own agent.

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
from tests.support.page_steps import blocks
from tests.support.pods import PATIENCE_S, Network, Pods

import memberd

go = Go(pathlib.Path(sys.argv[2]).resolve())
go.install()
enter_own_world()
PROGRAMS = pathlib.Path(sys.argv[1]).resolve()
del sys.argv[1:3]
NOBODY, NOBODY_IN_THE_GROUP = "65534:65534", "65534:0"
JOIN_PORTS = 7001, 7002, 7003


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


def agent_of(program):
    return int(must("ps", "-o", "pid=", "--ppid", program.pid))


def answers_of(port):
    try:
        return [request(f"127.0.0.1:{port}", "GET", f"user:{number}") for number in range(40)]
    except OSError as error:
        return [(0, repr(error))]


def await_sharding(ports):
    """Each program owns some keys, and all answer with the value that the owner has cached."""

    def is_sharded():
        first, *others = map(answers_of, ports)
        if {status for status, _ in first} != {200} or any(answers != first for answers in others):
            return False
        return {int(text.partition("/")[0][-4:]) - 1000 for _, text in first} == set(ports)

    until(is_sharded, lambda: f"{list(ports)} share the keys: {[answers_of(port)[:5] for port in ports]}", PATIENCE_S)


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

    def deploy_with_agent(self):
        """Returns a folder with the program that calls Join, and with the agent and the keys beside it."""
        folder = pathlib.Path(tempfile.mkdtemp(dir=self.folder))
        shutil.copy(go.programs / "join", folder / "myprogram")
        (folder / "memberd").symlink_to(PROGRAMS / "memberd")
        (commands,) = (text for text in blocks("GO.md", "sh") if "--generate-key" in text)
        must("sh", "-ec", next(line for line in commands.splitlines() if "--generate-key" in line), cwd=folder)
        return folder

    def start_joining(self, folder, port, **more):
        """It has no PATH, and a process group of its own, as in a shell."""
        command = [folder / "myprogram", "-port", str(port), *(f"127.0.0.1:{seed + 1000}" for seed in JOIN_PORTS)]
        environment = {**os.environ, "PATH": "", "TMPDIR": str(folder), "NOTIFY_SOCKET": f"{folder}/notify"}
        process = self.enterContext(subprocess.Popen(command, cwd=folder, env=environment, process_group=0, **more))
        self.addCleanup(process.kill)
        return process

    def test_three_programs_that_join_shard_a_cache_and_survive_kills_and_a_rolling_restart(self):
        folder = self.deploy_with_agent()
        caches = {port: self.start_joining(folder, port) for port in JOIN_PORTS}
        await_sharding(caches)
        self.assertNotIn(b"NOTIFY_SOCKET", pathlib.Path(f"/proc/{agent_of(caches[7001])}/environ").read_bytes())
        lock = next(one for one in folder.glob("*/lock") if int(one.read_text()) == agent_of(caches[7001]))

        with memberd.connect(lock.parent, patience=PATIENCE_S) as first:
            caches.pop(7003).kill()
            self.soon(lambda: sorted(one["state"] for one in first.members().values()), ["alive", "alive", "left"])
        await_sharding(caches)
        caches[7003] = self.start_joining(folder, 7003)
        await_sharding(caches)

        slow_agent = agent_of(caches[7002])  # The next program must wait until it has left.
        os.kill(slow_agent, signal.SIGSTOP)
        caches[7002].kill()
        caches[7002] = self.start_joining(folder, 7002)
        time.sleep(1.5)
        os.kill(slow_agent, signal.SIGCONT)
        await_sharding(caches)

        for port in JOIN_PORTS:
            old = caches.pop(port)
            agent = agent_of(old)
            if port == 7001:
                os.killpg(old.pid, signal.SIGINT)  # as Ctrl-C does
            else:
                os.kill(agent, signal.SIGTERM)  # as systemd does
                old.terminate()

            def has_ended():
                self.assertEqual({status for port in caches for status, _ in answers_of(port)}, {200})
                return old.poll() is not None

            until(has_ended, "the program ends", PATIENCE_S)
            self.assertEqual((old.returncode, os.path.exists(f"/proc/{agent}")), (0, False))
            caches[port] = self.start_joining(folder, port)
            await_sharding(caches)

    def test_a_program_that_joins_says_where_to_get_the_agent(self):
        folder = self.deploy_with_agent()
        (folder / "memberd").unlink()
        program = self.start_joining(folder, 7004, stderr=subprocess.PIPE, text=True)
        self.assertIn("install the Debian package memberd", program.communicate(timeout=PATIENCE_S)[1])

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
