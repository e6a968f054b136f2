#!/usr/bin/env -S sh -c 'exec "${0%/*}/../../python" "$0" "$@"'
"""Random faults, two at a time, on three machines with the Redis recipe of DATABASES.md, under a writing client.

    redis_history_test.py BIN SEED...       a round for each seed, or for each of a range such as 100-129

A round begins with a settled cluster, so its seed alone repeats it, as far as real timing allows. In most rounds, a
snapshot or a full copy takes 5 to 30 s, and in some a burst of writes overruns the replication backlog. It checks:

* No acknowledged write is lost, unless the primary has crashed, hung or been partitioned, or a move was forced. That
  excuses only the writes up to that moment which no unharmed server had.
* A restore brings back exactly the writes of the backup.
* When the faults end, a primary serves within 30 s and the time of three snapshots. The status may instead ask an
  operator to choose only after the crashes that DATABASES.md names.
* Two machines never have the address.
* No status says "All is well" for more than 10 s while the address accepts no writes, or a replica doesn't follow.

Needs root and the Debian packages systemd-container, etcd-server, iproute2, nftables and redis-server.
"""

import concurrent.futures
import contextlib
import math
import pathlib
import shutil
import sys
import threading
import time

from tests.failover.system.redis_faults import BACKUP, FILL, SLOW_START, SUPERVISOR, UNIT, VIP, Cluster, choose_round
from tests.failover.system.redis_lab import Writer
from tests.support.commands import must
from tests.support.machines import BRIDGE, NETWORK, Machines, enter_own_world, form_cluster, until
from tests.support.recipes import follow
from tests.support.safety import expect_safe

SERVES_WITHIN_S, WRONG_STATUS_MAX_S = 30, 10
REPLICATION_LAG_S = 1.5  # before the faults, even on a loaded machine
ACKNOWLEDGEMENT_S = 0.5  # from a write until the writer has noted its reply
CRASHES = ("crash", "power_cut")
SILENCES = (*CRASHES, "hang", "partition")  # A successor goes on without what only such a server has.
STOPS = ("restart", "shutdown")


def replication(cluster, machine):
    """Empty if the driver couldn't tell either; with the role "none" if no Redis listens."""
    try:
        lines = cluster.connect(machine)("INFO", "replication").splitlines()
    except ConnectionRefusedError:
        return {"role": "none"}
    except OSError:
        return {}
    return dict(line.split(":", 1) for line in lines if ":" in line)


def status(cluster, machine):
    return (cluster.shell(machine, "timeout 2 memberctl") or (1, ""))[1]


class Observer:
    """Watches the addresses and the status screens until the test ends."""

    def __init__(self, cluster, writer):
        self.cluster, self.writer = cluster, writer
        self.sightings, self.overlaps, self.wrong_statuses = [], [], []
        for watch in (self.watch_addresses, self.watch_status):
            threading.Thread(target=watch, daemon=True).start()

    def watch_addresses(self):
        while True:
            holders = [machine for machine in self.cluster.machines if self.cluster.has_address(machine)]
            self.sightings += [(time.monotonic(), machine) for machine in holders]
            # If the first still has it, both had it when the second was read.
            if len(holders) > 1 and self.cluster.has_address(holders[0]):
                self.overlaps.append([machine.name for machine in holders])
            time.sleep(0.1)

    def holders(self, begin, end):
        return {machine for at, machine in self.sightings if begin <= at <= end}

    def find_trouble(self):
        if self.cluster.is_switched_off:
            return ""
        if time.monotonic() > self.writer.acknowledged_at + 1:
            return "the address accepts no writes"
        for machine in self.cluster.machines:
            state = replication(self.cluster, machine) if machine.init and not self.cluster.has_address(machine) else {}
            if state and state.get("master_link_status") != "up":
                return f"{machine.name} doesn't follow"
        return ""

    def watch_status(self):
        wrong_since = {}
        while True:
            time.sleep(1)
            trouble = self.find_trouble()
            for machine in self.cluster.machines:
                asked_at = time.monotonic()
                if not trouble or "All is well" not in status(self.cluster, machine):
                    wrong_since.pop(machine, None)
                elif asked_at > wrong_since.setdefault(machine, time.monotonic()) + WRONG_STATUS_MAX_S:
                    self.wrong_statuses.append(f"{machine.name} says that all is well, but {trouble}")


