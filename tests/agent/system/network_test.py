"""Tests agents whose network changes, and fires each alert by its real cause.

    network_test.py MEMBERD [TEST]...

A TEST is named like Addresses.test_others_follow_a_member_to_its_new_address.

Two machines in network namespaces of this test: `near`, which also runs Prometheus, and `far`. Needs root and the
Debian packages iproute2, nftables, procps, bind9-dnsutils and prometheus; exit code 77 if one is missing.
"""

import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import time
import unittest
import urllib.parse

from tests.servers.system import web_test
from tests.servers.system.web_test import eventually, get, program
from tests.support import SOURCES
from tests.support.agents import spawn_agent
from tests.support.machines import enter_own_world
from tests.support.namespaces import NetworkNamespace

# Registers a service for as long as it lives.
OFFER = """
import socket, sys, time
agent = socket.socket(socket.AF_UNIX)
agent.connect(sys.argv[1] + "/services.sock")
agent.sendall(sys.argv[2].encode() + b"\\n")
time.sleep(1000)
"""


class Machines(unittest.TestCase):
    """`near` has the address 10.0.1.1, `far` 10.0.1.2. A second link, 10.0.2.1 and 10.0.2.2, is for monitoring only."""

    def setUp(self):
        self.folder = tempfile.mkdtemp(prefix="memberd-network-")
        self.processes = {}
        self.far = NetworkNamespace()
        self.addCleanup(self.end)
        for number, link in enumerate(["cluster", "monitor"], 1):
            self.far.link(link, link, f"10.0.{number}.2")
            self.on("near", f"ip address add 10.0.{number}.1/24 dev {link}")

    def end(self):
        for process in self.processes.values():
            process.kill()
            process.wait()
        self.far.close()
        shutil.rmtree(self.folder, ignore_errors=True)

    def enter(self, machine):
        return self.far.inside if machine == "far" else []

    def on(self, machine, command):
        done = subprocess.run([*self.enter(machine), *command.split()], capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 0, f"{command}: {done.stderr}")
        return done.stdout

    def start(self, name, machine, port, *options):
        """An agent that listens on all addresses. Its page is at port + 1000 of the monitoring link."""
        command = [
            *self.enter(machine),
            web_test.MEMBERD,
            "--name",
            name,
            "--cluster",
            "prod",
            "--insecure",
            "--bind",
            f"0.0.0.0:{port}",
            "--join",
            "10.0.1.1:7001",
            "--runtime-dir",
            f"{self.folder}/{name}",
            "--http",
            f"0.0.0.0:{port + 1000}",
            "--http-public",
            *options,
        ]
        self.processes[name] = spawn_agent(command, f"{self.folder}/{name}.log")

    def kill(self, *names):
        for name in names:
            self.processes[name].kill()
            self.processes[name].wait()

    def offer(self, name, service="web", tags=None, listens="0.0.0.0:8080"):
        request = json.dumps(
            {"op": "serve", "service": service, "port": 8080, "tags": tags or {}, "listens": [listens]}
        )
        command = [sys.executable, "-c", OFFER, f"{self.folder}/{name}", request]
        self.processes[f"{service} on {name}"] = subprocess.Popen(command, stdin=subprocess.DEVNULL)

    def members(self, port, link="10.0.2.1"):
        return {member["name"]: member for member in json.loads(get(f"http://{link}:{port + 1000}/v1/members"))}

    def address(self, name):
        """The address of a member, as the agent `near` tells it."""
        return self.members(7001).get(name, {}).get("address")


