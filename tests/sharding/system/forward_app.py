"""The application of forward_test.py. $FRAMEWORK serves /rooms/KEY/say and /rooms/KEY/refuse; Probes serves the rest,
in plain ASGI."""

import asyncio
import contextlib
import json
import os

import memberd.aio
import memberd.asgi

FRAMEWORK, PORT = os.environ["FRAMEWORK"], int(os.environ["PORT"])
OPTIONS = {"load": lambda key: ([], 0), "save": lambda *_: None, "limit": 30}
FORWARD = {"path": "/rooms/{key}", "wait": 20, "timeout": 20}
rooms = None if FRAMEWORK == "starlette" else memberd.connect().shard("rooms", PORT, **OPTIONS)
events = []


async def respond(send, body, headers=(), status=200):
    await send({"type": "http.response.start", "status": status, "headers": list(headers)})
    await send({"type": "http.response.body", "body": body})


async def whole_body(receive):
    body = b""
    while (message := await receive())["type"] == "http.request":
        body += message.get("body", b"")
        if not message.get("more_body"):
            return body
    events.append("half a body")


class Probes:
    def __init__(self, app):
        self.app = app

    async def __call__(self, scope, receive, send):
        name = [*scope.get("path", "").split("/"), "", "", ""][3]
        await getattr(self, f"probe_{name}", self.app)(scope, receive, send)

    async def probe_events(self, scope, receive, send):
        await respond(send, json.dumps({"events": events, "stats": rooms.stats()}).encode())

    async def probe_weight(self, scope, receive, send):
        done = rooms.set_weight(float(scope["query_string"]))
        await (done or asyncio.sleep(0))
        await respond(send, b"")

    async def probe_mirror(self, scope, receive, send):
        if (body := await whole_body(receive)) is not None:
            seen = {
                name: scope[name] for name in ("method", "path", "raw_path", "query_string", "scheme", "http_version")
            }
            seen |= {
                "client": scope["client"][0],
                "headers": sorted(map(tuple, scope["headers"]), key=lambda one: one[0]),
                "body": body,
            }
            headers = [
                (b"set-cookie", b"a=1"),
                (b"set-cookie", b"b=2"),
                (b"x-name", b"J\xfcrgen"),
                (b"content-encoding", b"gzip"),
                (b"location", b"/elsewhere"),
                (b"server", b"mirror"),
                (b"x-port", b"%d" % PORT),
            ]
            await respond(send, repr(seen).encode(), headers, 307)

    async def probe_echo(self, scope, receive, send):
        await send({"type": "http.response.start", "status": 200, "headers": []})
        while (message := await receive()).get("more_body"):
            await send({"type": "http.response.body", "body": message["body"], "more_body": True})
        await send({"type": "http.response.body", "body": message.get("body", b"")})

    async def probe_early(self, scope, receive, send):
        await respond(send, b"too large", status=413)

    async def probe_hold(self, scope, receive, send):
        """Holds the key until the body has ended."""
        async with contextlib.AsyncExitStack() as stack:
            hold = rooms.hold(scope["path"].split("/")[2])
            await stack.enter_async_context(hold) if FRAMEWORK == "starlette" else stack.enter_context(hold)
            events.append("holding")
            await whole_body(receive)
        await respond(send, b"")

    async def probe_note(self, scope, receive, send):
        events.append(scope["query_string"].decode())
        await respond(send, b"%d" % PORT)

    async def probe_stream(self, scope, receive, send):
        """Like many handlers, this one never calls receive()."""
        await send({"type": "http.response.start", "status": 200, "headers": [(b"content-type", b"text/event-stream")]})
        await send({"type": "http.response.body", "body": b"data: %d\n\n" % PORT, "more_body": True})
        try:
            await asyncio.Future()
        finally:
            events.append(f"stream {scope['query_string'].decode()} ended")

    async def probe_socket(self, scope, receive, send):
        await receive()
        if scope["query_string"] == b"deny":
            return await send({"type": "websocket.close"})
        await send(
            {
                "type": "websocket.accept",
                "subprotocol": [None, *scope["subprotocols"]][-1],
                "headers": [(b"x-port", b"%d" % PORT)],
            }
        )
        await send(
            {"type": "websocket.send", "text": f"{scope['client'][0]} {dict(scope['headers']).get(b'authorization')}"}
        )
        while (message := await receive())["type"] == "websocket.receive":
            if message.get("text") == "close":
                return await send({"type": "websocket.close", "code": 4001})
            if message.get("text") == "refuse":
                raise memberd.Elsewhere("moved")
            await send({**message, "type": "websocket.send"})
        events.append(f"closed with {message['code']}")


def say(name, text):
    with rooms.hold(name) as room:
        room.value.append(text)
    return {"port": PORT, "text": text}


def refuse(*_, **__):
    events.append("refused")
    raise memberd.Elsewhere("moved")


if FRAMEWORK == "fastapi":
    import fastapi

    app = fastapi.FastAPI()
    app.add_middleware(Probes)
    app.add_middleware(memberd.asgi.Forward, shard=rooms, **FORWARD)
    app.post("/rooms/{name}/refuse")(lambda name: refuse())

    @app.post("/rooms/{name}/say")
    def say_in_fastapi(name: str, text: str = fastapi.Body(embed=True)):
        return say(name, text)

elif FRAMEWORK == "starlette":
    from starlette.applications import Starlette
    from starlette.responses import JSONResponse
    from starlette.routing import Route

    @contextlib.asynccontextmanager
    async def lifespan(_):
        global rooms
        async with memberd.aio.connect() as cluster:
            rooms = await cluster.shard("rooms", PORT, **OPTIONS)
            yield

    async def say_in_starlette(request):
        text = (await request.json())["text"]
        async with rooms.hold(request.path_params["name"]) as room:
            room.value.append(text)
        return JSONResponse({"port": PORT, "text": text})

    routes = [
        Route("/rooms/{name}/say", say_in_starlette, methods=["POST"]),
        Route("/rooms/{name}/refuse", refuse, methods=["POST"]),
    ]
    app = memberd.asgi.Forward(Probes(Starlette(routes=routes, lifespan=lifespan)), lambda: rooms, **FORWARD)

else:
    from django.conf import settings
    from django.core.asgi import get_asgi_application
    from django.http import JsonResponse
    from django.urls import path

    settings.configure(SECRET_KEY="test", ALLOWED_HOSTS=["*"], ROOT_URLCONF=__name__)
    urlpatterns = [
        path("rooms/<name>/say", lambda request, name: JsonResponse(say(name, json.loads(request.body)["text"]))),
        path("rooms/<name>/refuse", refuse),
    ]
    app = memberd.asgi.Forward(Probes(get_asgi_application()), shard=rooms, **FORWARD)
