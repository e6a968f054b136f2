"""No worker outlives its stop: each kind of command, below each kind of wrapper, with each way to stop it.

    stops_test.py PROGRAMS [CLASS or TEST]...

The class Systemd boots a machine, and needs root, systemd-container, libpam-systemd and etcd.
"""

import concurrent.futures
import fcntl
import itertools
import os
import pathlib
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import unittest
import unittest.mock

from tests.support.agents import free_ports
from tests.support.etcd import FakeEtcd
from tests.support.machines import Machines, enter_own_world, form_cluster
from tests.support.waits import wait_until
from tests.support.work_items import WorkItemsCase, descendants_of

PROGRAMS = pathlib.Path(sys.argv[1]).resolve()
WorkItemsCase.memberd, WorkItemsCase.memberctl = str(PROGRAMS / "memberd"), str(PROGRAMS / "memberctl")

# It locks its journal while it lives. It doesn't fork, because systemd would signal a process that its cleanup starts.
WORKER = """import fcntl, signal, sys
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
journal = open(sys.argv[1], "a", buffering=1)
fcntl.flock(journal, fcntl.LOCK_SH)
journal.write("begin:" + ("outside" if ".scope" in open("/proc/self/cgroup").read() else "inside") + "\\n")
signal.sigtimedwait([signal.SIGTERM], 120)
if sys.argv[2] == "stubborn":
    signal.sigtimedwait([], 120)
journal.write("again\\n" if signal.sigtimedwait([signal.SIGTERM], 0.7) else "clean\\n")
"""
# Scripts for `sh -c`.
WRAPPERS = {
    "none": "exec {worker}",
    "shell": "{worker}; true",
    "two shells": "({worker}; true); true",
    "process group": "perl -e 'setpgrp; system @ARGV' {worker}; true",
    "session": "exec setsid --fork --wait {worker}",
    "daemon": "setsid --fork {worker}; exec sleep 120",
}
# These workers leave the unit's cgroup, so the signals of systemd miss them.
LEAVING_WRAPPERS = {
    "su": "exec su nobody -s /bin/sh -c 'exec {worker}'",
    "su in a shell": "su nobody -s /bin/sh -c 'exec {worker}'; true",
    "scope": "exec systemd-run --scope --quiet {worker}",
    "inside and scope": "{worker} & systemd-run --scope --quiet {worker}; true",
}
KINDS = {
    "plain": "run --service {name}",
    "holder": "run --service {name} --active 1",
    "lock": "lock {name}",
    "item": "run --service {name} --each {items}",
}
# Each runs {script} until a timeout. --fence and --prefer-command share their code, but a fence has 60 s.
TIMED_KINDS = {
    "check": "run --service {name} --every 3s --check {script} -- sleep 120",
    "preference": "run --service {name} --active 1 --prefer-command {script} -- sleep 120",
    "watch": "watch --service {name} --limit 3s -- sh -c {script}",
}


