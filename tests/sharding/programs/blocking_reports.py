"""A shard behind Forward whose reports block the event loop until FOLDER/go exists, for blocked_loop_test.py.

blocking_reports.py RUNTIME_DIR PORT FOLDER threads|asyncio [LIMIT]

/jobs/KEY/ACTION appends the action to the key's value, and answers with the value.
"""

import asyncio
import contextlib
import json
import pathlib
import sys
import threading
import time
from datetime import UTC, datetime

import uvicorn

import memberd.aio
import memberd.asgi

runtime_dir, port, folder, library, *limit = sys.argv[1:]


async def send_report():
    with open(f"{folder}/sent", "a") as sent:
        sent.write("report\n")
    while not pathlib.Path(folder, "go").exists():
        time.sleep(0.1)
    await asyncio.sleep(2)  # The handler outlasts the hang.


async def ring(key, job):
    await send_report()
    job.value.append("rung")


def note_leave(key):
    pathlib.Path(folder, "left").write_text(threading.current_thread().name)


async def app(scope, receive, send):
    key, action = scope["path"].split("/")[2:]
    if action == "report-then-hold":
        await send_report()
    async with contextlib.AsyncExitStack() as stack:
        hold = jobs.hold(key)
        job = stack.enter_context(hold) if library == "threads" else await stack.enter_async_context(hold)
        if action == "report":
            await send_report()
        elif action == "alarm":
            job.alarm = datetime.fromtimestamp(time.time() + 1, UTC)
        elif action == "watch":
            jobs.on_leave(key, note_leave)
        job.value.append(action)
    await send({"type": "http.response.start", "status": 200, "headers": []})
    await send({"type": "http.response.body", "body": json.dumps(job.value).encode()})


async def main():
    global jobs
    options = {"database": f"sqlite:///{folder}/db", "default": list, **({"limit": float(limit[0])} if limit else {})}
    if library == "threads":
        jobs = memberd.connect(runtime_dir, 60).shard("jobs", int(port), **options)
    else:
        jobs = await (await memberd.aio.connect(runtime_dir, 60)).shard("jobs", int(port), on_alarm=ring, **options)
    forward = memberd.asgi.Forward(app, jobs, "/jobs/{key}", timeout=300)
    await uvicorn.Server(uvicorn.Config(forward, port=int(port), lifespan="off", log_level="error")).serve()


asyncio.run(main())
