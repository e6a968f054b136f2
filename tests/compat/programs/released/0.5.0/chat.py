"""Chat rooms, sharded over any number of processes that share a database. Any process takes any request. See HANDOFF.md."""
# PORT=8001 DATABASE=/tmp/chat.db python3 -m uvicorn chat:app --host 0.0.0.0 --port 8001
import contextlib
import json
import os
import sqlite3

import fastapi
import httpx
import memberd


def sql(statement: str, *values: object) -> list[tuple]:
    with contextlib.closing(sqlite3.connect(os.environ["DATABASE"], isolation_level=None)) as db:
        return db.execute(statement, values).fetchall()


def load(room: str) -> tuple[list[str], int]:
    rows = sql("SELECT lines, version FROM rooms WHERE name = ?", room)
    return (json.loads(rows[0][0]), rows[0][1]) if rows else ([], 0)


def save(room: str, lines: list[str], old: int, new: int) -> None:
    if not sql("INSERT INTO rooms VALUES (?, ?, ?) ON CONFLICT (name) DO UPDATE SET lines = excluded.lines, version = excluded.version "
               "WHERE rooms.version = ? RETURNING 1", room, json.dumps(lines), new, old):
        raise memberd.Stale


def find_cluster() -> memberd.Cluster:
    """With $SEED, as in KUBERNETES.md, this process is a member itself. Otherwise it uses the agent of its machine or pod."""
    if "SEED" not in os.environ:
        return memberd.connect()
    address = f"[{os.environ['POD_IP']}]"
    return memberd.join("chat", [os.environ["SEED"]], keys="/keys", listen=f"{address}:7748", http=f"{address}:7780")


sql("CREATE TABLE IF NOT EXISTS rooms (name TEXT PRIMARY KEY, lines TEXT, version BIGINT)")
rooms = find_cluster().shard("chat", int(os.environ["PORT"]), load=load, save=save)
# A stopping uvicorn can overlook a connection that it has just accepted, and then runs for as long as a peer keeps using it.
app, peers = fastapi.FastAPI(), httpx.AsyncClient(headers={"x-forwarded": "1", "connection": "close"}, trust_env=False)


@app.post("/rooms/{name}")
def say(name: str, text: str) -> None:
    with rooms.hold(name) as room:
        room.value.append(text)


@app.get("/rooms/{name}")
def read(name: str) -> list[str]:
    return rooms.read(name)


@app.exception_handler(memberd.Elsewhere)
async def forward(request: fastapi.Request, error: memberd.Elsewhere) -> fastapi.Response:
    if error.owner and "x-forwarded" not in request.headers:
        with contextlib.suppress(httpx.ConnectError, httpx.ConnectTimeout):  # After other errors, the owner may have got the request: 500.
            url = f"http://{error.owner.address}{request.scope['raw_path'].decode()}"
            answer = await peers.request(request.method, url, params=request.query_params)
            return fastapi.Response(answer.content, answer.status_code, media_type=answer.headers.get("content-type"))
    return fastapi.Response(status_code=503)  # Nothing has changed, so the client may try again.
