"""A real agent is among 2,000 played members that change at random. All commands, routes and libraries show them.

    large_cluster_test.py PROGRAMS GO_FOLDER [--members N] [--seed S] [unittest's options]

chaos/size/feeder.py plays the members, and knows what the agent should show. No command here needs a lease store: those
that would must say so.
"""

import argparse
import collections
import contextlib
import json
import pathlib
import queue
import signal
import socket
import struct
import subprocess
import sys
import threading
import time
import unittest

import msgpack
import zmq

from tests.support import SOURCES
from tests.support.browser import Browser
from tests.support.go_toolchain import Go
from tests.support.machines import is_in_own_world
from tests.support.queries import NO_ERROR, read_dns, send_dns
from tests.support.scenario import run_scenarios
from tests.support.waits import wait_until

sys.path.append(str(SOURCES / "chaos/size"))
from feeder import name_of  # noqa: E402
from large_cluster import Follower, LargeCluster, enter_namespaces, follower_commands  # noqa: E402

PATIENCE_S = 300
QUEUED_PAGES_MAX = 32  # for one client
SLOW_S = 4  # longer than the libraries wait for a snapshot at first
ROUNDS = 3
CHANGES_PER_ROUND = 60
STEADY = name_of(1)  # never changes


def shown_in(members):
    """The played members of a JSON document, in the form of Feeder.truth()."""
    return {
        member["name"]: {
            "state": member["state"],
            "id": member["id"],
            "services": {instance["service"]: instance["state"] for instance in member["services"]},
        }
        for member in members
        if member["name"].startswith("host-")
    }


def differences(shown, truth):
    names = [name for name in sorted({*shown, *truth}) if shown.get(name) != truth.get(name)]
    return [(name, shown.get(name), truth.get(name)) for name in names[:3]]


def relay_slowly(listener, path):
    """Connects each client to the socket at `path`. What follows the greeting reaches the client after SLOW_S."""

    def carry(source, sink, delay_s):
        chunks, count = queue.SimpleQueue(), 0

        def deliver():
            with contextlib.suppress(OSError):
                for due, chunk in iter(chunks.get, None):
                    time.sleep(max(0, due - time.monotonic()))
                    sink.sendall(chunk)

        threading.Thread(target=deliver, daemon=True).start()
        with source, contextlib.suppress(OSError):
            while chunk := source.recv(1 << 20):
                count += len(chunk)
                chunks.put((time.monotonic() + (delay_s if count > 200 else 0), chunk))

    while True:
        client, agent = listener.accept()[0], socket.socket(socket.AF_UNIX)
        agent.connect(str(path))
        for arguments in (client, agent, 0), (agent, client, SLOW_S):
            threading.Thread(target=carry, args=arguments, daemon=True).start()


