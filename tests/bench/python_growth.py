"""Prints the CPU time that a Python client needs with N instances of a service. growth_bench runs it.

python_growth.py drain N       ms when one instance drains, and the client asks for an owner; `end` when one ends
python_growth.py moves N       ms to find its moves when one instance has ended; `copy-moves` with three copies
python_growth.py LOOKUP N      µs for one lookup: see LOOKUPS
"""

from __future__ import annotations

import sys
import time
from collections.abc import Callable
from typing import Any

import tests.support  # noqa: F401 (it makes memberd importable)

import memberd
from memberd.ring import MoveTracker

LOOKUPS: dict[str, Callable[[memberd.Service, str], object]] = {
    "owner": lambda web, key: web.owner(key),
    "owners": lambda web, key: web.owners(key, 3),
    "pick-key": lambda web, key: web.pick(key=key).finish(),
    "pick-requests": lambda web, key: web.pick().finish(),
    "pick-turn": lambda web, key: web.pick("round_robin").finish(),
    "pick-weight": lambda web, key: web.pick("weight").finish(),
}


def member(number: int, state: str = "ready") -> dict[str, Any]:
    entry = {
        "name": f"m{number}/web/1",
        "service": "web",
        "number": 1,
        "address": f"10.0.{number // 250}.{number % 250}:80",
        "port": 80,
        "weight": 1.0,
        "tags": {},
        "state": state,
        "reason": "",
    }
    return {"name": f"m{number}", "address": "10.0.0.1:7747", "zone": "", "state": "alive", "services": [entry]}


def cpu_ms(action: Callable[[], object]) -> float:
    begin = time.process_time()
    action()
    return 1000 * (time.process_time() - begin)


def measure(what: str, turn: int, web: memberd.Service, view: dict[str, Any]) -> float:
    if what == "drain":
        view["m1"] = member(1, "ready" if turn % 2 else "draining")
        return cpu_ms(lambda: (web.update(view, "", ["m1"]), web.owner("key")))
    if what == "end":
        gone, _ = view.popitem()
        return cpu_ms(lambda: (web.update(view, "", [gone]), web.owner("key")))
    if what in ("moves", "copy-moves"):
        tracker, mine = MoveTracker(1 if what == "moves" else 3), {"m0/web/1"}
        tracker.update(web.ring(), mine)
        view.popitem()
        web.update(view)
        return cpu_ms(lambda: tracker.update(web.ring(), mine))
    keys, lookup = [f"key-{turn}-{i}" for i in range(1000)], LOOKUPS[what]
    web.ring().lists.clear()
    return cpu_ms(lambda: [lookup(web, key) for key in keys])


def main() -> None:
    view = {f"m{i}": member(i) for i in range(int(sys.argv[2]))}
    web = memberd.Service(None, "web")
    web.update(view)
    web.owner("key")
    print(min(measure(sys.argv[1], turn, web, view) for turn in range(10)))


if __name__ == "__main__":
    main()
