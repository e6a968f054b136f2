"""Runs the program of MEMBER.md and the driven one of CPP.md as people do: against a cluster that was made as
README.md says, and several on one machine.

member_page_test.py MEMBERD MEMBERCTL FIRST DRIVEN      (the compiled programs)
"""

import os
import re
import subprocess
import sys
import tempfile

from tests.support import SOURCES
from tests.support.agents import free_ports, launch_agent
from tests.support.commands import expect

import memberd

MEMBERD, MEMBERCTL, FIRST, DRIVEN = sys.argv[1:]

PATIENCE_S = 60


def start_cluster(root, port):
    """Does what README.md says, but in a folder of its own, and on loopback."""
    setup = re.search(r"^memberctl (setup --cluster prod) ", (SOURCES / "README.md").read_text(), re.MULTILINE)
    expect(setup, "README.md says how to make a cluster")
    # Without --bind, setup refuses a machine that has no network.
    said = subprocess.run(
        [MEMBERCTL, *setup[1].split(), "--dir", f"{root}/etc", "--bind", "0.0.0.0"],
        capture_output=True,
        text=True,
        check=True,
    ).stdout
    command = re.search("memberd (--config .*)", said)[1].split()
    return launch_agent(
        [
            MEMBERD,
            *command,
            "--bind",
            f"127.0.0.1:{port}",
            "--http",
            f"127.0.0.1:{free_ports(1)[0]}",
            "--name",
            "store-1",
            "--runtime-dir",
            f"{root}/run",
        ]
    )


def run_first(root, port, keys):
    environment = {**os.environ, "SEED": f"127.0.0.1:{port}", "KEYS": keys}
    done = subprocess.run([FIRST], env=environment, capture_output=True, text=True, timeout=PATIENCE_S)
    return done.returncode, done.stdout + done.stderr


def check_first(root, port):
    code, said = run_first(root, port, f"{root}/etc/keys")
    expect((code, said) == (0, "user:4711 is kept by me\n"), f"the first program is a member: {code} {said}")
    # The other instance has nearly all keys. Who is alone doesn't know of it.
    with memberd.connect(f"{root}/run") as cluster:
        other = cluster.serve("cache", 7001, weight=100, listens="127.0.0.1:7001")
        for _ in range(5):
            code, said = run_first(root, port, f"{root}/etc/keys")
            expect(
                (code, said) == (0, "user:4711 is kept by 127.0.0.1:7001\n"), f"it knows who has the key: {code} {said}"
            )
        expect("ash" in cluster.members(), "the agent has seen it")
        other.stop()

    code, said = run_first(root, port, "")
    expect(code != 0 and "kept by" not in said, f"without keys, it doesn't go on alone: {code} {said}")
    expect("needs the cluster's keys" in said, f"and says what it lacks: {said}")


def check_driven():
    """Two of them, at the same time, with the same name: they have no seeds, so they are two clusters."""
    programs = [
        subprocess.Popen(["setpriv", "--pdeathsig", "KILL", DRIVEN], stdout=subprocess.PIPE, text=True)
        for _ in range(2)
    ]
    try:
        for program in programs:
            said = program.stdout.readline()
            expect(said == "ash/cache/1 runs\n", f"the loop of a program drives its member: {said}")
    finally:
        for program in programs:
            program.kill()
            program.wait()


def main():
    with tempfile.TemporaryDirectory(prefix="memberd-test-") as root:
        port = free_ports(1)[0]
        agent = start_cluster(root, port)
        try:
            check_first(root, port)
            check_driven()
        finally:
            agent.kill()
            agent.wait()


if __name__ == "__main__":
    main()
