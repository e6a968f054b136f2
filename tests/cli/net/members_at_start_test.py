"""What a new user reads: the whole quickstart, the README's commands on its cluster, and `memberctl members` at any
moment while five agents start.

quickstart_test.py QUICKSTART MEMBERD MEMBERCTL CPP_SUBSCRIBER
"""

import contextlib
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import time

from tests.support import SOURCES
from tests.support.agents import free_ports, spawn_agent
from tests.support.commands import expect
from tests.support.instances import start
from tests.support.page_steps import blocks
from tests.support.waits import wait_until

NAMES = ("ash", "birch", "cedar", "elm", "fir")
STARTS = 5
WHY = r"""cedar has been dead since \S+ \(.* s\)\.
  Cause   .*the process ended
  Agreed  . of . members
  Impact  .* % of the keys moved: .*
  Next    on 127\.0\.0\.1: systemctl status memberd; journalctl -u memberd

(\S+  .*\n){2,}"""


def contradiction(answer):
    """What the sentences above a table of members say against the table, or nothing."""
    sentences, _, table = answer.partition("\nNAME ")
    alive = len(re.findall(r"^\S+ +alive ", table, re.MULTILINE))
    well = re.search(r"All is well: (\d) member", sentences)
    if not sentences:
        return "nothing says how they are"
    if alive > 1 and re.search("knows no other|reaches no other", sentences):
        return f"{alive} members are alive, but the agent claims to know none"
    return f"{alive} are alive, but {well[1]} are well" if well and int(well[1]) != alive else ""


def watch_a_start(memberd, memberctl, root):
    """Starts five agents at once, and asks the first one for a second, and until all are well. Returns how often."""
    ports = free_ports(len(NAMES))
    seeds = [word for port in ports[:2] for word in ("--join", f"127.0.0.1:{port}")]
    agents = [
        spawn_agent(
            [
                memberd,
                "--name",
                name,
                "--cluster",
                root,
                "--bind",
                f"127.0.0.1:{port}",
                "--runtime-dir",
                f"{root}/{name}",
                *seeds,
            ]
        )
        for name, port in zip(NAMES, ports)
    ]
    try:
        begin, count = time.monotonic(), 0
        while time.monotonic() < begin + 20:
            asked = subprocess.run(
                [memberctl, "--runtime-dir", f"{root}/{NAMES[0]}", "members"], capture_output=True, text=True
            )
            if asked.returncode == 0:
                count += 1
                expect(not contradiction(asked.stdout), f"{contradiction(asked.stdout)}:\n{asked.stdout}")
                if asked.stdout.startswith("All is well: 5 members, no services.\n") and time.monotonic() > begin + 1:
                    return count
        sys.exit("FAILED: five agents find each other within 20 s")
    finally:
        for agent in agents:
            agent.kill()
            agent.wait()


def in_readme(command):
    """The command of the README that begins so, and the lines that the README shows below it."""
    found = re.search(rf"(?s)```\n\$ ({re.escape(command)}.*?)```", (SOURCES / "README.md").read_text())
    whole, *lines = found[1].splitlines()
    return whole, [line for line in lines if line != "..."]


def shapes(lines):
    """The different lines, without the names, paths and numbers that differ from run to run."""
    text = re.sub(rf"\b({'|'.join(NAMES)})(, \w+)*\b", "NAME", "\n".join(lines))
    return set(re.sub(r"(?m)^ +|/\S+|[\d.]+", "", text).splitlines())


def lasting(lines):
    """A subscriber's lines, without the suspicions and updates of a busy machine."""
    return list(dict.fromkeys(line for line in lines if not line.endswith((" suspect", " updated"))))


