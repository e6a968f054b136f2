"""The table of `database=` in PostgreSQL, through psycopg 3.

psycopg makes the connections. Statements go through its wrapper of libpq, psycopg.pq, because a cursor has no timeout:
it waits for ever for a server that is frozen or cut off. Sessions get no settings and no prepared statements, which a
transaction pooler would pass to other clients.
"""

from __future__ import annotations

import contextlib
import math
import os
import re
import select
import time
from collections.abc import Iterable
from typing import Any

import psycopg
from psycopg.pq import DiagnosticField, ExecStatus

from ..base.error import Error
from .table import (
    ADD_ALARM,
    ALARM_INDEX,
    INDEX_ALARM,
    SELECT_ALARMS,
    TABLE,
    Locked,
    Operation,
    RolledBack,
    Socket,
    Stored,
    Unsent,
    Write,
    digest_of,
    refuse_child,
)

# `json` keeps the text as it is. `jsonb` would refuse \u0000, reorder the keys of a dict, and turn the float 1e100 into
# an integer.
# The index begins with the key. Otherwise the planner reads all rows of a service that its statistics take for small,
# in each statement.
CREATE = f"""CREATE TABLE IF NOT EXISTS {TABLE} (
    service text COLLATE "C", key text COLLATE "C", value json NOT NULL, version bigint NOT NULL,
    PRIMARY KEY (key, service))"""
FIND = f"SELECT 1 WHERE to_regclass('{TABLE}') IS NOT NULL"
FIND_ALARM = f"SELECT 1 FROM pg_attribute WHERE attrelid = '{TABLE}'::regclass AND attname = 'alarm'"
FIND_ALARM_INDEX = f"""SELECT 1 FROM pg_index JOIN pg_class ON oid = indexrelid
                       WHERE indrelid = '{TABLE}'::regclass AND relname = '{ALARM_INDEX}'"""
# A standby has the same three numbers, also after its promotion.
IDENTIFY = f"""SELECT system_identifier, oid, '{TABLE}'::regclass::oid
               FROM pg_control_system(), pg_database WHERE datname = current_database()"""
# This user's commits that began more than $1 seconds ago, and still wait for a synchronous standby or for the disk.
FIND_WAITING = """SELECT wait_event FROM pg_stat_activity
                  WHERE usename = session_user AND lower(wait_event) IN ('syncrep', 'walsync', 'walwrite')
                  AND coalesce(query_start, backend_start) < clock_timestamp() - make_interval(secs => $1)"""
OF_KEYS = "WHERE service = $1 AND key = ANY($2::text[])"
# $3 is an array of the row versions whose values the caller has.
SELECT = f"""SELECT key, CASE WHEN version = ($3::bigint[])[array_position($2, key)] THEN NULL ELSE value END,
                    version, %(alarm)s FROM {TABLE} {OF_KEYS}"""
# $2 to $5 are arrays of the keys, values, old and new row versions, and $6 of the alarms. A join with them would take
# longer to plan than to run.
UPDATE = f"""UPDATE {TABLE}
             SET value = ($3::json[])[array_position($2, key)],
                 version = ($5::bigint[])[array_position($2, key)]%(set)s
             {OF_KEYS} AND version = ($4::bigint[])[array_position($2, key)] RETURNING version"""
UPDATED_AND_INSERTED = f"""updated AS ({UPDATE}),
inserted AS (INSERT INTO {TABLE} (service, key, value, version%(column)s)
             SELECT $1, key, value, new%(column)s
             FROM unnest($2, $3, $4, $5%(array)s) AS writes (key, value, old, new%(column)s) WHERE old = 0
             ON CONFLICT DO NOTHING RETURNING version)"""
