"""`memberctl run` and `lock`, as users see them.

run_test.py MEMBERCTL                        with a fake agent
run_test.py MEMBERCTL --fake LEASE_HOLDER    what runs only once, with a fake store
run_test.py MEMBERCTL --etcd LEASE_HOLDER    the same with a real one, for the Debian packages etcd-server,
                                             etcd-client and openssl
run_test.py MEMBERCTL --logins [--costly]    60 commands log in to a real one, about once each
"""

import os
import signal
import socket
import subprocess
import sys
import time

from tests.support.etcd import FakeEtcd
from tests.support.ports import free_port
from tests.support.run_case import GRANDCHILD, LIMIT_S, MEMBERCTL, Case, FakeAgent, StoreCase, run_tests, wait_until
from tests.support.safety import expect_safe


def only_with(option):
    """The test doesn't exist in a run with the other store. A skip would say that the machine lacks something."""
    return lambda test: test if option in sys.argv else None


TAKES_LONG = only_with("--etcd")
NEEDS_FAKE = only_with("--fake")


def expect_rising(*tokens):
    expect_safe(list(tokens) == sorted(set(tokens)), f"each holder has a higher fencing token: {tokens}")


class Run(Case):
    def test_ends_like_its_command(self):
        self.assertEqual(
            self.run_to_end("run", "--service", "web", "--", "sh", "-c", "echo out; exit 7")[:2], (7, "out\n")
        )
        self.assertEqual(
            self.run_to_end("run", "--service", "web", "--", "sh", "-c", "kill -KILL $$")[0], -signal.SIGKILL
        )

    def test_the_command_gets_what_the_shell_would_give_it(self):
        look = (
            "umask; pwd; ulimit -a; grep -E 'SigBlk|SigIgn' /proc/self/status; ls /proc/self/fd; "
            "env | grep -v MEMBERD | sort"
        )
        for given in (
            "umask 027; cd /; ulimit -n 99; LC_ALL=tr_TR.UTF-8",
            "trap '' PIPE HUP",
            "exec <&-",
            "exec 2>&-",
            "exec 7</dev/null",
        ):
            with self.subTest(given):
                seen = [
                    subprocess.run(
                        ["sh", "-c", f'{given}; exec "$@"', "sh", *wrapper, "sh", "-c", look],
                        stdout=subprocess.PIPE,
                        text=True,
                        timeout=LIMIT_S,
                        check=True,
                    ).stdout
                    for wrapper in ([], [MEMBERCTL, "--runtime-dir", self.folder, "run", "--service", "web", "--"])
                ]
                self.assertEqual(*seen)

    def test_says_that_a_command_may_have_gone_to_the_background(self):
        self.assertIn(
            "let it stay in the foreground",
            self.run_to_end("run", "--service", "web", "--", "sh", "-c", "sleep 1 &")[2],
        )

    def test_notices_the_end_of_its_command_though_it_was_started_with_sigchld_ignored(self):
        process = self.start(
            "run", "--service", "web", "--", "sh", "-c", "exit 7", program=("env", "--ignore-signal=CHLD", MEMBERCTL)
        )
        self.assertEqual(process.wait(LIMIT_S), 7)

    def test_has_exit_codes_of_its_own(self):
        self.assertEqual(self.run_to_end("run", "--service", "web", "--", "/nonexistent")[0], 127)
        self.assertEqual(self.run_to_end("run", "--service", "web", "--", "/etc/passwd")[0], 126)
        self.assertEqual(self.run_to_end("run", "--service", "web")[0], 125)
        self.assertEqual(self.run_to_end("run", "--service", "web", "--active", "0", "--", "true")[0], 125)

    def test_refuses_a_password_that_others_could_see(self):
        code, _, error = self.run_to_end("lock", "web", "--store", "etcd://ash:secret@127.0.0.1", "--", "true")
        self.assertEqual(code, 125)
        self.assertIn("put it in a file", error)
        self.assertNotIn("secret", error)

    def test_passes_options_and_signals_to_the_command(self):
        process = self.start(
            "run",
            "--service",
            "web",
            "--",
            "sh",
            "-c",
            'trap "echo got; exit 5" USR1; echo "$0"; while :; do sleep 0.01; done',
            "--format",
        )
        self.assertEqual(process.stdout.readline(), "--format\n")
        process.send_signal(signal.SIGUSR1)
        self.assertEqual(process.stdout.readline(), "got\n")
        self.assertEqual(process.wait(LIMIT_S), 5)

    def test_registers_when_the_port_answers(self):
        agent, port = FakeAgent(self.folder), free_port()
        # As a container's client.
        self.start("run", "--service", f"web:{port}", "--tag", "a=b", "--hold", "10s", "--", "sleep", "60")
        time.sleep(0.2)
        self.assertEqual(agent.requests, [])
        with socket.socket() as server:
            server.bind(("127.0.0.1", port))
            server.listen()
            request = wait_until(lambda: agent.requests, "registered")[0]
        self.assertEqual(
            {key: request[key] for key in ("op", "service", "port", "tags", "hold", "state")},
            {"op": "serve", "service": "web", "port": port, "tags": {"a": "b"}, "hold": 10.0, "state": "ready"},
        )

    def test_a_port_that_another_program_had_before_does_not_count(self):
        agent = FakeAgent(self.folder)
        with socket.create_server(("127.0.0.1", 0)) as server:
            port = server.getsockname()[1]
            process = self.start("run", "--service", f"db:{port}", "--", "sleep", "60")
            self.assertRegex(
                process.stderr.readline(),
                rf"port {port} already belonged to \S+ \(process {os.getpid()}\) before the start",
            )
        self.assertEqual(agent.requests, [])

    def test_is_unhealthy_while_the_check_fails(self):
        agent, good = FakeAgent(self.folder), self.path("good")
        self.start("run", "--service", "web", "--check", f"test -e {good}", "--every", "100ms", "--", "sleep", "60")
        for state in ("ready", "unhealthy", "ready"):
            good.unlink() if state == "unhealthy" else good.touch()
            wait_until(lambda: agent.requests and agent.requests[-1]["state"] == state, state)

    def test_a_check_that_hangs_leaves_nothing_behind(self):
        """Not even what it has started in a session of its own."""
        agent, pids = FakeAgent(self.folder), self.path("pids")
        check = f"(setsid --wait sh -c 'echo $$ >> {pids}; exec sleep 60')"
        self.start("run", "--service", "web", "--check", check, "--every", "100ms", "--", "sleep", "60")
        wait_until(lambda: pids.exists() and len(pids.read_text().split()) > 1, "the first check is over")
        state = subprocess.run(
            ["ps", "-o", "state=", pids.read_text().split()[0]], stdout=subprocess.PIPE, text=True, check=False
        ).stdout
        self.assertIn(state.strip(), ("", "Z"))
        self.assertFalse(agent.requests)

    def test_drains_before_it_stops_if_asked(self):
        agent = FakeAgent(self.folder)
        process = self.start(
            "run", "--service", "web", "--check", "true", "--drain-before-stop", "2s", "--", "sleep", "60"
        )
        wait_until(lambda: agent.requests, "registered")
        begin = time.monotonic()
        process.terminate()
        wait_until(lambda: agent.requests[-1]["state"] == "draining", "draining")
        self.assertLess(time.monotonic() - begin, 2, "it drains before the wait, not after it")
        self.assertEqual(process.wait(LIMIT_S), -signal.SIGTERM)
        self.assertGreater(time.monotonic() - begin, 2)

    def test_never_waits_for_the_reader_of_its_messages(self):
        agent, full = FakeAgent(self.folder), os.pipe()
        os.set_blocking(full[1], False)
        with self.assertRaises(BlockingIOError):
            while True:
                os.write(full[1], b"x")
        os.set_blocking(full[1], True)
        process = subprocess.Popen(
            [MEMBERCTL, "--runtime-dir", self.folder, "run", "--service", "web", "--", "sleep", "60"], stderr=full[1]
        )
        self.started.append(process)
        wait_until(lambda: agent.requests, "registered")
        agent.stop()  # It says so.
        agent = FakeAgent(self.folder)
        wait_until(lambda: agent.requests, "registered again")
        process.terminate()
        self.assertEqual(process.wait(LIMIT_S), -signal.SIGTERM)

    def test_survives_the_agent_and_registers_again_with_its_number(self):
        agent = FakeAgent(self.folder)
        process = self.start("run", "--service", "web", "--", "sleep", "60")
        wait_until(lambda: agent.requests, "registered")
        agent.stop()
        agent = FakeAgent(self.folder)
        request = wait_until(lambda: agent.requests, "registered again")[0]
        self.assertEqual((request["op"], request["number"]), ("serve", 3))
        self.assertIsNone(process.poll())


