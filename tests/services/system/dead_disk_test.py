"""A health check writes to a frozen file system, so its process can't be killed.

    dead_disk_test.py BIN [CHECK]...

Needs root, iproute2, nftables, e2fsprogs and loop devices.
"""

import contextlib
import pathlib
import time

from tests.status.system.small_site import run_checks
from tests.support.commands import must

ITSELF_WRITES = "exec touch {disk}/probe"
CHILD_WRITES = "timeout 60 touch {disk}/probe; exit $?"  # The shell dies, and `touch` has another process group.


def own_disk(site):
    image, disk = site.folder / "image", site.folder / "db"
    disk.mkdir()
    must("truncate", "-s", "16M", image)
    must("mkfs.ext4", "-q", image)
    must("mount", "-o", "loop", image, disk)
    site.stack.callback(must, "umount", "--lazy", disk)
    return disk


@contextlib.contextmanager
def frozen(disk):
    must("fsfreeze", "--freeze", disk)
    try:
        yield
    finally:
        must("fsfreeze", "--unfreeze", disk)


def processes_that_name(disk):
    found = []
    for folder in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            is_blocked = (folder / "stat").read_text().rpartition(") ")[2].startswith("D")
            if is_blocked and str(disk).encode() in (folder / "cmdline").read_bytes():
                found.append(folder.name)
    return found


def expect_failure_until_the_thaw(ash, birch, disk):
    birch.expect("", "db ash exit 0")
    with frozen(disk):
        frozen_at = time.monotonic()
        birch.expect("", "No member serves db", "no result within 1000 ms", "survived SIGKILL", "exit 2")
        time.sleep(6)  # Three further runs are due.
        stuck = processes_that_name(disk)
        assert 1 <= len(stuck) <= 1 + (time.monotonic() - frozen_at + 1) // 60, stuck
        ash.expect("checks db", "failed", "no result within 1000 ms, and process", *stuck)
    birch.expect("", "db ash exit 0")
    ash.expect("checks db", "passed")


def with_service_file(site, command):
    disk = own_disk(site)
    ash, birch = site.boot(2)
    check = f'{{command = "{command.format(disk=disk)}", every = "1s"}}'
    (ash.files / "db.toml").write_text(f'service = "db"\ncheck = {check}\n')
    ash.reload()
    expect_failure_until_the_thaw(ash, birch, disk)


def with_supervisor(site, command):
    disk = own_disk(site)
    ash, birch = site.boot(2)
    ash.run_under_agent("--service", "db", "--check", command.format(disk=disk), "--every", "1s", "--", "sleep", "900")
    expect_failure_until_the_thaw(ash, birch, disk)


def check_a_service_file(site):
    with_service_file(site, ITSELF_WRITES)


def check_a_service_file_whose_check_has_a_child(site):
    with_service_file(site, CHILD_WRITES)


def check_memberctl_run(site):
    with_supervisor(site, ITSELF_WRITES)


def check_memberctl_run_whose_check_has_a_child(site):
    with_supervisor(site, CHILD_WRITES)


if __name__ == "__main__":
    run_checks(globals())
