"""`memberctl run` of 0.1.0 takes no slot whose holder goes on while the store is away.

    old_waiter_test.py FOLDER

It knows nothing of the agents that back such a holder. So there is a key that keeps it from reading the slots. This
rests on how the old program reads, which no other test would notice. Builds 0.1.0 in FOLDER, unless it is there
already.
"""

import pathlib
import subprocess
import sys
import tempfile
import time

from tests.compat.slow.upgrade_test import build_release
from tests.support.agents import free_ports
from tests.support.commands import expect
from tests.support.etcd import FakeEtcd, encoded

PREFIX = "memberd/failover/db/"
SILENCE_S = 5.5


def main():
    memberctl = build_release(pathlib.Path(sys.argv[1])) / "memberctl"
    etcd = FakeEtcd(*free_ports(1))
    etcd.put(PREFIX + "count", "1")
    etcd.put(PREFIX + "slot/000", "held ash run-1 7 7 ash:9f3c,elm:77aa")
    etcd.put(PREFIX, "memberd 0.3 or later")
    with tempfile.TemporaryDirectory() as folder:
        log = pathlib.Path(folder, "log")
        waiter = subprocess.Popen(
            [
                memberctl,
                "--runtime-dir",
                folder,
                "run",
                "--service",
                "db",
                "--active",
                "1",
                "--store",
                etcd.address,
                "--",
                "sh",
                "-c",
                f"echo runs >{log}; sleep 60",
            ],
            stdin=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )
        try:
            time.sleep(2 * SILENCE_S)
            expect(not log.exists(), "it takes nothing while there are backers")
            etcd.transact({"success": [{"request_delete_range": {"key": encoded(PREFIX)}}]})
            time.sleep(SILENCE_S + 3)
            expect(log.exists(), "it takes a slot without backers, as it always did")
        finally:
            waiter.terminate()
            waiter.wait()
            etcd.close()


if __name__ == "__main__":
    main()
