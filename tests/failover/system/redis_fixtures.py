"""Base classes and data for the tests of redis_test.py and redis_run_test.py."""

import concurrent.futures
import contextlib
import os
import pathlib
import unittest

from tests.failover.system.redis_lab import Client
from tests.support.commands import must, run
from tests.support.machines import until

PASSWORD = pathlib.Path("/run/lab/password")
HOOKS_OF_0_5 = r"""memberctl run --service redis:6379 --active 1 --vip 10.0.0.9/24@eth0 --standby hot --every 1s \
    --check "redis-cli info replication | grep -q role:master" \
    --standby-check "redis-cli info replication | grep -q master_link_status:up" \
    --prefer-command "redis-cli info replication | awk -F: '/^slave_repl_offset/ {printf \"-%d\", \$2}'" \
    --on-active "until redis-cli replicaof no one; do sleep 0.1; done" \
    --on-standby "(echo client pause 5000 write; echo ping; echo wait 1 3000; echo replicaof 10.0.0.9 6379; echo client unpause) | redis-cli" \
    -- redis-server --protected-mode no --replicaof 10.0.0.9 6379"""  # noqa: E501


def snapshot(offset):
    """An RDB file with one key, at this offset of the replication stream. A checksum of 0 is not checked."""

    def text(value):
        return bytes([len(value)]) + value.encode()

    fields = {"repl-stream-db": "0", "repl-id": "a" * 40, "repl-offset": str(offset)}
    return (
        b"REDIS0009"
        + b"".join(b"\xfa" + text(name) + text(value) for name, value in fields.items())
        + b"\xfe\0\0\1k\1v\xff"
        + bytes(8)
    )


class InLab(unittest.TestCase):
    lab = None  # The script sets it.

    def setUp(self):
        self.ash, self.elm, self.oak = self.lab.hosts
        PASSWORD.unlink(missing_ok=True)
        for host in self.lab.hosts:
            self.addCleanup(must, "find", host.folder, "-mindepth", "1", "-delete")
            self.addCleanup(host.kill_all)


class WithDriver(InLab):
    """The test plays the supervisor."""

    password = ""

    def start(self, host, options="--protected-mode no"):
        process = host.start(f"redis-server --repl-diskless-sync-delay 0 {options}")
        until(lambda: "LISTEN" in must("ss", "-N", host.name, "-ltn", "sport", "6379"), host.log, 30)
        return process

    def client(self, host):
        return Client("127.0.0.1", self.password, namespace=host.name)

    def drive(self, host, verb, **more):
        variables = {
            "SERVICE": "redis",
            "PORT": "6379",
            "VIP": self.lab.vip,
            "MEMBER": host.name,
            "STATE_FILE": str(host.folder / "state"),
            **more,
        }
        return run(
            "ip",
            "netns",
            "exec",
            host.name,
            "memberd-driver-redis",
            verb,
            env={**os.environ, **self.lab.variables, **{f"MEMBERD_{name}": value for name, value in variables.items()}},
        )

    def passes(self, host, verb, **more):
        self.assertEqual(self.drive(host, verb, **more), (0, ""))

    def says(self, host, verb, text, patience=0, **more):
        until(
            lambda: bool((said := self.drive(host, verb, **more))[0]) == bool(text) and text in said[1],
            lambda: f"{verb} says '{text}', not {self.drive(host, verb, **more)}",
            patience,
        )

    def replicate(self, primary, *replicas, token=""):
        self.passes(primary, "demote")
        self.passes(primary, "promote", TOKEN=token)
        primary.ip(f"address add {self.lab.vip}/24 dev eth0")
        for host in replicas:
            self.passes(host, "demote")
        for host in replicas:
            self.says(host, "standby-check", "", 30)
        self.passes(primary, "check")
        for host in replicas * 2 if token else ():  # They learn the term, and each other's addresses.
            self.passes(host, "standby-check")

    def fence_ash_with_a_write_that_no_replica_has(self):
        for host in self.lab.hosts:
            self.start(host)
        self.replicate(*self.lab.hosts)
        self.passes(self.elm, "standby-check")  # It learns the primary's own address.
        self.ash.ip(f"address del {self.lab.vip}/24 dev eth0")
        self.client(self.ash)("SET", "last", "write")

    def interrupt_catch_up(self, host, is_copying):
        """The promotion fails as after its 20 s of copying from ash. Returns what the driver says."""
        with concurrent.futures.ThreadPoolExecutor() as pool:
            attempt = pool.submit(self.drive, host, "promote", TOKEN="8")
            until(lambda: attempt.done() or is_copying(), "it copies", 15)
            self.client(self.ash)("CLIENT", "KILL", "TYPE", "normal")
            return attempt.result()[1]

    @contextlib.contextmanager
    def stalled(self, host):
        """The replica gets nothing from the primary, and answers all others."""
        must(
            "ip",
            "netns",
            "exec",
            host.name,
            "nft",
            "table inet stall { chain in { type filter hook input priority 0; tcp sport 6379 "
            f"ip saddr {self.lab.vip} drop; }}; }}",
        )
        try:
            yield
        finally:
            must("ip", "netns", "exec", host.name, "nft", "delete table inet stall")

    def write_password(self, text, mode=0o600):
        PASSWORD.write_text(text)
        PASSWORD.chmod(mode)
