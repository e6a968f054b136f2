"""What the tests of `memberctl run` share. They get the path of memberctl as their first argument."""

import functools
import json
import os
import pathlib
import socket
import subprocess
import sys
import tempfile
import threading
import time
import unittest

from tests.support import LIBRARY, waits
from tests.support.etcd import FakeEtcd, RealEtcd
from tests.support.ports import free_port

MEMBERCTL = sys.argv[1]
LIMIT_S = 60
# Writes to the file $0 for as long as its folder exists.
GRANDCHILD = """setsid sh -c 'while date +%s%N >>"$0"; do sleep 0.01; done' "$0" >/dev/null 2>&1 & sleep 60"""


wait_until = functools.partial(waits.wait_until, limit_s=LIMIT_S, pause_s=0.01)


class FakeAgent(threading.Thread):
    """Accepts every request on services.sock, and keeps them, except those for `memberctl checks`."""

    def __init__(self, folder):
        super().__init__(daemon=True)
        self.path, self.requests = f"{folder}/services.sock", []
        self.listener = socket.socket(socket.AF_UNIX)
        self.listener.bind(self.path)
        self.listener.listen()
        self.connection = None
        self.start()

    def run(self):
        while True:
            try:
                self.connection, _ = self.listener.accept()
                for line in self.connection.makefile():
                    self.connection.sendall(b'{"ok": true, "number": 3}\n')
                    request = json.loads(line)
                    if request["op"] != "report":
                        self.requests.append(request)
            except OSError:
                return

    def stop(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()
        if self.connection:
            self.connection.shutdown(socket.SHUT_RDWR)
            self.connection.close()
        self.join()
        os.unlink(self.path)


class Case(unittest.TestCase):
    def setUp(self):
        self.folder = tempfile.mkdtemp(prefix="memberd-run-")
        self.started = []

    def tearDown(self):
        for process in self.started:
            if process.poll() is None:
                process.kill()
            process.communicate()
        subprocess.run(["rm", "-rf", self.folder], check=True)

    def start(self, *words, program=(MEMBERCTL,)):
        process = subprocess.Popen(
            [*program, "--runtime-dir", self.folder, *words],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )
        self.started.append(process)
        return process

    def run_to_end(self, *words):
        process = self.start(*words)
        out, error = process.communicate(timeout=LIMIT_S)
        return process.returncode, out, error

    def path(self, name):
        return pathlib.Path(self.folder, name)


class StoreCase(Case):
    """What runs only once. All tests of a class share a store."""

    bcrypt_cost = RealEtcd.CHEAPEST_LOGIN

    @classmethod
    def setUpClass(cls):
        cls.etcd = (
            FakeEtcd(free_port()) if "--fake" in sys.argv else RealEtcd(free_port(), free_port(), cls.bcrypt_cost)
        )
        cls.addClassCleanup(cls.etcd.close)
        # For leases, which this process and others take.
        path = f"{pathlib.Path(MEMBERCTL).resolve().parent}:{os.environ['PATH']}"
        os.environ.update(MEMBERD_STORE=cls.etcd.address, PYTHONPATH=str(LIBRARY), PATH=path)

    def free_slot(self, name):
        """Makes the first use of a name as quick as later ones."""
        self.etcd.put(f"memberd/failover/{name}/count", "1")
        self.etcd.put(f"memberd/failover/{name}/slot/000", "free x")

    def serve(self, name, *words, count=1):
        """Runs a command that writes its token to a file. Returns the process and the file."""
        log = self.path(f"log-{len(self.started)}")
        script = f"echo $MEMBERD_TOKEN >>{log}; exec sleep 60"
        return self.start("run", "--service", name, "--active", str(count), *words, "--", "sh", "-c", script), log

    def wait_for_standby(self, process):
        for line in process.stderr:
            if "waiting for the lease: " in line:
                return
        self.fail(f"the standby has ended with {process.wait()}")

    def lock(self, name, *words):
        return self.start("lock", name, "--", *words)

    @staticmethod
    def changes(file):
        before = file.read_text()
        time.sleep(0.3)
        return file.read_text() != before


def run_tests(case):
    result = unittest.TextTestRunner(verbosity=2).run(unittest.defaultTestLoader.loadTestsFromTestCase(case))
    sys.exit(0 if result.wasSuccessful() else 1)