class Trial:
    """One cell of the table. `case` says how memberctl is started and signalled."""

    numbers = itertools.count()

    def __init__(self, case, wrapper, manner="willing"):
        self.case, self.name, self.count = case, f"trial-{next(self.numbers)}", wrapper.count("{worker}")
        self.journal = case.folder / self.name
        self.journal.touch()
        self.journal.chmod(0o666)
        worker = f"{case.python} -IS {case.seen_folder}/worker {case.seen_folder}/{self.name} {manner}"
        self.script = wrapper.format(worker=worker)

    def start(self, words, *properties):
        items, script = self.case.seen_folder / "items", shlex.quote(self.script)
        self.case.start(self.name, shlex.split(words.format(name=self.name, items=items, script=script)), *properties)
        wait_until(lambda: len(self.words()) >= self.count, lambda: self.case.said(self.name), 90, 0.1)

    def start_command(self, kind, *properties):
        self.start(kind + " -- sh -c {script} {{}}", *properties)

    def words(self):
        return self.journal.read_text().split()

    def has_ended(self):
        with self.journal.open() as journal:
            try:
                fcntl.flock(journal, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                return False
        return True

    def expect_end(self, *last_words):
        self.case.assertTrue(self.has_ended(), "the worker has ended")
        self.case.assertEqual(self.words()[self.count :], [*last_words] * self.count, self.case.said(self.name))


class Table:
    wrappers = WRAPPERS

    @classmethod
    def write_files(cls, folder):
        (folder / "worker").write_text(WORKER)
        (folder / "items").write_text("item\n")

    def for_each(self, kinds, run, manner="willing", wrappers=None):
        with concurrent.futures.ThreadPoolExecutor(12) as pool:
            results = {
                (kind, wrapper): pool.submit(run, Trial(self, script, manner), words)
                for kind, words in kinds.items()
                for wrapper, script in (wrappers or self.wrappers).items()
            }
        for cell, result in results.items():
            with self.subTest(cell):
                result.result()

    def test_at_sigterm_the_worker_gets_one_signal_and_memberctl_waits_for_it(self):
        def run(trial, kind):
            trial.start_command(kind)
            self.send(trial.name, signal.SIGTERM)
            self.await_exit(trial.name)
            trial.expect_end("clean")

        self.for_each(KINDS, run)

    def test_at_the_stop_timeout_the_worker_is_killed(self):
        def run(trial, kind):
            trial.start_command(kind + " --stop-timeout 1s")
            began = time.monotonic()
            self.send(trial.name, signal.SIGTERM)
            self.await_exit(trial.name)
            self.assertGreaterEqual(time.monotonic() - began, 1)
            trial.expect_end()

        self.for_each(KINDS, run, "stubborn")

    def test_the_worker_ends_with_a_killed_memberctl(self):
        def run(trial, kind):
            trial.start_command(kind)
            self.send(trial.name, signal.SIGKILL)
            wait_until(trial.has_ended, "the worker has ended")

        self.for_each(KINDS, run)

    def test_an_exclusive_worker_ends_with_the_killed_process_group_of_memberctl(self):
        def run(trial, kind):
            trial.start_command(kind)
            self.send(trial.name, signal.SIGKILL, to_group=True)
            wait_until(trial.has_ended, "the worker has ended")

        self.for_each({kind: words for kind, words in KINDS.items() if kind != "plain"}, run, "stubborn")

    def test_a_daemon_of_a_holders_hook_or_check_stops_with_the_command(self):
        def run(trial, kind):
            trial.script = f"mkdir {self.seen_folder}/{trial.name}.once || exit 0; {trial.script}"
            trial.start(kind)
            self.send(trial.name, signal.SIGTERM)
            self.await_exit(trial.name)
            trial.expect_end("clean")

        holder = KINDS["holder"]
        kinds = {
            "hook": holder + " --standby hot --on-standby true --on-active {script} -- sleep 120",
            "check": holder + " --check {script} -- sleep 120",
        }
        self.for_each(kinds, run, wrappers={"daemon": "setsid --fork {worker}"})

    def test_a_command_with_a_timeout_ends_with_its_worker(self):
        def run(trial, kind):
            trial.script = f"[ -s {self.seen_folder}/{trial.name} ] && exit; {trial.script}"  # Later runs start none.
            trial.start(kind)
            wait_until(trial.has_ended, "the worker has ended")
            self.send(trial.name, signal.SIGTERM)
            self.await_exit(trial.name)

        self.for_each(TIMED_KINDS, run, "stubborn")


class LocalCase(WorkItemsCase):
    python = sys.executable

    def setUp(self):
        super().setUp()
        self.folder = self.seen_folder = self.root
        Table.write_files(self.folder)
        self.etcd = FakeEtcd(*free_ports(1))
        self.stack.callback(self.etcd.close)
        (self.ash,) = self.start_agents("ash")
        self.processes = {}

    def start(self, name, words):
        self.etcd.put(f"memberd/failover/{name}/count", "1")
        self.etcd.put(f"memberd/failover/{name}/slot/000", "free x")
        with open(self.folder / f"{name}.log", "w", encoding="utf-8") as log:
            process = self.processes[name] = subprocess.Popen(
                self.ash.ctl_command(*words),
                env=os.environ | {"MEMBERD_STORE": self.etcd.address},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
        self.stack.callback(process.wait)
        self.stack.callback(process.kill)

    def said(self, name):
        return (self.folder / f"{name}.log").read_text()

    def send(self, name, number, to_group=False):
        (os.killpg if to_group else os.kill)(self.processes[name].pid, number)

    def await_exit(self, name):
        self.processes[name].wait(25)


class Signals(Table, LocalCase):
    pass


class Systemd(Table, unittest.TestCase):
    python, seen_folder = "/usr/bin/python3", pathlib.Path("/srv")
    wrappers = {name: WRAPPERS[name] for name in ("none", "shell", "daemon")} | LEAVING_WRAPPERS

    @classmethod
    def setUpClass(cls):
        (cls.ash,) = cls.enterClassContext(Machines(PROGRAMS, ["ash"]))
        form_cluster(cls.ash)
        cls.ash.must("memberctl", "setup", "--store")
        cls.folder = cls.ash.root / "srv"
        cls.write_files(cls.folder)
        cls.ash.must("loginctl", "enable-linger", "nobody")  # The first login of a user takes seconds.

    def start(self, name, words, kill_mode="process", *around):
        """With KillMode=process, systemd doesn't end what memberctl leaves behind."""
        unit = f"--unit={name}", f"-pKillMode={kill_mode}", "-pTimeoutStopSec=25"
        self.ash.must("systemd-run", *unit, *around, "memberctl", *words)

    def said(self, name):
        return self.ash.log(name)

    def main_pid(self, name):
        return int(self.ash.must("systemctl", "show", "--value", "--property=MainPID", name))

    def send(self, name, number, to_group=False):
        self.assertGreater(pid := self.main_pid(name), 1)
        self.ash.must("kill", "-s", int(number), "--", -pid if to_group else pid)

    def await_exit(self, name):
        wait_until(lambda: self.main_pid(name) == 0, "memberctl has ended", 25, 0.3)

    def expect_clean_stops(self, kinds, *properties, wrappers=None):
        def run(trial, kind):
            trial.start_command(kind, *properties)
            self.ash.must("systemctl", "stop", trial.name)
            trial.expect_end("clean")
            has_left = "su nobody" in trial.script or "--scope" in trial.script
            self.assertEqual("begin:outside" in trial.words(), has_left)

        self.for_each(kinds, run, wrappers=wrappers)

    def test_a_signal_to_the_whole_unit_reaches_the_worker_once(self):
        self.expect_clean_stops(KINDS, "control-group")

    def test_a_signal_to_the_main_process_reaches_the_worker_once(self):
        self.expect_clean_stops(KINDS, "mixed")

    def test_a_worker_outside_the_cgroup_namespace_gets_the_signal(self):
        scope = {"scope": LEAVING_WRAPPERS["scope"]}
        self.expect_clean_stops({"plain": KINDS["plain"]}, "control-group", "unshare", "--cgroup", wrappers=scope)


class Plain(LocalCase):
    def test_a_command_that_ends_by_itself_keeps_its_leftovers(self):
        trial = Trial(self, "{worker} & echo $! >" + f"{self.folder}/pid")
        trial.start_command(KINDS["plain"])
        self.await_exit(trial.name)
        time.sleep(1)
        self.assertFalse(trial.has_ended())
        os.kill(int((self.folder / "pid").read_text()), signal.SIGKILL)

    def test_a_kill_at_the_stop_timeout_is_reported(self):
        trial = Trial(self, WRAPPERS["shell"], "stubborn")
        trial.start_command(KINDS["plain"] + " --stop-timeout 1s")
        self.send(trial.name, signal.SIGTERM)
        self.await_exit(trial.name)
        self.assertIn("the command has not stopped within 1 s, so it is killed", self.said(trial.name))

    def test_a_stop_needs_no_quota_of_queued_signals(self):
        trial = Trial(self, "prlimit --pid $PPID --sigpending=0 && " + WRAPPERS["none"])
        trial.start_command(KINDS["plain"])
        self.send(trial.name, signal.SIGTERM)
        self.await_exit(trial.name)
        trial.expect_end("clean")

    def test_a_command_reads_its_terminal_and_ctrl_c_stops_its_worker(self):
        trial = Trial(self, 'read -r word </dev/tty; [ "$word" = go ] && setsid --fork --wait {worker}')
        ours, its = os.openpty()
        self.stack.callback(os.close, ours)
        run = self.ash.ctl_command("run", "--service", "work", "--", "env", "--default-signal", "sh", "-c")
        process = subprocess.Popen(["setsid", "--ctty", *run, trial.script], stdin=its, stderr=subprocess.DEVNULL)
        self.stack.callback(process.kill)
        os.close(its)
        os.write(ours, b"go\n")
        wait_until(trial.words, "the worker runs")
        os.write(ours, b"\x03")
        self.assertEqual(process.wait(25), -signal.SIGINT)
        self.assertEqual((trial.has_ended(), trial.words()[1:]), (True, ["clean"]))


class JobProgram(WorkItemsCase):
    def setUp(self):
        super().setUp()
        self.bin = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir=PROGRAMS.parent)))
        os.link(self.memberctl, self.bin / "memberctl")
        self.memberctl, self.job = str(self.bin / "memberctl"), self.bin / "memberctl-job"
        (self.ash,) = self.start_agents("ash")
        self.write_items(1)

    def install_other_program(self):
        os.replace(shutil.copy("/bin/false", self.bin / "draft"), self.job)

    def expect_jobs(self, runner, programs):
        self.await_shared("ash")
        folders = [pathlib.Path(f"/proc/{pid}") for pid in descendants_of(runner.pid)]
        jobs = [folder for folder in folders if (folder / "comm").read_text() == "memberctl-job\n"]
        self.assertEqual([(job / "exe").readlink().name for job in jobs], programs)
        runner.terminate()
        self.assertEqual(runner.wait(20), -signal.SIGTERM)
        self.assertEqual(self.items_of("ash"), [])

    def test_a_running_memberctl_keeps_its_program_after_an_upgrade(self):
        shutil.copy(PROGRAMS / "memberctl-job", self.job)
        runner = self.share(self.ash)
        self.await_shared("ash")
        self.install_other_program()
        self.write_items(2)
        self.expect_jobs(runner, ["memberctl-job (deleted)"] * 2)

    def test_memberctl_does_without_a_missing_program(self):
        self.expect_jobs(self.share(self.ash), ["memberctl"])

    def test_memberctl_does_without_a_program_that_refuses_its_request(self):
        self.install_other_program()
        self.expect_jobs(self.share(self.ash), ["memberctl"])


