"""Takes a typed value apart: the attributes of models of pydantic 1 and 2 and of dataclasses, and what they declare."""

from __future__ import annotations

import array
import collections
import contextlib
import copy
import dataclasses
import enum
import functools
import itertools
import math
import operator
import typing
from collections.abc import Callable, Iterator, Mapping
from typing import Any, NamedTuple

SCALARS = frozenset({str, int, float, bool, type(None)})  # JSON has these as they are.
SEQUENCES, SETS = (list, tuple, collections.deque), (set, frozenset)
MISSING: Any = object()


class Field(NamedTuple):
    names: tuple[str, ...]  # under which JSON may have it
    annotation: Any = Any
    is_read: bool = True  # Validation takes it from JSON, unlike a dataclass's field with init=False.
    is_excluded: bool = False
    inputs: tuple[str, ...] = ()  # further keys from which validation takes it
    defaults: tuple[Any, ...] = ()  # what its descriptions give as its constant default


@functools.lru_cache(maxsize=1024)
def fields_of(kind: Any) -> dict[str, Field] | None:
    """None unless this is a model or a dataclass."""
    if hasattr(kind, "__pydantic_fields_set__"):
        return {name: field_of(name, one.annotation, [one]) for name, one in kind.model_fields.items()}
    if hasattr(kind, "__fields_set__"):
        return {name: field_of(name, one.annotation, [one.field_info, one]) for name, one in kind.__fields__.items()}
    if not dataclasses.is_dataclass(kind):
        return None
    hints, described = hints_of(kind), getattr(kind, "__pydantic_fields__", {})
    fields = {}
    for one in dataclasses.fields(kind):
        hint = hints.get(one.name, Any)
        descriptions = [one, one.default, described.get(one.name), *getattr(hint, "__metadata__", ())]
        fields[one.name] = field_of(one.name, hint, descriptions)
    return fields


def field_of(name: str, annotation: Any, descriptions: list[Any]) -> Field:
    def values_of(option: str) -> list[Any]:
        return [getattr(one, option, None) for one in descriptions]

    aliases = [alias for alias in values_of("serialization_alias") + values_of("alias") if isinstance(alias, str)]
    is_read = all(init is not False for init in values_of("init"))
    is_private = name.startswith("_") and not is_read
    is_excluded = is_private or any(one is True for one in values_of("exclude"))
    choices = [one for alias in values_of("validation_alias") for one in getattr(alias, "choices", [alias])]
    inputs = tuple(one for one in choices if isinstance(one, str))
    return Field((*aliases, name), annotation, is_read, is_excluded, inputs, tuple(values_of("default")))


def hints_of(kind: Any) -> dict[str, Any]:
    try:
        return typing.get_type_hints(kind, include_extras=True)
    except Exception:  # An annotation names a local class.
        return {}


def attributes_of(value: Any, fields: dict[str, Field]) -> dict[str, Any]:
    """What the application can expect back: not its private attributes, excluded fields and cached properties."""
    found = {name: getattr(value, name, MISSING) for name, field in fields.items() if not field.is_excluded}
    for name in getattr(value, "__dict__", fields).keys() - fields.keys():
        is_cached = hasattr(getattr(type(value), name, None), "func")
        if not (name.startswith("_") or is_cached):
            found[name] = type(part) if is_resource(part := getattr(value, name)) else part
    if hasattr(type(value), "__pydantic_extra__"):
        found.update(value.__pydantic_extra__ or {})
    return found


def was_given(value: Any, name: str) -> bool:
    """False if the validation of a model hasn't found this field. A dataclass doesn't tell."""
    given = getattr(value, "__pydantic_fields_set__", None)
    return name in (getattr(value, "__fields_set__", [name]) if given is None else given)


def is_resource(value: Any) -> bool:
    """An object such as a lock or a client, which each copy makes anew. Only its class can be compared."""
    is_data = type(value) in SCALARS or isinstance(value, (enum.Enum, type)) or dataclasses.is_dataclass(value)
    return compares_by_identity(value) and not is_data


def children_of(value: Any) -> dict[Any, Any] | None:
    """By name, key or index. None for a single value, and for a set."""
    if (fields := fields_of(value.__class__)) is not None:
        return attributes_of(value, fields)
    if isinstance(value, Mapping):
        return dict(value)
    return dict(enumerate(value)) if isinstance(value, SEQUENCES) else None


def with_child(parent: Any, name: Any, child: Any) -> Any:
    """A shallow copy that has another attribute, item or element. No validator runs."""
    if isinstance(parent, Mapping):
        return {**parent, name: child}
    if fields_of(parent.__class__) is None:
        make = getattr(parent, "_make", type(parent))  # of a named tuple
        return make(child if index == name else one for index, one in enumerate(parent))
    result = copy.copy(parent)
    if hasattr(result, "__dict__"):  # In pydantic 1, both share it.
        object.__setattr__(result, "__dict__", dict(vars(parent)))
    if name in (getattr(result, "__pydantic_extra__", None) or ()):
        result.__pydantic_extra__[name] = child
    else:
        object.__setattr__(result, name, child)
    return result


