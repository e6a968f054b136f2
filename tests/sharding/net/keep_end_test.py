"""keep() hands off however its program ends, and only when a callback has finished. It refuses wrong arguments, and
works in containers.

keep_end_test.py MEMBERD KEEP_ENDINGS [TEST...]
"""

import asyncio
import concurrent.futures
import contextlib
import math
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
import unittest.mock

from tests.support import LIBRARY, SOURCES
from tests.support.agents import free_ports, start_agent
from tests.support.waits import wait_until

import memberd
import memberd.aio

os.environ["PYTHONPATH"] = str(LIBRARY)
# exit() destroys no local Cluster, so nothing joins its threads.
os.environ["TSAN_OPTIONS"] = os.environ.get("TSAN_OPTIONS", "") + ":report_thread_leaks=0"

MEMBERD, CPP, PYTHON = sys.argv[1], [sys.argv[2]], [sys.executable, SOURCES / "tests/sharding/programs/keep_endings.py"]
AS_PROCESS_1 = ["unshare", *([] if os.geteuid() == 0 else ["--map-root-user"]), "--pid", "--kill-child", "--mount-proc"]
LIMIT_S = 30


@contextlib.contextmanager
def agent(wrapper=()):
    """Gives its runtime directory."""
    with tempfile.TemporaryDirectory(prefix="memberd-keep-") as root:
        with start_agent(MEMBERD, root, "ash", *free_ports(1) * 2, wrapper=wrapper) as process:
            try:
                yield f"{root}/ash"
            finally:
                process.kill()


def setUpModule():
    os.environ["MEMBERD_RUNTIME_DIR"] = unittest.enterModuleContext(agent())


class Case(unittest.TestCase):
    def check(self, command, lines, code=0):
        """Returns what the program has written to stderr."""
        done = subprocess.run(command, capture_output=True, text=True, timeout=LIMIT_S, check=False)
        self.assertEqual((done.stdout.splitlines(), done.returncode), (lines, code), done.stderr)
        return done.stderr


class Endings(Case):
    def test_cpp_hands_off_before_main_destroys_its_state(self):
        self.assertEqual(self.check([*CPP, "return"], ["held", "give", "destroyed"]), "")

    def test_cpp_state_outlives_a_callback_that_runs_past_the_limit(self):
        self.assertIn("may be lost", self.check([*CPP, "late"], ["held", "give", "destroyed"]))

    def test_cpp_hands_off_before_its_state_is_destroyed_although_it_never_held_a_key(self):
        self.assertEqual(self.check([*CPP, "idle"], ["give", "destroyed"]), "")

    def test_cpp_calls_no_callback_on_the_destroyed_state_of_a_program_that_returns_at_once(self):
        done = subprocess.run([*CPP, "at-once"], capture_output=True, text=True, timeout=LIMIT_S, check=True)
        self.assertEqual(done.stdout.splitlines()[-1], "destroyed")

    def test_cpp_moves_other_keys_past_a_slow_request_and_reports_a_stuck_callback(self):
        self.assertIn("is off the ring", self.check([*CPP, "slow"], ["only the other key served", "recovered"]))

    def test_cpp_instance_outlives_a_discarded_handle(self):
        self.assertEqual(self.check([*CPP, "discard"], ["owner", "give", "destroyed"]), "")

    def test_cpp_exit_hands_off_before_static_objects_are_destroyed(self):
        self.assertEqual(self.check([*CPP, "exit"], ["held", "give", "destroyed"]), "")

    def test_cpp_stop_through_the_base_class_hands_off(self):
        for way in "base-stop", "base-stop-with-hold":
            with self.subTest(way):
                self.check([*CPP, way], ["held", "give", "stopped", "destroyed"])

    def test_cpp_says_so_where_no_handoff_can_run(self):
        self.assertIn("without a handoff", self.check([*CPP, "exit-in-thread"], ["held"]))
        self.assertIn("without a handoff", self.check([*CPP, "driven"], ["destroyed"]))

    def test_a_worker_of_multiprocessing_hands_off_after_its_last_thread(self):
        for way in "fork", "forkserver", "spawn", "fork-with-thread":
            with self.subTest(way):
                self.check([*PYTHON, way], ["held", "give"])

    def test_sigterm_ends_a_program_after_its_handoff(self):
        for program in CPP, PYTHON:
            with self.subTest(program):
                self.check([*program, "sigterm"], ["held", "give"], -signal.SIGTERM)


