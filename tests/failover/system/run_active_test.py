"""When `memberctl run --active 1` fails over, and when it must not: two agents and a real etcd.

    run_active_test.py MEMBERD MEMBERCTL [Commands.TEST]

The tests mostly wait, so they run side by side, each in namespaces of its own. Needs root and the Debian packages
etcd-server, etcd-client, openssl, iproute2 and procps.
"""

import collections
import concurrent.futures
import contextlib
import json
import os
import pathlib
import pty
import signal
import subprocess
import sys
import tempfile
import time
import unittest
import urllib.request

from tests.support.agents import start_agent
from tests.support.commands import must, run
from tests.support.etcd import RealEtcd
from tests.support.machines import GROUPS, enter_own_world, until, uptime
from tests.support.namespaces import NetworkNamespace
from tests.support.safety import expect_safe

MEMBERD, MEMBERCTL = sys.argv[1:3]
PORTS = {"ash": 7747, "elm": 7757}
VIP = "10.8.0.9/24"
SLACK = 12  # seconds that a busy machine may add to a documented time
# Notes its start in the file $1. It exits without an error at SIGUSR1, and with one at SIGUSR2.
COMMAND = (
    "trap 'exit 0' USR1; trap 'exit 3' USR2; "
    """echo "$0 $MEMBERD_TOKEN $$ $(cut -d' ' -f1 /proc/uptime)" >>"$1"; sleep 1000 & wait"""
)
Start = collections.namedtuple("Start", "machine token pid at")


def family_of(pid):
    return [pid, *(member for child in run("pgrep", "--parent", pid)[1].split() for member in family_of(int(child)))]


