"""What `memberctl` says about units on machines with systemd. status/net/declared_services_test.py has the situations
that need no systemd.

    declared_units_test.py PROGRAMS [-k TEST]

Needs root, systemd-container, etcd-server, redis-server and nftables.
"""

import json

from tests.support.machines import until
from tests.support.unit_pair import UnitPair, main

REDIS = """\
ExecStartPre=/bin/sh -c 'mkdir -p /srv/redis; mountpoint /srv/redis || mount -t tmpfs -o size=1m tmpfs /srv/redis'
ExecStart=
ExecStart=/usr/bin/redis-server --port 6379 --dir /srv/redis --save '3600 1'
TimeoutStopSec=infinity
"""


class DeclaredUnits(UnitPair):
    units = {"db": "", "cache": REDIS}

    def expect_status(self, code, is_right=lambda status: True):
        def status():
            return self.elm.ask()

        def is_there():
            found = status()
            return found["exit"] == code and is_right(found) and found

        return until(
            is_there,
            lambda: (
                f"exit code {code}: {json.dumps(status())}\n"
                f"{self.ash.run('journalctl', '--output=cat', '--lines=40')[1]}"
            ),
            60,
        )

    def expect_fault(self, code, service, member, *words):
        def is_right(status):
            return any(
                fault.get("service", "") == service
                and member in fault["members"]
                and all(word in fault["text"] for word in words)
                for fault in status["faults"]
                if fault["level"] == code
            )

        self.expect_status(code, is_right)

    def setUp(self):
        self.expect_status(0)

    def step_a_unit_that_is_stopped_everywhere_is_a_fault(self):
        self.elm.must("systemctl", "stop", "memberd-unit@db")
        self.expect_fault(1, "db", "elm")
        self.ash.must("systemctl", "stop", "db")
        self.expect_fault(2, "db", "ash")
        self.ash.must("systemctl", "start", "db")
        self.expect_on(self.ash, "db")
        self.elm.must("systemctl", "start", "db")
        self.expect_status(0)

    def step_a_pending_change_on_the_holder_is_a_warning(self):
        file = self.ash.root / "etc/memberd/services/db.toml"
        text = file.read_text()
        file.write_text(text + 'takeover = "6s"\n')
        self.ash.must("systemctl", "reload", "memberd")
        self.expect_fault(1, "", "ash", "db.toml", "pending")
        file.write_text(text)
        self.ash.must("systemctl", "reload", "memberd")
        self.expect_status(0)

    def step_a_repaired_unit_is_no_fault(self):
        (self.ash.root / "lib/systemd/system/web.service").write_text("[Service]\nExecStart=/bin/sleep infinity\n")
        (self.ash.root / "etc/memberd/services/web.toml").write_text('service = "web"\nunit = "web"\n')
        self.ash.must("systemctl", "start", "web")
        self.ash.must("systemctl", "reload", "memberd")
        self.expect_status(0, lambda status: any(one["service"] == "web" and one["runs"] for one in status["services"]))
        self.ash.must("systemctl", "kill", "--signal=KILL", "web")
        self.expect_fault(2, "web", "ash")
        self.ash.must("systemctl", "start", "web")
        self.expect_status(0)

        self.ash.must("systemctl", "kill", "--signal=KILL", "db")
        self.expect_on(self.elm, "db")
        self.expect_fault(1, "db", "ash")
        self.ash.must("systemctl", "start", "db")
        self.expect_status(0)

    def step_a_hanging_move_names_the_process_and_the_full_disk(self):
        self.ash.run("sh", "-c", "cat /dev/zero >/srv/redis/filler")
        self.ash.must("sh", "-c", "memberctl move cache --to elm >/dev/null 2>&1 &")
        self.expect_fault(2, "cache", "ash", "redis-server (pid ", "/srv/redis")
        self.ash.must("sh", "-c", "rm /srv/redis/filler; redis-cli shutdown")
        self.expect_on(self.elm, "cache")
        self.expect_status(0)

    def step_a_holder_that_gossip_does_not_reach_is_only_a_warning(self):
        (self.ash.root / "etc/memberd/services/web.toml").unlink(missing_ok=True)
        self.ash.must("systemctl", "reload", "memberd")
        for name in self.units:
            self.elm.run("memberctl", "move", name, "--to", "ash")
            self.expect_on(self.ash, name)
        self.expect_status(0)
        # With two members, elm could not tell which of them is partitioned.
        self.elm.must(
            "systemd-run",
            "memberd",
            "--name",
            "fir",
            "--cluster",
            "prod",
            "--bind",
            f"{self.elm.address}:7800",
            "--join",
            "elm:7747",
            "--keys",
            "/etc/memberd/keys",
            "--runtime-dir",
            "/run/fir",
        )
        self.expect_status(0, lambda status: status["members"] == 3)

        self.ash.must(
            "nft",
            "add table inet test; add chain inet test in { type filter hook input priority 0; }; "
            "add rule inet test in tcp dport 7747 drop",
        )
        self.expect_fault(1, "db", "ash", "still holds")
        for _ in range(30):
            status = self.elm.ask()
            self.assertEqual(status["exit"], 1, status)
            self.elm.must("sleep", "0.4")
        self.assertEqual(self.holder("db"), "ash")


if __name__ == "__main__":
    main()
