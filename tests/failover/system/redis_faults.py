"""The faults of redis_history_test.py, on machines with systemd and the Redis recipe.

Two faults run at once, each on a thread. So a fault ignores a machine that the other one has switched off, and undoes
its own effect before it returns.
"""

import contextlib
import dataclasses
import math
import pathlib
import random
import re
import signal
import subprocess
import threading
import time

from tests.failover.system.redis_lab import Client
from tests.support.commands import run
from tests.support.machines import BRIDGE, NETWORK, until
from tests.support.recipes import blocks

UNIT, SUPERVISOR, STORE, VIP = "redis-server", "memberd-unit@redis", "memberd-store", f"{NETWORK}.99"
# Each prints the pids of these processes of a machine.
PROCESSES = {
    "supervisor": f"systemctl show --value --property MainPID {SUPERVISOR}",
    "watchdog": "pgrep --exact memberctl-guard",
    "agent": "systemctl show --value --property MainPID memberd",
    "check helper": "pgrep --oldest --full 'memberctl.* service-file[s]'",
    "D-Bus": "systemctl show --value --property MainPID dbus",
    "Redis": f"systemctl show --value --property MainPID {UNIT}",
    "slowly starting Redis": f"systemctl show --value --property MainPID {UNIT}",
}
PROCESSES["memberd"] = "; ".join(PROCESSES[name] for name in ("watchdog", "supervisor", "agent"))
OUTAGE_S = 14  # longer than the status may overlook it
# With this drop-in, Redis doesn't start while that file exists.
HOLD = "/run/hold-redis"
SLOW_START = f"[Service]\nExecStartPre=+/bin/sh -c 'while test -e {HOLD}; do sleep 0.2; done'\n"
OURS = ["supervisor", "supervisor", "watchdog", "agent", "check helper", "memberd"]
# Redis sleeps for each key that it saves or loads. So these few keys take as long as gigabytes, at no cost in memory.
KEYS = 1000
FILL = f"for i = 1, {KEYS} do redis.call('set', 'fill' .. i, redis.sha1hex(i) .. redis.sha1hex(-i)) end"
BURST_MEGABYTES = 8  # The replication backlog has 1.
BACKUP = "/srv/backup.rdb"


class Cluster:
    def __init__(self, machines, password):
        self.machines = machines
        self.passwords = [password]  # the newest first
        self.power = {machine: threading.Lock() for machine in machines}
        self.key = ""  # of the writer's set
        self.recent_writes = list  # returns the acknowledged values of this round
        self.is_switched_off = False

    @staticmethod
    def shell(machine, line):
        """Returns None if the machine is off."""
        init = machine.init
        if not init:
            return None
        with subprocess.Popen(
            ["nsenter", "--target", init, "--all", "--", "sh", "-c", line],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        ) as shell:
            while True:
                with contextlib.suppress(subprocess.TimeoutExpired):
                    output, _ = shell.communicate(timeout=1)
                    return shell.returncode, output
                # A shutdown suspends all processes, and nsenter then suspends itself.
                shell.send_signal(signal.SIGCONT)

    @staticmethod
    def has_address(machine):
        with contextlib.suppress(OSError):
            return f"-- {VIP}\n" in pathlib.Path(f"/proc/{machine.init}/net/fib_trie").read_text()
        return False

    def connect(self, machine=None, timeout_s=1):
        """To a machine's own Redis, even in a partition; or to the virtual IP."""
        namespace = machine and f"/proc/{machine.init}/ns/net"
        client = Client("127.0.0.1" if machine else VIP, timeout_s=timeout_s, namespace=namespace)
        for password in self.passwords[:-1]:
            with contextlib.suppress(OSError):
                client("AUTH", password)
                return client
        client("AUTH", self.passwords[-1])
        return client

    def find(self, machine, process):
        """Returns pids as words for `kill`."""
        code, pids = self.shell(machine, PROCESSES[process]) or (1, "")
        return " ".join(pid for pid in pids.split() if code == 0 and pid.isdigit() and int(pid))

    def resize(self, snapshot_s):
        """From now on, a snapshot or a full copy takes this long, and loading it a third of that."""
        delay_us = round(snapshot_s * 1e6 / KEYS)
        settings = {
            "rdb-key-save-delay": delay_us,
            "key-load-delay": delay_us // 3,
            "loading-process-events-interval-bytes": 1024,  # So a loading Redis answers, as a large one does.
        }

        def set_all(machine):
            with contextlib.suppress(OSError):
                return all(self.connect(machine)("CONFIG", "SET", *setting) for setting in settings.items())
            return False

        for machine in self.machines:
            (machine.root / "etc/redis/size.conf").write_text("".join(f"{a} {b}\n" for a, b in settings.items()))
            until(lambda: set_all(machine), f"{machine.name} takes the new size", 120)

    @contextlib.contextmanager
    def throttled(self, machines, rate):
        """Only the replication stream to these machines."""
        table = f"inet lag{threading.get_ident()}"
        rule = f"ip saddr {VIP} tcp sport 6379 limit rate over {rate}/second drop"
        for machine in machines:
            self.shell(machine, f"nft 'table {table} {{ chain in {{ type filter hook input priority 0; {rule}; }}; }}'")
        yield
        for machine in machines:
            self.shell(machine, f"nft delete table {table}")

    @contextlib.contextmanager
    def burst(self, replicas):
        """A bulk import puts the replicas so far behind that only a full copy from another server helps."""
        with self.throttled(replicas, "200 kbytes"):
            primary = self.connect(timeout_s=20)
            for _ in range(BURST_MEGABYTES):
                primary("SET", "import", "x" * 1_000_000)
            yield

    def find_copies(self):
        """The recent writes that each server has."""
        values, copies = self.recent_writes(), {}
        for machine in self.machines:
            with contextlib.suppress(OSError):
                flags = self.connect(machine, 0.5)("SMISMEMBER", self.key, 0, *values)[1:]
                copies[machine] = {value for value, flag in zip(values, flags) if flag}
        return copies

    @staticmethod
    def plug(machine, is_plugged):
        run("ip", "link", "set", f"vb-{machine.name}", *(["master", BRIDGE] if is_plugged else ["nomaster"]))

    @staticmethod
    def boot(machine):
        run("ip", "link", "delete", f"vb-{machine.name}")  # A socket of this process may keep the old one alive.
        machine.boot()
        machine.wait_for_boot()