class Addresses(Machines):
    def test_others_follow_a_member_to_its_new_address(self):
        # A floating address with a short life comes first, and is never chosen.
        self.on("far", "ip address flush dev cluster")
        self.on("far", "ip address add 10.0.1.8/24 dev cluster valid_lft 60 preferred_lft 60")
        self.on("far", "ip address add 10.0.1.2/24 dev cluster")
        self.start("near", "near", 7001)
        self.start("far", "far", 7002)
        self.assertTrue(eventually(lambda: self.address("far") == "10.0.1.2:7002"))

        self.on("far", "ip address add 10.0.1.9/24 dev cluster")
        time.sleep(3)
        self.assertEqual(self.address("far"), "10.0.1.2:7002", "a later address changes nothing")
        self.on("far", "ip address del 10.0.1.2/24 dev cluster")
        self.on("far", "ip address replace 10.0.1.9/24 dev cluster")  # Linux has removed it with the other one.

        self.assertTrue(eventually(lambda: self.address("far") == "10.0.1.9:7002"), self.members(7001))
        time.sleep(5)
        self.assertEqual(self.members(7001)["far"]["state"], "alive")
        events = json.loads(get("http://10.0.2.1:8001/v1/events"))
        self.assertNotIn("dead", [event["type"] for event in events])

    def test_a_floating_address_is_never_kept(self):
        """Keepalived adds 10.0.1.9. The machine loses its own address for a moment, and Linux puts the other one in its
        place."""
        self.on("far", "sysctl -qw net.ipv4.conf.cluster.promote_secondaries=1")
        self.on("far", "ip address add 10.0.1.9/24 dev cluster")
        self.start("near", "near", 7001)
        self.start("far", "far", 7002)
        self.assertTrue(eventually(lambda: self.address("far") == "10.0.1.2:7002"))

        self.on("far", "ip address del 10.0.1.2/24 dev cluster")
        self.assertTrue(eventually(lambda: self.address("far") == "10.0.1.9:7002"), self.members(7001))
        self.on("far", "ip address add 10.0.1.2/24 dev cluster")

        self.assertTrue(eventually(lambda: self.address("far") == "10.0.1.2:7002"), self.members(7001))

    def test_a_leased_address_wins_over_a_floating_one(self):
        for bits in (24, 32):
            self.on("far", "ip address flush dev cluster")
            self.on("far", "ip address add 10.0.1.2/24 dev cluster valid_lft 3600 preferred_lft 3600")
            self.on("far", f"ip address add 10.0.1.9/{bits} dev cluster")
            self.start("near", "near", 7001)
            self.start("far", "far", 7002)
            self.assertTrue(eventually(lambda: self.address("far")))
            self.assertEqual(self.address("far"), "10.0.1.2:7002")
            self.kill("near", "far")

    def test_setup_mends_a_machine_with_another_address(self):
        settings = pathlib.Path(self.folder, "memberd.toml")
        settings.write_text('cluster = "prod"\ninsecure = true\nbind = "10.0.1.77:7001"\njoin = ["10.0.1.1:7001"]\n')
        setup = f"{pathlib.Path(web_test.MEMBERD).parent}/memberctl setup --dir {self.folder}"
        self.on("far", setup)
        self.assertIn('bind = "10.0.1.2:7001"', settings.read_text())
        self.on("far", setup)
        self.assertIn('bind = "10.0.1.2:7001"', settings.read_text(), "an address that the machine has stays")

    def test_nobody_is_sent_to_an_address_for_containers(self):
        self.start("a", "near", 7001)
        self.start("b", "far", 7002)
        self.on("far", "ip link add docker0 type bridge")
        self.on("far", "ip address add 172.17.0.1/16 dev docker0")
        self.offer("b", listens="172.17.0.1:8080")

        def services():
            return self.members(7001).get("b", {}).get("services")

        self.assertTrue(eventually(lambda: "172.17.0.1, where only containers" in str(services())), services())

    def test_dns_answers_from_the_address_that_was_asked(self):
        self.start("near", "near", 7001, "--dns", "0.0.0.0:7753")
        for address in ["127.0.0.1", "127.0.0.5", "10.0.1.1", "10.0.2.1"]:
            dig = f"dig @{address} -p 7753 +short +tries=1 +timeout=2 near.member.prod"
            self.assertTrue(
                eventually(lambda dig=dig: subprocess.getoutput(dig) == "10.0.1.1"), subprocess.getoutput(dig)
            )


