"""`memberctl move --lost` moves a service whose fence fails, but not away from a holder that still runs.

lost_holder_test.py MEMBERCTL MEMBERD [TEST]...
"""

import signal
import time

from tests.support.lease_cluster import LeaseCluster, run_tests
from tests.support.waits import wait_until

RECORD = "memberd/failover/db/slot/000"


class LostHolder(LeaseCluster):
    def setUp(self):
        super().setUp()
        self.hold(self.ash)
        self.birch.run_under_agent("--service", "db", "--active", "1", "--fence", "false", "--", "sleep", "600")
        wait_until(lambda: "birch:" in self.etcd.text(RECORD), "birch is a witness")

    def lose_agent_of_ash(self):
        self.ash.agent.kill()
        wait_until(
            lambda: all(one["state"] != "alive" for one in self.cedar.ask("members") if one["name"] == "ash"),
            "ash is missed",
        )

    def move(self):
        return self.cedar.ctl("move", "db", "--to", "birch", "--lost", "ash")

    def test_a_service_whose_fence_fails_moves_although_its_witness_lives(self):
        for program in self.ash.programs:
            program.send_signal(signal.SIGSTOP)  # Its watchdog kills the command, and writes nothing.
            self.addCleanup(program.kill)
        self.lose_agent_of_ash()
        time.sleep(8)
        self.assertRegex(self.etcd.text(RECORD), "^held ash .*birch:")

        self.expect(self.move(), 0, "moved from ash to birch")

    def test_a_healthy_holder_is_not_lost(self):
        self.expect(self.move(), 1, "ash still renews the lease")

    def test_the_claims_of_a_lost_standby_go_unless_the_move_is_refused(self):
        claim = "memberd/failover/db:disks/disk/1"
        self.etcd.put(claim, "oak")
        move = "move", "db", "--to", "birch", "--lost", "oak"

        self.expect(self.cedar.ctl(*move, "--lost", "ash"), 1, "ash still renews the lease")
        self.assertEqual(self.etcd.text(claim), "oak")
        self.expect(self.cedar.ctl(*move), 0, "disks are free")

    def test_a_living_holder_whose_lease_is_stuck_is_not_lost(self):
        for program in self.ash.programs:
            program.send_signal(signal.SIGSTOP)
            self.addCleanup(program.kill)
        time.sleep(1)  # Until its last renewal has arrived.
        stuck = "held ash 5f+ 17 4 +:0,+:1 stuck 12 it hangs"
        self.etcd.put(RECORD, stuck)

        self.expect(self.move(), 1, "ash is alive")
        self.assertEqual(self.etcd.text(RECORD), stuck)

    def test_a_holder_that_renews_its_lease_is_not_lost(self):
        self.lose_agent_of_ash()

        self.expect(self.move(), 1, "ash still renews the lease")
        self.assertRegex(self.etcd.text(RECORD), "^held ash ")


run_tests()
