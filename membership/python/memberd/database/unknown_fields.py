"""A save keeps the stored fields that the model neither reads nor writes, such as those of a later release.

A load finds these fields, and they stay beside the cached value. In a hold, each follows its object:

1. wherever the block has moved that object;
2. or to the object of the same class that has replaced it in a field, or under a key of a dict;
3. or to an equal copy, also beside such a replacement.

Otherwise the block has removed the object, and its fields go with it. But if a new object may be a changed copy of
it, the hold is refused: a guess could lose the field, or give it to the wrong object. The same holds if the object has
nothing of its own in common with its replacement, but with another new object.

shapes.py applies the first rule more quickly, for the blocks that need no other.
"""

from __future__ import annotations

import collections
import contextlib
import dataclasses
import json
from collections.abc import Callable, Collection, Iterator
from typing import Any, NamedTuple

from .json_tree import Node, Path, compact, has_all_keys, is_container, leaves_of, opened, steps_of, tree_of
from .round_trip import Lost
from .shapes import Shape, Snapshot, Unclear, shape_of
from .value_parts import MISSING, are_identical, fields_of

REPEATS = 20  # A random default with few values often comes out the same twice.


@dataclasses.dataclass(slots=True)
class Encoded:
    """What the cache has in place of a value. It stands for the same value for ever; the rest is filled in later."""

    value: Any
    text: str = ""  # of the row, with its unknown fields. Without such fields, it is "" until a hold has encoded it.
    names: frozenset[str] = frozenset()  # of the unknown fields
    copy_text: str = ""  # Decoding it gives a copy of the value.
    shape: Shape | None = None


class Tracked(NamedTuple):
    """An Encoded at the start of a block. If it has unknown fields, `objects` are those that the block has got."""

    cached: Encoded
    objects: Snapshot | Node | None


class UnknownFields:
    """`dropped` are the fields that the application gives up, as "Lot.note", or as "note" for all classes."""

    def __init__(
        self, kind: Any, encode: Callable[[Any], str], decode: Callable[[str], Any], dropped: Collection[str]
    ) -> None:
        self._kind, self._encode, self._decode, self._dropped = kind, encode, decode, dropped

    def load(self, text: str) -> Encoded:
        try:
            value = self._decode(text)
        except ValueError as error:
            if (accepted := self._without_forbidden(text, error)) is None:
                raise
            text, value = accepted, self._decode(accepted)
        try:
            written = self._encode(value)
        except (TypeError, ValueError):  # The row's requests report that.
            return Encoded(value)
        if written == text or has_all_keys(json.loads(written), json.loads(text)):
            return Encoded(value)
        stored, is_read = json.loads(text), dict[str, bool]()

        def is_kept(node: Node, name: str) -> bool:
            if self._is_dropped(node, name):
                return False
            if (label := node.label(name)) not in is_read:
                is_read[label] = self._changes_value(text, variants_of(stored, node, name))
            return not is_read[label]

        tree = tree_of(value, self._kind, json.loads(written), stored)
        return extended(value, tree) if tree.keep_only(is_kept) else Encoded(value)

    def track(self, cached: Encoded, given: Any) -> Tracked:
        # The copy may differ, as when a validator has removed the items that have expired meanwhile.
        if cached.shape and are_identical([given], [cached.value]):
            return Tracked(cached, Snapshot(cached.shape, given, self._kind))
        tree = self._tree_of(given, json.loads(cached.text), cached.names)
        with contextlib.suppress(Unclear):
            return Tracked(cached, Snapshot(shape_of(tree), given, self._kind))
        return Tracked(cached, tree)

    def carry_over(self, began_with: Tracked, left: Any, validated: Any) -> Encoded:
        """What to cache and save, if the block has left this value. Raises Lost."""
        held, objects = self._tree_of(left, None, ()), began_with.objects
        assert objects
        Transfer(objects.tree() if isinstance(objects, Snapshot) else objects, held).run()
        tree = self._tree_of(validated, held.merged(), began_with.cached.names)
        for node in tree.walk():
            if labels := [label for index in node.rivals for label in labels_at(held, (*node.stored_at, index))]:
                raise refusal(labels, "a validator has removed one of several items that differ only in it")
        if not (labels := tree.keep_only(lambda node, name: True)):
            return Encoded(validated)
        for _ in range(2):
            result = extended(validated, tree)
            if not self._changes_value(compact(tree.written), iter([result.text])):
                return result
            for node in tree.walk():  # A validator may tell a missing field from its default.
                node.unset = set()
        raise refusal(labels, "the model would read the new value differently beside it")

    def _is_dropped(self, node: Node, name: str) -> bool:
        return name in self._dropped or node.label(name) in self._dropped

    def _without_forbidden(self, text: str, error: Any) -> str | None:
        """The row without the dropped fields that a model with extra="forbid" has refused, if it is valid then."""
        names = {label.rpartition(".")[2] for label in self._dropped}
        try:
            stored = row = json.loads(text)
            places = places_in(stored, [one for one in error.errors() if names.intersection(one["loc"][-1:])])
            for place in sorted(places, key=len, reverse=True):
                row = with_field(row, place[:-1], place[-1], MISSING)
            value = self._decode(compact(row))
            nodes = tree_of(value, self._kind, json.loads(self._encode(value)), stored).walk()
        except (AttributeError, LookupError, TypeError, ValueError):  # The first error stands.
            return None
        dropped = {(*node.stored_at, name) for node in nodes for name in node.unknown if self._is_dropped(node, name)}
        return compact(row) if places <= dropped else None

    def _tree_of(self, value: Any, stored: Any, names: Collection[str]) -> Node:
        tree = tree_of(value, self._kind, json.loads(self._encode(value)), stored)
        tree.keep_only(lambda node, name: name in names)
        return tree

    def _changes_value(self, text: str, variants: Iterator[str]) -> bool:
        """Whether the model makes another value of any variant, or refuses one.

        Only running the model shows what its validators read. What differs between two runs on the same text, such as
        a time or a random default, doesn't count.
        """
        written = self._encode(self._decode(text))
        for variant in variants:
            try:
                if (found := self._encode(self._decode(variant))) == written:
                    continue
            except Exception:
                return True
            before = leaves_in(written)
            paths = {path for path, _ in before ^ leaves_in(found)}
            for _ in range(REPEATS):
                if paths:
                    paths -= {path for path, _ in before ^ leaves_in(self._encode(self._decode(text)))}
            if paths:
                return True
        return False


