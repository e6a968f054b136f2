"""Turns the arguments of Cluster.shard() into its `load`, `save` and `copy`, and refuses what no table can store."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable, Iterator
from typing import Any, NamedTuple

from ..base.callbacks import check_function
from ..base.error import Error
from ..base.threads import start_own_thread
from ..handoff.state import HUNG_LOOP_LIMIT_S, DefaultLimit
from ..keep.keeping import Keeping
from ..shard.alarm_runner import AlarmRunner
from ..shard.alarm_schedule import MAX_HANDLERS
from ..shard.base import ShardBase
from ..shard.deep_copy import deep_copy
from ..view.service import Service
from .identity import Comparison
from .threaded import Database
from .value_types import JSON, TEXT, Codec, TextCodec, codec_of, copy_json

KEY_BYTES_MAX = 2000  # An entry of a PostgreSQL index has at most 2,704 bytes.


class Storage(NamedTuple):
    """What the arguments of Cluster.shard() say about where values are stored."""

    load: Callable[..., Any]
    save: Callable[..., Any]
    copy: Callable[[Any], Any]
    database: Database | None = None
    check_key: Callable[[str], None] | None = None
    comparison: Comparison | None = None
    on_alarm: Callable[..., Any] | None = None
    max_handlers: int = MAX_HANDLERS
    copier: Codec | TextCodec | None = None  # unless the application has its own `copy`
    has_default_limit: bool = False

    def has_group_commit(self, wish: bool | None, save_after: float | None) -> bool:
        return bool(self.database and not save_after) if wish is None else wish

    def open(self) -> None:
        """Blocks. Call this before the instance is registered."""
        if self.database:
            self.database.create_table()
            self.comparison.identify()
        if self.on_alarm:
            self.database.add_alarms()

    def with_tag(self, tags: dict[str, str] | None) -> dict[str, str] | None:
        """Call this after open()."""
        return self.comparison.with_tag(tags) if self.comparison else tags

    def first_weight(self, weight: float) -> float:
        """Call this after open()."""
        return self.comparison.first_weight(weight) if self.comparison else weight

    def refuse_other_database(self, keeping: Keeping) -> None:
        """Blocks. Call this before the instance serves a request."""
        if self.comparison:
            self.comparison.refuse_other_database(keeping)

    def start(self, shard: ShardBase[Any]) -> None:
        keeping = shard._core
        if self.database:
            shard._store = self.database
            if self.copier:
                shard._copy_change, shard._track = self.copier.copy_change, self.copier.track
            if not shard._entries.save_after:
                # A hang may move the keys: the database has each acknowledged change, and refuses the hung process's
                # late save by its version. A program's own `save` may ignore versions, so its keys stay.
                keeping._registrar.set_options(keeping, recoverable=True)
                if self.has_default_limit:
                    keeping._hung_loop_limit = HUNG_LOOP_LIMIT_S
            self.database.start(lambda: keeping.has_ended)
            shard._entries.other_problems.append(lambda: self.comparison.problem)
            start_own_thread(self.comparison.watch, keeping)
        if self.on_alarm:
            AlarmRunner(shard, self.on_alarm, self.database.read_alarms, self.max_handlers).start()

    @contextlib.contextmanager
    def closed_on_error(self) -> Iterator[None]:
        try:
            yield
        except BaseException:
            if self.database:
                self.database.close()
            raise


def choose_storage(
    kind: type[Database],
    service: Service,
    limit: float,
    *,
    load: Any,
    save: Any,
    copy: Any,
    url: Any,
    default: Any,
    value_type: Any,
    on_alarm: Any,
    max_handlers: Any = MAX_HANDLERS,
    drop_fields: Any = (),
    allow_other_database: Any = False,
) -> Storage:
    """Connects to nothing yet."""
    if isinstance(max_handlers, bool) or not isinstance(max_handlers, int) or max_handlers < 1:
        raise Error(f"max_handlers must be a whole number from 1, not {max_handlers!r}")
    if not isinstance(allow_other_database, bool):
        raise Error(f"allow_other_database must be True or False, not {allow_other_database!r}")
    if (dropped := as_field_names(drop_fields)) and value_type is None:
        raise Error("drop_fields needs type: without one, a hold sees all fields, and can delete them")
    if url is None:
        if allow_other_database:
            raise Error("allow_other_database needs database: instances with load and save compare nothing")
        if load is None or save is None:
            raise Error(
                'shard() needs database="postgresql://..." or database="sqlite:///FILE", or else both load and save'
            )
        if default is not None:
            raise Error("default needs database: your own load returns the first value of a key")
        if value_type is not None or on_alarm is not None:
            raise Error("type and on_alarm need database, not load and save")
        return Storage(load, save, copy or deep_copy)
    if load is not None or save is not None:
        raise Error("database replaces load and save: give one or the other")
    if on_alarm is not None:
        check_function("on_alarm", on_alarm, ["key", "entry"])
    if value_type is not None and copy is not None:
        raise Error("type replaces copy: give one or the other")
    copier: Codec | TextCodec | None = None if copy else TEXT
    if value_type is not None:
        copier = codec_of(value_type, default is not None)
        copier.dropped_fields = dropped
    database = kind(url, service.name, default, limit, copier or JSON)
    copy = copier.copy if copier else checked(copy)
    return Storage(
        database.load,
        database.save,
        copy,
        database,
        check_key,
        database.new_comparison(service, allow_other_database),
        on_alarm,
        max_handlers,
        copier,
        has_default_limit=isinstance(limit, DefaultLimit),
    )


def as_field_names(value: Any) -> frozenset[str]:
    names = list(value) if isinstance(value, Iterable) and not isinstance(value, str) else [value]
    if not all(isinstance(name, str) for name in names):
        raise Error(f'drop_fields must be names such as "Lot.note", not {value!r}')
    return frozenset(names)


def checked(copy: Callable[[Any], Any]) -> Callable[[Any], Any]:
    """The application's own `copy` must not let a value pass that would come back from the database as another one."""

    def copy_and_check(value: Any) -> Any:
        copy_json(copied := copy(value))
        return copied

    check_function("copy", copy, ["value"])
    return copy_and_check


def check_key(key: str) -> None:
    """SQLite gets PostgreSQL's limits, so that an application behaves the same with both."""
    if "\0" in key or len(key.encode()) > KEY_BYTES_MAX:
        raise Error(f"with database, a key has at most {KEY_BYTES_MAX} bytes of UTF-8 and no NUL, unlike {key!r:.80}")
