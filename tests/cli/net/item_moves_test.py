"""The work items of `memberctl run --each` move without running twice, stop in time, and report their failures.

item_moves_test.py MEMBERD MEMBERCTL [CLASS or TEST]...
"""

import contextlib
import os
import pathlib
import shlex
import signal
import sys
import time
import unittest

from tests.support.agents import free_ports
from tests.support.etcd import FakeEtcd
from tests.support.waits import wait_until
from tests.support.work_items import WORKER, WorkItemsCase, descendants_of

WorkItemsCase.memberd, WorkItemsCase.memberctl = sys.argv[1:3]


# Its grandchild ignores SIGTERM in a session of its own, and writes its process id to the journal.
STUBBORN = """setsid sh -c 'trap "" TERM; echo $$ >>"$0"; exec sleep 9999' "$3" & wait"""
# A shell that ends at its first signal, and leaves the worker behind in the process group of `timeout`.
WRAPPED = f'echo $$ >"$3.shell.$1"; timeout 1h sh -c {shlex.quote(WORKER)} sh "$@"; true'


def stat_of(pid):
    return pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()


def state_of(pid):
    return stat_of(pid)[0]


def parent_of(pid):
    return int(stat_of(pid)[1])


def is_running(pid):
    try:
        return state_of(pid) != "Z"
    except OSError:
        return False


def terminate_all(ancestor):
    """As systemd stops a unit by default."""
    for pid in ancestor, *descendants_of(ancestor):
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGTERM)


def freeze(pid):
    os.kill(pid, signal.SIGSTOP)
    wait_until(lambda: state_of(pid) == "T", "the process is frozen")


class Moves(WorkItemsCase):
    def test_no_item_runs_twice_in_a_common_start_a_scale_out_and_a_stop(self):
        ash, birch, cedar = self.start_agents("ash", "birch", "cedar")
        first, _ = self.share(ash), self.share(birch)
        self.await_shared("ash", "birch")
        self.share(cedar)
        self.await_shared("ash", "birch", "cedar")

        slow = self.items_of("ash")[0]
        hold = self.hold(slow)
        first.terminate()
        self.await_shared("birch", "cedar", but=[slow], limit_s=20)
        self.assertEqual(self.items_of("ash"), [slow], "one slow item delays no other")
        hold.unlink()
        self.await_shared("birch", "cedar")
        self.assertEqual(first.wait(30), -signal.SIGTERM)
        self.expect_no_overlap()

    def test_two_instances_on_one_machine_share_the_items(self):
        (ash,) = self.start_agents("ash")
        self.share(ash, name="old")
        self.await_shared("old")
        self.share(ash, name="new")
        self.await_shared("old", "new")
        self.expect_no_overlap()

    def test_with_may_overlap_an_item_starts_while_its_old_process_stops(self):
        ash, birch = self.start_agents("ash", "birch")
        first, _ = self.share(ash, "--may-overlap"), self.share(birch, "--may-overlap")
        self.await_shared("ash", "birch")
        slow = self.items_of("ash")[0]
        self.hold(slow)
        first.terminate()
        wait_until(lambda: self.replay()[0][slow] == {"ash", "birch"}, "both run it", 20)

    def test_a_machine_can_go_once_its_items_run_elsewhere(self):
        ash, birch = self.start_agents("ash", "birch")
        self.share(ash)
        self.share(birch)
        self.await_shared("ash", "birch")
        hold = self.hold(self.items_of("ash")[0])

        refused = ash.ctl("maintenance", "on", "--wait", "4s")
        self.assertEqual(refused.returncode, 1, refused)
        self.assertIn("the work items of work have not moved yet", refused.stderr)
        hold.unlink()
        self.assertIn("ash can go", ash.ctl("maintenance", "on").stdout)
        self.assertEqual(self.items_of("ash"), [])
        self.await_shared("birch")

        # The last machine keeps the items, and the one that may be gone gets none back.
        last = birch.ctl("maintenance", "on").stdout
        self.assertIn("No other machine serves work now", last)
        self.assertIn("birch can go", last)
        self.assertEqual(self.items_of("birch"), sorted(self.items))
        ash.ctl("maintenance", "off")
        self.await_shared("ash")
        self.expect_no_overlap()

    def test_restarts_on_a_machine_in_maintenance_disturb_no_item(self):
        ash, birch = self.start_agents("ash", "birch")
        self.share(ash)
        runner = self.share(birch)
        self.await_shared("ash", "birch")
        self.assertIn("birch can go", birch.ctl("maintenance", "on").stdout)
        self.await_shared("ash")
        before = self.journal.read_text()

        runner.terminate()
        runner.wait(30)
        self.share(birch)
        wait_until(lambda: "birch" in ash.states("work"), "it is back")
        time.sleep(1)
        birch.stop_agent(signal.SIGUSR1)
        self.start_again(birch)
        time.sleep(3)
        self.assertEqual(self.journal.read_text(), before)
        birch.ctl("maintenance", "off")
        self.await_shared("ash", "birch")

    def test_an_agent_that_leaves_hands_off_the_items_first(self):
        ash, birch = self.start_agents("ash", "birch")
        self.share(ash)
        self.share(birch)
        self.await_shared("ash", "birch")
        birch.stop_agent()
        self.await_shared("ash")
        ash.stop_agent()
        wait_until(lambda: not self.items_of("ash"), "a machine that has left runs no item")
        self.start_again(ash)
        self.start_again(birch)
        self.await_shared("ash", "birch")
        self.expect_no_overlap()

    def test_an_agent_that_leaves_waits_for_a_slow_item(self):
        ash, birch = self.start_agents("ash", "birch")
        self.share(ash)
        self.share(birch)
        self.await_shared("ash", "birch")
        slow = self.items_of("birch")[0]
        hold = self.hold(slow)
        birch.agent.terminate()
        self.await_shared("ash", but=[slow])
        time.sleep(7)  # Other handoffs get 6 s.
        hold.unlink()
        self.assertEqual(birch.agent.wait(10), 0)
        self.await_shared("ash")
        self.expect_no_overlap()

    def test_with_a_hold_the_items_wait_for_a_restart(self):
        ash, birch = self.start_agents("ash", "birch")
        self.share(ash, "--hold", "1m")
        runner = self.share(birch, "--hold", "1m")
        self.await_shared("ash", "birch")
        kept, before = self.items_of("ash"), len(self.journal.read_text())
        runner.terminate()
        runner.wait(30)
        self.share(birch, "--hold", "1m")
        self.await_shared("ash", "birch")
        self.assertEqual(self.items_of("ash"), kept)
        self.assertNotIn("ash", self.journal.read_text()[before:])