WRITTEN = "SELECT version FROM updated UNION ALL SELECT version FROM inserted"
UPDATE_OR_INSERT = f"WITH {UPDATED_AND_INSERTED} {WRITTEN}"
# Only for a batch with a deletion, because it needs the right to delete even if it deletes nothing. Three more
# parameters are arrays of the deletions' keys, old and new row versions. A new version only stands for the result.
UPDATE_INSERT_OR_DELETE = f"""WITH {UPDATED_AND_INSERTED},
deleted AS (DELETE FROM {TABLE} WHERE service = $1 AND key = ANY(%(keys)s::text[])
            AND version = (%(old)s::bigint[])[array_position(%(keys)s, key)]
            RETURNING (%(new)s::bigint[])[array_position(%(keys)s, key)] AS new)
{WRITTEN} UNION ALL SELECT new FROM deleted
UNION ALL SELECT new FROM unnest(%(keys)s, %(old)s, %(new)s) AS deletions (absent, old, new)
          WHERE old = 0 AND NOT EXISTS (SELECT FROM {TABLE} WHERE service = $1 AND key = absent)"""
FIND_MISSING_GRANT = f"""SELECT 'GRANT DELETE ON {TABLE} TO ' || quote_ident(current_user)
                         WHERE NOT has_table_privilege('{TABLE}', 'DELETE')"""
WITH_ALARMS = {
    "alarm": "alarm",
    "set": ", alarm = ($6::bigint[])[array_position($2, key)]",
    "column": ", alarm",
    "array": ", $6",
}
WITHOUT_ALARMS = {"alarm": "NULL", "set": "", "column": "", "array": ""}
FIND_LOCKED = f"""
WITH wanted AS (SELECT key FROM {TABLE} {OF_KEYS}),
     free AS (SELECT key FROM {TABLE} {OF_KEYS} FOR NO KEY UPDATE SKIP LOCKED)
SELECT key FROM wanted EXCEPT SELECT key FROM free"""
# The server times out before the client does: then the outcome is known, and no abandoned session keeps waiting for a
# lock.
# Sequential scans are off: the planner assumes that the index isn't cached, and would scan a table of some thousand
# rows for each batch.
SETTINGS = b"""SELECT current_setting('transaction_read_only'),
               set_config('statement_timeout', $1, true), set_config('lock_timeout', $2, true),
               set_config('enable_seqscan', 'off', true)"""
STATEMENT_SHARE, LOCK_SHARE = 0.75, 0.25  # of the time until the deadline
# A longer wait would stall the other keys. And a session that locks a row usually changes it, which makes the write
# stale.
ROW_LOCK_S = 0.05
MIGRATION_PAUSE_S = 0.1
RECONNECT_S = 0.25  # while commits wait
ANSWER_MIN_S = 0.3  # With less time left, a write is not sent, since its outcome would probably be unknown.

# The URL and libpq's environment variables override these. Keepalives find an idle connection whose server has
# vanished.
DEFAULTS = {
    "fallback_application_name": "memberd",
    "keepalives_idle": "10",
    "keepalives_interval": "2",
    "keepalives_count": "3",
}
INVALID_URL = (
    "database is no valid URL, such as postgresql://USER:PASSWORD@HOST:5432/NAME. "
    "Percent-encode special characters: @ is %40, and / is %2F"
)


class LockTimeout(RolledBack):
    """The lock may be that of a row or of the table."""


class Forbidden(RolledBack):
    """The database user lacks a right."""


REFUSALS = {b"55P03": LockTimeout, b"42501": Forbidden}  # by SQLSTATE


class WrongServer(Unsent):
    """This server takes no writes. After a failover, a new connection may lead to another one."""


