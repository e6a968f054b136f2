"""`memberctl store` with an etcd that wants a login for every request.

store_login_test.py MEMBERCTL MEMBERD
"""

from tests.support.lease_cluster import LeaseCluster, run_tests


class StoreLogin(LeaseCluster):
    def test_store_tells_the_version_and_the_alarm_of_an_etcd_that_wants_a_login(self):
        self.assertEqual(self.cedar.ask("store")["version"], "3.6.17")

        self.etcd.alarms = ["NOSPACE"]
        self.expect(self.cedar.ctl("store"), 1, "etcd has the alarm NOSPACE")

    def test_store_takes_no_refusal_for_the_absence_of_alarms(self):
        self.etcd.alarms = None
        self.expect(self.cedar.ctl("store"), 1, "etcd doesn't tell its alarms")


run_tests()
