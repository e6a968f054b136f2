"""Runs the programs and commands of FIRST_PROGRAM.md, SHARDING.md and ALARMS.md as written, on a laptop
with a LAN address.

    sharding_guide_test.py MEMBERD [TEST...]

Needs root, for a network namespace.
"""

import asyncio
import contextlib
import json
import os
import pathlib
import re
import signal
import sqlite3
import subprocess
import sys
import tempfile
import unittest
import urllib.request

import aiohttp

from tests.support import LIBRARY, SOURCES
from tests.support.commands import must
from tests.support.machines import enter_own_world, until
from tests.support.page_steps import blocks, steps

import memberd

LIMIT_S = 90
PORTS = 8001, 8002, 8003
FUNCTIONS = f'python() {{ {sys.executable} "$@"; }}; uvicorn() {{ exec {sys.executable} -m uvicorn "$@"; }}'
DJANGO = {
    "settings.py": "SECRET_KEY, ALLOWED_HOSTS, ROOT_URLCONF = 'test', ['*'], 'urls'\n"
    "INSTALLED_APPS, DATABASES = ['own'], {'default': {'ENGINE': 'django.db.backends.sqlite3', 'NAME': 'django.db'}}",
    "urls.py": "from chat import rooms\nfrom django.http import JsonResponse\nfrom django.urls import path\n"
    "urlpatterns = [path('rooms/<name>', lambda request, name: JsonResponse(rooms.read(name), safe=False))]",
    "own/management/commands/weigh.py": "import chat\nfrom django.core.management import BaseCommand\n"
    "class Command(BaseCommand):\n    def handle(self, **_): print('port', chat.rooms.port)",
}

