"""Runs a chat application as three processes under uvicorn, under load, through a rolling update, kill -9, a freeze, a
crash of PostgreSQL and a partition.

    chat_test.py MEMBERD [APPLICATION] [--faults update,kill,freeze,database,partition] [--break fencing|write-through]

APPLICATION is the path of a Python file, by default membership/examples/chat.py. Its contract:

* `python3 -m uvicorn FILE:app` runs it, with the memberd of these sources, FastAPI, uvicorn and aiohttp.
* It registers the service `chat` at $PORT, with the agent of $MEMBERD_RUNTIME_DIR.
* It keeps its data in the PostgreSQL database at the URL $DATABASE, in the table memberd_shards.
* Any process takes any request, and forwards it to the room's owner if need be. The test follows no redirect.
* POST /rooms/NAME with the JSON {"text": TEXT} appends a message to a room. A status of 2xx acknowledges it, and 503
  promises that it was not appended. After any other status, or without an answer, it may have been appended or not.
* A WebSocket at /rooms/NAME appends each text that it receives, and gets the room's new texts. Getting its own text
  acknowledges that.
* GET /rooms/NAME answers 200 and the JSON list of all the room's texts, oldest first; [] for a new room. It may answer
  503 for a while.

After each fault, and after all processes have been killed and restarted, every room must have each acknowledged message
once and in order, and no refused one. Exit code 0 if so, otherwise 1. --break makes the example wrong on purpose, and
exits with 0 if the test finds a loss.

The partition also cuts three services of keep(), with replicas and with write-behind: see check_keep_services().

Each process runs beside its own agent, in its own network namespace. Needs root, iproute2, nftables and postgresql.
"""

import argparse
import asyncio
import collections
import contextlib
import http.client
import itertools
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import threading
import time

import aiohttp

from tests.support import LIBRARY, SOURCES
from tests.support.agents import spawn_agent
from tests.support.commands import must
from tests.support.keep_client import KEYS, PROGRAM, call, settle, step_all
from tests.support.machines import enter_own_world, until
from tests.support.namespaces import NetworkNamespace
from tests.support.postgres import Postgres
from tests.support.safety import expect_safe

import memberd

PORT = 8000
ROOM_COUNT = 6  # two of each process
PAUSE_S = 0.15  # between the requests of a client: 40 requests a second at most
DATABASE_HOST, DATABASE_PORT = "10.77.49.254", 5432
UNFENCED = """
import json, psycopg
def sql(statement, *values):
    with psycopg.connect(env["DATABASE"], autocommit=True) as connection:
        return connection.execute(statement, values).fetchone()
def load(key):
    return sql("SELECT value, version FROM memberd_shards WHERE key = %s", key) or ([], 0)
def save(key, value, old, new):
    sql("INSERT INTO memberd_shards VALUES ('chat', %s, %s, %s) "
        "ON CONFLICT (service, key) DO UPDATE SET value = excluded.value RETURNING 1",
        key, json.dumps(value), new)
cluster.shard("creates-the-table", 0, database=env["DATABASE"]).stop()
rooms = cluster.shard("chat", int(env["PORT"]), load, save)
"""
BREAKS = {"fencing": ("(?m)^rooms = .*", UNFENCED), "write-through": ("default=", "save_after=5, default=")}

Message = collections.namedtuple("Message", "text room host sent_at answered_at status")


class Loss(AssertionError):
    pass