def exact_copy(value: Any) -> Any:
    """A deep copy, which shares the unsaved attributes that can't be copied, such as a lock."""
    shared = {}
    for _, part in descendants_of(value):
        fields = fields_of(part.__class__) or {}
        saved = {name for name, field in fields.items() if field.is_read and not field.is_excluded}
        names = {*fields, *getattr(part, "__dict__", ()), *getattr(part, "__private_attributes__", ())}
        for name in names - saved if fields else ():
            attribute = getattr(part, name, None)
            try:
                copy.deepcopy(attribute)
            except Exception:
                shared[id(attribute)] = attribute
    return copy.deepcopy(value, shared)


def step_to(parent: Any, name: Any) -> str:
    return f"[{name!r:.40}]" if fields_of(parent.__class__) is None else f".{name}"


def descendants_of(value: Any, place: str = "value") -> Iterator[tuple[str, Any]]:
    yield place, value
    for name, child in (children_of(value) or {}).items():
        yield from descendants_of(child, place + step_to(value, name))


def first_difference(one: Any, other: Any) -> str | None:
    """A place such as ".moves[2].column", "" for the values themselves, or None if they are the same.

    `==` won't do: a class may compare only some of its fields, and in pydantic 1 a model equals a dict.
    """
    kind = type(one)
    if kind in SCALARS:
        return None if one == other else ""
    if (
        kind is type(other)
        and kind in (list, dict)
        and SCALARS.issuperset(map(type, one if kind is list else one.values()))
    ):
        if one == other:
            return None
    children = children_of(one)
    if children is None:
        return None if is_equal(one, other) else ""
    if kind is not type(other):
        return ""
    others = children_of(other) or {}
    for name, child in children.items():
        if (place := first_difference(child, others.get(name, MISSING))) is not None:
            return step_to(one, name) + place
    return None if len(children) == len(others) else ""


def are_identical(ones: list[Any], others: list[Any]) -> bool:
    """Whether the values in each place have the same classes, order and content. Then first_difference() finds none.

    It compares all parts of one class and field together, so a list of a thousand models takes a few calls.
    """
    kinds = list(map(type, ones))
    if kinds != list(map(type, others)):
        return False
    if len(distinct := set(kinds)) == 1:
        return are_identical_of_kind(kinds[0], ones, others)
    for kind in distinct:
        is_of_kind = list(map(operator.is_, kinds, itertools.repeat(kind)))
        if not are_identical_of_kind(kind, *(list(itertools.compress(side, is_of_kind)) for side in (ones, others))):
            return False
    return True


def are_identical_of_kind(kind: Any, ones: list[Any], others: list[Any]) -> bool:
    def agree_in(part_of: Callable[[Any], Any]) -> bool:
        return are_identical(list(map(part_of, ones)), list(map(part_of, others)))

    def agree_in_items(items_of: Callable[[Any], Any]) -> bool:
        return are_identical(*(list(itertools.chain.from_iterable(map(items_of, side))) for side in (ones, others)))

    if kind is float:  # 0.0 equals -0.0.
        return array.array("d", ones).tobytes() == array.array("d", others).tobytes()
    if kind in SCALARS:
        return ones == others
    if (fields := fields_of(kind)) is not None:
        names = [name for name, field in fields.items() if not field.is_excluded]
        names += ["__pydantic_extra__"] * hasattr(kind, "__pydantic_extra__")
        try:
            has_only_fields = not hasattr(ones[0], "__dict__") or fields.keys() >= set().union(
                *map(vars, ones + others)
            )
            return all(agree_in(operator.attrgetter(name)) for name in names) and (
                has_only_fields or agree_in(functools.partial(attributes_of, fields=fields))
            )
        except AttributeError:  # A field has no value.
            return False
    if issubclass(kind, SETS) and SCALARS.issuperset(map(type, itertools.chain(*ones, *others))):
        return ones == others  # Their order may differ.
    if issubclass(kind, (Mapping, *SEQUENCES, *SETS)):
        has_same_items = list(map(len, ones)) == list(map(len, others)) and agree_in_items(iter)
        return has_same_items and (not issubclass(kind, Mapping) or agree_in_items(operator.methodcaller("values")))
    return ones == others and agree_in(str)  # Equal times and decimals may differ in their zones and digits.


def is_equal(one: Any, other: Any) -> bool:
    """An object of a class without `==` is equal to one with the same state."""
    if one == other:
        return True
    if type(one) is not type(other) or not compares_by_identity(one) or one is MISSING:
        return False
    with contextlib.suppress(TypeError):  # It can't be pickled.
        return first_difference(one.__reduce_ex__(2)[1:3], other.__reduce_ex__(2)[1:3]) is None
    return False


def compares_by_identity(value: Any) -> bool:
    return type(value).__eq__ is object.__eq__


def place_without_json(value: Any, plain: Callable[[Any], Any]) -> str:
    """The first single value that JSON can't hold, or "". pydantic's own error doesn't say where it is."""
    for place, part in descendants_of(value):
        if isinstance(part, float) and not math.isfinite(part):
            return place
        if type(part) not in SCALARS and children_of(part) is None:
            try:
                plain(part)
            except (TypeError, ValueError):
                return place
    return ""
