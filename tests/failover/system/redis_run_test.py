"""The Redis driver under `memberctl run`, as DATABASES.md describes it.

    redis_run_test.py BIN [VALKEY]

With VALKEY, conda-forge's Valkey is installed into that folder, and replaces Debian's Redis.

Each machine is a network namespace. Needs root and the Debian packages redis-server, etcd-server and iproute2.
"""

import os
import pathlib
import signal
import sys
import time
import unittest

from tests.failover.system.redis_fixtures import HOOKS_OF_0_5, PASSWORD, InLab
from tests.failover.system.redis_lab import Client, Lab, Writer, info, install_valkey
from tests.support.commands import must, run
from tests.support.machines import enter_own_world, until
from tests.support.recipes import blocks
from tests.support.safety import expect_safe


class Commands(InLab):
    def setUp(self):
        self.enterContext(LAB.store())
        super().setUp()

    def test_the_recipe_replicates_and_admits_no_client_without_the_password(self):
        replaced = {"/etc/memberd/redis.password": str(PASSWORD), "PASSWORD": "secret"}
        for host in (self.ash, self.elm):
            must("sh", "-ec", f"cd {host.folder}\n" + blocks("Redis under memberctl run", replaced)[0])
        LAB.start_recipe(self.ash, None)
        until(lambda: info(LAB.vip, "secret").get("role") == "master", LAB.logs, 60)
        LAB.start_recipe(self.elm, None)
        until(lambda: info(self.elm.address, "secret").get("master_link_status") == "up", LAB.logs, 60)
        self.assertRaisesRegex(OSError, "NOAUTH", Client(LAB.vip), "GET", "color")

    def test_a_move_and_a_signal_lose_no_write(self):
        supervisors = {self.ash: LAB.start_recipe(self.ash)}
        until(lambda: info(LAB.vip).get("role") == "master", LAB.logs, 60)
        supervisors[self.elm] = LAB.start_recipe(self.elm)
        LAB.await_replicas(1)
        writer = Writer(lambda: Client(LAB.vip, timeout_s=1))
        self.addCleanup(writer.stop)
        until(lambda: LAB.memberctl("move", "redis", "--to", self.elm.name)[0] == 0, LAB.logs, 60)
        self.assertEqual(LAB.await_replicas(1), self.elm)
        time.sleep(4)  # The holder records ash as fit.
        supervisors[self.elm].send_signal(signal.SIGTERM)
        supervisors[self.elm].wait(60)
        self.assertEqual(LAB.await_replicas(0), self.ash)
        writer.await_write()
        expect_safe(writer.count_lost(Client(LAB.vip)) == 0, "planned work loses no acknowledged write")
        self.assertNotIn("failed", "".join(line for line in LAB.logs().splitlines() if line.startswith("memberctl")))

    def test_a_stop_saves_a_server_that_refuses_the_driver_and_a_wiped_one_is_not_promoted(self):
        def await_primary():
            until(
                lambda: info(LAB.vip).get("role") == "master" and (self.ash.folder / "redis.driver").exists(),
                LAB.logs,
                60,
            )

        supervisor = LAB.start_recipe(self.ash)
        await_primary()
        redis = Client(LAB.vip)
        redis("SET", "color", "green")
        redis("CONFIG", "SET", "maxclients", 1)
        self.assertEqual(LAB.memberctl("stop", "redis")[0], 0)
        until(lambda: "LISTEN" not in must("ss", "-N", self.ash.name, "-ltn", "sport", "6379"), LAB.logs, 60)
        self.assertEqual(LAB.memberctl("start", "redis")[0], 0)
        await_primary()
        expect_safe(Client(LAB.vip)("GET", "color") == "green", "planned work loses no acknowledged write")

        supervisor.terminate()
        supervisor.wait(60)
        for name in ("dump.rdb", "redis.driver"):
            (self.ash.folder / name).unlink()
        LAB.start_recipe(self.ash)
        until(lambda: "came back empty, and without" in self.ash.log(), LAB.logs, 60)

    def test_a_stop_lets_the_program_save_if_the_demotion_hangs(self):
        driver = self.ash.folder / "driver"
        driver.write_text(
            "#!/bin/sh\ncase $1 in prefer) echo 0;; check) touch serves;; "
            "demote) ! rm serves || exec sleep 600;; esac\n"
        )
        driver.chmod(0o755)
        program = "sh -c 'trap \"touch saved; exit\" TERM; sleep 600 & wait'"
        self.ash.start(
            f"memberctl run --service db:6379 --active 1 --vip {LAB.vip}/24@eth0 --driver {driver} -- {program}",
            **LAB.variables,
        )
        until((self.ash.folder / "serves").exists, LAB.logs, 60)
        LAB.memberctl("stop", "db")
        until((self.ash.folder / "saved").exists, LAB.logs, 60)

    def test_a_server_that_the_driver_can_not_demote_is_neither_promoted_nor_killed(self):
        LAB.start_recipe(self.ash, "requirepass secret")
        until(lambda: "can't demote it" in self.ash.log() and "NOAUTH" in self.ash.log(), LAB.logs, 60)
        server = info(self.ash.address, "secret")["run_id"]
        time.sleep(1)
        self.assertNotIn(LAB.vip, must("ip", "-n", self.ash.name, "address"))
        PASSWORD.touch(0o600)
        PASSWORD.write_text("secret")
        until(lambda: info(LAB.vip, "secret").get("run_id") == server, LAB.logs, 60)

    def test_a_killed_supervisor_or_helper_lets_the_server_save(self):
        for name in ("memberctl", "memberctl-guard", "failover-reaper"):
            LAB.start_recipe(self.ash)
            until(lambda: info(LAB.vip).get("role") == "master", LAB.logs, 60)
            Client(LAB.vip)("SET", name, "unsaved")
            pids = must("ip", "netns", "pids", self.ash.name).split()
            os.kill(next(int(pid) for pid in pids if run("cat", f"/proc/{pid}/comm")[1] == name + "\n"), signal.SIGKILL)
            until(lambda: not must("ip", "netns", "pids", self.ash.name), LAB.logs, 60)
            self.assertNotIn(LAB.vip, must("ip", "-n", self.ash.name, "address"))
            snapshot_file = self.ash.folder / "dump.rdb"
            expect_safe(
                snapshot_file.exists() and name.encode() in snapshot_file.read_bytes(),
                f"a killed {name} destroys no data",
            )

    def test_hooks_that_were_written_for_0_5_still_work(self):
        for host in (self.ash, self.elm):
            host.start(HOOKS_OF_0_5.replace("10.0.0.9", LAB.vip), **LAB.variables)
            until(lambda: info(LAB.vip).get("role") == "master", LAB.logs, 60)
        LAB.await_replicas(1)
        Client(LAB.vip)("SET", "color", "green")
        until(lambda: Client(self.elm.address)("GET", "color"), "the replica has it", 10)
        until(lambda: LAB.memberctl("move", "redis", "--to", self.elm.name)[0] == 0, LAB.logs, 60)
        self.assertEqual(LAB.await_replicas(1), self.elm)
        self.assertEqual(Client(LAB.vip)("GET", "color"), "green")


if __name__ == "__main__":
    SERVER = [install_valkey(pathlib.Path(sys.argv[2]).resolve())] if len(sys.argv) > 2 and "/" in sys.argv[2] else []
    enter_own_world()
    os.environ["PATH"] = ":".join(map(str, [pathlib.Path(sys.argv[1]).resolve(), *SERVER, os.environ["PATH"]]))
    del sys.argv[1 : 2 + len(SERVER)]
    LAB = InLab.lab = Lab()
    unittest.main(verbosity=2)
