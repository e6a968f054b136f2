"""`memberctl maintenance on && reboot` never reboots the last machine that can serve.

can_go_test.py MEMBERCTL MEMBERD [TEST]...
"""

import concurrent.futures
import signal
import time

from tests.support.lease_cluster import LeaseCluster, run_tests
from tests.support.ports import free_port
from tests.support.waits import wait_until


class CanGo(LeaseCluster):
    def setUp(self):
        super().setUp()
        self.hold(self.ash)

    def on(self, *words, wait="5s"):
        return self.ash.ctl("maintenance", "on", "--wait", wait, *words)

    def expect_stays(self, done):
        said = self.expect(done, 1, "db has stopped here")
        self.assertIn("`memberctl maintenance off`", said)
        self.assertNotIn("can go", said)

    def test_a_failed_start_keeps_the_machine_also_in_a_retry(self):
        self.stand_by(self.birch, "exit 1")
        self.expect_stays(self.on())
        self.expect_stays(self.on(wait="3s"))
        self.ash.stop_agent()
        self.ash.start_agent()
        wait_until(lambda: len(self.ash.ask("members")) == 3, "ash is back")
        self.expect_stays(self.on(wait="3s"))

        self.expect(self.on("--force"), 0, "ash can go")
        self.birch.end_programs()
        self.expect(self.ash.ctl("maintenance", "off"), 0)
        wait_until(lambda: self.cedar.states("db") == {"ash": "ready"}, "ash serves again")

    def test_a_start_that_hangs_keeps_the_machine_until_the_end_of_the_wait(self):
        self.stand_by(self.birch, service=f"db:{free_port()}")
        begin = time.monotonic()
        self.expect_stays(self.on())
        self.assertTrue(5 <= time.monotonic() - begin < 15)

    def test_it_waits_for_a_third_machine(self):
        self.stand_by(self.birch, "exit 1")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            done = pool.submit(self.on, wait="60s")
            wait_until(lambda: "ash" not in self.cedar.states("db"), "db has left ash")
            time.sleep(5)
            self.assertFalse(done.done())
            self.cedar.run_under_agent("--service", "db", "--active", "1", "--", "sleep", "600")
            said = self.expect(done.result(), 0, "db runs on cedar now. ash can go")
        self.assertNotIn("doesn't start", said)

    def test_it_names_the_successor_among_several_holders(self):
        self.etcd.put("memberd/failover/web/count", "2")
        for slot in "000", "001":
            self.etcd.put(f"memberd/failover/web/slot/{slot}", "free x")
        web = ("--service", "web", "--active", "2", "--", "sleep", "600")
        for node in self.cedar, self.birch:
            node.run_under_agent(*web)
            wait_until(lambda node=node: self.ash.states("web").get(node.name) == "ready", f"web runs on {node.name}")
        self.ash.run_under_agent(*web)
        self.expect(self.birch.ctl("maintenance", "on", "--wait", "30s"), 0, "web runs on ash now. birch can go")

    def test_a_drained_successor_runs(self):
        self.stand_by(self.birch)
        self.expect(self.on(wait="30s"), 0, "db runs on birch now")
        self.expect(self.birch.ctl("drain", "db"), 0)
        wait_until(lambda: self.ash.states("db") == {"birch": "draining"}, "db is drained")
        self.expect(self.on(wait="30s"), 0, "db runs on birch now. ash can go")

    def test_a_finished_job_needs_no_start(self):
        self.stand_by(self.birch, "true")
        self.expect(self.on(wait="20s"), 0, "ash can go")
        wait_until(
            lambda: "memberd-ended-1" not in self.ash.member("birch")["tags"], "birch forgets the end", limit_s=90
        )
        self.expect(self.on(wait="20s"), 0, "ash can go")

    def test_a_service_that_is_switched_off_needs_no_start_and_a_lock_is_left_alone(self):
        self.stand_by(self.birch, "exit 1")
        self.expect_stays(self.on(wait="3s"))
        self.expect(self.cedar.ctl("stop", "db"), 0)
        self.free_lease("report")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            job = pool.submit(self.ash.ctl, "lock", "report", "--", "sleep", "8")
            wait_until(lambda: self.ash.ctl("leader", "report").stdout == "ash\n", "ash has the lock")
            self.expect(self.on(wait="20s"), 0, "ash can go")
            self.expect(job.result(), 0)

    def cordon(self, *words, wait):
        return self.cedar.ctl("maintenance", "on", "--member", "ash", "--for", "1h", "--wait", wait, *words)

    def test_a_failed_start_fails_a_cordon_but_no_later_maintenance(self):
        self.stand_by(self.birch, "exit 1")
        said = self.expect(self.cordon(wait="5s"), 1, "db has stopped on ash")
        self.assertIn("`memberctl maintenance off --member ash`", said)
        self.assertEqual(self.cedar.member("ash")["health"], "draining")
        self.expect(self.on(wait="20s"), 0, "ash can go")

    def test_a_failed_start_fails_a_cordon_also_if_the_lease_has_expired(self):
        self.stand_by(self.birch, "exit 1")
        (holder,) = self.ash.programs
        holder.send_signal(signal.SIGSTOP)
        self.addCleanup(holder.send_signal, signal.SIGCONT)
        self.expect(self.cordon(wait="15s"), 1, "db has stopped on ash")

    def test_a_cordon_needs_no_start_of_a_job_that_finishes_meanwhile(self):
        self.ash.end_programs()
        wait_until(lambda: not self.cedar.states("db"), "the first holder has ended")
        self.hold(self.ash, "sleep 4")
        self.expect(self.cordon(wait="30s"), 0, "ash is out of service")

    def test_a_cordon_succeeds_once_the_service_runs_elsewhere(self):
        self.stand_by(self.birch)
        self.expect(self.cordon(wait="30s"), 0, "db runs on birch now. ash is out of service")

    def test_a_forced_cordon_needs_no_start(self):
        self.stand_by(self.birch, "exit 1")
        self.expect(self.cordon("--force", wait="30s"), 0, "doesn't start on birch")

    def test_it_ends_with_its_maintenance(self):
        self.stand_by(self.birch, service=f"db:{free_port()}")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            done = pool.submit(self.on, wait="100s")
            wait_until(lambda: self.cedar.ctl("leader", "db").stdout == "birch\n", "birch has the lease")
            self.ash.ctl("maintenance", "off")
            said = self.expect(done.result(timeout=10), 1, "maintenance of ash has ended")
        self.assertNotIn("can go", said)

    def test_a_short_maintenance_fails_only_on_a_machine_with_a_lease(self):
        self.stand_by(self.birch)
        self.birch.run_under_agent("--service", "web", "--", "sleep", "600")  # Its drain outlasts the maintenance.
        wait_until(lambda: self.birch.states("web") == {"birch": "ready"}, "web runs")
        for node, code in (self.birch, 0), (self.ash, 1):
            begin = time.monotonic()
            done = node.ctl("maintenance", "on", "--for", "1s", "--wait", "100s")
            self.assertNotIn("can go", self.expect(done, code, f"maintenance of {node.name} has ended"))
            self.assertLess(time.monotonic() - begin, 15)


run_tests()
