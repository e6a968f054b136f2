"""`type=` of shard(), with the installed pydantic: version 2, or Debian 12's version 1.

value_types_test.py [TEST]...      MEMBERD_SEED and MEMBERD_ROUNDS choose the generated types
"""

import dataclasses
import datetime
import decimal
import enum
import functools
import html
import json
import logging
import os
import random
import re
import sys
import threading
import time
import typing
import unittest
import unittest.mock
import uuid
from unittest import mock

import pydantic

import tests.support  # noqa: F401 (it makes memberd importable)

import memberd
from memberd.database.value_types import codec_of

logging.getLogger("memberd").addHandler(logging.NullHandler())
NOON = datetime.datetime(2030, 1, 2, 12, 0, 0, 123456, datetime.timezone.utc)


class Colour(enum.Enum):
    RED = "red"


@dataclasses.dataclass
class Move:
    column: int = 0
    at: typing.Optional[datetime.datetime] = None


@dataclasses.dataclass
class LateMove(Move):
    delay: int = 0


class Game(pydantic.BaseModel):
    moves: list[Move] = []
    scores: dict[int, int] = {}
    colour: Colour = Colour.RED
    next_player: str = pydantic.Field("", alias="nextPlayer")


class Open(pydantic.BaseModel, extra="allow"):
    price: int = 0


class Account(pydantic.BaseModel):
    password: pydantic.SecretStr


class Types(unittest.TestCase):
    def test_a_value_comes_back_as_an_equal_copy_from_ascii(self):
        game = Game(moves=[Move(3, NOON)], scores={7: 1}, nextPlayer="é \0 \N{GRINNING FACE} **********")
        for kind, value in (
            (Game, game),
            (list[Game], [game]),
            (Move, Move(1, NOON)),
            (dict[int, int], {7: 1}),
            (set[int], {1, 2}),
            (datetime.date, NOON.date()),
            (tuple[int, str], (1, "a")),
            (typing.Optional[Game], None),
            (Game | None, game),
            (dict[str, int], {"__root__": 1}),
            (uuid.UUID, uuid.uuid4()),
            (decimal.Decimal, decimal.Decimal("12345678901234567.10")),
            (str, "**********"),
            (int, 2**70),
        ):
            with self.subTest(kind):
                codec = codec_of(kind, True)
                self.assertEqual((codec.copy_change(value), type(codec.copy_change(value))), (value, type(value)))
                self.assertTrue(codec.encode(value).isascii())
        self.assertIsNot(codec_of(Game, True).copy_change(game).moves[0], game.moves[0])

    def test_the_row_has_the_plain_json_of_the_value(self):
        self.assertEqual(
            json.loads(codec_of(Game, True).encode(Game(scores={7: 1}))),
            {"moves": [], "scores": {"7": 1}, "colour": "red", "nextPlayer": ""},
        )

    def test_a_value_that_would_not_come_back_is_refused(self):
        game = Game()
        game.scores["seven"] = 1
        for kind, value in (
            (Game, game),
            (Game, None),
            (Move, Move("left")),
            (float, float("nan")),
            (Account, Account(password="secret")),
        ):
            with self.subTest(value), self.assertRaises((ValueError, TypeError)):
                codec_of(kind, True).copy_change(value)

    def test_a_value_that_would_come_back_as_another_is_refused_unless_a_validator_has_changed_it(self):
        loose = pydantic.create_model("Loose", data=(dict, {}), lines=(list, []))
        for kind, value in (
            (loose, loose(lines=[{"votes": {7: 1}}])),
            (loose, loose(data={"a": float("inf")})),
            (list[Move], [LateMove(1, delay=2)]),
        ):
            with self.subTest(value), self.assertRaises(ValueError):
                codec_of(kind, True).copy_change(value)
        self.assertEqual(
            codec_of(loose, True).copy_change(loose(lines=["**********", (1, 2)])).lines, ["**********", [1, 2]]
        )
        self.assertEqual(codec_of(list[pydantic.constr(to_lower=True)], True).copy_change(["Ann"]), ["ann"])

    if not pydantic.VERSION.startswith("1."):

        def test_a_field_with_aliases_is_kept_or_its_type_is_refused(self):
            def model(field, **config):
                return pydantic.create_model(
                    "Model", __config__=config, fields=(int, field), config=(int, 0), type=(int, 0)
                )

            def in_dataclass(field):
                return pydantic.dataclasses.dataclass(
                    type("Data", (), {"__annotations__": {"fields": int}, "fields": field})
                )

            for kind in (
                model(pydantic.Field(0, serialization_alias="X")),
                model(pydantic.Field(0, validation_alias="X"), populate_by_name=True),
                model(pydantic.Field(0, validation_alias=pydantic.AliasChoices("X", "fields"))),
                in_dataclass(pydantic.Field(0, serialization_alias="X")),
            ):
                value = kind()
                value.fields = 5
                self.assertEqual(codec_of(list[kind], True).copy_change([value])[0].fields, 5)
            for make in model, in_dataclass:
                with self.assertRaisesRegex(memberd.Error, "can't read the field fields"):
                    codec_of(dict[str, make(pydantic.Field(0, validation_alias="X"))], True)

    def test_an_unknown_field_is_dropped_unless_the_model_allows_it(self):
        for kind, is_kept in (Game, False), (Open, True):
            codec = codec_of(kind, True)
            self.assertEqual("newer" in codec.encode(codec.copy_change(codec.decode('{"newer": [1]}'))), is_kept)

    def test_wrong_arguments_get_a_clear_error(self):
        for text, kind in (
            ("pydantic can validate", unittest.TestCase),
            ("not its name", "Game"),
            ("default must make", Game),
        ):
            with self.assertRaisesRegex(memberd.Error, text):
                codec_of(kind, False)
        self.assertIsNone(codec_of(typing.Optional[Game], False).copy_change(None))
        with (
            unittest.mock.patch.dict(sys.modules, pydantic=None),
            self.assertRaisesRegex(memberd.Error, r"memberd\[pydantic\]"),
        ):
            codec_of(Game, True)


