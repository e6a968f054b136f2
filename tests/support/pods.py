"""Imitated nodes and pods for tests: network and process namespaces. The agents get what
cli/packaging/image/kubernetes.yaml says.

Needs root, iproute2 and python3-yaml.
"""

import itertools
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import unittest
import urllib.error
import urllib.request

import yaml

from tests.support import LIBRARY, SOURCES
from tests.support.commands import must, run
from tests.support.machines import require_own_world, until
from tests.support.namespaces import NetworkNamespace

import memberd

MANIFEST = yaml.safe_load_all((SOURCES / "cli/packaging/image/kubernetes.yaml").read_text())
AGENT = next(one for one in MANIFEST if one["kind"] == "DaemonSet")["spec"]["template"]["spec"]["containers"][0]
PATIENCE_S = 60
NUMBERS = itertools.count(1)

LISTEN = (
    "import socket, time; server = socket.create_server(('::', 7000), family=socket.AF_INET6, dualstack_ipv6=True); "
    "time.sleep(999)"
)
SERVE = "import memberd, time; cluster = memberd.connect(); me = cluster.{}; time.sleep(999)"


def with_port(address, port):
    return f"[{address}]:{port}" if ":" in address else f"{address}:{port}"


def add_address(network, address, device):
    network.must(
        "ip", "address", "add", *([f"{address}/64", "nodad"] if ":" in address else [f"{address}/16"]), "dev", device
    )


class Network:
    """A network namespace. Its interface eth0 leads to the test's bridge, or to an interface of `node`."""

    def __init__(self, test, address, node=None, interface=None):
        network = NetworkNamespace()
        test.addCleanup(network.close)
        self.test, self.address, self.name, self.inside = test, address, f"n{next(NUMBERS)}", network.inside
        if node:
            network.link(interface, "eth0", at=node.inside)
        else:
            network.link(self.name, "eth0", bridge="lan")
        add_address(self, address, "eth0")

    def must(self, *command):
        return must(*self.inside, *command)

    def spawn(self, *command, **more):
        process = subprocess.Popen([*self.inside, *map(str, command)], stdin=subprocess.PIPE, **more)
        self.test.addCleanup(process.communicate)
        self.test.addCleanup(process.kill)
        return process

    def run_container(self, node, *command):
        """With process ids of its own, and the sockets of the node's agent."""
        environment = {
            **os.environ,
            "MEMBERD_RUNTIME_DIR": str(node.folder),
            "PYTHONPATH": str(LIBRARY),
        }
        return self.spawn("unshare", "--pid", "--fork", "--kill-child", "--mount-proc", *command, env=environment)

    def serve(self, node, call="serve('web', 7000)"):
        return self.run_container(node, sys.executable, "-c", SERVE.format(call))

    def listen(self):
        self.spawn(sys.executable, "-c", LISTEN)


class Node(Network):
    def start(self, keys="keys", *changes):
        """Starts the pod of the DaemonSet. `changes` replace arguments of the manifest."""
        self.folder = self.test.folder / self.name
        fields = {"spec.nodeName": self.name, "status.hostIP": self.address}
        values = {one["name"]: fields[one["valueFrom"]["fieldRef"]["fieldPath"]] for one in AGENT["env"]}
        words = [re.sub(r"\$\((\w+)\)", lambda name: values[name[1]], word) for word in AGENT["args"]]
        flags = {word.partition("=")[0]: word for word in [*words, f"--keys={self.test.folder / keys}", *changes]}
        self.container = self.run_container(
            self, "memberd", "--runtime-dir", self.folder, "--log-level=warning", *flags.values()
        )
        until(
            lambda: self.container.poll() is not None or (self.folder / "services.sock").exists(),
            "the agent starts",
            PATIENCE_S,
        )
        self.test.assertIsNone(self.container.poll(), "the agent runs")
        self.cluster = memberd.connect(self.folder, patience=PATIENCE_S)
        self.test.addCleanup(self.cluster.close)
        return self

    def pid(self):
        return int(pathlib.Path(f"/proc/{self.container.pid}/task/{self.container.pid}/children").read_text())

    def execute(self, command):
        return run(
            "nsenter",
            "--target",
            self.pid(),
            "--net",
            "--pid",
            *command,
            env={**os.environ, "MEMBERD_RUNTIME_DIR": str(self.folder)},
        )[0]

    def delete(self):
        """As the kubelet does. Returns the exit code."""
        pid = self.pid()
        if "lifecycle" in AGENT:
            self.execute(AGENT["lifecycle"]["preStop"]["exec"]["command"])
        os.kill(pid, signal.SIGTERM)
        return self.container.wait(PATIENCE_S)

    def readiness(self):
        """The exit code of the readiness probe, and the status of /readyz."""
        code = self.execute(AGENT["readinessProbe"]["exec"]["command"])
        try:
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
                f"http://{with_port(self.address, 7780)}/readyz"
            ) as answer:
                return code, answer.status
        except urllib.error.HTTPError as error:
            return code, error.code

    def states(self):
        return {name: member["state"] for name, member in self.cluster.members().items()}

    def instances(self):
        return sorted(
            (one.address, "starting" if one.is_starting else one.state)
            for one in self.cluster.service("web").instances()
        )


class Pods(unittest.TestCase):
    """Requires enter_own_world(). A subclass names the folder of memberd and memberctl."""

    programs = None

    @classmethod
    def setUpClass(cls):
        require_own_world()
        os.environ.update(PATH=f"{cls.programs}:{os.environ['PATH']}", PYTHONDONTWRITEBYTECODE="1")
        must("mount", "-t", "tmpfs", "tmpfs", "/dev/shm")
        cls.folder = pathlib.Path(tempfile.mkdtemp(dir="/dev/shm"))
        for name, text in {
            "hosts": "",
            "host.conf": "multi on\n",
            "nsswitch.conf": "passwd: files\ngroup: files\nhosts: files\n",
        }.items():
            (cls.folder / name).write_text(text)
            must("mount", "--bind", cls.folder / name, f"/etc/{name}")
        for keys in "keys", "other-keys":
            must("memberctl", "keys", "generate", cls.folder / keys)
        for command in (
            "link add lan up address 02:00:00:00:00:01 type bridge",
            "address add 10.9.0.254/16 dev lan",
            "address add 240.9.0.254/16 dev lan",
            "address add fd09::fe/64 dev lan nodad",
        ):
            must("ip", *command.split())

    def publish(self, *nodes):
        """What the name of the headless Service stands for."""
        must("ip", "neighbour", "flush", "all")  # Earlier tests have used the same addresses.
        (self.folder / "hosts").write_text("".join(f"{node.address} memberd\n" for node in nodes))

    def start_cluster(self, *addresses):
        nodes = [Node(self, address) for address in addresses]
        self.publish(*nodes)
        for node in nodes:
            node.start()
        self.await_members(*nodes)
        return nodes

    def await_members(self, *nodes):
        for node in nodes:
            self.soon(node.states, {one.name: "alive" for one in nodes})

    def soon(self, value, expected):
        until(lambda: value() == expected, lambda: f"{expected}, but it is {value()}", PATIENCE_S)
