"""Keeps 100 counters by key, in the folder that is its argument. For each line of input, adds 1 to those that it owns,
and prints them."""

import json
import pathlib
import sys

import memberd

folder, counters = pathlib.Path(sys.argv[1]), {}


def give(keys):
    for key in filter(keys.contains, list(counters)):
        (folder / key).write_text(str(counters[key]))


def forget(keys):
    for key in filter(keys.contains, list(counters)):
        del counters[key]


cluster = memberd.connect()
me = cluster.keep("counters", 0, give=give, forget=forget, may_lose_writes=True)
for _ in sys.stdin:
    counted = {}
    for key in map(str, range(100)):
        try:
            with me.hold(key):
                before = (
                    counters[key]
                    if key in counters
                    else int((folder / key).read_text())
                    if (folder / key).exists()
                    else 0
                )
                counted[key] = counters[key] = before + 1
        except memberd.Elsewhere:
            pass
    print(json.dumps(counted), flush=True)
me.stop()