class Stops(WorkItemsCase):
    def start_stubborn_item(self, *options):
        """Returns memberctl and the item's grandchild."""
        (self.ash,) = self.start_agents("ash")
        self.write_items(1)
        runner = self.share(self.ash, *options, script=STUBBORN)
        return runner, int(wait_until(self.journal.read_text, "the item runs"))

    def test_a_kill_at_the_stop_timeout_is_reported(self):
        runner, grandchild = self.start_stubborn_item("--stop-timeout", "2s")
        began = time.monotonic()
        runner.terminate()
        self.assertEqual(runner.wait(20), -signal.SIGTERM)
        self.assertGreaterEqual(time.monotonic() - began, 2)
        self.assertFalse(is_running(grandchild))
        self.assertIn("camera-0: the command has not stopped within 2 s, so it is killed", self.said(self.ash))

    def test_a_stop_that_overtakes_the_report_of_a_start_waits_for_the_whole_item(self):
        (ash,) = self.start_agents("ash")
        self.write_items(1)
        script = '[ "$1" = camera-0 ] && echo $PPID >"$3.job" && exec sleep 9999; ' + STUBBORN
        (pid_file := self.root / "journal.job").touch()
        runner = self.share(ash, "--stop-timeout", "2s", script=script)
        watchdog = parent_of(int(wait_until(pid_file.read_text, "the first item runs")))
        freeze(watchdog)
        self.write_items(2)
        wait_until(lambda: "runs 2 of 2" in self.said(ash), "memberctl wants the second item")
        time.sleep(0.5)  # memberctl asks the watchdog right after that sentence.
        freeze(runner.pid)
        os.kill(watchdog, signal.SIGCONT)
        wait_until(self.journal.read_text, "the second item runs")
        runner.terminate()
        runner.send_signal(signal.SIGCONT)
        self.assertEqual(runner.wait(20), -signal.SIGTERM)
        self.assertIn("camera-1: the command has not stopped within 2 s, so it is killed", self.said(ash))

    def test_no_process_outlives_a_killed_memberctl(self):
        runner, grandchild = self.start_stubborn_item()
        runner.kill()
        try:
            wait_until(lambda: not is_running(grandchild), "the grandchild is killed", 10)
        except AssertionError:
            os.kill(grandchild, signal.SIGKILL)
            raise