class History:
    def __init__(self, cluster):
        self.cluster = cluster
        self.settled()
        cluster.connect(timeout_s=20)("EVAL", FILL, 0)
        self.writer = Writer(cluster.connect, every_s=0.025)
        cluster.key, cluster.recent_writes = self.writer.key, lambda: list(self.written(self.saved_at, math.inf))
        self.saved_at = self.began_at = 0.0  # of this round
        self.observer = Observer(cluster, self.writer)
        self.excused = set()  # writes that earlier rounds were allowed to lose

    def settled(self):
        """The primary and its replicas."""

        def find():
            primary = next(filter(self.cluster.has_address, machines), None)
            replicas = [machine for machine in machines if machine is not primary]
            states = [replication(self.cluster, machine) for machine in replicas]
            is_linked = primary and all(state.get("master_link_status") == "up" for state in states)
            screen = status(self.cluster, primary) if is_linked else ""
            for machine in machines:  # Five kills within minutes are a crash loop, which an operator's restart ends.
                if f"{machine.name} owns no keys, because its agent has crashed" in screen:
                    self.cluster.shell(machine, "systemctl restart memberd")
            # A member that was declared dead repeatedly owns no keys for up to 10 minutes, which leaves Redis alone.
            faults = [line for line in screen.partition("\n\n")[0].splitlines() if not line.startswith(" ")]
            is_damped = faults and all("owns no keys for now" in line for line in faults)
            return ("All is well" in screen or is_damped) and (primary, replicas)

        machines = self.cluster.machines
        return until(find, "a primary has two replicas, and all is well", 240, pause_s=0.5)

    def written(self, begin, end):
        return {value for value, at in dict(self.writer.acknowledged).items() if begin <= at <= end}

    def has_hit_a_primary(self, fault):
        return bool(self.observer.holders(self.saved_at, fault.hit_at + ACKNOWLEDGEMENT_S) & set(fault.targets))

    def may_need_force(self, plan):
        """The primary has crashed while it handed over at a stop, or while no replica was fit."""
        crashed = {one for fault in plan.of_kind(*CRASHES) if self.has_hit_a_primary(fault) for one in fault.targets}
        troubled = {machine for fault in plan.faults for machine in fault.targets}
        return bool(crashed) and bool(crashed & plan.targets_of(*STOPS) or troubled == set(self.cluster.machines))

    def await_primary(self, plan):
        """Returns how long that took, and whether an operator had to choose."""
        begin, limit_s = time.monotonic(), SERVES_WITHIN_S + 3 * plan.snapshot_s
        while self.writer.acknowledged_at < begin and time.monotonic() < begin + limit_s:
            time.sleep(0.1)
        if self.writer.acknowledged_at >= begin:
            return time.monotonic() - begin, False
        asks_operator = any("--force" in status(self.cluster, machine) for machine in self.cluster.machines)
        assert asks_operator and self.may_need_force(plan), f"no primary serves within {limit_s} s"
        fullest = max(self.cluster.machines, key=lambda one: self.cluster.connect(one, 5)("SCARD", self.writer.key))
        until(
            lambda: fullest.run("memberctl", "move", "redis", "--to", fullest.name, "--force")[0] == 0,
            "--force works",
            60,
        )
        return time.monotonic() - begin, True

    def may_lose(self, plan):
        """The writes that DATABASES.md allows these faults to lose."""
        machines, crashed = set(self.cluster.machines), plan.targets_of(*CRASHES)
        # The driver can't fetch from a server that restarts or refuses it.
        unharmed = machines - plan.targets_of(*SILENCES, *STOPS, "maxclients")
        needs_snapshot = crashed == machines or crashed & plan.targets_of("forced_move")
        begin = (self.saved_at if needs_snapshot else self.began_at) - REPLICATION_LAG_S
        values = set()
        for fault in filter(self.has_hit_a_primary, plan.of_kind(*SILENCES)):
            kept = [fault.copies.get(machine, ()) for machine in unharmed]
            values |= self.written(begin, fault.hit_at + ACKNOWLEDGEMENT_S).difference(*kept)
        for fault in plan.of_kind("forced_move"):
            chosen = fault.targets[0]
            moved_at = min(
                (at for at, one in self.observer.sightings if one is chosen and at > fault.hit_at), default=fault.hit_at
            )
            kept = () if chosen in crashed else fault.copies.get(chosen, ())
            values |= self.written(begin, moved_at).difference(kept)
        for fault in plan.of_kind("restore"):
            values |= self.written(self.saved_at - REPLICATION_LAG_S, fault.hit_at)
        return values

    def save(self, machine):
        with contextlib.suppress(OSError):  # A background save may be under way.
            self.cluster.connect(machine, 10)("SAVE")
            return shutil.copy(machine.root / "var/lib/redis/dump.rdb", f"{machine.root}{BACKUP}")
        return None

    def run_round(self, seed):
        """Returns how many faults have hit."""
        primary, replicas = self.settled()
        plan = choose_round(seed, primary, replicas)
        self.saved_at = time.monotonic()
        for machine in self.cluster.machines:
            until(lambda: self.save(machine), f"{machine.name} saves", 60)
        backed_up_at = time.monotonic()
        self.cluster.resize(plan.snapshot_s)
        time.sleep(2 * REPLICATION_LAG_S)
        self.settled()
        print(f"{time.strftime('%T')} seed {seed}, primary {primary.name}: {plan}", flush=True)
        self.began_at = time.monotonic()
        burst = self.cluster.burst(replicas) if plan.has_burst else contextlib.nullcontext()
        with burst, concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(lambda fault: fault.cause(self.cluster), plan.faults))
        time.sleep(1)  # A kill shows only after a moment.
        took_s, was_chosen = self.await_primary(plan)
        self.cluster.resize(0)
        self.settled()
        self.writer.await_write(SERVES_WITHIN_S)

        acknowledged = dict(self.writer.acknowledged)
        stored = until(self.read_values, "the primary answers", 60)
        lost, excusable = acknowledged.keys() - stored - self.excused, self.may_lose(plan)
        print(
            f"    served after {took_s:.1f} s{', by force' * was_chosen}; "
            f"{len(lost)} of {len(acknowledged)} writes lost, {len(excusable)} may be",
            flush=True,
        )
        wrongly = sorted(round(acknowledged[value] - self.began_at, 2) for value in lost - excusable)
        expect_safe(
            not wrongly,
            f"seed {seed} loses no write, but {len(wrongly)} from {wrongly[:1]} to {wrongly[-1:]} s are gone",
        )
        for fault in plan.of_kind("restore"):
            undone = self.written(backed_up_at + ACKNOWLEDGEMENT_S, fault.began_at)
            expect_safe(undone and undone <= lost, f"seed {seed} restores the backup")
        expect_safe(not self.observer.overlaps, f"one machine has the address, not {self.observer.overlaps[:1]}")
        assert not self.observer.wrong_statuses, self.observer.wrong_statuses[0]
        self.excused |= lost
        return sum(fault.has_hit for fault in plan.faults)

    def read_values(self):
        with contextlib.suppress(OSError):
            return {0, *map(int, self.cluster.connect(timeout_s=10)("SMEMBERS", self.writer.key))}
        return None