class FromInside(Case):
    """A handoff waits for holds and callbacks, so a stop inside one must not wait for the handoff."""

    def test_cpp_stop_inside_a_hold_or_a_callback_hands_off_afterwards(self):
        for way in "stop-in-hold", "stop-in-give":
            with self.subTest(way):
                self.assertEqual(self.check([*CPP, way], ["stopped", "give", "ended"]), "")

    def test_cpp_stop_waits_for_a_hold_that_has_moved_to_another_thread(self):
        self.check([*CPP, "stop-after-moving-hold"], ["give", "stopped", "ended"])

    def test_cpp_exit_inside_a_hold_says_that_no_handoff_can_run(self):
        self.assertIn("without a handoff", self.check([*CPP, "exit-in-hold"], ["held"]))

    def test_python_signal_handler_inside_a_hold_hands_off_afterwards(self):
        for way in "stop-in-hold", "close-in-hold":
            with self.subTest(way):
                self.assertEqual(self.check([*PYTHON, way], ["held", "give"]), "")

    def test_python_exit_with_a_hold_that_never_ends_says_that_no_handoff_can_run(self):
        for way in "exit-in-hold", "loop-stopped-with-hold":
            with self.subTest(way):
                self.assertIn("without a handoff", self.check([*PYTHON, way], []))

    def test_python_hands_off_at_exit_although_its_loop_has_stopped(self):
        for way in "loop-stopped", "loop-closed", "loop-resumed":
            with self.subTest(way):
                self.assertEqual(self.check([*PYTHON, way], ["give"]), "")

    def test_python_stop_inside_give_flushes_the_remaining_keys(self):
        def give(keys):
            me.stop()
            unsaved.difference_update([key for key in unsaved if keys.contains(key)])

        unsaved, cluster = {str(number) for number in range(100)}, self.enterContext(memberd.connect())
        me = cluster.keep("python-stop-in-give", 0, give=give, limit=600, may_lose_writes=True)
        wait_until(me.is_settled)
        cluster.keep("python-stop-in-give", 0)
        wait_until(lambda: me.has_ended)
        self.assertEqual(unsaved, set())

    def test_python_aio_stop_inside_a_hold_and_inside_give(self):
        async def serve():
            async def give(keys):
                await me.stop()
                if keys.contains("key"):  # Other keys needn't wait for the hold.
                    calls.append("give")

            cluster = await memberd.aio.connect()
            me = await cluster.keep("aio-inside", 0, give=give, limit=LIMIT_S, may_lose_writes=True)
            async with me.hold("key", wait=LIMIT_S):
                await me.stop()
                await asyncio.sleep(0.5)
                calls.append("held")
            await asyncio.to_thread(wait_until, lambda: me.has_ended)
            await cluster.close()

        calls = []
        with self.assertNoLogs("memberd"):
            asyncio.run(serve())
        self.assertEqual(calls, ["held", "give"])


