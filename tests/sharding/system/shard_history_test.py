"""Clients append unique items to lists in a real PostgreSQL, through three shards with group commit: threads, asyncio
and C++.

    shard_history_test.py PROGRAMS [--without-version-check | --alarms postgresql | --alarms sqlite |
                              --alarms separate-commit | --alarms unsaved-effects]
                             [--faults COUNT] [--seed SEED] [--pause SECONDS]

The faults are ended database sessions, lost answers of the database, kill -9, freezes, a partition in which each
process owns all keys, a synchronous standby that is away, and a failover to that standby.

Then every acknowledged item must be stored once, at the index that its hold saw, and in real-time order, and no item
that got Elsewhere. With --without-version-check, the exit code is 0 if the test finds a loss.

With --alarms, all three shards are in Python, the requests also set, move and cancel alarms, requests and handlers
delete keys, and handoffs are among the faults. Each alarm that wasn't replaced must then have fired exactly once, and
not early. Each handler reports what it sees, as an effect outside the value, and all of that must be stored. No
deletion may remove an item that its hold hasn't seen, and no deleted list may return. With separate-commit, the exit
code is 0 if the test finds an alarm that fired twice; with unsaved-effects, if it finds an effect of a value that was
never stored.

Each kind of fault comes once, for each process. With --faults, the seed chooses so many faults and their victims; it
can't repeat their timing. Each round of 25 has a new cluster and the next seed. --pause is the time between a client's
bursts of requests.

Each process runs beside its own agent, in its own network namespace. Needs root, iproute2 and nftables.
"""

import argparse
import collections
import contextlib
import itertools
import os
import pathlib
import random
import signal
import sqlite3
import subprocess
import sys
import tempfile
import threading
import time

from tests.sharding.system.history_records import STORED, Records, Request
from tests.support import LIBRARY, SOURCES
from tests.support.agents import spawn_agent
from tests.support.commands import must
from tests.support.machines import enter_own_world, until
from tests.support.namespaces import NetworkNamespace
from tests.support.postgres import Postgres
from tests.support.safety import expect_safe

import memberd

parser = argparse.ArgumentParser(usage=__doc__)
parser.add_argument("programs", type=pathlib.Path)
parser.add_argument("--without-version-check", action="store_true")
parser.add_argument("--alarms", choices=["postgresql", "sqlite", "separate-commit", "unsaved-effects"], default="")
parser.add_argument("--faults", type=int)
parser.add_argument("--seed", type=int, default=random.getrandbits(32))
parser.add_argument("--pause", type=float, default=0.06)
OPTIONS = parser.parse_args()
PROGRAMS, IS_CHECKED, ALARMS = OPTIONS.programs.resolve(), not OPTIONS.without_version_check, OPTIONS.alarms
MODE = "alarms" if ALARMS in ("postgresql", "sqlite") else ALARMS or ("checked" if IS_CHECKED else "unchecked")
FAULT_RANDOM = random.Random(OPTIONS.seed)
DELETE_SHARE = 0.06 * (MODE == "alarms")
DELAYS_S, FAR_S = (0, 0.05, 0.2, 1, 3), 12  # of alarms. The last is beyond the owner's horizon.
ROUND_FAULTS = 25  # A member that is frozen a second time flaps, and gives up its keys for minutes.
NETWORK, HUB = "10.77.51", "10.77.51.254"
OPEN_MAX, BURST = 8, 3  # A client sends several requests for one key at once, so that they share a save.
TIMEOUT_S = 2  # of the servers' saves
PARTITION_S = 12  # more than twice the shards' `limit`
# Saves take a while, so that most faults meet one in flight. The function also records how many items each save has
# added.
SLOW_SAVES = """
CREATE TABLE growth (item text, count int);
CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    PERFORM pg_sleep(0.03);
    INSERT INTO growth VALUES (NEW.value ->> -1, json_array_length(NEW.value) - json_array_length(OLD.value));
    RETURN NEW;
END $$;
CREATE TRIGGER slow AFTER UPDATE ON memberd_shards FOR EACH ROW EXECUTE FUNCTION slow()"""
# Waits up to about a second for a save from this address. The random pause lets some saves commit first.
END_SESSIONS_IN_A_SAVE = """DO $$ BEGIN
    FOR attempt IN 1..100 LOOP
        EXIT WHEN EXISTS (SELECT FROM pg_stat_activity WHERE client_addr = '{address}' AND wait_event = 'PgSleep');
        PERFORM pg_sleep(0.01), pg_stat_clear_snapshot();
    END LOOP;
    PERFORM pg_sleep(random() * 0.04);
    PERFORM pg_terminate_backend(pid) FROM pg_stat_activity WHERE client_addr IS NOT NULL;
END $$"""
ARCHIVE = "INSERT INTO archive VALUES (OLD.key, OLD.value)"
ARCHIVE_IN_SQLITE = f"CREATE TRIGGER archive AFTER DELETE ON memberd_shards BEGIN {ARCHIVE}; END"
ARCHIVE_IN_POSTGRES = f"""
CREATE FUNCTION archive() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    PERFORM pg_sleep(0.03);
    {ARCHIVE};
    RETURN OLD;
END $$;
CREATE TRIGGER archive AFTER DELETE ON memberd_shards FOR EACH ROW EXECUTE FUNCTION archive()"""


