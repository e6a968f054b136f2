"""A unit that runs on all machines, and only its role moves: Redis with its driver, as DATABASES.md describes it.

    hot_units_test.py BIN [VALKEY]

With VALKEY, conda-forge's Valkey is installed into that folder, and replaces Debian's Redis.

Needs root and the Debian packages systemd-container, etcd-server, etcd-client, iproute2, nftables and redis-server.
"""

import contextlib
import os
import pathlib
import shutil
import sys
import time
import unittest

from tests.failover.system.redis_lab import Client, Writer, info, install_valkey
from tests.support.commands import must
from tests.support.machines import BRIDGE, NETWORK, Machines, enter_own_world, form_cluster, until
from tests.support.recipes import follow
from tests.support.safety import expect_safe
from tests.support.scenario import run_scenarios

SKIPPED = 77
UNIT, SUPERVISOR, VIP, PASSWORD = "redis-server.service", "memberd-unit@redis", f"{NETWORK}.99", "s3cret"
# conda-forge's build can't notify systemd.
VALKEY_UNIT = (
    "[Service]\nType=exec\nExecStart=\nExecStart=/usr/lib/valkey/bin/valkey-server /etc/redis/redis.conf "
    "--daemonize no\n"
)


def redis(host=VIP, timeout_s=5):
    return Client(host, PASSWORD, timeout_s=timeout_s)


def install(machine):
    """What the package of the server does."""
    for folder in VALKEY:
        must("mount", "--mkdir", "--bind", "-o", "ro", folder.parent, machine.root / "usr/lib/valkey")
        (machine.root / f"lib/systemd/system/{UNIT}.d").mkdir()
        (machine.root / f"lib/systemd/system/{UNIT}.d/valkey.conf").write_text(VALKEY_UNIT)
    must("systemctl", "--root", machine.root, "enable", UNIT)


