"""A job or a lock reports success only if the work was done. With three agents and a fake store.

job_results_test.py MEMBERCTL MEMBERD LEASE_HOLDER [TEST]...
"""

import concurrent.futures
import os
import pathlib
import subprocess
import sys

from tests.support import LIBRARY
from tests.support.agents import Node, agent_command, free_ports
from tests.support.lease_cluster import LeaseCluster, run_tests
from tests.support.waits import wait_until

LEASE_HOLDER = sys.argv.pop(3)
PROGRAM = """
import asyncio, functools, memberd, memberd.aio, os, signal, sys, time
folder, name, body, form = sys.argv[1:]

def uninstall_and_exit(number, frame):
    signal.signal(number, signal.SIG_DFL)
    sys.exit(0)

def stop(handler):
    signal.signal(signal.SIGTERM, handler)
    os.kill(os.getpid(), signal.SIGTERM)
    time.sleep(60)

async def main():
    async with memberd.aio.connect(folder) as cluster, cluster.lease(name, once=3600):
        exec(body)
        await asyncio.sleep(0)

try:
    if form == "async":
        asyncio.run(main())
    elif form == "with":
        with memberd.connect(folder) as cluster, cluster.lease(name, once=3600):
            exec(body)
    else:
        lease = memberd.connect(folder).lease(name, once=3600)
        try:
            exec(body) if lease.is_held() else print("not held", lease.job_failure)
        finally:
            lease.release()
except (memberd.JobDone, memberd.JobFailed) as error:
    print(type(error).__name__, error)
"""
MOVED_PROGRAM = """
import memberd, sys, threading
must_end = threading.Event()
with memberd.connect(sys.argv[1]) as cluster, cluster.lease("db", once=3600, on_end=lambda _: must_end.set()):
    must_end.wait(50)
"""


