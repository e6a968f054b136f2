"""Plays made-up histories to the judge of chaos/live/contract, on both sides of each limit."""

import itertools
import pathlib
import sys
import tempfile
import unittest

from tests.support import SOURCES

sys.dont_write_bytecode = True
sys.path[:0] = [str(SOURCES / "chaos/live"), str(SOURCES / "membership/python")]

from contract_trial.findings import Verdict  # noqa: E402
from contract_trial.history import UNLISTED, Line, MemberUpdate, Note, Share, Shown, Step, load, save  # noqa: E402
from contract_trial.judge import Judge  # noqa: E402
from contract_trial.libraries import KEYS, owners_of  # noqa: E402
from contract_trial.plan import Plan  # noqa: E402
from contract_trial.report import report  # noqa: E402
from contract_trial.stalls import StallWatch  # noqa: E402
from contract_trial.truth import Truth  # noqa: E402

ALL = "abcde"
READY, HELD, WITHHELD = Share("ready", 1, 1), Share("ended", 1, 1), Share("ready", 0, 1)


class Story(unittest.TestCase):
    """Five members, each named by a letter. A sole survivor among them waits for 30 s."""

    def setUp(self):
        self.records = []
        self.do(-9, ALL, "start")
        self.see(-8, ALL, ALL)

    def do(self, at, machines, action, value=None):
        self.records += [Step(at, machine, action, value) for machine in machines or [""]]

    def see(self, at, observers, members, state="alive", weight=1, address="first", **instances):
        for member in members:
            shares = {f"{member}/{service}/1": share for service, share in instances.items()}
            shares[member] = Share(state, weight if state == "alive" else 0, 1)
            shown = UNLISTED if state == "unlisted" else Shown(state, "run", address, "", shares)
            self.records += [MemberUpdate(at, observer, member, shown, "event") for observer in observers]

    def serve(self, members, service):
        self.do(-7, members, "serve", service)
        self.see(-6, ALL, members, **{service: READY})

    def restart(self, at, members):
        self.do(at, members, "announce_restart")
        self.do(at + 1, members, "start")

    def pause(self, begin, end, members):
        self.do(begin, members, "freeze")
        self.do(end, members, "thaw")

    def until(self, end):
        return [*sorted((one for one in self.records if one.at < end), key=lambda one: one.at), Note(end, "", "end")]

    def broken(self, end=150):
        return {violation.check for violation in Judge(self.until(end)).findings.violations.values()}

    def expect_broken_at(self, at, check):
        self.assertNotIn(check, self.broken(at - 1))
        self.assertIn(check, self.broken(at + 3))


