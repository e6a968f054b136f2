"""What shard_history_test.py has recorded, and the rules that it must keep.

A key's list lives from its first item to its deletion. Items are unique, so the first item names the list. A trigger
copies each deleted row to the table `archive`.
"""

import collections
import dataclasses
import json
import math

STORED = """SELECT key, CAST(value AS text), 1 FROM memberd_shards UNION ALL SELECT key, value, 0 FROM archive"""


@dataclasses.dataclass
class Request:
    key: str
    item: str
    sent_at: float
    answered_at: float = math.inf
    outcome: str = "no answer"
    index: int = -1
    alarm: str = ""  # as history_appender.py takes it
    found_alarm: str = ""
    first: str = ""  # of the list that its hold has appended to. Only servers with alarms delete, and tell it.


class Records:
    """`deletions` has the list that each deleting block has seen, by its item. `effects` has (key, first item, length,
    last item) of the list that each handler has acted on, and must be older than `rows`."""

    def __init__(self, effects, rows, requests, deletions):
        self.effects, self.requests = effects, requests
        self.rows = [(key, json.loads(text), is_live) for key, text, is_live in rows]
        self.stored = {items[0]: items for _, items, _ in self.rows}
        self.live = {key: items for key, items, is_live in self.rows if is_live}
        self.keys = {items[0]: key for key, items, _ in self.rows}
        # By list, the deletions that may have committed. A handler's has no request.
        self.deletions = collections.defaultdict(dict)
        for item, seen in deletions.items():
            if seen and self.outcome(item) != "elsewhere":
                self.deletions[seen[0]][item] = seen
        # The changes that share a save with a deletion never reach the table.
        self.lists = dict(self.stored)
        for first, item, seen in self.acknowledged_deletions():
            self.lists[first], self.keys[first] = seen, requests[item].key

    def outcome(self, item):
        return self.requests[item].outcome if item in self.requests else "no answer"

    def acknowledged_deletions(self):
        for first, deletions in self.deletions.items():
            yield from ((first, item, seen) for item, seen in deletions.items() if self.outcome(item) == "ok")

    def is_live(self, first):
        return self.live.get(self.keys.get(first), [None])[0] == first

    def violations(self):
        for one in self.requests.values():
            if one.outcome == "ok" and one.alarm != "delete":
                first = one.first or self.live.get(one.key, [""])[0]
                lists = [self.lists.get(first, []), *([] if self.is_live(first) else self.deletions[first].values())]
                if not any(items[one.index : one.index + 1] == [one.item] for items in lists):
                    yield f"an acknowledged item is lost, or not where its hold put it: {one}"
        counts = collections.Counter(item for items in self.lists.values() for item in items)
        yield from (f"{item} is stored {count} times" for item, count in counts.items() if count > 1)
        for first, items in self.lists.items():
            latest_sent_at = 0.0
            for one in (self.requests[item] for item in items if not item.startswith("fired@")):
                if one.outcome == "elsewhere" or one.key != self.keys[first]:
                    yield f"an item that got Elsewhere, or that of another key, is stored in {self.keys[first]}: {one}"
                if one.outcome == "ok" and one.answered_at < latest_sent_at:
                    yield f"an item follows one that was sent after its acknowledgement: {one}"
                latest_sent_at = max(latest_sent_at, one.sent_at)

    def deletion_violations(self):
        counts = collections.Counter(items[0] for _, items, _ in self.rows)
        yield from (f"the list {first} has returned after its deletion" for first in counts if counts[first] > 1)
        for key, items, is_live in self.rows:
            if not is_live and not any(seen[: len(items)] == items for seen in self.deletions[items[0]].values()):
                yield f"a row of {key} is deleted, but no hold that has seen it has deleted it: {items}"
        acknowledged = list(self.acknowledged_deletions())
        counts = collections.Counter(first for first, _, _ in acknowledged)
        for first, item, seen in acknowledged:
            stored = self.stored.get(first, [])
            if self.is_live(first) or counts[first] > 1 or seen[: len(stored)] != stored:
                yield f"an acknowledged deletion hasn't ended the list {first}: {self.requests[item]}"

    def effect_violations(self):
        for key, first, length, last in self.effects:
            if self.stored.get(first, [])[length - 1 : length] != [last]:
                yield f"a handler of {key} has acted on an unsaved value, which ends with {last}"

    def alarm_violations(self):
        """Replays each list, which has the key's saved holds in their order. Call this when the table has no alarm
        left."""
        for first, items in self.lists.items():
            key, alarm = self.keys[first], "None"
            for item in items:
                if one := self.requests.get(item):
                    if one.outcome == "ok" and one.found_alarm != alarm:
                        yield f"a hold hasn't found the alarm {alarm}: {one}"
                    alarm = alarm if one.alarm == "keep" else one.alarm
                    continue
                if alarm == "None":
                    yield f"{key} has fired without an alarm, so twice or after a cancellation: {item}"
                elif int(item.removeprefix("fired@")) < int(alarm):
                    yield f"{key} has fired before {alarm}: {item}"
                alarm = "None"
            if alarm != "None" and self.is_live(first):
                yield f"the alarm {alarm} of {key} is lost"

    def counts(self):
        archived = [items[0] for _, items, is_live in self.rows if not is_live]
        return {
            "fired alarms": sum(item.startswith("fired@") for items in self.lists.values() for item in items),
            "effects": len(self.effects),
            "deletions by requests": len(list(self.acknowledged_deletions())),
            "deletions by handlers": sum(not self.deletions[first].keys() & self.requests.keys() for first in archived),
        }
