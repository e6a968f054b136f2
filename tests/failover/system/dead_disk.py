#!/usr/bin/python3
"""A disk that hangs: a file on it can be opened, but no read returns. A process that reads it can't be killed
until this program ends.

    dead_disk.py FOLDER [PID]

With a process, the folder is that which it sees. Needs root and /dev/fuse.
"""

import ctypes
import os
import struct
import sys

LOOKUP, GET_ATTRIBUTES, OPEN, INIT, OPEN_FOLDER = 1, 3, 14, 26, 27
WITHOUT_ANSWER = (2, 15, 36, 42)  # forget, read, interrupt, forget several
ROOT, FILE = 1, 2
NO_SUCH_CALL = -38


def attributes(node):
    mode = 0o40755 if node == ROOT else 0o100644
    return struct.pack("<6Q10I", node, 4096, 8, 0, 0, 0, 0, 0, 0, mode, 1, 0, 0, 0, 4096, 0)


def answer(code, node):
    """What the kernel gets for a request, or None."""
    if code == INIT:
        return struct.pack("<4I2H2I2H8I", 7, 31, 0, 0, 8, 8, 65536, 1, 16, 0, *[0] * 8)
    if code == LOOKUP:
        return struct.pack("<4Q2I", FILE, 0, 9, 9, 0, 0) + attributes(FILE)
    if code == GET_ATTRIBUTES:
        return struct.pack("<Q2I", 9, 0, 0) + attributes(node)
    if code in (OPEN, OPEN_FOLDER):
        return struct.pack("<Q2I", 1, 0, 0)
    return None


def main(folder, pid=None):
    libc = ctypes.CDLL(None, use_errno=True)
    fuse = os.open("/dev/fuse", os.O_RDWR)
    if pid:
        with open(f"/proc/{pid}/ns/mnt", "rb") as mounts:
            if libc.setns(mounts.fileno(), 0):
                sys.exit(os.strerror(ctypes.get_errno()))
    os.makedirs(folder, exist_ok=True)
    options = f"fd={fuse},rootmode=40000,user_id=0,group_id=0,allow_other".encode()
    if libc.mount(b"dead-disk", folder.encode(), b"fuse", 0, options):
        sys.exit(os.strerror(ctypes.get_errno()))
    while True:
        code, unique, node = struct.unpack_from("<4xIQQ", os.read(fuse, 1 << 20))
        if code not in WITHOUT_ANSWER:
            data = answer(code, node)
            error = 0 if data is not None else NO_SUCH_CALL
            os.write(fuse, struct.pack("<IiQ", 16 + len(data or b""), error, unique) + (data or b""))


if __name__ == "__main__":
    main(*sys.argv[1:])
