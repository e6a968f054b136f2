"""One agent in namespaces of the test's own, and plain clients for its sockets."""

import json
import pathlib
import socket
import tempfile
import unittest

import msgpack
import zmq

from tests.support.agents import Node
from tests.support.commands import must
from tests.support.machines import require_own_world

GROUP = 61000  # stands for the group memberd


def connect(path):
    connection = socket.socket(socket.AF_UNIX)
    connection.settimeout(120)
    try:
        connection.connect(str(path))
    except OSError:
        connection.close()
        raise
    return connection


def say(connection, **request):
    """One request to services.sock, and its reply."""
    connection.sendall(json.dumps(request).encode() + b"\n")
    with connection.makefile() as lines:
        return json.loads(lines.readline())


def request(path, op, **arguments):
    """One request to a control.sock. Returns the first page of the reply, from its status on."""
    with zmq.Context() as context, context.socket(zmq.DEALER) as dealer:
        dealer.linger, dealer.rcvtimeo = 0, 120_000
        dealer.connect(f"ipc://{path}")
        dealer.send(msgpack.packb([1, 1, op, arguments]))
        return msgpack.unpackb(dealer.recv())[2:]


class LoneAgent(unittest.TestCase):
    """Each test has a new agent, which other machines would reach at 192.0.2.1. Requires enter_own_world()."""

    programs = None  # the folder of memberd and memberctl
    settings = ""  # for memberd.toml

    @classmethod
    def setUpClass(cls):
        require_own_world()
        must("ip", "address", "replace", "192.0.2.1/32", "dev", "lo")
        must("mount", "-t", "tmpfs", "tmpfs", "/dev/shm")

    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="memberd-test-")))
        self.folder, self.keys = self.root / "run", self.root / "keys"
        self.folder.mkdir()
        for folder in (self.root, self.folder):
            folder.chmod(0o755)
        must(self.programs / "memberctl", "keys", "generate", self.keys)
        (self.root / "memberd.toml").write_text(self.settings)
        self.command = [
            self.programs / "memberd",
            "--name",
            "ash",
            "--bind",
            "192.0.2.1:7747",
            "--keys",
            self.keys,
            "--runtime-dir",
            self.folder,
        ]
        command = [
            "setpriv",
            f"--regid={GROUP}",
            "--clear-groups",
            *self.command,
            "--config",
            self.root / "memberd.toml",
        ]
        self.node = Node("ash", self.folder, command, self.programs / "memberctl")
        self.node.start_agent()
        self.addCleanup(self.node.stop_agent)
