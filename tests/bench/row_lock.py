#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Measures shard(database=...) beside SELECT ... FOR UPDATE, with asyncio and a PostgreSQL of its own. Each request
increments a counter.

    tests/bench/row_lock.py MEMBERD [--seconds 5] [--latencies 0,1,5] [--only process|http]

Each figure takes --seconds, so all take about four minutes. A relay process adds the latency to each answer of the
database, and at 0 ms there is no relay. Commits wait for the disk. Through HTTP, a control has no memberd: a bare call
of aiohttp takes each request to a fixed process for its key, whose handler only runs one UPDATE. Needs root, Debian's
postgresql, and in the Python that runs it:

    pip install msgpack xxhash 'psycopg[binary]' asyncpg fastapi 'uvicorn[standard]' aiohttp
"""

import argparse
import asyncio
import collections
import contextlib
import itertools
import multiprocessing
import os
import pathlib
import random
import select
import socket
import tempfile
import time

import asyncpg
import psycopg

from tests.support.agents import free_ports, start_agent
from tests.support.commands import expect
from tests.support.postgres import Postgres

import memberd.aio

CLIENTS, KEYS, SERVERS, ROUNDS = 32, 1000, 3, 2
LOADS = {"one key": (CLIENTS, 1), "1,000 keys": (CLIENTS, KEYS), "one client": (1, 1)}  # clients and keys


def relay(listener, port, delay):
    """select() has a timeout in microseconds, and an event loop only in milliseconds."""
    peers, servers, late = {}, set(), collections.deque()
    while True:
        for source in select.select(
            [listener, *peers], [], [], max(late[0][0] - time.monotonic(), 0) if late else None
        )[0]:
            if source is listener:
                client, server = listener.accept()[0], socket.create_connection(("127.0.0.1", port))
                for one, other in (client, server), (server, client):
                    one.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    peers[one] = other
                servers.add(server)
            elif source in peers:
                try:
                    data = source.recv(65536)
                    if not data:
                        raise ConnectionError
                    late.append((time.monotonic() + delay, peers[source], data)) if source in servers else peers[
                        source
                    ].sendall(data)
                except ConnectionError:
                    del peers[peers.pop(source)]
                    servers &= peers.keys()
        while late and late[0][0] <= time.monotonic():
            _, client, data = late.popleft()
            with contextlib.suppress(ConnectionError):
                client.sendall(data)


class Counters:
    """The two ways to read a value, change it in Python, and store it."""

    async def open(self, agent, url, service, port, connections):
        self.cluster = await memberd.aio.connect(agent)
        self.shard = await self.cluster.shard(service, port, database=url, default=int, idle=600)
        self.pool = await asyncpg.create_pool(url, min_size=connections, max_size=connections)
        self.idle = asyncio.Queue()  # The pool itself would reset each connection after use, in a fifth round trip.
        for _ in range(connections):
            self.idle.put_nowait(await self.pool.acquire())
        return self

    async def close(self):
        self.pool.terminate()
        await self.cluster.close()

    async def hold(self, key: str) -> None:
        async with self.shard.hold(key) as counter:
            counter.value += 1

    async def lock(self, key: str) -> None:
        connection = await self.idle.get()
        async with connection.transaction():
            value = await connection.fetchval("SELECT value FROM counters WHERE key = $1 FOR UPDATE", key)
            await connection.execute("UPDATE counters SET value = $2 WHERE key = $1", key, value + 1)
        self.idle.put_nowait(connection)

    async def update(self, key: str) -> None:
        connection = await self.idle.get()
        await connection.execute("UPDATE counters SET value = value + 1 WHERE key = $1", key)
        self.idle.put_nowait(connection)


def serve(agent, url, service, port, ports):
    """The same application three times: behind Forward at /hold, without any middleware at /lock, and behind the
    control at /hop."""
    import aiohttp
    import fastapi
    import uvicorn
    import uvloop

    import memberd.asgi

    async def run():
        counters = await Counters().open(agent, url, service, port, CLIENTS // 2)
        session = aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(), cookie_jar=aiohttp.DummyCookieJar())
        apps = {name: fastapi.FastAPI(openapi_url=None) for name in ("hold", "lock", "hop")}
        for name, handler in ("hold", counters.hold), ("lock", counters.lock), ("hop", counters.update):
            apps[name].post(f"/{name}/{{key}}")(handler)
        apps["hold"] = memberd.asgi.Forward(apps["hold"], shard=counters.shard, path="/hold/{key}")

        async def either(scope, receive, send):
            _, name, key = scope["path"].split("/")
            if name != "hop" or (owner := ports[int(key) % SERVERS]) == port:
                return await apps[name](scope, receive, send)
            async with session.post(
                f"http://127.0.0.1:{owner}{scope['path']}", data=(await receive()).get("body") or None
            ) as response:
                # Without the headers Date and Server.
                await send(
                    {"type": "http.response.start", "status": response.status, "headers": response.raw_headers[2:]}
                )
                await send({"type": "http.response.body", "body": await response.read()})

        await uvicorn.Server(
            uvicorn.Config(either, "127.0.0.1", port, log_level="warning", lifespan="off", timeout_keep_alive=600)
        ).serve()

    uvloop.run(run())  # as the command uvicorn does


class HttpClients:
    """As little as HTTP needs, so that the servers get the CPU. Each request goes to the next server."""

    def __init__(self, ports):
        self.ports, self.idle = itertools.cycle(ports), collections.defaultdict(list)

    async def post(self, path):
        port = next(self.ports)
        reader, writer = self.idle[port].pop() if self.idle[port] else await asyncio.open_connection("127.0.0.1", port)
        writer.write(f"POST {path} HTTP/1.1\r\nhost: bench\r\ncontent-length: 0\r\n\r\n".encode())
        head = await reader.readuntil(b"\r\n\r\n")
        expect(head.startswith(b"HTTP/1.1 200"), f"{path} succeeds: {head}")
        await reader.readexactly(int(head.lower().partition(b"content-length:")[2].split()[0]))
        self.idle[port].append((reader, writer))

    async def hold(self, key):
        await self.post(f"/hold/{key}")

    async def lock(self, key):
        await self.post(f"/lock/{key}")

    async def hop(self, key):
        await self.post(f"/hop/{key}")


def cpu_seconds(pids):
    fields = [pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split() for pid in pids]
    return sum(int(one[11]) + int(one[12]) for one in fields) / os.sysconf("SC_CLK_TCK")


class Figures:
    def __init__(self, request):
        self.request, self.times, self.seconds, self.cpu = request, [], 0.0, 0.0

    async def measure(self, clients, keys, seconds, pids):
        async def client():
            while (sent_at := time.monotonic()) < began_at + seconds:
                await self.request(str(random.randrange(keys)))
                self.times.append(time.monotonic() - sent_at)

        self.cpu -= cpu_seconds(pids)
        began_at = time.monotonic()
        await asyncio.gather(*(client() for _ in range(clients)))
        self.seconds += time.monotonic() - began_at
        self.cpu += cpu_seconds(pids)
        self.times.sort()

    def rate(self):
        return len(self.times) / self.seconds

    def percentile_ms(self, percent):
        return self.times[len(self.times) * percent // 100] * 1000

    def __str__(self):
        return (
            f"{self.rate():,.0f} | {self.percentile_ms(50):.1f}, {self.percentile_ms(99):.1f} | "
            f"{self.cpu / len(self.times) * 1e6:.0f}"
        )


async def compare(where, latency, ways, loads, seconds, pids):
    """Prints a row of details for each load. Returns the cells of the summary, and how many requests each way has
    made."""

    async def warm_up(first):
        for key in range(first, KEYS, CLIENTS):
            await ways.hold(str(key))
            await ways.lock(str(key))

    await asyncio.gather(*map(warm_up, range(CLIENTS)))
    cells, counts = {}, collections.Counter(hold=KEYS, lock=KEYS)
    for name in loads:
        hold, lock = Figures(ways.hold), Figures(ways.lock)
        hop = Figures(ways.hop) if (where, name) == ("http", "1,000 keys") else None
        # Alternately, so all meet the same load of the machine.
        for figures in filter(None, (hold, lock, hop) * ROUNDS):
            await figures.measure(*LOADS[name], seconds / ROUNDS, pids)
        print(f"| {where} | {latency:g} ms | {name} | {hold} | {lock} | {hop or '| |'} |", flush=True)
        counts.update(hold=len(hold.times), lock=len(lock.times) + (len(hop.times) if hop else 0))
        cells[name, latency, where] = (
            f"{hold.rate():,.0f} | {lock.rate():,.0f} | {hold.percentile_ms(99):,.1f} ms | "
            f"{lock.percentile_ms(99):,.1f} ms |" + (f" {hop.rate():,.0f} |" if hop else " |")
        )
    return cells, counts


async def in_one_process(agent, url, service, latency, seconds):
    counters = await Counters().open(agent, url, service, 0, CLIENTS)
    try:
        while not counters.shard.is_settled():
            await asyncio.sleep(0.1)
        return await compare("process", latency, counters, LOADS, seconds, [os.getpid()])
    finally:
        await counters.close()


async def through_http(agent, url, service, latency, seconds):
    with contextlib.ExitStack() as stack:
        ports = free_ports(SERVERS)
        pids = [stack.enter_context(running(serve, agent, url, service, port, ports)) for port in ports]
        async with memberd.aio.connect(agent) as cluster:
            deadline = time.monotonic() + 120
            while (
                sum(one.weight > 0 and one.state == "ready" for one in cluster.service(service).instances()) < SERVERS
            ):
                expect(time.monotonic() < deadline, "all servers listen and have keys")
                await asyncio.sleep(0.2)
        return await compare("http", latency, HttpClients(ports), ["one key", "1,000 keys"], seconds, pids)


@contextlib.contextmanager
def running(function, *arguments):
    process = multiprocessing.get_context("spawn").Process(target=function, args=arguments, daemon=True)
    process.start()
    try:
        yield process.pid
    finally:
        process.kill()
        process.join()


@contextlib.contextmanager
def delayed(server, latency):
    with socket.create_server(("127.0.0.1", 0)) as listener, running(relay, listener, server.port, latency / 1000):
        url = server.url.replace(f":{server.port}/", f":{listener.getsockname()[1]}/")
        psycopg.connect(url).close()  # waits for the relay's start
        yield url if latency else server.url


def measure_all(agent, server, options):
    cells = {}
    server.sql("CREATE TABLE counters (key text PRIMARY KEY, value bigint)")
    for number, (latency, where) in enumerate(
        itertools.product(options.latencies, [options.only] if options.only else ["process", "http"])
    ):
        server.sql(
            f"TRUNCATE counters; INSERT INTO counters SELECT key, 0 FROM generate_series(0, {KEYS - 1}) AS key; "
            "ANALYZE counters"
        )
        with delayed(server, latency) as url:
            found, counts = asyncio.run(
                (through_http if where == "http" else in_one_process)(
                    agent, url, f"s{number}", latency, options.seconds
                )
            )
        [stored] = server.sql(
            "SELECT sum(value::text::bigint), (SELECT sum(value) FROM counters) FROM memberd_shards WHERE service = %s",
            f"s{number}",
        )
        expect(stored == (counts["hold"], counts["lock"]), f"each request is stored once: {stored}, {counts}")
        cells.update(found)
    return cells


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("memberd")
    parser.add_argument("--seconds", type=float, default=5)
    parser.add_argument(
        "--latencies", type=lambda text: [float(one) for one in text.split(",")], default=[0, 1, 5], help="in ms"
    )
    parser.add_argument("--only", choices=["process", "http"])
    options, (agent_port, database_port) = parser.parse_args(), free_ports(2)
    print(
        f"psycopg {psycopg.__version__} ({psycopg.pq.__impl__}), asyncpg {asyncpg.__version__}, "
        f"{os.cpu_count()} cores, "
        f"load {os.getloadavg()[0]:.1f}. CPU time is that of the application's processes.\n"
    )
    columns = "requests a second | median, p99 in ms | CPU µs a request"
    print(
        f"| where | latency | load | hold(): {columns} | FOR UPDATE: {columns} | control: {columns} |\n{'|---' * 12}|"
    )
    with (
        tempfile.TemporaryDirectory(prefix="memberd-bench-") as root,
        Postgres(database_port, is_durable=True) as server,
    ):
        agent = start_agent(options.memberd, root, "ash", agent_port, agent_port)
        try:
            cells = measure_all(f"{root}/ash", server, options)
        finally:
            agent.kill()
            agent.communicate()
    print(
        "\n| requests | load | database latency | `hold()`, a second | row lock, a second | `hold()`, p99 "
        f"| row lock, p99 | control, a second |\n{'|---' * 8}|"
    )
    for (where, title), name, latency in itertools.product(
        [("process", "in one process"), ("http", "through HTTP")], LOADS, options.latencies
    ):
        if row := cells.get((name, latency, where)):
            print(f"| {title} | {name} | {latency:g} ms | {row}")


if __name__ == "__main__":
    main()
