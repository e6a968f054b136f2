"""The application of asgi_conformance_test.py: the same routes in FastAPI, below /fastapi, and in Django Channels,
below /channels."""

import asyncio
import contextlib
import functools
import hashlib
import os
import threading
import time

import fastapi
from fastapi.middleware.cors import CORSMiddleware

import memberd.asgi

if "LIKE_QUART" in os.environ:
    import hypercorn.asyncio  # noqa: F401

PORT, SERVICE = int(os.environ["PORT"]), os.environ["SERVICE"]
IS_PATIENT = "DEFAULT_TIMEOUTS" not in os.environ  # so that a loaded machine fails no request
rooms = memberd.connect().shard(
    SERVICE, PORT, database=f"sqlite:///{SERVICE}.db", default=int, **{"limit": 60} if IS_PATIENT else {}
)
FORWARD = {"shard": rooms, "path": "/{framework}/rooms/{key}", **({"wait": 60} if IS_PATIENT else {})}
paused, may_go_on = [], threading.Event()


def count(key):
    with rooms.hold(key) as room:
        room.value += 1
    return room.value


def describe(scope, body):
    seen = {
        name: scope.get(name)
        for name in ("method", "path", "raw_path", "query_string", "scheme", "http_version", "root_path")
    }
    headers = sorted(map(tuple, scope["headers"]), key=lambda header: header[0])
    return repr({**seen, "client": scope["client"][0], "headers": headers, "body": hashlib.sha256(body).hexdigest()})


def act(key, action):
    """The plain handlers of both frameworks."""
    if action == "raise":
        raise KeyError("a bug in a handler")
    if action == "unavailable":
        raise memberd.Elsewhere("the database is down")
    if action == "pause":
        paused.append(key)
        may_go_on.wait(90)
    if action in ("work", "nap"):
        time.sleep(0.1 if action == "work" else 0.6)
    return str(count(key) if action in ("count", "pause", "work") else rooms.read(key) if action == "read" else PORT)


async def pieces():
    for piece in b"one", b"", bytes(100_000), b"two":
        yield piece


async def events():
    yield b"data: %d\n\n" % PORT
    await asyncio.Future()


async def download():
    yield b"whole"
    await asyncio.to_thread(may_go_on.wait, 90)
    paused.append("cleaned up")
    print("the download has cleaned up", flush=True)


async def slow_task(seconds):
    try:
        await asyncio.sleep(seconds)
        print("event: the task has ended", flush=True)
    except asyncio.CancelledError:
        print("event: the task is cancelled", flush=True)
        raise


async def fail_later():
    await asyncio.sleep(0.2)
    raise OSError("a bug in a background task")


api = fastapi.FastAPI(openapi_url=None)
api.add_middleware(memberd.asgi.Forward, **FORWARD)
ROOM, METHODS = "/fastapi/rooms/{key}", ["GET", "HEAD", "POST", "PUT", "DELETE"]
# Outside Forward, and no 500 tells of the exception.
api.add_exception_handler(Exception, lambda *_: fastapi.Response("sorry", 400))


@api.post("/control/{action}")
async def control(action: str, weight: float = 1):
    if action == "weight":
        await asyncio.to_thread(rooms.set_weight, weight)
    if action == "go":
        may_go_on.set()
    if action == "reset":
        paused.clear()
        may_go_on.clear()
    return {"paused": len(paused), "is_settled": rooms.is_settled()}


@api.api_route(ROOM + "/mirror/{rest:path}", methods=METHODS)
async def mirror(request: fastapi.Request, status: int = 200):
    text = describe(request.scope, await request.body())
    response = fastapi.Response(
        text if status not in (204, 304) else None, status, {"location": "/elsewhere", "x-name": "J\xfcrgen"}
    )
    response.set_cookie("a", "1")
    response.set_cookie("b", "2")
    return response


