"""The example subscribers of the manual print a death and exactly the keys that it moves, also after a restart of
their agent. The example follow.py keeps a complete copy, also of tags, which the agent's history leaves out.

subscribers_test.py MEMBERD MEMBERCTL PROGRAM [--alone]

PROGRAM is the page's program in C++ or Go, compiled. With --alone, it is only compared with Python's.
"""

import contextlib
import json
import os
import pathlib
import re
import signal
import sys
import tempfile

from tests.support import LIBRARY, SOURCES
from tests.support.agents import Node, agent_command, free_ports
from tests.support.commands import expect
from tests.support.instances import serve, start
from tests.support.service_events import request_change
from tests.support.waits import wait_until

MEMBERD, MEMBERCTL, PROGRAM = sys.argv[1:4]
IS_ALONE = "--alone" in sys.argv
KEYS = [f"user:{number}" for number in range(30)]
NAMES = "ash", "birch", "cedar", "elm"
LIMIT_S = 90
# Runs follow.py, and prints its whole copy after each of its reports.
FOLLOW = """
import builtins, json, sys
sys.argv.pop(0)
names = {"print": lambda *_, **__: builtins.print(json.dumps(names["view"]), flush=True)}
exec(open(sys.argv[0]).read(), names)
"""


def first_program(page, language):
    return re.search(rf"(?s)```{language}\n(.*?)```", (SOURCES / page).read_text())[1]


class Subscriber:
    def __init__(self, stack, node, command):
        self.command, self.read_count = command, 0
        self.output = stack.enter_context(tempfile.NamedTemporaryFile("a"))
        environment = {"MEMBERD_RUNTIME_DIR": node.runtime_dir, "PYTHONPATH": str(LIBRARY)}
        start(stack, *command, stdout=self.output, env={**os.environ, **environment})

    def lines(self):
        """The complete lines since the last skip()."""
        return pathlib.Path(self.output.name).read_text().split("\n")[self.read_count : -1]

    def lasting_lines(self):
        """Without those that depend on when the program has started: updates, and suspicions with their ends."""
        return list(dict.fromkeys(line for line in self.lines() if not line.endswith((" updated", " suspect"))))

    def skip(self):
        self.read_count += len(self.lines())

    def expect(self, what, condition):
        wait_until(lambda: condition(self.lines()), lambda: f"{self.command} prints {what}: {self.lines()}", LIMIT_S)


def owners(node):
    return {entry["key"]: entry["owner"] for entry in node.ask("ring", "lookup", *KEYS)}


def expect_alive(node, names):
    def alive():
        return {member["name"] for member in node.ask("members") if member["state"] == "alive"}

    wait_until(lambda: alive() == set(names), lambda: f"{names} are alive: {alive()}", LIMIT_S)


def check_death(node, victim, subscribers):
    before = owners(node)
    victim.stop_agent(signal.SIGKILL)
    wait_until(lambda: victim.name not in owners(node).values(), "the victim's keys move", LIMIT_S)
    moves = {
        f"  {key} moves from {before[key]} to {owner}" for key, owner in owners(node).items() if owner != before[key]
    }
    expect(len(moves) > 3, f"the victim has owned some keys: {moves}")
    for subscriber in subscribers:
        subscriber.expect("the death", lambda lines: f"{victim.name} is dead" in lines)
        subscriber.expect(moves, lambda lines: moves <= set(lines))
    return moves


def check_subscribers(stack, nodes, commands):
    ash, _, cedar, elm = nodes
    subscribers = [Subscriber(stack, ash, command) for command in commands]
    for subscriber in subscribers:
        subscriber.expect("the members", lambda lines: {f"{name} is alive" for name in NAMES} <= set(lines))
    moves = check_death(ash, cedar, subscribers)
    outputs = [subscriber.lasting_lines() for subscriber in subscribers]
    expect(outputs[0] == outputs[1], f"the programs have the same output: {outputs}")
    for subscriber in subscribers:
        subscriber.expect("no other move", lambda lines: {line for line in lines if " moves " in line} == moves)
        subscriber.skip()

    ash.stop_agent(signal.SIGKILL)
    cedar.start_agent()
    ash.start_agent()
    expect_alive(ash, NAMES)
    for subscriber in subscribers:
        subscriber.expect("the member that came meanwhile", lambda lines: "cedar is alive" in lines)
    for subscriber in subscribers:
        subscriber.skip()
    check_death(ash, elm, subscribers)


def history_of_app(node):
    events = map(json.loads, node.ctl("events", "--since", "1h", "--type", "service", "--json").stdout.splitlines())
    return [event["change"] for event in events if event["instance"]["service"] == "app"]


def check_follow_example(stack, ash, birch):
    command = [sys.executable, "-c", FOLLOW, SOURCES / "membership/examples/follow.py", ash.runtime_dir]
    follower = Subscriber(stack, ash, command)
    follower.expect("a snapshot", bool)

    def expect_instances(what, condition):
        follower.expect(what, lambda lines: condition(json.loads(lines[-1])["birch"]["services"]))

    instance = serve(stack, birch, "web")
    expect_instances("a new instance", lambda instances: [one["name"] for one in instances] == [instance.name])
    instance.kill()
    expect_instances("its end", lambda instances: not instances)

    for load in "123":
        request_change(birch.runtime_dir, op="serve", service="app", number=1, tags={"load": load})
        expect_instances("each tag", lambda instances: [one["tags"] for one in instances] == [{"load": load}])
    request_change(birch.runtime_dir, op="stop", service="app", number=1)
    expect_instances("its end", lambda instances: not instances)
    for node in ash, birch:
        wait_until(lambda: "ended" in history_of_app(node), "the history has the end", LIMIT_S)
        expect(history_of_app(node) == ["started", "ended"], f"it has no change of tags: {history_of_app(node)}")

    keeper = "import memberd, time; keeping = memberd.connect().keep('kv', 0); time.sleep(600)"
    Subscriber(stack, birch, [sys.executable, "-B", "-c", keeper])
    expect_instances("the handoff's last step", lambda instances: instances and instances[0]["keys"]["step"] % 4 == 3)


def main():
    python = first_program("docs/FIRST_SUBSCRIBER.md", "python")
    example = (SOURCES / "membership/examples/subscribe.py").read_text()
    expect(example.endswith(python), "the tutorial shows subscribe.py as it is")
    with tempfile.TemporaryDirectory(prefix="memberd-test-") as root, contextlib.ExitStack() as stack:
        commands = [[PROGRAM], [sys.executable, "-Bu", "-c", python]]
        ports = free_ports(len(NAMES))
        nodes = [
            stack.enter_context(
                Node(name, f"{root}/{name}", agent_command(MEMBERD, root, name, port, ports[1]), MEMBERCTL)
            )
            for name, port in zip(NAMES, ports)
        ]
        for node in nodes:
            expect_alive(node, NAMES)
        check_subscribers(stack, nodes, commands)
        if not IS_ALONE:
            check_follow_example(stack, *nodes[:2])


main()