class Rules(Story):
    def test_a_detected_death_and_a_return_break_no_rule(self):
        self.pause(5, 50, "e")
        self.see(9, "abcd", "e", "dead")
        self.see(51, "abcd", "e")
        self.assertEqual(self.broken(), set())

    def test_a_stopped_program_must_lose_its_requests_and_its_keys(self):
        self.serve("ab", "web")
        self.do(10, "a", "pause_instance", "web")
        self.expect_broken_at(24, "hangs")
        self.see(16, ALL, "a", web=Share("unhealthy", 1, 1))
        self.expect_broken_at(24, "hangs")
        self.see(17, ALL, "a", web=Share("unhealthy", 0, 0))
        self.assertEqual(self.broken(), set())
        self.do(40, "a", "resume_instance", "web")
        self.expect_broken_at(70, "stale")

    def test_a_short_pause_of_a_program_must_move_no_key(self):
        self.serve("ab", "web")
        self.do(10, "a", "pause_instance", "web")
        self.see(12, ALL, "a", web=Share("unhealthy", 0, 0))
        self.expect_broken_at(12, "moves")

    def test_rule_1_forbids_a_death_after_10_well_seconds(self):
        self.pause(1, 5, "e")
        self.see(14, "a", "e", "dead")
        self.see(16, "b", "e", "dead")
        self.expect_broken_at(16, "rule 1")

    def test_rule_2_wants_a_well_member_listed_as_alive(self):
        for state in ("dead", "left", "unlisted"):
            self.setUp()
            self.pause(1, 10, "e")
            self.see(5, "a", "e", state)
            self.expect_broken_at(40, "rule 2")

    def test_rule_3_gives_30_seconds_after_a_fault_or_the_grace_of_a_restart(self):
        for action, at in {"kill": 40, "freeze": 40, "link_down": 40, "announce_restart": 70}.items():
            self.setUp()
            self.do(10, "e", action)
            self.expect_broken_at(at, "rule 3")

    def test_rule_3_grants_the_grace_to_a_stop_near_a_restart_only_if_no_observer_stayed_up(self):
        for begin, members, at in ((0.5, "abcd", 40), (6, "abcd", 70), (11, "abcd", 75), (6, "abc", 40), (11, "a", 40)):
            self.setUp()
            self.do(10, "e", "kill")
            for turn, member in enumerate(members):
                self.restart(begin + turn, member)
            self.expect_broken_at(at, "rule 3")

    def test_rules_3_and_6_wait_longer_if_most_members_vanish(self):
        self.do(10, "cde", "power_off")
        self.see(11, "a", "cde", "dead")
        self.expect_broken_at(70, "rule 3")
        self.expect_broken_at(70, "rule 6")

    def test_rule_4_wants_half_of_the_members_as_owners(self):
        self.see(5, ALL, "de", weight=0)
        self.see(50, ALL, "c", weight=0)
        self.expect_broken_at(80, "rule 4")

    def test_rule_4_wants_an_owner_of_a_ready_service_unless_it_is_cordoned(self):
        self.serve("e", "mail")
        self.do(5, "a", "cordon", {"member": "e", "seconds": 45})
        self.see(6, ALL, "e", mail=WITHHELD)
        self.expect_broken_at(81, "rule 4")

    def test_rule_5_binds_a_small_side(self):
        self.do(10, "", "partition", {"sides": {"d": 1, "e": 1}})
        self.see(14, "abc", "de", "dead")
        self.expect_broken_at(70, "rule 5")

    def test_rule_6_covers_held_instances(self):
        self.serve("e", "db")
        self.do(5, "e", "kill_instance", "db")
        self.see(6, ALL, "e", db=HELD)
        self.see(80, "a", "e")
        self.expect_broken_at(110, "rule 6")

    def test_a_forgotten_member_is_stale_while_an_agent_remembers_the_removal(self):
        for crashed, is_broken in (("ab", True), ("abc", False)):
            self.setUp()
            self.pause(1, 30, "d")
            self.do(2, "e", "kill")
            self.see(4, "abc", "e", "dead")
            self.do(10, "a", "forget", "e")
            self.do(20, crashed, "kill")
            self.do(21, crashed, "start")
            self.assertEqual("stale" in self.broken(70), is_broken)

    def test_a_wrong_address_is_stale(self):
        self.do(5, "e", "link_down")
        self.do(10, "e", "link_up")
        self.see(11, ALL, "e", address="docker")
        self.expect_broken_at(40, "stale")


