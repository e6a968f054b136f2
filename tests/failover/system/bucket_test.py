"""Two machines and a bucket: with real agents, and a storage on loopback that checks all signatures.

bucket_test.py MEMBERCTL MEMBERD
"""

import json
import os
import signal
import sys
import time
import unittest

from tests.support.ports import free_port
from tests.support.run_case import wait_until
from tests.support.storage import EMPTY, REGION, SECRET, Storage
from tests.support.two_machines import TwoMachines

STORE = "s3://bucket/office"


class Bucket(TwoMachines):
    def setUp(self):
        super().setUp()
        self.storage = Storage(free_port())
        self.addCleanup(self.storage.stop)
        self.environment = {
            **os.environ,
            **self.storage.environment(),
            "MEMBERD_STORE": STORE,
            "HOME": str(self.folder),
        }

    def setup_store(self, *words):
        return self.memberctl("ash", "setup", "--dir", self.folder / "etc", "--store", *words)


class Setup(Bucket):
    def test_it_proves_the_bucket_and_saves_address_and_keys(self):
        code, text = self.setup_store(STORE)
        self.assertEqual(code, 0, text)
        settings, keys = self.folder / "etc/memberd.toml", self.folder / "etc/bucket-keys"
        self.assertIn(
            f'store = "s3://bucket/office?endpoint=http://127.0.0.1:{self.storage.port}', settings.read_text()
        )
        self.assertNotIn(SECRET, settings.read_text())
        self.assertEqual(keys.stat().st_mode & 0o007, 0)
        self.assertEqual(self.storage.objects, {})
        self.assertGreater(self.storage.requests.count("PUT"), 100)

        # A service has no such environment.
        for name in [name for name in self.environment if name.startswith("AWS_")]:
            del self.environment[name]
        self.environment["MEMBERD_STORE"] = settings.read_text().split('store = "')[1].split('"')[0]
        self.ports = [free_port()]
        self.start_agent("ash", *self.ports)
        code, text = self.memberctl("ash", "lock", "job", "--wait", "20s", "--", "echo", "done")
        self.assertEqual((code, text), (0, "done\n"))

    def test_it_searches_no_home_folder_for_keys(self):
        (self.folder / ".aws").mkdir()
        names = "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"
        keys = self.folder / ".aws/credentials"
        keys.write_text("[default]\n" + "".join(f"{name.lower()} = {self.environment.pop(name)}\n" for name in names))
        code, text = self.setup_store(STORE)
        self.assertNotEqual(code, 0)
        self.assertIn("keys=FILE", text)
        code, text = self.setup_store(
            f"{STORE}?keys={keys}&endpoint=http://127.0.0.1:{self.storage.port}&region={REGION}"
        )
        self.assertEqual(code, 0, text)

    def test_it_refuses_a_storage_that_ignores_conditions(self):
        self.storage.has_conditions = False
        code, text = self.setup_store(STORE)
        self.assertNotEqual(code, 0)
        self.assertIn("this storage can't decide who may run", text)
        self.assertFalse((self.folder / "etc/bucket-keys").exists())

    def test_it_says_so_if_a_storage_knows_no_conditions(self):
        """Backblaze's B2 answers like this."""
        self.storage.change = lambda request, text: (
            (404, "", EMPTY.format("NoSuchKey").encode())
            if request.command == "GET"
            else (501, "", EMPTY.format("NotImplemented").encode())
        )
        code, text = self.setup_store(STORE)
        self.assertNotEqual(code, 0)
        self.assertIn("this storage can't decide who may run", text)

    def test_it_names_the_region_of_the_bucket(self):
        redirect = b"<Error><Code>PermanentRedirect</Code><Endpoint>s3.eu-central-1.amazonaws.com</Endpoint></Error>"
        self.storage.change = lambda request, text: (301, "", redirect)
        self.assertIn("AWS_REGION=eu-central-1 ", self.setup_store(STORE)[1])

    def test_it_names_the_cause_if_the_bucket_cant_be_used(self):
        for change, reason in (
            ({"AWS_SECRET_ACCESS_KEY": "wrong"}, "refuses the keys (SignatureDoesNotMatch)"),
            ({"AWS_ACCESS_KEY_ID": ""}, "set AWS_ACCESS_KEY_ID"),
            ({"AWS_ENDPOINT_URL": f"http://127.0.0.1:{free_port()}"}, "accepts no connection"),
        ):
            before, self.environment = self.environment, {**self.environment, **change}
            code, text = self.setup_store(STORE)
            self.environment = before
            self.assertNotEqual(code, 0)
            self.assertIn(reason, text)
        self.assertIn("there is no such bucket", self.setup_store("s3://other/office")[1])
        self.storage.clock_error_s = -1800
        self.assertIn("this machine's clock is 30 minutes fast", self.setup_store(STORE)[1])


class Jobs(Bucket):
    def test_a_failure_counts_under_its_prefix_until_it_is_dismissed(self):
        self.ports = [free_port()]
        self.start_agent("ash", *self.ports)
        job = "lock", "mail", "--store", f"{STORE}?prefix=staging", "--once", "1h", "--"
        self.assertEqual(self.memberctl("ash", *job, "false")[0], 1)
        self.assertEqual(list(self.storage.objects), ["/bucket/office/staging/mail.json"])
        self.assertEqual(self.memberctl("ash", *job, "echo", "again"), (125, ""))

        self.assertEqual(self.memberctl("ash", *job[:4], "--dismiss")[0], 0)
        self.assertEqual(self.memberctl("ash", *job, "echo", "again"), (0, ""))


class Failover(Bucket):
    def setUp(self):
        super().setUp()
        self.start_machines()

    def slot(self):
        found = self.storage.objects.get("/bucket/office/db.json", b'{"keys": {}}')
        return json.loads(found)["keys"].get("slot/000", {"value": ""})["value"]

    def test_another_machine_takes_over_from_a_dead_one(self):
        self.agents[self.holder].kill()
        self.runs[self.holder].kill()
        self.expect_takeover()

    def test_nothing_stops_while_the_bucket_is_away_and_few_requests_are_needed(self):
        before = len(self.storage.requests)
        time.sleep(5)
        self.assertLess(len(self.storage.requests) - before, 3)
        self.storage.stop()
        time.sleep(10)
        self.assertTrue(self.is_running())
        for name in self.agents:
            self.assertEqual(self.memberctl(name, "leader", "db"), (0, f"{self.holder}\n"))
        self.storage.start()
        self.assertEqual(self.log.read_text().split(), [self.holder])

    def test_an_operator_sees_who_runs_it_and_moves_it(self):
        self.assertEqual(self.memberctl(self.other, "leader", "db"), (0, f"{self.holder}\n"))
        code, text = self.memberctl(self.holder, "move", "db", "--to", self.other)
        self.assertEqual(code, 0, text)
        wait_until(lambda: self.log.read_text().split() == [self.holder, self.other], "it has moved")
        self.assertEqual(self.memberctl(self.holder, "leader", "db"), (0, f"{self.other}\n"))

    def test_a_planned_stop_takes_a_moment(self):
        self.runs[self.holder].send_signal(signal.SIGTERM)
        begin = time.monotonic()
        self.expect_takeover()
        self.assertLess(time.monotonic() - begin, 5)


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0], *sys.argv[3:]], verbosity=2)
