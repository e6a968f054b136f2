"""Follows docs/FIRST_SUBSCRIBER.md, with its programs in all three languages side by side.

first_subscriber_test.py BUILD_DIR GO_FOLDER
"""

import contextlib
import os
import pathlib
import signal
import subprocess
import sys
import tempfile

from tests.support import SOURCES
from tests.support.commands import expect
from tests.support.go_toolchain import Go
from tests.support.machines import enter_own_world, is_in_own_world
from tests.support.page_steps import blocks, steps
from tests.support.waits import wait_until

PAGE = "FIRST_SUBSCRIBER.md"
BUILD, GO_FOLDER = (pathlib.Path(path).resolve() for path in sys.argv[1:3])
LIMIT_S = 300


class Terminal:
    def __init__(self, stack, root, environment):
        self.root, self.output = root, stack.enter_context(tempfile.NamedTemporaryFile("a"))
        options = {"cwd": root, "env": environment, "text": True, "start_new_session": True}
        self.shell = subprocess.Popen(["bash", "-e"], stdin=subprocess.PIPE, stdout=self.output, **options)
        stack.enter_context(self.shell)
        stack.callback(os.killpg, self.shell.pid, signal.SIGKILL)

    def type(self, commands):
        print(commands.replace("/tmp/", f"{self.root}/"), file=self.shell.stdin, flush=True)

    def expect(self, shown):
        """Waits for these lines in their order. An overloaded agent may hear of a death without a suspicion."""
        wanted = [line for line in shown.splitlines() if line.strip() != "..." and not line.endswith(" suspect")]
        read = pathlib.Path(self.output.name).read_text

        def has_lines():
            lines = iter(read().splitlines())
            return all(line in lines for line in wanted)

        wait_until(has_lines, lambda: f"{wanted} in\n{read()}", LIMIT_S)


def follow(stack, root, environment):
    for name in "detector", "gossip", "membership":
        (root / name).symlink_to(SOURCES / name)
    (root / "build").mkdir()
    (root / "build/dev").symlink_to(BUILD)
    (root / "follow.cpp").write_text(blocks(PAGE, "cpp")[0])

    export, agents, python, cpp, go, lookup, kill, restart, stop = steps(PAGE)
    operator, *subscribers = (Terminal(stack, root, environment) for _ in range(4))
    operator.type(export.commands + agents.commands)
    operator.type("until [ $(memberctl members --format names | wc -l) = 3 ]; do sleep 1; done; echo joined")
    operator.expect("joined")
    for terminal, program in zip(subscribers, (python, cpp, go)):
        terminal.type(export.commands + program.commands)
    for terminal in subscribers:
        terminal.expect("ash is alive\nbirch is alive\ncedar is alive")
    operator.type(lookup.commands)
    operator.expect(lookup.output)
    for step in kill, restart:
        expect(" moves from " in step.output, "the page shows moves")
        operator.type(step.commands)
        for terminal in subscribers:
            terminal.expect(step.output)
    operator.type(stop.commands + "wait; echo stopped")
    operator.expect("stopped")


def main():
    go = Go(GO_FOLDER)
    if not is_in_own_world():
        go.install()
    enter_own_world()
    for language, example in ("python", "examples/subscribe.py"), ("go", "go/examples/members/main.go"):
        text = (SOURCES / "membership" / example).read_text()
        expect(text.endswith(blocks(PAGE, language)[0]), f"the page shows {example} as it is")
    with tempfile.TemporaryDirectory(prefix="memberd-follow-") as root, contextlib.ExitStack() as stack:
        settings = {"PYTHONUNBUFFERED": "1", "PYTHONDONTWRITEBYTECODE": "1", "TMPDIR": root}
        follow(stack, pathlib.Path(root), go.environment | settings)


main()
