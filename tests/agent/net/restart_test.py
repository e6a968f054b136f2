"""What an agent knows after an announced restart, and what a newcomer takes for the whole member list.

restart_test.py MEMBERD MEMBERCTL [TEST]...
"""

import contextlib
import json
import pathlib
import re
import signal
import sys
import unittest

from tests.support.agents import Node, NodeWithFiles, agent_command, agent_folder, free_ports, remove_agent_folder
from tests.support.instances import serve
from tests.support.queries import ask_http
from tests.support.waits import wait_until

MEMBERD, MEMBERCTL = sys.argv.pop(1), sys.argv.pop(1)


class Machine(NodeWithFiles):
    def __init__(self, root, name, seed=None):
        super().__init__(name, root / name, MEMBERD, MEMBERCTL)
        self.port, http = free_ports(2)
        self.http, self.table = ("127.0.0.1", http), self.runtime_dir / "table"
        settings = f'data_dir = "{self.folder}/data"\nhttp = "127.0.0.1:{http}"\nrestart_grace = 120\nprofile = "wan"\n'
        self.configure("prod", self.port, (seed or self).port, settings)
        (self.files / "web.toml").write_text('service = "web"\ncheck = {command = "true"}\n')

    def stop(self, number=signal.SIGUSR1):
        self.stop_agent(number)
        self.agent.stdout.close()

    def get(self, path):
        return json.loads(ask_http(self.http, path)[1])

    def owners(self):
        """The members on the ring, and those with a ready instance."""
        live = [each for each in self.get("/v1/members") if each["state"] in ("alive", "suspect")]
        serving = [each for each in live if [one["state"] for one in each["services"]] == ["ready"]]
        return [each["name"] for each in live], [each["name"] for each in serving]