class HotUnits(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        testbed = Machines(BIN, ["ash", "elm", "oak"], [BIN / "memberd-driver-redis"])
        must("ip", "link", "set", BRIDGE, "address", "02:00:00:00:00:fe")  # Otherwise it changes when a machine goes.
        must("ip", "address", "add", f"{NETWORK}.254/24", "dev", BRIDGE)
        for machine in testbed.all:
            install(machine)
        cls.all = cls.enterClassContext(testbed)
        form_cluster(*cls.all)
        for machine in cls.all:
            machine.must("memberctl", "setup", "--store")
        cls.all[0].must("redis-cli", "set", "color", "green")
        follow("Redis as a systemd unit", cls.all, {"10.0.0.9": VIP, "eth0": "host0", "PASSWORD": PASSWORD})

    def running(self):
        return [machine for machine in self.all if machine.init]

    def state(self):
        return "\n".join(
            f"--- {one.name}\n{one.log(SUPERVISOR)[-2000:]}{one.run('memberctl')[1]}" for one in self.running()
        )

    def expect(self, what, is_true, patience=90):
        return until(is_true, lambda: f"{what}\n{self.state()}", patience)

    def primary(self):
        """The machine that serves at the virtual IP, if it is a primary."""
        served = info(VIP, PASSWORD)
        is_primary = served.get("role") == "master"
        return next(
            (
                one
                for one in self.running()
                if is_primary and info(one.address, PASSWORD).get("run_id") == served["run_id"]
            ),
            None,
        )

    def in_sync(self, holder="healthy"):
        """The names in the holder's record of fit standbys, if the holder is in this state."""
        keys = "/etc/memberd/keys/store-"
        machine = self.running()[0]
        words = machine.run(
            "etcdctl",
            "--endpoints",
            f"https://{machine.address}:7749",
            "--cacert",
            f"{keys}ca.pem",
            "--cert",
            f"{keys}client.pem",
            "--key",
            f"{keys}client.pem",
            "get",
            "--prefix",
            "--print-value-only",
            "memberd/failover/redis/insync/",
        )[1].split()
        return set(words[2].split(",")) if words[1:2] == [holder] and words[2:] else set()

    def settled(self):
        """The primary, and then its two fit replicas."""

        def find():
            primary = self.primary()
            others = [one for one in self.all if one is not primary]
            is_linked = primary and all(info(one.address, PASSWORD).get("master_link_status") == "up" for one in others)
            return is_linked and self.in_sync() == {one.name for one in others} and (primary, *others)

        return self.expect("a primary has two fit replicas", find)

    def expect_takeover(self, old):
        return self.expect(f"a replica replaces {old.name}", lambda: (new := self.primary()) is not old and new)

    @contextlib.contextmanager
    def losing_nothing(self):
        writer = Writer(lambda: redis(timeout_s=1))
        self.addCleanup(writer.stop)
        yield writer
        writer.await_write()
        expect_safe(writer.count_lost(redis()) == 0, "planned work loses no acknowledged write")

    @contextlib.contextmanager
    def throttled(self, machines, limit="limit rate over 1 kbytes/second"):
        """Only the replication stream to these machines."""
        for machine in machines:
            rule = f"ip saddr {VIP} tcp sport 6379 {limit} drop"
            machine.must("nft", f"table inet lag {{ chain in {{ type filter hook input priority 0; {rule}; }}; }}")
        try:
            yield
        finally:
            for machine in machines:
                machine.must("nft", "delete table inet lag")
                # A handshake that has missed a reset would take a minute to time out.
                machine.run("ss", "--kill", "dst", f"{VIP}:6379")

    @contextlib.contextmanager
    def without_health_checks(self, machine):
        program = machine.root / "usr/bin/memberctl"
        program.chmod(0o744)  # The agent's user can't start it.
        machine.must("sh", "-c", f"kill -KILL $(pgrep --parent {self.process(machine, 'memberd')})")
        try:
            yield
        finally:
            program.chmod(0o755)

    @staticmethod
    def process(machine, unit=UNIT):
        return machine.must("systemctl", "show", "--property", "MainPID", "--value", unit).strip()

    def step_a_primary_that_refuses_writes_is_named_and_replaced(self):
        # This step comes first: after a takeover, a failing check moves nothing for 10 minutes.
        primary, first, second = self.settled()
        self.assertEqual((primary, redis()("GET", "color")), (self.all[0], "green"))
        self.addCleanup(primary.run, "chmod", "u+w", "/var/lib/redis")  # Or a failure would spoil all later steps.
        with self.without_health_checks(primary):
            primary.must("chmod", "a-w", "/var/lib/redis")
            redis()("BGSAVE")
            self.expect("the status names it", lambda: "checks of ash don't run" in first.run("memberctl")[1])
            self.expect("the agent forgets the instance", lambda: not first.ask("services", "redis"))
            self.expect("both replicas stay in sync", lambda: self.in_sync("sick") == {first.name, second.name})
            self.assertEqual(self.primary(), primary)
        self.expect_takeover(primary)
        self.expect("the status names the command", lambda: "ash: memberctl checks redis" in first.run("memberctl")[1])
        self.expect("that shows the reply", lambda: "MISCONF" in primary.run("memberctl", "checks", "redis")[1])
        primary.must("chmod", "u+w", "/var/lib/redis")
        redis(primary.address)("SAVE")
        self.assertEqual(redis()("SET", "color", "blue"), "OK")

    def step_the_status_has_the_reply_of_a_primary_that_refuses_writes(self):
        primary, first, _ = self.settled()
        self.expect("all is well", lambda: first.run("memberctl")[0] == 0)
        self.addCleanup(primary.run, "chmod", "u+w", "/var/lib/redis")
        primary.must("chmod", "a-w", "/var/lib/redis")
        redis()("BGSAVE")
        self.expect("the status has the reply", lambda: "MISCONF" in first.run("memberctl")[1])
        primary.must("chmod", "u+w", "/var/lib/redis")
        redis(primary.address)("SAVE")
        self.expect("all is well again", lambda: first.run("memberctl")[0] == 0)

    def step_only_the_role_moves(self):
        primary, first, _ = self.settled()
        processes = [self.process(machine) for machine in self.all]
        with self.losing_nothing():
            # A holder that has just failed is in sync before it asks for the lease again.
            self.expect(
                "the move is accepted",
                lambda: "doesn't wait" not in primary.run("memberctl", "move", "redis", "--to", first.name)[1],
            )
            self.assertEqual(self.settled()[0], first)
            first.must("memberctl", "maintenance", "on")
            self.expect_takeover(first)
            first.must("memberctl", "maintenance", "off")
        self.assertEqual([self.process(machine) for machine in self.all], processes)

    def step_only_the_primary_is_listed(self):
        primary, first, second = self.settled()
        self.expect(
            "it is shown once", lambda: [one["member"] for one in second.ask("services", "redis")] == [primary.name]
        )
        self.expect(
            "a standby names the primary",
            lambda: f"it runs on {primary.name}" in first.must("memberctl", "services", "redis"),
        )
        self.expect("all is well", lambda: first.run("memberctl")[0] == 0)
        self.assertNotIn(
            PASSWORD,
            primary.must("sh", "-c", "journalctl --no-pager; memberctl checks; memberctl members --format json"),
        )

    def step_a_move_to_a_lagging_replica_is_refused(self):
        primary, slow, _ = self.settled()
        with self.losing_nothing() as writer, self.throttled([slow]):
            redis()("SET", "large", "x" * 1_000_000)
            code, said = primary.run("memberctl", "move", "redis", "--to", slow.name)
            self.assertNotEqual(code, 0, said)
            writer.await_write()
            self.assertEqual(self.primary(), primary)

    def step_a_restart_and_a_stop_lose_no_write(self):
        with self.losing_nothing():
            for verb, unit in (("restart", UNIT), ("stop", SUPERVISOR)):
                primary, slow, fast = self.settled()
                with self.throttled([slow] if verb == "restart" else []):
                    redis()("SET", "large", "x" * 1_000_000)
                    primary.must("systemctl", verb, unit)
                    self.assertIn(self.expect_takeover(primary), [fast] if verb == "restart" else [slow, fast])
            primary.must("systemctl", "start", UNIT)
            primary, standby, _ = self.settled()
            standby.must("systemctl", "restart", UNIT)
            self.assertEqual(self.settled()[0], primary)

    def step_after_an_unconfirmed_stop_only_the_primary_is_promoted(self):
        primary, *replicas = self.settled()
        with self.losing_nothing() as writer:
            with self.throttled(replicas, ""):
                writer.await_write()
                redis()("CLIENT", "KILL", "TYPE", "replica")  # Their confirmations fail at once.
                primary.must("systemctl", "stop", UNIT)
            time.sleep(3)
            expect_safe(self.primary() is None, "no replica that lacks writes is promoted")
            primary.must("systemctl", "start", UNIT)
            self.assertEqual(self.settled()[0], primary)

    def step_after_a_crash_the_replica_with_the_most_data_takes_over(self):
        for crash in ("server", "machine"):
            primary, slow, fast = self.settled()
            server, supervisor = self.process(primary), self.process(fast, SUPERVISOR)
            with self.throttled([slow]):
                redis()("MSET", "large", "x" * 1_000_000, crash, "paid")
                self.expect("one replica has it", lambda: redis(fast.address)("GET", crash))
                if crash == "server":  # The better candidate is late, and its last number is from before that write.
                    fast.must(
                        "sh", "-c", f"kill -STOP {supervisor}; (sleep 1.5; kill -CONT {supervisor}) >/dev/null 2>&1 &"
                    )
                    primary.must("sh", "-c", f"kill -KILL {server}")
                else:
                    primary.power_off()
                self.assertEqual(self.expect_takeover(primary).name, fast.name, self.state())
            self.assertEqual(redis()("GET", crash), "paid")
        primary.boot()
        primary.wait_for_boot()
        self.assertEqual(self.settled()[0], fast)

    def step_a_frozen_supervisor_loses_the_role(self):
        primary, standby, _ = self.settled()
        servers = [self.process(machine) for machine in self.all]
        with self.losing_nothing() as writer:
            with self.throttled([one for one in self.all if one is not primary], ""):
                writer.await_write()
                # systemd's watchdog kills and restarts both frozen supervisors. Neither server may end with its own.
                for machine in (primary, standby):
                    machine.must("sh", "-c", f"kill -STOP {self.process(machine, SUPERVISOR)}")
                self.expect("the address is gone", lambda: VIP not in primary.must("ip", "-4", "address"))
            self.settled()
        expect_safe([self.process(machine) for machine in self.all] == servers, "no server is ended")

    def step_a_wrong_password_file_is_a_fault_and_moves_nothing(self):
        primary, first, _ = self.settled()
        with self.losing_nothing():
            file = primary.root / "etc/memberd/redis.password"
            file.write_text("wrong")
            self.expect("the status names it", lambda: "can't be checked" in first.run("memberctl")[1])
            time.sleep(13)  # longer than failover_after
            file.write_text(PASSWORD)
            self.assertEqual(self.settled()[0], primary)

    def step_a_replica_that_is_promoted_by_hand_is_demoted_again(self):
        primary, first, _ = self.settled()
        redis(first.address)("REPLICAOF", "NO", "ONE")
        self.assertEqual(self.settled()[0], primary)

    def step_a_restarted_server_never_has_the_address(self):
        primary, *_ = self.settled()
        run_id, bus = info(VIP, PASSWORD)["run_id"], self.process(primary, "dbus")
        # Without D-Bus, memberd doesn't hear of the restart from systemd.
        primary.must("sh", "-c", f"kill -STOP {bus}; kill -KILL {self.process(primary)}")
        self.expect("it runs again", lambda: info(primary.address, PASSWORD).get("run_id", run_id) != run_id)
        is_fenced = self.primary() is not primary
        primary.must("sh", "-c", f"kill -CONT {bus}")
        expect_safe(is_fenced, "a restarted server doesn't serve at the address")

    def step_a_changed_file_stops_no_standby_and_can_bar_it(self):
        primary, barred, other = self.settled()
        server, file = self.process(barred), barred.root / "etc/memberd/services/redis.toml"
        text = file.read_text()
        file.write_text(text + "needs_force = true\n")
        barred.must("systemctl", "reload", "memberd")
        self.expect("its supervisor restarts", lambda: "The standby runs on" in barred.log(SUPERVISOR))
        self.expect(
            "a move is refused",
            lambda: "needs_force" in primary.run("memberctl", "move", "redis", "--to", barred.name)[1],
        )
        self.expect("that is no fault", lambda: primary.run("memberctl")[0] == 0 and self.in_sync() == {other.name})
        file.write_text(text)
        barred.must("systemctl", "reload", "memberd")
        self.settled()
        self.assertEqual(self.process(barred), server)

    def step_removing_and_adding_the_driver_stops_no_standby(self):
        primary, standby, _ = self.settled()
        server, file = self.process(standby), standby.root / "etc/memberd/services/redis.toml"
        text = file.read_text()
        bare = text.replace('driver = "redis"\n', "")
        file.write_text(bare)
        self.assertNotEqual(standby.run("systemctl", "reload", "memberd")[0], 0)
        self.expect("it is a fault", lambda: f"redis.toml on {standby.name} is wrong" in primary.run("memberctl")[1])
        self.expect("the checks say why", lambda: "the standbys would stop" in standby.run("memberctl", "checks")[1])
        hooks = 'standby = "hot"\non_active = "false"\non_standby = "true"\nstandby_check = "true"\n'
        for version in (bare + hooks, text):
            supervisor = self.process(standby, SUPERVISOR)
            file.write_text(version)
            standby.must("systemctl", "reload", "memberd")
            self.expect("the next supervisor runs", lambda: self.process(standby, SUPERVISOR) not in ("0", supervisor))
            self.expect(
                "it has adopted the unit", lambda: "it runs on" in standby.run("memberctl", "services", "redis")[1]
            )
        self.settled()
        self.assertEqual(self.process(standby), server)

    def step_a_stopped_replica_is_a_fault(self):
        primary, standby, _ = self.settled()
        standby.must("systemctl", "stop", UNIT)
        self.expect("the status names it", lambda: f"can't fail over to {standby.name}" in primary.run("memberctl")[1])
        standby.must("systemctl", "start", UNIT)

    def step_a_backup_is_restored(self):
        primary, chosen, _ = self.settled()
        redis()("SET", "restored", "good")
        redis()("SAVE")
        shutil.copy(primary.root / "var/lib/redis/dump.rdb", chosen.root / "srv/backup.rdb")
        redis()("SET", "restored", "bad")
        keys = redis(chosen.address)("DBSIZE")
        redis(chosen.address)("CONFIG", "SET", "rdb-key-save-delay", 6_000_000 // keys)  # Its last snapshot takes 6 s.
        chosen.must("memberctl", "stop", "redis")
        self.assertEqual(chosen.run("systemctl", "is-active", UNIT)[1].strip(), "inactive")
        follow("Restore a backup", [chosen], {"MEMBER": chosen.name})
        self.assertEqual(self.settled()[0], chosen)
        self.assertEqual([redis(machine.address)("GET", "restored") for machine in self.all], ["good"] * 3)

    def step_an_empty_primary_erases_no_replica(self):
        primary, *replicas = self.settled()
        for machine in replicas:
            machine.must("memberctl", "maintenance", "on")  # So only the last holder applies.
        primary.must("sh", "-c", f"rm -f /var/lib/redis/dump.rdb; kill -KILL {self.process(primary)}")
        self.expect("the driver refuses", lambda: "came back empty" in primary.log(SUPERVISOR))
        for machine in replicas:
            expect_safe(redis(machine.address)("EXISTS", "color"), "the replicas keep their data")
            machine.must("memberctl", "maintenance", "off")
        self.expect_takeover(primary)
        self.assertEqual(redis()("EXISTS", "color"), 1)

    def step_a_shutdown_of_all_machines_loses_no_write(self):
        first, *_ = self.settled()
        with self.losing_nothing():
            order = [first]
            while order[-1]:
                order[-1].run("systemctl", "poweroff")
                order[-1].container.wait(120)
                order[-1].power_off()
                # The second one is a primary too. The third has no lease store.
                order.append(self.expect_takeover(first) if len(order) == 1 else next(iter(self.running()), None))
            for machine in (order[0], order[2], order[1]):
                machine.boot()
                machine.wait_for_boot()
            self.settled()


if __name__ == "__main__":
    needed = ("systemd-nspawn", "redis-server", "etcd", "ip", "nft")
    if os.geteuid() != 0 or not all(map(shutil.which, needed)):
        print("Needs root and", ", ".join(needed))
        sys.exit(SKIPPED)
    VALKEY = [install_valkey(pathlib.Path(sys.argv[2]).resolve())] if len(sys.argv) > 2 and "/" in sys.argv[2] else []
    enter_own_world()
    BIN = pathlib.Path(sys.argv[1]).resolve()
    del sys.argv[1 : 2 + len(VALKEY)]
    run_scenarios()