class Size(WorkItemsCase):
    """For optimised programs."""

    def test_1000_items_cost_at_most_130_mib_besides_their_commands(self):
        def read(pid, file):
            return pathlib.Path(f"/proc/{pid}/{file}").read_text()

        def kib(pid, file, field):
            return int(read(pid, file).partition(f"\n{field}:")[2].split()[0])

        (ash,) = self.start_agents("ash")
        self.file.write_text("".join(f"{1000 + number}\n" for number in range(1000)))
        # Each job has a copy of the environment, which is small in a service.
        with unittest.mock.patch.dict(os.environ, {"PATH": os.environ["PATH"]}, clear=True):
            runner = ash.run_under_agent("--service", "work", "--each", self.file, "--", "sleep", "{}")

        def commands():
            return {pid for pid in descendants_of(runner.pid) if read(pid, "comm") == "sleep\n"}

        wait_until(lambda: len(commands()) == 1000, "all items run", 300, 1)
        own = {runner.pid, *descendants_of(runner.pid)} - commands()
        kernel_stack_kib = 16
        mib = (
            sum(kib(pid, "smaps_rollup", "Pss") + kib(pid, "status", "VmPTE") + kernel_stack_kib for pid in own) / 1024
        )
        cpu_s = sum(int(read(pid, "schedstat").split()[0]) for pid in own) / 1e9
        print(f"{len(own)} processes: {mib:.0f} MiB, and {cpu_s:.2f} s of CPU time")
        runner.terminate()
        runner.wait(60)
        self.assertLessEqual(mib, 130)


if __name__ == "__main__":
    if any(name.startswith("Systemd") for name in sys.argv[2:] or ["Systemd"]):
        enter_own_world()
    unittest.main(argv=[sys.argv[0], *sys.argv[2:]], verbosity=2)
