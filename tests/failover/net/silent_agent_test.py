"""No command takes the silence of its agent for an answer. An absent agent is no silence.

silent_agent_test.py MEMBERCTL MEMBERD [TEST]...
"""

import concurrent.futures
import os
import time

from tests.support.lease_cluster import LeaseCluster, run_tests
from tests.support.waits import wait_until

SILENCE = "did not answer within 0.5 s"


class SilentAgent(LeaseCluster):
    def setUp(self):
        super().setUp()
        self.hold(self.ash)
        self.free_lease("job")

    def on_cedar(self, command, *words):
        first, *rest = command.split()
        return self.cedar.ctl("--timeout", "0.5", first, *words, *rest)

    def with_store(self, command):
        return self.on_cedar(command, "--store", self.etcd.address)

    def test_commands_name_the_cause_and_advise_no_new_store(self):
        with self.silent(self.cedar):
            for command, code in (
                ("lock job -- true", 125),
                ("lock job --report", 125),
                ("leader db", 3),
                ("move db --to birch", 3),
                ("stop db", 3),
                ("start db", 3),
                ("store", 3),
                ("why --service db", 3),
            ):
                with self.subTest(command):
                    self.assertNotIn("setup --store", self.expect(self.on_cedar(command), code, SILENCE))

    def test_the_guards_of_move_fail_with_the_cause(self):
        self.stand_by(self.birch)
        with self.silent(self.cedar):
            for words in "--force", "--lost ash --lost birch --lost cedar":
                with self.subTest(words):
                    self.expect(self.with_store(f"move db --to birch {words}"), 3, SILENCE)
            self.expect(self.with_store("leader db"), 0, "ash")
            self.expect(self.with_store("lock job -- true"), 0)

    def test_with_a_named_store_commands_need_no_agent(self):
        self.stand_by(self.birch)
        self.cedar.stop_agent()
        self.expect(self.with_store("lock job -- true"), 0)
        self.expect(self.with_store("move db --to birch --force"), 0, "moved from ash to birch")
        self.expect(self.with_store("leader db"), 0, "birch")
        self.expect(self.with_store("stop db"), 0, "switched off")

    def test_maintenance_skips_no_lease_whenever_the_agent_stalls(self):
        for delay_s in 0, 0.002, 0.01, 0.5:
            with self.subTest(delay_s), concurrent.futures.ThreadPoolExecutor() as pool:
                done = pool.submit(self.ash.ctl, "--timeout", "0.5", "maintenance", "on", "--wait", "4s")
                wait_until(lambda: os.path.exists(f"{self.ash.runtime_dir}/maintenance"), "it begins", pause_s=0.0005)
                time.sleep(delay_s)
                with self.silent(self.ash):
                    time.sleep(0.8)
                self.assertNotEqual(done.result().returncode, 0, done.result())
            self.ash.ctl("maintenance", "off")
            wait_until(lambda: not os.path.exists(f"{self.ash.runtime_dir}/maintenance"), "it ends")


run_tests()