api.get(ROOM + "/pieces")(lambda: fastapi.responses.StreamingResponse(pieces()))
api.api_route(ROOM + "/events", methods=METHODS)(
    lambda: fastapi.responses.StreamingResponse(events(), media_type="text/event-stream")
)
api.get(ROOM + "/download")(lambda: fastapi.responses.StreamingResponse(download(), headers={"content-length": "5"}))
api.get(ROOM + "/surplus")(lambda: fastapi.responses.JSONResponse(None, 204, background=fail_later))
api.get(ROOM + "/cached")(lambda: fastapi.Response(None, 304, {"content-length": "5"}, background=fail_later))
api.get(ROOM + "/slow-task")(lambda seconds: fastapi.Response(background=functools.partial(slow_task, float(seconds))))
api.get(ROOM + "/background")(lambda: fastapi.Response(background=fail_later))


@api.websocket(ROOM + "/socket")
async def talk(socket: fastapi.WebSocket, key: str):
    if socket.query_params:
        return await socket.close()
    await socket.accept([None, *socket.scope["subprotocols"]][-1])
    while (message := await socket.receive())["type"] == "websocket.receive":
        if message.get("text") == "close":
            return await socket.close(4001)
        await (
            socket.send_bytes(message["bytes"])
            if message.get("text") is None
            else socket.send_text(f"{PORT} {message['text']}")
        )


@api.api_route(ROOM + "/{action}", methods=METHODS)
@api.get("/cors/rooms/{key}/{action}")
def act_in_fastapi(key: str, action: str):
    return fastapi.Response(act(key, action))


def make_channels():
    from channels.generic.websocket import WebsocketConsumer
    from channels.routing import ProtocolTypeRouter, URLRouter
    from django.conf import settings
    from django.core.asgi import get_asgi_application
    from django.http import HttpResponse, StreamingHttpResponse
    from django.urls import path

    class Talk(WebsocketConsumer):
        def connect(self):
            self.close() if self.scope["query_string"] else self.accept([None, *self.scope["subprotocols"]][-1])

        def receive(self, text_data=None, bytes_data=None):
            self.close(4001) if text_data == "close" else self.send(text_data and f"{PORT} {text_data}", bytes_data)

    def mirror(request, **_):
        status = int(request.GET.get("status", 200))
        text = describe(request.scope, request.body) if status not in (204, 304) else ""
        response = HttpResponse(text, status=status, headers={"location": "/elsewhere", "x-name": "J\xfcrgen"})
        response.set_cookie("a", "1")
        response.set_cookie("b", "2")
        return response

    global urlpatterns
    settings.configure(SECRET_KEY="test", ALLOWED_HOSTS=["*"], ROOT_URLCONF=__name__)
    room = "channels/rooms/<key>"
    urlpatterns = [
        path(f"{room}/mirror/<path:rest>", mirror),
        path(f"{room}/pieces", lambda *_, key: StreamingHttpResponse(pieces())),
        path(f"{room}/events", lambda *_, key: StreamingHttpResponse(events(), content_type="text/event-stream")),
        path(f"{room}/<action>", lambda _, key, action: HttpResponse(act(key, action))),
    ]
    return ProtocolTypeRouter(
        {"http": get_asgi_application(), "websocket": URLRouter([path(f"{room}/socket", Talk.as_asgi())])}
    )


async def with_iterators(scope, receive, send):
    headers = iter([(b"content-length", b"1"), (b"x-seen", dict(scope["headers"])[b"x-sent"])])
    await send({"type": "http.response.start", "status": 200, "headers": headers})
    await send({"type": "http.response.body", "body": b"x"})


OTHERS = {
    "iterators": memberd.asgi.Forward(with_iterators, **FORWARD),
    "cors": CORSMiddleware(api, ["https://example.org"]),
}
if "ONLY_FASTAPI" not in os.environ:
    OTHERS["channels"] = memberd.asgi.Forward(make_channels(), **FORWARD)


async def app(scope, receive, send):
    name = scope.get("path", "/").split("/")[1]
    await OTHERS.get(name, api)(
        {**scope, "headers": iter(scope["headers"])} if name == "iterators" else scope, receive, send
    )
    if scope.get("query_string", b"").endswith(b"&logs-return"):
        print("event: Forward has returned", flush=True)


@contextlib.asynccontextmanager
async def lifespan(_):
    yield
    print("event: the lifespan ends", flush=True)


mounted = fastapi.FastAPI(openapi_url=None, lifespan=lifespan)  # No Forward sees this lifespan.
mounted.mount("", app)