class Orphans(WorkItemsCase):
    def start_wrapped_item(self, *options):
        """Returns memberctl and the item's shell."""
        (self.ash,) = self.start_agents("ash")
        self.write_items(1)
        runner = self.share(self.ash, *options, script=WRAPPED)
        self.await_shared("ash")
        return runner, int((self.root / "journal.shell.camera-0").read_text())

    def act_as_systemd(self):
        name = pathlib.Path("/proc/self/comm")  # memberctl knows systemd by the sender's name.
        self.addCleanup(name.write_text, name.read_text().strip())
        name.write_text("systemd")

    def expect_a_restart_after_the_stop(self):
        wait_until(lambda: self.journal.read_text().count("begin") == 2, "the item runs again")
        self.assertEqual(self.journal.read_text().split()[::3], ["begin", "end", "begin"])

    def test_a_signal_to_all_processes_lets_each_item_end_before_it_moves(self):
        ash, birch = self.start_agents("ash", "birch")
        runner = self.share(ash, script=WRAPPED)
        self.share(birch, script=WRAPPED)
        self.await_shared("ash", "birch")
        terminate_all(runner.pid)
        self.assertEqual(runner.wait(20), -signal.SIGTERM)
        self.assertEqual(self.items_of("ash"), [])
        self.await_shared("birch")
        self.expect_no_overlap()

    def test_a_stop_by_systemd_does_not_signal_the_cleanup_of_an_orphan(self):
        (ash,) = self.start_agents("ash")
        self.write_items(1)
        cleanup = 'trap - TERM; sleep 1 && echo clean >>"$3"; exit'
        runner = self.share(ash, script=f"""(trap '{cleanup}' TERM; sleep 9999 & echo begin >>"$3"; wait); true""")
        wait_until(self.journal.read_text, "the item runs")
        self.act_as_systemd()
        terminate_all(runner.pid)
        self.assertEqual(runner.wait(20), -signal.SIGTERM)
        self.assertEqual(self.journal.read_text().split(), ["begin", "clean"])

    def test_an_item_that_starts_after_the_signals_of_systemd_is_stopped_whole(self):
        runner, shell = self.start_wrapped_item()
        watchdog = parent_of(parent_of(shell))
        freeze(watchdog)
        self.write_items(2)
        wait_until(lambda: "runs 2 of 2" in self.said(self.ash), "memberctl wants the second item")
        time.sleep(0.5)  # memberctl asks the watchdog right after that sentence.
        freeze(runner.pid)
        self.act_as_systemd()
        terminate_all(runner.pid)
        os.kill(watchdog, signal.SIGCONT)
        wait_until(lambda: "begin camera-1" in self.journal.read_text(), "the second item runs")
        runner.send_signal(signal.SIGCONT)
        self.assertEqual(runner.wait(20), -signal.SIGTERM)
        self.assertIn("end camera-1", self.journal.read_text())

    def test_a_further_signal_does_not_cancel_the_stop_signal_of_systemd(self):
        """A unit with KillMode=mixed and SendSIGHUP=yes."""
        (ash,) = self.start_agents("ash")
        self.write_items(1)
        runner = self.share(ash, script="trap '' HUP" + WORKER)
        self.await_shared("ash")
        self.act_as_systemd()
        runner.terminate()
        time.sleep(0.1)  # Of two signals that wait, a process gets SIGHUP first.
        runner.send_signal(signal.SIGHUP)
        self.assertEqual(runner.wait(20), -signal.SIGTERM)
        self.assertEqual(self.items_of("ash"), [])

    def test_an_item_that_is_stopping_gets_no_second_signal_from_the_stop_of_memberctl(self):
        (ash,) = self.start_agents("ash")
        self.write_items(2)
        cleanup = 'trap - TERM; echo stop $1 >>"$3"; sleep 3; echo clean $1 >>"$3"; exit'
        runner = self.share(ash, script=f"""trap '{cleanup}' TERM; echo begin $1 >>"$3"; sleep 9999 & wait""")
        wait_until(lambda: self.journal.read_text().count("begin") == 2, "both items run")
        self.write_items(1)
        wait_until(lambda: "stop camera-1" in self.journal.read_text(), "the dropped item stops")
        runner.terminate()
        self.assertEqual(runner.wait(20), -signal.SIGTERM)
        self.assertEqual(self.journal.read_text().count("clean"), 2)

    def test_a_frozen_job_does_not_prevent_the_stop(self):
        runner, shell = self.start_wrapped_item("--stop-timeout", "1s")
        freeze(parent_of(shell))
        runner.terminate()
        self.assertEqual(runner.wait(20), -signal.SIGTERM)

    def test_a_forwarded_signal_that_ends_the_shell_stops_its_worker(self):
        runner, _ = self.start_wrapped_item()
        runner.send_signal(signal.SIGUSR1)
        self.expect_a_restart_after_the_stop()

    def test_a_signal_for_an_item_that_is_starting_is_delivered(self):
        runner, shell = self.start_wrapped_item()
        watchdog = parent_of(parent_of(shell))
        freeze(watchdog)
        self.write_items(2)
        wait_until(lambda: "runs 2 of 2" in self.said(self.ash), "memberctl wants the second item")
        runner.send_signal(signal.SIGUSR1)
        status = pathlib.Path(f"/proc/{runner.pid}/status")
        wait_until(lambda: "ShdPnd:\t" + "0" * 16 in status.read_text(), "memberctl has taken the signal")
        os.kill(watchdog, signal.SIGCONT)
        killed = f"camera-1: the command was killed by signal {signal.SIGUSR1:d}"
        wait_until(lambda: killed in self.said(self.ash), "the second item has got it too")

    def test_a_crash_of_the_shell_stops_its_worker(self):
        _, shell = self.start_wrapped_item()
        os.kill(shell, signal.SIGKILL)
        self.expect_a_restart_after_the_stop()

    def test_a_killed_job_leaves_no_process(self):
        runner, shell = self.start_wrapped_item()
        processes = descendants_of(runner.pid)
        os.kill(parent_of(shell), signal.SIGKILL)
        self.assertEqual(runner.wait(20), 125)
        self.assertEqual([*filter(is_running, processes)], [])
        self.assertIn("its helper process was killed", self.said(self.ash))


