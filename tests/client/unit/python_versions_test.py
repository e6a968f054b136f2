"""After any changes, Python's rings and services answer as ones that are made from nothing, and a change costs the same
at any size. Needs no agent."""

import bisect
import itertools
import random
import struct
import sys
import tracemalloc
import unittest

import xxhash

import tests.support  # noqa: F401 (it makes memberd importable)

import memberd
from memberd.base.frozen_map import FrozenMap
from memberd.ring import POINT_SEED, Points, moved, point_count
from memberd.view.members import MemberReader, MemberTable


def member(name, *entries, **more):
    services = [
        {"name": f"{name}/web/{number}", "service": "web", "number": number, "address": "192.0.2.1:80", "port": 80}
        | {"weight": 0.1, "tags": {}, "state": "ready", "reason": "", **entry}
        for number, entry in enumerate(entries, start=1)
    ]
    plain = {"id": "1", "address": "192.0.2.1:7747", "zone": "", "weight": 0.1, "tags": {}, "health": "ready"}
    return {"name": name, "state": "alive", "services": services, **plain, **more}


def random_member(chance, name, trouble):
    def entry():
        state = chance.choice(["draining", "unhealthy", "ended"]) if chance.random() < trouble else "ready"
        return {
            "service": chance.choice(["web", "web", "other"]),
            "state": state,
            "reason": chance.choice(["", "it is starting"]),
            "weight": chance.choice([0, 0.01, 0.1, 0.1, 0.2]),
            "request_weight": chance.choice([0, 0.1, 0.1, 0.1, 0.3]),
            "rests": chance.random() < 0.05,
        }

    return member(
        name,
        *(entry() for _ in range(chance.randint(0, 3))),
        zone=chance.choice(["", "a", "a", "b", "b", "c"]),
        state="suspect" if chance.random() < trouble else "alive",
        link="broken" if chance.random() < trouble else "",
    )


def answers(web):
    found = [[vars(one) for one in web.instances()], web.ring().weight_milli, sorted(web.ring().zone_sizes)]
    for key in map(str, range(8)):
        found += [web.owner(key), web.owners(key, 4)]
    for near in False, True:
        choices = web._present()
        choice = choices.near if near else choices.everywhere
        found += [[vars(one) for one in choice.ready], choice.weight_sums]
        found += [web.pick(key=key, near=near).name for key in map(str, range(8)) if choice.ready]
    return found


def specified_points(weights):
    """RING.md, step 2."""
    return sorted(
        (xxhash.xxh3_64_intdigest(name.encode() + struct.pack("<I", number), seed=POINT_SEED), name)
        for name, weight in weights.items()
        for number in range(point_count(weight))
    )


def lines_in(action):
    """How many lines of Python the action runs: a cost that doesn't depend on the machine."""
    lines = itertools.count()

    def trace(*_):
        next(lines)
        return trace

    sys.settrace(trace)
    try:
        action()
    finally:
        sys.settrace(None)
    return next(lines)


