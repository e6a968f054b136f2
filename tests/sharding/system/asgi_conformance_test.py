#!/usr/bin/env -S sh -c 'exec "${0%/*}/../../python" "$0" "$@"'
"""memberd.asgi.Forward under each common ASGI server, with FastAPI and with Django Channels.

    asgi_conformance_test.py MEMBERD [TEST...]

With $DEFAULT_TIMEOUTS, the application keeps the
default `limit` and `wait`, which need a machine that isn't overloaded. Without it, the load also pauses while a new
process imports its modules, to save CPU time.
"""

import asyncio
import collections
import http.client
import itertools
import json
import os
import random
import re
import signal
import socket
import sys
import threading
import time
import unittest

import aiohttp
import hypercorn.asyncio

from tests.sharding.system.asgi_servers import HERE, LIMIT_S, Lab, Program, command
from tests.support.releases import RELEASES, extract
from tests.support.safety import expect_safe

from memberd.keep.ports import local_port
from memberd.process.hosts import task_group_of_hypercorn

FRAMEWORKS = "fastapi", "channels"
CLIENT = "127.0.0.9"
RATE, KEYS = 200, 60
IS_MEASURING = "DEFAULT_TIMEOUTS" in os.environ
IN_FLIGHT_MAX = 5000 if IS_MEASURING else 60
Answer = collections.namedtuple("Answer", "status headers body")


def setUpModule():
    global LAB
    LAB = Lab(sys.argv[1])


def ask(server, method, path, headers=(), body=b"", pause_s=0):
    """Sends exactly these bytes. A list is a body in chunks."""
    if isinstance(body, list):
        headers, body = (
            [*headers, b"transfer-encoding: chunked"],
            b"".join(b"%x\r\n%s\r\n" % (len(one), one) for one in [*body, b""]),
        )
    elif body:
        headers = [*headers, b"content-length: %d" % len(body)]
    with socket.create_connection(("127.0.0.1", server.port), LIMIT_S, (CLIENT, 0)) as connection:
        connection.sendall(
            b"\r\n".join([f"{method} {path} HTTP/1.1".encode(), b"host: example.org", *headers, b"", b""])
            + body * (not pause_s)
        )
        if pause_s:
            time.sleep(pause_s)
            connection.sendall(body)
        with http.client.HTTPResponse(connection, method=method) as response:
            response.begin()
            headers = [(name.lower(), "" if name.lower() == "date" else value) for name, value in response.getheaders()]
            return Answer(response.status, sorted(headers, key=lambda header: header[0]), response.read())


def control(server, action):
    return json.loads(ask(server, "POST", f"/control/{action}").body)


def events_of(server):
    return re.findall("event: (.*)", server.log.read_text())