class Sqlite:
    """Has what the faults need of a Postgres."""

    def __init__(self, path):
        self.path, self.url = path, f"sqlite:///{path}"

    def connect(self):
        return contextlib.closing(sqlite3.connect(self.path, isolation_level=None, timeout=60))

    def sql(self, statement):
        with self.connect() as db:
            return db.execute(statement).fetchall()


class Host:
    """A network namespace with an agent and a server, and the server's client."""

    def __init__(self, number, kind, folder, url):
        self.name, self.address, self.folder, self.history, self.open = kind, f"{NETWORK}.{number}", folder, {}, set()
        program = (
            [PROGRAMS / "history_appender"]
            if kind == "cpp"
            else [sys.executable, SOURCES / "tests/sharding/system/history_appender.py", kind]
        )
        self.effects, self.deletions, self.readers = [], {}, []
        self.command = [*program, url, MODE]
        self.lock = threading.Lock()  # protects `server`
        self.inside = NetworkNamespace(kind, self.address, "lan").inside
        self.agent = spawn_agent(
            [
                *self.inside,
                PROGRAMS / "memberd",
                "--name",
                kind,
                "--cluster",
                "lists",
                "--insecure",
                "--bind",
                f"{self.address}:7747",
                "--join",
                f"{NETWORK}.1:7747",
                "--runtime-dir",
                folder / kind,
            ],
            folder / f"{kind}-agent.log",
        )
        self.lists = memberd.connect(folder / kind, patience=60).service("lists")

    def spawn(self, log, command, **pipes):
        environment = {
            **os.environ,
            "MEMBERD_RUNTIME_DIR": str(self.folder / self.name),
            "PYTHONPATH": str(LIBRARY),
            "PGTARGETSESSIONATTRS": "read-write",
        }
        with open(self.folder / f"{self.name}-{log}.log", "a") as output:
            return subprocess.Popen([*self.inside, *command], env=environment, stderr=output, text=True, **pipes)

    def start(self):
        self.server, self.open = (
            self.spawn("server", self.command, stdin=subprocess.PIPE, stdout=subprocess.PIPE),
            set(),
        )
        self.readers.append(threading.Thread(target=self.read_answers, args=[self.server], daemon=True))
        self.readers[-1].start()

    def kill_and_restart(self, how=signal.SIGKILL):
        # SQLite answers within milliseconds, so a look once a second can miss every request.
        until(lambda: self.open, f"{self.name} has open requests", 60, pause_s=0.02)
        with self.lock:
            self.server.send_signal(how)
            assert self.server.wait(90) == -how, f"{self.name} hadn't ended by itself"
            self.start()

    def stop(self):
        """Otherwise they would make their files anew while the folder is removed."""
        for process in self.server, self.agent:
            process.kill()
            process.wait()
        for reader in self.readers:
            reader.join()

    def read_answers(self, server):
        for line in server.stdout:
            if not line.endswith("\n"):  # The server was killed in mid-line.
                break
            item, outcome, *found = line.split()
            if outcome == "acts":
                self.effects.append((found[0], found[1], int(found[2]), found[3]))
            elif outcome == "deletes":
                self.deletions[item] = found
            else:
                request = self.history[item]
                request.index = int(found[0]) if found else -1
                request.found_alarm, request.first = "".join(found[1:2]), "".join(found[2:])
                request.answered_at, request.outcome = time.monotonic(), outcome
                self.open.discard(item)

    def send_requests(self, next_key, next_alarm, has_ended):
        numbers = itertools.count()
        while not has_ended.wait(OPTIONS.pause):
            key = next_key()
            for _ in range(min(BURST, OPEN_MAX - len(self.open))):
                with self.lock:
                    item = f"{self.name}-{next(numbers)}"
                    self.history[item] = append = Request(key, item, time.monotonic(), alarm=next_alarm())
                    self.open.add(item)
                    os.write(self.server.stdin.fileno(), f"{key} {item} {append.alarm}\n".encode())
                time.sleep(0.005)

    def owners(self):
        return {one.member for one in self.lists.instances() if one.weight > 0 and one.state == "ready"}

    def appends_since(self, since, outcome):
        assert self.server.poll() is None, f"the server {self.name} runs"
        return [
            one for one in list(self.history.values())[-3000:] if one.answered_at > since and one.outcome == outcome
        ]

    @contextlib.contextmanager
    def dropping(self, match):
        must(
            *self.inside,
            "nft",
            f"table ip cut {{ chain incoming {{ type filter hook input priority 0; {match} drop; }}; }}",
        )
        yield
        must(*self.inside, "nft", "delete table ip cut")


