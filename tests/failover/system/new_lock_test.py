"""A new lock waits only while its store may have lost a holder's record. With a real etcd, whose user has only the
rights that STORE.md names.

    new_lock_test.py MEMBERCTL
"""

import shutil
import subprocess
import time

from tests.support.run_case import StoreCase, run_tests, wait_until


class NewLock(StoreCase):
    def is_acquired_at_once(self):
        return self.run_to_end("lock", f"new-{time.monotonic_ns()}", "--wait", "0s", "--", "true")[0] == 0

    def expect_one_wait(self, event, began):
        """`began` is a time before the event. On a busy machine, the first call may come after the wait."""
        wait_until(lambda: self.is_acquired_at_once() or time.sleep(0.3), f"a new lock is quick again after {event}")
        self.assertGreaterEqual(time.monotonic() - began, 5.5, event)
        self.assertTrue(self.is_acquired_at_once(), event)

    def test_a_new_wiped_or_restored_store_waits_once(self):
        self.expect_one_wait("the first use", time.monotonic())

        began = time.monotonic()
        self.etcd.delete("memberd/failover/")
        self.expect_one_wait("a wipe", began)

        backup, data = self.path("backup"), self.etcd.folder / "data"
        self.etcd.ask("snapshot", "save", backup)
        self.etcd.stop()
        shutil.rmtree(data)
        peer = f"--initial-cluster=default={self.etcd.peer}", f"--initial-advertise-peer-urls={self.etcd.peer}"
        restore = shutil.which("etcdutl") or "etcdctl", "snapshot", "restore", backup, f"--data-dir={data}", *peer
        subprocess.run(restore, check=True, capture_output=True)
        began = time.monotonic()
        self.etcd.start()
        self.expect_one_wait("a restore without memberctl", began)


if __name__ == "__main__":
    run_tests(NewLock)