class Versions(unittest.TestCase):
    def test_each_version_of_a_frozen_map_equals_a_sorted_dict_and_knows_its_changes(self):
        chance, versions = random.Random(1), [(FrozenMap(), {})]
        for _ in range(400):
            changes = {f"m{chance.randrange(90)}": chance.choice([None, [], []]) for _ in range(chance.randint(1, 3))}
            after = {name: one for name, one in sorted((versions[-1][1] | changes).items()) if one is not None}
            versions.append((versions[-1][0].changed(changes), after))

        names = [f"m{number}" for number in range(90)]
        for at, (frozen, plain) in enumerate(versions):
            earlier, before = versions[max(at - chance.choice([1, 2, 50]), 0)]
            different = {name: plain.get(name) for name in names if plain.get(name) is not before.get(name)}
            self.assertEqual(frozen.changes_since(earlier), different)
            self.assertEqual([name for name in names if name in frozen], [name for name in names if name in plain])
            self.assertEqual((len(frozen), list(frozen.items())), (len(plain), list(plain.items())))

    def test_a_drain_copies_no_table_of_all_instances(self):
        def bytes_of_drain(count):
            view, web = {f"m{i}": member(f"m{i}", {}) for i in range(count)}, memberd.Service(None, "web")
            web.update(view), web.owners("key", 3)
            view["m1"] = member("m1", {"state": "draining"})
            tracemalloc.start()
            self.addCleanup(tracemalloc.stop)
            web.update(view, "", ["m1"]), web.owners("key", 3)
            peak = tracemalloc.get_traced_memory()[1]
            tracemalloc.stop()
            return peak

        self.assertLess(bytes_of_drain(2000), 1.5 * bytes_of_drain(200))

    def test_changed_points_are_those_of_the_specification(self):
        chance, points, cuts = random.Random(1), Points({}), set()
        for size in 120, 0, 20:
            for _ in range(70):
                step = 1 if len(points.weights) < size else -1
                names = sorted(points.weights)
                changes = dict.fromkeys(chance.sample(names, min(len(names), 2 - step)))
                for _ in range(2 + step):
                    changes[f"m{chance.randrange(400)}"] = chance.choice([0, 0.01, 0.1, 0.1, 0.2, 2.5 * (size == 20)])
                points = points.changed(changes)
                cuts.add(points.shift)

                expected = specified_points(points.weights)
                self.assertEqual(list(zip(points.hashes, points.names)), expected)
                self.assertEqual(points.count, len(expected))
                if expected:
                    hashes, value = list(points.hashes), chance.choice([0, 2**64 - 1, chance.getrandbits(64)])
                    at, end = bisect.bisect_left(hashes, value), chance.getrandbits(64)
                    self.assertEqual(list(points.walk(value)), points.names[at:] + points.names[:at])
                    self.assertEqual(points.previous(value), hashes[at - 1])
                    self.assertEqual(list(points.between(value, end)), [one for one in hashes if value < one < end])
        self.assertGreater(len(cuts), 3)

    def test_of_two_instances_at_one_point_the_smaller_name_owns_it(self):
        others = {f"m{i}": 0.01 for i in range(9)} | {"heavy": 100}
        for first, second in ("btt", "mLB6"), ("mLB6", "btt"):  # They have two points in common.
            both = Points({**others, first: 42}).changed({second: 42})
            self.assertEqual(list(itertools.islice(both.walk(0xA94B6066A97FA460), 2)), ["btt", "mLB6"])
            self.assertEqual(next(both.changed({first: None}).walk(0xA94B6066A97FA460)), second)

    def test_a_service_that_is_told_the_changed_members_answers_as_a_new_one(self):
        chance, view, web, zone = random.Random(1), {}, memberd.Service(None, "web"), "a"
        before = answers(web)
        for step in range(240):
            changed = {f"m{chance.randrange(25)}" for _ in range(chance.choice([1, 1, 1, 2, 30]))}
            for name in sorted(changed):
                view[name] = random_member(chance, name, 0.95 if step // 40 % 2 else 0.05)
                if chance.random() < 0.2:
                    del view[name]
            zone = chance.choice(["", "a", "b", "c"]) if chance.random() < 0.1 else zone

            has_changed = web.update(view, zone, changed if step % 10 else None)

            anew = memberd.Service(None, "web")
            anew.update(view, zone)
            self.assertEqual(answers(web), answers(anew), f"step {step}")
            self.assertTrue(has_changed or answers(web) == before)
            self.assertFalse(web.update(view, zone))
            before = answers(web)

    def test_a_ring_that_changes_during_the_first_lookup_begins_with_its_points(self):
        view, web = {f"m{i}": member(f"m{i}", {}) for i in range(300)}, memberd.Service(None, "web")
        web.update(view)
        first = web.ring()
        del view["m1"]
        web.update(view, "", ["m1"])

        whole = lines_in(first.points)
        self.assertLess(lines_in(web.ring().points), whole / 10)

    def test_a_change_of_a_service_costs_the_same_among_ten_times_as_many_instances(self):
        def cost(count, name, after):
            view = {f"m{i}": member(f"m{i}", {}, zone="ab"[i % 2]) for i in range(count)}
            view["m3"] = member("m3", {"state": "draining"}, zone="b")
            web = memberd.Service(None, "web")
            changes = web.changes()

            def use():
                web.owners("key", 3), web.pick(key="key"), web.pick(key="key", near=True), web.pick("weight")
                web.rest(), web.take_answers(), changes._find()

            web.update(view, "a"), use()
            view = {**view, name: after} if after else {key: one for key, one in view.items() if key != name}
            return lines_in(lambda: (web.update(view, "a", [name]), use()))

        drains, joins = member("m2", {"state": "draining"}, zone="a"), member("m", {}, zone="a")
        for name, after in ("m2", drains), ("m2", None), ("m", joins):
            with self.subTest(after):
                self.assertLess(cost(400, name, after), 1.5 * cost(40, name, after))

    def test_a_death_costs_the_ring_of_the_members_the_same_among_ten_times_as_many(self):
        def cost(count):
            table, reader = MemberTable({f"m{i}": member(f"m{i}") for i in range(count)}), MemberReader()
            reader.read(table)
            before = table.ring()
            before.owners("key", 3)

            def die():
                table.put("m1", member("m1", state="dead"))
                table.ring().owners("key", 3)
                self.assertEqual(len(reader.read(table)[0].moves), len(moved(before._ring, table.ring()._ring)))

            return lines_in(die)

        self.assertLess(cost(400), 1.5 * cost(40))


if __name__ == "__main__":
    unittest.main()