DJANGO_WITH_ALARMS = {
    "chat.py": """
import logging, os, sys, threading, memberd
logging.basicConfig(stream=sys.stdout)
has_fired = threading.Event()
def on_alarm(key, room): print("fired", flush=True); has_fired.set()
cluster = memberd.join("chat", seeds=["127.0.0.1:7748"], insecure=True)
rooms = cluster.shard("chat", int(os.environ["PORT"]), database="sqlite:///chat.db", on_alarm=on_alarm)
rooms.read("lobby", wait=60)
has_fired.wait(1.5)
""",
    "own/management/commands/work.py": """
import socket, time, chat
from django.core.management import BaseCommand
class Command(BaseCommand):
    def add_arguments(self, parser): parser.add_argument("words", nargs="*")
    def handle(self, words, **_):
        deadline = time.monotonic() + 60
        while "late" in words and "port 0" not in chat.rooms.problem:
            assert time.monotonic() < deadline and not chat.has_fired.wait(0.1)
        server = "listens" in words and socket.create_server(("", 8001))
        chat.has_fired.wait(60 * ("waits" in words))
        assert "late" not in words or "port 0" not in chat.rooms.problem
""",
}
# It keeps each connection's wrapper, so that no garbage collection closes one.
DJANGO_HANDLERS = """
import asyncio, threading, time, django.conf, django.db, memberd.aio
from asgiref.sync import sync_to_async
from datetime import datetime, timezone
django.conf.settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "django.db"}})
used, now, options = [], datetime.now(timezone.utc), {"database": "sqlite:///chat.db"}
def query(): django.db.connection.cursor().execute("SELECT 1"); used.append(django.db.connections["default"])
def plain(key, room): query(); return query
async def coroutine(key, room): await sync_to_async(query)(); return sync_to_async(query)
def await_closed(name):
    deadline = time.monotonic() + 60
    while len(used) < 2 or any(one.connection for one in used):
        assert time.monotonic() < deadline, f"{name}: {len(used)} queries, and a connection is open"
        time.sleep(0.02)
    used.clear()
async def main():
    async with memberd.aio.join("chat", seeds=["127.0.0.1:7748"], insecure=True) as cluster:
        for handler in plain, coroutine:
            rooms = await cluster.shard(handler.__name__, 0, on_alarm=handler, **options)
            async with rooms.hold("lobby", wait=60) as room: room.alarm = now
            await asyncio.to_thread(await_closed, handler.__name__)
        is_saved = threading.Event()
        async def without_django(key, room): return is_saved.set
        rooms = await cluster.shard("busy", 0, on_alarm=without_django, **options)
        await rooms.read("lobby", wait=60)
        slow_query = asyncio.ensure_future(sync_to_async(is_saved.wait)(30))
        async with rooms.hold("lobby", wait=60) as room: room.alarm = now
        assert await slow_query, "the handler has waited for Django's thread"
asyncio.run(main())
django.db.connections["default"].settings_dict["CONN_MAX_AGE"] = None  # A worker's thread ends, unlike a server's.
with memberd.join("chat", seeds=["127.0.0.1:7748"], insecure=True) as cluster:
    with cluster.shard("threads", 0, on_alarm=plain, **options).hold("lobby", wait=60) as room: room.alarm = now
    await_closed("threads")
"""
DJANGO_ASYNC_HANDLERS = """
import asyncio, contextlib, threading, unittest, django.conf, django.db, django.test, memberd.aio
from asgiref.sync import async_to_sync, sync_to_async
from unittest import mock
from datetime import datetime, timezone
django.conf.settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "django.db"}})
django.setup()
def execute(statement): return django.db.connection.cursor().execute(statement)
def connect(): execute("SELECT 1"); return django.db.connections["default"], django.db.connection.connection
@contextlib.asynccontextmanager
async def handlers(name):  # Gives a function that runs a coroutine function in a handler, and returns its result.
    calls = []
    async def handler(key, room):
        call, result = calls[int(key)]
        try: value = await call()
        except Exception as error: return result.set_exception(error)
        return lambda: result.set_result(value)
    async def run(call):
        calls.append((call, result := asyncio.Future()))
        async with rooms.hold(str(len(calls) - 1), wait=60) as room: room.alarm = datetime.now(timezone.utc)
        return await asyncio.wait_for(result, 60)
    async with memberd.aio.join("chat", seeds=["127.0.0.1:7748"], insecure=True) as cluster:
        rooms = await cluster.shard(name, 0, on_alarm=handler, database="sqlite:///chat.db")
        yield run
async def walk_beside_another_handler(name):
    async def walk():  # as aiterator() does
        rows = await sync_to_async(execute)("SELECT 1 UNION SELECT 2")
        has_begun.set()
        await may_end.wait()
        return await sync_to_async(rows.fetchall)()
    has_begun, may_end = asyncio.Event(), asyncio.Event()
    async with handlers(name) as run:
        walking = asyncio.ensure_future(run(walk))
        await asyncio.wait_for(has_begun.wait(), 60)
        await run(sync_to_async(connect))
        may_end.set()
        return await walking
class Server(unittest.IsolatedAsyncioTestCase):
    async def test_a_cursor_stays_open(self):
        self.assertEqual(await walk_beside_another_handler("server"), [(1,), (2,)])
    async def test_queries_run_side_by_side_and_connections_last_for_conn_max_age(self):
        settings, both = django.db.connections["default"].settings_dict, threading.Barrier(2)
        settings["CONN_MAX_AGE"] = 600
        self.addCleanup(settings.update, CONN_MAX_AGE=0)
        def meet(): both.wait(30); return connect()
        async with handlers("lasting") as run:
            used = await asyncio.gather(run(sync_to_async(meet)), run(sync_to_async(meet)))
            self.assertIn(await run(sync_to_async(connect)), used)
        async with asyncio.timeout(60):
            while any(wrapper.connection for wrapper, _ in used): await asyncio.sleep(0.05)
class Pool(unittest.IsolatedAsyncioTestCase):
    def setUp(self):  # SQLite has no pool, so only the library sees this setting.
        django.db.connections.all()
        self.enterContext(mock.patch.object(django.conf.settings, "DATABASES", {"": {"OPTIONS": {"pool": True}}}))
    async def test_a_cursor_stays_open(self):
        self.assertEqual(await walk_beside_another_handler("pool"), [(1,), (2,)])
    async def test_the_handlers_of_two_shards_run_together_on_one_connection_and_return_it(self):
        together = asyncio.Barrier(16)
        async def meet(): used = await sync_to_async(connect)(); await together.wait(); return used
        async with handlers("first") as first, handlers("second") as second, asyncio.timeout(60):
            [(wrapper, _)] = set(await asyncio.gather(*(run(meet) for run in [first, second] * 8)))
            while wrapper.connection: await asyncio.sleep(0.05)
    async def test_a_broken_connection_is_replaced_while_another_handler_runs(self):
        def lose(): wrapper, raw = connect(); raw.close(); wrapper.is_usable = lambda: False; connect()
        async with handlers("broken") as run:
            has_begun, may_end = asyncio.Event(), asyncio.Event()
            async def linger(): has_begun.set(); await may_end.wait()
            lingering = asyncio.ensure_future(run(linger))
            await asyncio.wait_for(has_begun.wait(), 60)
            with self.assertRaises(django.db.Error): await run(sync_to_async(lose))
            await run(sync_to_async(connect))
            may_end.set()
            await lingering
class Command(unittest.TestCase):
    def test_a_cursor_stays_open_on_the_callers_thread(self):
        self.assertEqual(async_to_sync(walk_beside_another_handler)("command"), [(1,), (2,)])
class Tested(django.test.TestCase):
    def setUp(self): execute("CREATE TABLE seen (number)")
    async def test_a_handler_is_inside_the_transaction(self):
        async with handlers("tested") as run: await run(lambda: sync_to_async(execute)("INSERT INTO seen VALUES (7)"))
        self.assertEqual(await sync_to_async(lambda: execute("SELECT * FROM seen").fetchall())(), [(7,)])
unittest.main()
"""


