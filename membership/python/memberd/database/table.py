"""What the back ends of `database=` have in common: the table, and how their operations report.

docs/reference/SHARD.md has the format.

An operation is a generator, so that threads and asyncio share its code. It yields whatever would block, and its driver
in threaded.py waits.
"""

from __future__ import annotations

import hashlib
import os
from collections.abc import Callable, Generator
from typing import Any, NamedTuple, Protocol, TypeVar

T = TypeVar("T")
TABLE = "memberd_shards"
SQLITE = "sqlite"  # the first field of the identity of a table in a SQLite file
# The migration for alarms, in both databases. A table of 0.6.0, or of shards without alarms, lacks the column. A shard
# without alarms names its columns, and so leaves this one as it is.
ALARM_INDEX = f"{TABLE}_alarm"
ADD_ALARM = f"ALTER TABLE {TABLE} ADD COLUMN alarm bigint"
INDEX_ALARM = f"CREATE INDEX IF NOT EXISTS {ALARM_INDEX} ON {TABLE} (service, alarm, key) WHERE alarm IS NOT NULL"
SELECT_ALARMS = f"""SELECT alarm, key, version FROM {TABLE}
                    WHERE service = $1 AND (alarm, key) > ($2, $3) AND alarm <= $4
                    ORDER BY alarm, key LIMIT $5"""
Stored = tuple[str, int, int | None]  # a row's JSON, row version and alarm


class Socket(NamedTuple):
    """The driver resumes the operation when the socket is readable, or writable if `has_output`, or at the deadline."""

    descriptor: int
    has_output: bool
    deadline: float


# A database operation yields sockets to wait for, and blocking functions. The code that runs the generator calls each
# function where blocking is allowed, and sends the result, or throws the exception, back into the generator.
Operation = Generator[Socket | Callable[[], Any], Any, T]


class Write(NamedTuple):
    key: str
    text: str | None  # JSON, or None to delete the row
    old: int
    new: int
    alarm: int | None = None  # in microseconds since 1970. Only a table with add_alarms() writes it.


class Unsent(Exception):
    """The statement hasn't reached a database that could have run it."""


class RolledBack(Exception):
    """The database has answered the statement with an error.

    After any exception but these two, a write may have committed.
    """


class Locked(RolledBack):
    """Another session has locked the rows of these keys."""

    def __init__(self, keys: set[str]) -> None:
        super().__init__("another session has locked its row")
        self.keys = keys


def digest_of(*parts: object) -> str:
    return hashlib.sha256(" ".join(map(str, parts)).encode()).hexdigest()[:16]


def trimmed(url: str) -> str:
    """A URL from a file or a Kubernetes secret often ends with a newline, and may begin with a byte order mark."""
    return url.lstrip("\ufeff").strip()


def refuse_child(process: int) -> None:
    """With gevent, a child has copies of its parent's threads, which resume at any call that can wait.

    So this follows each such call.
    """
    if os.getpid() != process:
        raise Unsent("the shard belongs to the parent process")


class Table(Protocol):
    """The rows of one service. Several operations may run at once. Deadlines are times of time.monotonic()."""

    is_local: bool  # identify() sends no query, and try_to_read() can answer.
    # The statement that would give the user the right to delete. "" if it has that right, and None if that is unknown.
    missing_grant: str | None

    def create(self, deadline: float) -> Operation[None]:
        """Creates the table if it is missing. Other processes may be doing the same."""

    def find_missing_grant(self, deadline: float) -> Operation[None]:
        """Sets `missing_grant`."""

    def add_alarms(self, deadline: float) -> Operation[None]:
        """Migrates the table if necessary, as other processes may do too.

        From now on, read() and write() include the alarm.
        """

    def read_alarms(
        self, after: tuple[int, str], until: int, count: int, deadline: float
    ) -> Operation[list[tuple[int, str, int]]]:
        """The rows of SELECT_ALARMS."""

    def identify(self, deadline: float) -> Operation[str]:
        """The same text for all URLs of this table: see identity.py."""

    def read(self, keys: dict[str, int | None], deadline: float) -> Operation[dict[str, Stored]]:
        """Has the keys that have a row. A row that has the given version comes without its JSON."""

    def try_to_read(self, keys: dict[str, int | None]) -> dict[str, Stored] | None:
        """As read(), but None in place of any failure, and of a wait for a lock or a server."""

    def write(self, writes: list[Write], deadline: float) -> Operation[set[int]]:
        """One transaction, sent again only after a rollback.

        Returns the new row versions of the writes that it has made: the others are stale. A deletion at the version 0
        is made if the key has no row.
        """

    def close(self) -> None:
        """An operation that is running ends as usual."""