IS_VERSION_1 = pydantic.VERSION.startswith("1.")


class Word(str, enum.Enum):
    YES = "yes"


class Card(pydantic.BaseModel):
    number: str = ""


@dataclasses.dataclass(slots=not IS_VERSION_1)  # pydantic 1 can't validate a dataclass with slots.
class Event:
    at: int = 0


@dataclasses.dataclass(slots=not IS_VERSION_1)
class Payment(Event):
    cents: int = 0


def validated(kind, function):
    """A type with a validator, in both versions of pydantic."""
    if not IS_VERSION_1:
        return typing.Annotated[kind, pydantic.AfterValidator(function)]
    return type("Validated", (), {"__get_validators__": lambda: [lambda v: function(pydantic.parse_obj_as(kind, v))]})


class Leaf(typing.NamedTuple):
    """A field, what a hold assigns to it, and what must come back: LOST if the hold must raise."""

    kind: object
    first: object
    assigned: object
    expected: object
    options: dict = {}  # of dataclasses.field()


LOST = object()


class Such:
    """Equals each value for which the function is true."""

    def __init__(self, is_true):
        self.is_true = is_true

    def __eq__(self, other):
        return self.is_true(other)


@dataclasses.dataclass
class Line:
    count: int

    def __post_init__(self):
        self.cents, self.loaded_at, self._lock = 250 * self.count, time.monotonic_ns(), threading.Lock()


