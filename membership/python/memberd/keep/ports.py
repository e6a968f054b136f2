"""What can be wrong with the port of an instance of keep().

membership/client/subscription/port_checks.hpp has the same in C++.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Mapping

from ..base.reason_codes import ReasonCode, reason_code
from ..ring import Instance

TCP_LISTEN, UDP_UNCONNECTED = "0A", "07"  # as /proc/net writes the states
# The agent announces an instance that listens only on localhost without its port. Programs on the same machine find the
# port in this tag.
LOCAL_PORT_TAG = "memberd.local_port"


def local_port(instance: Instance) -> int:
    """The port at which programs on the instance's own machine reach it, or 0."""
    text = instance.tags.get(LOCAL_PORT_TAG, "")
    return instance.port or (int(text) if text.isdecimal() else 0)


def port_rivals(instances: Mapping[str, Instance], name: str) -> list[Instance]:
    """The other instances of the member that run at this one's address.

    The kernel decides which of them gets a request.
    """
    mine = instances.get(name)
    if mine is None or not local_port(mine) or mine.state == "ended":
        return []
    same = (
        one
        for one in instances.values()
        if (one.member, one.address, local_port(one)) == (mine.member, mine.address, local_port(mine))
    )
    return [one for one in same if one.name != name and one.state != "ended"]


def shared_port_text(name: str, rival: Instance) -> str:
    return (
        f"{name} shares port {local_port(rival)} with {rival.name}, "
        "so a request can't reach the process that owns its key: run one worker on each port"
    )


def unreachable_text(mine: Instance, has_had_time: bool) -> str:
    """For an instance that owns keys where its peers can't connect, going by the agent's reason.

    The first instance gets keys before it listens.
    """
    if mine.state != "unhealthy" or not mine.weight:
        return ""
    code = reason_code(mine.reason)
    if code is ReasonCode.LISTENS_LOCALLY:
        return (
            f"{mine.name} owns keys, but other machines can't reach it: {mine.reason}. "
            "In a cluster of several, listen on all addresses"
        )
    if code is ReasonCode.PORT_CLOSED or (code is ReasonCode.STARTING and has_had_time):
        return f"{mine.name} owns keys, but its peers can't reach it: nothing listens on port {mine.port}"
    return ""


def has_closed(port: int) -> bool:
    """True if this process has no socket that takes requests at the port. False if /proc doesn't say."""
    return queue_lengths(port) == []


def has_backlog(port: int) -> bool:
    """True if a request at the port waits for this process to accept it."""
    return any(queue_lengths(port) or ())


def queue_lengths(port: int) -> list[int] | None:
    """For each socket of this process that takes requests at the port. None if /proc doesn't say."""
    try:
        descriptors = os.listdir("/proc/self/fd")
    except OSError:
        return None
    own = set()
    for descriptor in descriptors:
        with contextlib.suppress(OSError):
            own.add(os.readlink(f"/proc/self/fd/{descriptor}"))
    lengths: list[int] = []
    for table, state in ("tcp", TCP_LISTEN), ("tcp6", TCP_LISTEN), ("udp", UDP_UNCONNECTED), ("udp6", UDP_UNCONNECTED):
        with contextlib.suppress(OSError), open(f"/proc/self/net/{table}", encoding="ascii") as lines:
            lengths += (
                int(row[4].partition(":")[2], 16)
                for row in map(str.split, lines)
                if row[1].endswith(f":{port:04X}") and row[3] == state and f"socket:[{row[9]}]" in own
            )
    return lengths
