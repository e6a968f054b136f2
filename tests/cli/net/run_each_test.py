"""`memberctl run --each`: each line of a file has one process, while machines die and return, agents restart and the
file changes.

    run_each_test.py MEMBERD MEMBERCTL [--machines N] [--lines N] [--kills N] [--within SECONDS]

With --kills, it only kills a `memberctl run`, N times. --within makes that a benchmark for an idle machine: WORKERS.md
says that the lines then run again within 2 s.
"""

import argparse
import collections
import contextlib
import json
import os
import pathlib
import random
import signal
import statistics
import subprocess
import tempfile
import time

from tests.support.agents import Node, agent_command, free_ports
from tests.support.commands import expect
from tests.support.waits import wait_until
from tests.support.work_items import descendants_of

PATIENCE_S = 30
NO_SHELL = "a b; kill $$ `kill $$` 'c' \"d\" {} \\"


class Recorder(Node):
    def __init__(self, options, root, name, port, seed):
        super().__init__(
            name, f"{root}/{name}", agent_command(options.memberd, root, name, port, seed), options.memberctl
        )
        self.root, self.lines, self.runner = root, pathlib.Path(root, f"{name}.txt"), None

    def start(self):
        if not self.agent:
            self.start_agent()
        self.runner = subprocess.Popen(
            [
                "setpriv",
                "--pdeathsig",
                "KILL",
                *self.ctl_command("run", "--each", self.lines),
                "--service",
                "recorder",
                "--",
                "env",
                "LINE={}",
                "sleep",
                "1000",
            ],
            stderr=open(f"{self.root}/{self.name}.log", "a", encoding="utf-8"),
        )

    def write(self, *lines):
        """As an editor does."""
        new = self.lines.with_suffix(".new")
        new.write_text("\r\n".join(["# all cameras", "", *lines, ""]), encoding="utf-8")
        new.rename(self.lines)

    def running(self):
        """The line of each process, by its id."""
        result = {}
        for pid in descendants_of(self.runner.pid) if self.runner else ():
            try:
                words = pathlib.Path(f"/proc/{pid}/environ").read_bytes().split(b"\0")
            except OSError:
                continue
            result.update({pid: word[5:].decode() for word in words if word.startswith(b"LINE=")})
        return result

    def die(self, with_agent=True):
        """Everything ends at the same moment, as by a power cut."""
        if self.runner:
            self.runner.send_signal(signal.SIGSTOP)
            for pid in descendants_of(self.runner.pid):
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
        processes = [process for process in (with_agent and self.agent, self.runner) if process]
        for process in processes:
            process.kill()
        for process in processes:
            process.wait()
        self.agent, self.runner = None if with_agent else self.agent, None


def count(machines):
    """How many processes each line has."""
    return collections.Counter(line for machine in machines for line in machine.running().values())


def wait_until_each_runs_once(machines, lines, what, may_double=True):
    """Returns how long that took."""
    begin = time.monotonic()
    expected = dict.fromkeys(lines, 1)

    def miscounted():
        found = count(machines)
        wrong = {line: found[line] for line in {*found, *lines} if found[line] != expected.get(line, 0)}
        expect(may_double or max(found.values(), default=0) < 2, f"{what}, and no line runs twice: {wrong}")
        return wrong

    wait_until(lambda: not miscounted(), lambda: f"{what}: {miscounted()}", PATIENCE_S)
    return time.monotonic() - begin


def test_deaths(machines, lines, kills):
    gaps = []
    for _ in range(kills or 1):
        victim = random.choice(machines)
        expect(victim.running(), f"{victim.name} has lines")
        victim.die(with_agent=not kills)
        gaps.append(wait_until_each_runs_once(machines, lines, f"others run what {victim.name} ran", may_double=False))
        victim.start()
        wait_until_all_share(machines, lines)
    print(
        f"{len(lines)} lines on {len(machines)} machines: after a death, "
        f"all ran again within {statistics.median(gaps):.2f} s (median), "
        f"{max(gaps):.2f} s (worst of {len(gaps)})"
    )
    return max(gaps)


