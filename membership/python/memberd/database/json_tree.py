"""Lines up three forms of a typed value: its objects, the JSON that its model writes, and the JSON of its row."""

from __future__ import annotations

import collections
import contextlib
import dataclasses
import functools
import heapq
import json
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, get_args, get_origin

from .round_trip import is_root_model, is_typed_dict
from .value_parts import MISSING, SCALARS, SEQUENCES, SETS, fields_of, hints_of

Path = tuple[Any, ...]

compact = functools.partial(json.dumps, separators=(",", ":"))


@dataclasses.dataclass(eq=False)
class Node:
    """An object or an array of the written JSON."""

    value: Any  # MISSING if a serializer hides which object this is
    written: Any
    stored_at: Path
    is_text: bool = False  # Its parent has it as a string, as for pydantic.Json.
    owner: str = ""  # the name of its model, dataclass or TypedDict
    unknown: dict[str, Any] = dataclasses.field(default_factory=dict)  # stored fields that its model doesn't declare
    unset: set[str] = dataclasses.field(default_factory=set)  # fields that aren't stored, and have their defaults
    rivals: list[int] = dataclasses.field(default_factory=list)  # stored items, of which it is unclear which remain
    children: dict[Any, Node] = dataclasses.field(default_factory=dict)  # by key or index of `written`

    def walk(self) -> Iterator[Node]:
        yield self
        for child in self.children.values():
            yield from child.walk()

    def label(self, name: str) -> str:
        return f"{self.owner}.{name}" if self.owner else name

    def keep_only(self, is_kept: Callable[[Node, str], bool]) -> list[str]:
        """Filters the unknown fields of the whole tree, and returns the labels of the rest."""
        labels: set[str] = set()
        for node in self.walk():
            node.unknown = {name: one for name, one in node.unknown.items() if is_kept(node, name)}
            labels.update(map(node.label, node.unknown))
        return sorted(labels)

    def merged(self) -> Any:
        """The written JSON with the unknown fields.

        One of those may be an unset field under its new name, and the default must not replace it for the next release.
        """
        result = self.written.copy() if is_container(self.written) else self.written
        for step, child in self.children.items():
            result[step] = child.merged()
        for name, one in self.unknown.items():
            result.setdefault(name, one)
        for name in self.unset if self.unknown else ():
            del result[name]
        return compact(result) if self.is_text else result


def unrooted(value: Any, annotation: Any) -> tuple[Any, Any]:
    """What a root model has inside, with its annotation. Any other value stays as it is."""
    while is_root_model(value):
        [(name, field)] = (fields_of(value.__class__) or {}).items()
        value, annotation = getattr(value, name), field.annotation
    return value, annotation


def tree_of(value: Any, annotation: Any, written: Any, stored: Any = None, stored_at: Path = ()) -> Node:
    value, annotation = unrooted(value, annotation)
    node = Node(value, opened(written), stored_at, is_text=isinstance(written, str))
    written, stored = node.written, opened(stored)
    parts: dict[Any, Any] = {}
    stored = stored if type(stored) is type(written) else type(written)()
    sources: dict[Any, Any] = {}
    if isinstance(written, dict):
        node.owner, declared, parts = describe(value, annotation, written)
        if declared is not None:
            node.unknown = {name: one for name, one in stored.items() if name not in written and name not in declared}
        if node.unknown:
            node.unset = {key for key in keys_with_defaults(value) if key in written and key not in stored}
        sources = sources_of_keys(written, stored, parts)
    elif isinstance(written, list):
        items = list(value) if isinstance(value, SEQUENCES + SETS) and len(value) == len(written) else []
        parts = {index: (item, annotation) for index, item in enumerate(items) if agrees(item, written[index])}
        paths = paths_of_texts(parts, written) if stored else set()
        comparable = with_written_keys(stored, parts, written)
        lists = ([opened_at(opened(item), paths) for item in one] for one in (written, comparable))
        sources, node.rivals = sources_of_items(*lists)
    for step, child in steps_of(written):
        part, kind = parts.get(step, (MISSING, annotation))
        if is_container(child) or (has_parts(part) and is_container(opened(child))):
            source = sources.get(step)
            node.children[step] = tree_of(
                part, kind, child, None if source is None else stored[source], (*stored_at, source)
            )
    return node


def with_written_keys(stored: list[Any], parts: dict[Any, Any], written: list[Any]) -> list[Any]:
    """The stored items, with the written key in place of an alias. Otherwise that field couldn't tell them apart."""
    samples = {item.__class__: written[index] for index, (item, _) in parts.items() if isinstance(written[index], dict)}
    keys = {
        alias: key
        for kind, sample in samples.items()
        for field in (fields_of(kind) or {}).values()
        for key in sample.keys() & field.names
        for alias in field.inputs
        if not any(alias in one for one in samples.values())
    }
    return [
        {keys[key] if key in keys and keys[key] not in item else key: one for key, one in item.items()}
        if keys and isinstance(item, dict)
        else item
        for item in stored
    ]