class Faults(WorkItemsCase):
    def test_items_in_a_crash_loop_are_a_fault_that_only_their_machine_names(self):
        ash, birch = self.start_agents("ash", "birch")
        (broken := self.root / "journal.broken").touch()
        self.share(ash, script='case $1 in camera-[37]) [ -e "$3.broken" ] && exit 3;; esac' + WORKER)
        for node in ash, birch:
            self.await_fault(node, "its work items keep failing on ash: 2 of the 24 there")
        self.assertIn("keep failing (exit code 3): camera-3, camera-7", ash.ctl("why", "work").stdout)
        self.assertEqual(ash.ask("why", "work")["failing_items"][0]["names"], "camera-3, camera-7")
        self.assertNotIn("camera-3", birch.ctl("why", "work").stdout + birch.ctl("members", "--json").stdout)
        broken.unlink()
        wait_until(lambda: "keep failing" not in birch.ctl().stdout, "the fault ends", 60)

    def test_a_machine_that_can_run_no_item_is_a_fault(self):
        ash, birch = self.start_agents("ash", "birch")
        self.share(ash)
        self.share(birch, script="exit 1")
        self.await_fault(ash, "its work items all keep failing on birch")
        self.await_shared("ash")
        self.assertIn("camera-", birch.ctl("why", "work").stdout)

    def test_a_failing_check_moves_the_items(self):
        ash, birch = self.start_agents("ash", "birch")
        (well := self.root / "well").touch()
        self.share(ash)
        self.share(birch, "--check", f"test -e {well}")
        self.await_shared("ash", "birch")
        well.unlink()
        self.await_shared("ash")
        well.touch()
        self.await_shared("ash", "birch")
        self.expect_no_overlap()


class Deploy(WorkItemsCase):
    def test_with_a_lock_no_item_runs_twice_although_it_may_overlap(self):
        self.write_items(12)
        etcd = FakeEtcd(*free_ports(1))
        self.stack.callback(etcd.close)
        ash, birch = self.start_agents("ash", "birch")

        def share(node):
            lock = node.ctl_command("lock", "--store", etcd.address, "item-{}", "--")
            return self.share(node, "--may-overlap", wrapper=lock)

        first = share(ash)
        self.await_shared("ash")
        share(birch)
        self.await_shared("ash", "birch")
        first.terminate()
        self.await_shared("birch")
        self.assertEqual(first.wait(30), -signal.SIGTERM)
        self.expect_no_overlap()
        self.assertNotIn("killed", self.said(ash))

    def test_the_last_machine_runs_all_items_after_orderly_shutdowns(self):
        nodes = self.start_agents("ash", "birch", "cedar")
        runners = [self.share(node) for node in nodes]
        self.await_shared("ash", "birch", "cedar")
        for node, runner, number in zip(nodes, runners, (signal.SIGTERM, signal.SIGUSR1)):
            runner.terminate()
            runner.wait(30)
            node.stop_agent(number)
        self.await_shared("cedar")
        self.expect_no_overlap()

    def test_a_rolling_deploy_of_1000_items_has_no_overlap(self):
        self.write_items(1000)
        nodes = self.start_agents("ash", "birch", "cedar")
        names = [node.name for node in nodes]
        runners = [self.share(node) for node in nodes]
        self.await_shared(*names, limit_s=90)
        for node, runner in zip(nodes, runners):
            began = time.monotonic()
            runner.terminate()
            self.assertEqual(runner.wait(90), -signal.SIGTERM)
            self.share(node)  # while its items are still on their way to the others
            wait_until(lambda name=node.name: len(self.items_of(name)) > 200, "it has its share", 90, 0.2)
            self.await_shared(*names, limit_s=90)
            print(f"{node.name}: {time.monotonic() - began:.1f} s")
        self.expect_no_overlap()


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1] + sys.argv[3:])