def write(files):
    for name, text in files.items():
        pathlib.Path(name).parent.mkdir(parents=True, exist_ok=True)
        pathlib.Path(name).write_text(text)


def block(word, page="docs/SHARDING.md"):
    return next(text for text in re.findall(r"(?ms)^```\w*\n(.*?)^```", (SOURCES / page).read_text()) if word in text)


def ask(port, room, text=None):
    request = urllib.request.Request(
        f"http://127.0.0.1:{port}/rooms/{room}",
        text and json.dumps({"text": text}).encode(),
        {"content-type": "application/json"},
    )
    with urllib.request.urlopen(request, timeout=LIMIT_S) as response:
        return json.load(response)


def end_group(leader):
    """Waits for the end, because a process shares its agent until then, and the next test joins with other options."""

    def states():
        threads = must("ps", "-eL", "-o", "pgid=,state=").splitlines()
        return {state for group, state in map(str.split, threads) if int(group) == leader}

    with contextlib.suppress(ProcessLookupError):
        os.killpg(leader, signal.SIGKILL)
    until(lambda: states() <= {"Z"}, states, LIMIT_S)


class Guide(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="memberd-guide-")))
        self.enterContext(contextlib.chdir(self.folder))
        self.log = self.folder / "log"
        self.log.touch()

    def start(self, commands, count, cluster="chat", service="chat"):
        """Returns the instances, once all have keys. This process shares their agent. The shell waits for more
        commands."""
        with self.log.open("a") as log:
            self.shell = subprocess.Popen(
                ["bash"], stdin=subprocess.PIPE, stdout=log, stderr=log, text=True, start_new_session=True
            )
        self.enterContext(self.shell)
        self.addCleanup(end_group, self.shell.pid)
        print(FUNCTIONS, commands, sep="\n", file=self.shell.stdin, flush=True)
        until(lambda: self.log.read_text().count("Uvicorn running") == count, self.log.read_text, LIMIT_S)
        chat = self.enterContext(memberd.join(cluster, seeds=["127.0.0.1:7748"], keys="keys")).service(service)
        until(
            lambda: sum(one.weight > 0 and not one.is_starting for one in chat.instances()) == count,
            self.log.read_text,
            LIMIT_S,
        )
        return chat

    def test_three_processes_on_localhost_take_any_request_and_say_that_other_machines_cannot(self):
        pathlib.Path("chat.py").write_text(block("add_middleware"))
        self.start(block("for port in"), len(PORTS))
        self.assertTrue(must("bash", "-ec", block("curl").replace("curl", "curl -s")).strip().endswith('["hello"]'))
        for port in PORTS:
            for room in range(12):
                ask(port, room, str(port))
        self.assertEqual([ask(PORTS[0], room) for room in range(12)], [list(map(str, PORTS))] * 12)
        until(
            lambda: self.log.read_text().count("can't reach it: it listens only on localhost") == len(PORTS),
            self.log.read_text,
            LIMIT_S,
        )

    def test_the_tutorial_counts_on_after_its_owner_is_killed(self):
        """All in one shell. wheel_test.py covers the first block, which installs the wheel."""
        start, count, kill, stop = steps("FIRST_PROGRAM.md")
        pathlib.Path("counter.py").write_text(blocks("FIRST_PROGRAM.md", "python")[0])
        self.start(start.commands, len(PORTS), "demo", "counters")

        def follow(step, commands, written):
            print(f"{{ {commands}}} >said; mv said done", file=self.shell.stdin, flush=True)
            until(pathlib.Path("done").exists, self.log.read_text, LIMIT_S)
            said = pathlib.Path("done").rename("read").read_text()
            process = said.split()[-1]
            self.assertEqual(said, step.output.replace(written, process))
            return process

        owner = follow(count, count.commands, "4711")
        self.assertNotEqual(follow(kill, kill.commands.replace("4711", owner), "4712"), owner)
        self.shell.communicate(f"{stop.commands}wait\n", timeout=LIMIT_S)
        self.assertEqual(self.log.read_text().count("Finished server process"), 2)

    def test_the_program_for_asyncio_saves(self):
        pathlib.Path("chat.py").write_text(block("memberd.aio"))
        self.start(block("for port in").replace(" 8003", ""), 2)
        for room in range(12):
            ask(PORTS[0], room, "hello")
        self.assertEqual(
            must(
                sys.executable,
                "-c",
                "import sqlite3; print(*sqlite3.connect('chat.db').execute('SELECT count(*) FROM memberd_shards'))",
            ).strip(),
            "(12,)",
        )

    def start_auction(self, *words):
        pathlib.Path("auction.py").write_text("".join(block(word, "docs/ALARMS.md") for word in words))
        return self.start(
            block("for port in", "docs/ALARMS.md").replace("& done", "& echo $! >$port; done"), 2, "auction", "lots"
        )

    def bid(self):
        self.assertIn('"bidder":"ann"', must("bash", "-ec", block("curl", "docs/ALARMS.md")))

    def test_the_auction_ends_after_its_owner_is_killed(self):
        lots = self.start_auction("add_middleware")
        owner = until(lambda: lots.owner("vase").tags.get("memberd.local_port"), "the owner has a port", LIMIT_S)
        self.bid()
        os.kill(int(pathlib.Path(owner).read_text()), signal.SIGKILL)
        until(lambda: "vase goes to ann" in self.log.read_text(), self.log.read_text, LIMIT_S)

    def test_the_auction_tells_the_websockets_of_both_processes(self):
        async def hear_sale():
            async with aiohttp.ClientSession() as session:
                sockets = [await session.ws_connect(f"http://127.0.0.1:{port}/lots/vase/news") for port in PORTS[:2]]
                self.bid()
                return [await socket.receive_str(timeout=LIMIT_S) for socket in sockets]

        self.start_auction("add_middleware", "watchers")
        self.assertEqual(asyncio.run(hear_sale()), ["sold to ann"] * 2)

    def test_commands_of_django_run_beside_its_server_and_take_no_keys(self):
        files = {
            **DJANGO,
            "chat.py": block("add_middleware").partition("app = ")[0],
            "asgi.py": block("get_asgi_application"),
        }
        write(files)
        chat = self.start(
            "python -m memberd keys keys\nDJANGO_SETTINGS_MODULE=settings PORT=8001 uvicorn asgi:application "
            "--port 8001 &",
            1,
        )
        changes = chat.ring().points()

        def manage(port, *words):
            return must("env", f"PORT={port}", sys.executable, "-m", "django", *words, "--settings=settings")

        manage(8001, "migrate")
        self.assertIn("port 0", manage(8001, "weigh"))
        self.assertIn("port 0", manage(8002, "shell", "-c", "import chat; print('port', chat.rooms.port)"))
        self.assertEqual((ask(8001, "lobby"), chat.ring().points().names), ([], changes.names))
        self.assertIn("port 8002", manage(8002, "weigh"), "a command of the project may be a server")

    def test_commands_of_django_fire_alarms_only_if_they_serve(self):
        def output_of(port, *words):
            with contextlib.closing(sqlite3.connect("chat.db", isolation_level=None)) as db:
                db.execute("DELETE FROM memberd_shards")
                db.execute("INSERT INTO memberd_shards VALUES ('chat', 'lobby', '0', 1, 1)")
            return must("env", f"PORT={port}", sys.executable, "-m", "django", *words, "--settings=settings")

        write({**DJANGO, **DJANGO_WITH_ALARMS})
        cluster = self.enterContext(memberd.join("chat", seeds=["127.0.0.1:7748"], insecure=True))
        cluster.shard("chat", 0, database="sqlite:///chat.db", on_alarm=lambda *_: None).stop()
        for port, *words in (0, "migrate"), (0, "shell", "-c", "import chat"), (8001, "work"):
            self.assertNotIn("fired", output_of(port, *words), words)
        self.assertRegex(output_of(8001, "work", "late", "listens", "waits"), "(?s)alarms that are due.*port 0.*fired")
        self.assertIn("fired", output_of(0, "work", "waits"))

    def test_handlers_leave_no_connection_of_django_open_and_do_not_wait_for_its_thread(self):
        write({"handlers.py": DJANGO_HANDLERS})
        with memberd.join("chat", seeds=["127.0.0.1:7748"], insecure=True):
            must(sys.executable, "handlers.py")

    def test_async_handlers_neither_close_nor_delay_each_others_connection_of_django(self):
        write({"handlers.py": DJANGO_ASYNC_HANDLERS})
        with memberd.join("chat", seeds=["127.0.0.1:7748"], insecure=True):
            must(sys.executable, "handlers.py")

    def test_an_owner_that_never_listens_says_so(self):
        with memberd.join("silent", insecure=True) as cluster, self.assertLogs("memberd") as logs:
            cluster.shard("chat", 8001, database="sqlite:///chat.db", limit=1)
            until(
                lambda: any("can't reach it: nothing listens on port 8001" in line for line in logs.output),
                lambda: logs.output,
                LIMIT_S,
            )

    def test_the_test_passes(self):
        pathlib.Path("test_it.py").write_text(block("memberd_cluster"))
        must(
            "env",
            "PYTEST_DISABLE_PLUGIN_AUTOLOAD=1",
            sys.executable,
            "-m",
            "pytest",
            "-p",
            "pytest_memberd",
            "test_it.py",
        )


enter_own_world()
for command in (
    "link add eth0 up type veth peer name eth1",
    "link set eth1 up",
    "address add 192.168.7.5/24 dev eth0",
    "route add default via 192.168.7.1",
):
    must("ip", *command.split())
os.environ.update(
    PATH=f"{pathlib.Path(sys.argv.pop(1)).resolve().parent}:{os.environ['PATH']}",
    PYTHONPATH=str(LIBRARY),
    PYTHONDONTWRITEBYTECODE="1",
)
for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
    del os.environ[name]
unittest.main()
