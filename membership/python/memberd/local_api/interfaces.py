"""The IP addresses of this process's network. An agent outside a pod can't see them, so the library tells it.

It asks netlink itself, because psutil would be a compiled dependency for this one call.
"""

from __future__ import annotations

import contextlib
import socket
import struct
from collections.abc import Iterator

ADDRESSES_MAX = 8  # The agent ignores more.
RTM_NEWADDR, RTM_GETADDR, REQUEST_DUMP = 20, 22, 0x301  # rtnetlink(7)
NLMSG_DONE, NO_ERROR = 3, bytes(4)  # Its payload begins with an error number.
IFA_ADDRESS, IFA_LOCAL, SCOPE_GLOBAL = 1, 2, 0
MESSAGE, ADDRESS, ATTRIBUTE = struct.Struct("IHHII"), struct.Struct("BBBBI"), struct.Struct("HH")


def records(data: bytes, header: struct.Struct) -> Iterator[tuple[int, bytes]]:
    """The type and the payload of each netlink message or attribute. Both begin with their size and their type."""
    while len(data) >= header.size:
        size, kind, *_ = header.unpack_from(data)
        yield kind, data[header.size : size]
        data = data[max(header.size, (size + 3) & ~3) :]


def interface_addresses() -> list[str]:
    """The first ones, except loopback and link-local addresses. Empty if the kernel doesn't say, or fails midway."""
    found: list[str] = []
    with (
        contextlib.suppress(OSError),
        socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE) as kernel,
    ):
        kernel.settimeout(1)
        kernel.send(MESSAGE.pack(MESSAGE.size + ADDRESS.size, RTM_GETADDR, REQUEST_DUMP, 1, 0) + bytes(ADDRESS.size))
        while data := kernel.recv(65536):
            for kind, message in records(data, MESSAGE):
                if kind != RTM_NEWADDR:
                    return found[:ADDRESSES_MAX] if kind == NLMSG_DONE and message.startswith(NO_ERROR) else []
                family, _, _, scope, _ = ADDRESS.unpack_from(message)
                attributes = dict(records(message[ADDRESS.size :], ATTRIBUTE))
                # On a point-to-point link, IFA_ADDRESS is the other end.
                packed = attributes.get(IFA_LOCAL) or attributes.get(IFA_ADDRESS)
                if packed and scope == SCOPE_GLOBAL and family in (socket.AF_INET, socket.AF_INET6):
                    found.append(socket.inet_ntop(family, packed))
    return []
