"""What clients, systemd and load balancers hear from an agent that has just started, and from one whose instances
change.

boot_test.py MEMBERD MEMBERCTL [TEST]...
"""

import concurrent.futures
import json
import os
import pathlib
import signal
import socket
import subprocess
import sys
import unittest

import msgpack
import zmq

from tests.support import SOURCES
from tests.support.agents import NodeWithFiles, agent_folder, free_ports, remove_agent_folder
from tests.support.queries import NO_ERROR, NXDOMAIN, SERVFAIL, ask_http, read_dns, send_dns
from tests.support.releases import RELEASES, extract, needs_history
from tests.support.waits import wait_until

MEMBERD, MEMBERCTL = sys.argv.pop(1), sys.argv.pop(1)
HERE = "127.0.0.1"
# Prints the generation of its agent and the number of instances of web, whenever one of them changes.
FOLLOWER = """import sys, time, memberd
cluster, last = memberd.connect(sys.argv[1], 60), None
while True:
    if (now := (cluster.members()["birch"]["generation"], len(cluster.service("web").instances()))) != last:
        print(*now, flush=True)
    last = now
    time.sleep(0.02)
"""


class Machine(NodeWithFiles):
    def __init__(self, root, name, seed=None):
        super().__init__(name, root / name, MEMBERD, MEMBERCTL, ["env", f"NOTIFY_SOCKET={root / name}/notify"])
        self.port, http, dns, consul = free_ports(4)
        self.http, self.dns, self.consul = (HERE, http), (HERE, dns), (HERE, consul)
        self.configure(
            "prod",
            self.port,
            (seed or self).port,
            f'data_dir = "{self.folder}/data"\nhttp = "{HERE}:{http}"\n'
            f'dns = "{HERE}:{dns}"\nconsul = "{HERE}:{consul}"\nconsul_register = true\n',
        )
        self.systemd = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.systemd.bind(str(self.folder / "notify"))
        self.systemd.settimeout(60)

    def __exit__(self, *error):
        super().__exit__(*error)
        self.systemd.close()

    def declare_web(self):
        """Its check passes while the file `up` exists. Otherwise it counts its runs in `runs`, and prints the count."""
        (self.folder / "up").touch()
        check = f"cd {self.folder}; test -e up || {{ echo >>runs; wc -l <runs; exit 2; }}"
        (self.folder / "services/web.toml").write_text(
            f'service = "web"\ncheck = {{command = "{check}", every = "200ms"}}\n'
        )
        return self

    def resolve(self, name):
        return read_dns(send_dns(self.dns, name))

    def put(self, path, body=None):
        assert ask_http(self.consul, f"/v1/agent/{path}", "PUT", body and json.dumps(body))[0] == 200

    def restart(self):
        self.stop_agent(signal.SIGUSR1)
        self.agent.stdout.close()
        self.start_agent()


