"""The quick way to keep unknown fields: a hold descends only into the parts that its block has changed.

It applies the first rule of unknown_fields.py alone, by which the fields follow their object. The other rules, and all
refusals, concern a block that has both removed an object with unknown fields and added an object. Such a block is
Unclear, and so is a value whose objects don't line up with their JSON. unknown_fields.py then compares the whole value.

A part is unchanged if its JSON is equal and it consists of the same objects. The JSON alone would miss two items that
have changed places, and differ only in their unknown fields.
"""

from __future__ import annotations

import dataclasses
import operator
from collections.abc import Mapping
from typing import Any

from .json_tree import Node, agrees, describe, has_parts, is_container, unrooted
from .value_parts import MISSING, SEQUENCES, SETS, fields_of


class Unclear(Exception):
    """Identity alone doesn't say where the unknown fields belong."""


@dataclasses.dataclass(eq=False, slots=True)
class Shape:
    """A json_tree.Node without its object. It never changes, so the versions of a value share their unchanged parts."""

    written: Any
    merged: Any  # with the unknown fields
    owner: str
    unknown: dict[str, Any]
    unset: set[str]
    lacks_defaults: bool  # It or a part of it has unset fields.
    children: dict[Any, Shape]  # by key or index of `written`
    attributes: tuple[str, ...] | None  # of a model or a dataclass: those that have the children's objects
    parts: list[Shape | None]  # for each of parts_of(): its child, or None for a single value
    has_grandchildren: bool

    def parts_of(self, value: Any) -> list[Any]:
        if self.attributes is not None:
            return [getattr(value, name, MISSING) for name in self.attributes]
        return list(value.values() if isinstance(value, Mapping) else value)


def new_shape(node: Node, children: dict[Any, Shape], objects: list[Any]) -> Shape:
    """`objects` are those of the children. Ignores the node's own children."""
    merged = node.written.copy()
    for step, child in children.items():
        merged[step] = child.merged
    unset = node.unset if node.unknown else set()
    if node.unknown:
        merged |= {name: one for name, one in node.unknown.items() if name not in merged}
        for name in unset:
            del merged[name]
    lacks_defaults = bool(unset) or any(map(operator.attrgetter("lacks_defaults"), children.values()))
    is_deep = any(map(operator.attrgetter("children"), children.values()))
    shape = Shape(node.written, merged, node.owner, node.unknown, unset, lacks_defaults, children, None, [], is_deep)
    if children:
        by_identity = dict(zip(map(id, objects), children.values()))
        if (fields := fields_of(node.value.__class__)) is not None:
            shape.attributes = tuple(name for name in fields if id(getattr(node.value, name, MISSING)) in by_identity)
        shape.parts = list(map(by_identity.get, map(id, shape.parts_of(node.value))))
        merged_of = operator.attrgetter("merged")
        if list(map(merged_of, filter(None, shape.parts))) != list(map(merged_of, children.values())):
            raise Unclear  # A serializer has reordered or hidden them.
    return shape


def shape_of(node: Node) -> Shape:
    """Raises Unclear."""
    if node.is_text or not (is_container(node.written) and has_parts(node.value)):
        raise Unclear
    children = {step: shape_of(child) for step, child in node.children.items()}
    return new_shape(node, children, [child.value for child in node.children.values()])


class Snapshot:
    """The objects of a block's value at its start, each with its shape."""

    def __init__(self, shape: Shape, value: Any, kind: Any) -> None:
        self._shape, (self._value, _), self._kind = shape, unrooted(value, kind), kind
        self._shapes: dict[int, Shape | None] = {id(self._value): shape}  # by id() of the object
        self._parts: dict[int, list[Any]] = {}  # the same. It keeps the objects alive, so that their ids stay theirs.
        self._found: set[int] = set()  # the objects that the block has left
        self._has_new_object = False
        if shape.children:
            self._note_parts(shape, self._value)

    def _note_parts(self, shape: Shape, value: Any) -> None:
        parts = self._parts[id(value)] = shape.parts_of(value)
        self._shapes.update(zip(map(id, parts), shape.parts))
        for child, part in zip(shape.parts, parts) if shape.has_grandchildren else ():
            if child and child.children:
                self._note_parts(child, part)

    def tree(self) -> Node:
        """What json_tree.tree_of() would have given at the start of the block."""
        return self._node_of(self._shape, self._value)

    def _node_of(self, shape: Shape, value: Any) -> Node:
        objects = [part for child, part in zip(shape.parts, self._parts.get(id(value), ())) if child]
        children = {step: self._node_of(child, part) for (step, child), part in zip(shape.children.items(), objects)}
        return Node(value, shape.written, (), False, shape.owner, shape.unknown, shape.unset, [], children)

    def shape_after(self, left: Any, written: Any) -> Shape:
        """Of the value that the block has left, which the model writes as `written`. Raises Unclear."""
        left, annotation = unrooted(left, self._kind)
        self._found.add(id(left))
        shape = self._changed(left, annotation, written)
        missing = map(self._shapes.get, self._shapes.keys() - self._found) if self._has_new_object else ()
        if any(one and one.unknown for one in missing):
            raise Unclear
        return shape

    def _is_unchanged(self, shape: Shape, value: Any) -> bool:
        """For an object whose JSON is equal to that of its shape."""
        before, parts = self._parts[id(value)], shape.parts_of(value)
        if len(before) != len(parts) or not all(map(operator.is_, before, parts)):
            return False
        self._found.update(map(id, parts))
        return not shape.has_grandchildren or all(
            self._is_unchanged(child, part) for child, part in zip(shape.parts, parts) if child and child.children
        )

    def _changed(self, value: Any, annotation: Any, written: Any) -> Shape:
        old, node = self._shapes.get(id(value)), Node(value, written, ())
        if isinstance(written, dict) and (isinstance(value, Mapping) or fields_of(value.__class__) is not None):
            node.owner, _, described = describe(value, annotation, written)
            parts = [(step, one, *described.get(step, (MISSING, Any))) for step, one in written.items()]
            self._has_new_object |= not old
            if old:
                node.unknown = old.unknown
                node.unset = {name for name in old.unset if written.get(name, MISSING) == old.written[name]}
        elif isinstance(written, list) and isinstance(value, SEQUENCES + SETS) and len(value) == len(written):
            parts = list(zip(range(len(written)), written, value, [annotation] * len(written)))
        else:
            raise Unclear
        children, objects = {}, []
        for step, one, part, kind in parts:
            child = self._shapes.get(id(part))
            if not (child and child.written == one and (not child.children or self._is_unchanged(child, part))):
                if not is_container(one):
                    if has_parts(part):  # The model writes it as a string.
                        raise Unclear
                    continue
                if isinstance(written, list) and not agrees(part, one):
                    raise Unclear
                child = self._changed(part, kind, one)
            children[step] = child
            objects.append(part)
        self._found.update(map(id, objects))
        return new_shape(node, children, objects)