class TwoNetworks(unittest.TestCase):
    """Three machines as Vagrant makes them. `eth0` leads to the internet, with the same address on each. They reach
    each other at `eth1`."""

    NAMES = ["store-1", "store-2", "store-3"]

    def setUp(self):
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="memberd-networks-"))
        self.machines = {}
        self.agents = []
        self.addCleanup(self.end)
        # Each machine mounts its own folder at /etc/memberd. The mount point exists only in this test's mount
        # namespace.
        layers = self.folder / "layers"
        layers.mkdir()
        subprocess.run(
            f"""mount -t tmpfs none {layers} && mkdir -p {layers}/upper/memberd {layers}/work &&
            mount -t overlay overlay -o lowerdir=/etc,upperdir={layers}/upper,workdir={layers}/work /etc""",
            shell=True,
            check=True,
        )
        self.addCleanup(subprocess.run, ["umount", "--lazy", "/etc", layers], check=True)
        subprocess.run("ip link add switch type bridge && ip link set switch up", shell=True, check=True)
        for number, name in enumerate(self.NAMES, 1):
            machine = self.machines[name] = NetworkNamespace(also=["--mount"])
            self.addCleanup(machine.close)
            machine.link(f"port{number}", "eth1", f"10.9.0.{number}", "switch")
            settings = self.folder / name
            settings.mkdir()
            self.on(
                name,
                f"""mount --bind {settings} /etc/memberd && mount -t tmpfs none /run
                ip link add eth0 type veth peer name gateway && ip link set gateway up && ip link set eth0 up
                ip address add 10.0.2.15/24 dev eth0 valid_lft 86400 preferred_lft 86400 &&
                    ip route add default via 10.0.2.2""",
            )

    def end(self):
        for process in self.agents:
            process.kill()
            process.wait()
        subprocess.run(["ip", "link", "del", "switch"], check=False)
        shutil.rmtree(self.folder, ignore_errors=True)

    def enter(self, name, *command):
        path = f"{pathlib.Path(web_test.MEMBERD).parent}:{os.environ['PATH']}"
        return [*self.machines[name].inside, "env", f"PATH={path}", *command]

    def on(self, name, script):
        done = subprocess.run(self.enter(name, "sh", "-ec", script), capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 0, f"{script}: {done.stderr}")
        return done.stdout

    def members(self, name):
        done = subprocess.run(
            self.enter(name, "memberctl", "members", "--format", "json"), capture_output=True, text=True, check=False
        )
        return (
            {each["name"]: (each["state"], each["address"]) for each in json.loads(done.stdout)}
            if done.returncode == 0
            else {}
        )

    def start(self, name):
        with open(self.folder / f"{name}.log", "wb") as log:
            command = self.enter(name, "memberd", "--config", "/etc/memberd/memberd.toml", "--name", name)
            self.agents.append(subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log))

    def test_the_commands_of_the_readme_make_a_cluster(self):
        first, *others = self.NAMES
        self.on(first, "memberctl keys generate /etc/memberd/keys && memberctl setup --cluster prod")
        self.start(first)
        self.assertTrue(eventually(lambda: self.members(first)))
        for name in others:
            shutil.copytree(self.folder / first / "keys", self.folder / name / "keys")
            self.on(name, "memberctl setup --join 10.9.0.1")
            self.start(name)

        expected = {name: ("alive", f"10.9.0.{number}:7747") for number, name in enumerate(self.NAMES, 1)}
        for name in self.NAMES:
            self.assertTrue(
                eventually(lambda name=name: self.members(name) == expected), f"{name}: {self.members(name)}"
            )
        # Nobody asks the first member to join anybody. The others find it.
        self.agents[0].kill()
        self.agents[0].wait()
        self.start(first)
        self.assertTrue(eventually(lambda: self.members(first) == expected), self.members(first))

    def test_an_export_of_the_first_machine_leads_to_the_network_of_the_cluster(self):
        first, second, _ = self.NAMES
        # The first interface has a public address, behind a firewall. The cluster's network is on a later one.
        for number, name in enumerate((first, second), 1):
            self.on(
                name,
                f"""ip address flush dev eth0; ip address flush dev eth1
                ip address add 203.0.113.{number}/24 dev eth0; ip route add default via 203.0.113.254
                ip link add lan up type bridge; ip link set eth1 master lan
                ip address add 10.9.0.{number}/24 dev lan""",
            )
        self.on(first, "memberctl setup --cluster prod")
        self.start(first)
        self.assertTrue(eventually(lambda: self.members(first)))
        self.on(first, f"memberctl export >{self.folder}/secret")
        self.on(second, f"memberctl setup --join {self.folder}/secret")
        self.start(second)

        expected = {first: ("alive", "10.9.0.1:7747"), second: ("alive", "10.9.0.2:7747")}
        for name in first, second:
            self.assertTrue(eventually(lambda name=name: self.members(name) == expected), self.members(name))
        seeds = json.loads(self.on(first, "memberctl export --json"))["seeds"]
        self.assertEqual(seeds, ["10.9.0.1:7747", "10.9.0.2:7747"], "a connection has shown the addresses")

    def test_a_repeated_setup_changes_nothing_although_a_seed_has_the_address_of_this_machine(self):
        first, second, _ = self.NAMES
        self.on(first, "memberctl setup --cluster prod")
        self.start(first)
        self.assertTrue(eventually(lambda: self.members(first)))
        self.assertIn("10.0.2.15:7747", self.on(first, f"memberctl export --json | tee {self.folder}/secret"))

        command = f"memberctl setup --join {self.folder}/secret"
        self.assertNotIn("Nothing has changed", self.on(second, command))
        self.assertIn("Nothing has changed", self.on(second, command))


