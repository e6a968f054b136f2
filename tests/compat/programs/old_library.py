"""As old_library.cpp, for the Python module of the last release."""

import itertools
import sys

import memberd

cluster = memberd.connect()
me = cluster.serve("cache", int(sys.argv[1]))
caches = cluster.service("cache")
for line in itertools.chain(["pick"], sys.stdin):
    if line.strip() in ("drain", "ready", "stop"):
        getattr(me, line.strip())()
    addresses = set()
    try:
        for _ in range(20):
            with caches.pick(by="round_robin") as instance:
                addresses.add(instance.address)
    except memberd.Error:
        pass  # No instance is ready.
    print("owner" if caches.owner("user:4711") == me else "other", *sorted(addresses), flush=True)
