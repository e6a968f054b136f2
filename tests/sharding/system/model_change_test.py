"""Releases of a typed shard take turns on one table, as in a rolling update. Needs root.

model_change_test.py MEMBERD [TEST]...
"""

import contextlib
import copy
import dataclasses
import json
import sqlite3
import unittest

import pydantic

from tests.sharding.system.database_case import ROOT, Rooms, Threads, memberd, start_module_agent

PATH = f"{ROOT}/models.db"


def setUpModule():
    start_module_agent()


@dataclasses.dataclass
class Item:
    count: int = 0


@dataclasses.dataclass
class ColouredItem(Item):
    colour: str = ""


def lot_with(name, also_read=""):
    """A model whose only field has this name."""

    def rename(cls, data):
        return {name if key == also_read else key: one for key, one in data.items()}

    if pydantic.VERSION.startswith("1."):
        validator = pydantic.root_validator(pre=True, allow_reuse=True)(rename)
    else:
        validator = pydantic.model_validator(mode="before")(classmethod(rename))
    return type("Lot", (pydantic.BaseModel,), {"__annotations__": {name: int}, name: 0, "rename": validator})


class ModelChange(Rooms, Threads, unittest.TestCase):
    url = f"sqlite:///{PATH}"

    def row_after(self, kind, change):
        shard = self.shard(type=kind, default=kind)
        try:
            self.change(shard, "a", change)
        finally:
            self.stop(shard)
        with contextlib.closing(sqlite3.connect(PATH)) as database:
            query = "SELECT value FROM memberd_shards WHERE service = ?"
            return json.loads(database.execute(query, [self.service]).fetchone()[0])

    def test_the_new_fields_of_items_outlast_an_older_release_or_its_hold_is_refused(self):
        red, blue = {"count": 1, "colour": "red"}, {"count": 2, "colour": "blue"}
        self.row_after(list[ColouredItem], lambda _: [ColouredItem(**red), ColouredItem(**blue)])
        self.assertEqual(self.row_after(list[Item], lambda items: items[::-1]), [blue, red])
        with self.assertRaisesRegex(memberd.Error, "Item.colour"):
            self.row_after(list[Item], lambda items: [Item(7), items[1]])
        self.assertEqual(self.row_after(list[Item], copy.deepcopy), [blue, red])
        self.assertEqual(self.row_after(list[Item], lambda items: items[1:]), [red])

    def test_copies_that_swap_their_keys_are_refused(self):
        self.row_after(dict[str, ColouredItem], lambda _: {"x": ColouredItem(1, "red"), "y": ColouredItem(2, "blue")})
        with self.assertRaisesRegex(memberd.Error, "Item.colour"):
            self.row_after(dict[str, Item], lambda items: {"x": copy.copy(items["y"]), "y": copy.copy(items["x"])})

    def test_a_field_is_renamed_while_two_releases_take_turns(self):
        class Aliased(pydantic.BaseModel):
            price: int = pydantic.Field(0, alias="cost")

        def bid(lot):
            [(name, value)] = vars(lot).items()
            setattr(lot, name, value + 1)
            return lot

        first, both, last = lot_with("cost"), lot_with("cost", also_read="price"), lot_with("price", also_read="cost")
        rows = [self.row_after(kind, bid) for kind in (first, Aliased, first, both, last, both, last)]
        names = ["cost"] * 4 + ["price", "cost", "price"]
        self.assertEqual(rows, [{name: number} for number, name in enumerate(names, 1)])


if __name__ == "__main__":
    unittest.main()