def describe(cluster):
    for machine in cluster.machines:
        log = cluster.shell(
            machine,
            f"journalctl --no-pager --output=short-precise --lines=50 --unit={SUPERVISOR} --unit={UNIT}; "
            "tail -n 25 /var/log/redis/redis-server.log; memberctl checks redis",
        )
        print(
            f"=== {machine.name}",
            status(cluster, machine),
            replication(cluster, machine),
            log and log[1],
            sep="\n",
            flush=True,
        )


def main(binaries, seeds):
    testbed = Machines(binaries, ["ash", "elm", "oak"], [binaries / "memberd-driver-redis"])
    must("ip", "link", "set", BRIDGE, "address", "02:00:00:00:00:fe")  # Otherwise it changes when a machine goes.
    must("ip", "address", "add", f"{NETWORK}.254/24", "dev", BRIDGE)
    for machine in testbed.all:
        must("systemctl", "--root", machine.root, "enable", UNIT)
        (machine.root / f"lib/systemd/system/{UNIT}.service.d").mkdir()
        (machine.root / f"lib/systemd/system/{UNIT}.service.d/slow.conf").write_text(SLOW_START)
        (machine.root / "etc/redis/size.conf").touch()
        with (machine.root / "etc/redis/redis.conf").open("a") as conf:
            conf.write("include /etc/redis/size.conf\n")
    with testbed as machines:
        form_cluster(*machines)
        for machine in machines:
            machine.must("memberctl", "setup", "--store")
        follow("Redis as a systemd unit", machines, {"10.0.0.9": VIP, "eth0": "host0", "PASSWORD": "secret"})
        cluster = Cluster(machines, "secret")
        try:
            history = History(cluster)
            count = sum(history.run_round(seed) for seed in seeds)
        except Exception:
            describe(cluster)
            raise
        assert count > len(seeds), "most faults found nothing to hit"
        print(f"{count} faults in {len(seeds)} rounds have passed")


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    enter_own_world()
    ranges = [word.split("-") for word in sys.argv[2:]]
    main(
        pathlib.Path(sys.argv[1]).resolve(),
        [seed for ends in ranges for seed in range(int(ends[0]), int(ends[-1]) + 1)],
    )
