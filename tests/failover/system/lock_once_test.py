"""`memberctl lock --once` in the crontab of five machines, with a real etcd, while machines die.

    lock_once_test.py MEMBERD MEMBERCTL [JOBS]

Each of the JOBS (default: 8) is due five times, and done once each time. If its machine dies in the middle, another one
repeats it. Needs Debian's etcd-server, etcd-client and openssl; exits with 77 without them.
"""

import collections
import contextlib
import json
import os
import pathlib
import random
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time

from tests.support.agents import Node, agent_command, free_ports
from tests.support.commands import expect
from tests.support.etcd import RealEtcd
from tests.support.safety import expect_safe
from tests.support.waits import wait_until

MEMBERD, MEMBERCTL = sys.argv[1:3]
JOBS, TIMES = int(sys.argv[3]) if len(sys.argv) > 3 else 8, 5
ONCE_S = 3600  # However slow this machine is, the period doesn't end by itself.
PATIENCE_S = 120
JOB = 'echo "begin $1" >>"$0"; sleep "$2"; echo "end $1" >>"$0"'


class CronNode(Node):
    """An agent, and what cron has started."""

    def __init__(self, root, name, port, seed):
        super().__init__(
            name,
            f"{root}/{name}",
            [*agent_command(MEMBERD, root, name, port, seed), "--data-dir", f"{root}/{name}-data"],
            MEMBERCTL,
        )
        self.root, self.lock, self.started, self.killed = root, threading.Lock(), {}, set()
        self.start()

    def cron(self, job, log, once_s=ONCE_S):
        """Nothing happens while the machine is off."""
        with self.lock:
            if self.agent:
                command = [
                    "setpriv",
                    "--pdeathsig",
                    "KILL",
                    *self.ctl_command("lock", job),
                    "--once",
                    f"{once_s}s",
                    "--",
                    "sh",
                    "-c",
                    JOB,
                    log,
                    self.name,
                    str(random.uniform(0, 2)),
                ]
                self.started[log] = subprocess.Popen(
                    command, start_new_session=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
                )

    def result(self, log):
        """The output and the exit code, or nothing if the machine was off or died."""
        process = self.started.get(log)
        try:
            output = process.communicate(timeout=PATIENCE_S)[0] if process else ""
        except subprocess.TimeoutExpired as late:
            raise TimeoutError(
                f"memberctl on {self.name} still waits after {PATIENCE_S} s (exit code: {process.poll()}). "
                f"It has said {late.output}, and its agent sees {self.members()}"
            ) from None
        return None if process is None or log in self.killed else (output, process.returncode)

    def members(self):
        done = self.ctl("members", "--format", "json")
        return {one["name"]: one["state"] for one in json.loads(done.stdout)} if done.stdout.startswith("[") else {}

    def is_in_a_job(self):
        with self.lock:
            logs = [pathlib.Path(log) for log, process in self.started.items() if process.poll() is None]
        return any(log.exists() and log.read_text(encoding="utf-8").endswith(f"begin {self.name}\n") for log in logs)

    def die(self):
        with self.lock:
            self.stop_agent(signal.SIGKILL)
            self.agent = None
            for log, process in self.started.items():
                if process.poll() is None:
                    self.killed.add(log)
                    with contextlib.suppress(ProcessLookupError):
                        os.killpg(process.pid, signal.SIGKILL)

    def start(self):
        with self.lock:
            self.start_agent()


