"""Counts requests behind Forward, for hangs_test.py. The path /hang blocks the event loop until DATABASE.go exists.
With HANGS_AT_START in the environment, the lifespan does that.

hanging_counter.py RUNTIME_DIR PORT DATABASE SAVE_AFTER_S
"""

import os
import sys
import time

import uvicorn

import memberd.asgi

runtime_dir, port, database, save_after = sys.argv[1:]
counters = memberd.connect(runtime_dir).shard(
    "web", int(port), database=f"sqlite:///{database}", default=int, save_after=float(save_after) or None
)


async def app(scope, receive, send):
    count = 0
    if scope["type"] == "lifespan" or scope["path"] == "/hang":
        while not os.path.exists(f"{database}.go"):
            time.sleep(0.1)
    else:
        with counters.hold(scope["path"].removeprefix("/count/")) as counter:
            count = counter.value = counter.value + 1
    await send({"type": "http.response.start", "status": 200, "headers": []})
    await send({"type": "http.response.body", "body": str(count).encode()})


forward = memberd.asgi.Forward(app, counters, "/count/{key}", wait=60)
uvicorn.run(forward, port=int(port), lifespan="on" if "HANGS_AT_START" in os.environ else "off", log_level="error")