def follow_readme(type_in, printed, cpp_subscriber):
    """The four uses, in their order."""

    def expect_lines(read, lines):
        wait_until(lambda: shapes(lines) <= shapes(read().splitlines()), lambda: f"{lines} in\n{read()}", 120)

    def output_of(command):
        process, read = type_in(command)
        expect(process.wait(200) == 0, f"{command} works:\n{read()}")
        return read()

    def expect_of_subscribers(lines):
        for read in subscribers:
            wait_until(lambda: lasting(read().splitlines()) == lasting(lines), lambda: f"{lines} in\n{read()}", 120)

    command, lines = in_readme("memberd ")
    expect_lines(type_in(command)[1], lines)
    wait_until(lambda: "All is well: 6 members" in output_of(printed["ask"]), "gum is a member", 120)

    command, members = in_readme("membership/examples/subscribe.py")
    expect(command in printed["subscribe"], "the README has the subscriber of the quickstart")
    expect(blocks("../README.md", "cpp") == blocks("LIBRARIES.md", "cpp")[:1], "the README has the guide's C++")
    subscribers = [type_in(each)[1] for each in (printed["subscribe"], cpp_subscriber)]
    expect_of_subscribers(members)
    command, death = in_readme("kill ")
    output_of(command)
    expect_of_subscribers(members + death)

    command, lines = in_readme("memberctl why")
    for why in output_of(command), "\n".join(lines) + "\n":
        expect(re.match(WHY.replace("cedar", "gum"), why), f"why explains the death:\n{why}")
    command, lines = in_readme("memberctl forget")
    expect(output_of(command).splitlines() == lines, "gum is forgotten")

    command, lines = in_readme("chaos/peers")
    expect(f"{printed['kill one']} --yes".endswith(command), "the README has the command of the quickstart")
    trial = output_of(f"{printed['kill one']} --yes")
    expect_lines(lambda: trial, lines)
    for read in subscribers:
        wait_until(lambda: "cedar is dead" in read(), read, 120)


def check_kept_cluster(quickstart, memberctl, cpp_subscriber, root):
    """Follows the README on the cluster of --keep, with the commands that the quickstart prints."""
    environment = {**os.environ, "TMPDIR": root, "MEMBERCTL": memberctl, "PYTHONUNBUFFERED": "1"}
    environment["PYTHONDONTWRITEBYTECODE"] = "1"
    command = [quickstart, "--keep", "--bin", pathlib.Path(memberctl).parent]
    kept = subprocess.run(command, capture_output=True, text=True, env=environment)
    expect(kept.returncode == 0, f"--keep works:\n{kept.stdout}{kept.stderr}")
    printed = dict(re.findall(r"(?m)^ *([\w ]+): +(.*)$", kept.stdout.partition("The cluster keeps running")[2]))
    seed, port = re.search(r"ports (\d+)", kept.stdout)[1], free_ports(1)[0]
    with contextlib.ExitStack() as stack:
        stack.callback(subprocess.run, printed["Stop it"].replace("kill", "kill -KILL", 1), shell=True)

        def type_in(command):
            """Returns the process, and a function that reads its output so far."""
            output = stack.enter_context(tempfile.NamedTemporaryFile("a"))
            command = command.replace(":7751", f":{seed}").replace(":7760 --join", f":{port} --join")
            command = command.replace("/tmp/gum", f"{root}/gum").removesuffix("&")
            script = f"{printed['In a terminal']}; {'' if command.startswith('kill') else 'exec'} {command}"
            process = start(stack, "bash", "-c", script, stdout=output, stderr=output, cwd=SOURCES, env=environment)
            return process, lambda: pathlib.Path(output.name).read_text()

        follow_readme(type_in, printed, cpp_subscriber)


def main():
    quickstart, memberd, memberctl, cpp_subscriber = sys.argv[1:]
    count = 0
    for _ in range(STARTS):
        with tempfile.TemporaryDirectory(prefix="memberd-start-") as root:
            count += watch_a_start(memberd, memberctl, root)
    print(f"{count} answers during {STARTS} starts fit their tables")

    shown = subprocess.run([quickstart, "--bin", pathlib.Path(memberd).parent], capture_output=True, text=True)
    expect(shown.returncode == 0, f"the quickstart works:\n{shown.stdout}{shown.stderr}")
    tables = [part.partition("\n")[2] for part in shown.stdout.split("\n== ") if "\nNAME   STATE" in part]
    expect(len(tables) == 1, f"it shows the members:\n{shown.stdout}")
    expect(
        tables[0].startswith("All is well: 5 members, ") and not contradiction(tables[0]),
        f"the members are well:\n{tables[0]}",
    )
    subscriber = shown.stdout.partition("subscribe.py\n")[2].partition("\n\n")[0].splitlines()
    moves = [f"  user:{key} moves from cedar to {to}" for key, to in ((11, "ash"), (24, "fir"), (27, "birch"))]
    lines = [*(f"{name} is alive" for name in NAMES), "cedar is dead", *moves]
    expect(lasting(subscriber)[: len(lines)] == lines, f"its subscriber prints the death and its moves: {subscriber}")
    why = shown.stdout.partition("memberctl why cedar\n")[2]
    expect(re.fullmatch(WHY, why), f"it ends with the reason:\n{why}")

    with tempfile.TemporaryDirectory(prefix="memberd-kept-") as root:
        check_kept_cluster(quickstart, memberctl, cpp_subscriber, root)


main()
