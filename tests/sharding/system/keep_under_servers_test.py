"""keep() under the real uvicorn, hypercorn and gunicorn: SIGTERM hands off without added code, or the program is told
at start-up.

    keep_under_servers_test.py MEMBERD MEMBERCTL [TEST...]

The servers are those of the Python that runs this. To try other versions, run it from a virtual environment.
"""

import contextlib
import http.client
import importlib.metadata
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import time
import unittest
from unittest import mock

from tests.support import LIBRARY
from tests.support.agents import free_ports, start_agent
from tests.support.waits import wait_until

import memberd

HERE = pathlib.Path(__file__).resolve().parent

MEMBERD, MEMBERCTL = sys.argv[1:3]
LIMIT_S = 60
UVICORN = "uvicorn servers_app:asgi --host 127.0.0.1 --port {}"
HYPERCORN = "hypercorn servers_app:asgi --bind 127.0.0.1:{}"
GUNICORN = "gunicorn servers_app:wsgi --bind 127.0.0.1:{}"
GUNICORN_ASGI = "gunicorn servers_app:asgi --bind 127.0.0.1:{} --worker-class uvicorn.workers.UvicornWorker"
PRELOAD_WITH_HOOK = " --preload --config python:servers_app"
HYPERCORN_HAS_MASTER = tuple(map(int, importlib.metadata.version("hypercorn").split(".")[:2])) >= (0, 14)


def get(port, key=""):
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=LIMIT_S)) as connection:
        connection.request("GET", f"/{key}")
        return json.load(connection.getresponse())


