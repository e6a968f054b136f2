"""`type=` of Cluster.shard(): values that pydantic 1 or 2 validates, and writes as JSON."""

from __future__ import annotations

import dataclasses
import json
import logging
from collections.abc import Callable, Collection, Iterator
from decimal import Decimal
from typing import Any

from ..base.error import Error
from ..base.extras import install_advice
from .round_trip import Part, RoundTrip
from .unknown_fields import Extended, Tracked, UnknownFields
from .value_parts import exact_copy, place_without_json

encode = json.JSONEncoder(allow_nan=False, separators=(",", ":")).encode  # ASCII survives any database encoding.

log = logging.getLogger("memberd")


@dataclasses.dataclass
class Codec:
    """Turns a value into the text of its row, and back."""

    encode: Callable[[Any], str]
    decode: Callable[[str], Any]
    kind: Any = Any
    plain: Callable[[Any], Any] = lambda value: value  # a single value as JSON has it, without a model's serializers
    warned_fields: set[str] = dataclasses.field(default_factory=set)
    dropped_fields: Collection[str] = ()

    def load(self, text: str) -> Any:
        """What the cache has for a row: its value, or an Extended."""
        return self.decode(text) if self.kind is Any else self._unknown_fields().load(text)

    def text_of(self, cached: Any) -> str:
        return cached.text if isinstance(cached, Extended) else self.encode(cached)

    def track(self, cached: Any, given: Any) -> Any:
        """`began_with` for a block that gets this copy of the cached value."""
        return self._unknown_fields().track(cached, given) if isinstance(cached, Extended) else cached

    def _unknown_fields(self) -> UnknownFields:
        return UnknownFields(self.kind, self.encode, self.decode, self.dropped_fields)

    def copy_change(self, value: Any, began_with: Any = None) -> Any:
        """Gives what a load would give after a save. So a hold that leaves an invalid value fails, not the next one.

        Raises Lost if a change wouldn't come back.
        """
        if isinstance(began_with, Tracked):
            validated = self.copy_change(value, began_with.cached.value)
            return self._unknown_fields().carry_over(began_with, value, validated)
        copied = self._through_json(value)
        first = self._compare(value, copied, began_with)
        if first.changed_fields:  # The save writes the copy, which validation may have made a secret.
            second = self._compare(copied, self._through_json(copied), copied)
            unstable = "changes again at each save and load. A validator or serializer should keep its own result"
            self._warn_once({**dict.fromkeys(second.changed_fields, unstable), **first.warnings})
        return copied

    def copy(self, value: Any) -> Any:
        """For a read, or the start of a block. A row that an earlier model has written stays readable, and whole."""
        value = value.value if isinstance(value, Extended) else value
        copied = self._through_json(value)
        try:
            self._compare(value, copied, value)
        except Exception:  # Lost, or an error in a model's own `==`
            return exact_copy(value)
        return copied

    def _through_json(self, value: Any) -> Any:
        try:
            text = self.encode(value)
        except (TypeError, ValueError) as error:
            raise ValueError(f"{place_without_json(value, self.plain) or 'value'}: {error}") from error
        return self.decode(text)

    def _compare(self, value: Any, copied: Any, began_with: Any) -> RoundTrip:
        trip = RoundTrip(began_with)
        trip.check(Part(value, self.kind, self.encode), copied)
        return trip

    def _warn_once(self, warnings: dict[str, str]) -> None:
        for field in warnings.keys() - self.warned_fields:
            self.warned_fields.add(field)
            log.warning(
                "in a shard with type=%s, %s %s", getattr(self.kind, "__name__", self.kind), field, warnings[field]
            )


JSON = Codec(encode, json.loads)


def codec_of(kind: Any, has_default: bool) -> Codec:
    try:
        import pydantic
    except ImportError as error:
        raise Error(f"type needs pydantic: {install_advice('pydantic', 'python3-pydantic')}") from error
    try:
        if isinstance(kind, str):
            raise TypeError("give the type itself, not its name")
        codec = (codec_of_version_1 if str(pydantic.VERSION).startswith("1.") else codec_of_version_2)(pydantic, kind)
    except Exception as error:
        raise Error(f"type must be one that pydantic can validate, unlike {kind!r}: {error}") from error
    if not has_default:
        try:
            codec.decode("null")
        except ValueError:
            raise Error(f"default must make the first value of a key, because None is no {kind!r}") from None
    return codec


def codec_of_version_2(pydantic: Any, kind: Any) -> Codec:
    adapter = pydantic.TypeAdapter(kind)
    by_alias = not any(unread_fields(adapter.core_schema, "serialization_alias"))
    if not by_alias and (name := next(unread_fields(adapter.core_schema, "name"), "")):
        raise TypeError(f"it can't read the field {name} from its own JSON. Use alias=, or populate_by_name")
    options = {"mode": "json", "by_alias": by_alias, "round_trip": True, "warnings": False}  # The validation follows.
    untyped = pydantic.TypeAdapter(Any)
    return Codec(
        lambda value: encode(adapter.dump_python(value, **options)),
        adapter.validate_json,
        kind,
        lambda value: untyped.dump_python(value, mode="json"),
    )


def unread_fields(schema: Any, written_as: str, reads_names: bool = False) -> Iterator[str]:
    """The fields that validation wouldn't find under the name that this key of their schema has, and would reset to
    their defaults.
    """
    if isinstance(schema, dict) and schema.get("type") in ("model", "dataclass", "typed-dict"):
        reads_names = any(schema.get("config", {}).get(option) for option in ("populate_by_name", "validate_by_name"))
    if isinstance(schema, dict) and schema.get("type") in ("model-fields", "dataclass-args", "typed-dict"):
        for name, field in (
            schema["fields"].items()
            if isinstance(schema["fields"], dict)
            else [(one["name"], one) for one in schema["fields"]]
        ):
            # a name, a path, or a list of paths
            written, read = field.get(written_as) or name, field.get("validation_alias") or name
            if not (read in (written, [written]) or [written] in list(read) or (reads_names and written == name)):
                yield name
    for part in schema.values() if isinstance(schema, dict) else schema if isinstance(schema, (list, tuple)) else ():
        yield from unread_fields(part, written_as, reads_names)


def codec_of_version_1(pydantic: Any, kind: Any) -> Codec:
    # Only the encoders of the outermost model count.
    encoders = {Decimal: str, **getattr(getattr(kind, "__config__", None), "json_encoders", {})}
    root = pydantic.create_model(
        "Value", __root__=(kind, ...), __config__=type("Config", (), {"json_encoders": encoders})
    )
    return Codec(
        lambda value: root.construct(__root__=value).json(by_alias=True, allow_nan=False, separators=(",", ":")),
        lambda text: root(__root__=json.loads(text)).__root__,
        kind,
        lambda value: str(value) if isinstance(value, Decimal) else pydantic.json.pydantic_encoder(value),
    )
