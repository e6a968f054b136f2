"""Tests the sockets that everybody may use, to ask and to follow, but not to change anything.

    read_only_sockets_test.py MEMBERD MEMBERCTL

As root, it also asks as a user who may use no other socket.
"""

import os
import subprocess
import sys
import tempfile

from tests.support import LIBRARY
from tests.support.agents import free_ports, start_agent
from tests.support.commands import expect

# Follows a service until an instance comes, and tries to offer one itself.
FOLLOWER = """
import memberd, sys
cluster = memberd.connect(sys.argv[1])
service = cluster.service("web")
print("follows", flush=True)
for change in service.changes():
    print(change.after.name, flush=True)
    break
try:
    cluster.serve("mine", 1)
except memberd.Error as error:
    print(error, flush=True)
"""


def run(command, user=()):
    return subprocess.run([*user, *command], capture_output=True, text=True, timeout=60, check=False)


def check(root, memberctl, directory, user=()):
    def ask(*words):
        return run([memberctl, "--runtime-dir", directory, *words], user)

    expect("a" in ask("members").stdout, "everybody may ask")
    for command in (["leave"], ["drain", "web"], ["ping", "a"]):
        done = ask(*command)
        expect(
            done.returncode != 0 and "may only ask" in done.stderr,
            f"nobody may {command[0]}: {done.stdout}{done.stderr}",
        )
    if user:
        refusal = ask("tags", "set", "a=b").stderr
        expect("only root" in refusal and "group" not in refusal, f"the group wouldn't help: {refusal}")

    follower = subprocess.Popen(
        [*user, sys.executable, "-c", FOLLOWER, directory],
        stdout=subprocess.PIPE,
        text=True,
        env={**os.environ, "PYTHONPATH": str(LIBRARY)},
    )
    expect(follower.stdout.readline() == "follows\n", "a reader can follow")
    import memberd

    with memberd.connect(f"{root}/a") as owner:
        owner.serve("web", 80)
        expect(follower.stdout.readline() == "a/web/1\n", "and hears of each change")
        refusal = follower.communicate(timeout=60)[0]
        expect("agent" in refusal, f"but can't offer a service: {refusal}")


def main():
    program, memberctl = sys.argv[1:]
    with tempfile.TemporaryDirectory(prefix="memberd-test-") as root:
        port = free_ports(1)[0]
        agent = start_agent(program, root, "a", port, port)
        try:
            check(root, memberctl, f"{root}/a/read")
            if os.geteuid() == 0:
                for directory in (root, f"{root}/a"):
                    os.chmod(directory, 0o755)
                check(root, memberctl, f"{root}/a", ("setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups"))
        finally:
            agent.kill()
            agent.wait()
    print("ok")


if __name__ == "__main__":
    main()