@dataclasses.dataclass
class Fault:
    """`targets` are in the order in which the fault hits them."""

    kind: str
    targets: list
    delay_s: float
    lasts_s: float
    process: str
    choice: random.Random
    has_hit: bool = True
    # For a fault that may lose writes: what each server had just before, and the time around the hit.
    copies: dict = dataclasses.field(default_factory=dict)
    began_at: float = math.inf
    hit_at: float = -math.inf

    def __str__(self):
        what = f"{self.kind} {self.process}".strip().replace("_", " ")
        return f"{what} on {','.join(one.name for one in self.targets)} (+{self.delay_s:.1f} s, {self.lasts_s:.1f} s)"

    def cause(self, cluster):
        time.sleep(self.delay_s)
        getattr(self, self.kind)(cluster)

    @contextlib.contextmanager
    def hitting(self, cluster):
        self.began_at, self.copies = time.monotonic(), cluster.find_copies()
        yield
        self.hit_at = time.monotonic()

    def send(self, cluster, name):
        """Returns the machines that it has hit, each with the id of its boot and the pid."""
        found = [(machine, machine.init, cluster.find(machine, self.process)) for machine in self.targets]
        found = [one for one in found if one[2]]
        with self.hitting(cluster):
            for machine, _, pid in found:
                cluster.shell(machine, f"kill -{name} {pid}")
        self.has_hit = bool(found)
        return found

    def stall(self, cluster):
        stalled = self.send(cluster, "STOP")
        time.sleep(self.lasts_s)
        for machine, init, pid in stalled:
            if machine.init == init:
                cluster.shell(machine, f"kill -CONT {pid}")

    hang = stall

    def kill(self, cluster):
        self.send(cluster, "KILL")

    def crash(self, cluster):
        if self.process == "Redis":
            self.kill(cluster)
            return
        cluster.shell(self.targets[0], f"touch {HOLD}")
        self.kill(cluster)
        time.sleep(OUTAGE_S)
        cluster.shell(self.targets[0], f"rm -f {HOLD}")

    def power_cut(self, cluster):
        with contextlib.ExitStack() as locks:
            for machine in cluster.machines:  # One order for both faults, or they could wait for each other.
                if machine in self.targets:
                    locks.enter_context(cluster.power[machine])
            with self.hitting(cluster):
                for machine in self.targets:
                    if self.kind == "shutdown":
                        cluster.shell(machine, "systemctl poweroff")
                        machine.container.wait(300)
                    else:
                        cluster.plug(machine, False)  # So no peer sees a connection close.
                    machine.power_off()
            for machine in self.choice.sample(self.targets, len(self.targets)):
                time.sleep(self.lasts_s / len(self.targets))
                cluster.boot(machine)

    shutdown = power_cut

    def partition(self, cluster):
        with self.hitting(cluster):
            cluster.plug(self.targets[0], False)
        time.sleep(self.lasts_s)
        cluster.plug(self.targets[0], True)

    def slow_replica(self, cluster):
        with cluster.throttled(self.targets, "300 bytes"):
            time.sleep(self.lasts_s)

    def store_outage(self, cluster):
        for verb, pause_s in ("stop", self.lasts_s), ("start", 0):
            for machine in self.targets:
                cluster.shell(machine, f"systemctl {verb} --no-block {STORE}")
            time.sleep(pause_s)

    def password_change(self, cluster):
        """As a playbook does it: all files and then all servers, or the reverse."""

        def change_files():
            for machine in self.targets:
                (machine.root / "etc/memberd/redis.password").write_text(new + "\n")

        def change_server(machine):
            try:
                return cluster.connect(machine)("CONFIG", "SET", "requirepass", new)
            except OSError:
                return False

        def change_servers():
            for machine in self.targets:
                conf = machine.root / "etc/redis/redis.conf"
                conf.write_text(re.sub(r"(?m)^requirepass .*", f"requirepass {new}", conf.read_text()))
            for machine in self.targets:
                until(lambda: change_server(machine), f"{machine.name} takes the new password", 240)

        new = f"secret{self.choice.getrandbits(32)}"
        cluster.passwords = [new, cluster.passwords[0]]
        first, second = self.choice.sample([change_files, change_servers], 2)
        first()
        time.sleep(self.lasts_s)
        second()

    def maxclients(self, cluster):
        """Clients that are connected go on, and the replicas find no free connection."""
        self.has_hit = False
        with contextlib.suppress(OSError):
            admin = cluster.connect(self.targets[0], timeout_s=20)
            admin("CONFIG", "SET", "maxclients", 1)
            self.has_hit = True
            with contextlib.suppress(OSError):
                admin("CLIENT", "KILL", "TYPE", "replica")
            time.sleep(self.lasts_s)
            admin("CONFIG", "SET", "maxclients", 1000)

    def move(self, cluster):
        force = "--force" if self.kind == "forced_move" else ""
        with self.hitting(cluster):
            cluster.shell(self.targets[0], f"timeout 20 memberctl move redis --to {self.targets[0].name} {force}")

    forced_move = move

    def restore(self, cluster):
        """The recipe of the manual. The operator repeats a command that fails."""
        machine = self.targets[0]
        self.began_at, cluster.is_switched_off = time.monotonic(), True
        for line in blocks("Restore a backup", {"MEMBER": machine.name})[0].splitlines()[1:]:
            self.hit_at = time.monotonic()  # in the end, that of `memberctl start`
            until(lambda: cluster.shell(machine, line)[0] == 0, f"`{line}` succeeds", 240)
        cluster.is_switched_off = False

    def restart(self, cluster):
        for machine in self.targets:
            code, _ = cluster.shell(machine, f"timeout 180 systemctl restart {self.process}") or (0, "")
            assert code != 124, f"the restart of {self.process} hangs"


