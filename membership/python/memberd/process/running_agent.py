"""Single requests to an agent, such as one that an earlier call of join() has started, perhaps before a deploy."""

from __future__ import annotations

import contextlib
import logging
import select
import socket
import struct
import subprocess
import time
from typing import Any

import msgpack

from ..base.error import Error
from ..local_api.stream import ZmqStream

REPLY_TIMEOUT_S = 5
PEER_CREDENTIALS = struct.Struct("3i")  # process, user and group

log = logging.getLogger("memberd")


class RunningAgent:
    """Each request has its own connection, and waits for its reply."""

    def __init__(self, folder: str, timeout: float | None = None) -> None:
        self._timeout = timeout or REPLY_TIMEOUT_S
        self._path = f"{folder}/control.sock"
        self._process = 0  # that of the latest reply; 0 if it is in another container

    def tags(self) -> dict[str, str] | None:
        """The member's present tags. None if the agent hasn't answered."""
        return self._ask("info").get("tags")

    def forget(self, name: str) -> None:
        if not self._ask("forget", name=name):
            raise Error(f"no agent answers at {self._path}")

    def try_to_replace_tags(self, former: dict[str, str], tags: dict[str, str]) -> bool:
        """False if the agent hasn't answered. If it refuses the tags, this raises Error, and the former ones stay.

        Removes tags first, because both sets together may be too large. An operator's further tags stay.
        """
        removed = {name: value for name, value in former.items() if name not in tags}
        if removed and not self._ask("tags_unset", keys=list(removed)):
            return False
        try:
            return not tags or bool(self._ask("tags_set", tags=tags))
        except Error:
            if removed:
                self._ask("tags_set", tags=removed)
            raise

    def warn_of_other_version(self, program: str) -> None:
        """Compares the agent with the program that this process would start. An unknown version gets no warning."""
        with contextlib.suppress(Error, OSError, ValueError, subprocess.SubprocessError):
            command = [program, "--version"]
            quiet = subprocess.DEVNULL
            output = subprocess.check_output(command, stdin=quiet, stderr=quiet, timeout=REPLY_TIMEOUT_S, text=True)
            _, installed, *_ = output.split()
            if (running := self._ask("version").get("memberd", installed)) != installed:
                log.warning(
                    "join() shares a running agent of version %s, but %s is installed. The agent stays while any "
                    "process uses it. Once all of them run the new installation, restart it with: kill -USR1 %s",
                    running,
                    installed,
                    self._process or "PID",
                )

    def _ask(self, op: str, **arguments: Any) -> dict[str, Any]:
        """The result, which is empty if the agent hasn't answered. Raises Error if it refuses."""
        stream, deadline = ZmqStream(self._path, b"DEALER"), time.monotonic() + self._timeout
        request: bytes | None = msgpack.packb([1, 1, op, arguments])
        try:
            while not (replies := stream.messages()):
                if request and stream.socket and stream.is_ready:
                    peer = stream.socket.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, PEER_CREDENTIALS.size)
                    self._process = PEER_CREDENTIALS.unpack(peer)[0]
                    stream.send_message(request)
                    request = None
                if not (stream.socket and is_readable_by(stream.socket, deadline)):
                    return {}
        finally:
            stream.disconnect()
        _, _, status, payload, *_ = msgpack.unpackb(replies[0])
        if status == "error":
            raise Error(payload["message"])
        return payload


def is_readable_by(source: socket.socket, deadline: float) -> bool:
    poller = select.poll()
    poller.register(source, select.POLLIN)
    return bool(poller.poll(max(deadline - time.monotonic(), 0) * 1000))
