"""`memberctl run --each` in a network partition, after the loss of machines, and on a machine that boots alone.

item_partition_test.py MEMBERD MEMBERCTL [CLASS or TEST]...
"""

import signal
import sys
import time
import unittest

from tests.support.commands import must
from tests.support.fake_clock import FakeClock
from tests.support.machines import enter_own_world
from tests.support.namespaces import NetworkNamespace
from tests.support.waits import wait_until
from tests.support.work_items import WorkItemsCase

WorkItemsCase.memberd, WorkItemsCase.memberctl = sys.argv[1:3]
NAMES = "ash", "birch", "cedar"


class Partition(WorkItemsCase):
    def setUp(self):
        super().setUp()
        must("ip", "link", "add", "name", "switch", "up", "type", "bridge")
        self.stack.callback(must, "ip", "link", "delete", "switch")
        self.spaces = {}
        for number, name in enumerate(NAMES, 1):
            self.spaces[name] = NetworkNamespace(name, f"10.9.0.{number}", "switch")
            self.stack.callback(self.spaces[name].close)

    def boot(self, name, *options, host=None, port=7747, wrapper=()):
        host = host or name
        words = "--name", name, "--bind", f"10.9.0.{NAMES.index(host) + 1}:{port}", "--join", "10.9.0.1,10.9.0.2"
        folders = "--runtime-dir", self.root / name, "--data-dir", self.root / f"{name}.data"
        inside = self.spaces[host].inside
        node = self.add_node(name, [*inside, *wrapper, self.memberd, *words, *folders, *options, "--insecure"])
        outside = node.ctl_command
        node.ctl_command = lambda *words: [*inside, *outside(*words)]
        return node

    def share_among(self, names, *options):
        nodes = [self.boot(name) for name in names]
        self.await_cluster(nodes)
        runners = [self.share(node, *options) for node in nodes]
        self.await_shared(*names)
        return nodes, runners

    def cut(self, name):
        must("ip", "link", "set", "dev", name, "nomaster")

    def heal(self, name):
        must("ip", "link", "set", "dev", name, "master", "switch")

    def test_the_smaller_side_stops_its_items_and_returns_without_an_overlap(self):
        (_, _, cedar), _ = self.share_among(NAMES)
        self.cut("cedar")
        self.await_shared("ash", "birch")
        self.await_fault(cedar, "its work items are stopped on cedar")
        self.heal("cedar")
        self.await_shared(*NAMES, limit_s=60)
        self.expect_no_overlap()

    def test_the_loser_kills_an_item_that_does_not_stop_before_the_winner_starts_it(self):
        (_, _, cedar), _ = self.share_among(NAMES)
        slow = self.items_of("cedar")[0]
        self.hold(slow)
        self.cut("cedar")
        wait_until(lambda: len(self.replay()[0][slow]) == 2, "another machine starts the item", 40)
        self.assertIn(f"{slow}: another machine may start it, so it is killed", self.said(cedar))

    def test_a_restart_on_the_smaller_side_starts_no_item(self):
        (_, _, cedar), runners = self.share_among(NAMES)
        time.sleep(2)  # The agents save the voters once a second.
        self.cut("cedar")
        self.await_shared("ash", "birch")
        runners[2].kill()
        self.share(cedar)
        self.await_fault(cedar, "run memberctl forget ash birch")
        self.expect_no_overlap()

    def power_cycle(self, returning):
        nodes, runners = self.share_among(NAMES)
        time.sleep(2)  # The agents save the voters once a second.
        for node in nodes:
            node.agent.send_signal(signal.SIGSTOP)
        for runner in runners:
            runner.kill()
        for node in nodes:
            node.stop_agent(signal.SIGKILL)
        self.journal.write_text("")
        for node in nodes:
            if node.name in returning:
                node.start_agent()
                self.share(node)
        return nodes

    def test_two_of_three_machines_start_after_a_power_cycle(self):
        self.power_cycle(NAMES[1:])
        self.await_shared(*NAMES[1:], limit_s=60)

    def test_one_of_three_machines_waits_after_a_power_cycle(self):
        ash, _, _ = self.power_cycle(NAMES[:1])
        self.await_fault(ash, "run memberctl forget birch cedar")
        time.sleep(20)
        self.assertEqual(self.items_of("ash"), [])

    def test_a_machine_stops_its_items_although_it_suspects_few_members_of_a_large_cluster(self):
        self.write_items(200)
        nodes = [self.boot(name) for name in NAMES]
        nodes += [self.boot(f"oak{port}", host="ash", port=port) for port in range(8001, 8014)]
        self.await_cluster(nodes)
        for node in nodes:
            self.share(node)
        self.await_shared(*(node.name for node in nodes), limit_s=60)
        self.cut("cedar")
        wait_until(lambda: not self.items_of("cedar"), "cedar stops long before it is alone, after 40 s", 25)
        self.await_fault(nodes[2], "its work items are stopped on cedar: it doesn't reach")
        self.heal("cedar")
        self.await_shared(*(node.name for node in nodes), limit_s=60)

    def test_a_new_instance_runs_all_items_once_the_lost_ephemeral_machines_have_expired(self):
        nodes = [self.boot("ash"), *(self.boot(name, "--ephemeral", "5s") for name in NAMES[1:])]
        self.await_cluster(nodes)
        runners = [self.share(node) for node in nodes[1:]]
        self.await_shared(*NAMES[1:])
        for node, runner in zip(nodes[1:], runners):
            node.agent.kill()
            runner.kill()
        wait_until(
            lambda: all(nodes[0].member(name)["state"] == "dead" for name in NAMES[1:]), "ash has found the deaths"
        )
        self.share(nodes[0])
        wait_until(lambda: self.items_of("ash") == sorted(self.items), "ash runs all items", 60)

    def share_with_a_clock(self, idle_ports=()):
        clock = FakeClock(self.root)
        wrapper = "env", *(f"{name}={value}" for name, value in clock.env.items())
        nodes = [self.boot(name, wrapper=wrapper) for name in NAMES]
        idle = [self.boot(f"oak{port}", host="cedar", port=port, wrapper=wrapper) for port in idle_ports]
        self.await_cluster(nodes + idle)
        for node in nodes:
            self.share(node)
        self.await_shared(*NAMES)
        return nodes, clock

    def test_machines_that_die_one_by_one_stop_no_item(self):
        nodes, runners = self.share_among(NAMES)
        for count in 2, 1:
            nodes[count].agent.kill()
            self.await_shared(*NAMES[:count])
            runners[count].kill()
        self.expect_no_overlap()

    def test_the_smaller_side_of_a_service_waits_although_the_deaths_expire(self):
        (_, _, cedar), clock = self.share_with_a_clock(idle_ports=(8001, 8002))
        self.cut("cedar")
        self.await_shared("ash", "birch")
        wait_until(lambda: all(cedar.member(name)["state"] == "dead" for name in NAMES[:2]), "cedar finds the deaths")
        clock.jump(4 * 86400)
        wait_until(lambda: len(cedar.ask("members")) == 3, "the deaths expire")
        time.sleep(8)
        self.assertEqual(self.items_of("cedar"), [])

    def test_machines_that_leave_while_an_agent_waits_for_its_items_lower_the_total(self):
        (ash, *others), _ = self.share_among(NAMES)
        slow = self.items_of("ash")[0]
        hold = self.hold(slow)
        ash.agent.terminate()
        self.await_shared("birch", "cedar", but=[slow])
        for node in others:
            node.agent.terminate()
            node.agent.wait(60)
        hold.unlink()
        ash.agent.wait(30)
        self.start_again(ash)
        self.await_shared("ash")

    def test_a_machine_that_returns_while_an_agent_waits_for_its_items_still_counts(self):
        (ash, birch, _), _ = self.share_among(NAMES)
        slow = self.items_of("ash")[0]
        hold = self.hold(slow)
        ash.agent.terminate()
        self.await_shared("birch", "cedar", but=[slow])
        birch.agent.terminate()
        birch.agent.wait(60)
        self.start_again(birch)
        self.await_shared("birch", "cedar", but=[slow])
        hold.unlink()
        ash.agent.wait(30)
        self.cut("ash")
        self.start_again(ash)
        self.await_fault(ash, "run memberctl forget birch cedar")

    def test_the_last_machine_runs_all_items_once_a_lost_one_is_forgotten(self):
        (ash, _, _), _ = self.share_among(NAMES)
        self.cut("birch")
        self.cut("cedar")
        wait_until(lambda: not self.items_of("ash"), "ash stops its items", 60)
        self.await_fault(ash, "run memberctl forget birch cedar")
        self.assertEqual(ash.ctl("forget", "birch").returncode, 0)
        wait_until(lambda: self.items_of("ash") == sorted(self.items), "one of two machines runs all items", 40)

    def test_of_a_pair_only_the_lower_name_goes_on_as_the_status_has_said(self):
        (ash, _, _), runners = self.share_among(NAMES)
        self.assertNotIn("stops if", ash.ctl().stdout)
        runners[2].terminate()
        self.await_shared("ash", "birch")
        wait_until(lambda: "work stops if ash fails" in ash.ctl().stdout, "the status has a note")
        self.assertEqual(ash.ctl().returncode, 0)
        self.cut("ash")
        self.await_shared("ash", limit_s=45)
        self.heal("ash")
        self.await_shared("ash", "birch", limit_s=60)
        self.expect_no_overlap()

    def test_with_may_overlap_the_smaller_side_runs_all_items(self):
        self.share_among(NAMES, "--may-overlap")
        self.cut("cedar")
        wait_until(lambda: self.items_of("cedar") == sorted(self.items), "cedar runs all items", 60)

    def test_a_machine_that_boots_without_its_network_starts_no_item(self):
        self.share_among(NAMES[:2])
        self.cut("cedar")
        self.share(cedar := self.boot("cedar"))
        self.await_fault(cedar, "its work items wait on cedar: 2 seeds are silent")
        time.sleep(3)
        self.assertEqual(self.items_of("cedar"), [])
        self.heal("cedar")
        self.await_shared(*NAMES, limit_s=60)
        self.expect_no_overlap()


if __name__ == "__main__":
    enter_own_world()
    unittest.main(argv=sys.argv[:1] + sys.argv[3:])