def paths_of_texts(parts: dict[Any, Any], written: list[Any]) -> set[Path]:
    """Where any item has an object as a string. Such a string differs from the stored one by the unknown fields."""

    def paths_in(node: Node, path: Path) -> Iterator[Path]:
        if node.is_text:
            yield path
        for step, child in node.children.items():
            yield from paths_in(child, (*path, step))

    return {
        path
        for index, (item, annotation) in parts.items()
        if has_parts(item) and any(is_container(opened(leaf)) for _, leaf in leaves_of(written[index]))
        for path in paths_in(tree_of(item, annotation, written[index]), ())
    }


def opened_at(document: Any, paths: set[Path], path: Path = ()) -> Any:
    document = opened(document) if path in paths else document
    if not (paths and is_container(document)):
        return document
    children = {step: opened_at(child, paths, (*path, step)) for step, child in steps_of(document)}
    return children if isinstance(document, dict) else list(children.values())


def describe(value: Any, annotation: Any, written: dict[str, Any]) -> tuple[str, set[str] | None, dict[Any, Any]]:
    """The name of the class, the keys that it declares, and the part with its annotation for each written key.

    A plain mapping declares None: it reads all keys, though its validator may filter them.
    """
    if (fields := fields_of(value.__class__)) is not None:
        parts, declared = {}, {key for field in fields.values() for key in field.inputs}
        for name, field in fields.items():
            if (key := next((key for key in field.names if key in written), None)) is not None:
                parts[key] = getattr(value, name, MISSING), [field.annotation, annotation]
            else:  # Only here do all names count: a field that is written under its alias may not read its own name.
                declared.update(field.names)
        return type(value).__name__.partition("[")[0], declared, parts
    if not isinstance(value, Mapping):
        return "", set(), {}
    has_same_keys = value.keys() == written.keys() or len(value) != len(written)
    items = value if has_same_keys else dict(zip(written, value.values()))
    for kind in typed_dicts_in(annotation):
        if value.keys() <= (hints := hints_of(kind) or kind.__annotations__).keys():
            return kind.__name__, set(hints), {key: (one, [hints.get(key), annotation]) for key, one in items.items()}
    return "", None, {key: (one, annotation) for key, one in items.items()}


def typed_dicts_in(annotation: Any, aliases: tuple[Any, ...] = ()) -> Iterator[Any]:
    """Takes a list too: a field's annotation, then the outer ones, which have the arguments of a generic class."""
    origin = get_origin(annotation) or annotation
    parts = annotation if isinstance(annotation, list) else list(get_args(annotation))
    if is_typed_dict(origin):
        yield origin
    elif hasattr(origin, "__supertype__"):  # of NewType
        parts = [origin.__supertype__]
    elif type(origin).__name__ == "TypeAliasType" and origin not in aliases:  # It may be recursive.
        parts, aliases = [origin.__value__, *parts], (*aliases, origin)
    for part in parts:
        yield from typed_dicts_in(part, aliases)


def keys_with_defaults(value: Any) -> Iterator[str]:
    """A factory's default counts only if it is empty: another one may be a time, or an id."""
    for name, field in (fields_of(value.__class__) or {}).items():
        part = getattr(value, name, MISSING)
        is_empty = isinstance(part, (list, dict, set)) and not part
        if is_empty or any(one is part or (type(part) in SCALARS and one == part) for one in field.defaults):
            yield from field.names


def agrees(item: Any, written: Any) -> bool:
    """False if this may be the JSON of another item, as when a serializer sorts a list."""
    if not isinstance(written, dict):
        return True
    parts = describe(item, Any, written)[2]
    return all(
        written[key] == part
        for key, (part, _) in parts.items()
        if type(part) in (str, int) and type(written.get(key)) is type(part)
    )


def sources_of_keys(written: dict[str, Any], stored: dict[str, Any], parts: dict[Any, Any]) -> dict[str, str]:
    """The stored key of each written one. An alias or a validator may have renamed it."""
    sources = {key: key for key in written if key in stored}
    added = {key: one for key, one in written.items() if key not in stored and is_container(one)}
    missing = {key: one for key, one in stored.items() if key not in written}
    if added and missing:
        sources |= Unpaired(missing).take_most_alike(added)
    # An ordinary string may look like JSON too. So only Json fields are opened, and they choose last.
    texts = {key for key, (part, _) in parts.items() if isinstance(written.get(key), str) and has_parts(part)}
    added = {key: opened(one) for key, one in written.items() if key in texts and key not in stored}
    missing = {key: opened(one) for key, one in missing.items() if added and key not in sources.values()}
    return sources | Unpaired(missing).take_most_alike(added) if missing else sources