class Processes(unittest.IsolatedAsyncioTestCase):
    server, count, app = "uvicorn", 2, "conformance_app:app"

    @classmethod
    def variables_of(cls, number):
        return {}

    @classmethod
    def setUpClass(cls):
        cls.service = LAB.cluster.service(cls.__name__.lower())
        cls.servers = [
            Program(LAB, command(cls.server, cls.app), SERVICE=cls.service.name, **cls.variables_of(number))
            for number in range(cls.count)
        ]
        for server in cls.servers:
            cls.addClassCleanup(server.kill)

    def setUp(self):
        self.settle()

    async def asyncSetUp(self):
        asyncio.get_running_loop().set_debug(False)
        connector = aiohttp.TCPConnector(limit=0, keepalive_timeout=1)
        self.session = await self.enterAsyncContext(aiohttp.ClientSession(connector=connector))

    def has_all_owners(self):
        return sum(one.weight > 0 and not one.is_starting for one in self.service.instances()) == self.count

    def settle(self):
        def is_settled(server):
            try:
                return control(server, "state")["is_settled"]
            except ConnectionError:
                return False

        LAB.until(self.has_all_owners)
        LAB.until(lambda: all(map(is_settled, self.servers)))

    def key_at(self, server):
        return next(key for key in map(str, itertools.count()) if self.port_of_owner(key) == server.port)

    def port_of_owner(self, key):
        return local_port(self.service.owner(key))

    def logs(self):
        return "".join(server.log.read_text()[-3000:] for server in self.servers)

    async def replace_under_load(self, servers, frameworks):
        """As a load balancer would, this stops sending to a server, and then ends it without waiting for its
        requests."""
        in_service, answers, tasks = list(self.servers), collections.Counter(), set()
        is_importing = threading.Event()
        keys = [f"deploy-{number}" for number in range(KEYS)]

        async def post():
            url = f"http://127.0.0.1:{random.choice(in_service).port}/{random.choice(frameworks)}/rooms/{random.choice(keys)}/work"
            try:
                async with self.session.post(url, json={"text": "hello"}) as response:
                    await response.read()
                    answers[response.status] += 1
            except aiohttp.ClientError as error:
                answers[repr(error)] += 1

        async def load():
            for number in itertools.count():
                await asyncio.sleep(began_at + number / RATE - time.monotonic())
                if len(tasks) < IN_FLIGHT_MAX and (IS_MEASURING or not is_importing.is_set()):
                    tasks.add(task := asyncio.create_task(post()))
                    task.add_done_callback(tasks.discard)

        def replace(server):
            server.process.terminate()
            server.process.wait(LIMIT_S)
            is_importing.set()
            server.start()
            LAB.until(lambda: sum(one.state != "ended" for one in self.service.instances()) == self.count)
            is_importing.clear()
            self.settle()

        began_at, loading = time.monotonic(), asyncio.create_task(load())
        for server in servers:
            await asyncio.sleep(0.5)
            in_service.remove(server)
            await asyncio.sleep(0.05)
            await asyncio.to_thread(replace, server)
            in_service.append(server)
        loading.cancel()
        seconds = time.monotonic() - began_at
        await asyncio.gather(*tasks)
        print(
            f"{self.server}: {len(servers)} replaced in {seconds:.0f} s, {answers.total() / seconds:.0f} requests a "
            f"second: {dict(answers)}"
        )
        stored = sum(int(ask(self.servers[0], "GET", f"/fastapi/rooms/{key}/read").body) for key in keys)
        expect_safe(
            answers[200] <= stored <= answers.total(), f"each acknowledged change is stored once: {stored} of {answers}"
        )
        self.assertEqual(list(answers), [200], self.logs())