class Trial:
    def __init__(self, hosts, database, standby):
        self.hosts, self.database, self.standby, self.has_ended = hosts, database, standby, threading.Event()
        self.never_frozen = FAULT_RANDOM.sample(hosts, len(hosts))
        self.has_only_new_keys, self.began_at = False, time.monotonic()
        for host in hosts:
            host.start()
        self.await_owners(hosts)
        database.sql("CREATE TABLE archive (key text, value text)")
        database.sql(ARCHIVE_IN_SQLITE if ALARMS == "sqlite" else f"{SLOW_SAVES}; {ARCHIVE_IN_POSTGRES}")
        self.keys = [
            next(key for key in map(str, itertools.count()) if host.lists.owner(key).member == host.name)
            for host in hosts
        ]
        self.clients = [
            threading.Thread(
                target=host.send_requests, args=[self.next_key, self.next_alarm, self.has_ended], daemon=True
            )
            for host in hosts
        ]
        for client in self.clients:
            client.start()

    def next_key(self):
        if self.has_only_new_keys:
            return f"new-{random.getrandbits(48)}"
        # Such a key soon gets no more requests, so only the library can find its alarm.
        if ALARMS and random.random() < 0.5:
            return f"brief-{int(time.monotonic() * 4)}"
        return random.choice(self.keys)

    def next_alarm(self):
        if random.random() < DELETE_SHARE:
            return "delete"
        delays = DELAYS_S + (FAR_S,) * (time.monotonic() < self.began_at + FAR_S)
        return (
            random.choice(["keep", "None", *(str(int((time.time() + delay) * 1e6)) for delay in delays)])
            if ALARMS
            else ""
        )

    def await_owners(self, side):
        names = {host.name for host in side}
        until(
            lambda: all(host.owners() == names for host in side),
            lambda: f"{names} share the keys: {[host.owners() for host in side]}",
            90,
        )

    def await_service(self, side):
        """Until these hosts, and no others, have acknowledged a new item for each key."""
        self.await_owners(side)
        since = time.monotonic()
        until(
            lambda: (
                {one.key for host in side for one in host.appends_since(since, "ok") if one.sent_at > since}
                >= set(self.keys)
            ),
            f"{[host.name for host in side]} serve all keys",
            90,
        )

    def end_sessions(self):
        since = time.monotonic()

        def hit():
            spared = [host for host in self.hosts if not host.appends_since(since, "unknown")]
            if spared:
                self.database.sql(END_SESSIONS_IN_A_SAVE.format(address=spared[0].address))
            return not spared

        until(hit, "each server has lost a session during a save", 90)

    def lose_answers(self):
        """The saves arrive and commit. A server that must first connect or load sends none, so this may need another
        try."""
        since = time.monotonic()

        def cut_off():
            self.await_service(self.hosts)
            with contextlib.ExitStack() as stack:
                for host in self.hosts:
                    stack.enter_context(host.dropping(f"ip saddr {HUB}"))
                time.sleep(TIMEOUT_S + 1)
            return all(host.appends_since(since, "unknown") for host in self.hosts)

        until(cut_off, "each server has had a save without an answer", 120)

    def lock_file(self):
        since = time.monotonic()
        with self.database.connect() as session:
            session.execute("BEGIN EXCLUSIVE")
            until(
                lambda: (
                    time.monotonic() > since + TIMEOUT_S + 1
                    and any(host.appends_since(since + TIMEOUT_S / 2, "elsewhere") for host in self.hosts)
                ),
                "a server's save has failed",
                90,
            )

    def victims(self):
        return [FAULT_RANDOM.choice(self.hosts)] if OPTIONS.faults else self.hosts

    def kill(self):
        for host in self.victims():
            host.kill_and_restart()
            self.await_service(self.hosts)

    def hand_off(self):
        for host in self.victims():
            host.kill_and_restart(signal.SIGTERM)
            self.await_service(self.hosts)

    def freeze(self):
        for host in [self.never_frozen.pop()] if OPTIONS.faults else self.hosts:
            with self.database.connect() as session:
                if ALARMS == "sqlite":  # A process that is frozen with the file's lock would stop all others.
                    session.execute("BEGIN EXCLUSIVE")
                for process in host.server, host.agent:
                    process.send_signal(signal.SIGSTOP)
                    os.waitpid(process.pid, os.WUNTRACED)
            self.await_service([other for other in self.hosts if other is not host])
            for process in host.server, host.agent:
                process.send_signal(signal.SIGCONT)
            self.await_service(self.hosts)

    def partition(self):
        """The database stays reachable, so only the row version separates three owners of each key."""
        end = time.monotonic() + PARTITION_S
        with contextlib.ExitStack() as stack:
            for host in self.hosts:
                stack.enter_context(host.dropping(f"iif eth0 ip saddr != {HUB}"))
            for host in self.hosts * 2:
                self.await_service([host])
            time.sleep(max(end - time.monotonic(), 0))

    def stop_standby(self):
        """Each commit waits, and keeps its session. The keys are new, because a waiting commit has locked its rows."""
        self.has_only_new_keys, since = True, time.monotonic()
        self.standby.stop()
        until(
            lambda: all(host.appends_since(since, "unknown") for host in self.hosts),
            "each server has had a save without an answer",
            90,
        )
        time.sleep(3 * TIMEOUT_S)
        waiting = self.database.sessions("application_name = 'memberd' AND wait_event = 'SyncRep'")
        assert 0 < len(waiting) <= 2 * 2, (
            f"at most two sessions of each server in Python wait, not {len(waiting)} in all"
        )
        self.has_only_new_keys = False
        self.standby.start()

    def fail_over(self):
        """The former primary keeps its sessions, and refuses writes. The URL names both servers."""
        self.database.set("default_transaction_read_only", "on")
        until(lambda: not self.database.sessions("backend_xid IS NOT NULL"), "the last commits end", 60)
        assert self.standby.sql("SELECT pg_promote()") == [(True,)], "the standby is promoted"
        self.database = self.standby

    def end_sessions_until_an_alarm_fires_twice(self):
        until(
            lambda: (
                self.database.end_sessions()
                and any("fired without an alarm" in one for one in self.records().alarm_violations())
            ),
            "with separate commits, the test finds an alarm that has fired twice",
            120,
            pause_s=0.3,
        )

    def end_sessions_until_an_effect_is_unsaved(self):
        def has_refused_effect():
            records = self.records()
            return any(records.outcome(last) == "elsewhere" for *_, last in records.effects)

        until(
            lambda: self.database.end_sessions() and has_refused_effect(),
            "without its wait, a handler acts on the change of a hold that is refused",
            120,
            pause_s=0.2,
        )

    def faults(self):
        if MODE in ("unchecked", "separate-commit"):
            return [self.end_sessions_until_an_alarm_fires_twice if ALARMS else self.partition]
        if MODE == "unsaved-effects":
            return [self.end_sessions_until_an_effect_is_unsaved]
        faults = [self.kill, *[self.hand_off] * bool(ALARMS), self.freeze, self.partition]
        if ALARMS == "sqlite":
            faults, last = [self.lock_file, *faults], []
        else:
            faults = [self.end_sessions, self.lose_answers, *faults, *[self.stop_standby] * (not ALARMS)]
            last = [self.fail_over]
        if OPTIONS.faults:
            slow = [self.freeze] * len(self.hosts) + [self.partition] * 2
            others = [fault for fault in faults if fault not in slow]
            faults = slow + FAULT_RANDOM.choices(others, k=OPTIONS.faults - len(slow) - len(last))
            FAULT_RANDOM.shuffle(faults)
        return faults + last

    def run(self, faults):
        self.await_service(self.hosts)
        for number, fault in enumerate(faults, 1):
            began_at = time.monotonic()
            fault()
            self.await_service(self.hosts)
            print(f"{number}. {fault.__name__}: {time.monotonic() - began_at:.0f} s", flush=True)
        self.has_ended.set()
        for client in self.clients:
            client.join()
        until(lambda: not any(host.open for host in self.hosts), "all requests have their answers", 60)
        for host in self.hosts:
            print(host.name, dict(collections.Counter(one.outcome for one in host.history.values())))

    def records(self):
        effects = [effect for host in self.hosts for effect in host.effects.copy()]
        return Records(
            effects,
            self.database.sql(STORED),
            {item: request for host in self.hosts for item, request in host.history.copy().items()},
            {item: seen for host in self.hosts for item, seen in host.deletions.copy().items()},
        )

    def check_alarms(self):
        until(
            lambda: not self.database.sql("SELECT 1 FROM memberd_shards WHERE alarm IS NOT NULL"), "all alarms fire", 90
        )
        for host in self.hosts:
            host.stop()
        records = self.records()
        violations = [
            *records.violations(),
            *records.alarm_violations(),
            *records.effect_violations(),
            *records.deletion_violations(),
        ]
        expect_safe(
            not violations, f"the history is correct, but it has {len(violations)} violations: {violations[:5]}"
        )
        counts = records.counts()
        assert counts["fired alarms"] > 20 and all(counts.values()), f"the history has all kinds of events: {counts}"
        print(counts)

    def check(self):
        if MODE == "unsaved-effects":
            return print("As expected:", next(self.records().effect_violations()))
        if MODE == "separate-commit":
            violations = self.records().alarm_violations()
            return print("As expected:", next(one for one in violations if "fired without an alarm" in one))
        if ALARMS:
            return self.check_alarms()
        violations = list(self.records().violations())
        if not IS_CHECKED:
            assert any("is lost" in one for one in violations), "without the version check, the test finds a loss"
            return print(f"As expected, {len(violations)} violations, such as: {violations[0]}")
        expect_safe(
            not violations, f"the history is correct, but it has {len(violations)} violations: {violations[:5]}"
        )
        grouped = {item.partition("-")[0] for (item,) in self.database.sql("SELECT item FROM growth WHERE count > 1")}
        assert grouped == {host.name for host in self.hosts}, (
            f"each server has saved several holds at once, not only {grouped}"
        )


