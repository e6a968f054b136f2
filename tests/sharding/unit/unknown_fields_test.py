"""A shard with `type=` keeps the stored fields that its model doesn't know, with the installed pydantic.

unknown_fields_test.py [TEST]...
"""

import copy
import dataclasses
import json
import random
import time
import typing
import unittest
import uuid

import pydantic
import typing_extensions

import tests.support  # noqa: F401 (it makes memberd importable)

from memberd.database.value_types import codec_of

IS_VERSION_1 = pydantic.VERSION.startswith("1.")


def before_validator(function):
    if IS_VERSION_1:
        return pydantic.root_validator(pre=True, allow_reuse=True)(function)
    return pydantic.model_validator(mode="before")(classmethod(function))


@dataclasses.dataclass
class Item:
    sku: str = ""
    count: int = 0


class Address(typing_extensions.TypedDict):
    city: str


class Cart(pydantic.BaseModel):
    price: int = 0
    items: list[Item] = []
    saved: list[Item] = []
    gift: typing.Optional[Item] = None
    by_number: dict[int, Item] = {}
    address: typing.Optional[Address] = None


def item(sku, count=1, **more):
    return {"sku": sku, "count": count, **more}


A, B, C = item("a", colour="red"), item("b", colour="blue"), item("c", colour="green")


def after_hold(kind, row, block=lambda value: None, dropped=(), holds=1):
    """The row that the holds save. The block changes its value in place, or returns another."""
    codec = codec_of(kind, True)
    codec.dropped_fields = dropped
    cached = codec.load(json.dumps(row))
    for _ in range(holds):
        given = codec.copy(cached)
        began_with = codec.track(cached, given)
        left = block(given)
        cached = codec.copy_change(given if left is None else left, began_with)
    return json.loads(codec.text_of(cached))


def items_after(block, items=(A, B, C)):
    return after_hold(Cart, {"items": items}, lambda cart: block(cart.items) and None)["items"]