class Hosts(Case):
    """sharding/system/keep_under_servers_test.py has the real servers."""

    def setUp(self):
        self.cluster = self.enterContext(memberd.connect())

    def test_a_forked_child_is_refused_at_once_with_the_reason(self):
        self.assertIn("after the fork", self.check([*CPP, "fork"], ["refused"]))
        self.assertIn("after the fork", self.check([*PYTHON, "hold-in-child"], ["refused"]))

    def test_a_second_worker_on_one_port_is_a_problem(self):
        done = subprocess.run([*CPP, "shared-port"], capture_output=True, text=True, timeout=LIMIT_S, check=True)
        self.assertRegex(done.stdout, "^\nash/workers/2 shares port 7 with ash/workers/1")
        self.assertIn("shares port 7", done.stderr)

        def keep(host):
            return self.cluster.keep("python-workers", 7, listens=f"{host}:7")

        first, at_other_address = keep("127.0.0.1"), keep("127.0.0.2")
        self.assertEqual((first.problem, at_other_address.problem, at_other_address._port_conflict()), ("", "", ""))
        with self.assertLogs("memberd") as logs:
            second = keep("127.0.0.1")
            wait_until(lambda: logs.output)
        self.assertIn(f"shares port 7 with {first.name}", second.problem)
        self.assertEqual(second._port_conflict(), second.problem)
        first.stop()
        wait_until(lambda: not second.problem)

    def test_a_stop_without_a_database_says_if_the_port_is_closed(self):
        self.assertIn("port 7 closed", self.check([*CPP, "closed-port"], []))

        heir = self.cluster.keep("python-closed", 0)
        for is_closed in False, True:
            with socket.create_server(("127.0.0.1", 0)) as server:
                me = self.cluster.keep(
                    "python-closed", server.getsockname()[1], take=lambda _: None, may_lose_writes=True
                )
                wait_until(lambda: me.is_settled() and heir.is_settled())
                if is_closed:
                    server.close()
                with (self.assertLogs if is_closed else self.assertNoLogs)("memberd"):
                    me.stop()