def main():
    enter_own_world()
    print(f"--seed {OPTIONS.seed}", flush=True)
    random.seed(OPTIONS.seed)
    must("sh", "-ec", f"ip link add lan up type bridge; ip address add {HUB}/24 dev lan")
    with tempfile.TemporaryDirectory(prefix="memberd-history-") as temporary, contextlib.ExitStack() as stack:
        folder = pathlib.Path(temporary)
        if ALARMS == "sqlite":
            database, standby = Sqlite(folder / "lists.db"), None
            url = database.url
        else:
            database = stack.enter_context(Postgres(5432, HUB))
            standby, url = (
                stack.enter_context(Postgres(5433, HUB, primary=database)),
                f"postgresql://postgres@{HUB}:5432,{HUB}:5433/postgres",
            )
            database.set("synchronous_standby_names", "*")
        try:
            kinds = "threads", "asyncio", "typed" if ALARMS else "cpp"
            trial = Trial([Host(number, kind, folder, url) for number, kind in enumerate(kinds, 1)], database, standby)
            for host in trial.hosts:
                stack.callback(host.stop)
            trial.run(trial.faults())
            trial.check()
        except AssertionError as error:
            for log in sorted(folder.glob("*.log")):
                print(f"--- {log.name}", *log.read_text().splitlines()[-25:], sep="\n")
            sys.exit(f"FAILED: {error}")
    print("OK")


def run_rounds():
    for seed, _ in enumerate(range(0, OPTIONS.faults, ROUND_FAULTS), OPTIONS.seed):
        if code := subprocess.call([sys.executable, *sys.argv, f"--faults={ROUND_FAULTS}", f"--seed={seed}"]):
            sys.exit(code)


run_rounds() if (OPTIONS.faults or 0) > ROUND_FAULTS else main()
