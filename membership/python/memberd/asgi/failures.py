"""The log of the requests that memberd.asgi.Forward fails, and the diagnosis of an owner that speaks TLS."""

from __future__ import annotations

import asyncio
import logging
import re
import ssl
import time

LOG_PAUSE_S = 10
CAUSES_MAX = 32
PROBE_S = 1
DETAILS = re.compile(r"""'(?:[^'\\]|\\.)*'(?!\w)|"(?:[^"\\]|\\.)*"|\d+""")  # keys, paths, ports

log = logging.getLogger("memberd")


class FailureLog:
    """Logs each cause at most once in LOG_PAUSE_S, so a frequent one neither floods the log nor hides a rare one."""

    def __init__(self) -> None:
        # the time of the latest line, and the failures since
        self._causes: dict[tuple[str, str], tuple[float, int]] = {}

    def add(self, instance: str, outcome: str, reason: str) -> None:
        now, cause = time.monotonic(), (outcome, DETAILS.sub("", re.sub(r"(?<=\w)'(?=[st]\b)", "", reason)))
        if cause not in self._causes and len(self._causes) >= CAUSES_MAX:
            self._causes = {old: seen for old, seen in list(self._causes.items()) if now < seen[0] + LOG_PAUSE_S}
            cause = cause if len(self._causes) < CAUSES_MAX else (outcome, "")
        logged_at, skipped = self._causes.get(cause, (now - 2 * LOG_PAUSE_S, 0))
        if now < logged_at + LOG_PAUSE_S:
            self._causes[cause] = logged_at, skipped + 1
        else:
            self._causes[cause] = now, 0
            log.warning(
                "%s %s: %s%s", instance, outcome, reason, f" ({skipped} more since the last such line)" * bool(skipped)
            )


async def speaks_tls(host: str, port: int) -> bool:
    """Sends the first message of a handshake, and no more.

    A TLS server answers with a handshake record (22) or an alert (21).
    """
    outgoing = ssl.MemoryBIO()
    try:
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).wrap_bio(
            ssl.MemoryBIO(), outgoing, server_hostname="peer"
        ).do_handshake()
    except ssl.SSLWantReadError:  # The message is ready.
        pass

    async def first_bytes() -> bytes:
        reader, writer = await asyncio.open_connection(host, port)
        try:
            writer.write(outgoing.read())
            return await reader.read(2)
        finally:
            writer.close()

    try:
        return await asyncio.wait_for(first_bytes(), PROBE_S) in (b"\x16\x03", b"\x15\x03")
    except OSError:  # The caller logs the failure of the request itself.
        return False