def harmless_leaves(rng, number, text):
    """What a model's own code changes, also again at each load."""
    numbers, price = rng.sample(range(1, 10**6), 9), decimal.Decimal(number) * decimal.Decimal("1.075")
    words, line = [f"w{one}" for one in numbers], Line(1)
    line.count += number
    found = [
        (validated(list[int], lambda v: list(set(v))), (), numbers * 2, Such(lambda v: sorted(v) == sorted(numbers))),
        (validated(list[float], lambda v: [x / sum(v) for x in v]), (), numbers, Such(lambda v: 0.99 < sum(v) < 1.01)),
        (validated(str, lambda s: s.strip()[:4]), "", "abc " + text, Such(lambda s: s.strip() == "abc")),
        (validated(str, html.escape), "", text, Such(lambda s: "R&amp;" in s)),
        (typing.Optional[Card], None, {"number": text, "type": "card"}, Card(number=text)),
    ]
    if IS_VERSION_1:
        return found

    def written(kind, function):
        return typing.Annotated[kind, pydantic.PlainSerializer(function)]

    return found + [
        (typing.Optional[Line], None, line, Such(lambda one: one.cents == 250 * line.count)),
        (written(list[str], sorted), (), words, sorted(words)),
        (written(list[str], lambda v: v[-5:]), (), words, words[-5:]),
        (written(list[str], lambda v: [s.lower() for s in v[:5]]), (), [s.upper() for s in words], words[:5]),
        (
            typing.Optional[written(dict[str, int], lambda v: {key.lower(): n for key, n in v.items() if n})],
            None,
            {"Ann": number, "Bob": 0},
            {"ann": number},
        ),
        (written(str, str.lower), "", text, text.lower()),
        (written(str, lambda s: s[:3]), "", "abc" + text, "abc"),
        (written(float, round), 0.0, number + 0.25, number),
        (written(validated(decimal.Decimal, lambda v: round(v, 2)), float), price, price, round(price, 2)),
        (
            written(datetime.datetime, lambda t: t.isoformat(timespec="seconds")),
            NOON,
            NOON,
            NOON.replace(microsecond=0),
        ),
    ]


def leaves(rng):
    number, text = rng.randrange(1, 10**6), "".join(rng.choices("aZé&\0 ", k=3)) + "R&D"
    moment, unique = NOON + datetime.timedelta(seconds=number), uuid.UUID(int=number)
    same = [
        (int, 0, number),
        (str, "", text),
        (float, 0.0, number / 7),
        (typing.Optional[datetime.datetime], None, moment),
        (decimal.Decimal, decimal.Decimal(0), decimal.Decimal(number) / 100),
        (typing.Optional[Colour], None, Colour.RED),
        (frozenset[int], frozenset(), frozenset({number, 1})),
        (typing.Optional[dict[int, str]], None, {number: text}),
        (typing.Any, None, {text: [number, None]}),
        (typing.Optional[Event], None, Event(number)),
    ]
    changed = [
        (int, 0, str(number), number),
        (typing.Optional[datetime.datetime], None, moment.isoformat(), moment),
        (typing.Optional[uuid.UUID], None, str(unique), unique),
        (typing.Optional[Colour], None, "red", Colour.RED),
        (str, "", Word.YES, "yes"),
        (float, 0.0, decimal.Decimal("1.5"), 1.5),
        (typing.Optional[set[int]], None, [number, number], {number}),
        (typing.Optional[list[int]], None, {number}, [number]),
        (typing.Optional[dict[int, str]], None, {str(number): text}, {number: text}),
        (typing.Optional[Card], None, {"number": text}, Card(number=text)),
        (typing.Any, None, (number, text), [number, text]),
        (validated(str, str.lower), "", text, text.lower()),
        (validated(int, lambda n: min(n, 0)), 0, number, 0),
        (validated(typing.Optional[str], lambda s: s or None), None, "", None),
        (validated(datetime.datetime, lambda t: t.replace(year=2030)), NOON, moment.replace(year=2034), moment),
        (validated(list[int], sorted), (), [number, 0, -1], [-1, 0, number]),
        (validated(list[Card], lambda cards: cards[-1:]), (), [Card(), Card(number=text)], [Card(number=text)]),
        (validated(dict, lambda d: {k: v for k, v in d.items() if v}), (), {"a": 0, text: 1}, {text: 1}),
    ]
    lost = [
        (typing.Optional[pydantic.SecretStr], None, pydantic.SecretStr(text)),
        (typing.Optional[Event], None, Payment(1, number)),
        (typing.Any, None, moment),
        (typing.Any, None, unique),
        (typing.Any, None, {number}),
        (typing.Any, None, Card(number=text)),
        (typing.Any, None, {number: 1}),
        (typing.Any, None, float("inf")),
        (typing.Any, None, threading.Lock()),
        (typing.Union[str, datetime.datetime], "", moment),
        (typing.Optional[Card], None, {"numbre": text}),
        (typing.Optional[pydantic.SecretBytes], None, pydantic.SecretBytes(b"key")),
        (validated(list[typing.Any], lambda items: items[-1:]), (), [1, moment]),
    ]
    if IS_VERSION_1:
        lost += [(typing.Optional[pydantic.SecretStr], None, text)]  # Version 2 refuses that itself.
    else:
        mask = pydantic.PlainSerializer(lambda s: s and "****" + s[-2:])
        reveal = pydantic.PlainSerializer(lambda s: s.get_secret_value())
        same += [(typing.Optional[typing.Annotated[pydantic.SecretStr, reveal]], None, pydantic.SecretStr(text))]
        lost += [
            (typing.Annotated[str, mask], "", text),
            (typing.Annotated[validated(str, str.lower), mask], "", text),
            (typing.Optional[dict[typing.Annotated[str, mask], int]], None, {text: 1}),
            (typing.Optional[set[typing.Annotated[str, mask]]], None, {text}),
            (typing.Annotated[str, pydantic.PlainSerializer(lambda s: "[redacted]")], "", text),
            (typing.Annotated[str, pydantic.PlainSerializer(lambda s: s[:1] + "***" + s[3:])], "", "ann@example.com"),
        ]
    return (
        [Leaf(*one, one[-1]) for one in same] + [Leaf(*one) for one in changed + harmless_leaves(rng, number, text)],
        [Leaf(*one, LOST) for one in lost] + [Leaf(int, 0, number, LOST, {"init": False})] * (not IS_VERSION_1),
    )