class Restarts(Story):
    def test_an_instance_must_not_vanish_for_a_moment(self):
        self.serve("e", "web")
        self.restart(10, ALL)
        self.see(12, "a", "e")
        self.see(12.01, "a", "e", web=READY)
        self.assertEqual(self.broken(), {"rule 7"})

    def test_a_hold_ends_only_by_its_time_or_by_forget(self):
        for at, forgets, broken in ((60, False, {"rule 7"}), (60, True, set()), (80, False, set())):
            self.setUp()
            self.serve("e", "db")
            self.do(5, "e", "power_off")
            self.see(9, "abcd", "e", "dead", db=HELD)
            self.restart(at, "a")
            if forgets:
                self.do(at, "b", "forget", "e")
            self.see(at + 2, "abcd", "e", "unlisted")
            self.assertEqual(self.broken(), broken)

    def test_damping_may_withhold_a_held_instance_only_once_its_member_runs_again(self):
        """The seed 81300003."""
        for at, broken in ((11, {"rule 7"}), (12.3, set())):
            self.setUp()
            self.serve("e", "db")
            self.restart(1, "b")
            self.pause(5, 12, "e")
            self.see(9, "abcd", "e", "dead", db=HELD)
            self.see(at, "a", "e", "dead", db=Share("ended", 0, 1))
            self.see(12.5, ALL, "e", db=WITHHELD)
            self.assertEqual(self.broken(40), broken)

    def test_a_member_may_die_meanwhile_but_not_revive(self):
        self.restart(5, "a")
        self.do(5, "e", "kill")
        self.see(7, "abcd", "e", "dead")
        self.restart(40, "a")
        self.see(42, "a", "e")
        self.expect_broken_at(42, "rule 7")

    def test_shares_are_evened_after_a_join_but_not_after_a_restart(self):
        self.restart(10, "a")
        self.see(30, ALL, "a", weight=1.1)
        self.restart(110, "a")
        self.see(130, ALL, "a", weight=1.2)
        self.expect_broken_at(130, "rule 7")

    def test_a_cordoned_agent_may_leave_instead(self):
        self.do(5, "a", "cordon", {"member": "e", "seconds": 10})
        self.restart(10, "e")
        self.see(10.5, "abcd", "e", "left")
        self.see(15, "abcd", "e")
        self.assertEqual(self.broken(), set())


class NewcomerDuringRestarts(Story):
    """The seeds 9201, 586900011 and 586900018. The member a is back first, and sees d as dead."""

    def verdict(self, joins_at=43, stays_up="", returns_at=42, dead_at=44, state="dead", **instances):
        self.setUp()
        self.serve("d", "db")
        self.do(1, "e", "power_off")
        self.see(5, "abcd", "e", "dead")
        self.do(40, [name for name in "abc" if name != stays_up], "announce_restart")
        self.do(41, "d", "announce_restart")
        self.do(returns_at, "a", "start")
        self.do(46, [name for name in "bcd" if name != stays_up], "start")
        if joins_at:
            self.do(joins_at, "e", "start")
        self.see(dead_at, "a", "d", state, **{"db": HELD, **instances})
        self.see(dead_at + 3, "a", "d", db=READY)
        return self.broken(60)

    def test_may_get_a_member_declared_dead_that_is_still_down(self):
        self.assertEqual(self.verdict(), set())
        self.assertEqual(self.verdict(joins_at=None), {"rule 7"})

    def test_must_start_after_the_announcements_and_before_the_death_and_the_return(self):
        for joins_at, dead_at in (30, 44), (45, 44), (47, 48):
            self.assertEqual(self.verdict(joins_at, dead_at=dead_at), {"rule 7"}, joins_at)

    def test_excuses_nothing_unless_all_members_were_down_at_once(self):
        self.assertEqual(self.verdict(stays_up="b"), {"rule 7"})
        self.assertEqual(self.verdict(returns_at=40.5), {"rule 7"})

    def test_is_no_member_that_was_only_frozen(self):
        self.do(40, "abcd", "announce_restart")
        self.pause(41, 42, "e")
        self.do(43, "a", "start")
        self.see(44, "a", "d", "dead")
        self.assertEqual(self.broken(45), {"rule 7"})

    def test_is_a_member_whose_restart_took_too_long(self):
        for away_s, broken in (24, {"rule 7"}), (31, set()):
            self.setUp()
            self.do(43 - away_s, "e", "announce_restart")
            self.do(40, "abcd", "announce_restart")
            self.do(41, "ab", "start")
            self.do(43, "e", "start")
            self.see(44, "a", "d", "dead")
            self.assertEqual(self.broken(45), broken, away_s)

    def test_excuses_a_death_for_5_seconds_after_the_return(self):
        self.assertEqual(self.verdict(dead_at=50.9), set())
        self.assertEqual(self.verdict(dead_at=51.1), {"rule 7"})

    def test_excuses_no_leave_and_no_lost_hold(self):
        self.assertEqual(self.verdict(state="left"), {"rule 7"})
        self.assertEqual(self.verdict(db=Share("ended", 0, 1)), {"rule 7"})

    def test_excuses_no_lost_instance_of_a_member_that_is_shown_as_alive(self):
        for state, broken in ("suspect", set()), ("alive", {"rule 7"}):
            self.verdict()
            self.do(-7, "d", "serve", "web")
            self.see(-5, ALL, "d", db=READY, web=READY)
            shown = Shown(state, "run", "first", "", {"d": Share(state, 1, 1), "d/db/1": READY})
            self.records.append(MemberUpdate(43.9, "a", "d", shown, "event"))
            self.assertEqual(self.broken(45), broken)