class Loss(Machines):
    def test_a_machine_that_loses_packets_is_known_to_all(self):
        for name, port in (("near1", 7001), ("near2", 7002), ("near3", 7003)):
            self.start(name, "near", port)
        self.start("far", "far", 7004)
        self.assertTrue(eventually(lambda: len(self.members(7002)) == 4))

        # Each direction loses packets on arrival. Of a packet dropped on its way out, the sender's TCP would know, and
        # count no retransmission.
        for machine in ("near", "far"):
            self.on(machine, "nft add table inet x")
            self.addCleanup(self.on, machine, "nft delete table inet x")
            self.on(machine, "nft add chain inet x input { type filter hook input priority 0; }")
            self.on(machine, "nft add rule inet x input iif cluster numgen random mod 4 0 drop")
        causes = {"near1": "", "near2": "", "near3": "", "far": "loses many packets"}
        self.assertTrue(
            eventually(lambda: {name: each["cause"] for name, each in self.members(7002).items()} == causes, 150),
            self.members(7002),
        )

        for machine in ("near", "far"):
            self.on(machine, "nft flush table inet x")
        self.assertTrue(
            eventually(lambda: not any(each["cause"] for each in self.members(7002).values()), 150), self.members(7002)
        )


class Alerts(Machines):
    def firing(self):
        alerts = json.loads(get("http://127.0.0.1:9090/api/v1/alerts"))["data"]["alerts"]
        return {one["labels"]["alertname"] for one in alerts if one["state"] == "firing"}

    def expect(self, *names):
        self.assertTrue(eventually(lambda: self.firing() == set(names)), f"{self.firing()} instead of {names}")

    def test_are_fired_by_their_causes(self):
        agents = {"near1": 7001, "near2": 7002, "far1": 7003, "far2": 7004}
        for name, port in agents.items():
            self.start(name, name[:-1], port)
        for name, port in agents.items():
            link = "10.0.2.1" if name.startswith("near") else "10.0.2.2"
            self.assertTrue(eventually(lambda port=port, link=link: len(self.members(port, link)) == 4), name)
        self.offer("near1")
        self.offer("far1")
        # The same rules, but they don't wait.
        rules = (SOURCES / "cli/packaging/alerts.yml").read_text()
        pathlib.Path(self.folder, "alerts.yml").write_text(re.sub(r"\bfor: \w+", "for: 0s", rules))
        targets = json.dumps(["10.0.2.1:8001", "10.0.2.1:8002", "10.0.2.2:8003", "10.0.2.2:8004"])
        pathlib.Path(self.folder, "prometheus.yml").write_text(
            "global: {scrape_interval: 1s, evaluation_interval: 1s}\nrule_files: [alerts.yml]\n"
            f"scrape_configs: [{{job_name: memberd, static_configs: [{{targets: {targets}}}]}}]\n"
        )
        with program(
            "prometheus",
            f"--config.file={self.folder}/prometheus.yml",
            f"--storage.tsdb.path={self.folder}/data",
            "--web.listen-address=127.0.0.1:9090",
        ):
            query = urllib.parse.urlencode({"query": 'memberd_service_instances{service="web",state="ready"} == 2'})
            ready = f"http://127.0.0.1:9090/api/v1/query?{query}"
            self.assertTrue(eventually(lambda: len(json.loads(get(ready))["data"]["result"]) == 4))
            self.expect()

            self.kill("web on near1", "web on far1")
            self.expect("ServiceHasNoReadyInstance")
            self.offer("near1")
            self.expect()

            self.on("near", "ip link set cluster down")
            self.expect("ClusterIsSplit")
            self.on("near", "ip link set cluster up")
            self.expect()

            self.kill("far1", "far2")
            self.expect("ClusterHasFault")
            self.kill("near1", "near2")
            self.expect("NoAgentAnswers")