class Host:
    """A network namespace with an agent and a process of the application."""

    def __init__(self, number, folder, program, application):
        self.name, self.address, self.folder, self.application = f"m{number}", f"10.77.49.{number}", folder, application
        self.inside = NetworkNamespace(self.name, self.address, "lan").inside
        self.agent = spawn_agent(
            [
                *self.inside,
                program,
                "--name",
                self.name,
                "--cluster",
                "chat",
                "--insecure",
                "--bind",
                f"{self.address}:7747",
                "--join",
                "10.77.49.1:7747",
                "--runtime-dir",
                folder / self.name,
            ],
            folder / f"{self.name}-agent.log",
        )
        self.cluster = memberd.connect(folder / self.name, patience=60)
        self.chat = self.cluster.service("chat")

    def spawn(self, log, *command):
        environment = {
            **os.environ,
            "PORT": str(PORT),
            "DATABASE": f"postgresql://postgres@{DATABASE_HOST}:{DATABASE_PORT}/postgres",
            "PYTHONDONTWRITEBYTECODE": "1",
            "MEMBERD_RUNTIME_DIR": str(self.folder / self.name),
            "PYTHONPATH": str(LIBRARY),
        }
        with open(self.folder / f"{self.name}-{log}.log", "a") as output:
            return subprocess.Popen([*self.inside, *command], env=environment, stdout=output, stderr=output)

    def start(self):
        self.server = self.spawn(
            "server",
            sys.executable,
            "-m",
            "uvicorn",
            f"{self.application.stem}:app",
            "--app-dir",
            self.application.parent,
            "--host",
            "0.0.0.0",
            "--port",
            str(PORT),
            "--log-level",
            "warning",
        )

    def keep(self, service, port, **options):
        program = self.spawn(
            service,
            sys.executable,
            PROGRAM,
            self.folder / self.name,
            service,
            str(port),
            json.dumps({"host": "", **options}),
        )
        program.address = self.address, port
        return program

    def owners(self):
        """The members whose instances have keys, as this host's agent sees it."""
        return {one.member for one in self.chat.instances() if one.weight > 0 and one.state == "ready"}

    def ask(self, method, path, body=None, timeout=2):
        """The status and the body. The status is 0 without an answer."""
        with contextlib.closing(http.client.HTTPConnection(self.address, PORT, timeout=timeout)) as connection:
            try:
                connection.request(method, path, body and json.dumps(body), {"content-type": "application/json"})
                answer = connection.getresponse()
                return answer.status, answer.read()
            except (OSError, http.client.HTTPException):
                return 0, b""


def expect_step(sentence, programs, expected, keys=KEYS):
    """Increments the keys. Each must then have the expected value."""
    values = step_all(*programs, keys=keys)
    assert values == {expected}, f"{sentence}: the values are {values}, not {expected}"


def winner_of(service, hosts):
    """The index of the only host whose instance hasn't evicted its keys."""
    winners = [
        index
        for index, host in enumerate(hosts)
        if "anew" not in (host.folder / f"{host.name}-{service}.log").read_text()
    ]
    assert len(winners) == 1, f"one side of {service} must keep its keys, not {winners}"
    return winners[0]


def check_keep_services(hosts, partition):
    """Inside `partition`, the first host is cut off. It has a replica of all keys of `pair`, but only of some keys of
    `trio`."""
    database = tempfile.mkdtemp(dir=hosts[0].folder)
    trio = [host.keep("trio", PORT + 1, copies=2) for host in hosts]
    pair = [host.keep("pair", PORT + 2, copies=2, may_lose_writes=True) for host in hosts[:2]]
    caches = [host.keep("caches", PORT + 3, database=database) for host in hosts[:2]]
    for programs in trio, pair, caches:
        settle(*programs)
        expect_step("before the partition", programs, 1)
    unsaved = [list(call(cache, "everything")) for cache in caches]

    with partition:
        expect_step("the side with a replica of each key goes on", trio[1:], 2)
        expect_step("the smaller side goes on with its replica", pair[:1], 2)
        for value in 2, 3:
            expect_step("the larger side goes on with its replica", pair[1:], value)
        for side, cache in enumerate(caches):
            expect_step("each side goes on with its cache", [cache], 2, unsaved[side])
            expect_step("each side loads the keys of the other", [cache], 1, unsaved[1 - side])
        assert not any(call(trio[0], "step", key) for key in KEYS[:5]), (
            "the side that lacks some keys serves a moving key"
        )

    for programs in trio, pair, caches:
        settle(*programs)
    expect_step("nothing is lost if only one side went on", trio, 3)
    expect_step("the replicas have the writes of one side", pair, 3 + winner_of("pair", hosts[:2]))
    winner = winner_of("caches", hosts[:2])
    expect_step("one side keeps its unsaved changes", caches, 3, unsaved[winner])
    expect_step("the other side loses them", caches, 2, unsaved[1 - winner])
    for program in *trio, *pair, *caches:
        program.kill()
        program.wait()