class Generated:
    """A random model or dataclass, and a value of it to which a hold has assigned. At most one leaf is lost."""

    def __init__(self, rng, has_loss):
        self.rng, self.has_loss, self.lost_name, self.count = rng, has_loss, None, 0
        self.expected = []  # (how to find a part in the copy, what it must be)
        self.kind, self.value = self.new_object(lambda root: root, rng.randrange(3), may_have_aliases=True)

    def new_object(self, find, depth, may_have_aliases):
        rng, fields, assigned = self.rng, [], {}
        style = rng.choice(["model", "dataclass", "slots", "no equality"])
        may_have_aliases &= style == "model" or not IS_VERSION_1  # It writes none below a dataclass.
        for _ in range(rng.randint(1, 4)):
            self.count += 1
            name = f"f{self.count}x"
            leaf = self.new_leaf(
                lambda root, name=name: getattr(find(root), name), depth, name, style, may_have_aliases
            )
            fields.append((name, leaf))
            assigned[name] = leaf.assigned
        if style == "model":
            alias = str.upper if may_have_aliases and rng.random() < 0.5 else lambda name: None
            described = {name: (leaf.kind, pydantic.Field(leaf.first, alias=alias(name))) for name, leaf in fields}
            kind = pydantic.create_model(f"Model{self.count}", **described)
        else:
            options = {"compare": rng.random() < 0.5}
            kind = dataclasses.make_dataclass(
                f"Data{self.count}",
                [
                    (name, one.kind, dataclasses.field(default=one.first, **options, **one.options))
                    for name, one in fields
                ],
                slots=style == "slots" and not IS_VERSION_1,
                eq=style != "no equality",
            )
        value = kind()
        for name, part in assigned.items():
            setattr(value, name, part)
        return kind, value

    def new_leaf(self, find, depth, name, style, may_have_aliases):
        if depth and self.rng.random() < 0.5:
            wrap_kind, wrap, unwrap = self.rng.choice(
                [
                    (lambda kind: kind, lambda one: one, lambda one: one),
                    (lambda kind: list[kind], lambda one: [one], lambda items: items[0]),
                    (lambda kind: dict[int, kind], lambda one: {7: one}, lambda items: items[7]),
                    (lambda kind: tuple[int, kind], lambda one: (1, one), lambda items: items[1]),
                ]
            )
            kind, value = self.new_object(lambda root: unwrap(find(root)), depth - 1, may_have_aliases)
            return Leaf(typing.Optional[wrap_kind(kind)], None, wrap(value), None)
        kept, lost = leaves(self.rng)
        if self.has_loss and not self.lost_name and self.rng.random() < 0.5:
            self.lost_name = name
            return self.rng.choice([leaf for leaf in lost if not (leaf.options and style == "model")])
        leaf = self.rng.choice(kept)
        self.expected.append((find, leaf.expected))
        return leaf


