"""The rule of `type=`: a hold raises, and names the field, if JSON would lose its change in one of these ways.

* A secret is hidden, or a serializer writes different texts as one mask.
* A part whose class the field admits returns as another class. A tuple may return as a list.
* A changed field or attribute is neither read back nor computed again. Private and excluded ones needn't be.

Whatever else a model's validators and serializers do is up to the model, such as sorting, rounding or filtering.

No message has a part of the value, which may be a secret.
"""

from __future__ import annotations

import collections
import dataclasses
import datetime
import enum
import functools
import math
import typing
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, NamedTuple

from .model_probes import is_computed, is_masked
from .value_parts import (
    MISSING,
    SCALARS,
    SEQUENCES,
    SETS,
    Field,
    attributes_of,
    descendants_of,
    fields_of,
    first_difference,
    hints_of,
    step_to,
    was_given,
    with_child,
)

UNTYPED = Any, object, dict, list, tuple, set, frozenset, typing.Dict, typing.List  # noqa: UP006
PROBES_MAX = 8  # texts of one field that a hold tests for a mask. Each test encodes the whole value.


class Lost(ValueError):
    """A change wouldn't come back."""


class Part(NamedTuple):
    """A part of the hold's value."""

    value: Any
    annotation: Any  # of the innermost field around it
    encode_with: Callable[[Any], str]  # the JSON of the whole value, with something else in place of this part
    place: str = "value"
    field: str = "the value"  # the innermost one, such as "Cart.total"
    has_enum_values: bool = False  # The model of that field replaces a member of an enum with its value.

    def child(self, name: Any, value: Any) -> Part:
        annotation = self.annotation
        for kind in filter(is_typed_dict, classes_in(annotation)) if isinstance(self.value, Mapping) else ():
            annotation = hints_of(kind).get(name, annotation)
            if getattr(kind, "__parameters__", ()) and Any in classes_in(annotation):
                annotation = typing.Union[annotation, self.annotation]  # noqa: UP007 (The latter has the arguments.)
        return self._replace(
            value=value,
            annotation=annotation,
            encode_with=lambda other: self.encode_with(with_child(self.value, name, other)),
            place=self.place + step_to(self.value, name),
        )

    def attribute(self, name: str, value: Any, field: Field) -> Part:
        return self.child(name, value)._replace(
            annotation=field.annotation,
            field=f"{type(self.value).__name__}.{name}",
            has_enum_values=has_enum_values(self.value),
        )

    def key(self, key: str) -> Part:
        def encode_with(other: str) -> str:
            return self.encode_with({other if one == key else one: item for one, item in self.value.items()})

        return self._replace(value=key, encode_with=encode_with, place=f"a key of {self.place}")