class Kept(unittest.TestCase):
    def test_new_fields_outlast_the_holds_of_an_older_model_at_any_depth(self):
        def change(cart):
            cart.price += 1
            cart.gift.count += 1
            cart.address["city"] += "!"

        row = {"price": 1, "items": [A], "saved": [], "gift": B, "by_number": {"7": C}, "note": None}
        row |= {"address": {"city": "Ulm", "zip": "89073"}, "tags": {"x": [1]}}
        changed = {"price": 4, "gift": B | {"count": 4}, "address": {"city": "Ulm!!!", "zip": "89073"}}
        self.assertEqual(after_hold(Cart, row, change, holds=3), row | changed)
        for kind, row in (
            (Item, A),
            (list[Item], [A, B]),
            (dict[str, list[Item]], {"x": [A]}),
            (tuple[Item, int], [A, 1]),
        ):
            self.assertEqual(after_hold(kind, row), row)

    def test_a_typed_dict_keeps_them_however_its_annotation_names_it(self):
        content, address = typing.TypeVar("content"), {"city": "Ulm", "zip": "89073"}

        @dataclasses.dataclass
        class Box(typing.Generic[content]):
            inside: content

        cases = [(dict[str, Address], {"city": address})]
        if not IS_VERSION_1:
            cases += [(Box[Address], {"inside": address})]
            cases += [(typing_extensions.TypeAliasType("Addresses", list[Address]), [address])]
        for kind, row in cases:
            self.assertEqual(after_hold(kind, row), row)

    def test_the_fields_of_an_item_follow_it(self):
        self.assertEqual(items_after(list.reverse), [C, B, A])
        self.assertEqual(items_after(lambda items: items.pop(0)), [B, C])
        self.assertEqual(items_after(lambda items: items.insert(0, Item("d", 1))), [item("d"), A, B, C])
        self.assertEqual(items_after(lambda items: [items.pop(0), items.append(Item("d", 1))]), [B, C, item("d")])
        self.assertEqual(items_after(lambda items: setattr(items[1], "sku", "x")), [A, B | {"sku": "x"}, C])
        self.assertEqual(items_after(lambda items: items.pop(0), [A, A | {"colour": "x"}]), [A | {"colour": "x"}])
        self.assertEqual(items_after(list.clear), [])
        row = after_hold(Cart, {"items": [A, B]}, lambda cart: cart.saved.append(cart.items.pop()))
        self.assertEqual((row["items"], row["saved"]), ([A], [B]))

    def test_a_copy_or_a_replacement_keeps_them(self):
        row = after_hold(Cart, {"items": [A, B], "note": "x"}, copy.deepcopy)
        self.assertEqual((row["items"], row["note"]), ([A, B], "x"))
        self.assertEqual(after_hold(Item, A, lambda one: dataclasses.replace(one, count=2)), A | {"count": 2})
        row = after_hold(Cart, {"gift": A}, lambda cart: setattr(cart, "gift", {"sku": "a", "count": 2}))
        self.assertEqual(row["gift"], A | {"count": 2})
        self.assertIsNone(after_hold(Cart, {"gift": A}, lambda cart: setattr(cart, "gift", None))["gift"])

    def test_they_follow_the_items_that_a_validator_sorts_and_filters(self):
        class Best(pydantic.BaseModel):
            items: list[Item] = []
            best = (pydantic.validator if IS_VERSION_1 else pydantic.field_validator)("items")(
                lambda items: sorted(items, key=lambda one: -one.count)[:2]
            )

        row = after_hold(Best, {"items": [A, B | {"count": 2}, C]}, lambda best: setattr(best.items[1], "count", 3))
        self.assertEqual(row["items"], [A | {"count": 3}, B | {"count": 2}])

    def test_an_older_model_puts_no_default_beside_a_field_that_has_been_renamed(self):
        row = {"name": "a", "count": 1}
        self.assertEqual(after_hold(Item, row, lambda one: setattr(one, "count", 2), holds=2), row | {"count": 2})
        self.assertEqual(after_hold(Item, row, lambda one: setattr(one, "sku", "b")), row | {"sku": "b"})

    def test_the_name_of_a_field_that_reads_only_its_alias_is_kept(self):
        class Lot(pydantic.BaseModel):
            price: int = pydantic.Field(0, alias="cost")

        class ByName(
            pydantic.BaseModel, **{"allow_population_by_field_name" if IS_VERSION_1 else "populate_by_name": True}
        ):
            price: int = pydantic.Field(0, alias="cost")

        self.assertEqual(after_hold(Lot, {"price": 5}), {"price": 5})
        self.assertEqual(after_hold(ByName, {"price": 5}), {"cost": 5})

    def test_a_random_default_hides_none(self):
        class Lot(pydantic.BaseModel):
            id: uuid.UUID = pydantic.Field(default_factory=uuid.uuid4)

        class Turn(pydantic.BaseModel):
            die: int = pydantic.Field(default_factory=lambda: random.randint(1, 6))

        self.assertEqual(after_hold(Lot, {"note": "x"}).keys(), {"id", "note"})
        for _ in range(50):
            self.assertEqual(after_hold(Turn, {"note": "x"}).keys(), {"die", "note"})

    def test_a_hold_that_may_have_replaced_an_item_is_refused_and_names_the_field(self):
        def replace(items):
            items[1] = dataclasses.replace(items[1], count=2)

        def replace_and_move(items):
            items.append(dataclasses.replace(items.pop(0), count=2))

        for block in replace, replace_and_move:
            self.assertRaisesRegex(ValueError, r"drop_fields=\['Item.colour'\]", items_after, block)

    def test_a_changed_copy_in_another_list_or_under_another_key_is_refused_too(self):
        def move(cart):
            cart.saved.append(dataclasses.replace(cart.items.pop(), count=2))

        def renumber(cart):
            cart.by_number[8] = dataclasses.replace(cart.by_number.pop(7), count=2)

        def exchange(cart):
            cart.by_number = {8: Item("d", 1)}

        row = {"items": [A], "by_number": {"7": B}}
        for block in move, renumber:
            self.assertRaisesRegex(ValueError, r"drop_fields=\['Item.colour'\]", after_hold, Cart, row, block)
        self.assertEqual(after_hold(Cart, row, exchange)["by_number"], {"8": item("d")})

    def test_a_copy_of_a_replaced_object_keeps_them(self):
        def archive(cart):
            cart.saved.append(copy.copy(cart.gift))
            cart.gift = Item("d")

        self.assertEqual(after_hold(Cart, {"gift": A}, archive)["saved"], [A])

    def test_copies_that_change_places_never_get_the_fields_of_another_object(self):
        def shift(items):
            return {key + 1: copy.copy(one) for key, one in items.items()}

        def swap(items):
            return {1: copy.copy(items[2]), 2: copy.copy(items[1])}

        def count_up(items):
            return {key: dataclasses.replace(one, count=one.count + 1) for key, one in items.items()}

        kind, row = dict[int, Item], {"1": A, "2": B | {"count": 2}}
        for block in shift, swap:
            self.assertRaisesRegex(ValueError, r"drop_fields=\['Item.colour'\]", after_hold, kind, row, block)
        self.assertEqual(after_hold(kind, row, count_up), {"1": A | {"count": 2}, "2": B | {"count": 3}})

    def test_a_string_that_looks_like_json_is_not_taken_for_a_renamed_object(self):
        class Order(pydantic.BaseModel):
            line: Item

            @before_validator
            def rename(cls, row):
                return {"line": row["old"]} if "old" in row else row

        raw = json.dumps(item("a", secret=1))
        self.assertEqual(after_hold(Order, {"raw": raw, "old": A}), {"raw": raw, "line": A})

    def test_thousands_of_items_that_a_validator_changes_keep_them_within_seconds(self):
        class Line(pydantic.BaseModel):
            sku: str
            count: int
            shelf: int

            @before_validator
            def lower(cls, data):  # noqa: N805
                return data | {"sku": data["sku"].lower()}

        row = [item(f"A{number}", number, shelf=number % 2, colour=number) for number in range(3000)]
        began_at = time.process_time()
        self.assertEqual(after_hold(list[Line], row), [one | {"sku": one["sku"].lower()} for one in row])
        self.assertLess(time.process_time() - began_at, 10)

    def test_items_that_differ_only_in_them_never_take_those_of_another(self):
        class Latest(pydantic.BaseModel):
            items: list[Item]

            @(pydantic.validator if IS_VERSION_1 else pydantic.field_validator)("items")
            def cap(cls, items):  # noqa: N805
                return items[-2:]

        def add(latest):
            latest.items.append(Item("a", 1))

        twins, refusal = [A, A | {"colour": "pink"}], r"drop_fields=\['Item.colour'\]"
        self.assertEqual(after_hold(Latest, {"items": [A, B]}, add)["items"], [B, item("a")])
        self.assertRaisesRegex(ValueError, refusal, after_hold, Latest, {"items": twins}, add)
        self.assertRaisesRegex(ValueError, refusal, after_hold, list[Item], twins, lambda old: copy.deepcopy(old)[1:])
        self.assertEqual(after_hold(list[Item], twins, lambda old: old[1:]), twins[1:])
        carts = [{"price": price, "items": [one]} for price, one in enumerate(twins)]
        self.assertEqual(
            after_hold(list[Cart], carts, lambda old: copy.deepcopy(old)[1:]), after_hold(list[Cart], carts[1:])
        )


