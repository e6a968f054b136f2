"""How memberd.asgi.Forward admits a request on the owner of its key, and what it logs. The test itself calls the
application.

forward_admission_test.py MEMBERD [TEST...]
"""

import asyncio
import concurrent.futures
import contextvars
import logging
import socket
import ssl
import subprocess
import threading
import time
import unittest
from unittest import mock

from tests.support.agents import start_agent
from tests.support.ports import free_port
from tests.support.safety import expect_safe
from tests.support.shards import KEYS, MEMBERD, ROOT, Case, memberd, say, setUpModule, until  # noqa: F401

import memberd.asgi
from memberd.asgi import failures as asgi_failures
from memberd.asgi import lanes as asgi_lanes

LIMIT_S = 60
THREADS = 40  # as in FastAPI


class Requests(Case, unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self):
        asyncio.get_running_loop().set_debug(False)
        self.threads = self.enterContext(concurrent.futures.ThreadPoolExecutor(THREADS))
        self.may_go_on, self.started = threading.Event(), []
        self.addCleanup(self.may_go_on.set)

    def forward(self, shard, **options):
        """A request is a plain function, which a thread runs, or a coroutine function."""

        async def app(scope, receive, send):
            self.started.append(handler := scope["handler"])
            await asyncio.sleep(0)  # As in a framework, a burst is admitted before its first thread runs.
            is_plain, loop = not asyncio.iscoroutinefunction(handler), asyncio.get_running_loop()
            await (
                loop.run_in_executor(self.threads, contextvars.copy_context().run, handler) if is_plain else handler()
            )
            await send({"type": "http.response.start", "status": 200})
            await send({"type": "http.response.body"})

        return memberd.asgi.Forward(app, shard, "/rooms/{key}", **options)

    def start(self, forward, key, handler=lambda: None, method="POST", prefix="/rooms"):
        async def ask():
            async def receive():
                return messages.pop() if messages else await asyncio.Future()

            async def send(message):
                sent.append(message)

            sent, messages = [], [{"type": "http.request"}]
            await forward(
                {"type": "http", "method": method, "path": f"{prefix}/{key}", "headers": [], "handler": handler},
                receive,
                send,
            )
            return sent[0]["status"]

        return asyncio.create_task(asyncio.wait_for(ask(), LIMIT_S))

    async def until(self, condition):
        await asyncio.to_thread(until, condition)

    async def admit_slow(self, rooms, key):
        """Returns a request whose handler holds the key once it may go on."""
        request = self.start(self.forward(rooms), key, lambda: self.may_go_on.wait(LIMIT_S) and say(rooms, key, "slow"))
        await self.until(lambda: self.started)
        return request

    def pair_and_key(self, **options):
        ash, elm = self.pair(**options)
        return ash, elm, next(key for key in KEYS if ash.owner(key) == ash)