class Trial:
    def __init__(self, hosts, database):
        self.hosts, self.database, self.messages, self.has_ended = hosts, database, [], threading.Event()
        self.heard = []  # the rooms and texts that WebSockets have got
        for host in hosts:
            host.start()
        self.await_owners(hosts)
        names = [f"room-{number}" for number in range(100)]
        self.rooms = [room for host in hosts for room in [name for name in names if self.owner(name) == host.name][:2]]
        assert len(self.rooms) == ROOM_COUNT
        self.clients = [
            threading.Thread(target=self.send, args=(host, half), daemon=True) for host in hosts for half in range(2)
        ]
        # At first, another host owns each.
        self.socket_rooms = {host: self.rooms[2 * place - 1] for place, host in enumerate(hosts)}
        self.clients += [threading.Thread(target=asyncio.run, args=(self.talk(host),), daemon=True) for host in hosts]
        for client in self.clients:
            client.start()
        self.await_service(hosts)

    def owner(self, room):
        return self.hosts[0].chat.owner(room).member

    def send(self, host, half):
        for number, room in enumerate(itertools.cycle(self.rooms[half::2])):
            text, sent_at = f"{host.name}.{half}.{number}", time.monotonic()
            status, _ = host.ask("POST", f"/rooms/{room}", {"text": text})
            self.messages.append(Message(text, room, host, sent_at, time.monotonic(), status))
            if self.has_ended.wait(PAUSE_S):
                return

    async def talk(self, host):
        """A client with a WebSocket. It reconnects whenever that closes, or its text doesn't come back."""
        room, numbers = self.socket_rooms[host], itertools.count()
        async with aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(total=2)) as session:
            while not self.has_ended.wait(PAUSE_S):
                # receive_str() raises TypeError for a close frame.
                with contextlib.suppress(aiohttp.ClientError, OSError, TypeError):
                    async with session.ws_connect(f"http://{host.address}:{PORT}/rooms/{room}", timeout=0.1) as socket:
                        while not self.has_ended.wait(2 * PAUSE_S):
                            await asyncio.wait_for(
                                self.say(socket, host, room, f"{host.name}.socket.{next(numbers)}"), 5
                            )

    async def say(self, socket, host, room, text):
        sent_at, status = time.monotonic(), 0
        try:
            await socket.send_str(text)
            while not status:
                heard = await socket.receive_str()
                self.heard.append((room, heard))
                status = 200 * (heard == text)
        finally:
            self.messages.append(Message(text, room, host, sent_at, time.monotonic(), status))

    def await_owners(self, side):
        def describe():
            return f"{[host.name for host in side]} share the keys, but they see {[host.owners() for host in side]}"

        until(lambda: all(host.owners() == {one.name for one in side} for host in side), describe, 90)

    def await_service(self, hosts):
        """Until each of these hosts has acknowledged a new message for each room, and one on a WebSocket."""
        since = time.monotonic()

        def missing():
            new = [one for one in list(self.messages) if one.sent_at > since and one.status // 100 == 2]
            served = {(one.host.name, "socket" if "socket" in one.text else one.room) for one in new}
            return {(host.name, room) for host in hosts for room in [*self.rooms, "socket"]} - served

        until(lambda: not missing(), lambda: f"these hosts serve these rooms: {sorted(missing())}", 90)

    def others(self, host):
        return [one for one in self.hosts if one is not host]

    def restart(self, host, signal_number):
        assert host.name in map(self.owner, self.rooms), f"{host.name} owns a room"
        host.server.send_signal(signal_number)
        host.server.wait(60)
        self.await_owners(self.others(host))
        self.await_service(self.others(host))
        host.start()
        self.await_owners(self.hosts)

    def update(self):
        for host in self.hosts:
            self.restart(host, signal.SIGTERM)
            assert not any(one.status == 500 for one in list(self.messages)), (
                "no request of a rolling update ends in an exception"
            )

    def kill(self):
        self.restart(self.hosts[1], signal.SIGKILL)

    def freeze(self):
        """The test locks the table, so that saves are in flight."""
        host = self.hosts[2]
        with self.database.connect() as db, db.transaction():
            db.execute("LOCK memberd_shards")
            time.sleep(0.6)
            for process in host.server, host.agent:
                process.send_signal(signal.SIGSTOP)
            time.sleep(0.2)
        self.await_owners(self.others(host))
        self.await_service(self.others(host))
        for process in host.server, host.agent:
            process.send_signal(signal.SIGCONT)

    def crash_database(self):
        since = time.monotonic()
        self.database.stop(signal.SIGQUIT)
        until(
            lambda: any(one.sent_at > since and one.status >= 500 for one in list(self.messages)),
            "a message is refused",
            30,
        )
        self.database.start()

    def partition(self):
        check_keep_services(self.hosts, self.cut_off_first_host())

    @contextlib.contextmanager
    def cut_off_first_host(self):
        """The clients and the database stay reachable, so both sides serve all rooms."""
        host = self.hosts[0]
        peers = ", ".join(one.address for one in self.others(host))
        must(
            *host.inside,
            "nft",
            f"""table ip cut {{
            chain incoming {{ type filter hook input priority 0; ip saddr {{ {peers} }} drop; }}
            chain outgoing {{ type filter hook output priority 0; ip daddr {{ {peers} }} drop; }}
        }}""",
        )
        self.await_owners([host])
        self.await_owners(self.others(host))
        self.await_service(self.hosts)
        self.await_service(self.hosts)  # Now each side has written each room after the other side has.
        yield
        must(*host.inside, "nft", "delete table ip cut")

    def restart_all(self):
        """What is left then is in the database."""
        self.has_ended.set()
        for client in self.clients:
            client.join()
        for host in self.hosts:
            host.server.kill()
            host.server.wait()
        until(lambda: not any(host.chat.instances() for host in self.hosts), "all instances have ended", 30)
        self.hosts[0].start()
        self.await_owners(self.hosts[:1])

    def read(self, room):
        def answer():
            status, body = self.hosts[0].ask("GET", f"/rooms/{room}", timeout=10)
            return status == 200 and body

        return json.loads(until(answer, f"{room} can be read", 60))

    def check(self, what):
        messages, heard = list(self.messages), list(self.heard)
        for room in self.rooms:
            texts, sent = self.read(room), [one for one in messages if one.room == room]
            places = {text: place for place, text in enumerate(texts)}
            acknowledged = [one for one in sent if one.status // 100 == 2]
            if lost := [one.text for one in acknowledged if one.text not in places]:
                raise Loss(
                    f"after {what}, {room} has lost {len(lost)} of {len(acknowledged)} acknowledged messages: "
                    f"{lost[:5]}"
                )
            if lost := [text for where, text in heard if where == room and text not in places]:
                raise Loss(f"after {what}, {room} lacks messages that a WebSocket has got: {lost[:5]}")
            expect_safe(len(places) == len(texts), f"after {what}, {room} has no message twice")
            refused = [one.text for one in sent if one.status == 503 and one.text in places]
            expect_safe(not refused, f"after {what}, {room} has no message that was refused with 503: {refused[:5]}")
            latest = 0.0
            for one in sorted(acknowledged, key=lambda one: places[one.text]):
                expect_safe(
                    one.answered_at >= latest,
                    f"after {what}, {one.text} in {room} precedes all messages that were sent after its answer",
                )
                latest = max(latest, one.sent_at)
        counts = collections.Counter(f"{'socket ' * ('socket' in one.text)}{one.status}" for one in messages)
        print(
            f"{what}: each acknowledged message is stored once. Answers by status (0: none): {dict(counts)}", flush=True
        )

    def check_database(self):
        """Only this proves a loss: no cache outlasts a restart of all."""
        self.restart_all()
        try:
            self.check("a restart of all")
        except Loss as loss:
            expect_safe(False, f"no acknowledged message is lost, but {loss}", Loss)


def run(options, folder):
    application = options.application.resolve()
    if options.wrong:
        right, wrong = BREAKS[options.wrong]
        text, application = application.read_text(), folder / "wrong.py"
        assert re.search(right, text)
        application.write_text(re.sub(right, wrong, text))
    for command in "link add lan up type bridge", f"address add {DATABASE_HOST}/24 dev lan":
        must("ip", *command.split())
    hosts = [Host(number, folder, options.memberd.resolve(), application) for number in (1, 2, 3)]
    until(lambda: all(len(host.cluster.members()) == len(hosts) for host in hosts), "the agents know each other", 60)
    with Postgres(DATABASE_PORT, DATABASE_HOST) as database:
        apply_faults(Trial(hosts, database), options.faults.split(","))


def apply_faults(trial, faults):
    for fault in faults:
        {
            "update": trial.update,
            "kill": trial.kill,
            "freeze": trial.freeze,
            "database": trial.crash_database,
            "partition": trial.partition,
        }[fault]()
        trial.await_owners(trial.hosts)
        trial.await_service(trial.hosts)
        try:
            trial.check(fault)
        except Loss as loss:
            print(loss, flush=True)
            trial.check_database()
            raise
    trial.check_database()


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("memberd", type=pathlib.Path)
    parser.add_argument("application", type=pathlib.Path, nargs="?", default=SOURCES / "membership/examples/chat.py")
    parser.add_argument("--faults", default="update,kill,freeze,database,partition")
    parser.add_argument("--break", dest="wrong", choices=BREAKS)
    options = parser.parse_args()
    enter_own_world()  # All processes end with this one.
    must("mount", "--make-rprivate", "/")
    must("mount", "-t", "tmpfs", "tmpfs", "/dev/shm")
    folder = pathlib.Path(tempfile.mkdtemp(dir="/dev/shm"))
    try:
        run(options, folder)
    except (AssertionError, subprocess.TimeoutExpired) as error:
        if options.wrong and isinstance(error, Loss):
            return print(f"found, as it must be: {error}")
        for log in sorted(folder.glob("*.log")):
            print(f"--- {log.name}", *log.read_text().splitlines()[-25:], sep="\n")
        sys.exit(f"FAILED: {error}")
    if options.wrong:
        sys.exit("FAILED: the application is wrong on purpose, but the test has found no loss")


main()
