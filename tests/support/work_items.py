"""Machines that share work items by `memberctl run --each`, and a journal of which machine runs which item."""

import collections
import contextlib
import pathlib
import unittest

from tests.support.agents import Node, agent_command, agent_folder, free_ports
from tests.support.waits import wait_until

# Its stop takes a second, and for as long as the file JOURNAL.holds.ITEM exists.
WORKER = """
item=$1 machine=$2 journal=$3
trap 'sleep 1; while [ -e "$journal.holds.$item" ]; do sleep 0.1; done; echo end $item $machine >>"$journal"; exit' TERM
echo begin $item $machine >>"$journal"
sleep 9999 & wait
"""


def descendants_of(pid):
    try:
        children = pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text(encoding="utf-8").split()
    except OSError:
        return []
    return [each for child in map(int, children) for each in (child, *descendants_of(child))]


class WorkItemsCase(unittest.TestCase):
    memberd = memberctl = ""

    def setUp(self):
        self.stack = contextlib.ExitStack()
        self.addCleanup(self.stack.close)
        self.root = pathlib.Path(self.stack.enter_context(agent_folder()))
        self.file, self.journal = self.root / "items", self.root / "journal"
        self.journal.touch()
        self.write_items(24)

    def write_items(self, count):
        self.items = [f"camera-{number}" for number in range(count)]
        self.file.write_text("\n".join(self.items))

    def add_node(self, name, command, memberctl=None):
        node = Node(name, f"{self.root}/{name}", command, memberctl or self.memberctl, self.root / f"{name}.log")
        return self.stack.enter_context(node)

    def start_agents(self, *names):
        ports = free_ports(len(names))
        commands = [agent_command(self.memberd, str(self.root), *pair, ports[0]) for pair in zip(names, ports)]
        nodes = [
            self.add_node(name, [*words, "--data-dir", f"{self.root}/{name}.data"])
            for name, words in zip(names, commands)
        ]
        self.await_cluster(nodes)
        return nodes

    def start_again(self, node):
        node.agent.stdout.close()
        node.start_agent()

    def await_cluster(self, nodes):
        def is_whole(node):
            return [member["state"] for member in node.ask("members")] == ["alive"] * len(nodes)

        wait_until(lambda: all(map(is_whole, nodes)), "a cluster")

    def share(self, node, *options, script=WORKER, name=None, wrapper=()):
        """Starts `memberctl run --each`. `name` stands for it in the journal."""
        command = *wrapper, "sh", "-c", script, "sh", "{}", name or node.name, self.journal
        with open(self.root / f"{node.name}.said", "a", encoding="utf-8") as said:
            words = "--service", "work", "--each", self.file, *options, "--", *command
            process = node.run_under_agent(*words, stderr=said)
        self.stack.callback(process.wait)
        self.stack.callback(process.kill)
        return process

    def said(self, node):
        return (self.root / f"{node.name}.said").read_text()

    def hold(self, item):
        """The item's process doesn't finish its stop until the returned file is removed."""
        (path := self.root / f"journal.holds.{item}").touch()
        return path

    def replay(self):
        """The machines that run each item now, and the items that have run twice."""
        running, twice = collections.defaultdict(set), set()
        for what, item, machine in map(str.split, self.journal.read_text().splitlines()):
            if what == "end":
                running[item].discard(machine)
            else:
                twice.update([item] if running[item] else [])
                running[item].add(machine)
        return running, twice

    def items_of(self, name):
        return sorted(item for item, names in self.replay()[0].items() if name in names)

    def await_shared(self, *names, but=(), limit_s=30):
        """Waits until each item runs once, and each of these machines has some."""

        def count():
            running = self.replay()[0]
            return collections.Counter(" ".join(running[item]) for item in self.items if item not in but)

        def explain():
            said = "".join(path.read_text()[-1500:] for path in sorted(self.root.glob("*.said")))
            return f"{names} share all items: {count()}\n{said}"

        wait_until(lambda: count().keys() == set(names), explain, limit_s)

    def expect_no_overlap(self):
        self.assertEqual(self.replay()[1], set(), "these items have run twice")

    def await_fault(self, node, words):
        wait_until(lambda: words in " ".join(node.ctl().stdout.split()), lambda: f"{words}: {node.ctl().stdout}")
        self.assertNotEqual(node.ctl().returncode, 0)