class Reservations(Requests):
    async def test_only_its_own_key_waits_for_an_admitted_request_and_new_requests_outlast_it(self):
        ash, elm, key = self.pair_and_key(limit=LIMIT_S)
        other = next(one for one in KEYS if one != key and ash.owner(one) == ash)
        slow = await self.admit_slow(ash, key)
        ash.set_weight(0)
        await self.until(lambda: elm.has(other) and elm.owner(key) == elm)
        self.assertEqual(await self.start(self.forward(elm, wait=30), other, lambda: say(elm, other, "at once")), 200)
        self.assertEqual(await self.start(self.forward(elm, wait=0.1), key), 503)

        with mock.patch.object(memberd.asgi.forward, "WAIT_S", 2):
            later = self.start(self.forward(elm), key, lambda: say(elm, key, "later"))
            await asyncio.sleep(2.5)
        self.may_go_on.set()
        self.assertEqual([await slow, await later, self.db.lines(key)], [200, 200, ["slow", "later"]])

    async def test_a_request_beyond_the_limit_gets_503_and_costs_no_unsaved_change(self):
        ash, elm, key = self.pair_and_key(limit=8, save_after=600)
        say(ash, key, "unsaved")
        slow = await self.admit_slow(ash, key)
        await asyncio.to_thread(ash.stop)
        self.assertEqual(elm.read(key, wait=LIMIT_S), ["unsaved"])
        self.may_go_on.set()
        self.assertEqual(await slow, 503)

    async def test_a_reservation_allows_no_hold_once_another_instance_may_have_the_key(self):
        agent = self.enterContext(start_agent(MEMBERD, ROOT, "oak", *[free_port()] * 2))
        self.addCleanup(agent.kill)
        oak = self.shard("oak", limit=1)
        slow = await self.admit_slow(oak, "a")
        agent.kill()
        await self.until(oak._has_lost_all_keys)
        self.may_go_on.set()
        expect_safe(await slow == 503 and not self.db.saves, "an instance without its agent serves no reserved key")

    async def test_a_cancelled_request_frees_its_key(self):
        ash, elm, key = self.pair_and_key(limit=10 * LIMIT_S)
        (await self.admit_slow(ash, key)).cancel()
        ash.set_weight(0)
        await self.until(lambda: elm.has(key))

    async def test_a_closed_port_hands_off_the_keys_until_it_opens_again(self):
        port, left = free_port(), []
        with socket.create_server(("127.0.0.1", port)):
            ash, elm = self.shard("ash", port), self.shard("elm")
            self.forward(ash)
            await self.until(
                lambda: ash._core._has_had_port and elm.is_settled() and len({ash.owner(key) for key in KEYS}) == 2
            )
            key = next(key for key in KEYS if ash.owner(key) == ash)
            ash.on_leave(key, left.append)
        await self.until(lambda: left and elm.has(key))
        with socket.create_server(("127.0.0.1", port)):
            await self.until(lambda: ash.has(key))

    async def test_a_function_gives_the_shard_again_after_the_last_one_has_ended(self):
        forward = self.forward(lambda: rooms)
        for _ in range(2):
            rooms = self.shard()
            self.assertEqual(await self.start(forward, "a"), 200)
            self.cluster.close()


class BusyKeys(Requests):
    def block(self, rooms, key, number):
        with rooms.hold(key, wait=LIMIT_S) as room:
            self.may_go_on.wait(LIMIT_S)
            room.value.append(number)

    async def crowd(self, forward, rooms, keys, count):
        # On a loaded machine, threads take long to reach hold().
        self.enterContext(mock.patch.object(asgi_lanes, "TICK_S", 0.5))
        requests = [
            self.start(forward, key, lambda key=key, number=number: self.block(rooms, key, number))
            for number in range(count)
            for key in keys
        ]
        await self.until(lambda: len(self.started) >= 20)
        await asyncio.sleep(1.6)
        return requests

    async def test_busy_keys_leave_threads_for_other_keys_and_for_reads(self):
        rooms = self.shard()
        forward = self.forward(rooms)
        say(rooms, "busy", "first")
        requests = await self.crowd(forward, rooms, ["busy", "hot"], 100)
        self.assertLess(len(self.started), THREADS)
        self.assertEqual(await self.start(forward, "other", lambda: say(rooms, "other", 1)), 200)
        self.assertEqual(await self.start(forward, "busy", lambda: rooms.read("busy"), "GET"), 200)
        requests.pop().cancel()
        self.may_go_on.set()
        self.assertEqual(await asyncio.gather(*requests), [200] * 199)
        self.assertEqual([lanes.by_name for _, lanes in forward._loops.values()], [{}])

    async def test_ten_busy_keys_leave_threads_too(self):
        rooms = self.shard()
        requests = await self.crowd(self.forward(rooms), rooms, KEYS[:10], 10)
        self.assertLess(len(self.started), THREADS)
        self.may_go_on.set()
        self.assertEqual(await asyncio.gather(*requests), [200] * 100)

    async def test_a_request_that_waits_for_half_the_timeout_gets_503(self):
        rooms = self.shard()
        with self.assertLogs("memberd") as logs:
            requests = await self.crowd(self.forward(rooms, timeout=2), rooms, ["busy"], 60)
            self.assertEqual(await requests[-1], 503)
        self.assertIn("earlier requests for 'busy'", logs.output[0])
        self.may_go_on.set()
        self.assertEqual((await asyncio.gather(*requests)).count(200), len(self.db.lines("busy")))

    async def test_long_polls_of_one_key_all_run_at_once(self):
        async def poll():
            await news.wait()

        news, forward = asyncio.Event(), self.forward(self.shard())
        requests = [self.start(forward, "a", poll, "GET") for _ in range(500)]
        await self.until(lambda: len(self.started) == 500)
        news.set()
        self.assertEqual(await asyncio.gather(*requests), [200] * 500)