class Servers(unittest.TestCase):
    fetch_delay_s = 0

    @classmethod
    def setUpClass(cls):
        cls.root = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="memberd-servers-")))
        agent = cls.enterClassContext(start_agent(MEMBERD, str(cls.root), "ash", *free_ports(1) * 2))
        cls.addClassCleanup(agent.kill)
        cluster = cls.enterClassContext(memberd.connect(cls.root / "ash"))
        cls.game, cls.fetched = cluster.service("game"), None

        def take(keys):
            for source, _ in keys.sources() if cls.fetched is not None else ():
                time.sleep(cls.fetch_delay_s)
                cls.fetched.update(get(source.port))

        cls.heir = cluster.keep("game", 0, take=take, may_lose_writes=True)

    def until(self, condition):
        wait_until(condition, self.log, LIMIT_S)

    def log(self):
        return (self.root / "log").read_text()

    @contextlib.contextmanager
    def server(self, command, database="", at_import=False, **more):
        Servers.fetched, [self.port] = None, free_ports(1)
        variables = {
            "PORT": str(self.port),
            "DATABASE": str(database),
            "KEEP_AT_IMPORT": "1" * at_import,
            "PYTHONPATH": f"{LIBRARY}:{HERE}",
            "MEMBERD_RUNTIME_DIR": str(self.root / "ash"),
            "HOME": str(self.root),
            "XDG_RUNTIME_DIR": str(self.root),
            **more,
        }
        with (self.root / "log").open("w") as log:
            process = subprocess.Popen(
                ["setpriv", "--pdeathsig", "TERM", sys.executable, "-m", *command.format(self.port).split()],
                cwd=self.root,
                env={**os.environ, **variables},
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
        try:
            yield process
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
            Servers.fetched = None
            self.until(lambda: len(self.game.instances()) == 1)

    def keys_of_server(self):
        self.until(lambda: sum(one.weight > 0 for one in self.game.instances()) == 2 and self.heir.is_settled())
        return [key for key in map(str, range(40)) if self.game.owner(key) != self.heir]

    def check_database(self, command, at_import=False):
        """All processes get the signal, as from systemd."""
        database = self.root / "database"
        database.write_text("")
        with self.subTest(command, state="in a database"), self.server(command, database, at_import) as process:
            written = [get(self.port, key) for key in self.keys_of_server()][-1]
            os.killpg(process.pid, signal.SIGTERM)
            process.wait(LIMIT_S)
            self.assertEqual(database.read_text().split(), list(written), self.log())
            self.assertNotIn("keep()", self.log())

    def check_fetch(self, command, at_import=False, **more):
        """Only the first process gets the signal, as in a container."""
        with self.subTest(command, state="fetched"), self.server(command, "", at_import, **more) as process:
            written = [get(self.port, key) for key in self.keys_of_server()][-1]
            Servers.fetched = {}
            process.terminate()
            process.wait(LIMIT_S)
            self.assertEqual(self.fetched, written, self.log())
            self.assertNotIn("keep()", self.log())

    def test_uvicorn_hands_off_before_it_closes_its_port(self):
        self.check_database(UVICORN)
        self.check_fetch(UVICORN)

    def test_hypercorn_hands_off_before_it_closes_its_port(self):
        self.check_database(HYPERCORN)
        self.check_fetch(HYPERCORN + " --workers 0" * HYPERCORN_HAS_MASTER)

    def test_hypercorn_with_a_master_hands_off_after_the_shutdown_of_the_lifespan(self):
        workers = 1 if HYPERCORN_HAS_MASTER else 2  # 0.13 has a master process only for several workers.
        with self.server(f"{HYPERCORN} --workers {workers}", self.root / "database") as process:
            # Keys have arrived at each worker.
            self.until(lambda: len(set(re.findall(r"worker \d+: forget", self.log()))) == workers)
            events = {}
            process.terminate()
            process.wait(LIMIT_S)
            for worker, event in re.findall(r"worker (\d+): (give|shutdown)", self.log()):
                events.setdefault(worker, []).append(event)
            self.assertEqual(
                [order[order.index("shutdown") :][:2] for order in events.values()],
                [["shutdown", "give"]] * workers,
                self.log(),
            )

    def test_gunicorn_hands_off_before_it_closes_its_port(self):
        for worker in "", " --worker-class gthread --threads 4", " --worker-class gevent":
            self.check_database(GUNICORN + worker, at_import=True)
            self.check_fetch(GUNICORN + worker, at_import=True)
        self.check_database(GUNICORN_ASGI)
        self.check_fetch(GUNICORN_ASGI)

    def test_the_asgi_worker_of_gunicorn_hands_off_first_with_either_loop(self):
        """It closes its port within a second of SIGTERM, so the fetch comes later."""
        self.enterContext(mock.patch.object(Servers, "fetch_delay_s", 2))
        for loop in "asyncio", "uvloop":
            self.check_fetch(f"gunicorn servers_app:asgi --bind 127.0.0.1:{{}} --worker-class asgi --asgi-loop {loop}")

    def test_sigterm_to_a_server_is_an_orderly_stop_of_an_instance_of_serve(self):
        def status():
            return subprocess.run(
                [MEMBERCTL, "--runtime-dir", self.root / "ash"], capture_output=True, text=True, check=False
            ).stdout

        for command in GUNICORN, UVICORN, GUNICORN + " --preload":
            with self.subTest(command), self.server(command, at_import=command != UVICORN, SERVE="plain") as process:
                self.until(lambda: re.search(r"(?m)^plain +ash", status()))
                get(self.port)  # By now, the server handles signals.
                process.terminate()
                process.wait(LIMIT_S)
                time.sleep(2.5)  # The agent announces a crash within a second.
                self.assertNotIn("plain", status())

    def test_gunicorn_with_preload_hands_off_if_the_worker_calls_keep(self):
        for command in (
            GUNICORN + PRELOAD_WITH_HOOK,
            GUNICORN + PRELOAD_WITH_HOOK + " --threads 4",
            GUNICORN_ASGI + " --preload",
        ):
            self.check_fetch(command)

    def test_keep_in_the_master_of_gunicorn_is_told_at_start_up(self):
        with self.server(GUNICORN + " --preload", self.root / "database", at_import=True):
            self.until(lambda: "Booting worker" in self.log())
            self.assertIn("post_worker_init", self.log())
            self.assertIn("after the fork", get(self.port, "key"))

    def test_a_port_that_will_close_first_is_told_at_start_up(self):
        with self.server(HYPERCORN, at_import=not HYPERCORN_HAS_MASTER):
            self.until(lambda: "hypercorn will close its port" in self.log())

    def test_two_workers_on_one_port_are_in_the_log_and_the_status(self):
        def status():
            done = subprocess.run(
                [MEMBERCTL, "--runtime-dir", self.root / "ash", "status"], capture_output=True, text=True, check=False
            )
            return done.stdout

        with self.server(GUNICORN + " --workers 2", self.root / "database", at_import=True):
            self.until(lambda: f"shares port {self.port}" in self.log())
            self.until(lambda: f"shares port {self.port}" in status())


unittest.main(argv=[sys.argv[0], *sys.argv[3:]])
