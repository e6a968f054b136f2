#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Measures the CPU time of Shard.read() and hold(), beside the same work without memberd, with threads.

    tests/bench/shard_costs.py MEMBERD [--sizes 20 2000]

A value is a cart with so many items, as plain JSON or as a model of pydantic. Without memberd, a read is a SELECT and
a parse, and a hold adds an UPDATE. Each action takes turns with the one that it is compared with, and the median of
the rounds counts. Needs root, Debian's postgresql, psycopg and pydantic. shard_bench.cpp does the same in C++.
"""

import argparse
import contextlib
import json
import os
import sqlite3
import statistics
import tempfile
import time
from collections.abc import Callable
from typing import Any

import pydantic

from tests.support.agents import free_ports, start_agent
from tests.support.postgres import Postgres

import memberd

ROUNDS, ROUND_S = 15, 0.01


class Item(pydantic.BaseModel):
    sku: str
    count: int
    price: float


class Cart(pydantic.BaseModel):
    turn: int = 0
    items: list[Item] = []


def cart_text(size: int, **unknown: str) -> str:
    items = [{"sku": f"sku-{number}", "count": number % 7, "price": number + 0.5} | unknown for number in range(size)]
    return json.dumps({"turn": 0, "items": items}, separators=(",", ":"))


def cpu_us(action: Callable[[], object]) -> float:
    began, count = time.process_time(), 0
    while (used := time.process_time() - began) < ROUND_S:
        action()
        count += 1
    return used / count * 1e6


def compare(name: str, action: Callable[[], object], control: Callable[[], object], rounds: int = ROUNDS) -> None:
    action(), control()
    pairs = [(cpu_us(action), cpu_us(control)) for _ in range(rounds)]
    ours, theirs = map(statistics.median, zip(*pairs))
    ratio = statistics.median(one / other for one, other in pairs)
    print(f"{name}: {ours:,.0f} µs against {theirs:,.0f}, {ratio:.2f} times", flush=True)


def next_turn(cart: Cart) -> None:
    cart.turn += 1


def change_item(cart: Cart) -> None:
    cart.items[len(cart.items) // 2].count += 1


def rotate_items(cart: Cart) -> None:
    cart.items.append(cart.items.pop(0))


def replace_item(cart: Cart) -> None:
    cart.turn += 1
    cart.items[:] = [*cart.items[1:], Item(sku=f"new-{cart.turn}", count=-cart.turn, price=-cart.turn)]


def measure(name: str, size: int, db: Any, plain: memberd.Shard[Any], typed: memberd.Shard[Cart]) -> None:
    mark, key, extended = "?" if name == "SQLite" else "%s", f"{size}", f"{size} extended"
    db.execute(f"INSERT INTO own VALUES ({mark}, {mark})", [key, cart_text(size)])
    insert = f"INSERT INTO memberd_shards VALUES ({mark}, {mark}, {mark}, 1)"
    db.execute(insert, [plain.service, key, cart_text(size)])
    db.execute(insert, [typed.service, key, cart_text(size)])
    db.execute(insert, [typed.service, extended, cart_text(size, note="gift")])
    select, update = f"SELECT value FROM own WHERE key = {mark}", f"UPDATE own SET value = {mark} WHERE key = {mark}"

    def own_text() -> str:
        return db.execute(select, [key]).fetchone()[0]

    def own_hold() -> None:
        next_turn(cart := Cart.model_validate_json(own_text()))
        db.execute(update, [cart.model_dump_json(), key])

    def hold(held: str, change: Callable[[Cart], None]) -> Callable[[], None]:
        def run() -> None:
            with typed.hold(held, wait=60) as entry:
                change(entry.value)

        return run

    name = f"{name}, {size:,} items"
    compare(f"{name}, read of JSON", lambda: plain.read(key), lambda: json.loads(own_text()))
    compare(f"{name}, read of a model", lambda: typed.read(key), lambda: Cart.model_validate_json(own_text()))
    compare(f"{name}, hold of a model", hold(key, next_turn), own_hold)
    for change in next_turn, change_item, rotate_items:
        compare(f"{name}, {change.__name__} with unknown fields", hold(extended, change), hold(key, change))
    if size >= 100:  # Each such hold leaves one item fewer with an unknown field.
        compare(f"{name}, replace_item with unknown fields", hold(extended, replace_item), hold(key, replace_item), 3)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("memberd", type=os.path.abspath)
    parser.add_argument("--sizes", type=int, nargs="+", default=[20, 2000])
    options, (agent_port, database_port) = parser.parse_args(), free_ports(2)
    with contextlib.ExitStack() as stack:
        root = stack.enter_context(tempfile.TemporaryDirectory(prefix="memberd-bench-"))
        server = stack.enter_context(Postgres(database_port))
        stack.callback(stack.enter_context(start_agent(options.memberd, root, "ash", agent_port, agent_port)).kill)
        for name, url, db in (
            ("SQLite", f"sqlite:///{root}/bench.db", sqlite3.connect(f"{root}/bench.db", isolation_level=None)),
            ("PostgreSQL", server.url, server.connect()),
        ):
            with contextlib.closing(db), memberd.connect(f"{root}/ash") as cluster:
                plain: memberd.Shard[Any] = cluster.shard(f"plain-{name.lower()}", 0, database=url, idle=3600)
                typed = cluster.shard(f"typed-{name.lower()}", 0, database=url, type=Cart, default=Cart, idle=3600)
                db.execute("CREATE TABLE own (key text PRIMARY KEY, value text)")
                for size in options.sizes:
                    measure(name, size, db, plain, typed)


if __name__ == "__main__":
    main()
