"""memberd.asgi.Forward between real servers: FastAPI under uvicorn, Starlette under hypercorn, and Django under
gunicorn share one shard.

    forward_test.py MEMBERD [TEST...]

The servers and libraries are those of the Python that runs this. To try other versions, run it from a virtual
environment.
"""

import ast
import asyncio
import contextlib
import http.client
import itertools
import json
import os
import pathlib
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import unittest

import aiohttp

from tests.support import LIBRARY
from tests.support.agents import free_ports, start_agent
from tests.support.safety import expect_safe
from tests.support.waits import wait_until

import memberd.asgi
from memberd.asgi.envelope import TAG, seal
from memberd.asgi.exchange import Exchange
from memberd.asgi.uploads import GRACE_S, with_upload_timeout

HERE = pathlib.Path(__file__).resolve().parent

MEMBERD = sys.argv.pop(1)
LIMIT_S = 60
CLIENT = "127.0.0.9"
COMMANDS = {
    "fastapi": "uvicorn forward_app:app --port {}",
    "starlette": "hypercorn forward_app:app --bind 127.0.0.1:{}",
    "django": "gunicorn forward_app:app --bind 127.0.0.1:{} --worker-class uvicorn.workers.UvicornWorker",
}
NO_DATABASE = {"load": lambda key: ([], 0), "save": lambda *_: None}
PORTS = iter(free_ports(30))


def setUpModule():
    global ROOT, CLUSTER
    ROOT = pathlib.Path(unittest.enterModuleContext(tempfile.TemporaryDirectory(prefix="memberd-forward-")))
    agent = unittest.enterModuleContext(start_agent(MEMBERD, str(ROOT), "ash", *[next(PORTS)] * 2))
    unittest.addModuleCleanup(agent.kill)
    CLUSTER = unittest.enterModuleContext(memberd.connect(ROOT / "ash"))


def until(condition):
    return wait_until(condition, lambda: "".join(log.read_text()[-3000:] for log in ROOT.glob("*.log")), LIMIT_S)


def key_at(port, service="rooms"):
    return until(
        lambda: next(
            (key for key in map(str, range(200)) if getattr(CLUSTER.service(service).owner(key), "port", 0) == port),
            None,
        )
    )