def leaves_in(text: str) -> set[Any]:
    return set(leaves_of(json.loads(text)))


def extended(value: Any, tree: Node) -> Encoded:
    return Encoded(value, compact(tree.merged()), frozenset(name for node in tree.walk() for name in node.unknown))


def labels_at(node: Node, path: Path) -> list[str]:
    """Of the unknown fields in a part of the tree."""
    if path:
        return labels_at(node.children[path[0]], path[1:]) if path[0] in node.children else []
    return [one.label(name) for one in node.walk() for name in one.unknown]


def variants_of(stored: Any, node: Node, name: str) -> Iterator[str]:
    """The row without this field, and with another value in it: the stored one may equal a default."""
    present = node.unknown[name]
    yield compact(with_field(stored, node.stored_at, name, MISSING))
    if isinstance(present, bool):
        other: Any = not present
    elif isinstance(present, (int, float)):
        other = present + 1
    elif is_container(present):
        other = type(present)() if present else ["x"] if isinstance(present, list) else {"x": "x"}
    else:
        other = f"x{present or ''}"
    yield compact(with_field(stored, node.stored_at, name, other))


def places_in(document: Any, errors: list[Any]) -> set[Path]:
    """Of pydantic's errors. Where a location has several readings, the refused value and the other errors decide."""
    places: set[Path] = set()
    for error in sorted(errors, key=lambda one: len(one["loc"]), reverse=True):
        paths = [path for path, value in readings_of(document, error["loc"]) if error.get("input", value) == value]
        places.update([path for path in paths if path not in places][:1])
    return places


def readings_of(document: Any, location: Path) -> Iterator[tuple[Path, Any]]:
    """Each path, with its value. A location also has steps that JSON lacks, such as a tag, which may equal a key."""
    parts = dict(steps_of(opened(document)))
    for index, step in enumerate(location, start=1):
        if step in parts:
            inner = readings_of(parts[step], location[index:]) if location[index:] else [((), parts[step])]
            found = [((step, *rest), value) for rest, value in inner]
            yield from found
            if found and step not in parts.values():  # It is no tag.
                return


def with_field(document: Any, path: Path, name: str, value: Any) -> Any:
    """A copy in which the object at this path has another value in a field, or lacks the field for MISSING."""
    result = opened(document).copy()
    if path:
        result[path[0]] = with_field(result[path[0]], path[1:], name, value)
    elif value is MISSING:
        del result[name]
    else:
        result[name] = value
    return compact(result) if isinstance(document, str) else result


