"""A changed setting `store` gives no second holder. With three agents and fake stores.

two_stores_test.py MEMBERCTL MEMBERD [TEST]...
"""

import concurrent.futures
import pathlib
import signal
import subprocess
import time

from tests.support.agents import free_ports
from tests.support.etcd import FakeEtcd
from tests.support.lease_cluster import LeaseCluster, run_tests
from tests.support.waits import wait_until


class TwoStores(LeaseCluster):
    def setUp(self):
        super().setUp()
        self.prefixed = f"{self.etcd.address}&prefix=prod"
        self.etcd.put("prod/db/count", "1")
        self.etcd.put("prod/db/slot/000", "free x")

    def configure(self, node, address):
        self.config(node).write_text(f'store = "{address}"\n')
        node.reload()
        wait_until(lambda: node.ask("info")["store"] == address, "the agent has reloaded")

    def status(self):
        return " ".join(self.cedar.ctl().stdout.split())

    def await_status(self, text):
        wait_until(lambda: text in self.status(), self.status)

    def test_a_machine_with_a_new_prefix_waits_and_blocks_no_takeover(self):
        self.hold(self.ash)
        self.stand_by(self.cedar)
        self.configure(self.birch, self.prefixed)
        self.await_status("The agents use different lease stores: that of birch isn't that of ash")
        self.birch.run_under_agent("--service", "db", "--active", "1", "--", "sleep", "600")
        self.await_status("ash holds it in another lease store than the one that birch uses")

        self.ash.end_programs()

        self.await_status("cedar holds it in another lease store than the one that birch uses")
        self.assertEqual(self.etcd.text("prod/db/slot/000"), "free x")

    def test_a_holder_keeps_its_store_when_all_agents_are_reloaded(self):
        holder = self.enterContext(subprocess.Popen(self.ash.ctl_command("lock", "db", "--", "sleep", "600")))
        self.addCleanup(holder.terminate)
        wait_until(lambda: "ash" in self.cedar.ctl("leader", "db").stdout, "ash holds the lock")
        for node in self.nodes:
            self.configure(node, self.prefixed)
        self.await_status("On ash, db uses another lease store than the agent does")
        self.ash.stop_agent(signal.SIGUSR1)
        self.ash.agent.stdout.close()
        self.ash.start_agent()

        for node in self.birch, self.ash:
            self.expect(node.ctl("lock", "db", "--wait", "3s", "--", "true"), 125, "ash uses this name in another")

        holder.terminate()
        self.expect(self.birch.ctl("lock", "db", "--wait", "10s", "--", "true"), 0)
        self.await_status("All is well")

    def test_jobs_that_start_together_do_not_overlap(self):
        self.configure(self.birch, self.prefixed)
        self.await_status("different lease stores")
        log = pathlib.Path(self.root, "log")
        job = "lock", "db", "--once", "1h", "--", "sh", "-c", f"echo begin >>{log}; sleep 1; echo end >>{log}"

        with concurrent.futures.ThreadPoolExecutor() as pool:
            for done in pool.map(lambda node: node.ctl(*job), self.nodes):
                self.expect(done, 0)

        self.assertEqual(log.read_text().split(), ["begin", "end"] * 2, "once in each store")

    def test_the_identity_of_a_store_counts_and_not_its_address(self):
        endpoint = f"127.0.0.1:{self.etcd.port}"
        self.configure(self.birch, self.etcd.address.replace(endpoint, f"{endpoint},{endpoint}"))
        self.hold(self.ash)
        self.stand_by(self.birch)
        time.sleep(3)
        self.assertIn("All is well", self.status())
        self.expect(self.cedar.ctl("move", "db", "--to", "birch"), 0)

        other = FakeEtcd(*free_ports(1))
        self.addCleanup(other.close)
        other.cluster_id = self.etcd.cluster_id  # as for any two with the default peer URL
        self.configure(self.cedar, other.address)
        self.await_status("The agents use different lease stores")

    def test_a_restore_of_an_older_backup_makes_no_second_store(self):
        """etcd keeps its cluster id if the restore names the same members."""
        self.hold(self.ash)
        self.expect(self.ash.ctl("stop", "db"), 0)
        self.etcd.stop()
        self.etcd.delete("memberd/failover//")
        time.sleep(3)
        self.etcd.start()
        self.expect(self.ash.ctl("start", "db"), 0)
        wait_until(lambda: self.cedar.states("db") == {"ash": "ready"}, "db runs again")

        self.stand_by(self.birch)

        self.expect(self.cedar.ctl("move", "db", "--to", "birch"), 0)

    def test_a_lock_that_clusters_share_is_no_fault(self):
        self.free_lease("mail")
        self.ash.run_under_agent("--service", "mail", "--active", "1", "--", "sleep", "600")
        wait_until(lambda: self.cedar.states("mail"), "mail runs")

        status = subprocess.list2cmdline(map(str, self.cedar.ctl_command()))
        shared = "lock", "db", "--wait", "0s", "--store", self.prefixed, "--", "sh", "-c", f"sleep 3; {status}"
        self.expect(self.ash.ctl(*shared), 0, "All is well")

    def test_a_reload_refuses_the_address_that_the_check_refuses(self):
        self.config(self.ash).write_text('store = "etcd://127.0.0.1:1?pass=s3cret"\n')
        check = subprocess.run([*self.ash.command, "--check-config"], capture_output=True, text=True, check=False)
        self.expect(check, 2, "the store must be")

        self.ash.reload()

        self.await_status("the latest reload has failed")
        self.assertEqual(self.ash.ask("info")["store"], self.etcd.address)


if __name__ == "__main__":
    run_tests()
