"""Three agents on loopback with a fake lease store, for tests of the commands that use leases."""

import contextlib
import pathlib
import signal
import sys
import unittest

from tests.support.agents import Node, agent_command, agent_folder, free_ports
from tests.support.etcd import FakeEtcd
from tests.support.waits import wait_until


class LeaseCluster(unittest.TestCase):
    """The script's arguments are MEMBERCTL and MEMBERD. The agents' setting names the store, and each test has a lease
    `db` of its own."""

    def setUp(self):
        memberctl, memberd = sys.argv[1:3]
        stack = contextlib.ExitStack()
        self.addCleanup(stack.close)
        self.root = stack.enter_context(agent_folder())
        *ports, store_port = free_ports(4)
        self.etcd = FakeEtcd(store_port)
        stack.callback(self.etcd.close)
        self.free_lease("db")
        self.ash, self.birch, self.cedar = self.nodes = [
            Node(
                name,
                f"{self.root}/{name}",
                [
                    *agent_command(memberd, self.root, name, port, ports[0]),
                    *("--data-dir", f"{self.root}/{name}-data", "--config", f"{self.root}/{name}.toml"),
                ],
                memberctl,
            )
            for name, port in zip(("ash", "birch", "cedar"), ports, strict=True)
        ]
        for node in self.nodes:
            self.config(node).write_text(f'store = "{self.etcd.address}"\n')
            stack.enter_context(node)
            stack.callback(node.end_programs)
        wait_until(lambda: all(len(node.ask("members")) == 3 for node in self.nodes), "the cluster is whole")

    def config(self, node):
        return pathlib.Path(self.root, f"{node.name}.toml")

    def free_lease(self, name):
        """Makes the first use of a name as quick as later ones."""
        self.etcd.put(f"memberd/failover/{name}/count", "1")
        self.etcd.put(f"memberd/failover/{name}/slot/000", "free x")

    def service(self, node):
        """The status of `db`."""
        return next((one for one in node.ask()["services"] if one["service"] == "db"), {})

    def hold(self, node, script="exec sleep 600"):
        node.run_under_agent("--service", "db", "--active", "1", "--", "sh", "-c", script)
        wait_until(lambda: self.cedar.states("db") == {node.name: "ready"}, f"db runs on {node.name}")

    def stand_by(self, node, script="exec sleep 600", service="db"):
        node.run_under_agent("--service", service, "--active", "1", "--", "sh", "-c", script)
        wait_until(lambda: node.name in self.service(self.cedar).get("waits", ()), f"{node.name} is a standby")

    @contextlib.contextmanager
    def silent(self, node):
        node.agent.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            node.agent.send_signal(signal.SIGCONT)

    def expect(self, done, code, text=""):
        """`done` is the result of Node.ctl()."""
        said = " ".join((done.stdout + done.stderr).split())
        self.assertEqual(done.returncode, code, said)
        self.assertIn(text, said)
        return said


def run_tests():
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    unittest.main(argv=[sys.argv[0], "-v", *sys.argv[3:]])