class Conformance:
    """`first` forwards to `owner`."""

    def setUp(self):
        super().setUp()
        self.first, self.owner = self.servers
        self.key = self.key_at(self.owner)
        self.rooms = [f"/{framework}/rooms/{self.key}" for framework in FRAMEWORKS]

    def expect_same(self, status, method, path, *more):
        """Each connection has its own framing."""
        with self.subTest(method=method, path=path[:60]):
            direct, forwarded = (ask(server, method, path, *more) for server in (self.owner, self.first))
            self.assertEqual(direct.status, status, self.logs())
            framing = "transfer-encoding", *["content-length"] * ("transfer-encoding" in dict(direct.headers))
            self.assertEqual(
                *([one for one in answer.headers if one[0] not in framing] for answer in (forwarded, direct))
            )
            self.assertEqual((forwarded.status, forwarded.body), (status, direct.body))

    def test_a_forwarded_request_equals_a_direct_one(self):
        self.maxDiff = 3000
        headers = [
            b"authorization: ann",
            b"cookie: a=1",
            b"cookie: b=2",
            b"x-latin: J\xfcrgen",
            "x-utf8: Jürgen".encode(),
            b"x-empty: ",
        ]
        data = random.randbytes(600_000)
        for room in self.rooms:
            for method, body in (
                ("GET", b""),
                ("HEAD", b""),
                ("DELETE", b""),
                ("POST", b"{}"),
                ("PUT", data),
                ("POST", [b"one", data]),
            ):
                self.expect_same(200, method, f"{room}/mirror/a%2Fb/%7e%C3%BC//c?x=%2B+&x=%zz", headers, body)
            for status in 204, 304, 307, 404, 503:
                self.expect_same(status, "GET", f"{room}/mirror/a?status={status}")
            self.expect_same(200, "GET", f"{room}/pieces")

    def test_long_paths_queries_and_headers_arrive(self):
        text = random.randbytes(1950).hex()
        for room in self.rooms:
            for path in f"/mirror/{text}", f"/mirror/{text[:1500]}%20?q={text[:2300]}", f"/mirror/a?q=|{text}":
                self.expect_same(200, "GET", room + path)
            self.expect_same(200, "GET", f"{room}/mirror/a", [b"x-long: \xfc" + random.randbytes(3500).hex().encode()])

    def test_a_body_that_comes_late_arrives_whole(self):
        for room in self.rooms:
            self.expect_same(200, "POST", f"{room}/mirror/a", (), [b"one", b"two"], 0.15)

    def test_headers_may_be_iterators(self):
        for server in self.servers:
            self.assertIn(("x-seen", "1"), ask(server, "GET", f"/iterators/rooms/{self.key}", [b"x-sent: 1"]).headers)

    def test_a_failing_request_harms_no_other(self):
        """The next request would get the same connection to the owner, and outlasts the failure."""
        fastapi, channels = self.rooms
        for status, *request in [
            (400, "GET", f"{fastapi}/raise"),
            (500, "GET", f"{channels}/raise"),
            (200, "GET", f"{fastapi}/background"),
            (204, "GET", f"{fastapi}/surplus"),
            (304, "GET", f"{fastapi}/cached"),
            (200, "HEAD", f"{fastapi}/events"),
            (200, "POST", f"{fastapi}/unread", (), bytes(30_000)),
        ]:
            # It answers only when the handler has ended, also without Forward.
            if request[0] == "HEAD" and self.server == "gunicorn":
                continue
            with self.subTest(request[:2]):
                self.assertEqual(
                    [ask(self.first, *request).status, ask(self.first, "POST", f"{fastapi}/nap").status], [status, 200]
                )
        LAB.until(lambda: "a bug in a background task" in self.owner.log.read_text())

    def test_a_handler_that_goes_on_after_its_last_byte_delays_no_other_request(self):
        control(self.owner, "reset")
        self.assertEqual(ask(self.first, "GET", f"{self.rooms[0]}/download").body, b"whole")
        self.assertEqual(
            (ask(self.first, "GET", f"{self.rooms[0]}/read").status, control(self.owner, "go")["paused"]), (200, 0)
        )
        LAB.until(lambda: control(self.owner, "state")["paused"])

    def test_a_503_has_retry_after_and_a_log_line_and_passes_through_cors(self):
        for room, server in itertools.product([*self.rooms, f"/cors/rooms/{self.key}"], self.servers):
            answer = ask(server, "GET", f"{room}/unavailable", [b"origin: https://example.org"])
            self.assertEqual((answer.status, dict(answer.headers)["retry-after"]), (503, "1"))
            self.assertEqual(
                answer.headers.count(("access-control-allow-origin", "https://example.org")), "cors" in room
            )
        self.assertIn("503: the handler has raised Elsewhere: the database is down", self.owner.log.read_text())

    def socket(self, server, room, query="", **options):
        return self.session.ws_connect(f"http://127.0.0.1:{server.port}{room}/socket{query}", **options)

    async def test_a_forwarded_websocket_equals_a_direct_one(self):
        data = random.randbytes(300_000)
        for room, server in itertools.product(self.rooms, self.servers):
            with self.subTest(room=room, is_forwarded=server is self.first):
                async with self.socket(server, room, protocols=["one", "two"]) as client:
                    self.assertEqual(client.protocol, "two")
                    for sent, expected in ("grüß", f"{self.owner.port} grüß"), (data, data), ("close", 4001):
                        await (client.send_str(sent) if isinstance(sent, str) else client.send_bytes(sent))
                        self.assertEqual((await client.receive(LIMIT_S)).data, expected)
                with self.assertRaises(aiohttp.WSServerHandshakeError) as denial:
                    await self.socket(server, room, "?deny")
                self.assertEqual(denial.exception.status, 403)

    async def open_streams(self, port_of_owner):
        sockets, streams = [], []
        for room, server in itertools.product(self.rooms, self.servers):
            sockets.append(await self.enterAsyncContext(self.socket(server, room)))
            await sockets[-1].send_str("hello")
            self.assertEqual(await sockets[-1].receive_str(timeout=LIMIT_S), f"{port_of_owner} hello")
            streams.append(
                await self.enterAsyncContext(self.session.get(f"http://127.0.0.1:{server.port}{room}/events"))
            )
            self.assertEqual(
                await streams[-1].content.readexactly(len(f"data: {port_of_owner}\n\n")),
                b"data: %d\n\n" % port_of_owner,
            )
        return sockets, streams

    async def expect_closed(self, sockets, streams, limit_s=LIMIT_S):
        codes = [(await client.receive(limit_s)).data for client in sockets]
        self.assertEqual(codes, [4012 if self.server == "daphne" else 1012] * len(sockets))
        self.assertEqual(
            [await asyncio.wait_for(stream.content.read(), limit_s) for stream in streams], [b""] * len(streams)
        )

    async def test_a_move_ends_streams_and_waits_for_admitted_requests(self):
        streams = await self.open_streams(self.owner.port)
        before = int(ask(self.owner, "POST", f"{self.rooms[0]}/count").body)
        control(self.owner, "reset")

        def start(action):
            return asyncio.gather(
                *(
                    asyncio.to_thread(ask, server, "POST", f"{room}/{action}")
                    for room, server in zip(self.rooms, self.servers)
                )
            )

        admitted = start("pause")
        await asyncio.to_thread(LAB.until, lambda: control(self.owner, "state")["paused"] == 2)
        control(self.owner, "weight?weight=0")
        self.addCleanup(control, self.owner, "weight")
        LAB.until(lambda: self.port_of_owner(self.key) == self.first.port)
        await asyncio.sleep(0.5)
        later = start("count")
        await asyncio.sleep(0.5)
        control(self.owner, "go")
        self.assertEqual([answer.status for answer in await admitted + await later], [200] * 4, self.logs())
        self.assertEqual(
            [sorted(int(answer.body) - before for answer in await both) for both in (admitted, later)], [[1, 2], [3, 4]]
        )
        await self.expect_closed(*streams, limit_s=40)  # Less than the limit, which streams must not use up.
        await self.open_streams(self.first.port)

    async def test_sigterm_fails_no_request_and_ends_streams(self):
        streams = await self.open_streams(self.owner.port)
        await asyncio.gather(self.replace_under_load([self.owner], FRAMEWORKS), self.expect_closed(*streams))