class Dropped(unittest.TestCase):
    def test_a_field_is_dropped_on_purpose(self):
        row = {"gift": A, "colour": "x", "note": "y"}
        kept = after_hold(Cart, row, dropped={"Item.colour", "note"})
        self.assertEqual((kept["gift"], kept["colour"], "note" in kept), (item("a"), "x", False))

    def test_so_it_is_by_a_model_that_forbids_unknown_fields(self):
        class Strict(pydantic.BaseModel, extra="forbid"):
            sku: str
            count: int

        kind, row = dict[str, list[typing.Union[int, Strict]]], {"x": [A, 1, B]}
        for dropped in "Strict.colour", "colour":
            self.assertEqual(after_hold(kind, row, dropped={dropped}), {"x": [item("a"), 1, item("b")]})
        for dropped in (), {"Item.colour"}:
            self.assertRaisesRegex(ValueError, "colour", after_hold, kind, row, dropped=dropped)

    def test_the_input_of_a_validator_is_not_kept_even_if_it_equals_the_default(self):
        class Lot(pydantic.BaseModel):
            price: int = 0
            gift: typing.Optional[Item] = None

            @before_validator
            def rename(cls, data):  # noqa: N805
                return {{"cost": "price", "extra": "gift"}.get(name, name): one for name, one in data.items()}

        for cost in 0, 5:
            row = after_hold(Lot, {"cost": cost, "extra": A, "note": "x"}, lambda lot: setattr(lot, "price", 7))
            self.assertEqual(row, {"price": 7, "gift": A, "note": "x"})

    def test_the_input_of_an_alias_or_of_an_excluded_field_is_not_kept(self):
        class Lot(pydantic.BaseModel):
            price: int = pydantic.Field(0, alias="cost")
            secret: str = pydantic.Field("", exclude=True)

        self.assertEqual(after_hold(Lot, {"cost": 1, "secret": "x", "note": "y"}), {"cost": 1, "note": "y"})
        if not IS_VERSION_1:

            class Renamed(pydantic.BaseModel):
                price: int = pydantic.Field(0, validation_alias=pydantic.AliasChoices("price", "cost"))

            self.assertEqual(after_hold(Renamed, {"cost": 1, "price": 2}), {"price": 2})

    def test_what_a_hold_deletes_stays_deleted(self):
        class Open(pydantic.BaseModel, extra="allow"):
            gift: Item = Item()
            scores: dict[str, int] = {}

        def delete(value):
            del value.note, value.scores["a"]

        row = after_hold(Open, {"gift": A, "note": "x", "scores": {"a": 1}}, delete)
        self.assertEqual(row, {"gift": A, "scores": {}})


if __name__ == "__main__":
    unittest.main()
