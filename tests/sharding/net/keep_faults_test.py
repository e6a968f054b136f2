"""Faults during and between handoffs, with real agents and processes: what HANDOFF.md says isn't lost, isn't.

keep_faults_test.py MEMBERD MEMBERCTL [TEST...]
"""

import concurrent.futures
import json
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import time
import unittest

from tests.support import LIBRARY
from tests.support.agents import free_ports, start_agent
from tests.support.keep_client import KEYS, PROGRAM, call, settle, status, step_all, until
from tests.support.service_events import overflow_event_queues
from tests.support.waits import wait_until

MEMBERD, MEMBERCTL = sys.argv[1:3]
RISKY = {"copies": 2, "may_lose_writes": True}
SERVICES = "game", "second", "third"  # Several services share a test's agents and its fault, which saves time.


def end(process, how=signal.SIGKILL):
    process.send_signal(how)
    process.wait(40)


def freeze(*processes):
    for process in processes:
        process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, process.pid, os.WSTOPPED)


def resume(*processes):
    for process in processes:
        process.send_signal(signal.SIGCONT)


class Machines(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory(prefix="memberd-keep-")
        self.addCleanup(folder.cleanup)
        self.root, self.ports, self.agents = folder.name, free_ports(3 + 3 * len(SERVICES)), {}
        self.database = f"{self.root}/database"
        pathlib.Path(self.database).mkdir()

    def start_agent(self, number, seed=None, options=()):
        self.agents[number] = start_agent(
            MEMBERD,
            self.root,
            f"m{number}",
            self.ports[number],
            self.ports[(0 if number else 1) if seed is None else seed],
            options=options,
        )
        self.addCleanup(self.agents[number].stdout.close)
        self.addCleanup(end, self.agents[number])

    def start(self, number, service="game", **options):
        if number not in self.agents:
            self.start_agent(number)
        port = self.ports[3 + 3 * SERVICES.index(service) + number]
        with open(f"{self.root}/{service}-{number}.log", "a") as log:
            program = subprocess.Popen(
                [
                    "setpriv",
                    "--pdeathsig",
                    "KILL",
                    "prlimit",
                    "--core=0",
                    sys.executable,
                    PROGRAM,
                    f"{self.root}/m{number}",
                    service,
                    str(port),
                    json.dumps(options),
                ],
                stderr=log,
                env={**os.environ, "PYTHONPATH": str(LIBRARY)},
            )
        program.address = "127.0.0.1", port
        self.addCleanup(end, program)
        return program

    def start_pairs(self, *services, first=()):
        """Two instances for each dict of options. Each key then has the value 1."""
        self.start_agent(0)
        self.start_agent(1)
        pairs = [
            [self.start(0, name, **{**options, **dict(first)}), self.start(1, name, **options)]
            for name, options in zip(SERVICES, services)
        ]
        for pair in pairs:
            settle(*pair)
            self.assertEqual(step_all(*pair), {1})
        return pairs

    def start_two(self, first=(), **options):
        return self.start_pairs(options, first=first)[0]

    def rows(self):
        return {row.name: int(row.read_text()) for row in pathlib.Path(self.database).iterdir()}

    def log(self, number, service="game"):
        return pathlib.Path(f"{self.root}/{service}-{number}.log").read_text()

    def states(self, number):
        members = subprocess.check_output([MEMBERCTL, "--runtime-dir", f"{self.root}/m{number}", "members", "--json"])
        return {one["name"]: one["state"] for one in json.loads(members)}

    def screen(self, number):
        command = [MEMBERCTL, "--runtime-dir", f"{self.root}/m{number}", "status"]
        return " ".join(subprocess.run(command, capture_output=True, text=True, check=False).stdout.split())


class KeepFaults(Machines):
    def test_an_absent_process_yields_to_one_that_has_restarted_meanwhile(self):
        absent, other = self.start_two(database=self.database)
        end(self.agents[0], signal.SIGTERM)
        self.assertEqual(step_all(other), {2})
        end(other, signal.SIGTERM)
        other = self.start(1, database=self.database)
        self.assertEqual(step_all(other), {3})

        self.start_agent(0)
        settle(absent, other)
        self.assertEqual(step_all(absent, other), {4})
        self.assertIn("anew", self.log(0))

    def test_the_death_of_an_agent_loses_only_unsaved_changes_and_no_replicated_ones(self):
        (_, replica), (absent, heir) = self.start_pairs(RISKY, {"database": self.database})
        unsaved = set(call(absent, "everything"))
        end(self.agents[0])
        self.assertEqual(step_all(replica), {2})
        self.assertEqual((step_all(heir, keys=unsaved), step_all(heir, keys=set(KEYS) - unsaved)), ({1}, {2}))

    def test_the_returns_after_a_late_seed_and_a_peers_crash_cost_no_change(self):
        def await_returns(count):
            def has_counted():
                members = subprocess.check_output([MEMBERCTL, "--runtime-dir", f"{self.root}/m0", "members", "--json"])
                return any(one["name"] == "m0" and one["restarts"] == count for one in json.loads(members))

            wait_until(has_counted, f"m0 has counted {count} returns", limit_s=30)

        early, only = self.start(0, database=self.database), self.start(0, "second")
        self.assertEqual((step_all(early), step_all(only)), ({1}, {1}))
        late = self.start(1, database=self.database)
        await_returns(1)
        settle(early, late)
        self.assertEqual((step_all(early, late), step_all(only)), ({2}, {2}))

        unsaved = set(call(early, "everything"))
        time.sleep(6)  # One return also covers the peers that list the member in the next seconds.
        end(late)
        end(self.agents[1])
        self.start_agent(1)
        await_returns(2)
        self.assertEqual((step_all(early, keys=unsaved), step_all(only)), ({3}, {3}))

    def test_the_only_instance_flushes_when_its_agent_dies(self):
        self.start_agent(0)
        self.start_agent(1)
        only = self.start(0, database=self.database)
        self.assertEqual(step_all(only), {1})

        end(self.agents[0])
        end(only, signal.SIGTERM)
        self.assertEqual(step_all(self.start(1, database=self.database)), {2})

    def test_the_only_instance_retries_that_flush_only_within_its_limit(self):
        self.start_agent(0)
        self.start_agent(1)
        only = self.start(0, database=self.database, gate="give", gate_raises=True, limit=1)
        self.assertEqual(step_all(only), {1})
        end(self.agents[0])
        successor = self.start(1, database=self.database)
        step_all(successor)
        (saved,) = step_all(successor)
        end(successor, signal.SIGTERM)
        time.sleep(1)

        call(only, "open_gate")
        end(only, signal.SIGTERM)
        self.assertEqual(set(self.rows().values()), {saved})

    def test_a_slow_request_costs_the_last_instance_only_its_own_key(self):
        self.start_agent(1)
        last = self.start(0, database=self.database, gate="request", limit=5)
        self.assertEqual(step_all(last), {1})
        with concurrent.futures.ThreadPoolExecutor() as threads:
            threads.submit(call, last, "step", KEYS[0], "request")
            until(lambda: status(last)["is_at_gate"], "the request holds its key")
            end(last, signal.SIGTERM)
        self.assertEqual(set(self.rows()), set(KEYS[1:]))

    def test_the_old_replicas_keep_their_keys_while_a_fetch_fails(self):
        source, other = self.start_two(copies=2)
        newcomer = self.start(2, copies=2, gate="take", gate_raises=True, limit=2)
        until(lambda: status(newcomer)["is_at_gate"], "the newcomer fetches")
        time.sleep(3)
        end(source)

        call(newcomer, "open_gate")
        settle(other, newcomer)
        self.assertEqual(step_all(other, newcomer), {2})

    def test_a_key_can_be_fetched_after_give(self):
        programs = *self.start_two(gives=True), self.start(2, gives=True)
        settle(*programs)
        self.assertTrue(call(programs[2], "everything"))
        self.assertEqual(step_all(*programs), {2})

    def test_a_fetch_is_repeated_if_its_source_has_restarted(self):
        source, other = self.start_two(copies=2)
        newcomer = self.start(2, copies=2, gate="take")
        until(lambda: status(newcomer)["is_at_gate"], "the newcomer fetches")
        end(source)
        source = self.start(0, copies=2)
        status(source)

        call(newcomer, "open_gate")
        settle(source, other, newcomer)
        self.assertEqual(step_all(source, other, newcomer), {2})

    def test_a_replica_refuses_an_overtaken_write(self):
        owner, replica = self.start_two(copies=2)
        key = next(key for key in KEYS if call(owner, "token", key))
        delayed = call(owner, "token", key)
        self.assertEqual(call(owner, "step", key), 2)

        self.assertIsNone(call(replica, "copy", key, 99, delayed))
        end(owner, signal.SIGTERM)
        self.assertEqual(step_all(replica, keys=[key]), {3})

    def test_a_slow_request_delays_only_its_own_key(self):
        old, new = self.start_two({"gate": "request"}, database=self.database)
        slow = next(iter(call(old, "everything")))
        with concurrent.futures.ThreadPoolExecutor() as threads:
            answer = threads.submit(call, old, "step", slow, "request")
            until(lambda: status(old)["is_at_gate"], "the request holds its key")
            old.terminate()
            until(lambda: len(status(new)["owners"]) == 1, "the old owner stops")

            self.assertEqual(step_all(new, keys=set(KEYS) - {slow}), {2})
            self.assertIsNone(call(new, "step", slow))
            call(old, "open_gate")
            answer.result()
        self.assertEqual(step_all(new, keys=[slow]), {3})

    def test_a_request_beyond_the_limit_loses_its_key_unless_a_replica_has_it(self):
        pairs = self.start_pairs(
            RISKY, {"copies": 1}, {"database": self.database}, first={"gate": "request", "limit": 4}
        )
        requests = []
        with concurrent.futures.ThreadPoolExecutor() as threads:
            for old, _ in pairs:
                key = until(
                    lambda: next((key for key in KEYS if call(old, "token", key)), None), "the old owner serves"
                )
                requests.append((key, threads.submit(call, old, "step", key, "request")))
                until(lambda: status(old)["is_at_gate"], "the request holds its key")
                call(old, "set_weight", 0)

            for (old, new), (key, answer), kept, late_answer in zip(pairs, requests, [1, 0, 0], [None, 2, 2]):
                self.assertEqual([step_all(new, keys=[key]) for _ in range(3)], [{kept + 1}, {kept + 2}, {kept + 3}])
                self.assertFalse(answer.done())
                call(old, "open_gate")
                self.assertEqual(answer.result(), late_answer)
                self.assertEqual((step_all(new, keys=[key]), step_all(new, keys=set(KEYS) - {key})), ({kept + 4}, {2}))

    def test_a_stuck_instance_is_named_and_off_the_ring_until_its_callback_returns(self):
        stuck, other = self.start_two({"gate": "give", "limit": 3}, database=self.database)
        stuck_keys, healthy_keys = list(call(stuck, "everything")), list(call(other, "everything"))
        newcomer = self.start(2, database=self.database)
        until(lambda: "give() of m0/game/1" in status(stuck)["problem"], "its problem names the callback")
        self.assertEqual(step_all(other, newcomer, keys=healthy_keys), {2})
        self.assertEqual(step_all(other, newcomer, keys=stuck_keys), {1})
        # Now they differ from the stuck instance's values.
        self.assertEqual(step_all(other, newcomer, keys=stuck_keys), {2})
        screen = self.screen(1)
        self.assertIn("give() of m0/game/1", screen)
        self.assertNotRegex(screen + self.log(1) + self.log(2), r"(of|for) m[12]/game")

        call(stuck, "open_gate")
        settle(stuck, other, newcomer)
        self.assertEqual(status(stuck)["problem"], "")
        self.assertEqual(step_all(stuck, other, newcomer), {3})

    def test_an_instance_keeps_its_unsaved_changes_if_its_callback_returns_late(self):
        slow, other = self.start_two({"gate": "give", "limit": 4}, database=self.database)
        newcomer = self.start(2, database=self.database)
        until(lambda: "m0/game/1" not in status(other)["owners"], "it is off the ring")
        self.assertEqual([key for key in KEYS[:5] if call(newcomer, "step", key)], [])

        call(slow, "open_gate")
        settle(slow, other, newcomer)
        self.assertEqual(step_all(slow, other, newcomer), {2})

    def test_new_owners_fetch_the_keys_of_a_stuck_instance(self):
        stuck, other = self.start_two({"gate": "forget", "limit": 2})
        newcomer = self.start(2)
        until(lambda: "forget() of m0/game/1" in status(stuck)["problem"], "its problem names the callback")
        self.assertEqual(step_all(other, newcomer), {2})

        call(stuck, "open_gate")
        settle(stuck, other, newcomer)
        self.assertEqual(step_all(stuck, other, newcomer), {3})

    def test_an_instance_whose_callback_keeps_failing_is_named_and_keeps_its_keys(self):
        failing, other = self.start_two({"gate": "give", "gate_raises": True}, database=self.database)
        newcomer = self.start(2, database=self.database)
        until(lambda: "give() of m0/game/1" in status(failing)["problem"], "its problem names the callback")
        until(lambda: "give() of m0/game/1" in self.screen(1), "the status screen names it")
        self.assertIn("m0/game/1", status(other)["owners"])

        call(failing, "open_gate")
        settle(failing, other, newcomer)
        until(lambda: not status(failing)["problem"], "its problem ends")
        self.assertEqual(step_all(failing, other, newcomer), {2})

    def test_a_flush_that_keeps_failing_costs_only_the_outgoing_keys(self):
        failing, other = self.start_two({"gate": "give", "gate_raises": True, "limit": 2}, database=self.database)
        before = set(call(failing, "everything"))
        newcomer = self.start(2, database=self.database)
        settle(failing, other, newcomer)

        outgoing = before - set(call(failing, "everything"))
        self.assertEqual(step_all(newcomer, keys=outgoing), {1})
        self.assertEqual(step_all(failing, other, newcomer, keys=set(KEYS) - outgoing), {2})
        self.assertIn("is lost", self.log(0))

    def test_a_replica_that_returns_alone_yields_to_an_instance_that_began_meanwhile(self):
        self.start_agent(0)
        self.start_agent(1)
        absent = self.start(0, **RISKY)
        self.assertEqual(step_all(absent), {1})
        self.assertEqual(step_all(absent), {2})
        end(self.agents[0])
        other = self.start(1, **RISKY, limit=2)
        self.assertEqual(step_all(other), {1})

        self.start_agent(0)
        settle(absent, other)
        self.assertEqual(step_all(absent, other), {2})

    def test_replicas_that_return_together_prevail_over_an_instance_that_began_meanwhile(self):
        replicas = self.start_two(**RISKY)
        self.assertEqual(step_all(*replicas), {2})
        self.start_agent(2)
        until(lambda: list(self.states(2).values()) == ["alive"] * 3, "the agents know each other")
        machines = *replicas, self.agents[0], self.agents[1]
        freeze(*machines)
        until(lambda: list(self.states(2).values()).count("dead") == 2, "both machines are absent")
        newcomer = self.start(2, **RISKY, limit=2)
        self.assertEqual(step_all(newcomer), {1})

        resume(*machines)
        settle(*replicas, newcomer)
        self.assertEqual(step_all(*replicas, newcomer), {3})

    def test_the_survivor_waits_a_minute_for_keys_whose_replicas_have_all_crashed(self):
        replicas = self.start_two(**RISKY)
        survivor = self.start(2, **RISKY)
        settle(*replicas, survivor)
        lost = call(survivor, "without", "m2/game/1", KEYS)
        crashed_at = time.monotonic()
        freeze(*replicas)  # Otherwise the second one could hand over its keys before it is killed.
        for program in replicas:
            end(program)
        value = wait_until(lambda: call(survivor, "step", lost[0]), "the wait ends", 120, pause_s=0.2)
        self.assertGreaterEqual(time.monotonic() - crashed_at, 60)
        self.assertEqual(
            ({value} | step_all(survivor, keys=lost[1:]), step_all(survivor, keys=set(KEYS) - set(lost))), ({1}, {2})
        )

    def test_an_instance_with_other_copies_gets_no_keys(self):
        programs = self.start_two(copies=2)
        odd = self.start(2, copies=3)
        until(lambda: "its copies differ" in status(odd)["problem"], "its problem says why")
        settle(*programs)
        self.assertEqual(step_all(*programs), {2})

    def test_a_crash_loses_only_unsaved_changes_and_no_replicated_ones(self):
        replicas, caches = self.start_pairs({"copies": 2}, {"database": self.database})
        self.assertEqual(self.rows(), {})
        for value, how in enumerate(["_exit", "abort", "kill"], 2):
            number = value % 2
            step_all(*caches)
            saved, surviving = self.rows(), call(caches[1 - number], "everything")
            self.assertLess(set(surviving), set(KEYS))
            for program in replicas[number], caches[number]:
                end(program) if how == "kill" else call(program, how)
                self.assertIn(program.wait(30), (3, -signal.SIGABRT, -signal.SIGKILL))
            self.assertEqual(self.rows(), saved, f"{how} runs no handoff")
            self.assertEqual(step_all(replicas[1 - number]), {value})
            for key in KEYS:
                self.assertEqual(step_all(caches[1 - number], keys=[key]), {1 + (saved | surviving).get(key, 0)})
            if how != "kill":  # which is the last
                replicas[number], caches[number] = (
                    self.start(number, copies=2),
                    self.start(number, "second", database=self.database),
                )
                settle(*replicas)
                settle(*caches)

    def test_a_process_that_hangs_keeps_its_keys(self):
        (hanging, other), (replica, owner) = self.start_pairs({"database": self.database}, {"copies": 2, "timeout": 30})
        key, replicated = (
            next(iter(call(hanging, "everything"))),
            next(key for key in KEYS if call(owner, "token", key)),
        )
        freeze(hanging, replica)
        with concurrent.futures.ThreadPoolExecutor() as threads:
            write = threads.submit(step_all, owner, keys=[replicated])
            time.sleep(3)
            self.assertIsNone(call(other, "step", key))
            self.assertFalse(write.done())

            resume(hanging, replica)
            self.assertEqual(write.result(), {2})
        self.assertEqual(step_all(hanging, other), {2})

    def test_lost_events_cost_a_handoff_no_change(self):
        paused, other = self.start_two({"gate": "give", "gate_raises": True}, database=self.database, limit=600)
        call(paused, "await_first_ring")
        call(other, "set_weight", 3)
        until(lambda: status(paused)["is_at_gate"], "the handoff waits for a flush")
        time.sleep(2)  # The instance tells its peer that it takes part.
        freeze(paused)
        overflow_event_queues(f"{self.root}/m0")
        time.sleep(3)

        resume(paused)
        self.assertTrue(call(paused, "await_first_ring"), "the process has lost events")
        call(paused, "open_gate")
        settle(paused, other)
        self.assertEqual(step_all(paused, other), {2})

    def test_keys_that_move_while_a_process_hangs_lose_only_unreplicated_changes(self):
        (hanging, other), replicas = self.start_pairs({"database": self.database}, RISKY)
        replicas.append(self.start(2, "second", **RISKY))
        settle(*replicas)
        settle(hanging, other)
        unsaved, replicated = (
            set(call(hanging, "everything")),
            set(KEYS) - set(call(replicas[0], "without", "m0/second/1", KEYS)),
        )
        freeze(hanging, replicas[0])
        for program in other, replicas[2]:
            call(program, "set_weight", 3)
        lost = until(lambda: call(other, "without", "m0/game/1", list(unsaved)), "keys leave the hanging owner")
        moved = until(
            lambda: call(replicas[2], "without", "m0/second/1", list(replicated)), "keys leave the hanging replica"
        )
        self.assertLess(set(lost), unsaved)
        self.assertEqual(step_all(other, keys=lost), {1})
        self.assertEqual(step_all(*replicas[1:], keys=moved), {2})

        resume(hanging, replicas[0])
        settle(hanging, other)
        self.assertEqual(step_all(hanging, other), {2})
        settle(*replicas)
        self.assertEqual(
            (step_all(*replicas, keys=moved), step_all(*replicas, keys=set(KEYS) - set(moved))), ({3}, {2})
        )
        self.assertIn("anew", self.log(0, "second"))

    def test_a_machine_that_was_frozen_serves_no_stale_value(self):
        (frozen, *others), (cache, heir) = self.start_pairs({"copies": 2}, {"database": self.database})
        others.append(self.start(2, copies=2))
        settle(frozen, *others)
        unsaved = list(call(cache, "everything"))
        freeze(frozen, cache, self.agents[0])
        settle(*others)
        self.assertEqual(step_all(*others), {2})
        self.assertEqual([step_all(heir, keys=unsaved) for _ in range(2)], [{1}, {2}])

        resume(frozen, cache, self.agents[0])
        with concurrent.futures.ThreadPoolExecutor() as threads:  # Both services get requests from the first moment.
            cached = threads.submit(step_all, cache, heir, keys=unsaved)
            self.assertEqual((step_all(frozen, *others), cached.result()), ({3}, {3}))
        settle(frozen, *others)
        self.assertEqual(step_all(frozen, *others), {4})
        settle(cache, heir)
        self.assertEqual(step_all(cache, keys=unsaved), {4})
        self.assertIn("anew", self.log(0, "second"))

    def test_an_absent_instance_serves_stale_values_if_its_successor_has_ended(self):
        self.start_agent(0)
        self.start_agent(1)
        absent = self.start(0, database=self.database)
        self.assertEqual(step_all(absent), {1})
        until(lambda: self.states(1).get("m0") == "alive", "the agents know each other")
        freeze(absent, self.agents[0])
        until(lambda: self.states(1)["m0"] == "dead", "no more updates are queued for the frozen agent")
        successor = self.start(1, database=self.database, limit=3)
        self.assertEqual([step_all(successor) for _ in range(2)], [{1}, {2}])
        end(successor, signal.SIGTERM)
        self.assertEqual(self.rows(), dict.fromkeys(KEYS, 2))

        resume(absent, self.agents[0])
        until(lambda: self.states(1)["m0"] == "alive", "the machine is back")
        settle(absent)
        self.assertEqual(step_all(absent), {2})
        self.assertNotIn("m0/game/1", self.log(0))


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1] + sys.argv[3:])
