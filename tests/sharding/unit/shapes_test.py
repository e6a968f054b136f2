"""A hold of a row with unknown fields descends only into the changed parts, and saves what a whole comparison saves.

shapes_test.py [TEST]...
"""

import copy
import dataclasses
import decimal
import json
import random
import typing
import unittest
import unittest.mock

import pydantic

from tests.client.unit.python_versions_test import lines_in
from tests.sharding.unit.unknown_fields_test import IS_VERSION_1, A, B, Cart, Item, after_hold, item

from memberd.database import unknown_fields
from memberd.database.shapes import Unclear
from memberd.database.value_parts import are_identical
from memberd.database.value_types import codec_of


@dataclasses.dataclass
class Shelf:
    items: list[Item] = dataclasses.field(default_factory=list)
    best: typing.Optional[Item] = None
    tags: tuple[str, ...] = ()
    sizes: tuple[int, ...] = ()


class Shop(pydantic.BaseModel):
    turn: int = 0
    shelves: list[Shelf] = []
    by_number: dict[int, Item] = {}
    notes: dict[str, typing.Any] = {}


def random_row(chance):
    def unknown():
        return {"colour": chance.randrange(1000)} if chance.random() < 0.7 else {}

    def one():
        row = item(chance.choice("abcdefgh"), chance.randrange(2), **unknown())
        return {name: value for name, value in row.items() if name != "count" or chance.random() < 0.9}

    shelves = [{"items": [one() for _ in range(3)], "best": one(), **unknown()} for _ in range(3)]
    return {"shelves": shelves, "by_number": {"1": one(), "2": one()}, "notes": {"a": 1, "b": [0.0]}, **unknown()}


def change(shop, chance):
    first, second = chance.choice(shop.shelves), chance.choice(shop.shelves)
    items, new = first.items, Item(chance.choice("axyz"), chance.randrange(3))
    some = chance.choice(items or [new])

    def swap_best():
        first.best, second.best = second.best, first.best

    chance.choice(
        [
            lambda: setattr(shop, "turn", shop.turn + 1),
            lambda: setattr(some, "count", chance.randrange(3)),
            lambda: chance.shuffle(items),
            lambda: chance.shuffle(shop.shelves),
            lambda: items.append(new),
            lambda: items and items.pop(0),
            lambda: items and second.items.append(items.pop()),
            lambda: second.items.append(some),
            lambda: second.items.append(copy.copy(some)),
            lambda: setattr(first, "items", items[1:]),
            lambda: setattr(first, "best", chance.choice([None, new, some, {"sku": "a"}])),
            lambda: shop.by_number.update({chance.randrange(4): chance.choice([new, some])}),
            lambda: shop.by_number.update({1: shop.by_number.pop(1)}),
            lambda: shop.notes.update(a=chance.choice([1, 1.0, True]), b=[chance.choice([0.0, -0.0])]),
            swap_best,
        ]
    )()


def hold(codec, cached, block):
    given = codec.copy(cached)
    began_with = codec.track(cached, given)
    block(given)
    return codec.copy_change(given, began_with)


def outcomes(seed):
    """The row after each of some random holds, or the error that has refused it."""
    codec, chance, found = codec_of(Shop, True), random.Random(seed), []
    cached = codec.load(json.dumps(random_row(chance)))
    for _ in range(5):
        try:
            cached = hold(codec, cached, lambda shop: [change(shop, chance) for _ in range(chance.randint(1, 3))])
            found += [codec.text_of(cached), codec.encode(codec.copy(cached))]
        except ValueError as error:
            found.append(str(error))
    return found


class Shapes(unittest.TestCase):
    def test_random_holds_save_what_the_comparison_of_the_whole_value_saves(self):
        for seed in range(40):
            with unittest.mock.patch.object(unknown_fields, "shape_of", side_effect=Unclear):
                expected = outcomes(seed)
            self.assertEqual(outcomes(seed), expected, f"seed {seed}")

    def test_items_with_equal_json_that_change_places_take_their_fields_along(self):
        twin = A | {"colour": "blue"}
        row = after_hold(Cart, {"items": [A, twin]}, lambda cart: cart.items.reverse(), holds=3)
        self.assertEqual(row["items"], [twin, A])

    def test_an_item_that_expires_between_two_holds_takes_its_fields_along(self):
        expired = set()

        class Offers(pydantic.BaseModel):
            items: list[Item] = []
            current = (pydantic.validator if IS_VERSION_1 else pydantic.field_validator)("items")(
                lambda items: [one for one in items if one.sku not in expired]
            )

        codec = codec_of(Offers, True)
        cached = hold(codec, codec.load(json.dumps({"items": [A, B]})), lambda _: None)
        expired.add("a")
        self.assertEqual(json.loads(codec.text_of(hold(codec, cached, lambda _: None))), {"items": [B]})

    @unittest.skipIf(IS_VERSION_1, "pydantic 1 is itself written in Python")
    def test_no_python_code_runs_for_the_unchanged_items_of_a_read_or_a_hold(self):
        def cost(count, **unknown):
            codec = codec_of(Cart, True)
            cached = codec.load(json.dumps({"items": [item(str(number), **unknown) for number in range(count)]}))
            cached = hold(codec, cached, lambda _: None)
            return lines_in(lambda: codec.copy(hold(codec, cached, lambda cart: setattr(cart, "price", 1))))

        for unknown in {}, {"colour": "red"}:
            self.assertLess(cost(500, **unknown), 1.1 * cost(5, **unknown))

    def test_values_are_identical_only_with_the_same_classes_order_and_attributes(self):
        marked = Item("a")
        marked.mark = 1
        values = [1, 1.0, True, 0.0, -0.0, [1], (1,), [[1], []], [[], [1]], {"a": 1, "b": 1}, {"b": 1, "a": 1}]
        values += [{"a": 2, "b": 1}, {1}, {2}, Item("a"), Item("b"), marked, [None, Item("a")], [None, Item("b")]]
        values += [decimal.Decimal("1.0"), decimal.Decimal("1.00")]
        for one in values:
            self.assertEqual([other for other in values if are_identical([one], [copy.deepcopy(other)])], [one])


if __name__ == "__main__":
    unittest.main()