class OverdueRestart(Story):
    """The seed 9208. The grace of e ends at 40 s, and a sees d as dead within d's grace."""

    def verdict(self, *steps, restarting="bcd", begin=20, dead_at=40.1, dead="d"):
        self.setUp()
        self.do(10, "e", "announce_restart")
        self.do(begin, restarting, "announce_restart")
        for step in steps:
            self.do(*step)
        self.see(dead_at, "a", dead, "dead")
        return self.broken(dead_at + 1)

    def test_may_leave_a_member_alone_once_the_grace_is_over(self):
        self.assertEqual(self.verdict(), set())
        self.assertEqual(self.verdict(dead_at=39.9), {"rule 7"})
        self.assertEqual(self.verdict((15, "e", "start"), (20, "e", "announce_restart")), {"rule 7"})

    def test_excuses_nothing_while_a_peer_answers(self):
        self.assertEqual(self.verdict(restarting="cd"), {"rule 7"})
        self.assertEqual(self.verdict((30, "b", "start")), {"rule 7"})

    def test_an_unreachable_peer_counts_like_an_overdue_one_until_two_members_have_declared_it_dead(self):
        """The seed 740000128. After e has lost its link, a has company only briefly."""
        for back_for_s, broken in (3, set()), (8, {"rule 7"}):
            self.setUp()
            self.do(5, "bcd", "announce_restart")
            self.do(10, "e", "link_down")
            self.do(20 - back_for_s, "bcd", "start")
            self.do(20, "bcd", "announce_restart")
            self.see(40, "a", "d", "dead")
            self.assertEqual(self.broken(41), broken, back_for_s)

    def test_excuses_only_the_death_of_a_peer(self):
        self.assertEqual(self.verdict(dead="a"), {"rule 7"})

    def test_a_member_that_died_earlier_is_no_peer(self):
        self.assertEqual(self.verdict((14, "b", "kill"), restarting="cd"), set())
        self.assertEqual(self.verdict(begin=44, dead_at=50), set())
        self.assertEqual(self.verdict(begin=46, dead_at=50), {"rule 7"})


def moves_between(*member_lists):
    before, after = (owners_of(frozenset((name, 1) for name in names)) for names in member_lists)
    return "moved b " + " ".join(":".join(move) for move in zip(KEYS, before, after) if move[1] != move[2])