class Server:
    def __init__(self, framework):
        self.framework, self.port, self.log = framework, next(PORTS), ROOT / f"{framework}.log"
        self.start()

    def start(self):
        variables = {
            "PORT": str(self.port),
            "FRAMEWORK": self.framework,
            "PYTHONPATH": f"{LIBRARY}:{HERE}",
            "PYTHONDONTWRITEBYTECODE": "1",
            "MEMBERD_RUNTIME_DIR": str(ROOT / "ash"),
            "HOME": str(ROOT),
            "XDG_RUNTIME_DIR": str(ROOT),
        }
        with self.log.open("a") as log:
            self.process = subprocess.Popen(
                [
                    "setpriv",
                    "--pdeathsig",
                    "TERM",
                    sys.executable,
                    "-m",
                    *COMMANDS[self.framework].format(self.port).split(),
                ],
                cwd=ROOT,
                env={**os.environ, **variables},
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    def kill(self):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()

    def begin(self, method, path, headers=(), body=b""):
        """Sends exactly these headers, and leaves the connection open."""
        connection = socket.create_connection(("127.0.0.1", self.port), LIMIT_S, (CLIENT, 0))
        connection.sendall(
            b"\r\n".join([f"{method} {path} HTTP/1.1".encode(), b"host: example.org", *headers, b"", body])
        )
        return connection

    def ask(self, method, path, headers=(), body=b""):
        with self.begin(
            method, path, [*headers, *[b"content-length: %d" % len(body)] * bool(body)], body
        ) as connection:
            response = response_of(connection, method)
            response.body = response.read()
            return response

    def state(self):
        return json.loads(self.ask("GET", "/own/state/events").body)

    def events(self):
        return self.state()["events"]

    def set_weight(self, weight):
        self.ask("POST", f"/own/state/weight?{weight}")


def response_of(connection, method="GET"):
    response = http.client.HTTPResponse(connection, method=method)
    response.begin()
    return response


def chunk(data):
    return b"%x\r\n%s\r\n" % (len(data), data)


CHUNKED = [b"transfer-encoding: chunked"]


class Servers(unittest.IsolatedAsyncioTestCase):
    @classmethod
    def setUpClass(cls):
        cls.servers = [Server(framework) for framework in COMMANDS]
        for server in cls.servers:
            cls.addClassCleanup(server.kill)

    def setUp(self):
        self.await_all()

    def tearDown(self):
        for server in self.servers:
            text = server.log.read_text()
            server.log.write_text("")
            self.assertFalse("Traceback" in text, f"{server.framework}: {text[-3000:]}")

    async def asyncSetUp(self):
        asyncio.get_running_loop().set_debug(False)
        self.session = await self.enterAsyncContext(
            aiohttp.ClientSession(connector=aiohttp.TCPConnector(local_addr=(CLIENT, 0)))
        )

    def await_all(self):
        until(
            lambda: (
                sum(one.weight > 0 and one.state == "ready" for one in CLUSTER.service("rooms").instances())
                == len(self.servers)
            )
        )

    def routes(self):
        """Each server is the first one once, and the owner once."""
        for first, owner in zip(self.servers, self.servers[1:] + self.servers):
            self.await_all()
            yield first, owner, f"/rooms/{key_at(owner.port)}"

    def socket(self, server, room, query="", **options):
        return self.session.ws_connect(f"http://127.0.0.1:{server.port}{room}/socket{query}", **options)

    def test_any_server_takes_a_request_for_the_handler_of_any_framework(self):
        for first, owner in itertools.product(self.servers, repeat=2):
            response = first.ask(
                "POST",
                f"/rooms/{key_at(owner.port)}/say",
                [b"content-type: application/json"],
                '{"text": "grüß"}'.encode(),
            )
            self.assertEqual((response.status, json.loads(response.body)), (200, {"port": owner.port, "text": "grüß"}))

    def test_request_and_response_arrive_unchanged(self):
        headers = [
            b"authorization: ann",
            b"cookie: a=1",
            b"cookie: b=2",
            b"x-latin: J\xfcrgen",
            "x-utf8: Jürgen".encode(),
            b"x-empty: ",
            b"te: trailers",
            b"x-forwarded-port: 1",
        ]
        for (first, owner, room), (method, body) in itertools.product(
            self.routes(), [("GET", b""), ("POST", b""), ("PUT", bytes(range(256)))]
        ):
            with self.subTest(first=first.framework, method=method):
                request = method, f"{room}/mirror/a%2Fb/../%7e%ff//c?x=%2B+&x=%zz&|", headers, body
                direct, forwarded = owner.ask(*request), first.ask(*request)
                seen = ast.literal_eval(forwarded.body.decode())
                self.assertEqual(seen, ast.literal_eval(direct.body.decode()))
                self.assertEqual((forwarded.status, seen["client"], seen["body"]), (307, CLIENT, body))
                for name in "set-cookie", "x-name", "content-encoding", "location", "x-port":
                    self.assertEqual(forwarded.headers.get_all(name), direct.headers.get_all(name))
                own = first.ask("GET", "/own/state/mirror")
                self.assertEqual(forwarded.headers.get_all("server"), own.headers.get_all("server"))
                self.assertEqual(len(forwarded.headers.get_all("date", [])), len(own.headers.get_all("date", [])))
                self.assertEqual(first.ask("HEAD", f"{room}/mirror").status, 307)

    def test_bodies_stream_in_both_directions_at_once(self):
        for first, _, room in self.routes():
            with (
                self.subTest(first.framework),
                first.begin("POST", f"{room}/echo", CHUNKED, chunk(b"first")) as connection,
            ):
                response = response_of(connection)
                self.assertEqual(response.read(5), b"first")
                for data in [os.urandom(50_000) for _ in range(20)]:
                    connection.sendall(chunk(data))
                    self.assertEqual(response.read(len(data)), data)
                connection.sendall(chunk(b""))
                self.assertEqual(response.read(), b"")

    def test_half_a_body_never_looks_complete_and_harms_no_later_request(self):
        """Hypercorn 0.19 hides the abort, so two of the holds last for Forward's `timeout`."""
        aborted = []
        for first, owner, room in self.routes():
            with first.begin("POST", f"{room}/early", CHUNKED, chunk(b"half")) as connection:
                self.assertEqual(response_of(connection).status, 413)
                self.assertEqual(first.ask("GET", f"{room}/note").status, 200)
            before = len(owner.events())
            with first.begin("POST", f"{room}/hold", CHUNKED, chunk(b"half")):
                until(lambda: "holding" in owner.events()[before:])
            aborted.append((owner, before))
        for owner, before in aborted:
            until(lambda: "half a body" in owner.events()[before:])

    def test_elsewhere_in_a_handler_is_503_and_is_not_repeated(self):
        for first, owner, room in self.routes():
            for server in first, owner:
                response = server.ask("POST", f"{room}/refuse")
                self.assertEqual((response.status, response.headers["retry-after"]), (503, "1"), owner.framework)
                self.assertNotIn(b"changed nothing", response.body)  # The handler has run, and has left an event.
            self.assertEqual(owner.events().count("refused"), 2)

    def test_a_forged_header_reaches_no_handler(self):
        # The forger knows the format, and has read the tags on the web page.
        scope = {
            "headers": [],
            "client": ("10.0.0.1", 1),
        }
        parts = seal(scope, b"1")[-1][1].partition(".")[2]
        tags = [one.tags[TAG] for one in CLUSTER.service("rooms").instances() if TAG in one.tags]
        self.assertTrue(tags)
        for (first, owner, room), value in itertools.product(
            self.routes(), ["1", "", "..", *(f"{tag}.{parts}" for tag in tags)]
        ):
            for server in first, owner:
                self.assertEqual(
                    server.ask("GET", f"{room}/note?forged", [f"Memberd-Forward: {value}".encode()]).status, 421
                )
            self.assertNotIn("forged", owner.events())

    def test_a_request_waits_for_a_handoff_before_its_handler_starts(self):
        old, key = self.servers[0], key_at(self.servers[0].port)
        before = len(old.events())
        with old.begin("POST", f"/rooms/{key}/hold", CHUNKED) as holding, contextlib.ExitStack() as stack:
            until(lambda: "holding" in old.events()[before:])
            old.set_weight(0)
            self.addCleanup(old.set_weight, 1)
            new = until(
                lambda: next(
                    (one for one in self.servers[1:] if one.port == CLUSTER.service("rooms").owner(key).port), None
                )
            )
            time.sleep(0.5)
            waiting = [stack.enter_context(server.begin("GET", f"/rooms/{key}/note?waited")) for server in self.servers]
            time.sleep(0.5)
            self.assertNotIn("waited", new.events())
            holding.sendall(chunk(b""))
            self.assertEqual([int(response_of(connection).read()) for connection in waiting], [new.port] * 3)
        self.assertEqual(new.events().count("waited"), 3)

    async def test_a_websocket_carries_messages_headers_and_close_codes(self):
        for first, owner, room in self.routes():
            with self.subTest(first.framework):
                async with self.socket(
                    first, room, protocols=["one", "two"], headers={"authorization": "ann"}
                ) as client:
                    self.assertEqual((client.protocol, await client.receive_str()), ("two", f"{CLIENT} b'ann'"))
                    for data in "grüß", "", os.urandom(300_000):
                        await (client.send_str(data) if isinstance(data, str) else client.send_bytes(data))
                        self.assertEqual((await client.receive(LIMIT_S)).data, data)
                    await client.close(code=4000)
                until(lambda: any(event.startswith("closed with") for event in owner.events()))
                for text, code in ("close", 4001), ("refuse", 1012):
                    async with self.socket(first, room) as client:
                        await client.receive_str()
                        await client.send_str(text)
                        self.assertEqual((await client.receive(LIMIT_S)).data, code)
                with self.assertRaises(aiohttp.WSServerHandshakeError) as denial:
                    await self.socket(first, room, "?deny")
                self.assertEqual(denial.exception.status, 403)

    async def open_streams(self, servers, room):
        sockets = [await self.socket(server, room) for server in servers]
        streams = [
            await self.session.get(f"http://127.0.0.1:{server.port}{room}/stream?{self.id()}") for server in servers
        ]
        for client, stream in zip(sockets, streams):
            await client.receive_str()
            self.assertTrue((await stream.content.readline()).startswith(b"data: "))
        return sockets, streams

    async def expect_closed(self, sockets, streams):
        self.assertEqual([(await client.receive(LIMIT_S)).data for client in sockets], [1012] * len(sockets))
        self.assertEqual(
            [await asyncio.wait_for(stream.content.read(), LIMIT_S) for stream in streams], [b"\n"] * len(streams)
        )

    async def test_streams_close_when_their_key_moves_and_others_stay(self):
        for first, owner, room in self.routes():
            moving = await self.open_streams([first, owner], room)
            async with self.socket(owner, f"/rooms/{key_at(first.port)}") as staying:
                await staying.receive_str()
                owner.set_weight(0)
                await self.expect_closed(*moving)
                until(lambda: owner.events().count(f"stream {self.id()} ended") == 2)
                await staying.send_str("still here")
                self.assertEqual(await staying.receive_str(), "still here")
            owner.set_weight(1)

    async def test_sigterm_ends_a_server_with_open_streams(self):
        first, owner, room = next(self.routes())
        passing, own = (
            await self.open_streams([first], room),
            await self.open_streams([first], f"/rooms/{key_at(first.port)}"),
        )
        first.process.terminate()
        self.addCleanup(first.start)
        self.addCleanup(first.kill)
        await self.expect_closed(*own)
        self.assertEqual(await asyncio.wait_for(passing[1][0].content.read(), LIMIT_S), b"\n")
        first.process.wait(LIMIT_S)


class Owner(threading.Thread):
    """An instance whose server is a script: answer(head) gives the bytes to send. It closes the connection after b"" or
    half a body."""

    def __init__(self, service, answer):
        super().__init__(daemon=True)
        self.port, self.answer, self.heads, self.connection_count = next(PORTS), answer, [], 0
        self.listener = socket.create_server(("127.0.0.1", self.port))
        self.shard = CLUSTER.shard(service, self.port, **NO_DATABASE)
        self.start()

    def run(self):
        with contextlib.suppress(OSError):
            while True:
                with self.listener.accept()[0] as connection:
                    self.connection_count += 1
                    while head := connection.recv(65536):
                        self.heads.append(head)
                        if (answer := self.answer(head)) is not None:
                            connection.sendall(answer)
                            if not answer or answer.endswith(b"half\r\n"):
                                break


def refusal(head):
    nonce = head.partition(b"memberd-forward: ")[2].split(b".")[1]
    return b"HTTP/1.1 421 \r\ncontent-length: 0\r\nmemberd-refused: %s\r\n\r\n" % nonce


OK = b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\nmemberd-reusable: 1\r\n\r\nok"


class FailingOwner(unittest.IsolatedAsyncioTestCase):
    @classmethod
    def setUpClass(cls):
        cls.owner = Owner("failing", None)
        cls.shard = CLUSTER.shard("failing", 0, **NO_DATABASE)
        until(lambda: cls.shard.is_settled() and cls.owner.shard.is_settled())
        cls.key = key_at(cls.owner.port, "failing")

    async def asyncSetUp(self):
        asyncio.get_running_loop().set_debug(False)
        self.owner.heads.clear()
        self.sent, self.forward = (
            [],
            memberd.asgi.Forward(None, self.shard, key=lambda scope: self.key, wait=2, timeout=3),
        )

    async def ask(self, answer, method="PUT", headers=()):
        async def receive():
            return messages.pop() if messages else await asyncio.Future()

        async def send(message):
            self.sent.append(message)

        self.owner.answer, self.sent, messages = answer, [], [{"type": "http.request"}]
        await self.forward({"type": "http", "method": method, "path": "/", "headers": list(headers)}, receive, send)
        return self.sent[0]["status"]

    async def test_connections_are_reused_and_forwards_are_counted(self):
        connections, forwards = self.owner.connection_count, self.shard.stats()["forwards"]
        self.assertEqual([await self.ask(lambda _: OK) for _ in range(20)], [200] * 20)
        self.assertLess(self.owner.connection_count - connections, 5)
        self.assertEqual(self.shard.stats()["forwards"] - forwards, 20)
        self.assertNotIn(b"memberd-reusable", dict(self.sent[0]["headers"]))
        connections = self.owner.connection_count
        self.assertEqual([await self.ask(lambda _: OK.replace(b"reusable", b"other")) for _ in range(5)], [200] * 5)
        self.assertGreaterEqual(self.owner.connection_count - connections, 4)

    async def test_a_request_that_may_have_run_is_never_repeated(self):
        with self.assertLogs("memberd"):
            for method in "GET", "PUT", "DELETE", "POST":
                await self.ask(lambda _: OK)
                self.owner.heads.clear()
                self.assertEqual(await self.ask(lambda _: b"", method), 502)
                expect_safe(
                    len(self.owner.heads) == 1, f"a {method} whose reused connection fails reaches the owner once"
                )
        self.assertEqual(await self.ask(lambda _: None), 504)
        self.assertEqual(
            await self.ask(lambda _: b"HTTP/1.1 421 \r\ncontent-length: 0\r\nmemberd-refused: 1\r\n\r\n"), 421
        )
        expect_safe(
            len(self.owner.heads) == 3, "neither silence nor a handler's imitation of a refusal repeats a request"
        )

    async def test_half_a_response_never_looks_complete(self):
        with self.assertRaises(memberd.Error), self.assertLogs("memberd"):
            await self.ask(lambda _: b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n4\r\nhalf\r\n")
        self.assertTrue(all(message["more_body"] for message in self.sent[1:]))

    async def test_a_refused_request_is_offered_again_until_wait_has_passed(self):
        self.assertEqual(await self.ask(lambda head: refusal(head) if len(self.owner.heads) < 3 else OK), 200)
        with self.assertLogs("memberd") as logs:
            self.assertEqual(await self.ask(refusal), 503)
        self.assertIn(self.owner.shard.name, logs.output[0])
        self.assertIn((b"retry-after", b"1"), self.sent[0]["headers"])

    async def test_the_receive_of_a_server_is_never_cancelled_while_the_request_goes_on(self):
        async def receive():
            calls.append(asyncio.current_task())
            return {"type": "http.request"} if len(calls) == 1 else await asyncio.Future()

        async def send(message):
            self.sent.append((message.get("status"), [task.cancelled() for task in calls]))

        calls, self.owner.answer = (
            [],
            lambda head: time.sleep(0.6) or refusal(head) if len(self.owner.heads) < 2 else OK,
        )
        forward = memberd.asgi.Forward(None, self.shard, key=lambda scope: self.key, wait=LIMIT_S)
        await forward({"type": "http", "method": "GET", "path": "/", "headers": []}, receive, send)
        self.assertEqual((self.sent[0][0], any(self.sent[0][1])), (200, False))

    async def test_a_request_is_not_sent_to_an_instance_that_has_just_lost_the_key(self):
        async def receive():
            self.owner.shard.set_weight(0)
            until(lambda: self.shard.owner(self.key) == self.shard)
            return start

        async def app(scope, receive, send):
            self.sent.append(await receive())

        self.addCleanup(until, lambda: self.shard.owner(self.key) != self.shard and self.shard.is_settled())
        self.addCleanup(self.owner.shard.set_weight, 1)
        self.owner.answer, start = lambda _: b"", {"type": "http.request", "body": bytes(300_000), "more_body": True}
        forward = memberd.asgi.Forward(app, self.shard, key=lambda scope: self.key, wait=LIMIT_S)
        await forward(
            {"type": "http", "method": "GET", "path": "/", "headers": [(b"transfer-encoding", b"chunked")]},
            receive,
            None,
        )
        self.assertEqual((self.owner.heads, self.sent == [start]), ([], True))

    async def test_a_key_that_the_table_cannot_store_gets_400(self):
        shard = CLUSTER.shard("stored", 0, database=f"sqlite:///{ROOT}/stored.db")
        self.addCleanup(shard.stop)
        for key in "a\0b", "x" * 2001, "\ud800":
            self.forward = memberd.asgi.Forward(None, shard, key=lambda scope: key)
            self.assertEqual(await self.ask(None), 400)

    async def test_a_request_from_a_peer_is_never_forwarded_again(self):
        until(lambda: any(TAG in one.tags for one in CLUSTER.service("failing").instances()))
        headers = [(name.encode(), value.encode()) for name, value in seal({"headers": []}, b"1")]
        self.assertEqual((await self.ask(lambda _: OK, headers=headers), self.owner.heads), (421, []))

    def test_wrong_arguments_are_refused(self):
        for options in [
            {},
            {"path": "/rooms/{name}"},
            {"path": "rooms/{key}"},
            {"path": "/{key}/{rest:path}"},
            {"path": "/{key}", "key": str},
            {"key": "name"},
            {"path": "/{key}", "wait": -1},
            {"path": "/{key}", "shard": CLUSTER},
        ]:
            with self.subTest(options), self.assertRaises(memberd.Error):
                memberd.asgi.Forward(None, **{"shard": self.shard, **options})

    def test_the_key_is_the_segment_that_a_router_sees(self):
        find = memberd.asgi.forward.key_in_path("/{tenant}/rooms.v1/{key}")
        for path, root, key in [
            ("/t/rooms.v1/a b", "", "a b"),
            ("/t/rooms.v1/a/more", "", "a"),
            ("/api/t/rooms.v1/a", "/api", "a"),
            ("/t/rooms.v1/a", "/api", "a"),
            ("/t/rooms.v1/", "", None),
            ("/t/roomsxv1/a", "", None),
        ]:
            self.assertEqual(find({"path": path, "root_path": root}), key, path)


class UploadTimeout(unittest.IsolatedAsyncioTestCase):
    async def received_after_silence(self, first, response):
        """What a handler gets from its next two calls of receive(), if the server is silent beyond the timeout."""

        async def app(scope, receive, send):
            await receive()
            waiting = asyncio.create_task(receive())
            await asyncio.sleep(0)
            for message in response:
                await send(message)
            for seconds in 0.1, GRACE_S + 0.1:  # Each ends after its timer, even if the process stands still.
                await asyncio.sleep(seconds)
            for _ in range(2):
                messages.put_nowait({"type": "late"})
            received.extend([(await waiting)["type"], (await receive())["type"]])

        messages, received = asyncio.Queue(), []
        messages.put_nowait(first)
        exchange = Exchange({"type": "http"}, messages.get, asyncio.Queue().put)
        await with_upload_timeout(app, exchange, 0.05)(exchange.scope, exchange.receive, exchange.send)
        return received

    async def test_silence_is_a_disconnect_only_in_mid_body_and_before_the_response(self):
        half, whole = {"type": "http.request", "more_body": True}, {"type": "http.request"}
        self.assertEqual(await self.received_after_silence(half, []), ["http.disconnect"] * 2)
        self.assertEqual(await self.received_after_silence(whole, []), ["late"] * 2)
        self.assertEqual(await self.received_after_silence(half, [{"type": "http.response.start"}]), ["late"] * 2)

    async def test_a_blocked_event_loop_is_no_silence_of_the_client(self):
        async def app(scope, receive, send):
            asyncio.get_running_loop().call_soon(send_and_block)
            self.assertEqual((await receive())["type"], "http.request")

        async def from_socket():
            return {"type": "http.request", "body": await reader.read(1)}

        def send_and_block():
            client.send(b"x")
            time.sleep(0.05 + GRACE_S)

        client, server = map(self.enterContext, socket.socketpair())
        reader, writer = await asyncio.open_connection(sock=server)
        exchange = Exchange({"type": "http"}, from_socket, asyncio.Queue().put)
        with contextlib.closing(writer):
            await with_upload_timeout(app, exchange, 0.05)(exchange.scope, exchange.receive, exchange.send)


unittest.main()
