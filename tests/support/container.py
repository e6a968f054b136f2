"""Runs a command in a Debian's root folder as `docker run --network none --memory SIZE` would. Needs root.

The command has loopback only, Docker's default capabilities, and a process 1 that reaps no orphans. It can't make a
user namespace, because the kernel refuses that in a chroot.
"""

import contextlib
import pathlib
import re
import tempfile

from tests.support.packages import inside

CAPABILITIES = """chown dac_override fsetid fowner mknod net_raw setgid setuid setfcap setpcap net_bind_service
    sys_chroot kill audit_write""".split()
IS_VERSION_1 = pathlib.Path("/sys/fs/cgroup/memory").is_dir()
HIERARCHY = "/sys/fs/cgroup/memory" if IS_VERSION_1 else "/sys/fs/cgroup"
ENTER_GROUP = 'echo $$ >"$0/cgroup.procs"; ip link set lo up; exec "$@"'
# A container sees its own control group as the top of the hierarchy, and can't change it.
MOUNT_SYS = f"""mount --bind "$0" /mnt; mount -t sysfs -o ro none /sys; mount -t tmpfs none /sys/fs/cgroup
    mkdir -p {HIERARCHY}; mount --bind -o ro /mnt {HIERARCHY}; umount /mnt; exec "$@" """


@contextlib.contextmanager
def memory_group(limit_bytes):
    """Yields the folder of a new control group, which doesn't swap."""
    if IS_VERSION_1:
        parent = re.findall(":memory:(.*)", pathlib.Path("/proc/self/cgroup").read_text())[0]
        limit, swap = "memory.limit_in_bytes", "memory.swappiness"
    else:  # In version 2, a group that has processes can't limit the memory of a child.
        parent, limit, swap = "", "memory.max", "memory.swap.max"
    group = pathlib.Path(tempfile.mkdtemp(prefix="memberd-test-", dir=HIERARCHY + parent))
    try:
        group.chmod(0o755)
        (group / limit).write_text(str(limit_bytes))
        (group / swap).write_text("0")
        yield group
    finally:
        group.rmdir()


def in_container(root, group, user_id, script, **variables):
    """The words that run a shell script as this user."""
    limits = f"--bounding-set=-all,+{',+'.join(CAPABILITIES)}", f"--reuid={user_id}", f"--regid={user_id}"
    process_1 = "timeout", "3h"  # It waits for its own child alone.
    command = ["sh", "-ec", MOUNT_SYS, group, *process_1, "setpriv", *limits, "--clear-groups", "sh", "-ec", script]
    return ["unshare", "--net", "sh", "-ec", ENTER_GROUP, group, *inside(root, command, [group], **variables)]