class Changes(unittest.TestCase):
    def test_a_change_of_a_generated_type_comes_back_or_the_error_names_its_field(self):
        first, refused_count = int(os.environ.get("MEMBERD_SEED", 0)), 0
        seeds = range(first, first + int(os.environ.get("MEMBERD_ROUNDS", 400)))
        for seed in seeds:
            with self.subTest(f"MEMBERD_SEED={seed} MEMBERD_ROUNDS=1"):
                one = Generated(random.Random(seed), has_loss=seed % 2)
                codec = codec_of(one.kind, True)
                if one.lost_name:
                    refused_count += 1
                    self.assertRaisesRegex(ValueError, one.lost_name, codec.copy_change, one.value, one.kind())
                    continue
                copied = codec.copy_change(one.value, one.kind())
                loaded = codec.decode(codec.encode(codec.copy_change(codec.copy(copied), copied)))
                for find, expected in one.expected:
                    self.assertEqual([expected] * 2, [find(copied), find(loaded)])
        self.assertGreaterEqual(refused_count, len(seeds) // 5)

    def test_private_excluded_and_cached_attributes_need_not_come_back(self):
        class Quiz(pydantic.BaseModel):
            answer: str = pydantic.Field("", exclude=True)
            _tries: int = pydantic.PrivateAttr(0)

        @dataclasses.dataclass
        class Square:
            side: int = 2
            area = functools.cached_property(lambda self: self.side**2)

        quiz, square = Quiz(answer="42"), Square()
        quiz._tries, square._seen = square.area, True
        self.assertEqual(codec_of(Quiz, True).copy_change(quiz).answer, "")
        self.assertEqual(codec_of(Square, True).copy_change(square).side, 2)

    def test_a_changed_attribute_is_computed_again_with_a_warning_or_refused_if_it_would_be_reset(self):
        @dataclasses.dataclass
        class Cart:
            prices: list[int] = dataclasses.field(default_factory=list)

            def __post_init__(self):
                self.total, self.state, self.lock = sum(self.prices), "open", threading.Lock()

        codec, cart = codec_of(list[Cart], True), Cart([1])
        cart.prices.append(2)
        with self.assertNoLogs("memberd"):
            self.assertEqual(codec.copy_change([cart], [Cart([1])])[0].total, 3)
        with self.assertLogs("memberd") as logs:
            for began_with in [], [Cart([1])], [Cart([5]), Cart([1])]:
                (cart := Cart([1])).total = 7
                self.assertEqual(codec.copy_change([cart], began_with)[0].total, 1)
                for name in "state", "misspelt":
                    setattr(cart := Cart([1]), name, 7)
                    self.assertRaisesRegex(ValueError, f"{name} wouldn't", codec.copy_change, [cart], began_with)
        self.assertEqual(["Cart.total is computed again" in line for line in logs.output], [True])

    def test_a_hold_may_create_an_object_and_outdate_what_it_has_computed(self):
        @dataclasses.dataclass
        class Order:
            status: str
            prices: list[int]
            notes: dict[str, int]

            def __post_init__(self):
                self.is_open, self.has_notes = self.status in ("new", "open"), bool(self.notes)
                self.total, self.is_large = sum(self.prices), len(self.prices) > 2

        for change in {"status": "paid"}, {"prices": []}, {"prices": [1]}, {"notes": {}}:
            with self.subTest(change):
                vars(order := Order("open", [1, 2, 3], {"gift": 1})).update(change)
                [copied] = codec_of(list[Order], True).copy_change([order], [])
                for name, expected in vars(dataclasses.replace(order)).items():
                    self.assertEqual(getattr(copied, name), expected)

    def test_each_field_that_keeps_changing_gets_one_warning_without_its_value(self):
        escaped, lowered = (validated(str, html.escape), ""), (validated(str, str.lower), "")
        post = pydantic.create_model("Post", title=escaped, body=escaped, author=lowered)
        codec = codec_of(dict[str, post], True)
        with self.assertLogs("memberd") as logs:
            for key in "first", "second":
                value = post()
                value.title = value.body = value.author = "Tom&Jerry"
                self.assertEqual(codec.copy_change({key: value}, {})[key].title, "Tom&amp;Jerry")
        self.assertCountEqual(re.findall(r"(\S+) changes again", str(logs.output)), ["Post.title", "Post.body"])
        self.assertNotIn("Tom", str(logs.output))

    def test_an_alias_below_a_dataclass_comes_back_or_is_refused(self):
        table = dataclasses.make_dataclass("Table", [("game", Game)])
        try:
            self.assertEqual(codec_of(table, True).copy_change(table(Game(nextPlayer="ann"))).game.next_player, "ann")
        except ValueError as error:
            self.assertEqual((IS_VERSION_1, str(error).split()[0]), (True, "value.game.next_player"))

    def test_enum_values_root_models_and_generic_models_are_coerced(self):
        class Flag(pydantic.BaseModel, use_enum_values=True):
            colours: list[Colour] = []

        flag = Flag()
        flag.colours.append(Colour.RED)
        self.assertEqual(codec_of(Flag, True).copy_change(flag).colours, ["red"])
        if not IS_VERSION_1:
            counts = pydantic.RootModel[dict[str, int]]
            try:
                pydantic.TypeAdapter(counts).dump_python({}, warnings=False)
            except AttributeError:  # pydantic 2.10 serializes only the model itself, so the hold raises.
                self.assertRaises(AttributeError, codec_of(counts, True).copy_change, {"a": "1"})
            else:
                self.assertEqual(codec_of(counts, True).copy_change({"a": "1"}).root, {"a": 1})
            self.assertEqual(codec_of(pydantic.RootModel[int], True).copy_change(pydantic.RootModel(1)).root, 1)

    def test_the_advice_without_pydantic_names_apt_only_where_there_is_one(self):
        for apt, end in (None, r"memberd\[pydantic\]'$"), ("/usr/bin/apt", "or apt install python3-pydantic$"):
            with mock.patch.dict("sys.modules", pydantic=None), mock.patch("shutil.which", return_value=apt):
                self.assertRaisesRegex(Exception, end, codec_of, Account, True)

    def test_a_stored_secret_stays_readable_beside_a_lock(self):
        class Locked(Account):
            _lock = pydantic.PrivateAttr(default_factory=threading.Lock)

        self.assertEqual(codec_of(Locked, True).copy(Locked(password="a")).password.get_secret_value(), "a")

    def test_a_stored_secret_stays_readable_and_no_error_shows_it(self):
        codec = codec_of(Account, True)
        account = codec.copy(codec.decode('{"password": "hunter2"}'))
        self.assertEqual(account.password.get_secret_value(), "hunter2")
        with self.assertRaisesRegex(ValueError, "value.password") as caught:
            codec.copy_change(account, account)
        self.assertNotIn("hunter2", str(caught.exception))


if __name__ == "__main__":
    unittest.main()