class Restart(unittest.TestCase):
    def cluster(self, *names):
        self.root = pathlib.Path(self.enterContext(agent_folder()))
        machines = [self.enterContext(Machine(self.root, names[0]))]
        machines += [self.enterContext(Machine(self.root, name, machines[0])) for name in names[1:]]
        self.all = list(names), list(names)
        wait_until(lambda: all(each.owners() == self.all for each in machines), "all instances run")
        return machines

    def keeps_owners_until(self, uptime_s, *machines):
        def is_over():
            self.assertEqual([each.owners() for each in machines], [self.all] * len(machines))
            return machines[-1].get("/v1/info")["uptime_s"] > uptime_s

        wait_until(is_over)

    def test_a_restart_of_all_agents_changes_no_owner(self):
        """The first two to stop never hear that the last one restarts too."""
        ash, birch, cedar = self.cluster("ash", "birch", "cedar")
        for each in ash, birch, cedar:
            each.stop()

        ash.start_agent()
        self.keeps_owners_until(0, ash)
        birch.start_agent()
        self.keeps_owners_until(6, ash, birch)
        cedar.start_agent()
        self.keeps_owners_until(6, ash, birch, cedar)

    def test_the_table_is_private_used_once_and_no_contact_with_a_peer(self):
        ash, birch = self.cluster("ash", "birch")
        ash.stop()
        birch.stop()
        self.assertEqual(birch.table.stat().st_mode & 0o777, 0o600)

        birch.start_agent()
        self.assertFalse(birch.table.exists())
        self.keeps_owners_until(3, birch)
        self.assertEqual(birch.get("/v1/info")["problem_kind"], "alone")
        wait_until(lambda: birch.get("/v1/info")["initial_sync"] != "restored")
        info = birch.get("/v1/info")
        self.assertEqual((info["joined"], info["initial_sync"], info["problem_kind"]), (False, "overdue", "alone"))
        self.assertEqual(ask_http(birch.http, "/readyz")[0], 503)
        self.assertEqual(ask_http(birch.http, "/readyz?service=web")[0], 200)
        self.assertEqual(birch.ctl("join", f"127.0.0.1:{ash.port}").returncode, 1)

        ash.start_agent()
        wait_until(lambda: ask_http(birch.http, "/readyz")[0] == 200)
        birch.stop(signal.SIGTERM)
        self.assertFalse(birch.table.exists(), "an agent that leaves hands nothing over")

    def test_an_agent_starts_without_a_table_that_it_cannot_use(self):
        _, birch = self.cluster("ash", "birch")
        for harm, reason in [
            (lambda: birch.table.write_bytes(birch.table.read_bytes().replace(b"ash", b"elm")), "it is damaged"),
            (lambda: remove_agent_folder(birch.folder / "data"), "it is from another data directory"),
        ]:
            birch.stop()
            harm()
            birch.start_agent()
            wait_until(lambda reason=reason: reason in birch.log.read_text() and birch.owners() == self.all, reason)

        (birch.runtime_dir / "table.new").mkdir()
        birch.stop()
        self.assertEqual(birch.agent.returncode, 0)
        self.assertIn("the next run starts without the member table", birch.log.read_text())

    def test_a_restart_sends_no_request_to_an_instance_that_is_still_starting(self):
        _, birch = self.cluster("ash", "birch")
        (birch.files / "web.toml").unlink()
        birch.reload()
        wait_until(lambda: birch.states("web") == {"ash": "ready"})
        with contextlib.ExitStack() as stack:
            serve(stack, birch, "web", port=free_ports(1)[0])
            wait_until(lambda: birch.states("web").get("birch") == "unhealthy")
            birch.stop()
            birch.start_agent()
            birch.stop()

        self.assertEqual(set(re.findall(r"(\w+), it is starting", birch.log.read_text())), {"unhealthy"})

    def test_a_cordon_returns_to_an_agent_that_has_lost_it(self):
        """ash has issued the cordon, and is also the first to announce those of other members."""
        ash, birch, _ = self.cluster("ash", "birch", "cedar")

        def has_cordon(machine):
            return [each["name"] for each in machine.get("/v1/members") if each["weight"] == 0] == ["cedar"]

        self.assertEqual(ash.ctl("maintenance", "on", "--member", "cedar", "--for", "1h").returncode, 0)
        wait_until(lambda: has_cordon(birch))
        ash.stop()
        remove_agent_folder(ash.folder / "data")
        ash.start_agent()
        wait_until(lambda: has_cordon(ash), "ash knows the cordon again", 60)

    def test_a_seed_that_is_starting_too_does_not_end_the_initial_sync(self):
        ash, birch = self.cluster("ash", "birch")
        ash.agent.send_signal(signal.SIGSTOP)
        birch.stop(signal.SIGKILL)
        birch.start_agent()
        cedar = self.enterContext(Machine(self.root, "cedar", birch))

        def has_waited():
            is_ready, info = ask_http(cedar.http, "/readyz")[0] == 200, cedar.get("/v1/info")
            self.assertIn(info["initial_sync"], ["overdue"] if is_ready else ["pending", "overdue"])
            return info["joined"] and info["initial_sync"] == "overdue"

        wait_until(has_waited)
        self.assertNotEqual(birch.get("/v1/info")["initial_sync"], "done")

        ash.agent.send_signal(signal.SIGCONT)
        wait_until(lambda: cedar.get("/v1/info")["initial_sync"] == "done")
        self.assertIn("ash", cedar.owners()[1])

    def test_newcomers_close_their_connections_to_the_seed_unless_they_ping_it(self):
        root, (seed_port, *ports) = self.enterContext(agent_folder()), free_ports(32)
        for port in seed_port, *ports:
            self.enterContext(Node(f"m{port}", None, agent_command(MEMBERD, root, f"m{port}", port, seed_port)))
        seed = Node("seed", f"{root}/m{seed_port}", None, MEMBERCTL)
        wait_until(lambda: len(seed.ask("members")) == 1 + len(ports))

        def connection_count():
            rows = [line.split() for line in pathlib.Path("/proc/net/tcp").read_text().splitlines()]
            return sum(row[1] == f"0100007F:{seed_port:04X}" and row[3] == "01" for row in rows)

        wait_until(lambda: 0 < connection_count() < len(ports))  # An idle connection would last 60 s.


if __name__ == "__main__":
    unittest.main()