class BusyKey(Case):
    @classmethod
    def setUpClass(cls):
        cls.me = cls.enterClassContext(memberd.connect()).keep("busy", 0)
        with cls.me.hold("key", wait=LIMIT_S):
            cls.aio = memberd.aio.Keeping(cls.me)

    def test_the_fingerprint_0_holds_as_the_owner(self):
        with (
            self.me.hold("key", 0),
            self.assertRaisesRegex(memberd.Elsewhere, "other requests"),
            self.me.hold("key", wait=0),
        ):
            pass

    def test_tasks_get_the_key_in_order_without_a_timer_whichever_of_them_give_up(self):
        async def request(number):
            async with self.aio.hold("key", wait=0.01 if number == 3 else math.inf):
                order.append(number)

        async def serve():
            async with self.aio.hold("key"):
                tasks = [asyncio.create_task(request(number)) for number in range(100)]
                await asyncio.wait([tasks[3]])
                tasks[5].cancel()
            tasks[0].cancel()  # It has just been handed the key.
            for _ in range(300):
                await asyncio.sleep(0)
            self.assertEqual(order, [number for number in range(100) if number not in (0, 3, 5)])
            self.assertIsInstance(tasks[3].exception(), memberd.Elsewhere)

        order = []
        asyncio.run(serve())

    def test_threads_and_tasks_exclude_each_other_while_some_time_out(self):
        def in_thread():
            for number in range(200):
                with (
                    contextlib.suppress(memberd.Elsewhere),
                    self.me.hold("key", wait=LIMIT_S if number % 2 else 0.0002),
                ):
                    events.append("in")
                    time.sleep(0.0001)
                    events.append("out")

        async def in_task():
            for _ in range(200):
                async with self.aio.hold("key", wait=LIMIT_S):
                    events.append("in")
                    await asyncio.sleep(0)
                    events.append("out")

        events, threads = [], [threading.Thread(target=in_thread) for _ in range(4)]
        for thread in threads:
            thread.start()
        asyncio.run(in_task())
        for thread in threads:
            thread.join()
        self.assertEqual(events, ["in", "out"] * max(600, len(events) // 2))

    def test_a_waiter_whose_loop_is_closed_is_skipped(self):
        with self.me.hold("key"), contextlib.closing(asyncio.new_event_loop()) as loop:
            loop.set_exception_handler(lambda *_: None)
            loop.create_task(self.aio.hold("key", wait=600).__aenter__())
            loop.run_until_complete(asyncio.sleep(0))
        with self.me.hold("key", wait=0):
            pass


class Containers(Case):
    def setUp(self):
        if subprocess.run([*AS_PROCESS_1, "true"], check=False).returncode != 0:
            self.skipTest("this user can't make a pid namespace")

    def test_process_1_exits_after_its_handoff_or_at_a_second_sigterm(self):
        for program in CPP, PYTHON:
            with self.subTest(program):
                self.check([*AS_PROCESS_1, *program, "sigterm"], ["held", "give"], 143)
                self.check([*AS_PROCESS_1, *program, "sigterm-twice"], ["held"], 143)

    # ThreadSanitizer runs no signal handler in the forked child of a process that has threads.
    if b"__tsan_init" not in pathlib.Path(CPP[0]).read_bytes():

        def test_sigterm_ends_a_forked_child_of_process_1(self):
            self.check([*AS_PROCESS_1, *CPP, "terminate-child"], ["terminated"])

    def test_a_program_whose_pid_the_agent_cannot_see_stays_one_instance(self):
        with agent(AS_PROCESS_1) as folder, memberd.connect(folder) as one, memberd.connect(folder) as other:
            web = one.serve("web", 0)
            web.set_weight(2)
            self.assertEqual((web.number, other.serve("web", 0).number), (1, 2))

            me = one.keep("game", 0)
            wait_until(me.is_settled)
            self.assertEqual([instance.name for instance in one.service("game").instances()], ["ash/game/1"])


class Callbacks(Case):
    def setUp(self):
        self.cluster = self.enterContext(memberd.connect())
        self.calls = []

    def hand_off(self, service, give):
        me = self.cluster.keep(service, 0, give=give, limit=LIMIT_S, may_lose_writes=True)
        wait_until(me.is_settled)
        me.stop()

    def test_cpp_exception_without_a_message_is_a_failure(self):
        self.check([*CPP, "empty-exception"], ["held", "give", "destroyed"])

    def test_cpp_callback_that_keeps_failing_is_a_problem(self):
        self.check([*CPP, "failing"], ["owner", "recovered"])

    def test_base_exception_is_a_failure(self):
        def give(_):
            self.calls.append("give")
            if len(self.calls) == 1:
                raise BaseException

        with self.assertLogs("memberd"):
            self.hand_off("base-exception", give)
        self.assertEqual(self.calls, ["give", "give"])

    def test_an_awaitable_without_an_event_loop_is_a_failure(self):
        def give(_):
            self.calls.append("give")
            return loop.create_future() if len(self.calls) == 1 else None

        with contextlib.closing(asyncio.new_event_loop()) as loop, self.assertLogs("memberd"):
            self.hand_off("awaitable", give)
        self.assertEqual(self.calls, ["give", "give"])

    def test_a_coroutine_that_a_lambda_returns_runs(self):
        async def write(*_):
            await asyncio.sleep(0.1)
            self.calls.append("written")

        self.hand_off("coroutine", lambda keys: write(keys))
        self.assertEqual(self.calls, ["written"])
        rooms = self.cluster.shard(
            "coroutine-shard", 0, load=lambda _: ([], 0), save=lambda *row: write(*row), save_after=600
        )
        with rooms.hold("key", wait=LIMIT_S) as room:
            room.value.append(1)
        rooms.stop()
        self.assertEqual(self.calls, ["written"] * 2)

    def test_the_handoff_waits_for_a_future_of_a_thread_pool(self):
        with concurrent.futures.ThreadPoolExecutor() as pool:
            self.hand_off("future", lambda _: pool.submit(lambda: (time.sleep(1), self.calls.append("written"))))
            self.assertEqual(self.calls, ["written"])

    def test_aio_awaits_any_awaitable(self):
        async def write():
            await asyncio.sleep(1)
            self.calls.append("written")

        async def serve():
            async with memberd.aio.connect() as cluster:
                me = await cluster.keep(
                    "gather", 0, give=lambda _: asyncio.gather(write()), limit=LIMIT_S, may_lose_writes=True
                )
                async with me.hold("key", wait=LIMIT_S):
                    pass
                await me.stop()
                self.assertEqual(self.calls, ["written"])

        asyncio.run(serve())

    def test_aio_runs_an_async_on_end_which_may_release_its_lease(self):
        async def hold():
            async def on_end(reason):
                await (await taken).release()
                ended.set_result(reason)

            taken, ended = asyncio.Future(), asyncio.Future()
            taken.set_result(await memberd.aio.Cluster(self.cluster).lease("job", on_end=on_end))
            return await asyncio.wait_for(ended, LIMIT_S)

        helper = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "memberctl")
        helper.write_text(f"#!/bin/sh\necho held 1 {2**62}\necho asked it is wanted elsewhere\ncat >/dev/null\n")
        helper.chmod(0o755)
        with (
            unittest.mock.patch.dict(os.environ, PATH=f"{helper.parent}:{os.environ['PATH']}"),
            self.assertLogs("memberd"),
        ):
            self.assertEqual(asyncio.run(hold()), "it is wanted elsewhere")

            async def note(reason):
                self.calls.append(reason)

            with self.cluster.lease("job", on_end=lambda reason: note(reason)):  # without memberd.aio
                wait_until(lambda: self.calls)

    def test_sources_gives_the_same_answer_twice(self):
        def take(keys):
            self.calls.append([[source.name for source, _ in keys.sources()] for _ in range(2)])

        old_owner = self.cluster.keep("sources", 0)
        wait_until(old_owner.is_settled)
        self.cluster.keep("sources", 0, take=take, may_lose_writes=True)
        wait_until(lambda: self.calls)
        self.assertEqual(self.calls[0], [[old_owner.name]] * 2)


class Arguments(Case):
    def test_cpp_refuses_what_is_out_of_range(self):
        said = subprocess.check_output([*CPP, "arguments"], text=True, timeout=LIMIT_S)
        self.assertEqual([line.split()[0] for line in said.splitlines()], ["copies", "limit", "copies", "weight"])

    def test_python_refuses_what_is_out_of_range(self):
        def generator(_):
            yield

        async def coroutine(_):
            pass

        cluster = self.enterContext(memberd.connect())
        first = cluster.keep("python-right", 0)
        # Its keys wait: nothing listens on its port, and the service has an owner.
        waiting = cluster.keep("python-right", 7)

        def keep(port=0, **options):
            cluster.keep("python-wrong", port, **options)

        def lease(**options):
            cluster.lease("wrong", **options)

        for function, name, values in [
            (keep, "copies", [0, -1, 1.5, math.nan, None, "2"]),
            (keep, "limit", [-1, math.nan]),
            (keep, "weight", [-1, 101, math.nan]),
            (keep, "port", [-1, 65536]),
            (keep, "give", ["save", generator, coroutine]),
            (waiting.set_weight, "weight", [-1, 101, math.nan]),
            (lambda wait: first.hold("key", wait=wait), "wait", [math.nan]),
            (lambda token: first.hold("key", token), "token", ["4711"]),
            (first.drain, "limit", ["soon"]),
            (cluster.service("python-wrong").moves, "copies", [0]),
            (lease, "wait", [math.nan, math.inf]),
            (lease, "once", [-1, math.nan]),
            (lease, "on_end", [coroutine]),
        ]:
            for value in values:
                with self.subTest(name=name, value=value), self.assertRaisesRegex(memberd.Error, f"^{name} "):
                    function(**{name: value})


unittest.main(argv=[sys.argv[0], *sys.argv[3:]])
