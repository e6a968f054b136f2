"""A machine whose agent has lost its data directory isn't promoted by itself. With three agents and a fake store.

reinstalled_test.py MEMBERCTL MEMBERD
"""

import pathlib
import shutil

from tests.support.lease_cluster import LeaseCluster, run_tests
from tests.support.waits import wait_until


class Reinstalled(LeaseCluster):
    def test_a_reinstalled_last_holder_takes_over_only_by_force(self):
        log = pathlib.Path(self.root, "promotions")
        log.touch()
        hot = "--standby", "hot", "--on-active", f"echo >>{log}", "--on-standby", "true", "--standby-check", "true"

        def start():
            self.ash.start_agent()
            self.ash.run_under_agent("--service", "db", "--active", "1", *hot, "--", "sleep", "600")

        def serves():
            key = "memberd/failover/db/insync/000"
            return key.encode() in self.etcd.entries and " healthy " in self.etcd.text(key)

        def stop():
            wait_until(serves, "ash serves")
            self.ash.end_programs()
            self.ash.stop_agent()
            self.ash.agent.stdout.close()

        self.ash.run_under_agent("--service", "db", "--active", "1", *hot, "--", "sleep", "600")
        stop()
        start()
        wait_until(lambda: log.read_text() == "\n" * 2, "the last holder resumes")
        stop()

        shutil.rmtree(f"{self.root}/ash-data")
        start()

        wait_until(lambda: "memberctl move db --to ash --force" in self.cedar.ctl().stdout, "the status names it")
        self.assertEqual(log.read_text(), "\n" * 2)
        self.expect(self.cedar.ctl("move", "db", "--to", "ash", "--force"), 0)
        wait_until(lambda: log.read_text() == "\n" * 3, "ash is promoted")


if __name__ == "__main__":
    run_tests()
