"""Python programs follow the members of a cluster of real agents. client/unit/python_members_test.py has the rare
cases.

python_follow_test.py MEMBERD MEMBERCTL [TEST...]
"""

import asyncio
import concurrent.futures
import os
import pathlib
import re
import signal
import sys
import threading
import unittest

from tests.support import LIBRARY, SOURCES
from tests.support.agents import Node, agent_command
from tests.support.joined import LIMIT_S, JoinCase, agents_in
from tests.support.waits import wait_until

import memberd
import memberd.aio

MEMBERD, MEMBERCTL = (pathlib.Path(path).resolve() for path in sys.argv[1:3])
os.environ.update(PATH=f"{MEMBERD.parent}:{os.environ['PATH']}", PYTHONPATH=str(LIBRARY), PYTHONUNBUFFERED="1")

KEYS = [f"user:{number}" for number in range(60)]
LIBRARY_TAGS = "memberd.database", "memberd.database_since"


def collect(items):
    """A list that a thread fills."""
    found = []
    threading.Thread(target=lambda: [found.append(item) for item in items], daemon=True).start()
    return found


def owners_after(changes):
    moves = ((key, change.move_of(key)) for change in list(changes) for key in KEYS)
    return {key: str(move.to) for key, move in moves if move}


class Following(JoinCase):
    def node(self, name, *options):
        port = self.ports.pop()
        self.seed_port = getattr(self, "seed_port", port)
        command = [*agent_command(MEMBERD, str(self.root), name, port, self.seed_port), *options]
        command[command.index("--cluster") + 1] = "game"
        return self.enterContext(Node(name, self.root / name, command, MEMBERCTL))

    def expect(self, changes, name, kind, since=0):
        return wait_until(
            lambda: next((one for one in changes[since:] if (one.name, one.kind) == (name, kind)), None),
            lambda: f"{name} is {kind}: {[(one.name, one.kind) for one in changes]}",
            LIMIT_S,
        )

    def expect_owners_of_agent(self, changes, cluster, node):
        def is_agreed():
            theirs = {one["key"]: one["owner"] for one in node.ask("ring", "lookup", *KEYS)}
            return theirs == owners_after(changes) == {key: cluster.owner(key).name for key in KEYS}

        self.until(is_agreed)

    def test_a_loop_gets_joins_tags_deaths_and_leaves_with_their_keys(self):
        ash, birch = self.node("ash"), self.node("birch")
        cluster = self.enterContext(memberd.connect(ash.runtime_dir, LIMIT_S))
        changes = collect(cluster.changes())
        self.assertEqual(self.expect(changes, "ash", "alive").after, cluster.local_member())

        cedar, _ = self.node("cedar", "--weight", "2", "--zone", "west"), self.node("elm")
        joined = self.expect(changes, "cedar", "alive")
        self.assertEqual((joined.before, joined.after.zone, joined.after.host), (None, "west", "127.0.0.1"))
        self.expect(changes, "elm", "alive")
        self.expect_owners_of_agent(changes, cluster, ash)

        birch.ctl("tags", "set", "role=db").check_returncode()
        self.until(lambda: any(one.name == "birch" and one.after.tags.get("role") == "db" for one in changes))
        cedar.stop_agent(signal.SIGKILL)
        self.assertEqual({str(move.from_) for move in self.expect(changes, "cedar", "dead").moves}, {"cedar"})
        birch.stop_agent()
        self.assertEqual({str(move.from_) for move in self.expect(changes, "birch", "left").moves}, {"birch"})
        self.expect_owners_of_agent(changes, cluster, ash)

    def test_a_loop_gets_what_has_happened_while_its_agent_was_down(self):
        birch, ash, cedar, elm, fir = map(self.node, ("birch", "ash", "cedar", "elm", "fir"))
        cluster = self.enterContext(memberd.connect(ash.runtime_dir, LIMIT_S))
        changes = collect(cluster.changes())
        self.until(lambda: len(cluster.ring().members()) == 5 == len(birch.ask("members")))

        ash.stop_agent(signal.SIGUSR1)
        cedar.stop_agent(signal.SIGKILL)
        elm.stop_agent()
        self.node("oak")
        self.until(lambda: [birch.member(name)["state"] for name in ("cedar", "elm")] == ["dead", "left"])
        ash.agent.stdout.close()
        ash.start_agent()

        for name, kind in ("cedar", "dead"), ("elm", "left"), ("oak", "alive"):
            self.expect(changes, name, kind)
        self.expect_owners_of_agent(changes, cluster, birch)

    def test_new_tags_spare_those_of_the_library_and_refused_ones_change_nothing(self):
        ash = self.node("ash")
        cluster = self.enterContext(memberd.connect(ash.runtime_dir, LIMIT_S))
        large = {str(number): "x" * 470 for number in range(8)}
        for _ in range(7):  # The machine then has no room for further such tags.
            cluster.serve("filler", 0, tags=large)
        rooms = cluster.shard("rooms", 0, database=f"sqlite:///{self.root}/rooms.db", tags={"version": "1"})

        def shown():
            return [(sorted(one.tags), one.tags.get("load")) for one in cluster.service("rooms").instances()]

        self.until(lambda: shown() == [([*LIBRARY_TAGS, "version"], None)])
        rooms.set_tags({"load": "1", "memberd.pins": "ab"})  # as copied from its Instance during a handoff
        rooms.set_tags({"load": "2"})
        for tags in None, {"load": 3}, {3: "load"}, {"load": "3\n"}:
            self.assertRaisesRegex(memberd.Error, "tags must", rooms.set_tags, tags)
        self.until(lambda: shown() == [(["load", *LIBRARY_TAGS], "2")])

        former_id = cluster.local_member().id
        ash.stop_agent(signal.SIGKILL)
        pathlib.Path(ash.runtime_dir, "services").unlink(missing_ok=True)
        rooms.set_tags(large)  # Only the agent knows the machine's limit.
        self.assertRaisesRegex(memberd.Error, "weight must", rooms.set_weight, 101)
        ash.agent.stdout.close()
        with self.assertLogs("memberd") as logs:
            ash.start_agent()
            self.until(lambda: cluster.local_member().id != former_id)
            self.until(lambda: shown() == [(["load", *LIBRARY_TAGS], "2")])
        self.assertIn("keeps its former tags", str(logs.output))

    def test_tags_have_the_same_limits_while_the_agent_is_away(self):
        def tags_at_limits(excess):
            yield {"n" * (64 + excess): ""}
            yield {"n" * (1 - excess): ""}
            yield {"a": "é" * 256 + "x" * excess}
            yield {"a": "~\x7f"[excess]}
            yield {"a": "\ud7ff\ud800"[excess]}
            yield dict.fromkeys(map(str, range(64 + excess)), "")
            yield {**dict.fromkeys("abcdefg", "x" * 511), "h": "x" * (511 + excess)}

        def check_limits():
            for within, beyond in zip(tags_at_limits(0), tags_at_limits(1)):
                me.set_tags(within)
                self.assertRaises(memberd.Error, me.set_tags, beyond)

        ash = self.node("ash")
        me = self.enterContext(memberd.connect(ash.runtime_dir, LIMIT_S)).serve("web", 0)
        check_limits()
        ash.stop_agent(signal.SIGKILL)
        check_limits()

    def test_refused_tags_fail_no_change_of_another_thread(self):
        cluster = self.enterContext(memberd.connect(self.node("ash").runtime_dir, LIMIT_S))
        me, pool = cluster.serve("web", 0), self.enterContext(concurrent.futures.ThreadPoolExecutor(3))
        for number in range(1, 6):
            changes = (me.set_tags, {"load": str(number)}), (me.set_tags, {"load": "\n"}), (me.set_weight, number)
            calls = [pool.submit(*change) for change in changes]
            self.assertEqual([bool(call.exception()) for call in calls], [False, True, False])
        self.until(
            lambda: [(one.tags, one.weight) for one in cluster.service("web").instances()] == [({"load": "5"}, 5)]
        )

    def test_asyncio_follows_after_join_also_when_its_agent_is_killed(self):
        birch = self.node("birch")

        async def until(changes, name, kind):
            async for change in changes:
                if (change.name, change.kind) == (name, kind):
                    return change

        async def follow():
            async with memberd.aio.join(
                "game", f"127.0.0.1:{self.seed_port}", name="ash", listen=self.listen
            ) as cluster:
                changes = cluster.changes()
                await until(changes, "birch", "alive")
                os.kill(*agents_in(self.root), signal.SIGKILL)
                restarted = await until(changes, "ash", "alive")
                self.assertNotEqual(restarted.before.id, restarted.after.id)
                birch.stop_agent()
                await until(changes, "birch", "left")
                self.assertEqual({cluster.owner(key) for key in KEYS}, {cluster.local_member()})

        asyncio.run(asyncio.wait_for(follow(), LIMIT_S))

    def test_closing_a_loop_ends_the_wait_of_its_thread_or_task(self):
        cluster = self.enterContext(memberd.connect(self.node("ash").runtime_dir, LIMIT_S))

        async def rest_of(changes):
            return [change async for change in changes]

        async def follow():
            of_thread, of_task = cluster.changes(), cluster.changes()
            next(of_thread), next(of_task)
            waits = asyncio.gather(asyncio.to_thread(list, of_thread), rest_of(of_task))
            await asyncio.sleep(0.5)
            of_thread.close(), of_task.close()
            try:
                self.assertEqual(await asyncio.wait_for(waits, LIMIT_S), [[], []])
            finally:
                cluster.close()

        asyncio.run(follow())

    def test_the_program_of_the_reference_prints_a_death_and_its_keys(self):
        program = (SOURCES / "membership/examples/subscribe.py").read_text()
        ash, birch, _ = map(self.node, ("ash", "birch", "cedar"))
        self.until(lambda: len(ash.ask("members")) == 3)
        process = self.start(sys.executable, "-c", program, env={**os.environ, "MEMBERD_RUNTIME_DIR": ash.runtime_dir})
        lines = collect(process.stdout)
        self.until(lambda: "cedar is alive\n" in lines)

        birch.stop_agent(signal.SIGKILL)

        self.until(lambda: re.search(r"birch is dead\n  user:\d+ moves from birch to (ash|cedar)", "".join(lines)))


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0], *sys.argv[3:]])
