#!/usr/bin/env python3
"""A second implementation of the ring, written from docs/reference/RING.md alone. It checks the test vectors.

    ring_reference.py VECTORS           checks every vector in the file; exit 0 if all hold, 1 if one does not
    ring_reference.py --write VECTORS   writes the file again; only right for a new version of the ring

Needs the module xxhash (Debian: python3-xxhash).
"""

import bisect
import json
import math
import struct
import sys
from fractions import Fraction

import xxhash

VERSION = 1
POINTS_PER_WEIGHT = 160
SEED = {
    "point": 0x6D656D6265726401,
    "key": 0x6D656D6265726402,
    "term": 0x6D656D6265726403,
    "digest": 0x6D656D6265726404,
}
REPLICAS = 4


def xxh3(data, purpose):
    return xxhash.xxh3_64_intdigest(data, seed=SEED[purpose])


def text(number):
    return f"{number:016x}"


def vnode_count(weight_milli):
    if weight_milli == 0:
        return 0
    return max(1, (POINTS_PER_WEIGHT * min(weight_milli, 100000) + 500) // 1000)


def ring_points(members):
    """All points as (hash, name), in ascending order. Names are compared as bytes."""
    points = []
    for member in members:
        name = member["name"].encode()
        for vnode in range(vnode_count(member["weight_milli"])):
            points.append((xxh3(name + struct.pack("<I", vnode), "point"), name))
    return sorted(points)


def term(member):
    data = b""
    for field in ("name", "address", "zone"):
        value = member[field].encode()
        data += struct.pack("<I", len(value)) + value
    return xxh3(data + struct.pack("<I", member["weight_milli"]), "term")


def digest(members):
    total = sum(term(member) for member in members) % 2**64
    return xxh3(struct.pack("<IIQ", VERSION, POINTS_PER_WEIGHT, total), "digest")


def owner(points, key_hash):
    if not points:
        return ""
    return points[bisect.bisect_left(points, (key_hash, b"")) % len(points)][1].decode()


def preference(members, points, key_hash, replicas):
    zones = {member["name"]: member["zone"] for member in members}
    first = bisect.bisect_left(points, (key_hash, b""))
    runs_on = {member["name"]: member.get("runs_on") or ("alone", member["name"]) for member in members}
    walk = {}  # the first name met of each member that instances run on
    for _, name in points[first:] + points[:first]:
        walk.setdefault(runs_on[name.decode()], name.decode())
    met, ranked = {}, []
    for place, name in enumerate(walk.values()):
        round_number = met.get(zones[name], 0)
        met[zones[name]] = round_number + 1
        ranked.append((round_number, place, name))
    return [name for _, _, name in sorted(ranked)][:replicas]


def moved(before, after):
    """The ranges whose owners differ. They start at the smallest boundary, so only the last one can wrap around."""
    bounds = sorted({point for point, _ in before} | {point for point, _ in after})
    pieces = []
    for i, end in enumerate(bounds):
        start = bounds[i - 1]
        pieces.append([start, end, owner(before, end), owner(after, end)])
    pieces = pieces[1:] + pieces[:1]
    joined = []
    for piece in pieces:
        if joined and joined[-1][1] == piece[0] and joined[-1][2:] == piece[2:]:
            joined[-1][1] = piece[1]
        else:
            joined.append(list(piece))
    if len(joined) > 1 and joined[0][2:] == joined[-1][2:]:
        joined[-1][1] = joined.pop(0)[1]
    return [
        {"start": text(start), "end": text(end), "from": old, "to": new}
        for start, end, old, new in joined
        if old != new
    ]


def assign(members, items):
    """Each item's member, in the order of `items`. Empty without points."""
    members = [
        {**one, "weight_milli": one["weight_milli"] and one.get("set_weight_milli", one["weight_milli"])}
        for one in members
    ]
    points, distinct = ring_points(members), set(items)
    if not points:
        return []
    total = sum(one["weight_milli"] for one in members)
    shares = {one["name"].encode(): Fraction(len(distinct) * one["weight_milli"], total) for one in members}
    spare = len(distinct) - sum(map(math.floor, shares.values()))
    hashes = {item.encode(): xxh3(item.encode(), "key") for item in distinct}
    counts, placed = dict.fromkeys(shares, 0), {}
    for _, item, name in sorted(
        ((point - value) % 2**64, item, name) for item, value in hashes.items() for point, name in points
    ):
        if item not in placed and counts[name] < (math.ceil if spare else math.floor)(shares[name]):
            counts[name] += 1
            spare -= counts[name] > shares[name]
            placed[item] = name.decode()
    return [placed[item.encode()] for item in items]


def member(name, address, weight_milli=1000, zone=""):
    return {"name": name, "address": address, "weight_milli": weight_milli, "zone": zone}


def instance(on, number, port, weight_milli=1000, zone=""):
    """An instance of the service `kv` on a member."""
    return {**member(f"{on}/kv/{number}", f"10.0.0.1:{port}", weight_milli, zone), "runs_on": on}


SETS = [
    [],
    [member("lonely", "192.0.2.1:7747", 1)],
    [member("idle", "192.0.2.1:7747", 0, "a")],
    [member("a", "192.0.2.1:7747"), member("b", "192.0.2.2:7747"), member("c", "[2001:db8::3]:7747")],
    [
        member("db-1", "10.0.0.1:7747", 1000, "east"),
        member("db-2", "10.0.0.2:7747", 500, "east"),
        member("db-3", "10.0.0.3:7747", 2125, "west"),
        member("db-4", "10.0.0.4:7747", 9, "west"),
        member("db-5", "10.0.0.5:7747", 0, "west"),
        member("db-6", "10.0.0.6:7747", 1000, ""),
        member("knoten-ä", "10.0.0.7:7747", 1000, "Zürich"),
    ],
    [member(f"s-{i}", f"10.0.1.{i}:7747", 30, f"rack-{i % 2}") for i in range(4)],
    [member(f"s-{i}", f"10.0.1.{i}:7747", 30 if i != 2 else 50, f"rack-{i % 2}") for i in range(1, 6)],
    # These two names have two points in common, which tests the rule for equal points.
    [member("mLB6", "192.0.2.1:7747", 42000), member("btt", "192.0.2.2:7747", 42000)],
    # The ring of a service. Two instances on one member never keep copies of the same key.
    [
        instance("ash", 1, 7000, 1000, "east"),
        instance("ash", 2, 7001, 1000, "east"),
        instance("ash", 10, 7002, 500, "east"),
        instance("ash-2", 1, 7000, 1000, "east"),
        instance("birch", 1, 7000, 1000, "west"),
        instance("birch", 2, 7001, 0, "west"),
    ],
    [instance("ash", 1, 7000, 100), instance("ash", 2, 7001, 100)],
]
SHARED_POINTS = [0xA94B6066A97FA460, 0x70BF116B2F860307]
KEYS = ["", "a", "key", "user:4711", "schlüssel", "0123456789abcdef", "x" * 17, "y" * 129, "z" * 241, "w" * 1500] + [
    f"key-{i}" for i in range(30)
]

PARTITIONS = [f"p{i}" for i in range(32)]
ASSIGNMENTS = [
    *((members, KEYS[:5] + PARTITIONS + ["a"]) for members in SETS),
    ([member("a", ""), member("b", "", 500), member("c", ""), member("d", "", 2000)], PARTITIONS[:7]),  # as in RING.md
    ([instance(f"m{i}", 1, 7000) for i in range(16)], PARTITIONS),
    ([instance(f"m{i}", 1, 7000) for i in range(16)], PARTITIONS[:5]),
    ([instance("ash", 1, 7000)], []),
    # Corrected weights, and a cordoned instance.
    (
        [
            {**instance(f"m{i}", 1, 7000, weight), "set_weight_milli": 1000}
            for i, weight in enumerate([500, 2000, 1000, 0])
        ],
        PARTITIONS,
    ),
]


def vectors():
    hashes = {key: xxh3(key.encode(), "key") for key in KEYS}
    rings = []
    for members in SETS:
        points = ring_points(members)
        probes = [0, 2**64 - 1] + SHARED_POINTS
        for value, _ in points[:1] + points[-1:]:
            probes += [value, (value + 1) % 2**64]
        rings.append(
            {
                "members": members,
                "terms": [text(term(one)) for one in members],
                "digest": text(digest(members)),
                "vnodes": [vnode_count(one["weight_milli"]) for one in members],
                "first_points": [[text(value), name.decode()] for value, name in points[:8]],
                "point_sum": text(sum(value for value, _ in points) % 2**64),
                "owners_of_hashes": [[text(value), owner(points, value)] for value in probes],
                "owners": [owner(points, hashes[key]) for key in KEYS],
                "preferences": [preference(members, points, hashes[key], REPLICAS) for key in KEYS],
            }
        )
    changes = [
        {"before": i, "after": j, "moved": moved(ring_points(SETS[i]), ring_points(SETS[j]))}
        for i, j in ((0, 1), (1, 0), (0, 5), (5, 6), (6, 5), (5, 5), (2, 1), (5, 2), (1, 5), (9, 0))
    ]
    return {
        "version": VERSION,
        "points_per_weight": POINTS_PER_WEIGHT,
        "seeds": {purpose: text(seed) for purpose, seed in SEED.items()},
        "keys": [{"key": key, "hash": text(hashes[key])} for key in KEYS],
        "replicas": REPLICAS,
        "rings": rings,
        "changes": changes,
        "assignments": [
            {"members": members, "items": items, "assigned": assign(members, items)} for members, items in ASSIGNMENTS
        ],
    }


def one_entry_a_line(document):
    lines = []
    for name, value in document.items():
        if isinstance(value, list):
            entries = ",\n".join("  " + json.dumps(entry, ensure_ascii=False) for entry in value)
            lines.append(f"{json.dumps(name)}: [\n{entries}\n]")
        else:
            lines.append(f"{json.dumps(name)}: {json.dumps(value)}")
    return "{\n" + ",\n".join(lines) + "\n}\n"


def main(arguments):
    write = arguments[:1] == ["--write"]
    path = arguments[-1]
    if write:
        with open(path, "w", encoding="utf-8") as file:
            file.write(one_entry_a_line(vectors()))
        return 0
    with open(path, encoding="utf-8") as file:
        stored = json.load(file)
    expected = vectors()
    wrong = [name for name in sorted(set(expected) | set(stored)) if expected.get(name) != stored.get(name)]
    for name in wrong:
        print(f"{path}: '{name}' differs from what docs/reference/RING.md gives", file=sys.stderr)
    print(f"{len(stored['keys'])} keys, {len(stored['rings'])} rings, {len(stored['changes'])} changes checked")
    return 1 if wrong else 0


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    sys.exit(main(sys.argv[1:]))