def wait_until_all_share(machines, lines):
    wait_until(lambda: all(machine.running() for machine in machines), "each machine has lines", PATIENCE_S)
    wait_until_each_runs_once(machines, lines, "each line runs once")


def test_lookup(machines, lines):
    """Every machine says where each line runs."""
    found = subprocess.run(
        [*machines[0].ctl_command(), "--format", "json", "ring", "lookup", *lines, "--service", "recorder"],
        stdout=subprocess.PIPE,
        check=True,
    ).stdout
    owners = {answer["key"]: answer["owner"].split("/")[0] for answer in json.loads(found)}
    expect(
        owners == {line: machine.name for machine in machines for line in machine.running().values()},
        f"`ring lookup` is right: {owners}",
    )


def test_restart_of_agent(machine, machines, lines):
    before = machine.running()
    for number in (signal.SIGUSR1, signal.SIGKILL):
        machine.agent.send_signal(number)
        machine.agent.wait()
        time.sleep(0.3)
        expect(machine.running() == before, "without an agent, everything goes on")
        machine.start_agent()
        end_at = time.monotonic() + 3
        while time.monotonic() < end_at:
            expect(before.items() <= machine.running().items(), "when the agent is back, everything goes on")
            time.sleep(0.02)
        wait_until_each_runs_once(machines, lines, "after a restart of the agent, each line runs once")
        before = machine.running()


def test_file(machines, lines):
    first = machines[0]
    before = first.running()
    first.lines.unlink()
    time.sleep(2.5)
    expect(first.running() == before, "without the file, everything goes on")
    expect(
        "can't be read: No such file or directory, so what runs goes on"
        in pathlib.Path(first.root, "a.log").read_text(encoding="utf-8"),
        "it says that the file is missing",
    )
    for machine in machines:
        machine.write(*lines[1:], "new")
    wait_until_each_runs_once(machines, [*lines[1:], "new"], "the file has changed")
    expect(
        {pid: line for pid, line in before.items() if line != lines[0]}.items() <= first.running().items(),
        "lines that stay go on",
    )


def test_ends(machine, others, lines):
    """A process that ends starts again. When memberctl ends, all end, and others take over."""
    pid, line = next(iter(machine.running().items()))
    os.kill(pid, signal.SIGKILL)
    time.sleep(0.5)
    expect(line not in machine.running().values(), "there is a pause")
    wait_until_each_runs_once([machine, *others], lines, "a killed process starts again")
    pids = machine.running()
    machine.runner.terminate()
    expect(machine.runner.wait(PATIENCE_S) == -signal.SIGTERM, "memberctl ends")
    expect(not any(os.path.exists(f"/proc/{pid}") for pid in pids), "nothing is left behind")
    machine.runner = None
    wait_until_each_runs_once(others, lines, "others take over", may_double=False)


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("memberd")
    parser.add_argument("memberctl")
    parser.add_argument("--machines", type=int, default=3)
    parser.add_argument("--lines", type=int, default=30)
    parser.add_argument("--kills", type=int, default=0)
    parser.add_argument("--within", type=float, default=PATIENCE_S)
    options = parser.parse_args()
    lines = [f"camera {number}" for number in range(options.lines - 1)] + [NO_SHELL]
    with tempfile.TemporaryDirectory(prefix="memberd-each-") as root:
        ports = free_ports(options.machines)
        machines = [
            Recorder(options, root, name, port, ports[0] if port != ports[0] else ports[1])
            for name, port in zip("abcdefghij", ports)
        ]
        try:
            for machine in machines:
                machine.write(*lines)
                machine.start()
            wait_until_all_share(machines, lines)
            test_lookup(machines, lines)
            worst = test_deaths(machines, lines, options.kills)
            expect(worst < options.within, f"all lines run again within {options.within} s")
            if not options.kills:
                test_restart_of_agent(machines[0], machines, lines)
                test_file(machines, lines)
                test_ends(machines[1], [machines[0], machines[2]], [*lines[1:], "new"])
        finally:
            for machine in machines:
                machine.die()


if __name__ == "__main__":
    main()