class Uvicorn(Conformance, Processes):
    server = "uvicorn"

    @classmethod
    def variables_of(cls, number):
        return {"LIKE_QUART": "1"}

    def test_a_background_task_stays_in_its_request_although_hypercorn_is_imported(self):
        self.assertEqual(ask(self.first, "GET", f"{self.rooms[0]}/slow-task?seconds=0.2&logs-return").status, 200)
        LAB.until(lambda: len(events_of(self.owner)) == 2)
        self.assertEqual(events_of(self.owner), ["the task has ended", "Forward has returned"])


class Gunicorn(Conformance, Processes):
    server = "gunicorn"


class Hypercorn(Conformance, Processes):
    server = "hypercorn"

    def test_a_stop_waits_for_the_background_task_of_a_forwarded_request(self):
        before = self.owner.log.read_text().count("the download has cleaned up")
        control(self.owner, "reset")
        self.assertEqual(ask(self.first, "GET", f"{self.rooms[0]}/download").body, b"whole")
        self.owner.process.terminate()
        self.addCleanup(self.owner.start)
        self.addCleanup(self.owner.process.wait, LIMIT_S)
        time.sleep(1.5)
        control(self.owner, "go")
        self.owner.process.wait(LIMIT_S)
        self.assertEqual(self.owner.log.read_text().count("the download has cleaned up"), before + 1)


