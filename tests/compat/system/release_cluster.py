"""The agents and programs of a release that one step of save_release.py runs."""

import json
import os
import socket
import subprocess
import sys

import msgpack
import zmq

from tests.support.agents import Node
from tests.support.commands import expect, run
from tests.support.waits import wait_until

NAMES = ("ash", "birch", "cedar")
PROTOCOL_VERSION, REQUEST_ID = 1, 1
# An instance reports STEPS_PER_ROUND * round + step. The last step of a handoff evicts the keys that have moved.
STEPS_PER_ROUND, EVICTED = 4, 3
KEEPER = (
    "import memberd, sys; cluster = memberd.connect(sys.argv[1]); me = cluster.keep('game', 0, limit=7); "
    "sys.stdin.read()"
)


class Cluster:
    def __init__(self, stack, programs, root, module):
        self.stack, self.programs, self.root, self.module = stack, programs, root, module
        root.mkdir()

    def start(self, *command, **options):
        options = {"stdin": subprocess.PIPE, "stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL, **options}
        process = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *map(str, command)], **options)
        self.stack.enter_context(process)
        self.stack.callback(process.kill)
        return process

    def agent(self, name, port, *options, host="127.0.0.1", wrapper=()):
        folders = ["--runtime-dir", self.root / name, "--data-dir", self.root / f"{name}.data"]
        command = [*wrapper, self.programs / "memberd", "--name", name, "--bind", f"{host}:{port}", *folders, *options]
        return self.stack.enter_context(Node(name, self.root / name, command)).agent

    def keeper(self, name):
        return self.start(
            sys.executable, "-B", "-c", KEEPER, self.root / name, env={**os.environ, "PYTHONPATH": str(self.module)}
        )

    def etcd(self, port, peer_port):
        """Returns its URL."""
        url, peer = f"http://127.0.0.1:{port}", f"http://127.0.0.1:{peer_port}"
        self.start(
            *("etcd", "--data-dir", self.root / "etcd", "--initial-cluster", f"default={peer}"),
            *("--listen-client-urls", url, "--advertise-client-urls", url),
            *("--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer),
        )
        wait_until(lambda: run("etcdctl", "--endpoints", url, "get", "x")[0] == 0, "etcd answers", 60)
        return url

    def connect(self, kind, name, file):
        connection = self.stack.enter_context(zmq.Context.instance().socket(kind))
        connection.linger = 0
        connection.connect(f"ipc://{self.root}/{name}/{file}")
        return connection

    def reply(self, op, arguments, name="ash"):
        with self.connect(zmq.DEALER, name, "control.sock") as control:
            control.send(msgpack.packb([PROTOCOL_VERSION, REQUEST_ID, op, arguments]))
            expect(control.poll(15_000), f"{op} is answered")
            return control.recv()

    def ask(self, op, on="ash", **arguments):
        _, _, status, payload = msgpack.unpackb(self.reply(op, arguments, on))
        expect(status == "ok", f"{op} works: {payload}")
        return payload

    def tell(self, name, op, **fields):
        """A request on services.sock. Its connection stays open until the step ends."""
        services = self.stack.enter_context(socket.socket(socket.AF_UNIX))
        services.connect(f"{self.root}/{name}/services.sock")
        services.sendall(json.dumps({"op": op, **fields}).encode() + b"\n")

    def states(self):
        return {member["name"]: member["state"] for member in self.ask("members")}

    def wait_for_handoff(self, count):
        def is_done():
            steps = [
                one["keys"]["step"] % STEPS_PER_ROUND
                for member in self.ask("members")
                for one in member["services"]
                if one["service"] == "game"
            ]
            return steps == [EVICTED] * count

        wait_until(is_done, "the handoff ends")