# Each kind has a weight, the targets that it chooses from, and the processes or units.
KINDS = {
    "stall": (5, ["primary", "primary", "replica", "all"], [*OURS, "memberd", "memberd", "D-Bus"]),
    "kill": (3, ["primary", "primary", "replica", "all"], OURS),
    "crash": (2, ["primary", "primary", "replica"], ["Redis", "slowly starting Redis"]),
    "hang": (2, ["primary", "primary", "replica"], ["Redis"]),
    "power_cut": (1, ["primary", "replica", "all"], [""]),
    "shutdown": (1, ["primary", "replica", "all"], [""]),
    "partition": (1, ["primary", "replica"], [""]),
    "slow_replica": (2, ["replica", "replicas"], [""]),
    "store_outage": (1, ["all", "replicas"], [""]),
    "password_change": (1, ["all"], [""]),
    "maxclients": (1, ["primary", "primary", "replica"], [""]),
    "move": (2, ["replica"], [""]),
    "forced_move": (1, ["replica"], [""]),
    "restore": (1, ["primary", "replica"], [""]),
    "restart": (2, ["primary", "primary", "replica"], [UNIT, UNIT, SUPERVISOR, "memberd"]),
}


@dataclasses.dataclass
class Round:
    faults: list
    snapshot_s: int
    has_burst: bool

    def __str__(self):
        return f"snapshots of {self.snapshot_s} s{', a burst' * self.has_burst}; {self.faults[0]}; {self.faults[1]}"

    def of_kind(self, *kinds):
        return [fault for fault in self.faults if fault.kind in kinds]

    def targets_of(self, *kinds):
        return {machine for fault in self.of_kind(*kinds) for machine in fault.targets}


def choose_round(seed, primary, replicas):
    """Two faults, and the size of the data. The seed decides all but which machine has which role."""
    choice = random.Random(seed)
    kinds = choice.choices(list(KINDS), [weight for weight, *_ in KINDS.values()], k=2)
    if kinds[0] == kinds[1] and kinds[0] in ("password_change", "maxclients"):
        kinds[1] = "stall"  # The two would undo each other.
    if "restore" in kinds:  # The operator's commands need a machine that is up, and no second operator.
        kinds = ["restore", choice.choice(["stall", "kill", "hang", "slow_replica", "store_outage"])]
    faults = []
    for kind, delay_s in zip(kinds, (0, choice.choice([0, 0.3, 1, 3, 12]) * choice.random())):
        _, places, processes = KINDS[kind]
        targets = {
            "primary": [primary],
            "replica": [choice.choice(replicas)],
            "replicas": replicas,
            "all": choice.sample([primary, *replicas], 3),
        }[choice.choice(places)]
        lasts_s = choice.uniform(2, 16)
        if choice.random() < 0.25:
            lasts_s = choice.uniform(21, 35)  # The driver copies for 20 s, and a hook may take 30 s.
        faults.append(Fault(kind, targets, delay_s, lasts_s, choice.choice(processes), random.Random(choice.random())))
    return Round(faults, choice.choice([0, 5, 5, 10, 15, 25, 30]), choice.random() < 0.5)
