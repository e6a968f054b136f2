"""keep() with replicas loses no write to silent machines. A frozen machine is silent, as one beyond a partition is.

keep_silence_test.py MEMBERD MEMBERCTL [TEST...]
"""

import re
import signal
import socket
import subprocess
import sys
import threading
import time
import unittest

from tests.sharding.net.keep_faults_test import MEMBERCTL, Machines, end, freeze, resume
from tests.support.keep_client import KEYS, call, settle, status, step_all, until


class GuardedKeep(Machines):
    def await_wait(self, program, name):
        until(lambda: f"memberctl forget {name}" in status(program)["problem"], f"it waits for {name}")
        self.assertEqual([key for key in KEYS[:5] if call(program, "step", key)], [])

    def forget(self, number, name):
        subprocess.run([MEMBERCTL, "--runtime-dir", f"{self.root}/m{number}", "forget", name], check=True)

    def status_screen(self, number):
        command = [MEMBERCTL, "--runtime-dir", f"{self.root}/m{number}"]
        return " ".join(subprocess.run(command, capture_output=True, text=True, check=False).stdout.split())

    def test_one_copy_is_refused_unless_the_program_accepts_the_loss(self):
        for options in {}, {"database": self.database}, {"database": self.database, "copies": 2}:
            self.assertEqual(self.start(0, may_lose_writes=False, **options).wait(30), 1)
        self.assertEqual(len(re.findall(r"Error: .*shard\(\).*copies=2.*may_lose_writes=True", self.log(0))), 3)

    def test_of_a_pair_only_the_lower_name_goes_on(self):
        low, high = self.start_two(copies=2)
        freeze(high, self.agents[1])
        self.assertEqual(step_all(low), {2})
        resume(high, self.agents[1])
        settle(low, high)

        freeze(low, self.agents[0])
        self.await_wait(high, "m0")
        until(lambda: re.search("game: .*memberctl forget m0", self.status_screen(1)), "the status has the remedy")
        resume(low, self.agents[0])
        settle(low, high)
        self.assertEqual(step_all(low, high), {3})

    def test_only_forget_ends_the_wait_for_a_lost_machine(self):
        low, high = self.start_two(copies=2)
        end(self.agents[0])  # Its port refuses connections, which proves nothing.
        end(low)
        self.await_wait(high, "m0")
        end(self.agents[1])
        self.start_agent(1)
        time.sleep(12)  # The library gives a restarted agent 10 s to list the members again.
        self.assertNotIn("m0", self.states(1))
        self.await_wait(high, "m0")

        self.assertTrue(call(high, "forget_member", "m0"))
        self.assertEqual(step_all(high), {2})

    def test_agents_that_leave_together_wait_for_each_other(self):
        programs = [*self.start_two(copies=2), self.start(2, copies=2)]
        settle(*programs)
        freeze(*programs)  # So that no handoff is over before the last agent has its signal.
        for agent in self.agents.values():
            agent.terminate()
        resume(*programs)
        for agent in self.agents.values():
            agent.wait(40)

        self.start_agent(0)
        self.await_wait(programs[0], "m1")
        self.start_agent(1)
        self.start_agent(2)
        settle(*programs)
        self.assertEqual(step_all(*programs), {2})

    def test_no_service_is_founded_while_a_silent_member_had_an_instance(self):
        self.start_agent(1)
        first = self.start(0, copies=2)
        self.assertEqual(step_all(first), {1})
        end(self.agents[0])
        second = self.start(1, copies=2, limit=2)
        self.await_wait(second, "m0")

        self.start_agent(0)
        settle(first, second)
        self.assertEqual(step_all(first, second), {2})

    def test_no_service_is_founded_while_a_seed_is_silent(self):
        seed = f"127.0.0.1:{self.ports[0]}"
        with socket.create_server(("127.0.0.1", self.ports[0])):  # It accepts connections, and never answers.
            only = self.start(1, copies=2, limit=2)
            self.await_wait(only, seed)

            self.forget(1, seed)
            self.assertEqual(step_all(only), {1})

    def test_the_younger_of_two_histories_leaves_the_ring_with_its_data(self):
        self.start_agent(0, seed=0)
        older = self.start(0, copies=2)
        self.assertEqual(step_all(older), {1})
        self.start_agent(1, seed=1)
        younger = self.start(1, copies=2)
        self.assertEqual([step_all(younger) for _ in range(3)], [{1}, {2}, {3}])

        subprocess.run(
            [MEMBERCTL, "--runtime-dir", f"{self.root}/m1", "join", f"127.0.0.1:{self.ports[0]}"], check=True
        )
        until(lambda: "founded twice" in status(younger)["problem"], "its problem says why")
        self.assertEqual((step_all(older), call(younger, "everything")), ({2}, dict.fromkeys(KEYS, 3)))
        end(younger, signal.SIGTERM)
        younger = self.start(1, copies=2)
        settle(older, younger)
        self.assertEqual(step_all(older, younger), {3})

    def test_keys_whose_copies_have_all_ended_start_empty_at_once(self):
        replicas = self.start_two(copies=2)
        survivor = self.start(2, copies=2)
        settle(*replicas, survivor)
        lost = call(survivor, "without", "m2/game/1", KEYS)
        freeze(*replicas)  # Otherwise the second one could hand over its keys before it is killed.
        for program in replicas:
            end(program)
        self.assertEqual((step_all(survivor, keys=lost), step_all(survivor, keys=set(KEYS) - set(lost))), ({1}, {2}))
        self.assertIn("starts some keys empty", self.log(2))

    def test_a_silent_replica_is_replaced_only_after_the_requests_have_ended(self):
        low, high = self.start_two(copies=2, first={"gate": "request"})
        key = next(key for key in KEYS if call(low, "token", key))
        threading.Thread(target=call, args=(low, "step", key, "request"), daemon=True).start()
        until(lambda: status(low)["is_at_gate"], "the request holds its key")
        end(self.agents[1])
        end(high)
        until(lambda: "a request still holds a key" in status(low)["problem"], "its problem says why")

        call(low, "open_gate")
        self.assertEqual(step_all(low), {2})

    def check_stop_beside_a_frozen_owner(self, stops_agent, **options):
        """Some keys have their only living copy on the machine that stops."""
        survivor, stopping, frozen = programs = [self.start(number, copies=2, **options) for number in range(3)]
        settle(*programs)
        self.assertEqual(step_all(*programs), {1})

        freeze(frozen, self.agents[2])
        end(self.agents[1] if stops_agent else stopping, signal.SIGTERM)
        end(stopping)

        self.assertEqual(step_all(survivor), {2})

    def test_a_stopping_agent_waits_for_the_death_of_a_frozen_owner(self):
        self.check_stop_beside_a_frozen_owner(stops_agent=True)

    def test_a_stopping_program_waits_beyond_its_limit_for_a_frozen_owner(self):
        self.check_stop_beside_a_frozen_owner(stops_agent=False, limit=2)

    def test_the_new_replicas_fetch_while_an_owner_hangs(self):
        survivor, stopping, hanging = programs = [self.start(number, copies=2) for number in range(3)]
        settle(*programs)
        self.assertEqual(step_all(*programs), {1})

        freeze(hanging)
        self.agents[1].terminate()
        until(lambda: "m2/game/1 doesn't answer" in status(survivor)["problem"], "its problem names the peer")
        end(stopping)
        end(hanging)

        self.assertEqual(step_all(survivor), {2})

    def test_a_new_session_fetches_while_an_owner_hangs(self):
        first, second, hanging = programs = [self.start(number, copies=2) for number in range(3)]
        settle(*programs)
        self.assertEqual(step_all(*programs), {1})

        freeze(hanging)
        second.terminate()
        until(lambda: len(call(first, "everything")) == len(KEYS), "the other replica has all keys")
        end(second)
        successor = self.start(1, copies=2, limit=2)
        until(lambda: len(call(successor, "everything") or ()) > 0, "the new session has keys")

    def test_no_key_moves_while_an_owner_hangs(self):
        hanging, other = self.start_two(copies=2)
        freeze(hanging)
        newcomer = self.start(2, copies=2, limit=1)
        until(lambda: "m0/game/1 doesn't answer" in status(other)["problem"], "its problem names the peer")

        end(hanging)
        settle(other, newcomer)
        self.assertEqual(step_all(other, newcomer), {2})


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1] + sys.argv[3:])