class Transfer:
    """Gives the nodes of a block's result the unknown fields of those that it began with."""

    def __init__(self, old: Node, new: Node) -> None:
        self._old, self._new = old, new
        self._by_identity = {id(node.value): node for node in old.walk() if node.value is not MISSING}
        survivors = (self._by_identity.get(id(node.value)) for node in new.walk())
        self._taken = {node for node in survivors if node}
        self._origins: dict[Node, Node] = {}  # by new node

    def run(self) -> None:
        self._follow(self._new, self._old)
        changed = {
            new: old
            for new, old in self._origins.items()
            if old.owner and id(new.value) not in self._by_identity and new.written != old.written
        }
        copied = self._follow_copies_of(changed.values())
        self._follow_equal_copies()
        self._taken |= copied
        self._refuse_changed_copies(list(self._old.walk()), list(self._new.walk()), changed)
        for new, old in self._origins.items():
            if isinstance(new.written, list):
                self._refuse_replaced_items(old, new)
                self._refuse_changed_copies(old.children.values(), new.children.values(), {})
            else:
                new.unknown = old.unknown
                new.unset = {name for name in old.unset if new.written.get(name, MISSING) == old.written[name]}

    def _follow(self, new: Node, replaced: Node | None) -> None:
        old = self._by_identity.get(id(new.value))
        if not old and replaced and replaced not in self._taken and is_same_kind(replaced, new):
            old = replaced
        if old:
            self._origins[new] = old
            self._taken.add(old)
        has_same_steps = old and (isinstance(new.written, dict) or new.written == old.written)
        for step, child in new.children.items():
            self._follow(child, old.children.get(step) if old and has_same_steps else None)

    def _follow_equal_copies(self) -> None:
        gone, chosen = collections.defaultdict(list), {}
        for old in self._old.walk():
            if old not in self._taken:
                gone[old.owner, compact(old.written)].append(old)
        for new in self._new.walk() if gone else ():
            if new not in self._origins:
                key = new.owner, compact(new.written)
                if original := next((old for old in gone[key] if old not in self._taken), None):
                    chosen[key] = original
                self._follow(new, original)
        for key, original in chosen.items():
            for old in gone[key]:
                if old not in self._taken and old.owner and old.merged() != original.merged():
                    labels = labels_at(old, ()) + labels_at(original, ())
                    raise refusal(labels, "the hold has left a copy of one of several objects that differ only in it")

    def _follow_copies_of(self, replaced: Collection[Node]) -> set[Node]:
        """For a block that archives a copy of an object, and replaces the object. Returns the old nodes with a copy."""
        by_text = {(old.owner, compact(old.written)): old for old in replaced}
        copied = set()
        for new in self._new.walk() if by_text else ():
            if new not in self._origins and (old := by_text.get((new.owner, compact(new.written)))):
                for part, original in zip(new.walk(), old.walk()):
                    copied.add(self._origins.setdefault(part, original))
        return copied

    def _refuse_replaced_items(self, old: Node, new: Node) -> None:
        """A new item of a list may be a changed copy of the missing one whose place it has."""
        added = collections.defaultdict(list)
        for place, item in places_of(new, self._origins.get):
            added[place].append(item)
        for place, item in places_of(old, lambda one: one if one in self._taken else None):
            self._refuse_doubt(item, added[place])

    def _refuse_changed_copies(self, olds: Collection[Node], news: Collection[Node], changed: dict[Node, Node]) -> None:
        """A new object may be a changed copy of a missing one if it has a value that only the missing one had.

        `changed` has the old object of each replacement. One that has kept no such value counts as new, and the old
        object as missing.
        """
        missing = [old for old in olds if old not in self._taken and self._labels_at_risk(old)]
        if not (missing or changed):
            return
        counts = collections.Counter((old.owner, leaf) for old in olds for leaf in leaves_of(old.written))

        def own_leaves(old: Node) -> set[Any]:
            return {leaf for leaf in leaves_of(old.written) if counts[old.owner, leaf] == 1}

        unrelated = {new: old for new, old in changed.items() if own_leaves(old).isdisjoint(leaves_of(new.written))}
        added = collections.defaultdict(list)
        for new in news:
            for leaf in leaves_of(new.written) if new not in self._origins or new in unrelated else ():
                added[leaf].append(new)
        for old in [*missing, *unrelated.values()]:
            for leaf in own_leaves(old):
                self._refuse_doubt(old, added[leaf])

    def _refuse_doubt(self, missing: Node, successors: list[Node]) -> None:
        if any(is_same_kind(missing, one) for one in successors) and (labels := self._labels_at_risk(missing)):
            raise refusal(labels, "the hold may have replaced its object with a changed copy. Change it in place")

    def _labels_at_risk(self, old: Node) -> list[str]:
        return [one.label(name) for one in old.walk() if one is old or one not in self._taken for name in one.unknown]


def places_of(items: Node, origin_of: Callable[[Node], Node | None]) -> Iterator[tuple[Node | None, Node]]:
    """Each item that isn't in both lists, after the nearest earlier one that is."""
    previous = None
    for item in items.children.values():
        if origin := origin_of(item):
            previous = origin
        else:
            yield previous, item


def is_same_kind(old: Node, new: Node) -> bool:
    """A hold may assign a dict where a model belongs."""
    are_objects = all(fields_of(node.value.__class__) is not None for node in (old, new))
    return type(old.written) is type(new.written) and (old.owner == new.owner or not are_objects)


def refusal(labels: list[str], reason: str) -> Lost:
    labels = sorted(set(labels))
    return Lost(
        f"its row has {', '.join(labels)}, which this process's model doesn't know and can't keep: {reason}. "
        f"If no release needs that any more, give shard() drop_fields={labels!r}"
    )
