"""Ports for the agents of tests in Python. See ports.cpp, which takes the same blocks."""

import os
import socket

FIRST_PORT, BLOCK_PORTS, BLOCKS = 12000, 100, 200
owners = []  # These sockets stay open until the process ends.
spare = []


def is_free(port):
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("", port))
            probe.listen(1)
            return True
        except OSError:
            return False


def free_ports(count):
    """Ports of 127.0.0.1 that no other test process gets. Call it once, for at most 100 ports."""
    for attempt in range(BLOCKS):
        block = (os.getpid() + attempt) % BLOCKS
        owner = socket.socket(socket.AF_UNIX)
        try:
            owner.bind(f"\0memberd-test-ports-{block}")
        except OSError:
            owner.close()
            continue
        owners.append(owner)
        first = FIRST_PORT + block * BLOCK_PORTS
        found = [port for port in range(first, first + BLOCK_PORTS) if is_free(port)]
        if len(found) >= count:
            return found[:count]
    raise RuntimeError("other test processes use all ports")


def free_port():
    if not spare:
        spare.extend(free_ports(50))
    return spare.pop()