class Boot(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(agent_folder()))

    def test_questions_and_systemd_wait_for_the_member_list(self):
        ash = self.enterContext(Machine(self.root, "ash").declare_web())
        ash.wait_for("web", "web runs", state="ready")
        ash.agent.send_signal(signal.SIGSTOP)
        birch = self.enterContext(Machine(self.root, "birch", ash))

        pool = self.enterContext(concurrent.futures.ThreadPoolExecutor())
        by_dns = send_dns(birch.dns, "web.service.prod")
        by_http = [
            pool.submit(ask_http, birch.http, "/v1/services"),
            pool.submit(ask_http, birch.consul, "/v1/health/service/web"),
        ]
        by_systemd = pool.submit(birch.systemd.recv, 1000)
        self.assertEqual(ask_http(birch.http, "/healthz")[0], 200)
        concurrent.futures.wait([*by_http, by_systemd], 0.5, concurrent.futures.FIRST_COMPLETED)
        answered = [each.result() for each in [*by_http, by_systemd] if each.done()]
        # On an overloaded machine, the agent may have stopped waiting by now.
        if birch.ask("info")["initial_sync"] == "pending":
            self.assertEqual(answered, [])
        ash.agent.send_signal(signal.SIGCONT)

        self.assertTrue(by_systemd.result().startswith(b"READY=1"))
        found, bodies = read_dns(by_dns), [each.result()[1] for each in by_http]
        if birch.ask("info")["uptime_s"] < 3:
            self.assertEqual(found, (NO_ERROR, {HERE}))
            self.assertTrue(all('"ash"' in body for body in bodies), bodies)
        self.assertIn(found, [(NO_ERROR, {HERE}), (SERVFAIL, set())])
        wait_until(
            lambda: birch.resolve("db.service.prod")[0] == NXDOMAIN, "an agent that knows the cluster denies a name"
        )

    def test_requests_about_the_cluster_wait_for_the_initial_sync_and_the_others_do_not(self):
        silent_seed = Machine(self.root, "ash")
        silent_seed.systemd.close()
        birch = self.enterContext(Machine(self.root, "birch", silent_seed))
        pool = self.enterContext(concurrent.futures.ThreadPoolExecutor())
        metrics = pool.submit(lambda: (ask_http(birch.http, "/metrics")[0], birch.ask("info")["initial_sync"]))
        waiting = [(op, {}) for op in ("snapshot", "members", "overview", "ring", "ring_plan", "keys")] + [
            ("ring_lookup", {"keys": ["a"]}),
            *((op, {"name": "ash"}) for op in ("why", "ping", "forget")),
            ("keys_rotate", {}),
        ]
        requests = [*waiting, *((op, {}) for op in ("version", "checks", "promises", "info"))]
        control = self.enterContext(zmq.Context.instance().socket(zmq.DEALER))
        control.linger, control.rcvtimeo = 0, 60_000
        control.connect(f"ipc://{birch.runtime_dir}/control.sock")
        for number, request in enumerate(requests):
            control.send(msgpack.packb([1, number, *request]))

        replies = {requests[reply[1]][0]: reply[3] for reply in (msgpack.unpackb(control.recv()) for _ in requests)}
        # On an overloaded machine, the agent may have stopped waiting before it got the requests.
        if replies["info"]["initial_sync"] == "pending":
            self.assertEqual(list(replies)[:4], ["version", "checks", "promises", "info"])
        self.assertEqual(replies["overview"]["info"]["initial_sync"], "overdue")
        self.assertEqual([member["name"] for member in replies["snapshot"]["members"]], ["birch"])
        self.assertEqual(metrics.result(), (200, "overdue"))

    @needs_history(list(RELEASES)[-1])
    def test_libraries_keep_their_ring_while_a_restarting_agent_waits_for_its_peer(self):
        ash = self.enterContext(Machine(self.root, "ash").declare_web())
        birch = self.enterContext(Machine(self.root, "birch", ash))
        birch.wait_for("web", "web runs", state="ready")
        extract(list(RELEASES)[-1], self.root, "membership/python")
        followers = []
        for sources in self.root, SOURCES:
            variables = {**os.environ, "PYTHONPATH": str(sources / "membership/python")}
            command = [sys.executable, "-B", "-c", FOLLOWER, birch.runtime_dir]
            followers.append(self.enterContext(subprocess.Popen(command, stdout=subprocess.PIPE, env=variables)))
            self.addCleanup(followers[-1].kill)
        self.assertEqual([each.stdout.readline().split()[1] for each in followers], [b"1", b"1"])

        birch.stop_agent(signal.SIGUSR1)
        birch.agent.stdout.close()
        (birch.runtime_dir / "table").unlink()  # So the agent knows no peer until its sync.
        ash.agent.send_signal(signal.SIGSTOP)
        birch.start_agent()
        wait_until(lambda: birch.ask("info")["uptime_s"] > 1.5, "the libraries have asked for a snapshot")
        ash.agent.send_signal(signal.SIGCONT)

        info = wait_until(lambda: (info := birch.ask("info"))["initial_sync"] != "pending" and info)
        counts = [each.stdout.readline().split()[1] for each in followers]
        if info["uptime_s"] < 3:  # Otherwise the machine is overloaded, and the sync may have been overdue.
            self.assertEqual(counts, [b"1", b"1"])

    def test_a_machine_without_peers_boots_and_denies_nothing(self):
        ash = Machine(self.root, "ash").declare_web()
        birch = self.enterContext(Machine(self.root, "birch", ash))
        lists = self.root / "lists"
        watch = self.enterContext(
            subprocess.Popen(birch.ctl_command("watch", "--service", "web", "--", "sh", "-c", f"cat >>{lists}"))
        )
        self.addCleanup(watch.terminate)

        self.assertTrue(birch.systemd.recv(1000).startswith(b"READY=1"))
        self.assertEqual(birch.ask("info")["initial_sync"], "overdue")
        self.assertEqual(birch.resolve("web.service.prod")[0], SERVFAIL)
        self.assertEqual(birch.resolve("birch.member.prod"), (NO_ERROR, {HERE}))
        self.assertEqual(ask_http(birch.http, "/v1/members")[0], 200)
        self.assertFalse(lists.exists(), "watch gives no empty list to its command")

        self.enterContext(ash)
        wait_until(lambda: lists.exists() and '"ash"' in lists.read_text(), "watch runs its command")

    def test_an_agent_whose_seed_is_silent_knows_no_leader_and_doubts_its_owners(self):
        ash = self.enterContext(Machine(self.root, "ash"))
        ash.agent.send_signal(signal.SIGSTOP)
        birch = self.enterContext(Machine(self.root, "birch", ash).declare_web())
        birch.wait_for("web", "web runs", state="ready")

        def answers():
            return (
                json.loads(ask_http(birch.consul, "/v1/status/leader")[1]) != "",
                ask_http(birch.consul, "/v1/health/service/web?consistent")[0],
                birch.resolve("db.service.prod")[0],
                json.loads(ask_http(birch.http, "/v1/owners?key=a")[1])["problem"] != "",
            )

        wait_until(lambda: answers() == (False, 500, SERVFAIL, True), "birch denies nothing")
        wait_until(lambda: '"birch"' in ask_http(birch.consul, "/v1/health/service/web?passing")[1], "it offers web")
        self.assertEqual(birch.resolve("web.service.prod"), (NO_ERROR, {HERE}))

        ash.agent.send_signal(signal.SIGCONT)
        wait_until(lambda: answers() == (True, 200, NXDOMAIN, False), "birch has found its cluster")

    def test_a_ttl_check_passes_across_a_restart_but_not_across_a_reboot(self):
        ash = self.enterContext(Machine(self.root, "ash"))
        ash.put("service/register", {"Name": "db", "Check": {"TTL": "1h"}})
        ash.put("check/pass/service:db")
        ash.wait_for("db", "the check passes", state="ready")

        def status():
            return json.loads(ask_http(ash.consul, "/v1/agent/checks")[1])["service:db"]["Status"]

        ash.restart()
        self.assertEqual(status(), "passing")

        ash.stop_agent(signal.SIGKILL)
        ash.agent.stdout.close()
        for file, entry in [(ash.folder / "data/consul/reports.json", "service:db"), (ash.folder / "run/services", -1)]:
            saved = json.loads(file.read_text())
            saved[entry]["boot"] ^= 1
            file.write_text(json.dumps(saved))
        ash.log.write_text("")
        ash.start_agent()
        self.assertEqual(status(), "critical")
        ash.wait_for("db", "the check awaits a report", state="unhealthy")
        self.assertNotIn("db/1: ready", ash.log.read_text())

        ash.put("check/pass/service:db")
        ash.stop_agent(signal.SIGKILL)
        ash.agent.stdout.close()
        remove_agent_folder(ash.runtime_dir)
        ash.start_agent()
        self.assertEqual(status(), "critical", "a container has rebooted, and its kernel has not")

    def test_a_load_balancer_sees_only_an_instance_that_should_get_requests(self):
        ash = self.enterContext(Machine(self.root, "ash").declare_web())
        birch = self.enterContext(Machine(self.root, "birch", ash).declare_web())
        by_name = "/v1/agent/health/service/name/web"

        def expect(status, word):
            def answers():
                return ask_http(birch.http, "/readyz?service=web")[0], ask_http(birch.consul, by_name + "?format=text")

            wait_until(lambda: answers() == (status, (status, word)), answers)
            self.assertEqual(ask_http(birch.http, "/readyz")[0], 200)

        wait_until(lambda: ash.states("web") == {"ash": "ready", "birch": "ready"})
        expect(200, "passing")
        (entry,) = json.loads(ask_http(birch.consul, by_name)[1])
        self.assertEqual((entry["AggregatedStatus"], entry["Service"]["Service"]), ("passing", "web"))
        self.assertEqual(
            json.loads(ask_http(birch.consul, "/v1/agent/health/service/id/" + entry["Service"]["ID"])[1]), entry
        )
        self.assertEqual(
            [
                ask_http(birch.http, "/readyz?service=db")[0],
                ask_http(birch.http, "/readyz?service=")[0],
                ask_http(birch.consul, by_name + "2")[0],
            ],
            [503, 400, 404],
        )

        for agent, begin, end in [
            (birch, "drain web", "ready web"),
            (birch, "maintenance on", "maintenance off"),
            (ash, "drain web --member birch --for 1h", "ready web --member birch"),
        ]:
            self.assertEqual(agent.ctl(*begin.split()).returncode, 0)
            expect(503, "maintenance")
            self.assertEqual(agent.ctl(*end.split()).returncode, 0)
            expect(200, "passing")
        (birch.folder / "up").unlink()
        expect(503, "critical")
        self.assertIn("its check fails: exit code 2", ask_http(birch.http, "/readyz?service=web")[1])

    def test_changing_output_of_a_failing_check_is_no_event(self):
        ash = self.enterContext(Machine(self.root, "ash").declare_web())
        ash.wait_for("web", "web runs", state="ready")
        (ash.folder / "up").unlink()
        ash.put("service/register", {"Name": "db", "Check": {"TTL": "1h"}})
        ash.put("check/fail/service:db?note=first")
        ash.wait_for("db", "the report arrives", reason="its check fails: first")
        reason = ash.wait_for("web", "the check fails", reason="its check fails: exit code 2")["reason"]

        ash.put("check/fail/service:db?note=second")
        count = int(ash.ask("checks", "web")[0]["checks"][0]["reason"].split()[-1])
        wait_until(
            lambda: int(ash.ask("checks", "web")[0]["checks"][0]["reason"].split()[-1]) > count + 2,
            "`checks` shows later output",
        )

        self.assertEqual(
            [ash.instances(name)[0]["reason"] for name in ("web", "db")], [reason, "its check fails: first"]
        )
        self.assertEqual(json.loads(ask_http(ash.consul, "/v1/agent/checks")[1])["service:db"]["Output"], "second")

    def test_a_number_out_of_range_is_a_bad_request(self):
        ash = self.enterContext(Machine(self.root, "ash"))
        wait_until(lambda: ask_http(ash.http, "/v1/events?last=1")[0] == 200, "the agent answers")
        self.assertEqual(ask_http(ash.http, "/v1/events?last=0")[0], 400)

    def test_a_member_with_64_tags_hides_no_outage(self):
        ash = self.enterContext(Machine(self.root, "ash"))
        birch = self.enterContext(Machine(self.root, "birch", ash))
        wait_until(lambda: len(ash.ask("members")) == 2, "birch joins")

        def faults():
            return str(json.loads(ask_http(ash.http, "/v1/status")[1])["faults"])

        birch.ctl("tags", "set", *(f"t{number}=x" for number in range(64)))
        wait_until(lambda: '"t63"' in ask_http(ash.http, "/v1/members")[1], "the tags are valid")
        self.assertNotIn("birch", faults(), "a member that has nothing to report needs no room")

        (birch.folder / "services/db.toml").write_text('service = "db"\ncheck = "false"\n')
        birch.reload()
        wait_until(lambda: "birch has no room in its tags" in faults(), "the peer doubts birch")

        birch.stop_agent(signal.SIGTERM)
        wait_until(lambda: "The services of birch may be down" in faults(), "the doubt outlasts the leave")
        birch.agent.stdout.close()
        birch.start_agent()

        birch.ctl("tags", "reset")
        wait_until(lambda: "No member serves db" in faults() and "no room" not in faults(), "the outage is named")

        birch.ctl("tags", "set", *(f"t{number}=x" for number in range(64)))
        wait_until(lambda: "birch has no room in its tags" in faults(), "the tags displace the declaration")
        birch.stop_agent(signal.SIGTERM)
        wait_until(lambda: "birch is absent: it declares db" in faults(), "the peer has kept the declaration")

    def test_a_setting_that_an_option_overrides_is_named(self):
        ash = Machine(self.root, "ash")
        ash.command += ["--data-dir", self.root / "other", "--name", "ash", "--zone", "east"]
        sentence = "the option --data-dir overrides the setting data_dir of the configuration file"
        self.enterContext(ash)

        checked = subprocess.run([*ash.command, "--check-config"], capture_output=True, text=True, check=True)
        self.assertEqual(checked.stdout, f"the configuration is valid\nwarning: {sentence}\n")
        wait_until(lambda: sentence in ash.log.read_text(), "the log names it")
        status = ash.ctl()
        self.assertIn(sentence, " ".join(status.stdout.split()))
        self.assertEqual(status.returncode, 0)

    def test_one_service_file_of_any_name_can_be_validated(self):
        def check(text):
            (self.root / "source").write_text(text)
            return subprocess.run(
                [MEMBERD, "--check-service", self.root / "source"], capture_output=True, text=True, check=False
            )

        right = '\ufeffservice = "web"\r\nport = 80\r\nunit = "nginx"\r\n'
        self.assertEqual(check(right).returncode, 0)
        wrong = check(right + "prot = 1\n")
        self.assertEqual(wrong.returncode, 2)
        self.assertRegex(wrong.stderr, "source:4: .*prot")


if __name__ == "__main__":
    unittest.main(verbosity=2)  # prints the reason of a skip
