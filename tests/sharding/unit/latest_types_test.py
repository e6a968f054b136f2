"""The cases of `type=` of shard() that need Python 3.14 or pydantic 2.

Debian 12 has neither, so system:debian-python leaves them out.

latest_types_test.py [TEST]...
"""

import json
import typing
import unittest

import pydantic

from tests.sharding.unit.unknown_fields_test import A, B, C, Item, after_hold

from memberd.database.value_types import codec_of


class UnknownFields(unittest.TestCase):
    def test_an_object_in_a_string_of_json_keeps_them(self):
        class Parcel(pydantic.BaseModel):
            first: pydantic.Json[Item]
            rest: list[pydantic.Json[Item]]
            label: str

        def change(parcel):
            parcel.first.count += 1
            parcel.rest.reverse()

        row = {"first": json.dumps(A), "rest": [json.dumps(B), json.dumps(C)], "label": json.dumps(A)}
        saved = after_hold(Parcel, row, change, holds=3)
        self.assertEqual([json.loads(one) for one in (saved["first"], *saved["rest"])], [A | {"count": 4}, C, B])
        self.assertEqual(saved["label"], row["label"])

    def test_so_it_does_in_a_renamed_field(self):
        class Parcel(pydantic.BaseModel):
            content: pydantic.Json[Item] = pydantic.Field(validation_alias=pydantic.AliasChoices("content", "old"))

        self.assertEqual(json.loads(after_hold(Parcel, {"old": json.dumps(A)})["content"]), A)

    def test_so_it_does_in_an_item_of_a_list_that_a_validator_sorts_or_caps(self):
        class Parcel(pydantic.BaseModel):
            content: pydantic.Json[Item]

        row = [{"content": json.dumps(one)} for one in (C, A, B)]
        for validator, expected in (
            (lambda parcels: sorted(parcels, key=lambda one: one.content.sku), [A, B, C]),
            (lambda parcels: parcels[-2:], [A, B]),
        ):
            saved = after_hold(typing.Annotated[list[Parcel], pydantic.AfterValidator(validator)], row)
            self.assertEqual([json.loads(one["content"]) for one in saved], expected)

    def test_items_that_differ_only_in_a_renamed_field_keep_their_own_when_a_validator_sorts_them(self):
        class Line(pydantic.BaseModel):
            code: str = pydantic.Field(validation_alias=pydantic.AliasChoices("code", "sku"))

        kind = typing.Annotated[list[Line], pydantic.AfterValidator(lambda lines: sorted(lines, key=repr))]
        saved = [(one["code"], one["colour"]) for one in after_hold(kind, [C, A, B])]
        self.assertEqual(saved, [("a", "red"), ("b", "blue"), ("c", "green")])

    def test_a_forbidden_field_is_dropped_if_the_tag_of_a_union_is_also_a_key(self):
        class Text(pydantic.BaseModel, extra="forbid"):
            type: typing.Literal["text"]
            text: str

        class Image(pydantic.BaseModel, extra="forbid"):
            type: typing.Literal["image"]
            image: dict[str, str]

        kind = list[typing.Annotated[Text | Image, pydantic.Field(discriminator="type")]]
        parts = [{"type": "text", "text": "a"}, {"type": "image", "image": {"url": "b"}}]
        self.assertEqual(after_hold(kind, [part | {"note": 1} for part in parts], dropped={"note"}), parts)
        parts[1]["image"]["note"] = "mine"
        self.assertEqual(after_hold(kind, [parts[1] | {"note": 1}], dropped={"Image.note"}), parts[1:])


class LostChanges(unittest.TestCase):
    def test_an_alias_or_a_deferred_annotation_hides_no_loss(self):
        program = """
class Order(pydantic.BaseModel):
    aliased: Places[Place] = []
    deferred: Address | None = None
class Address(typing.TypedDict):
    city: str
type Place = Address
type Places[T] = list[T | Places[T]]
"""
        exec(program, names := dict(globals()))
        names["Order"].model_rebuild(_types_namespace=names)
        codec, address = codec_of(names["Order"], True), {"city": "Ulm", "zip": "89073"}
        for field, value in ("aliased", [address]), ("deferred", address):
            with self.subTest(field), self.assertRaisesRegex(ValueError, "zip"):
                codec.copy_change(names["Order"]().model_copy(update={field: value}))
        order = names["Order"]().model_copy(update={"aliased": ({"city": "Ulm"},)})
        self.assertEqual(codec.copy_change(order).aliased, [{"city": "Ulm"}])

    def test_nor_does_a_generic_typed_dict(self):
        kind = typing.TypeVar("kind")

        class Address(typing.TypedDict):
            city: str

        class Box(typing.TypedDict, typing.Generic[kind]):
            content: kind

        with self.assertRaisesRegex(ValueError, "zip"):
            codec_of(Box[Address], True).copy_change({"content": {"city": "Ulm", "zip": "89073"}})


if __name__ == "__main__":
    unittest.main()
