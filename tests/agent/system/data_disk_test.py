"""An agent whose data disk is full or read-only works on, says so, and forgets nothing that was saved.

    data_disk_test.py MEMBERD MEMBERCTL

Needs root.
"""

import os
import pathlib
import subprocess
import sys
import tempfile

from tests.support.agents import free_ports, start_agent
from tests.support.commands import expect
from tests.support.machines import enter_own_world
from tests.support.waits import wait_until

MEMBERD, MEMBERCTL = sys.argv[1:]
SKIPPED = 77


def check(root: str, port: int) -> None:
    disk = pathlib.Path(root) / "disk"

    def start() -> subprocess.Popen[str]:
        return start_agent(MEMBERD, root, "ash", port, port, options=("--data-dir", str(disk)))

    def ask(*words: str) -> str:
        command = [MEMBERCTL, "--runtime-dir", f"{root}/ash", *words]
        done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
        return " ".join(done.stdout.split())

    disk.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=64k", "tmpfs", disk], check=True)
    agent = start()
    ask("tags", "set", "role=db")
    filler = disk / "filler"
    try:
        filler.write_bytes(bytes(2**20))
    except OSError:
        pass
    expect("not saved" in ask("tags", "set", "colour=red"), "a change isn't saved on a full disk")
    for command in ("info", "members"):
        expect("ash can't save its state" in ask(command), f"memberctl {command} shows that the disk is full")
    filler.unlink()
    wait_until(lambda: "can't save" not in ask("info"), "the problem ends when there is room again", pause_s=0.2)
    agent.kill()
    agent.wait()

    subprocess.run(["mount", "-o", "remount,ro", disk], check=True)
    agent = start()
    said = ask("info")
    expect("colour=red" in said and "role=db" in said, "with a read-only disk, the agent starts with what was saved")
    expect("Read-only file system" in said, f"it says that the disk is read-only: {said}")
    agent.kill()
    agent.wait()


def main() -> None:
    if os.geteuid() != 0:
        print("Needs root.")
        sys.exit(SKIPPED)
    enter_own_world()
    with tempfile.TemporaryDirectory(prefix="memberd-test-") as root:
        try:
            check(root, free_ports(1)[0])
        finally:
            subprocess.run(["umount", "--lazy", f"{root}/disk"], check=False)


if __name__ == "__main__":
    main()