class Probes(Story):
    def setUp(self):
        super().setUp()
        self.serve("ab", "cache")
        owners = owners_of(frozenset({("a/cache/1", 1), ("b/cache/1", 1)}))
        self.keys = " ".join(key for key, owner in zip(KEYS, owners) if owner == "a/cache/1")
        self.receive(-5, "connected", "served a/cache/1", f"ring new {' '.join(owners)}", f"came {self.keys}")
        self.receive(-5, *(f"member {name} alive 1" for name in ALL), moves_between("", ALL))
        self.receive(-5, *(f"instance {name}/cache/1 started" for name in "ab"))

    def receive(self, at, *lines):
        self.records += [Line(at, "a", "Go", "cache", kind, words) for kind, *words in map(str.split, lines)]

    def test_a_restart_makes_no_key_new(self):
        self.restart(50, "a")
        self.receive(52, f"came {self.keys}")
        self.expect_broken_at(56, "Go")

    def test_only_peers_vouch_for_a_change_before_the_subscriber_has_connected(self):
        for peers, connected_at, is_broken in (("cd", 52, False), ("", 52, True), ("cd", 51.1, True)):
            self.setUp()
            self.restart(50, "a")
            self.records += [Note(50, "a", "problem", "no agent"), Note(connected_at, "a", "problem", "")]
            for at, weight in (51.2, 2), (51.6, 1):
                self.see(at, peers, "e", weight=weight)
                self.receive(at, f"member e alive {weight}")
            self.assertEqual("Go" in self.broken(60), is_broken)

    def test_a_hold_may_run_out_before_the_subscriber_has_connected(self):
        for source, is_broken in ("snapshot", False), ("event", True):
            self.setUp()
            self.see(45, "a", "b", cache=Share("ended", 1, 1))
            self.receive(51, f"came {self.keys}")
            self.see(52, "a", "b", cache=READY)
            self.records[-1] = self.records[-1]._replace(source=source)
            self.assertEqual("no change of owners" in str(Judge(self.until(60)).findings.violations), is_broken)

    def test_a_probe_has_its_time_to_catch_up_after_the_cluster_has_formed(self):
        for at, is_broken in (14, False), (16, True):
            self.setUp()
            self.receive(at, f"came {self.keys}")
            self.assertEqual("Go" in self.broken(30), is_broken)

    def test_a_healing_makes_keys_new_only_after_a_death_on_the_other_side(self):
        self.do(40, "e", "link_down")
        self.do(50, "e", "link_up")
        self.receive(51, f"came {self.keys}")
        self.assertEqual(self.broken(60), {"Go"})
        self.see(45, "e", "a", "dead")
        self.assertEqual(self.broken(60), set())

    def test_a_probe_must_receive_each_part_of_a_death(self):
        came = " ".join(set(KEYS) - set(self.keys.split()))
        lines = {"member b dead 1", "instance b/cache/1 ended", "ring next" + 200 * " a/cache/1", f"came {came}"}
        lines.add(moves_between(ALL, "acde"))
        for missed in (None, *lines):
            self.setUp()
            self.do(10, "b", "power_off")
            self.see(14, "acde", "b", "dead")
            self.receive(14, *(lines - {missed}))
            self.assertEqual(self.broken(40), {"Go"} if missed else set())

    def test_a_probe_must_receive_the_latest_tags(self):
        updated = "instance a/cache/1 updated"
        first, second = (updated, "load a/cache/1 1"), (updated, "load a/cache/1 2")
        for lines, is_broken in ((first, True), (first + second, False), ((*second, updated), True)):
            self.setUp()
            self.receive(10, "done load=1", "done load=2", *lines)
            self.assertEqual(self.broken(40), {"Go"} if is_broken else set())

    def test_a_probe_hears_of_a_frozen_agent_and_that_its_keys_were_away(self):
        lines = {15: "problem silent", 41: "problem none", 42: f"came {self.keys}"}
        for missed in (None, *lines):
            self.setUp()
            self.pause(10, 40, "a")
            self.see(14, "bcde", "a", "dead")
            self.see(41, "bcde", "a", cache=READY)
            for at in lines.keys() - {missed}:
                self.receive(at, lines[at])
            self.assertEqual(self.broken(70), {"Go"} if missed else set())

    def test_a_probe_hears_that_its_keys_were_away_though_no_peer_remembers_or_none_was_well(self):
        for unplugged, observers in (("a", "bcde"), (ALL, "b")):
            self.setUp()
            self.do(10, unplugged, "link_down")
            self.see(14 if unplugged == "a" else 30, observers, "a", "dead")
            self.see(35, observers, "a", "unlisted")
            self.do(40, unplugged, "link_up")
            self.see(41, observers, "a", cache=READY)
            self.assertIn("Go", self.broken(70))
            self.receive(42, f"came {self.keys}")
            self.assertNotIn("Go", self.broken(70))

    def test_a_group_need_not_hear_of_a_cut_off_members_view_while_it_awaits_restarts(self):
        for restarted, is_broken in (("", True), ("cde", False)):
            self.setUp()
            if restarted:
                self.restart(9, restarted)
            self.do(11, "cde", "link_down")
            self.see(33, "c", "a", "dead")
            self.do(38, "cde", "link_up")
            self.see(39, "c", "a", cache=READY)
            self.assertEqual("Go" in self.broken(70), is_broken, restarted)

    def test_the_return_of_stopped_members_makes_keys_new_only_if_half_had_stopped(self):
        for stopped, is_broken in (("de", True), ("cde", False)):
            self.setUp()
            self.do(40, stopped, "kill")
            self.do(50, stopped, "start")
            self.receive(51, f"came {self.keys}")
            self.assertEqual("Go" in self.broken(60), is_broken)


