"""A cache, a shard and a keep() on one machine of pair_return_test.py or rolling_upgrade_test.py.

    state_program.py RUNTIME_DIR FOLDER

Each line of the input is a function's name and its arguments, as JSON. The answer is a line of JSON too.
"""

import contextlib
import json
import pathlib
import sys
import threading

import memberd

folder, unsaved, beginnings = pathlib.Path(sys.argv[2]), {}, []


def give(keys):
    for key in filter(keys.contains, list(unsaved)):
        (folder / key).write_text(unsaved[key])


def forget(keys):
    for key in filter(keys.contains, list(unsaved)):
        del unsaved[key]


def follow_rings():
    for before, after in cluster.service("kept").ring_changes():
        if not before.instances:
            beginnings.append(after)


def status():
    owners = [sum(one.weight > 0 for one in cluster.service(name).instances()) for name in ("kept", "lists")]
    return {"owners": owners, "is_settled": kept.is_settled(), "beginnings": len(beginnings)}


def swap(key, value):
    """Returns the value before."""
    with kept.hold(key, wait=0.2):
        before = unsaved.get(key) or ((folder / key).read_text() if (folder / key).exists() else "")
        unsaved[key] = value
    return before


def append(key, value):
    with lists.hold(key, wait=0.2) as entry:
        before = list(entry.value)
        entry.value.append(value)
    return before


with memberd.connect(sys.argv[1], 60) as cluster:
    kept = cluster.keep("kept", 0, give=give, forget=forget, may_lose_writes=True)
    lists = cluster.shard("lists", 0, database=f"sqlite:///{folder}/lists.db", default=list[str])
    threading.Thread(target=follow_rings, daemon=True).start()
    for name, *arguments in map(json.loads, sys.stdin):
        answer = None
        with contextlib.suppress(memberd.Elsewhere):
            answer = globals()[name](*arguments)
        print(json.dumps(answer), flush=True)
