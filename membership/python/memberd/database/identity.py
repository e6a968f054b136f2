"""Finds instances of a service whose databases differ.

Each handoff between them would lose the values of the keys that move. So shard() raises in the later instance.
Instances that already run when they meet report a problem, and the later one gives up its keys while an instance
with the other database has any. But two servers of PostgreSQL may be the two sides of a failover, so their instances
keep their keys.

Each instance publishes the identity of its table in a tag, and compares it with those of its peers. A peer without the
tag, such as one without `database=`, passes. Equal identities prove nothing: a restored backup of PostgreSQL
has that of its original.
"""

from __future__ import annotations

import contextlib
import logging
import math
import time
from collections.abc import Callable

from ..base.arguments import as_number
from ..base.error import Error
from ..handoff.state import has_room_for_pins
from ..keep.keeping import Keeping
from ..local_api.registrar import WEIGHT_MAX
from ..view.service import Service
from .table import SQLITE

TAG = "memberd.database"
# When the instance has started, in ms since 1970. All instances compare the same numbers, so they agree on the later
# one even if a clock is wrong. An instance with allow_other_database lacks it, and so displaces none.
START_TAG = "memberd.database_since"
TICK_S = 0.25
# An identity can change under a running instance, as in an upgrade of PostgreSQL or when a file is replaced. So an
# instance asks for its own again when a peer's differs, and each side allows the other some time for that.
REPORT_AFTER_S, REFUSE_AFTER_S, ASK_AGAIN_S = 1, 5, 10
ADVICE = (
    "All instances need the same database, or a key loses its value when it moves; a SQLite file serves only one "
    "machine. If the two replicate each other, or the service moves to a restored copy, pass allow_other_database=True"
)

log = logging.getLogger("memberd")


class Comparison:
    """`identify` blocks, and returns "" if it can't tell. It is free of cost if `is_local`."""

    def __init__(self, service: Service, identify: Callable[[], str], is_local: bool, is_other_allowed: bool) -> None:
        self._service, self._identify, self._is_local = service, identify, is_local
        self._is_other_allowed = is_other_allowed
        self._own = self.problem = ""
        self._withheld_weight = 0.0

    def identify(self) -> None:
        self._own = self._identify()

    def first_weight(self, weight: float) -> float:
        """Beside an owner with another identity, the instance registers without keys.

        It must register, because only its tag makes the peers ask whether their own identity has changed.
        """
        if not self._differing(has_keys=True):
            return weight
        self._withheld_weight = as_number("weight", weight, WEIGHT_MAX)
        return 0.0

    def refuse_other_database(self, keeping: Keeping) -> None:
        """Stops the instance and raises, unless all owners soon have its identity.

        In a graceful reload, the old worker soon has no weight. Of two instances that start at once and both get keys,
        the lower name waits longer, and so outlasts the other. Each may get its keys before it sees those of the other,
        so it also waits a while beside a peer that has none yet.
        """
        began_at = time.monotonic()
        while self._differing(but=keeping.name):
            waited = time.monotonic() - began_at
            if owners := self._differing(but=keeping.name, has_keys=True):
                may_be_first = not self._withheld_weight and keeping.name < min(owners)
                if waited > REFUSE_AFTER_S * (2 if may_be_first else 1):
                    keeping.stop()
                    raise Error(f"{min(owners)} uses another database than this process. {ADVICE}")
            elif self._withheld_weight or waited > REFUSE_AFTER_S:
                break
            time.sleep(TICK_S)
            self._own = self._identify() or self._own
            self._update_tag(keeping)
        if self._withheld_weight:
            keeping._weight = self._withheld_weight  # So it asks for keys as any new instance does.

    def with_tag(self, tags: dict[str, str] | None) -> dict[str, str] | None:
        """The tags to register with, so that the instance never has keys without its identity.

        If the application's own tags leave no room, the peers let it pass.
        """
        start = "" if self._is_other_allowed else f"{time.time_ns() // 10**6:013}"
        with contextlib.suppress(TypeError, AttributeError):  # keep() refuses tags that are no strings.
            for name, value in (TAG, self._own), (START_TAG, start):
                if value and has_room_for_pins(tagged := {**dict(tags or {}), name: value}):
                    tags = tagged
        return tags

    def _update_tag(self, keeping: Keeping) -> None:
        if self._own and keeping.options["tags"].get(TAG) != self._own:
            with contextlib.suppress(Error):  # no room
                keeping._add_tag(TAG, self._own)

    def watch(self, keeping: Keeping) -> None:
        """Blocks until the instance has ended."""
        known: dict[str, str] = {}
        changed_at = asked_at = -math.inf
        while not (keeping.has_ended or keeping._gate.is_inherited()):
            now = time.monotonic()
            if self._is_local or (known and (asked_at < changed_at or now > asked_at + ASK_AGAIN_S)):
                self._own, asked_at = self._identify() or self._own, now
                self._update_tag(keeping)
            if (differing := self._differing(but=keeping.name)) != known:
                known, changed_at = differing, time.monotonic()
            if not known:
                self.problem = keeping._driver.exclusion = ""
            elif now > changed_at + REPORT_AFTER_S:
                self._report(keeping, known)
            time.sleep(TICK_S)

    def _differing(self, but: str = "", has_keys: bool = False) -> dict[str, str]:
        return {
            one.name: one.tags[TAG]
            for one in self._service.ring().instances.values()
            if self._own
            and not self._is_other_allowed
            and one.tags.get(TAG, self._own) != self._own
            and one.name != but
            and one.state != "ended"
            and (one.weight > 0 or not has_keys)
        }

    def _oldest_owner(self, keeping: Keeping) -> str:
        """The first to start of this instance and those with keys. Its database counts.

        An instance that has given up its keys has lost its seniority. Otherwise a rolling restart of the others would
        make it the oldest, and give it all keys.
        """
        instances = self._service.ring().instances
        if (own := instances.get(keeping.name)) is None or START_TAG not in own.tags:
            return ""
        starts = [
            (one.tags[START_TAG], one.name)
            for one in instances.values()
            if START_TAG in one.tags
            and one.state != "ended"
            and (not keeping._driver.exclusion if one is own else one.weight > 0)
        ]
        return min(starts)[1] if starts else ""

    def _report(self, keeping: Keeping, differing: dict[str, str]) -> None:
        name, first, was_reported = keeping.name, self._oldest_owner(keeping), self.problem
        if first in differing and (self._is_local or differing[first].partition(" ")[0] == SQLITE):
            reason = f"{first} is the oldest instance with keys, and uses another one"
            keeping._driver.exclusion = f"its database differs: {name} has given up its keys, because {reason}"
            self.problem = f"{name} has given up its keys, because its database differs: {reason}. {ADVICE}"
        else:
            keeping._driver.exclusion = ""
            self.problem = f"{name} and {min(differing)} seem to use different databases. {ADVICE}"
        if not was_reported:
            log.error("%s", self.problem)
