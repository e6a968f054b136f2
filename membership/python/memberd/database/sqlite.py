"""The table of `database=` in a SQLite file."""

from __future__ import annotations

import contextlib
import logging
import os
import pathlib
import sqlite3
import threading
import time
from collections.abc import Callable

from ..base.error import Error
from .table import (
    ADD_ALARM,
    INDEX_ALARM,
    SELECT_ALARMS,
    TABLE,
    Operation,
    RolledBack,
    Stored,
    T,
    Unsent,
    Write,
    digest_of,
    refuse_child,
    trimmed,
)

CREATE = f"""CREATE TABLE IF NOT EXISTS {TABLE} (
    service TEXT NOT NULL, key TEXT NOT NULL, value TEXT NOT NULL, version INTEGER NOT NULL,
    PRIMARY KEY (key, service))"""
SELECT = (
    f"SELECT CASE WHEN version = ?3 THEN '' ELSE value END, version, %s FROM {TABLE} WHERE service = ?1 AND key = ?2"
)
UPDATE = f"UPDATE {TABLE} SET value = ?, version = ? WHERE service = ? AND key = ? AND version = ?"
SET_ALARM = f"UPDATE {TABLE} SET alarm = ?1 WHERE service = ?2 AND key = ?3 AND alarm IS NOT ?1"
# OR IGNORE would also hide the refusal of a constraint.
INSERT = f"""INSERT INTO {TABLE} (value, version, service, key)
             SELECT ?1, ?2, ?3, ?4 WHERE NOT EXISTS (SELECT 1 FROM {TABLE} WHERE service = ?3 AND key = ?4)"""
DELETE = f"DELETE FROM {TABLE} WHERE service = ? AND key = ? AND version = ?"
BOOT_ID = pathlib.Path("/proc/sys/kernel/random/boot_id")  # Containers share that of their machine.
LOCK_TURN_S = 0.003
GAP_SHARE = 0.25  # of a transaction's duration

# A child that inherits an open connection believes that it has its parent's file locks:
# https://sqlite.org/howtocorrupt.html, section 2. So a connection lasts for one transaction, and fork() waits for its
# end.
connection_lock = threading.Lock()
os.register_at_fork(
    before=connection_lock.acquire, after_in_parent=connection_lock.release, after_in_child=connection_lock.release
)


class SqliteTable:
    """A table.Table.

    It leaves the file's journal mode alone, because the application may have its own tables there.
    """

    is_local = True
    missing_grant: str | None = ""

    def __init__(self, url: str, service: str) -> None:
        path, untrimmed = trimmed(url).partition("://")[2], url.partition("://")[2]
        if path != untrimmed and os.path.isfile(untrimmed[1:]):  # 0.6.0 has made it.
            logging.getLogger("memberd").warning(
                "the database is the file %r, whose name ends with white space. Stop all instances, and rename it",
                untrimmed[1:],
            )
            path = untrimmed
        if not path.startswith("/") or path in ("/", "/:memory:") or "?" in path:
            raise Error(
                "database must name a file that all instances share, "
                f"as sqlite:///chat.db or sqlite:////var/lib/chat.db do, not {url!r}"
            )
        self._path, self._service, self._process = os.path.abspath(path[1:]), service, os.getpid()
        self._free_until, self._has_alarms = 0.0, False

    def create(self, deadline: float) -> Operation[None]:
        yield lambda: self._transact(lambda db: db.execute(CREATE).close(), deadline)

    def find_missing_grant(self, deadline: float) -> Operation[None]:
        yield from ()  # SQLite has no rights.

    def add_alarms(self, deadline: float) -> Operation[None]:
        def migrate(db: sqlite3.Connection) -> None:
            db.execute("BEGIN EXCLUSIVE")
            if "alarm" not in [column[1] for column in db.execute(f"PRAGMA table_info({TABLE})")]:
                db.execute(ADD_ALARM)
            db.execute(INDEX_ALARM)

        yield lambda: self._transact(migrate, deadline)
        self._has_alarms = True

    def read_alarms(
        self, after: tuple[int, str], until: int, count: int, deadline: float
    ) -> Operation[list[tuple[int, str, int]]]:
        statement, parameters = SELECT_ALARMS.replace("$", "?"), (self._service, *after, until, count)
        return (yield lambda: self._transact(lambda db: db.execute(statement, parameters).fetchall(), deadline))

    def identify(self, deadline: float) -> Operation[str]:
        status = yield lambda: os.stat(self._path)
        return f"sqlite {digest_of(BOOT_ID.read_text(), status.st_dev)} {status.st_ino}"

    def read(self, keys: dict[str, int | None], deadline: float) -> Operation[dict[str, Stored]]:
        def select(db: sqlite3.Connection) -> dict[str, Stored]:
            return {
                key: row
                for key, known in keys.items()
                for row in db.execute(SELECT % ("alarm" if self._has_alarms else "NULL"), (self._service, key, known))
            }

        return (yield lambda: self._transact(select, deadline))

    def write(self, writes: list[Write], deadline: float) -> Operation[set[int]]:
        def is_deleted(db: sqlite3.Connection, write: Write) -> bool:
            place = self._service, write.key
            return bool(
                db.execute(DELETE, (*place, write.old)).rowcount
                or (write.old == 0 and not db.execute(SELECT % "NULL", (*place, None)).fetchall())
            )

        def is_written(db: sqlite3.Connection, write: Write) -> bool:
            if write.text is None:
                return is_deleted(db, write)
            row = write.text, write.new, self._service, write.key
            return bool(
                db.execute(UPDATE, (*row, write.old)).rowcount or (write.old == 0 and db.execute(INSERT, row).rowcount)
            )

        def update(db: sqlite3.Connection) -> set[int]:
            db.execute("BEGIN EXCLUSIVE")  # Waits for readers now, so that the commit needs no further lock.
            written = [write for write in writes if is_written(db, write)]
            if self._has_alarms:
                db.executemany(SET_ALARM, [(write.alarm, self._service, write.key) for write in written])
            return {write.new for write in written}

        return (yield lambda: self._transact(update, deadline))

    def close(self) -> None:
        pass

    def _transact(self, work: Callable[[sqlite3.Connection], T], deadline: float) -> T:
        """SQLite's own wait for a lock soon tries only every 100 ms, so that busy processes would starve this one."""
        while True:
            try:
                return self._try_to_transact(work, deadline)
            except RolledBack as error:
                if not str(error).endswith("database is locked") or time.monotonic() >= deadline:
                    raise
            time.sleep(LOCK_TURN_S)

    def _try_to_transact(self, work: Callable[[sqlite3.Connection], T], deadline: float) -> T:
        with contextlib.ExitStack() as stack:
            if not connection_lock.acquire(timeout=max(deadline - time.monotonic(), 0)):
                raise Unsent("earlier transactions of this process haven't ended in time")
            stack.callback(connection_lock.release)
            time.sleep(max(self._free_until - time.monotonic(), 0))
            refuse_child(self._process)
            stack.callback(self._leave_gap, time.monotonic())
            try:
                db = sqlite3.connect(self._path, timeout=LOCK_TURN_S, isolation_level=None)
                stack.callback(db.close)  # This rolls back what isn't committed.
                result = work(db)
            except sqlite3.Error as error:
                raise RolledBack(f"{self._path}: {error}") from error
            db.commit()
            return result

    def _leave_gap(self, began_at: float) -> None:
        """SQLite's lock has no queue. Other processes get it only if it is free when they try."""
        now = time.monotonic()
        self._free_until = now + min((now - began_at) * GAP_SHARE, 2 * LOCK_TURN_S)