class RoundTrip:
    """Compares a value with the copy that has come back from its JSON."""

    def __init__(self, began_with: Any) -> None:
        self.changed_fields: list[str] = []
        self.warnings: dict[str, str] = {}  # by field
        self._began_with = began_with
        self._probe_counts: collections.Counter[str] = collections.Counter()  # by field
        self._computed: set[tuple[type, str]] = set()

    def check(self, mine: Part, copy: Any) -> None:
        """Raises Lost."""
        if first_difference(mine.value, copy) is None:
            return
        count = len(self.changed_fields)
        if (fields := fields_of(mine.value.__class__)) is not None:
            self._check_object(mine, copy, fields)
        elif is_root_model(copy):  # The hold has assigned what belongs inside.
            [(name, field)] = (fields_of(copy.__class__) or {}).items()
            self.check(mine._replace(annotation=field.annotation), getattr(copy, name))
        elif isinstance(mine.value, Mapping):
            self._check_mapping(mine, copy)
        elif isinstance(mine.value, SEQUENCES + SETS):
            self._check_collection(mine, copy)
        elif not isinstance(mine.value, Iterator):  # The serializer has used it up.
            self._check_mask(mine, copy)
            check_class(mine, copy)
        if len(self.changed_fields) == count:
            self.changed_fields.append(mine.field)

    def _check_mask(self, mine: Part, copy: Any) -> None:
        text, copied = revealed(mine.value), revealed(copy)
        is_secret = text is not mine.value
        if is_secret and text and (not isinstance(text, str) or copied == str(mine.value)):
            raise masked(mine)
        if not isinstance(text, str) or is_shortened(text, copied):
            return
        self._probe_counts[mine.field] += 1
        wrap: Any = type(mine.value) if is_secret else str
        if self._probe_counts[mine.field] <= PROBES_MAX and is_masked(text, lambda one: mine.encode_with(wrap(one))):
            raise masked(mine)

    def _check_object(self, mine: Part, copy: Any, fields: dict[str, Field]) -> None:
        if copy is None:
            return
        if not is_same_class(type(mine.value), type(copy)):
            raise other_class(mine, copy)
        copies = attributes_of(copy, fields)
        for name, value in attributes_of(mine.value, fields).items():
            if first_difference(value, copied := copies.get(name, MISSING)) is None:
                continue
            is_extra = name in copies and not dataclasses.is_dataclass(mine.value)
            field = fields.get(name) or Field((name,), is_read=is_extra)
            part = mine.attribute(name, value, field)
            if not field.is_read:
                self._check_unread(part, name, self._objects_at_start[type(mine.value)].get(mine.place), copy)
            elif was_given(copy, name):
                self.check(part, copied)
            else:
                raise Lost(f"{part.place} wouldn't come back: validation doesn't find it in the JSON")

    def _check_unread(self, mine: Part, name: str, earlier: Any, copy: Any) -> None:
        """For the attribute `name`. `earlier` is the object that was in the place of `copy` when the hold began."""
        self.changed_fields.append(mine.field)
        if first_difference(mine.value, getattr(earlier, name, MISSING)) is None:
            return
        if (type(copy), name) not in self._computed:
            copied, others = getattr(copy, name, MISSING), self._objects_at_start[type(copy)].values()
            varies = any(first_difference(copied, getattr(one, name, MISSING)) is not None for one in others)
            if copied is MISSING or not (varies or is_rounding_error(mine.value, copied) or is_computed(copy, name)):
                raise Lost(f"{mine.place} wouldn't come back: it is no field, or one with init=False")
            self._computed.add((type(copy), name))
        self.warnings[mine.field] = "is computed again at each load, so what a hold assigns to it isn't saved"

    @functools.cached_property
    def _objects_at_start(self) -> dict[type, dict[str, Any]]:
        """By class and place."""
        objects: dict[type, dict[str, Any]] = collections.defaultdict(dict)
        for place, part in descendants_of(self._began_with):
            objects[type(part)][place] = part
        return objects

    def _check_mapping(self, mine: Part, copy: Any) -> None:
        if (fields := fields_of(copy.__class__)) is not None:
            return self._check_coerced_mapping(mine, copy, fields)
        if not isinstance(copy, Mapping):
            return
        gone = [key for key in mine.value if key not in copy]
        added = [key for key in copy if key not in mine.value]
        renamed = {gone[index]: key for index, key in paired(gone, added)}
        has_text_keys = any(isinstance(key, str) for key in copy)
        for key in gone:
            place = mine.place + step_to(mine.value, key)
            if not isinstance(key, str) and has_text_keys:
                raise Lost(f"the key of {place} would come back as a str. Give its field an exact type")
            if key in renamed:
                self._check_mask(mine.key(key), renamed[key])
            elif is_undeclared_key(mine, key, copy):
                raise Lost(f"{place} wouldn't come back: its TypedDict has no such key")
        for key, value in mine.value.items():
            if key in copy or key in renamed:
                self.check(mine.child(key, value), copy[renamed.get(key, key)])

    def _check_coerced_mapping(self, mine: Part, copy: Any, fields: dict[str, Field]) -> None:
        """The hold has assigned a dict where a model belongs. The model may ignore further keys, but not all keys."""
        names = {alias: name for name, field in fields.items() for alias in field.names}
        copies = attributes_of(copy, fields)
        for key, value in mine.value.items():
            name, item = names.get(key, key), mine.child(key, value)
            field = fields.get(name) or Field((name,))
            if field.is_excluded or first_difference(value, copies.get(name, MISSING)) is None:
                continue
            if name not in copies and any(was_given(copy, one) for one in fields):
                self.warnings[mine.field] = f"has got a dict with a key that is no field of {type(copy).__name__}"
            elif not field.is_read:
                self._check_unread(item, name, None, copy)
            elif name in copies and was_given(copy, name):
                self.check(item._replace(annotation=field.annotation), copies[name])
            else:
                raise Lost(f"{item.place} wouldn't come back: {type(copy).__name__} reads no such field")

    def _check_collection(self, mine: Part, copy: Any) -> None:
        if type(mine.value) not in (list, tuple) and not (isinstance(mine.value, SETS) and isinstance(copy, SETS)):
            check_class(mine, copy)
        items = list(mine.value)
        for index, copied in paired(items, copy if isinstance(copy, SEQUENCES + SETS) else ()):
            self.check(mine.child(index, items[index]), copied)