class Unpaired:
    """The stored parts that have no written one yet, with an index of their values."""

    def __init__(self, stored: dict[Any, Any]) -> None:
        self.leaves = {source: dict(leaves_of(one)) for source, one in stored.items()}
        self._paths = collections.Counter(path for leaves in self.leaves.values() for path in leaves)
        self._holders: dict[Any, dict[Any, None]] = collections.defaultdict(dict)  # by leaf, in the stored order
        for source, leaves in self.leaves.items():
            for leaf in leaves.items():
                self._holders[leaf][source] = None

    def remove(self, source: Any) -> None:
        for leaf in self.leaves.pop(source).items():
            self._paths[leaf[0]] -= 1
            del self._holders[leaf][source]

    def matches(self, written: Any) -> Iterator[Any]:
        """The parts that contradict none of its values."""
        leaves = list(leaves_of(written))
        holders: list[dict[Any, Any]] = [
            self._holders[leaf] for leaf in leaves if self._paths[leaf[0]] == len(self.leaves)
        ]
        return (source for source in min([self.leaves, *holders], key=len) if self.is_match(source, leaves))

    def is_match(self, source: Any, leaves: Iterable[tuple[Path, Any]]) -> bool:
        return source in self.leaves and all(self.leaves[source].get(path, one) == one for path, one in leaves)

    def closest(self, written: Any) -> tuple[int, Any]:
        """The most values that a part has in common with it, and that part. The search begins with the rarest value."""
        holders = sorted((self._holders[leaf] for leaf in leaves_of(written)), key=len)
        best: tuple[int, Any] = 0, None
        for passed, sources in enumerate(holders):
            for source in sources:
                if best[0] >= len(holders) - passed:
                    return best
                if (score := sum(source in one for one in holders)) > best[0]:
                    best = score, source
        return best

    def take_most_alike(self, written: dict[Any, Any]) -> dict[Any, Any]:
        """Pairs parts that have a value in common, those with the most first."""
        queue = sorted((-self.closest(one)[0], order, step) for order, (step, one) in enumerate(written.items()))
        pairs = {}
        while queue:
            rank, order, step = heapq.heappop(queue)
            score, source = self.closest(written[step])
            if score and score == -rank:
                pairs[step] = source
                self.remove(source)
            elif score:  # Another part has taken its first choice.
                heapq.heappush(queue, (-score, order, step))
        return pairs


def sources_of_items(written: list[Any], stored: list[Any]) -> tuple[dict[int, int], list[int]]:
    """The stored index of each written item, and the rivals. A validator may have sorted, cut or changed the items."""
    left = Unpaired({index: one for index, one in enumerate(stored) if is_container(one)})
    items = {index: one for index, one in enumerate(written) if left.leaves and is_container(one)}
    cuts = [
        {index: start + index for index in items}
        for start in ((0, len(stored) - len(written)) if len(written) < len(stored) else ())
        if all(left.is_match(start + index, leaves_of(item)) for index, item in items.items())
    ]
    if len(cuts) == 1:
        return cuts[0], []
    sources = {}
    for index, item in items.items():
        if (source := next(left.matches(item), None)) is not None:
            sources[index] = source
            left.remove(source)
    changed = {index: item for index, item in items.items() if index not in sources}
    sources |= left.take_most_alike(changed)
    sources |= dict(zip([index for index in items if index not in sources], left.leaves))
    removed = left.leaves.keys() - sources.values()
    for index, source in sources.items() if removed else ():
        for rival in left.matches(items[index]) if index not in changed else ():
            if rival in removed and stored[rival] != stored[source]:
                return sources, [source, rival]
    return sources, []


def has_all_keys(written: Any, stored: Any) -> bool:
    """Whether each stored key is written in its place. This is much faster than lining up changed items."""
    if written == stored or not is_container(stored := opened(stored)):
        return True
    written = opened(written)
    if type(written) is not type(stored) or len(written) < len(stored):
        return False
    return all(
        (isinstance(stored, list) or step in written) and has_all_keys(written[step], child)
        for step, child in steps_of(stored)
    )


def has_parts(value: Any) -> bool:
    return type(value) not in SCALARS and (
        isinstance(value, (Mapping, *SEQUENCES, *SETS)) or fields_of(value.__class__) is not None
    )


def opened(document: Any) -> Any:
    """The object or array that a string has as JSON. Anything else stays as it is."""
    if isinstance(document, str) and document.lstrip().startswith(("{", "[")):
        with contextlib.suppress(ValueError, RecursionError):
            return json.loads(document)
    return document


def is_container(document: Any) -> bool:
    return isinstance(document, (dict, list))


def steps_of(document: Any) -> Any:
    return document.items() if isinstance(document, dict) else enumerate(document) if is_container(document) else ()


def leaves_of(document: Any, path: Path = ()) -> Iterator[tuple[Path, Any]]:
    if not is_container(document):
        yield path, document
    for step, child in steps_of(document):
        yield from leaves_of(child, (*path, step))