class Among2000Members(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(LargeCluster(options.programs, options.members))
        cls.agent, cls.feeder = cls.cluster.agent, cls.cluster.feeder
        cls.followers = cls.start_followers(cls.agent.runtime_dir)

    @classmethod
    def start_followers(cls, runtime_dir):
        followers = {language: Follower(command, runtime_dir, "node") for language, command in commands.items()}
        for follower in followers.values():
            cls.addClassCleanup(follower.stop)
        return followers

    def setUp(self):
        self.truth = self.feeder.truth()

    def tearDown(self):
        self.assertIsNone(self.agent.process.poll(), self.agent.log.read_text()[-2000:])

    def ctl(self, *arguments, codes=(0,)):
        done = self.agent.ctl(*arguments)
        self.assertIn(done.returncode, codes, f"memberctl {arguments}: {done.stderr[:1000]}{done.stdout[:1000]}")
        return done.stdout + done.stderr if done.returncode else done.stdout

    def ctl_json(self, *arguments):
        return json.loads(self.ctl("--json", *arguments))

    def get(self, path, server=None):
        status, body = self.agent.get(path, server)
        self.assertEqual(status, 200, f"{path}: {body[:200]}")
        return body.decode()

    def get_json(self, path, server=None):
        return json.loads(self.get(path, server))

    def named(self, state):
        return [name for name, member in self.truth.items() if member["state"] == state]

    def offering(self, service, state=None):
        offered = {name: member["services"].get(service) for name, member in self.truth.items()}
        return [name for name, shown in offered.items() if shown and state in (None, shown)]

    def wait_for_truth(self, agent):
        self.truth = self.feeder.truth()
        counts = (len(self.named("dead")), 0)
        wait_until(
            lambda: (agent.count("dead"), agent.count("suspect")) == counts and agent.count("alive") > 1,
            lambda: f"{agent.name} shows {counts[0]} dead members: {agent.info()['members']}",
            PATIENCE_S,
            pause_s=0.5,
        )

        def wrong():
            return differences(shown_in(json.loads(agent.get("/v1/members")[1])), self.truth)

        wait_until(lambda: not wrong(), wrong, PATIENCE_S, pause_s=3)

    def wait_for_libraries(self, followers=None):
        for language, follower in (followers or self.followers).items():

            def answers(follower=follower):
                owner = self.get_json("/v1/owners?service=node&key=user:1")["owners"]["user:1"][0]["name"]
                return follower.ask("user:1")[:2], [str(len(self.offering("node"))), owner]

            with self.subTest(language):
                wait_until(lambda: len({*map(tuple, answers())}) == 1, answers, PATIENCE_S, pause_s=1)

    def step_the_agent_and_the_libraries_follow_random_changes(self):
        self.wait_for_libraries()
        for number in range(ROUNDS):
            self.feeder.change_at_random(options.seed << 32 | number, CHANGES_PER_ROUND)
            self.wait_for_truth(self.agent)
            self.wait_for_libraries()
            # Each server then has answers that the next round outdates.
            self.expect_ready_instances("app-3")
        self.assertTrue(self.named("dead"), "the later steps need a dead member")

    def step_the_libraries_get_the_snapshot_of_a_busy_agent(self):
        folder = self.cluster.folder / "slow.run"
        folder.mkdir()
        (folder / "events.sock").symlink_to(self.agent.runtime_dir / "events.sock")
        listener = socket.create_server(str(folder / "control.sock"), family=socket.AF_UNIX)
        arguments = listener, self.agent.runtime_dir / "control.sock"
        threading.Thread(target=relay_slowly, args=arguments, daemon=True).start()
        followers = self.start_followers(folder)
        self.wait_for_libraries(followers)
        for follower in followers.values():
            follower.process.kill()

    def expect_ready_instances(self, service):
        ready = self.offering(service, "ready")

        def by_consul():
            entries = self.get_json(f"/v1/health/service/{service}?passing", self.agent.consul)
            return sorted(entry["Node"]["Node"] for entry in entries)

        wait_until(lambda: by_consul() == sorted(ready), by_consul, PATIENCE_S, pause_s=1)
        labels = b"".join(bytes([len(label)]) + label.encode() for label in (service, "service", "consul", ""))
        query = struct.pack("!6H", 1, 0x100, 1, 0, 0, 0) + labels + struct.pack("!HH", 33, 1)  # SRV
        with socket.create_connection(self.agent.dns, PATIENCE_S) as client:
            client.sendall(struct.pack("!H", len(query)) + query)
            self.assertEqual(struct.unpack("!5H", client.makefile("rb").read(10))[4], len(ready))

    def step_commands_that_look(self):
        dead = self.named("dead")
        self.assertIn(f"{len(dead)} members have died", self.ctl(codes=(1, 2)))
        status = json.loads(self.agent.ctl("--json").stdout)
        self.assertEqual(status["members"], len(self.truth) + 1)
        runs = {service["service"]: service["runs"] for service in status["services"]}
        self.assertEqual(runs["node"], self.offering("node", "ready"))
        self.assertEqual(differences(shown_in(self.ctl_json("members")), self.truth), [])
        for command in ("members", "status"):
            self.assertEqual(self.ctl(command).count("\nhost-"), len(self.truth))
        self.assertEqual(self.ctl_json("info")["members"]["dead"], len(dead))
        self.assertEqual(len(self.ctl("events", "--last", "100").splitlines()), 100)
        self.assertIn("dead", self.ctl("why", dead[0]))
        self.assertIn(STEADY, self.ctl("ping", STEADY))
        self.assertIn("cache-39", self.ctl("services"))
        self.assertEqual(len(self.ctl_json("services", "node")), len(self.offering("node")))
        self.assertEqual(len(self.ctl_json("ring")["members"]), len(self.named("alive")) + 1)
        self.assertIn("user:1", self.ctl("ring", "lookup", "user:1"))
        self.assertGreater(self.ctl_json("ring", "plan", "--remove", STEADY)["moved_share"], 0)
        self.assertEqual(len(self.ctl_json("keys", "list")["members"]), len(self.truth) + 1)
        self.assertEqual([each["name"] for each in self.ctl_json("zones")], [*sorted(self.named("alive")), "real"])
        self.ctl("checks")
        self.ctl("version")

    def step_commands_that_run_on(self):
        memberctl = [options.programs / "memberctl", "--runtime-dir", self.agent.runtime_dir, "--timeout", "120"]
        counter = "import json, sys; print(len(json.load(sys.stdin)), flush=True)"
        watch = [*memberctl, "watch", "--limit", "5m", "--", sys.executable, "-c", counter]
        for command, expected in ((watch, str(len(self.truth) + 1)), ([*memberctl, "events", "--snapshot"], "host-")):
            with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
                line = process.stdout.readline()
                process.terminate()
            self.assertIn(expected, line)

        def own_state():
            return self.agent.get("/readyz?service=web")[0]

        with subprocess.Popen([*memberctl, "run", "--service", "web", "--", "sleep", "1000"]) as web:
            try:
                wait_until(lambda: own_state() == 200, "web is ready", PATIENCE_S)
                for command, state in (
                    ("drain web", 503),
                    ("ready web", 200),
                    ("maintenance on", 503),
                    ("maintenance off", 200),
                ):
                    self.ctl(*command.split())
                    wait_until(lambda state=state: own_state() == state, command, PATIENCE_S)
            finally:
                web.terminate()

    def step_commands_that_act(self):
        self.ctl("tags", "set", "role=real", "rack=r1")
        self.ctl("tags", "unset", "rack")
        self.assertEqual(self.ctl_json("info")["tags"].get("role"), "real")
        self.ctl("tags", "reset")
        self.ctl("join", "127.1.0.2:7000")
        self.ctl("maintenance", "on", "--member", STEADY, "--for", "10m")
        self.ctl("maintenance", "off", "--member", STEADY)
        self.assertIn("memberctl", self.ctl("invite", codes=(0, 1)))
        for command in ("leader job", "move job --to real", "stop job", "start job", "store"):
            self.assertIn("store", self.ctl(*command.split(), codes=(1,)))
        self.assertIn("store", self.ctl("lock", "job", "--wait", "0s", "--", "true", codes=(1, 125)))

        forgotten = self.named("dead")[0]
        self.ctl("forget", forgotten)
        wait_until(lambda: forgotten not in self.feeder.truth(), "the members hear of it", PATIENCE_S, pause_s=1)
        self.wait_for_truth(self.agent)

    def step_routes(self):
        for path in ("/healthz", "/readyz"):
            self.assertEqual(self.get(path), "ok\n")
        self.assertIn(f'memberd_members{{state="dead"}} {len(self.named("dead"))}\n', self.get("/metrics"))
        self.assertEqual(self.get_json("/v1/status")["members"], len(self.truth) + 1)
        self.assertEqual(self.get_json(f"/v1/why/{STEADY}")["name"], STEADY)
        self.assertEqual(len(self.get_json("/v1/events?last=100")), 100)
        self.assertEqual(len(self.get_json("/v1/ring")["members"]), len(self.named("alive")) + 1)
        overview = self.get_json("/v1/overview")
        self.assertEqual(differences(shown_in(overview["members"]), self.truth), [])
        ready = collections.Counter(
            service
            for member in self.truth.values()
            for service, state in member["services"].items()
            if state == "ready"
        )
        for services in (overview["services"], self.get_json("/v1/services")):
            self.assertEqual({each["service"]: each["ready"] for each in services if each["ready"]}, ready)
        self.assertTrue(self.get_json("/v1/targets/agents"))
        self.get_json("/v1/targets/services")
        for query, key, count in (("", "members", len(self.truth) + 1), ("&service=node", "ready", ready["node"])):
            with socket.create_connection(self.agent.http, PATIENCE_S) as client:
                client.sendall(f"GET /v1/events?follow{query} HTTP/1.0\r\n\r\n".encode())
                first = next(line for line in client.makefile("rb") if line.startswith(b"{"))
            self.assertEqual(len(json.loads(first)[key]), count)

    def step_many_moves_are_summed_for_each_dead_instance(self):
        def rings(detail):
            overview = self.get_json(f"/v1/overview?detail={detail}")
            return [overview["ring"], *overview["services"]]

        dead_count = len(self.named("dead"))
        for detailed, summed in zip(rings(dead_count), rings(dead_count - 1), strict=True):
            self.assertEqual([each.get("is_moved_summed") for each in (detailed, summed)], [None, True])
            sums = collections.Counter()
            for move in detailed["moved"]:
                sums[move["from"]] += move["share"]
            self.assertEqual([move["from"] for move in summed["moved"]], sorted(sums))
            for move in summed["moved"]:
                self.assertAlmostEqual(move["share"], sums[move["from"]])
        self.assertEqual(self.agent.get("/v1/ring?detail=all")[0], 400)

    def step_a_program_asks_only_for_the_members_of_a_service(self):
        with zmq.Context() as context, context.socket(zmq.DEALER) as client:
            client.linger, client.rcvtimeo = 0, 1000 * PATIENCE_S
            client.connect(f"ipc://{self.agent.runtime_dir}/control.sock")
            client.send(msgpack.packb([1, 1, "members", {"service": "app-3"}]))
            _, _, status, members = msgpack.unpackb(client.recv())
        self.assertEqual(status, "ok")
        services = {name: list(member["services"]) for name, member in shown_in(members).items()}
        self.assertEqual(services, {name: ["app-3"] for name in self.offering("app-3")})

    def step_routes_of_consul_and_dns(self):
        def get(path):
            return self.get_json("/v1/" + path, self.agent.consul)

        self.assertEqual(len(get("catalog/nodes")), len(self.truth) + 1)
        self.assertEqual(len(get("agent/members")), len(self.truth) + 1)
        self.assertIn("cache-39", get("catalog/services"))
        self.assertEqual(len(get(f"catalog/node/{STEADY}")["Services"]), 6)
        self.assertGreaterEqual(len(get("catalog/service/node")), len(self.offering("node")))
        self.assertGreaterEqual(len(get("health/state/critical")), len(self.named("dead")))
        for path in (
            "health/checks/node",
            f"health/node/{STEADY}",
            "catalog/datacenters",
            "status/peers",
            "agent/self",
        ):
            self.assertTrue(get(path), path)
        self.assertEqual(read_dns(send_dns(self.agent.dns, f"{STEADY}.node.consul")), (NO_ERROR, {"127.1.0.2"}))
        code, addresses = read_dns(send_dns(self.agent.dns, "node.service.consul"))
        self.assertTrue(code == NO_ERROR and addresses)

    def step_a_dns_answer_fills_its_datagram_and_says_that_it_is_truncated(self):
        question = b"\4node\7service\6consul\0" + struct.pack("!HH", 1, 1)
        for accepted, limit in (None, 512), (800, 800), (4096, 4096):
            edns = [struct.pack("!BHHIH", 0, 41, accepted, 0, 0)] if accepted else []
            with socket.socket(type=socket.SOCK_DGRAM) as client:
                client.settimeout(PATIENCE_S)
                header = struct.pack("!6H", 1, 0x100, 1, 0, 0, len(edns))
                client.sendto(b"".join([header, question, *edns]), self.agent.dns)
                answer = client.recv(65535)
            self.assertIn(len(answer), range(limit - 32, limit + 1))
            self.assertTrue(answer[2] & 2, "the TC bit")

    def step_a_client_that_reads_late_gets_more_pages_than_the_agent_queues(self):
        context = self.enterContext(zmq.Context())

        def ask_for_snapshots(count):
            client = self.enterContext(context.socket(zmq.DEALER))
            client.linger, client.rcvhwm, client.rcvtimeo = 0, 1, 1000 * PATIENCE_S
            client.connect(f"ipc://{self.agent.runtime_dir}/control.sock")
            for number in range(count):
                client.send(msgpack.packb([1, number, "snapshot", {}]))
            return client

        def count_pages(client, reply_count):
            statuses = []
            while statuses.count("ok") < reply_count:
                statuses.append(msgpack.unpackb(client.recv())[2])
            return len(statuses)

        page_count = count_pages(ask_for_snapshots(1), 1)
        reply_count = (QUEUED_PAGES_MAX - 1) // page_count + 1  # The last one begins, but doesn't fit.
        late = ask_for_snapshots(reply_count)
        for _ in range(2):  # The agent answers in order, so it has sent those replies then.
            count_pages(ask_for_snapshots(1), 1)
        self.assertEqual(count_pages(late, reply_count), page_count * reply_count)

    def step_the_web_page_shows_a_death(self):
        with Browser() as browser:
            browser.open("http://{}:{}/".format(*self.agent.http))
            for _ in range(2):
                title = f"{len(self.named('dead'))} members have died"
                self.assertTrue(browser.wait_for(f"document.body?.innerText.includes('{title}')", PATIENCE_S), title)
                self.feeder.kill([int(self.named("alive")[-1][5:10])])
                self.truth = self.feeder.truth()
            self.assertTrue(browser.value("document.querySelector('#ring').textContent.includes('zone-2')"))
            self.assertEqual(browser.problems, [])

    def step_the_web_page_follows_the_death_of_a_keys_owner(self):
        def owner_of(key):
            return self.ctl_json("ring", "lookup", key)[0]["owner"]

        def expect_on_page(owner):
            shown = "document.querySelector('#owners b')?.textContent"
            self.assertTrue(browser.wait_for(f"{shown} === '{owner}'", PATIENCE_S), browser.value(shown))

        key = next(key for key in map(str, range(100)) if owner_of(key) not in (STEADY, self.agent.name))
        victim = owner_of(key)
        with Browser() as browser:
            browser.open("http://{}:{}/?key={}".format(*self.agent.http, key))
            expect_on_page(victim)
            self.feeder.kill([int(victim[5:10])])
            wait_until(lambda: owner_of(key) != victim, f"{victim} loses its keys", PATIENCE_S)
            expect_on_page(owner_of(key))
            self.assertEqual(browser.problems, [])

    def step_a_newcomer_gets_the_whole_list(self):
        self.wait_for_truth(self.agent)
        newcomer = self.cluster.start_agent("newcomer", seed=self.agent.address)
        self.wait_for_truth(newcomer)
        self.assertEqual(newcomer.ctl("leave").returncode, 0)

    def step_no_change_was_taken_for_a_failure_of_syncs(self):
        self.assertNotIn("anti-entropy fails", self.agent.log.read_text())

    def step_the_agent_saves_all_declarations(self):
        self.agent.stop(signal.SIGUSR1)
        saved = json.loads((self.agent.data_dir / "declarations").read_text())["declarations"]
        self.agent.start()
        self.assertEqual(set(self.truth) - {each["member"] for each in saved}, set())


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=lambda text: pathlib.Path(text).resolve())
    parser.add_argument("go", type=lambda folder: Go(pathlib.Path(folder).resolve()))
    parser.add_argument("--members", type=int, default=2000)
    parser.add_argument("--seed", type=int, default=1)
    options, others = parser.parse_known_args()
    if not is_in_own_world():
        options.go.install()
    commands = follower_commands(options.programs, go_environment=options.go.environment)
    enter_namespaces()
    print(f"replay with --members {options.members} --seed {options.seed}", flush=True)
    run_scenarios(argv=[sys.argv[0], *others])
