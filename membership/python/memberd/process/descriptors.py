"""The descriptors by which the processes that share an agent notice each other, and keep its port."""

from __future__ import annotations

import contextlib
import fcntl
import os
import socket
from collections.abc import Iterator

from ..base.error import Error

PIPE_BYTES = 65_536


def read_fifo(fd: int) -> tuple[bytes, bool]:
    """What the FIFO holds, and whether it has a writer. Never waits."""
    data = b""
    try:
        while more := os.read(fd, PIPE_BYTES):
            data += more
    except BlockingIOError:
        return data, True
    return data, False


def has_writer(path: str) -> bool:
    fd = os.open(path, os.O_RDONLY | os.O_NONBLOCK)
    try:
        return read_fifo(fd)[1]
    finally:
        os.close(fd)


@contextlib.contextmanager
def try_lock(path: str) -> Iterator[bool]:
    """Yields whether this thread has the file's lock. Never waits."""
    with open(path, "a", encoding="utf-8") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            is_locked = False
        else:
            is_locked = True
        yield is_locked


class Descriptor:
    """A descriptor that this module has opened.

    A program that becomes a daemon closes all descriptors, and the number may then be another file's.
    """

    def __init__(self, fd: int) -> None:
        self.fd, self._identity = fd, os.fstat(fd)

    def _is_at(self, place: int | str) -> bool:
        try:
            return os.path.samestat(self._identity, os.stat(place))
        except OSError:
            return False

    def is_open(self) -> bool:
        return self._is_at(self.fd)

    def close(self) -> None:
        if self.is_open():
            os.close(self.fd)


class Fifo(Descriptor):
    """An open FIFO, file or folder."""

    def __init__(self, path: str, mode: int) -> None:
        super().__init__(os.open(path, mode | os.O_NONBLOCK))
        self.path = path

    def is_in_folder(self) -> bool:
        return self.is_open() and self._is_at(self.path)


class ReservedPort(Descriptor):
    """A port that the system has chosen, and that stays free for the agent, also while that restarts.

    The socket is bound, but never listens. So Linux chooses its port for no other socket, and yet lets the agent listen
    there, because both have SO_REUSEADDR.
    """

    def __init__(self) -> None:
        try:
            has_ipv6 = socket.has_dualstack_ipv6()
            with socket.socket(socket.AF_INET6 if has_ipv6 else socket.AF_INET) as holder:
                if has_ipv6:
                    holder.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
                holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                holder.bind(("", 0))
                self.number: int = holder.getsockname()[1]
                super().__init__(os.dup(holder.fileno()))
        except OSError as error:
            raise Error(f"the system has no port for listen: {error}") from None