class PostgresTable:
    """A database_table.Table. It has one connection for each operation that runs, and keeps them for later ones."""

    is_local = False
    missing_grant: str | None = None

    def __init__(self, url: str, service: str, timeout: float) -> None:
        rest = url.partition("://")[2]
        try:
            given = psycopg.conninfo.conninfo_to_dict("postgresql://" + rest)
        except (psycopg.Error, ValueError):  # Its message can contain the password.
            raise Error(INVALID_URL) from None
        # libpq ends the password at its first @ or /, and takes the remainder for the host, the port or the database,
        # which its errors repeat.
        if re.match(r"[^@/]*@[^@/?]+@", rest):
            raise Error(INVALID_URL)
        self._may_show_password = "@" in re.sub(r"^[^@/]*@", "", rest).partition("?")[0]
        self._options: dict[str, Any] = {**DEFAULTS, **given, "client_encoding": "UTF8"}
        self._servers = str(given.get("host", "")).count(",") + 1
        self._options.setdefault(
            "connect_timeout", os.environ.get("PGCONNECT_TIMEOUT", math.ceil(timeout / self._servers))
        )
        # A replica may lag.
        self._options.setdefault("target_session_attrs", os.environ.get("PGTARGETSESSIONATTRS", "read-write"))
        self._service, self._idle, self._is_closed, self._process = service, list[Any](), False, os.getpid()
        self._parts = WITHOUT_ALARMS  # of the statements
        self._needs_primary = self._options["target_session_attrs"] in ("read-write", "primary")
        # when a statement last timed out, and when no earlier commit was found waiting
        self._abandoned_at = self._cleared_at = -math.inf
        self._refusal = -math.inf, ""  # until when writes are refused without a new look, and why

    def create(self, deadline: float) -> Operation[None]:
        yield from self._create_if_missing(FIND, CREATE, deadline, math.inf)

    def find_missing_grant(self, deadline: float) -> Operation[None]:
        rows = yield from self._execute(FIND_MISSING_GRANT, [], deadline)
        self.missing_grant = rows[0][0] if rows else ""

    def add_alarms(self, deadline: float) -> Operation[None]:
        """While these statements wait for a lock of the table, so do the saves of all instances.

        So each wait is short.
        """
        for find, create in (FIND_ALARM, ADD_ALARM), (FIND_ALARM_INDEX, INDEX_ALARM):
            yield from self._create_if_missing(find, create, deadline, ROW_LOCK_S)
        self._parts = WITH_ALARMS

    def _create_if_missing(self, find: str, create: str, deadline: float, lock_s: float) -> Operation[None]:
        """IF NOT EXISTS alone needs the right to create, and fails if another session creates the same meanwhile."""
        while not (yield from self._execute(find, [], deadline)):
            try:
                yield from self._execute(create, [], deadline, lock_s)
                return
            except RolledBack as error:
                if (
                    isinstance(error, LockTimeout)
                    and time.monotonic() + MIGRATION_PAUSE_S + 2 * ANSWER_MIN_S < deadline
                ):
                    yield lambda: time.sleep(MIGRATION_PAUSE_S)
                elif not (yield from self._execute(find, [], deadline)):
                    raise

    def read_alarms(
        self, after: tuple[int, str], until: int, count: int, deadline: float
    ) -> Operation[list[tuple[int, str, int]]]:
        rows = yield from self._execute(SELECT_ALARMS, [self._service, *after, until, count], deadline)
        return [(int(alarm), key, int(version)) for alarm, key, version in rows]

    def identify(self, deadline: float) -> Operation[str]:
        return f"postgresql {digest_of(*(yield from self._execute(IDENTIFY, [], deadline))[0])}"

    def read(self, keys: dict[str, int | None], deadline: float) -> Operation[dict[str, Stored]]:
        parameters = [self._service, text_array(keys), number_array(keys.values())]
        rows = yield from self._execute(SELECT % self._parts, parameters, deadline)
        return {key: (text, int(version), int(alarm) if alarm else None) for key, text, version, alarm in rows}

    def try_to_read(self, keys: dict[str, int | None]) -> None:
        return None

    def write(self, writes: list[Write], deadline: float) -> Operation[set[int]]:
        statement, parameters = self._statement_of(writes)
        if self._abandoned_at > self._cleared_at:
            yield from self._refuse_while_commits_wait(deadline)
        try:
            rows = yield from self._execute(statement, parameters, deadline, ROW_LOCK_S)
        except LockTimeout:
            yield from self._refuse_locked_rows([write.key for write in writes], deadline)
            rows = yield from self._execute(statement, parameters, deadline)
        except Forbidden as error:
            if len(writes) == 1 and writes[0].text is None:  # The right to delete may have been revoked.
                self.missing_grant = None
                with contextlib.suppress(Exception):  # This statement writes nothing, so the outcome stays known.
                    yield from self.find_missing_grant(deadline)
                if self.missing_grant:
                    raise Forbidden(f"{error}. As the table's owner, run: {self.missing_grant}") from error
            raise
        return {int(version) for (version,) in rows}

    def _statement_of(self, writes: list[Write]) -> tuple[str, list[Any]]:
        saves = [write for write in writes if write.text is not None]
        keys, texts, old, new, alarms = zip(*saves) if saves else [()] * len(Write._fields)
        parameters = [self._service, text_array(keys), text_array(texts), number_array(old), number_array(new)]
        if self._parts is WITH_ALARMS:
            parameters.append(number_array(alarms))
        if len(saves) == len(writes):
            return (UPDATE if all(old) else UPDATE_OR_INSERT) % self._parts, parameters
        keys, _, old, new, _ = zip(*[write for write in writes if write.text is None])
        places = {name: f"${number}" for number, name in enumerate(("keys", "old", "new"), len(parameters) + 1)}
        parameters += text_array(keys), number_array(old), number_array(new)
        return UPDATE_INSERT_OR_DELETE % (self._parts | places), parameters

    def _refuse_while_commits_wait(self, deadline: float) -> Operation[None]:
        """No timeout ends a commit, and its session outlives the connection.

        So each further write would cost the server another session.

        Cancelling the commit would end the session, but would show other sessions a change that the standby lacks.
        """
        now = time.monotonic()
        if now < self._refusal[0]:
            raise WrongServer(self._refusal[1])
        try:
            waiting = yield from self._execute(FIND_WAITING, [f"{now - self._abandoned_at:f}"], deadline)
        except RolledBack:  # This user may not read the view, which must not stop its writes for good.
            waiting = []
        except Exception as error:  # This statement writes nothing, so the outcome stays known.
            raise Unsent(str(error)) from error
        if waiting:
            self._close_idle()
            self._refusal = (
                now + RECONNECT_S,
                f"earlier commits still wait for {'a synchronous standby' if ['SyncRep'] in waiting else 'the disk'}",
            )
            raise WrongServer(self._refusal[1])
        self._cleared_at = now

    def _refuse_locked_rows(self, keys: Iterable[str], deadline: float) -> Operation[None]:
        """Waits for a lock of the table, as in a migration."""
        try:
            rows = yield from self._execute(FIND_LOCKED, [self._service, text_array(keys)], deadline)
        except Exception as error:  # This statement writes nothing, so the outcome stays known.
            raise Unsent(str(error)) from error
        if rows:
            raise Locked({key for (key,) in rows})

    def close(self) -> None:
        self._is_closed = True
        self._close_idle()

    def _execute(
        self, statement: str, parameters: list[Any], deadline: float, lock_s: float = math.inf
    ) -> Operation[list[list[str]]]:
        if connection := self._take_idle():
            # Nothing is written, and the new connection tells if there is no primary.
            with contextlib.suppress(WrongServer):
                return (yield from self._execute_on(connection, statement, parameters, deadline, lock_s))
        return (yield from self._execute_on((yield self._connect), statement, parameters, deadline, lock_s))

    def _execute_on(
        self, connection: Any, statement: str, parameters: list[Any], deadline: float, lock_s: float
    ) -> Operation[list[list[str]]]:
        try:
            if time.monotonic() + ANSWER_MIN_S >= deadline:
                raise Unsent("connecting, or earlier statements, took too long")
            return (
                yield from exchange(connection.pgconn, statement, parameters, deadline, lock_s, self._needs_primary)
            )
        except BaseException as error:
            if isinstance(error, TimeoutError):
                self._abandoned_at = time.monotonic()
            if isinstance(error, WrongServer) or not isinstance(error, (Unsent, RolledBack)):
                connection.close()
                self._close_idle()  # They lead to the same server, and each would cost another save its answer.
            raise
        finally:
            if not connection.closed:
                self._idle.append(connection)
            if self._is_closed:
                self._close_idle()

    def _connect(self) -> Any:
        try:
            connection = self._connect_to_any()
            connection.pgconn.enter_pipeline_mode()
        except (psycopg.Error, ValueError) as error:
            if self._may_show_password:
                raise Unsent(f"can't connect, perhaps because {INVALID_URL}") from None
            raise Unsent(" ".join(str(error).split())) from error
        return connection

    def _connect_to_any(self) -> Any:
        """An old psycopg, such as Debian 12's, gives up at a silent server instead of trying the next."""
        options = self._options
        for _ in range(self._servers - 1):
            with contextlib.suppress(psycopg.errors.ConnectionTimeout):
                return psycopg.connect(autocommit=True, **options)
            lists = {name: str(options[name]).split(",") for name in ("host", "hostaddr", "port") if name in options}
            self._options = options = {
                **options,
                **{name: ",".join(values[1:] + values[:1]) for name, values in lists.items()},
            }
        return psycopg.connect(autocommit=True, **options)

    def _take_idle(self) -> Any:
        """An idle connection is readable if the server has ended its session, as in a restart."""
        with contextlib.suppress(IndexError):  # Other threads take connections too.
            while True:
                connection, poller = self._idle.pop(), select.poll()
                poller.register(connection.pgconn.socket, select.POLLIN)
                has_ended = poller.poll(0)
                refuse_child(self._process)
                if not has_ended:
                    return connection
                connection.close()
        return None

    def _close_idle(self) -> None:
        with contextlib.suppress(IndexError):
            while True:
                self._idle.pop().close()


