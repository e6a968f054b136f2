"""`memberctl members` contradicts its own table at no moment while five agents start, as in the quickstart.

members_at_start_test.py MEMBERD MEMBERCTL
"""

import re
import subprocess
import sys
import tempfile
import time

from tests.support.agents import free_ports, spawn_agent
from tests.support.commands import expect

NAMES = ("ash", "birch", "cedar", "elm", "fir")
STARTS = 5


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


def main():
    memberd, memberctl = sys.argv[1:]
    count = 0
    for _ in range(STARTS):
        with tempfile.TemporaryDirectory(prefix="memberd-start-") as root:
            count += watch_a_start(memberd, memberctl, root)
    print(f"{count} answers during {STARTS} starts fit their tables")


main()
