"""Why an instance of keep() waits, and what ends the wait. As membership/client/sharding/handoff_view.cpp."""

from __future__ import annotations

import shlex
import sys

from ..handoff.types import Wait, WaitKind

CAUSE_BYTES_MAX = 130  # The agent cuts a reason after 160 bytes. This leaves room for the words before the cause.
PEERS_NAMED = 3


def text_of(wait: Wait, has_memberctl: bool, bytes_max: int = sys.maxsize) -> str:
    """ "" if it doesn't wait. To stay within `bytes_max`, the cause leaves out whole names."""
    match wait.kind:
        case WaitKind.NONE:
            return ""
        case WaitKind.OTHER_HISTORY:
            return (
                f"it was founded twice: {wait.names[0]} has the data that counts. "
                "Save what you need from this process, then restart it"
            )
        case WaitKind.SILENT_MEMBER | WaitKind.SILENT_SEED:
            cause = cause_of_silence(wait, has_memberctl, bytes_max)
        case WaitKind.SEEKS_CLUSTER:
            cause = "its agent has just started, and gives other members 10 s to find it"
        case WaitKind.LATE_PEER:
            cause = cause_of_late_peer(wait, bytes_max)
        case WaitKind.HELD_KEY:
            cause = f"a request still holds a key that {wait.names[0]} may have"
        case WaitKind.UNFETCHED:
            more = f" and {len(wait.names) - PEERS_NAMED} more" if len(wait.names) > PEERS_NAMED else ""
            peers = ", ".join(wait.names[:PEERS_NAMED]) + more
            cause = f"no handoff has taken them to {peers} yet. Look for an instance that is unhealthy"
    return f"its handoff waits: {cause}"


def advice_to_forget(names: tuple[str, ...], has_memberctl: bool, named: int) -> str:
    more = f" ({len(names) - named} more in its log)" if named < len(names) else ""
    if has_memberctl:
        return f"run memberctl forget {shlex.join(names[:named])}{more}"
    if len(names) == 1:
        return f'call cluster.forget("{names[0]}")'
    return f"call cluster.forget() for {', '.join(names[:named])}{more}"


def cause_of_silence(wait: Wait, has_memberctl: bool, bytes_max: int) -> str:
    what = "seed" if wait.kind is WaitKind.SILENT_SEED else "machine"
    if len(wait.names) == 1:
        rest = f" is silent. If it is lost for good, {advice_to_forget(wait.names, has_memberctl, 1)}"
        cause = ("the seed " if what == "seed" else "") + wait.names[0] + rest
        return cause if len(cause.encode()) <= bytes_max else f"a {what}{rest}"
    start = f"{len(wait.names)} {what}s are silent. If they are lost for good, "
    for named in range(min(len(wait.names), bytes_max), 0, -1):
        if len((cause := start + advice_to_forget(wait.names, has_memberctl, named)).encode()) <= bytes_max:
            break
    return cause


def cause_of_late_peer(wait: Wait, bytes_max: int) -> str:
    start = f"{wait.names[0]} doesn't answer"
    if not wait.problem:
        return f"{start}. If it hangs, restart it"
    quoted = f"{start}, and reports: {wait.problem}"
    return quoted if len(quoted.encode()) <= bytes_max else f"{start}, and reports a problem of its own"
