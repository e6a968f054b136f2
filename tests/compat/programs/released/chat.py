"""Chat rooms, sharded over any number of processes that share a database.

Any process takes any request. See SHARDING.md.
"""

import asyncio
import os
import weakref

import fastapi
from fastapi.concurrency import run_in_threadpool

import memberd.asgi

env = os.environ
if "SEED" in env:
    cluster = memberd.join("chat", env["SEED"], keys=env["KEYS"], listen=env.get("LISTEN"), http=env.get("HTTP"))
else:  # The agent of the machine or pod is the member.
    cluster = memberd.connect()
rooms = cluster.shard("chat", int(env["PORT"]), database=env["DATABASE"], default=list[str])

app = fastapi.FastAPI()
app.add_middleware(memberd.asgi.Forward, shard=rooms, path="/rooms/{key}")

# The room of each open socket. A room's sockets all end at its owner.
sockets: "weakref.WeakKeyDictionary[fastapi.WebSocket, str]" = weakref.WeakKeyDictionary()


def store(name: str, text: str) -> None:
    with rooms.hold(name) as room:
        room.value.append(text)


@app.post("/rooms/{name}")
async def say(name: str, text: str = fastapi.Body(embed=True)) -> None:
    await run_in_threadpool(store, name, text)
    sends = [socket.send_text(text) for socket, room in sockets.items() if room == name]
    await asyncio.gather(*sends, return_exceptions=True)


@app.get("/rooms/{name}")
def read(name: str) -> list[str]:
    return rooms.read(name)


@app.websocket("/rooms/{name}")
async def talk(socket: fastapi.WebSocket, name: str) -> None:
    await socket.accept()
    sockets[socket] = name
    async for text in socket.iter_text():
        await say(name, text)