class Monitoring(Machines):
    def ask(self, query):
        """The result of a query: a map from instances to values. Prometheus must accept it."""
        answer = json.loads(get("http://127.0.0.1:9090/api/v1/query?" + urllib.parse.urlencode({"query": query})))
        return {one["metric"].get("instance", ""): float(one["value"][1]) for one in answer["data"]["result"]}

    def test_the_set_up_of_the_manual_works_as_written(self):
        page = (SOURCES / "docs/MONITORING.md").read_text()
        settings, scraping = (re.search(f"(?s)```{language}\n(.*?)```", page)[1] for language in ("toml", "yaml"))
        default = re.search(r"(?m)^http = .*\n", (SOURCES / "cli/packaging/memberd.toml.example").read_text())[0]

        def start_both(lines):
            pathlib.Path(self.folder, "memberd.toml").write_text(lines)
            for name in "near", "far":
                command = [
                    *self.enter(name),
                    web_test.MEMBERD,
                    "--config",
                    f"{self.folder}/memberd.toml",
                    "--name",
                    name,
                    "--cluster",
                    "prod",
                    "--insecure",
                    "--bind",
                    "0.0.0.0:7001",
                    "--join",
                    "10.0.1.1:7001",
                    "--runtime-dir",
                    f"{self.folder}/{name}",
                ]
                self.processes[name] = spawn_agent(command)

        def targets():
            return {
                one["labels"]["instance"]: one["targets"][0]
                for one in json.loads(get("http://127.0.0.1:7780/v1/targets/agents"))
            }

        start_both(default)
        self.assertTrue(eventually(lambda: len(targets()) == 2))
        self.assertIn(
            "memberd_info",
            get(f"http://{targets()['near']}/metrics"),
            "a new installation lists itself where it listens",
        )
        self.kill("near", "far")

        start_both(settings)
        self.assertTrue(eventually(lambda: len(targets()) == 2))
        self.offer("far", "web", {"metrics": ":7780/metrics"})
        of_three_agents = re.search(r"(?s)```yaml\n( +metric_relabel_configs:.*?)```", page)[1]
        for written, here in (
            ("  - job_name: services", of_three_agents + "  - job_name: services"),
            ("|birch|", "|near|"),
            ("//ash:", "//10.0.1.1:"),
            ("//birch:", "//10.0.1.2:"),
            ("/usr/share/memberd", str(SOURCES / "cli/packaging")),
        ):
            self.assertIn(written, scraping)
            scraping = scraping.replace(written, here)
        self.assertTrue(
            eventually(
                lambda: all("far/web/1" in get(f"http://10.0.1.{side}:7780/v1/targets/services") for side in (1, 2))
            )
        )
        pathlib.Path(self.folder, "prometheus.yml").write_text("global: {scrape_interval: 1s}\n" + scraping)
        with program(
            "prometheus",
            f"--config.file={self.folder}/prometheus.yml",
            f"--storage.tsdb.path={self.folder}/data",
            "--web.listen-address=127.0.0.1:9090",
        ):
            self.assertTrue(eventually(lambda: self.ask("up") == {"near": 1, "far": 1, "far/web/1": 1}))
            self.assertIn("ServiceHasNoReadyInstance", get("http://127.0.0.1:9090/api/v1/rules"))
            self.assertEqual(self.ask('memberd_info{job="memberd"}'), {"near": 1, "far": 1})
            self.assertEqual(self.ask('{job="memberd",service="web"}').keys(), {"near"})
            self.assertEqual(self.ask('{__tmp_keep!=""}'), {})

    def test_prometheus_finds_everything_and_keeps_the_dead(self):
        self.start("near", "near", 7001)
        self.start("far", "far", 7001)
        self.assertTrue(eventually(lambda: len(self.members(7001)) == 2))
        self.offer("far", "web", {"metrics": ":8001/metrics"})  # In place of an application, its agent answers.
        self.offer("far", "quiet")
        found = "".join(
            f"- {{job_name: {job}, "
            f"http_sd_configs: [{{url: 'http://10.0.1.1:8001/v1/targets/{kind}', refresh_interval: 1s}}]}}\n"
            for job, kind in (("memberd", "agents"), ("services", "services"))
        )
        pathlib.Path(self.folder, "prometheus.yml").write_text(
            f"global: {{scrape_interval: 1s}}\nscrape_configs:\n{found}"
        )
        with program(
            "prometheus",
            f"--config.file={self.folder}/prometheus.yml",
            f"--storage.tsdb.path={self.folder}/data",
            "--web.listen-address=127.0.0.1:9090",
        ):
            self.assertTrue(eventually(lambda: self.ask('up{job="memberd"}') == {"near": 1, "far": 1}))
            self.assertTrue(eventually(lambda: self.ask('up{job!="memberd"}') == {"far/web/1": 1}))
            self.assertEqual(self.ask('memberd_info{job="web",instance="far/web/1"}'), {"far/web/1": 1})

            self.kill("far")
            self.assertTrue(eventually(lambda: self.members(7001)["far"]["state"] == "dead"))
            time.sleep(3)  # Prometheus has asked again for its targets.
            self.assertEqual(self.ask("up"), {"near": 1, "far": 0, "far/web/1": 0})

            dashboard = json.loads((SOURCES / "cli/packaging/dashboard.json").read_text())
            for panel in dashboard["panels"]:
                for target in panel["targets"]:
                    query = target["expr"].replace("$cluster", "prod")
                    self.assertTrue(eventually(lambda query=query: self.ask(query)), f"{panel['title']}: {query}")


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    MISSING = [name for name in ["ip", "dig", "nft", "sysctl", "prometheus", "unshare"] if not shutil.which(name)]
    if os.geteuid() != 0 or MISSING:
        print("needs root, and:", *MISSING)
        sys.exit(77)
    enter_own_world()
    web_test.MEMBERD = os.path.abspath(sys.argv.pop(1))
    unittest.main(verbosity=2)