def text_array(texts: Iterable[str]) -> str:
    """A parameter in PostgreSQL's input syntax for arrays.

    Between double quotes, only these two characters are special.
    """
    escaped = [text.replace("\\", "\\\\").replace('"', '\\"') for text in texts]
    return '{"%s"}' % '","'.join(escaped) if escaped else "{}"


def number_array(numbers: Iterable[int | None]) -> str:
    return "{%s}" % ",".join(map(str, numbers)).replace("None", "NULL")


def exchange(
    libpq: Any, statement: str, parameters: list[Any], deadline: float, lock_s: float, needs_primary: bool
) -> Operation[list[list[str]]]:
    """Runs the statement as one transaction, in one round trip.

    Its rows arrive before the commit, which only PIPELINE_SYNC confirms.
    """
    notice_sources: list[bytes] = []
    libpq.notice_handler = lambda notice: notice_sources.append(notice.error_field(DiagnosticField.SOURCE_FUNCTION))
    left = deadline - time.monotonic()
    libpq.send_query_params(
        SETTINGS,
        [b"%d" % max(seconds * 1000, 1) for seconds in (left * STATEMENT_SHARE, min(left * LOCK_SHARE, lock_s))],
    )
    libpq.send_query_params(statement.encode(), [str(one).encode() for one in parameters])
    libpq.pipeline_sync()
    first = last = refusal = None
    while True:
        while libpq.is_busy():
            if time.monotonic() >= deadline:
                raise TimeoutError("PostgreSQL hasn't answered in time")
            yield Socket(libpq.socket, bool(libpq.flush()), deadline)
            libpq.consume_input()
        result = libpq.get_result()
        status = result.status if result else None  # None separates the results of two statements.
        if status == ExecStatus.PIPELINE_SYNC:
            break
        if status == ExecStatus.FATAL_ERROR:
            text = (result.error_field(DiagnosticField.MESSAGE_PRIMARY) or result.error_message).decode(
                errors="replace"
            )
            # The session is over, perhaps after the commit.
            if result.error_field(DiagnosticField.SEVERITY_NONLOCALIZED) != b"ERROR":
                raise ConnectionError(text)
            refusal = REFUSALS.get(result.error_field(DiagnosticField.SQLSTATE), RolledBack)(text)
        elif result:
            first, last = first or result, result
        elif libpq.status != psycopg.pq.ConnStatus.OK:
            raise ConnectionError("the connection to PostgreSQL is lost")
    if b"SyncRepWaitForLSN" in notice_sources:  # PostgreSQL reports success, with a warning in the server's language.
        raise ConnectionError("the wait for the synchronous standby was cancelled, so a failover can undo the commit")
    # A former primary's rows are out of date.
    if first and first.get_value(0, 0) == b"on" and (refusal or needs_primary):
        raise WrongServer("the server is read-only")
    if refusal:
        raise refusal
    columns = range(last.nfields)
    return [[(last.get_value(row, column) or b"").decode() for column in columns] for row in range(last.ntuples)]