class HypercornMount(Processes):
    server, app = "hypercorn", "conformance_app:mounted --graceful-timeout 5"

    @classmethod
    def variables_of(cls, number):
        return {"ONLY_FASTAPI": "1"}

    def expect_same_stop(self, number, seconds):
        """All requests go to the first server. So its tasks are of direct requests, and the other's of forwarded ones.

        On each, one task ends within the graceful timeout, and one doesn't.
        """
        for server, duration in itertools.product(self.servers, [1000, seconds]):
            path = f"/fastapi/rooms/{self.key_at(server)}/slow-task?seconds={duration}"
            self.assertEqual(ask(self.servers[0], "GET", path).status, 200)
        for server in self.servers:
            server.log.write_text("")
            server.process.send_signal(number)
        for server in self.servers:
            server.process.wait(LIMIT_S)
            self.addCleanup(server.start)
        expected = ["the task has ended", "the task is cancelled", "the lifespan ends"]
        self.assertEqual(list(map(events_of, self.servers)), [expected] * 2, self.logs())

    def test_ctrl_c_treats_the_background_tasks_of_forwarded_and_direct_requests_alike(self):
        self.expect_same_stop(signal.SIGINT, 3)

    def test_sigterm_treats_them_alike_beyond_the_wait_of_the_library(self):
        self.expect_same_stop(signal.SIGTERM, 7)


class TwoHypercorns(unittest.IsolatedAsyncioTestCase):
    async def test_a_request_gets_the_task_group_of_its_own_server(self):
        """As with an admin port beside the application's. A stop of one server ends only its own background tasks."""

        async def app(scope, receive, send):
            if scope["type"] == "http":
                group = task_group_of_hypercorn(asyncio.get_running_loop(), scope)
                tasks.append(group.create_task(asyncio.Event().wait()))
                await send({"type": "http.response.start", "status": 204})
                await send({"type": "http.response.body"})

        tasks, servers, ports, stops = [], [], [], [asyncio.Event(), asyncio.Event()]
        for stop in stops:
            listener = socket.create_server(("127.0.0.1", 0))
            ports.append(listener.getsockname()[1])
            config = hypercorn.Config.from_mapping(bind=f"fd://{listener.detach()}", graceful_timeout=0, errorlog=None)
            servers.append(asyncio.create_task(hypercorn.asyncio.serve(app, config, shutdown_trigger=stop.wait)))
        async with aiohttp.ClientSession() as session:
            for port in ports:
                (await session.get(f"http://127.0.0.1:{port}/")).close()
        for stop, server, expected in zip(stops, servers, [[True, False], [True, True]]):
            stop.set()
            await server
            self.assertEqual([task.done() for task in tasks], expected)


class Granian(Conformance, Processes):
    server = "granian"


class Daphne(Conformance, Processes):
    server = "daphne"


class MixedVersions(Processes):
    @classmethod
    def variables_of(cls, number):
        extract(list(RELEASES)[-1], LAB.root / "last", "membership/python")
        return {"ONLY_FASTAPI": "1"} | ({"PYTHONPATH": f"{LAB.root}/last/membership/python:{HERE}"} if number else {})

    def test_this_version_and_the_last_release_forward_to_each_other(self):
        for (first, owner), rest in itertools.product(
            itertools.permutations(self.servers), ["a%2Fb?x=|", "a" * 7000, "a?q=" + "b" * 7000]
        ):
            request = "POST", f"/fastapi/rooms/{self.key_at(owner)}/mirror/{rest}", [b"x-latin: J\xfcrgen"], b"{}"
            direct = ask(owner, *request)
            self.assertEqual((direct.status, ask(first, *request)), (200, direct))


class RollingUpdates(Processes):
    count = 3

    @classmethod
    def variables_of(cls, number):
        return {"ONLY_FASTAPI": "1"}

    async def test_three_rolling_updates_fail_no_request(self):
        await self.replace_under_load(self.servers * 3, ["fastapi"])


unittest.main(argv=[sys.argv[0], *sys.argv[2:]])
