"""Block devices for test machines. Each machine has its own loop device, and so its own cache, as with iSCSI."""

import os
import pathlib
import unittest
from typing import Any

from tests.support.commands import must


def attach(test: type[unittest.TestCase], machine: Any, name: str, image_name: str, size: str = "8M") -> pathlib.Path:
    """Gives the machine /dev/NAME until the test's class ends. Returns the ext4 image, which is made if it is new."""
    image: pathlib.Path = machine.root.parent.parent / f"{image_name}.image"
    if not image.exists():
        must("mkfs.ext4", "-q", image, size)
    device = must("losetup", "--find", "--show", image).strip()
    test.addClassCleanup(os.close, os.open(device, os.O_RDONLY))
    must("losetup", "--detach", device)  # It goes with its last user.
    number = os.stat(device).st_rdev
    machine.must("mknod", f"/dev/{name}", "b", str(os.major(number)), str(os.minor(number)))
    return image


def is_mounted(machine: Any, name: str) -> bool:
    """Whether /srv/NAME is a mount point."""
    return f" /srv/{name} " in pathlib.Path(f"/proc/{machine.init}/mountinfo").read_text(encoding="utf-8")
