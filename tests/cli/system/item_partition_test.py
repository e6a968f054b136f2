"""`memberctl run --each` in a network partition, after the loss of machines, and on a machine that boots alone.

item_partition_test.py MEMBERD MEMBERCTL [CLASS or TEST]...
"""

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
        own = self.items_of("cedar")
        self.cut("cedar")
        self.await_shared("ash", "birch", limit_s=18)  # before cedar shows its peers as dead
        self.await_fault(cedar, "its work items are stopped on cedar: it reaches 1 of 3 machines")
        self.assertLessEqual(self.replay()[1], set(own), "the smaller side has started no further item")

        running = self.replay()[0]
        self.journal.write_text("".join(f"begin {item} {' '.join(running[item])}\n" for item in self.items))
        self.heal("cedar")
        self.await_shared(*NAMES, limit_s=60)
        self.expect_no_overlap()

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
        self.await_fault(nodes[2], "its work items are stopped on cedar: it reaches 1 of 16 machines")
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

    def test_deaths_that_are_days_apart_stop_no_item(self):
        (ash, birch, cedar), clock = self.share_with_a_clock()
        cedar.agent.kill()
        self.await_shared("ash", "birch")
        clock.jump(4 * 86400)
        self.await_cluster([ash, birch])
        birch.agent.kill()
        wait_until(lambda: self.items_of("ash") == sorted(self.items), "one of two machines runs all items")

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
        self.await_fault(ash, "it reaches 1 of 3 machines")

    def test_the_last_machine_runs_all_items_once_a_lost_one_is_forgotten(self):
        (ash, _, _), _ = self.share_among(NAMES)
        self.cut("birch")
        self.cut("cedar")
        wait_until(lambda: not self.items_of("ash"), "ash stops its items", 60)
        self.await_fault(ash, "run `memberctl forget birch`")
        self.assertEqual(ash.ctl("forget", "birch").returncode, 0)
        wait_until(lambda: self.items_of("ash") == sorted(self.items), "one of two machines runs all items")

    def test_an_orderly_stop_lowers_the_total_and_equal_halves_both_go_on(self):
        _, runners = self.share_among(NAMES)
        runners[2].terminate()
        self.await_shared("ash", "birch")
        runners[2].wait(30)
        time.sleep(1)  # for the gossip
        self.cut("ash")
        wait_until(lambda: self.items_of("ash") == self.items_of("birch") == sorted(self.items), "both run all", 60)
        self.heal("ash")
        self.await_shared("ash", "birch", limit_s=60)

    def test_with_may_overlap_the_smaller_side_runs_all_items(self):
        self.share_among(NAMES, "--may-overlap")
        self.cut("cedar")
        wait_until(lambda: self.items_of("cedar") == sorted(self.items), "cedar runs all items", 60)

    def test_a_machine_that_boots_without_its_network_starts_no_item(self):
        self.share_among(NAMES[:2])
        self.cut("cedar")
        self.share(cedar := self.boot("cedar"))
        self.await_fault(cedar, "its work items wait on cedar: a seed is silent")
        time.sleep(3)
        self.assertEqual(self.items_of("cedar"), [])
        self.heal("cedar")
        self.await_shared(*NAMES, limit_s=60)
        self.expect_no_overlap()


if __name__ == "__main__":
    enter_own_world()
    unittest.main(argv=sys.argv[:1] + sys.argv[3:])