class Log(Requests):
    async def test_a_handler_that_uses_another_key_is_named_once_and_hides_no_other_cause(self):
        def unavailable():
            raise memberd.Elsewhere("the database can't load it")

        ash, elm, key = self.pair_and_key()
        others, forward = [one for one in KEYS if ash.owner(one) == elm][:3], self.forward(ash)
        with self.assertLogs("memberd") as logs:
            for prefix in "/rooms", "/unmatched":
                for other in others:
                    self.assertEqual(await self.start(forward, key, lambda: say(ash, other, 1), prefix=prefix), 503)
            self.assertEqual(await self.start(forward, key, unavailable), 503)
        for line, text in zip(
            logs.output, [f"found the key {key!r}", "found no key", "the database can't load it"], strict=True
        ):
            self.assertIn(text, line)
        self.assertIn(f"the handler uses {others[0]!r}, which {elm.name} owns", logs.output[0])

    def test_a_later_line_counts_the_failures_between_and_ever_new_causes_flood_nothing(self):
        failures = asgi_failures.FailureLog()
        with self.assertLogs("memberd") as logs:
            for key in KEYS[:5]:
                failures.add("ash", "fails", f"it can't load {key!r} and hasn't tried {key * 2!r}")
            with mock.patch.object(time, "monotonic", return_value=time.monotonic() + asgi_failures.LOG_PAUSE_S + 1):
                failures.add("ash", "fails", "it can't load 'a' and hasn't tried 'b'")
            for number in range(1000):
                failures.add("ash", "fails", "x" * number)
        self.assertIn("(4 more since", logs.output[1])
        self.assertLess(len(logs.output), 40)

    async def test_tls_on_the_port_of_the_owner_is_named(self):
        subprocess.run(
            [
                "openssl",
                "req",
                "-x509",
                "-newkey",
                "ed25519",
                "-nodes",
                "-subj",
                "/CN=test",
                "-keyout",
                "key",
                "-out",
                "certificate",
            ],
            cwd=ROOT,
            check=True,
            capture_output=True,
        )
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(f"{ROOT}/certificate", f"{ROOT}/key")
        self.enterContext(mock.patch.object(logging.getLogger("asyncio"), "disabled", True))
        self.enterContext(mock.patch.object(asgi_failures, "PROBE_S", LIMIT_S))
        for tls, text in (context, "speaks TLS"), (None, "may have run it"):
            self.service += "x"
            listener = socket.create_server(("127.0.0.1", free_port()))
            async with await asyncio.start_server(lambda _, writer: writer.close(), sock=listener, ssl=tls):
                ash, elm = self.shard("ash"), self.shard("elm", listener.getsockname()[1])
                await self.until(lambda: ash.is_settled() and len({ash.owner(key) for key in KEYS}) == 2)
                with self.assertLogs("memberd") as logs:
                    self.assertEqual(
                        await self.start(
                            self.forward(ash, wait=30), next(key for key in KEYS if ash.owner(key) == elm)
                        ),
                        502,
                    )
            self.assertIn(text, "".join(logs.output))


unittest.main()