class JobResults(LeaseCluster):
    def job(self, node, script, *words, name="db"):
        return node.ctl("lock", name, "--once", "1h", *words, "--", "sh", "-c", script)

    def status(self, node):
        return " ".join(node.ctl().stdout.split())

    def await_failure(self, text):
        wait_until(lambda: text in self.status(self.cedar), lambda: self.status(self.cedar))

    def await_no_failure(self):
        wait_until(lambda: "has failed" not in self.status(self.ash), lambda: self.status(self.ash))

    def program(self, *command):
        path = f"{pathlib.Path(sys.argv[1]).resolve().parent}:{os.environ['PATH']}"
        environment = {**os.environ, "PATH": path, "PYTHONPATH": str(LIBRARY)}
        return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=60, check=False).stdout

    def python(self, name, body, form):
        return self.program(sys.executable, "-c", PROGRAM, self.ash.runtime_dir, name, body, form)

    def test_a_failed_job_is_a_fault_until_a_retry_succeeds_or_it_is_dismissed(self):
        self.expect(self.job(self.ash, "exit 3"), 3)
        record = self.etcd.text("memberd/failover/db/job")
        self.assertEqual(self.expect(self.job(self.birch, "echo again"), 125), "", "cron would send a mail")
        self.await_failure("The job db has failed on ash at ")
        self.expect(self.job(self.birch, "kill -9 $$", "--retry"), -9)
        self.await_failure("killed by signal 9")
        self.expect(self.job(self.cedar, "echo again", "--retry"), 0, "again")
        self.assertEqual(self.expect(self.job(self.ash, "echo again", "--retry"), 0), "")
        self.assertEqual(self.etcd.text("memberd/failover/db/job"), record, "the next night isn't skipped")
        self.await_no_failure()

        self.free_lease("mail")
        self.expect(self.job(self.ash, "exit 3", name="mail"), 3)
        self.await_failure("The job mail has failed")
        self.expect(self.birch.ctl("lock", "mail", "--dismiss"), 0, "counts as done")
        self.assertEqual(self.expect(self.job(self.ash, "echo again", name="mail"), 0), "")
        self.await_no_failure()
        self.expect(self.birch.ctl("lock", "mail", "--dismiss"), 125, "no failure")

    def restart_agents(self):
        for node in self.nodes:
            node.stop_agent()
            node.agent.stdout.close()
            node.start_agent()
        wait_until(
            lambda: all(len(node.ask("members", "--state", "alive")) == 3 for node in self.nodes), "all are back"
        )

    def test_a_failure_outlasts_the_agents_until_it_is_dismissed_or_its_time_has_passed(self):
        self.free_lease("mail")
        self.expect(self.ash.ctl("lock", "mail", "--once", "15s", "--", "false"), 1)
        self.expect(self.job(self.ash, "exit 3"), 3)
        self.restart_agents()
        self.await_failure("The job db has failed on ash at ")

        self.ash.stop_agent()
        self.ash.agent.stdout.close()
        self.expect(self.birch.ctl("lock", "db", "--dismiss"), 0)
        self.birch.stop_agent()
        self.birch.agent.stdout.close()
        self.birch.start_agent()
        self.ash.start_agent()
        self.await_no_failure()

    def test_the_way_in_which_a_program_ends_decides_the_result_of_its_job(self):
        done, failed, due = "JobDone", "JobFailed the job", "it runs"
        for number, (form, body, result) in enumerate(
            (
                ("with", "sys.exit(0)", done),
                ("with", "sys.exit(143)", failed),
                ("with", "raise KeyboardInterrupt", due),
                ("with", "stop(lambda *_: sys.exit(0))", due),
                ("with", "stop(uninstall_and_exit)", due),
                ("async", "1 / 0", failed),
                ("async", "asyncio.current_task().cancel()", due),
                ("call", "pass", "not held \n"),
                ("call", "1 / 0", "not held failed on ash"),
                ("call", "raise KeyboardInterrupt", due),
            )
        ):
            with self.subTest(form=form, body=body):
                self.free_lease(f"job-{number}")
                self.python(f"job-{number}", body, form)
                self.assertIn(result, self.python(f"job-{number}", "print('it runs')", form))
        self.await_failure("ZeroDivisionError")
        self.expect(self.birch.ctl("lock", "job-1", "--retry"), 0, "due again")
        self.assertEqual(self.python("job-1", "print('it runs')", "with"), "it runs\n")

        for end, result in (("done", "not held \n"), ("throw", "not held failed on ash"), ("interrupt", due)):
            with self.subTest(end):
                self.free_lease(end)
                self.assertIn(due, self.program(LEASE_HOLDER, end, self.ash.runtime_dir, "--job", end))
                self.assertIn(result, self.program(LEASE_HOLDER, end, self.ash.runtime_dir, "--job", "done"))

    def test_a_job_that_ends_early_for_a_move_is_finished_elsewhere(self):
        self.expect_move(sys.executable, "-c", MOVED_PROGRAM, self.ash.runtime_dir)
        self.etcd.put("memberd/failover/db/job", "done 1")
        self.expect_move(LEASE_HOLDER, "db", self.ash.runtime_dir, "--job", "on-end")

    def expect_move(self, *command):
        with concurrent.futures.ThreadPoolExecutor() as pool:
            first = pool.submit(self.program, *command)
            wait_until(lambda: "ash" in self.cedar.ctl("leader", "db").stdout, "the job runs")
            second = pool.submit(self.job, self.birch, "echo finished")
            wait_until(lambda: self.cedar.ctl("move", "db", "--to", "birch") and first.done(), "the job moves")
            self.expect(second.result(), 0, "finished")

    def test_maintenance_leaves_the_holder_of_another_cluster_alone(self):
        self.hold(self.ash)
        self.stand_by(self.birch)
        self.etcd.put("memberd/failover/db/cluster", "staging")
        self.expect(self.cedar.ctl("why", "--service", "db"), 0, "belongs to the cluster staging")
        self.expect(self.ash.ctl("maintenance", "on", "--force"), 0)
        self.assertRegex(self.etcd.text("memberd/failover/db/slot/000"), "^held ash ")

    def test_running_candidates_follow_the_renaming_of_their_cluster(self):
        self.hold(self.ash)
        self.stand_by(self.birch)
        for node in self.nodes:
            node.stop_agent()
            node.agent.stdout.close()
            node.command[node.command.index("--cluster") + 1] = "renamed"
        for node in self.nodes:
            node.start_agent()
        wait_until(lambda: "birch" in self.service(self.cedar).get("waits", ()), "birch is a standby again")
        self.expect(self.cedar.ctl("store", "assign", "db"), 0, "belongs to the cluster renamed")
        self.expect(self.cedar.ctl("move", "db", "--to", "birch"), 0)
        self.expect(self.cedar.ctl("move", "db", "--to", "ash"), 0)

    def test_a_name_belongs_to_one_cluster_unless_the_address_names_a_prefix(self):
        (port,) = free_ports(1)
        command = agent_command(sys.argv[2], self.root, "elm", port, port)
        command[command.index("--cluster") + 1] = "staging"
        command += "--data-dir", f"{self.root}/elm-data", "--config", self.config(self.ash)
        elm = self.enterContext(Node("elm", f"{self.root}/elm", command, sys.argv[1]))
        wait_until(lambda: elm.ask("info"), "its agent answers")
        self.expect(self.job(elm, "echo staging"), 0, "staging")

        self.expect(self.job(self.ash, "true"), 125, "belongs to the cluster staging")
        self.expect(self.ash.ctl("run", "--service", "db", "--active", "1", "--", "true"), 125, "prefix=")
        for words in ("stop", "db"), ("move", "db", "--to", "ash"), ("leader", "db"):
            done = self.ash.ctl(*words)
            self.assertTrue(done.returncode and "staging" in done.stderr, done)
        shared = f"{self.etcd.address}&prefix=memberd/failover/"
        self.assertEqual(self.expect(self.job(self.ash, "echo again", "--store", shared), 0), "")
        self.etcd.put("prod/db/count", "1")
        self.etcd.put("prod/db/slot/000", "free x")
        self.expect(self.job(self.ash, "echo prod", "--store", f"{self.etcd.address}&prefix=prod"), 0, "prod")
        self.expect(self.job(self.ash, "true", "--store", f"{shared}prod/"), 125, "overlaps")

        assign = subprocess.list2cmdline(map(str, self.ash.ctl_command("store", "assign", "db")))
        self.expect(elm.ctl("lock", "db", "--", "sh", "-c", f"{assign} && sleep 1 && echo goes on"), 0, "goes on")
        self.expect(self.ash.ctl("lock", "db", "--", "true"), 0)
        self.expect(elm.ctl("lock", "db", "--", "true"), 125, "belongs to the cluster")


if __name__ == "__main__":
    run_tests()
