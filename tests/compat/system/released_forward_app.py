"""An application with memberd.asgi.Forward that runs with the library of every release since 0.6.0. It answers with
what its handler has got.

With $RECORD, it appends the headers of each request and response, as they pass between the server and Forward, to that
file.
"""

import json
import os

import memberd.asgi

cluster = memberd.connect()
rooms = cluster.shard("rooms", int(os.environ["PORT"]), lambda key: (0, 0), lambda *_: None)


def as_text(headers):
    return [[name.decode("latin-1"), value.decode("latin-1")] for name, value in headers]


async def echo(scope, receive, send):
    body, message = b"", {"more_body": True}
    while message.get("more_body"):
        message = await receive()
        body += message.get("body", b"")
    got = {
        "client": scope["client"][0],
        "path": scope["path"],
        "query": scope["query_string"].decode(),
        "body": body.decode(),
        "headers": sorted(as_text(scope["headers"])),
    }
    await send(
        {
            "type": "http.response.start",
            "status": 201,
            "headers": [(b"server", b"echo"), (b"x-port", os.environ["PORT"].encode())],
        }
    )
    await send({"type": "http.response.body", "body": json.dumps(got).encode()})


forward = memberd.asgi.Forward(echo, shard=rooms, path="/rooms/{key}", wait=60)


async def app(scope, receive, send):
    async def record(message):
        if "RECORD" in os.environ and "status" in message:
            entry = {
                "target": f"{scope['raw_path'].decode()}?{scope['query_string'].decode()}",
                "request": as_text(scope["headers"]),
                "status": message["status"],
                "response": as_text(message["headers"]),
            }
            with open(os.environ["RECORD"], "a") as file:
                print(json.dumps(entry), file=file)
        await send(message)

    await forward(scope, receive, record)