class ManyCase(StoreCase):
    def start_many(self, service_count, standby_count):
        """Starts each service once, and then its standbys. Returns both."""
        names = [f"many-{number}" for number in range(service_count)]
        for name in names:
            self.free_slot(name)
        holders = [self.serve(name) for name in names]
        wait_until(lambda: all(log.exists() for _, log in holders), "all run")
        waiting = [self.serve(name) for name in names * standby_count]
        for process, _ in waiting:
            self.wait_for_standby(process)
        return holders, waiting

    def replace(self, holders, waiting):
        for process, _ in holders:
            process.terminate()
        wait_until(lambda: sum(log.exists() for _, log in waiting) == len(holders), "the next ones run")


class Logins(ManyCase):
    """With --costly, a benchmark for an idle machine: each login costs etcd 0.1 s of CPU time, as it does by
    default."""

    bcrypt_cost = 10 if "--costly" in sys.argv else ManyCase.bcrypt_cost

    def test_sixty_commands_get_in_before_and_after_a_new_start_of_the_store(self):
        # A starved holder rightly loses its lease, and then more than one successor runs.
        os.setpriority(os.PRIO_PROCESS, 0, -10)
        started_at = time.monotonic()
        holders, waiting = self.start_many(1, 59)
        print(f"60 commands got in within {time.monotonic() - started_at:.1f} s")
        time.sleep(1)  # etcd writes its state now and then. After a kill, it grants the latest logins again.
        self.etcd.stop()
        started_at = time.monotonic()
        self.etcd.start()
        wait_until(lambda: self.etcd.login_count >= 60, "all have logged in again")
        print(
            f"and again within {time.monotonic() - started_at:.1f} s after a new start, "
            f"with {self.etcd.login_count} logins"
        )
        self.assertLess(self.etcd.login_count, 80)
        self.replace(holders, waiting)