def check(machines, log, counts):
    """Whether the job was done once, as far as that is possible."""
    results = {machine.name: machine.result(str(log)) for machine in machines}
    lines = [line.split() for line in log.read_text(encoding="utf-8").splitlines()] if log.exists() else []
    begun, ended = ([name for what, name in lines if what == wanted] for wanted in ("begin", "end"))
    # On a busy machine, the holder may be too slow to renew its lease. Then it counts as dead.
    died = [name for name in begun if results[name] is None or re.search("is killed|it stops here", results[name][0])]
    what = f"{log.name}: begun by {begun}, ended by {ended}, died {died}: {results}"
    expect_safe(
        all(before == ["begin", name] for before, (word, name) in zip(lines, lines[1:]) if word == "end"),
        f"never two at once: {what}",
    )
    expect_safe(len(begun) <= 1 + len(died), f"never twice: {what}")
    expect(
        all(name in died or result is None or result[1] == 0 for name, result in results.items()),
        f"the others end with 0: {what}",
    )
    expect(died or len(ended) == 1, f"done once: {what}")
    expect(set(ended) - set(died) or (ended and len(begun) == len(died)), f"never missing: {what}")
    counts["died in the middle, and repeated" if len(begun) > 1 else "done once"] += 1


def describe(etcd, job, log):
    """What a waiting `memberctl` can be waiting for."""
    try:
        records = etcd.ask("get", "--prefix", f"memberd/failover/{job}/")
    except AssertionError as error:
        records = f"no answer: {error}"
    return (
        f"{log.name}: {log.read_text(encoding='utf-8') if log.exists() else 'never begun'}\nload: {os.getloadavg()}\n"
        f"the store:\n{records}"
    )


def run_job(machines, etcd, job, counts, failures):
    try:
        for number in range(TIMES):
            log = pathlib.Path(machines[0].root, f"{job}-{number}.log")
            time.sleep(random.uniform(0, 5))  # Not all jobs are due at once.
            for machine in random.sample(machines, len(machines)):
                time.sleep(random.uniform(0, 0.1))  # Clocks differ.
                machine.cron(job, str(log))
            check(machines, log, counts)
            if number < TIMES - 1:
                # As if the period had passed.
                etcd.put(f"memberd/failover/{job}/job", f"done {int(time.time()) - ONCE_S - 2}")
        # The record that memberctl itself has written expires too.
        log = log.with_name(f"{job}-short.log")
        time.sleep(3)
        machines[0].cron(job, str(log), once_s=1)
        check(machines, log, collections.Counter())
    except BaseException as failure:  # pylint: disable=broad-except
        failures.append(f"{failure}\n{describe(etcd, job, log)}")


def main():
    if shutil.which("etcd") is None or shutil.which("etcdctl") is None:
        print("etcd is not installed")
        sys.exit(77)
    store_port, peer_port, *ports = free_ports(7)
    etcd, counts, failures = RealEtcd(store_port, peer_port), collections.Counter(), []
    os.environ["MEMBERD_STORE"] = etcd.address
    etcd.ask("auth", "disable")  # A thousand logins would keep this machine busy.
    etcd.login = []
    with tempfile.TemporaryDirectory(prefix="memberd-once-") as root:
        machines = [
            CronNode(root, name, port, ports[0] if port != ports[0] else ports[1]) for name, port in zip("abcde", ports)
        ]
        try:
            wait_until(
                lambda: list(machines[0].members().values()) == ["alive"] * len(machines), "all have joined", PATIENCE_S
            )
            threads = []
            for number in range(JOBS):
                etcd.put(f"memberd/failover/job-{number}/count", "1")  # Otherwise the first time takes 6 s longer.
                etcd.put(f"memberd/failover/job-{number}/slot/000", "free x")
                threads.append(
                    threading.Thread(target=run_job, args=(machines, etcd, f"job-{number}", counts, failures))
                )
            for thread in threads:
                thread.start()
            mortal = machines[1:]  # A machine that returns has missed the due time, so one must stay to repeat the job.
            while any(thread.is_alive() for thread in threads) and not failures:
                victim = random.choice([machine for machine in mortal if machine.is_in_a_job()] or mortal)
                victim.die()
                time.sleep(random.uniform(0, 3))
                victim.start()
                time.sleep(random.uniform(0, 3))
            for thread in threads:
                thread.join()
        finally:
            for machine in machines:
                machine.die()
            etcd.close()
    print(dict(counts))
    expect(not failures, "\n".join(failures))
    expect(counts["died in the middle, and repeated"] > 0, "some machines died in the middle")


main()