class Commands(unittest.TestCase):
    """The longest tests come first."""

    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="memberd-commands-")))
        self.etcd = RealEtcd(2379, 2380)
        self.addCleanup(self.etcd.close)
        os.environ["MEMBERD_STORE"] = self.etcd.address
        self.agents, self.runs = {}, {}
        for machine in PORTS:
            self.boot(machine)
            must("ip", "link", "add", machine, "up", "type", "veth", "peer", "name", f"{machine}-switch")
            self.set_link(machine, "up")

    def boot(self, machine):
        options = "--data-dir", self.folder / f"{machine}.data", "--http", f"127.0.0.1:{PORTS[machine] + 1000}"
        self.agents[machine] = start_agent(
            MEMBERD, str(self.folder), machine, PORTS[machine], PORTS["ash"], options=options
        )
        self.addCleanup(self.agents[machine].communicate)
        self.addCleanup(self.agents[machine].kill)

    def power_off(self, machine):
        """No process of the machine survives, so none can release the lease."""
        group = pathlib.Path(f"/proc/{self.starts()[-1].pid}/cgroup").read_text().split("0::")[1].strip()
        processes = [self.agents[machine].pid, *family_of(self.runs[machine].pid)]
        for number in (signal.SIGSTOP, signal.SIGKILL):
            for pid in processes:
                os.kill(pid, number)
        self.agents[machine].wait()
        if "/memberd-" in group:
            self.addCleanup(run, "rmdir", *(root + group for root in GROUPS))

    @staticmethod
    def set_link(machine, state):
        must("ip", "link", "set", f"{machine}-switch", state)

    def serve(self, machine, *options, service="db"):
        with (self.folder / f"{machine}.log").open("a") as log:
            self.runs[machine] = subprocess.Popen(
                [
                    MEMBERCTL,
                    "--runtime-dir",
                    self.folder / machine,
                    "run",
                    "--service",
                    service,
                    "--active",
                    "1",
                    *(option.format(machine=machine) for option in options),
                    "--",
                    "sh",
                    "-c",
                    COMMAND,
                    machine,
                    self.folder / f"{service}.starts",
                ],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )
        self.addCleanup(self.runs[machine].wait)
        self.addCleanup(self.runs[machine].terminate)

    def free(self, name):
        self.etcd.put(f"memberd/failover/{name}/count", "1")  # Otherwise the first acquisition takes 6 s.
        self.etcd.put(f"memberd/failover/{name}/slot/000", "free x")

    def start_holder(self, *options, service="db"):
        self.free(service)
        self.serve("ash", *options, service=service)
        return self.expect_starts("ash", service=service)

    def start_pair(self, *options, service="db"):
        start = self.start_holder(*options, service=service)
        self.serve("elm", *options, service=service)
        self.expect_standby("elm", service)
        return start

    def log(self, machine):
        file = self.folder / f"{machine}.log"
        return file.read_text() if file.exists() else ""

    def expect(self, what, is_true):
        until(is_true, lambda: "\n".join([what, *(f"--- {machine}\n{self.log(machine)}" for machine in PORTS)]), 60)

    def record(self, *options, service="db"):
        return self.etcd.ask("get", "--print-value-only", *options, f"memberd/failover/{service}/slot/000")

    def expect_standby(self, machine, service="db"):
        self.expect(
            f"the lease's record names {machine} as a witness", lambda: f"{machine}:" in self.record(service=service)
        )

    def starts(self, service="db"):
        file = self.folder / f"{service}.starts"
        lines = file.read_text().splitlines() if file.exists() else []
        return [Start(machine, int(token), int(pid), float(at)) for machine, token, pid, at in map(str.split, lines)]

    def expect_starts(self, *machines, service="db"):
        """The command has started on these machines, in this order. Returns the last start."""
        self.expect(f"{service} starts on {machines}", lambda: len(self.starts(service)) >= len(machines))
        self.assertEqual(
            tuple(start.machine for start in self.starts(service)), machines, self.log("ash") + self.log("elm")
        )
        return self.starts(service)[-1]

    @staticmethod
    def is_running(start):
        return os.path.exists(f"/proc/{start.pid}/cwd")

    def expect_undisturbed(self, start, service="db"):
        self.assertEqual(
            (self.starts(service)[-1], self.is_running(start)), (start, True), self.log("ash") + self.log("elm")
        )

    def state(self, service):
        found = json.loads(
            run(MEMBERCTL, "--runtime-dir", self.folder / "ash", "--format", "json", "services", service)[1]
        )
        return [one["state"] for one in found if one["member"] == "ash"]

    def expect_status(self, code, text):
        def status(machine):
            found, screen = run(MEMBERCTL, "--runtime-dir", self.folder / machine)
            return found, " ".join(screen.split())

        for machine in PORTS:
            until(
                lambda: (now := status(machine))[0] == code and text in now[1],
                lambda: f"{machine} says {text}: {status(machine)}",
                60,
            )

    def addresses(self):
        return [machine for machine in PORTS if VIP in must("ip", "address", "show", machine)]

    def at_terminal(self, machine, *words):
        """Starts memberctl. Returns the process, and a function for all that it has printed."""
        screen, terminal = pty.openpty()
        self.addCleanup(os.close, screen)
        self.addCleanup(os.close, terminal)
        os.set_blocking(screen, False)
        process = subprocess.Popen(
            [MEMBERCTL, "--runtime-dir", self.folder / machine, *words], stdin=subprocess.DEVNULL, stderr=terminal
        )
        self.addCleanup(process.wait)
        self.addCleanup(process.terminate)
        printed = bytearray()

        def text():
            with contextlib.suppress(BlockingIOError):
                printed.extend(os.read(screen, 4096))
            return printed.decode()

        return process, text

    def test_a_check_that_fails_for_a_minute_moves_it_if_there_is_a_standby(self):
        check = "--check", f"test -e {self.folder}/{{machine}}.healthy", "--every", "1s"
        for machine in PORTS:
            (self.folder / f"{machine}.healthy").touch()
        never_passed = self.start_pair("--check", "false", "--every", "1s", service="starting")
        alone = self.start_holder(*check, service="alone")
        first = self.start_pair(*check)
        self.expect("the checks pass", lambda: self.state("db") == self.state("alone") == ["ready"])

        failing_since = uptime()
        (self.folder / "ash.healthy").unlink()
        time.sleep(59)
        self.assertGreater(self.expect_starts("ash", "elm").at, failing_since + 59.9)
        expect_safe(not self.is_running(first), "the command has ended on ash before it starts on elm")

        time.sleep(5)
        self.expect_undisturbed(alone, "alone")
        self.assertEqual(self.state("alone"), ["unhealthy"], self.log("ash"))
        self.expect_undisturbed(never_passed, "starting")

    def test_a_link_that_is_down_moves_it_only_to_a_candidate_with_a_link(self):
        first = self.start_pair("--vip", VIP + "@{machine}")
        self.set_link("elm", "down")
        self.expect("elm notices it", lambda: "the cable of elm is out" in self.log("elm"))
        self.set_link("ash", "down")
        time.sleep(17)
        self.expect_undisturbed(first)

        self.set_link("elm", "up")
        self.expect_starts("ash", "elm")
        expect_safe(not self.is_running(first), "the command has ended on ash before it starts on elm")

        self.set_link("ash", "up")
        self.expect_standby("ash")
        down_since = uptime()
        self.set_link("elm", "down")
        deadline = uptime() + 13 + SLACK
        third = self.expect_starts("ash", "elm", "ash")
        self.assertGreater(third.at, down_since + 12.9)
        self.assertLess(third.at, deadline)

    def test_a_standby_waits_out_a_dead_holders_lease_and_there_is_no_failback(self):
        self.start_pair()
        renewed_after, record = uptime(), self.record()
        self.expect("ash renews the lease", lambda: self.record() != record)
        self.power_off("ash")
        deadline = uptime() + 6 + SLACK
        second = self.expect_starts("ash", "elm")
        self.assertGreater(second.at, renewed_after + 5.4)
        self.assertLess(second.at, deadline)

        self.boot("ash")
        self.serve("ash")
        self.expect_standby("ash")
        time.sleep(8)
        self.expect_undisturbed(second)

        self.runs["elm"].terminate()
        self.expect_starts("ash", "elm", "ash")

    def test_in_an_outage_no_candidate_replaces_a_dead_holder(self):
        first = self.start_pair()
        self.etcd.stop()
        time.sleep(6)
        self.expect_undisturbed(first)

        self.power_off("ash")
        time.sleep(10)
        self.expect_starts("ash")

        self.etcd.start()
        self.expect_starts("ash", "elm")

    def test_in_an_outage_a_failed_command_restarts_on_the_holder(self):
        first = self.start_pair()
        self.etcd.stop()
        time.sleep(6)
        self.expect_undisturbed(first)

        os.kill(first.pid, signal.SIGUSR2)
        second = self.expect_starts("ash", "ash")

        self.etcd.start()
        record = self.record()
        self.expect("ash renews the lease again", lambda: self.record() != record)
        self.expect_undisturbed(second)

    def test_in_an_outage_a_holder_with_a_silent_witness_stops(self):
        first = self.start_pair()
        self.etcd.stop()
        time.sleep(6)
        self.expect_undisturbed(first)

        self.agents["elm"].send_signal(signal.SIGSTOP)
        until(lambda: not self.is_running(first), lambda: f"the command stops\n{self.log('ash')}", 4 + SLACK)
        time.sleep(3)
        self.expect_starts("ash")

    def test_in_an_outage_a_holder_without_a_candidate_stops(self):
        first = self.start_holder()
        self.etcd.stop()
        self.expect("the command stops", lambda: not self.is_running(first))
        time.sleep(3)
        self.expect_starts("ash")

        self.etcd.start()
        self.expect_starts("ash", "ash")

    def test_a_job_says_nothing_while_the_store_is_briefly_unavailable(self):
        self.free("job")
        self.etcd.stop()
        lock = [MEMBERCTL, "--runtime-dir", self.folder / "ash", "lock", "job", "--once", "1h"]
        with concurrent.futures.ThreadPoolExecutor() as pool:
            patient = pool.submit(run, *lock, "--", "true")
            impatient = run(*lock, "--wait", "4s", "--", "true")
            self.etcd.start()
            self.assertEqual(patient.result(), (0, ""))
        self.assertEqual(impatient[0], 125)
        self.assertIn("the lease store can't be reached", impatient[1])

    def test_a_job_that_hangs_is_a_fault_on_every_machine_and_a_terminal_says_why_it_waits(self):
        def metrics(machine):
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
                f"http://127.0.0.1:{PORTS[machine] + 1000}/metrics"
            ) as page:
                return page.read().decode()

        begun, done, again = (self.folder / name for name in ("begun", "done", "again"))
        job = "lock", "etl", "--once", "5s", "--"
        _, first = self.at_terminal("ash", *job, "sh", "-c", f"touch {begun}; until test -e {done}; do sleep 0.1; done")
        self.expect("the job begins", begun.exists)
        later = [self.at_terminal(machine, *job, "touch", again) for machine in PORTS]

        self.expect_status(1, "The job etl is overdue on ash")
        for machine in PORTS:
            self.expect("the metrics name it", lambda: 'memberd_job_overdue{name="etl"} 1' in metrics(machine))
        self.assertIn("the name is new", first())
        for _, text in later:
            until(lambda: "waiting for the job: it runs on ash, and is overdue" in text(), text, 60)

        done.touch()
        for process, text in later:
            self.assertEqual(process.wait(60), 0)
            until(lambda: "the job is already done" in text(), text, 60)
        self.assertFalse(again.exists())
        self.expect_status(0, "All is well")
        until(lambda: "memberd_job_overdue" not in metrics("elm"), lambda: metrics("elm"), 10)

    def test_a_service_waits_while_another_one_holds_its_address(self):
        first = self.start_holder("--vip", VIP + "@ash", "--vip", "fd08::9/64@ash")
        self.expect(
            "elm lists it",
            lambda: '"db"' in run(MEMBERCTL, "--runtime-dir", self.folder / "elm", "services", "--json")[1],
        )
        time.sleep(3)  # The agents announce addresses once a second.
        for service, address in ("api", VIP), ("www", "FD08:0::9/64"):
            self.free(service)
            self.serve("elm", "--vip", address + "@elm", service=service)

        self.expect_status(1, "api can't have it while db holds it on ash")
        self.expect_status(1, "www can't have it while db holds it on ash")
        self.assertIn("the service db holds 10.8.0.9 on ash, so this machine waits", self.log("elm"))
        self.assertEqual((self.addresses(), self.starts("api"), self.starts("www")), (["ash"], [], []))
        self.agents["ash"].terminate()  # The holder goes on without its agent.
        time.sleep(9)
        self.assertEqual((self.addresses(), self.starts("api")), (["ash"], []))
        self.expect_undisturbed(first)

        self.boot("ash")
        self.expect(
            "ash lists it again",
            lambda: '"ready"' in run(MEMBERCTL, "--runtime-dir", self.folder / "ash", "services", "db", "--json")[1],
        )
        self.runs["ash"].terminate()
        self.expect_starts("elm", service="api")
        self.assertEqual(self.addresses(), ["elm"])
        self.expect_status(0, "All is well")

    def test_of_two_services_that_have_added_one_address_unaware_the_first_by_name_stays(self):
        self.agents["elm"].send_signal(signal.SIGSTOP)
        self.free("api")
        second = self.start_holder("--vip", VIP + "@ash")
        self.serve("elm", "--vip", VIP + "@elm", service="api")
        first = self.expect_starts("elm", service="api")
        self.assertEqual(self.addresses(), ["ash", "elm"])

        self.agents["elm"].send_signal(signal.SIGCONT)
        heard = self.folder / "ash/vips"
        self.expect("ash hears of api", lambda: heard.exists() and '"api"' in heard.read_text())
        until(lambda: self.addresses() == ["elm"], "db removes the address with its next renewal", 2)
        self.expect("db gives way", lambda: self.addresses() == ["elm"] and not self.is_running(second))
        self.expect_status(1, "db can't have it while api holds it on elm")
        self.expect_undisturbed(first, "api")

    def test_the_errors_of_a_drivers_promotion_and_check_are_on_the_status_screen(self):
        self.expect_errors_of_driver("memberd-driver-redis", "exit code 3: NOPERM {}")

    def test_the_status_screen_has_only_the_exit_code_of_a_users_driver(self):
        self.expect_errors_of_driver("driver", "exit code 3")
        self.assertIn("NOPERM promote", self.log("ash"))

    def expect_errors_of_driver(self, name, error):
        driver, failing = self.folder / name, self.folder / "failing"
        driver.write_text(f"#!/bin/sh\ngrep -qx $1 {failing} && {{ echo NOPERM $1; exit 3; }}\necho 0\n")
        driver.chmod(0o755)
        failing.write_text("promote\nstandby-check\n")
        self.serve("ash", "--vip", VIP + "@ash", "--driver", str(driver), service="db:6379")

        def screen():
            return " ".join(run(MEMBERCTL, "--runtime-dir", self.folder / "elm")[1].split())

        self.expect(
            "the promotion's error", lambda: f"db can't be promoted on ash: {error.format('promote')}." in screen()
        )
        failing.write_text("")
        self.expect_status(0, "All is well")
        failing.write_text("check\n")
        self.expect("the check's error", lambda: error.format("check") in screen())
        self.assertEqual("NOPERM" in screen(), "NOPERM" in error)

    def test_the_error_of_a_failing_demotion_is_on_the_status_screen_until_it_succeeds(self):
        driver, repaired = self.folder / "memberd-driver-redis", self.folder / "repaired"
        driver.write_text(
            "#!/bin/sh\n"
            f"test $1 != demote || test -e {repaired} || {{ echo NOPERM replicaof >&2; echo details; exit 3; }}\n"
            "echo 0\n"
        )
        driver.chmod(0o755)
        self.free("db")
        self.free("api")
        self.serve("ash", "--vip", VIP + "@ash", "--driver", str(driver), service="db:6379")
        self.serve("ash", "--standby", "hot", "--on-active", "true", "--on-standby", "true", service="api")
        self.expect("ash holds api", lambda: self.record(service="api").startswith("held ash"))
        self.serve(
            "elm",
            "--standby",
            "hot",
            "--on-active",
            "true",
            "--on-standby",
            "echo secret; exit 4",
            "--every",
            "1s",
            "--standby-check",
            f"test -e {repaired}",
            service="api",
        )

        for text in (
            "db can't be demoted on ash: exit code 3: NOPERM replicaof.",
            "api can't be demoted on elm: exit code 4.",
        ):
            self.expect(text, lambda: text in " ".join(run(MEMBERCTL, "--runtime-dir", self.folder / "elm")[1].split()))
        self.assertIn("details", self.log("ash"))
        repaired.touch()  # The hook of api still fails, but beside a fit standby.
        self.expect_status(0, "All is well")

    def test_a_holder_without_its_interface_stops_though_it_has_no_standby(self):
        first = self.start_holder("--vip", VIP + "@ash")
        must("ip", "link", "delete", "ash")
        self.expect("the command stops", lambda: not self.is_running(first))
        self.expect("ash releases the lease", lambda: self.record().startswith("free"))
        self.expect_starts("ash")

    def test_an_exit_releases_the_lease_and_only_a_failure_leaves_a_standby(self):
        os.kill(self.start_pair().pid, signal.SIGUSR2)
        second = self.expect_starts("ash", "elm")
        self.expect_standby("ash")

        os.kill(second.pid, signal.SIGUSR1)
        third = self.expect_starts("ash", "elm", "ash")
        self.assertEqual(self.runs["elm"].wait(60), 0)

        # A fencing token is the revision of the acquiring write. The standby found the lease free, so it waited for no
        # expiry.
        self.assertEqual(
            [self.record(f"--rev={start.token - 1}").split() for start in (second, third)],
            [["free", "ash"], ["free", "elm"]],
        )

    def test_the_holder_logs_the_mac_address_of_a_machine_with_the_same_address(self):
        mac = "02:00:00:00:00:42"
        other = NetworkNamespace()
        must("ip", "link", "set", "ash-switch", "netns", other.holder.pid)
        other.ip(f"link set ash-switch address {mac} up")
        other.ip(f"address add {VIP} dev ash-switch")
        self.expect("the link is up", lambda: "state UP" in must("ip", "link", "show", "ash"))

        first = self.start_holder("--vip", VIP + "@ash")
        self.expect("ash logs it", lambda: mac in self.log("ash"))
        time.sleep(5)  # The fault lasts for as long as that machine answers.
        self.expect_status(1, f"10.8.0.9 is on two machines: on ash, and on the one with the hardware address {mac}")
        self.assertEqual(self.log("ash").count(mac), 1)

        other.ip("address flush ash-switch")
        self.expect_status(0, "All is well")
        self.expect_undisturbed(first)


def run_side_by_side():
    names = [f"Commands.{name}" for name in vars(Commands) if name.startswith("test_")]
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        results = list(pool.map(lambda name: run(sys.executable, *sys.argv, name), names))
    print(*(output for _, output in results), sep="\n")
    sys.exit(any(code for code, _ in results))


if __name__ == "__main__":
    if len(sys.argv) == 3:
        run_side_by_side()
    enter_own_world()
    del sys.argv[1:3]
    unittest.main(verbosity=2)
