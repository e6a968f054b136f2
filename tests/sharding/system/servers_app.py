"""A program with keep() and no code for its end, for keep_under_servers_test.py: `asgi` and `wsgi`. GET /KEY counts,
and GET / gives all counts."""

import json
import os
import pathlib
import time

import memberd
import memberd.aio

counts, me = {}, None


def note(event):
    os.write(2, f"worker {os.getpid()}: {event}\n".encode())


def give(keys):
    note("give")
    time.sleep(0.2)
    with pathlib.Path(os.environ["DATABASE"]).open("a") as file:
        file.writelines(f"{key}\n" for key in counts if keys.contains(key))


def keep(cluster):
    if "SERVE" in os.environ:
        return cluster.serve(os.environ["SERVE"], int(os.environ["PORT"]))
    callbacks = (
        {"give": give, "forget": lambda _: note("forget")} if os.environ["DATABASE"] else {"take": lambda _: None}
    )
    return cluster.keep("game", int(os.environ["PORT"]), limit=60, may_lose_writes=True, **callbacks)


def post_worker_init(_):
    global me
    me = keep(memberd.connect())


def wsgi(request, respond):
    try:
        if key := request["PATH_INFO"][1:]:
            with me.hold(key, wait=60):
                counts[key] = 1
        answer = counts
    except memberd.Elsewhere as error:
        answer = str(error)
    respond("200 OK", [])
    return [json.dumps(answer).encode()]


async def asgi(scope, receive, send):
    global me
    if scope["type"] == "lifespan":
        await receive()
        me = await keep(await memberd.aio.connect())
        await send({"type": "lifespan.startup.complete"})
        await receive()
        note("shutdown")
        return await send({"type": "lifespan.shutdown.complete"})
    if key := scope["path"][1:]:
        async with me.hold(key, wait=60):
            counts[key] = 1
    await send({"type": "http.response.start", "status": 200, "headers": []})
    await send({"type": "http.response.body", "body": json.dumps(counts).encode()})


if os.environ.get("KEEP_AT_IMPORT"):
    post_worker_init(None)