class Verdicts(Story):
    def test_a_malformed_message_is_a_failure(self):
        self.records.append(Note(20, "a", "malformed", "the agent has discarded a message"))
        self.assertEqual(self.broken(30), {"malformed"})

    def test_a_stall_never_passes_and_excuses_only_what_follows(self):
        self.records.append(Note(20, "", "stall", "3 s"))
        self.assertEqual(report("", self.until(19))[0], Verdict.PASSED)
        self.see(23, "a", "e", "dead")
        self.assertEqual(report("", self.until(30))[0], Verdict.INCONCLUSIVE)
        self.see(10, "b", "e", "dead")
        self.assertEqual(report("", self.until(30))[0], Verdict.FAILED)

    def test_one_long_pause_or_a_lasting_delay_is_a_stall(self):
        for turn_s, count, is_stall in ((1.4, 1, False), (1.6, 1, True), (0.14, 99, False), (0.16, 99, True)):
            watch = StallWatch(0)
            for turn in range(count):
                watch.on_turn((turn + 1) * turn_s)
            self.assertEqual(bool(watch.stall), is_stall)

    def test_a_saved_failure_prints_its_seed_and_a_timeline(self):
        self.do(5, "c", "kill")
        self.see(10, "a", "e", "dead")
        with tempfile.NamedTemporaryFile() as file:
            save(self.until(20), pathlib.Path(file.name))
            text = report("seed 7", load(pathlib.Path(file.name)))[1]
        self.assertRegex(text, r"(?s)^FAILED seed 7.* 5.00 \* c: kill.*10.00 +a sees by event: e dead.*! rule 1")
        self.assertRegex(text, r"(?m)^  rule 1 at 10.0 s: a sees e become dead.* \(violates: no wrong death\)$")


class Plans(unittest.TestCase):
    def test_a_seed_always_gives_the_same_steps(self):
        self.assertEqual(Plan(1, 120).steps, Plan(1, 120).steps)
        self.assertNotEqual(Plan(1, 120).steps, Plan(2, 120).steps)

    def test_half_of_the_seeds_have_two_to_four_agents(self):
        small = [size for seed in range(30) if (size := len(Plan(seed, 120).names)) < 5]
        self.assertEqual((len(small), set(small)), (15, {2, 3, 4}))

    def test_each_plan_catches_agents_that_overlook_a_death(self):
        for seed in range(12):
            plan, alive = Plan(seed, 120), Shown("alive", "run", "", "", {})
            records = [step for step in plan.steps if step.at == 0]
            for observer, member in itertools.product(plan.names, repeat=2):
                records.append(MemberUpdate(0, observer, member, alive._replace(shares={member: READY}), "event"))
            records += [step for step in plan.steps if 0 < step.at <= plan.death_s]
            broken = {check for check, _ in Judge([*records, Note(plan.death_s, "", "end")]).findings.violations}
            self.assertIn("rule 5" if len(plan.names) == 2 else "rule 3", broken, seed)

    def test_a_plan_signals_only_running_agents_and_repairs_all_but_removals(self):
        for seed in range(30):
            plan, truth = Plan(seed, 120), Truth()
            for step in plan.steps:
                if step.action in ("start", "kill", "leave", "announce_restart", "freeze", "set_weight", "forget"):
                    machine = truth.machines[step.machine]
                    self.assertEqual((machine.runs, machine.is_frozen), (step.action != "start", False), (seed, step))
                truth.apply(step)
            self.assertEqual(truth.members("well"), plan.idle())
            self.assertGreaterEqual(3 * len(plan.idle()), 2 * len(plan.names))


unittest.main()