def paired(originals: Iterable[Any], results: Iterable[Any]) -> Iterator[tuple[int, Any]]:
    """The index of each item that has a copy, and that copy.

    A model may sort, filter and normalise. So an item's copy is one that looks the same or similar, or one of its
    class, or any other. The last items choose first, because a limit on the length usually removes the oldest.
    """
    items, copies = dict(enumerate(originals)), dict(enumerate(results))
    traits: list[Callable[[Any], Any]] = [repr, letters_and_digits_of, type, lambda _: None]
    for trait in traits:
        alike = collections.defaultdict(list)
        for index, one in copies.items():
            alike[trait(one)].append(index)
        for index in reversed(list(items)):
            if partners := alike[trait(items[index])]:
                del items[index]
                yield index, copies.pop(partners.pop())


def letters_and_digits_of(value: Any) -> str:
    return "".join(filter(str.isalnum, value if isinstance(value, str) else repr(value))).casefold()


def revealed(value: Any) -> Any:
    return value.get_secret_value() if hasattr(value, "get_secret_value") else value


def is_shortened(text: str, copy: Any) -> bool:
    """A limit on the length is no mask, although it writes different texts as one."""
    return isinstance(copy, str) and bool(copy.strip()) and text.strip().lower().startswith(copy.strip().lower())


def is_rounding_error(mine: Any, copy: Any) -> bool:
    return (
        isinstance(mine, float) and isinstance(copy, (int, float)) and math.isclose(mine, copy, rel_tol=0, abs_tol=1e-9)
    )


def is_undeclared_key(mine: Part, key: Any, copy: Mapping[Any, Any]) -> bool:
    """Whether a TypedDict has dropped this key. The annotation may also be that of a dict around it."""
    classes = classes_in(mine.annotation)
    declared = [hints_of(kind).keys() for kind in classes if is_typed_dict(kind)]
    return bool(copy or dict not in classes) and any(key not in keys and copy.keys() <= keys for keys in declared)


def check_class(mine: Part, copy: Any) -> None:
    kind = type(mine.value)
    if isinstance(mine.value, float) and not math.isfinite(mine.value) and not isinstance(copy, float):
        raise other_class(mine, copy)
    if kind in SCALARS or kind is type(copy) or copy is None:
        return
    if mine.has_enum_values and isinstance(mine.value, enum.Enum) and kind in classes_in(mine.annotation):
        return
    is_time_as_text = isinstance(mine.value, (datetime.date, datetime.time)) and isinstance(copy, str)
    admitted = classes_in(mine.annotation)
    if is_time_as_text or Any in admitted or kind in admitted:
        raise other_class(mine, copy)


def classes_in(annotation: Any, aliases: tuple[Any, ...] = ()) -> list[Any]:
    """All that an annotation mentions, with Any for whatever leaves a type open."""
    origin, arguments = typing.get_origin(annotation), typing.get_args(annotation)
    if origin is typing.Literal:
        return [type(one) for one in arguments]
    if origin is typing.Annotated:
        return classes_in(arguments[0], aliases)
    if annotation in (parameter for alias in aliases for parameter in alias.__type_params__):
        return []  # The alias has arguments for it.
    inner = [kind for one in arguments if one is not ... for kind in classes_in(one, aliases)]
    if type(alias := origin or annotation).__name__ == "TypeAliasType":  # of a `type` statement. It may be recursive.
        lacks_arguments = alias.__type_params__ and not arguments
        named = [] if alias in aliases else classes_in(alias.__value__, (*aliases, alias))
        return named + ([Any] if lacks_arguments else inner)
    if arguments:
        return [origin, *inner]
    if hasattr(annotation, "__supertype__"):  # of NewType
        return classes_in(annotation.__supertype__, aliases)
    return [annotation] if isinstance(annotation, type) and annotation not in UNTYPED else [Any]


def is_same_class(mine: type, copy: type) -> bool:
    """Validation gives a generic model the parameters of its field: Page becomes Page[int]."""
    return mine is copy or (issubclass(copy, mine) and copy.__name__.startswith(f"{mine.__name__}["))


def is_root_model(value: Any) -> bool:
    return any(getattr(type(value), flag, False) for flag in ("__pydantic_root_model__", "__custom_root_type__"))


def is_typed_dict(kind: Any) -> bool:
    return hasattr(kind, "__total__")


def has_enum_values(model: Any) -> bool:
    config = getattr(model, "model_config", None) or getattr(model, "__pydantic_config__", {})
    return bool(config.get("use_enum_values") or getattr(getattr(model, "__config__", None), "use_enum_values", False))


def masked(mine: Part) -> Lost:
    return Lost(
        f"{mine.place} wouldn't come back, because its JSON is a mask. "
        "Mask it only in a model for responses; a secret needs a serializer that reveals it"
    )


def other_class(mine: Part, copy: Any) -> Lost:
    return Lost(
        f"{mine.place} is a {type(mine.value).__name__}, and would come back from JSON as a "
        f"{type(copy).__name__}. Give its field an exact type"
    )