class Exclusive(ManyCase):
    @TAKES_LONG
    def test_only_one_holds_a_lock_and_the_next_follows_at_once(self):
        self.free_slot("report")
        script = (
            f'echo "in $MEMBERD_TOKEN $(date +%s%N)" >>{self.path("log")}; sleep 0.3; '
            f'echo "out $(date +%s%N)" >>{self.path("log")}'
        )
        for process in [self.lock("report", "sh", "-c", script) for _ in range(4)]:
            self.assertEqual(process.wait(LIMIT_S), 0)
        lines = [line.split() for line in self.path("log").read_text().splitlines()]
        expect_safe([line[0] for line in lines] == ["in", "out"] * 4, f"one holder at a time: {lines}")
        tokens = [int(line[1]) for line in lines if line[0] == "in"]
        expect_rising(*tokens)
        waits_ms = [(int(after[2]) - int(before[1])) / 1e6 for before, after in zip(lines[1::2], lines[2::2])]
        print("from the end of one to the start of the next, in ms:", waits_ms)

    def test_only_one_does_a_job_and_the_others_end_in_silence(self):
        self.free_slot("nightly")
        job = [
            "lock",
            "nightly",
            "--once",
            "10m",
            "--",
            "sh",
            "-c",
            f"echo done >>{self.path('log')}; sleep 0.5; exit 3",
        ]
        may_expire_at = time.monotonic() + 4  # A job whose lease has expired is rightly repeated.
        codes = sorted(process.wait(LIMIT_S) for process in [self.start(*job) for _ in range(4)])
        expect_safe(codes.count(3) <= 1 or time.monotonic() > may_expire_at, f"one candidate runs the job: {codes}")
        self.assertEqual(codes, [3, 125, 125, 125])
        self.assertEqual(self.run_to_end(*job), (125, "", ""))
        self.assertEqual(self.path("log").read_text(), "done\n")
        self.assertEqual([process.stderr.read() for process in self.started[:4]], [""] * 4)

    def test_the_next_one_takes_over_with_a_higher_token(self):
        self.free_slot("next")
        first, log = self.serve("next")
        tokens = [int(wait_until(lambda: log.exists() and log.read_text(), "it runs"))]
        for _ in range(2):
            following, log = self.serve("next")
            self.wait_for_standby(following)
            self.assertFalse(log.exists())
            first.terminate()
            tokens.append(int(wait_until(lambda: log.exists() and log.read_text(), "the next one runs")))
            first = following
        expect_rising(*tokens)

    def test_nobody_runs_with_another_number(self):
        self.free_slot("number")
        _, log = self.serve("number")
        wait_until(log.exists, "it runs")
        other, log = self.serve("number", count=2)
        self.assertIn("elsewhere it runs with --active 1", other.stderr.readline())
        self.assertFalse(log.exists())

    def test_a_new_start_of_the_store_stops_nothing(self):
        """Logins end with it."""
        for attempt in range(10):
            self.free_slot(f"restart-{attempt}")
            process, log = self.serve(f"restart-{attempt}")
            wait_until(log.exists, "it runs")
            stopped_at = time.monotonic()
            self.etcd.stop()
            self.etcd.start()
            if time.monotonic() <= stopped_at + 3:  # After a longer outage, the holder must stop.
                break
            process.kill()
        else:
            self.fail("the store never started within 3 s")
        count = self.etcd.count_changes()
        wait_until(lambda: self.etcd.count_changes() > count + 1, "the slot is renewed")
        self.assertIsNone(process.poll())
        self.assertEqual(len(log.read_text().splitlines()), 1)

    def test_without_a_store_it_is_killed_in_time_and_nobody_starts(self):
        self.free_slot("outage")
        beats = self.path("beats")
        self.start(
            "run",
            "--service",
            "outage",
            "--active",
            "1",
            "--",
            "sh",
            "-c",
            f'trap "" TERM; while :; do echo "$MEMBERD_TOKEN $(date +%s%N)" >>{beats}; sleep 0.02; done',
        )
        wait_until(beats.exists, "it runs")
        following, log = self.serve("outage")
        self.wait_for_standby(following)
        self.etcd.stop()
        stopped_at = time.time()
        wait_until(lambda: time.time() > stopped_at + 6, "others could take the slot if there were a store")
        token, last = beats.read_text().splitlines()[-1].split()
        self.assertTrue(3 < int(last) / 1e9 - stopped_at < 5, int(last) / 1e9 - stopped_at)
        self.assertFalse(log.exists())
        size = beats.stat().st_size
        self.etcd.start()
        wait_until(lambda: log.exists() or beats.stat().st_size > size, "it runs again")
        self.assertGreater(int((log if log.exists() else beats).read_text().splitlines()[-1].split()[0]), int(token))

    def test_ends_with_all_its_children_when_the_supervisor_is_killed(self):
        self.free_slot("kill")
        beat = self.path("beat")
        process = self.lock("kill", "sh", "-c", GRANDCHILD, beat)
        wait_until(beat.exists, "the grandchild runs")
        process.kill()
        wait_until(lambda: not self.changes(beat), "the grandchild has ended")

    def start_slow_end(self, name, *options, before="", after="echo the script goes on"):
        """A start script without `exec`. Its program needs half a second to end. Returns memberctl and the program's
        log."""
        self.free_slot(name)
        log = self.path(name)
        program = (
            f'trap "echo told >>{log}; sleep 0.5; echo clean >>{log}; exit" TERM; trap "echo interrupted >>{log}; '
            'exit" INT; '
            f"echo started >>{log}; while :; do sleep 0.01; done"
        )
        process = self.start("lock", name, *options, "--", "sh", "-c", f'{before} sh -c "$0"; {after}', program)
        wait_until(log.exists, "the program runs")
        return process, log

    def test_what_a_start_script_leaves_behind_ends_in_peace(self):
        process, log = self.start_slow_end("script")
        process.terminate()
        self.assertEqual(process.wait(LIMIT_S), -signal.SIGTERM)
        self.assertEqual(log.read_text().split(), ["started", "told", "clean"])

    def test_a_program_is_told_to_stop_as_it_wants(self):
        process, log = self.start_slow_end("signal", "--stop-signal", "INT", before="trap - INT; exec")
        process.terminate()
        process.wait(LIMIT_S)
        self.assertEqual(log.read_text().split(), ["started", "interrupted"])

    def test_a_program_that_needs_too_long_to_stop_is_killed(self):
        for name, before in (("late-script", ""), ("late-program", "trap '' TERM; exec")):
            process, log = self.start_slow_end(name, "--stop-timeout", "200ms", before=before)
            begin = time.monotonic()
            process.terminate()
            process.wait(LIMIT_S)
            self.assertGreater(time.monotonic() - begin, 0.15)
            self.assertNotIn("clean", log.read_text())

    @NEEDS_FAKE
    def test_says_why_the_store_refuses_its_writes(self):
        self.etcd = FakeEtcd(free_port())  # Its own store, so that only this test's logins count.
        self.addCleanup(self.etcd.close)
        self.free_slot("full")
        self.etcd.is_full = True
        process, _ = self.serve("full", "--store", self.etcd.address)
        self.assertIn("database space exceeded", process.stderr.readline())
        time.sleep(1)
        if process.poll() is not None:
            self.fail(f"it has ended with {process.returncode}: {process.stderr.read()}")
        self.assertEqual(self.etcd.login_count, 1, "another login would not help")

    @NEEDS_FAKE
    def test_needs_no_login_if_the_store_has_none(self):
        self.free_slot("open")
        self.etcd.has_login = False
        self.addCleanup(setattr, self.etcd, "has_login", True)
        self.assertEqual(self.lock("open", "true").wait(LIMIT_S), 0)

    @NEEDS_FAKE
    def test_says_what_the_gateway_of_the_store_lacks(self):
        self.addCleanup(setattr, self.etcd, "refusal", None)
        # As etcd 3.6 says it.
        for status, text, advice in (
            (404, "404 page not found\n", "enable-grpc-gateway"),
            (
                400,
                "CommonName of client sending a request against gateway will be ignored and not used as expected\n",
                "Common Name",
            ),
            (503, '{"error":"connection closed","message":"connection closed","code":14}', "clientAuth"),
            (429, '{"code":8,"message":"etcdserver: too many requests","details":[]}', "too many requests"),
        ):
            self.etcd.refusal = status, text
            self.assertIn(advice, self.run_to_end("leader", "web", "--timeout", "0.5")[2])

    @NEEDS_FAKE
    def test_all_get_in_again_though_logins_are_slow(self):
        """20 logins take 3 s. Holders must have theirs before that, and nobody may ask for many."""
        holders, waiting = self.start_many(5, 3)
        self.etcd.login_takes_s, self.etcd.login_count = 0.15, 0
        self.addCleanup(setattr, self.etcd, "login_takes_s", 0)
        self.etcd.stop()
        self.etcd.start()
        wait_until(lambda: self.etcd.login_count >= 20, "all have logged in")
        time.sleep(1)
        self.assertLess(self.etcd.login_count, 25)
        for process, log in holders:
            self.assertIsNone(process.poll())
            self.assertEqual(len(log.read_text().splitlines()), 1, "it was not stopped")
        self.replace(holders, waiting)

    def test_ends_with_its_terminal_unless_nohup_keeps_it(self):
        self.free_slot("terminal")
        for nohup in (["nohup"], []):
            ours, its = os.openpty()
            log = self.path(f"log-{len(nohup)}")
            command = [
                "setsid",
                "--ctty",
                *nohup,
                MEMBERCTL,
                "--runtime-dir",
                self.folder,
                "run",
                "--service",
                "terminal",
                "--active",
                "1",
                "--",
                "sh",
                "-c",
                f"echo >{log}; exec sleep 60",
            ]
            process = subprocess.Popen(command, stdin=its, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            self.started.append(process)
            os.close(its)
            wait_until(log.exists, "it runs")
            os.close(ours)
            if nohup:
                count = self.etcd.count_changes()
                wait_until(lambda: self.etcd.count_changes() > count + 1, "the slot is renewed")
                process.terminate()
            self.assertEqual(process.wait(LIMIT_S), -signal.SIGTERM)

    def test_a_deleted_slot_stops_the_command(self):
        self.free_slot("gone")
        process = self.lock("gone", "sleep", "60")
        wait_until(lambda: self.run_to_end("leader", "gone")[0] == 0, "held")
        self.etcd.delete("memberd/failover/gone/")
        self.assertEqual(process.wait(LIMIT_S), 125)

    @TAKES_LONG
    def test_moves_only_to_a_member_that_waits(self):
        self.free_slot("move")
        self.lock("move", "sleep", "60")
        wait_until(lambda: self.run_to_end("leader", "move")[0] == 0, "held")
        code, _, error = self.run_to_end("move", "move", "--to", "nobody")
        self.assertEqual(code, 1)
        self.assertIn("doesn't wait", error)

    def lease(self, name, **options):
        """Takes a lease in this process, as cluster.lease() does."""
        from memberd import Lease  # pylint: disable=import-outside-toplevel

        return Lease(name, self.folder, options.get("wait"), options.get("on_end"))

    @TAKES_LONG
    def test_a_lease_is_held_by_one_program_and_freed_at_once(self):
        self.free_slot("job")
        with self.lease("job") as first:
            self.assertTrue(first.is_held())
            with self.assertRaisesRegex(Exception, "lease was not acquired in time: .* has it"):
                self.lease("job", wait=1)
            self.assertTrue(first.is_held())
        self.assertFalse(first.is_held())
        with self.lease("job") as second:
            expect_rising(first.token, second.token)

    def test_a_lease_for_a_job_that_another_one_has_done_is_not_held(self):
        import memberd  # pylint: disable=import-outside-toplevel

        self.free_slot("nightly-lease")
        with memberd.Lease("nightly-lease", self.folder, 30, None, 600) as first:
            self.assertTrue(first.is_held())
        second = memberd.Lease("nightly-lease", self.folder, 30, None, 600)
        self.assertFalse(second.is_held())
        with self.assertRaises(memberd.JobDone), second:
            self.fail("the job runs again")

    def test_a_lease_ends_with_its_program(self):
        self.free_slot("program")
        script = (
            "import sys, time; from memberd import Lease; print(Lease(*sys.argv[1:], None, None).token, "
            "flush=True); time.sleep(99)"
        )
        program = subprocess.Popen(
            [sys.executable, "-c", script, "program", self.folder], stdout=subprocess.PIPE, text=True
        )
        self.started.append(program)
        token = int(program.stdout.readline())
        program.kill()
        with self.lease("program") as next_one:
            expect_rising(token, next_one.token)

    def test_a_program_is_told_when_it_loses_its_lease(self):
        self.free_slot("lost")
        reasons = []

        def on_end(reason):
            self.started.append(subprocess.Popen(["sleep", "60"]))
            reasons.append(reason)

        lease = self.lease("lost", on_end=on_end)
        self.etcd.delete("memberd/failover/lost/")
        wait_until(lambda: reasons, "on_end is called")
        self.assertFalse(lease.is_held())
        self.assertEqual(reasons, ["another candidate holds the lease"])
        self.started[-1].terminate()
        self.assertEqual(
            self.started[-1].wait(LIMIT_S), -signal.SIGTERM, "a program that on_end starts gets its signals"
        )
        lease.release()

    def test_a_standby_whose_hook_fails_lets_another_one_serve(self):
        self.free_slot("hot")
        active = self.path("active")
        hot = ["run", "--service", "hot", "--active", "1", "--standby", "hot", "--on-standby", "true", "--on-active"]
        bad = self.start(*hot, "false", "--", "sleep", "60")
        wait_until(lambda: "--on-active failed" in bad.stderr.readline(), "it fails")
        self.start(*hot, f"echo $MEMBERD_TOKEN >{active}", "--", "sleep", "60")
        wait_until(active.exists, "the other one is active")

    def start_holder(self, name):
        process = subprocess.Popen(
            [sys.argv[3], name, self.folder], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )
        self.started.append(process)
        return process

    def test_the_library_for_cpp_holds_leases_too(self):
        self.free_slot("cpp")
        first = self.start_holder("cpp")
        token = int(first.stdout.readline())
        second = self.start_holder("cpp")
        self.assertEqual(first.communicate("x", timeout=LIMIT_S)[0], "held\n")
        expect_rising(token, int(second.stdout.readline()))
        self.etcd.delete("memberd/failover/cpp/")
        self.assertEqual(second.stdout.readline(), "another candidate holds the lease\n")
        self.assertEqual(second.communicate("x", timeout=LIMIT_S)[0], "lost\n")


if __name__ == "__main__":
    run_tests(Run if len(sys.argv) == 2 else Logins if "--logins" in sys.argv else Exclusive)
