"""Agents and programs in imitated pods: network and process namespaces. The agents get what
cli/packaging/image/kubernetes.yaml says.

    pods_test.py PROGRAMS POD_SERVER [unittest options]

Needs root, iproute2, nftables and python3-yaml. kubernetes_test.py applies the manifests to a real Kubernetes.
"""

import json
import pathlib
import socket
import subprocess
import sys
import time
import unittest

import yaml

from tests.support import SOURCES
from tests.support.commands import must
from tests.support.machines import enter_own_world, until
from tests.support.pods import PATIENCE_S, Network, Node, Pods, add_address, with_port

enter_own_world()

PROGRAMS, POD_SERVER = (pathlib.Path(sys.argv.pop(1)).resolve() for _ in range(2))
HTTP = "--http=:7780", "--http-public"


class PodsTest(Pods):
    programs = PROGRAMS

    def test_a_program_is_announced_at_the_address_of_its_pod_once_that_accepts_connections(self):
        node, other = self.start_cluster("10.9.0.1", "10.9.0.2")
        pods = [Network(self, f"10.9.1.{number}") for number in (1, 2, 3)]
        pods[0].serve(node)
        pods[1].run_container(node, POD_SERVER)
        pods[2].serve(node, "serve('web', 7000, listens='0.0.0.0:7000')")
        self.soon(lambda: [address for address, _ in other.instances()], [f"{pod.address}:7000" for pod in pods])
        self.assertIn("starting", [state for _, state in other.instances()])

        for pod in pods:
            pod.listen()

        self.soon(other.instances, [(f"{pod.address}:7000", "ready") for pod in pods])
        for pod in pods:
            until(lambda: self.accepts(pod.address), "it accepts", PATIENCE_S)

    @staticmethod
    def accepts(address):
        with socket.socket() as client:
            return client.connect_ex((address, 7000)) == 0

    def test_two_pods_of_a_node_keep_keys_at_the_same_port(self):
        (node,) = self.start_cluster("10.9.0.1")
        pods = [Network(self, f"10.9.1.{number}") for number in (1, 2)]
        for pod in pods:
            pod.serve(node, "keep('web', 7000, give=lambda keys: None, may_lose_writes=True)")
        web = node.cluster.service("web")

        self.soon(
            lambda: {getattr(web.owner(f"key-{number}"), "address", "") for number in range(50)},
            {"10.9.1.1:7000", "10.9.1.2:7000"},
        )

    def test_a_published_port_is_announced_at_the_address_of_the_node(self):
        (node,) = self.start_cluster("10.9.0.1")
        pod = Network(self, "10.88.0.2", node, "pod0")
        add_address(node, "10.88.0.1", "pod0")
        pod.must("ip", "route", "add", "default", "via", "10.88.0.1")
        node.must(
            "nft",
            "table ip ports { chain out { type nat hook output priority -100; "
            "ip daddr 10.9.0.1 tcp dport 7000 dnat to 10.88.0.2; }; }",
        )
        pod.serve(node)
        pod.listen()

        self.soon(node.instances, [("10.9.0.1:7000", "ready")])

    def test_an_address_on_the_bridge_of_docker_is_never_announced(self):
        (node,) = self.start_cluster("10.9.0.1")
        container = Network(self, "172.17.0.2", node, "docker0")
        add_address(node, "172.17.0.1", "docker0")
        container.listen()
        container.serve(node)

        self.assertEqual(until(node.instances, "an instance", PATIENCE_S), [("10.9.0.1:7000", "ready")])

    def test_an_agent_is_ready_only_once_it_has_joined_and_stays_so_in_a_partition(self):
        first = Node(self, "10.9.0.1")
        self.publish(first)
        self.soon(first.start("keys", *HTTP).readiness, (0, 200))
        stranger = Node(self, "10.9.0.2").start("other-keys", *HTTP)
        self.publish()
        late = Node(self, "10.9.0.3").start("keys", *HTTP)
        until(lambda: "key" in stranger.cluster.problem, "the stranger is refused", PATIENCE_S)
        for node in stranger, late:
            self.assertEqual(node.readiness(), (1, 503))
            self.assertEqual(node.cluster.problem.kind, "alone")
        self.assertEqual(
            json.loads(
                subprocess.run(
                    ["memberctl", "--runtime-dir", late.folder, "info", "--ready", "--json"],
                    capture_output=True,
                    check=False,
                ).stdout
            ),
            {"ready": False},
        )

        self.publish(first, late)
        self.soon(late.readiness, (0, 200))
        self.await_members(first, late)

        must("ip", "link", "set", first.name, "nomaster")
        self.soon(lambda: late.cluster.problem.kind in ("alone", "doubt"), True)
        time.sleep(1.5)  # /readyz answers from a snapshot.
        self.assertEqual(late.readiness(), (0, 200))

    def test_the_replacement_of_a_sole_pod_becomes_ready_though_the_lost_pod_stays_in_the_name(self):
        """Each case has a name of its own, so that all share one wait."""
        sole, partitioned, stranger, refusing = (Node(self, f"10.9.0.{number}") for number in (1, 2, 3, 4))
        names = {
            sole: ["10.9.0.101"],
            partitioned: ["10.9.0.101", "10.9.0.102"],
            stranger: [refusing.address],
            refusing: [],
        }
        self.publish()
        (self.folder / "hosts").write_text(
            "".join(f"{address} {node.name}\n" for node in names for address in (node.address, *names[node]))
        )
        for node in refusing, stranger, partitioned, sole:
            node.start("other-keys" if node is stranger else "keys", f"--join={node.name}:7747", *HTTP)
        self.assertEqual(sole.readiness(), (1, 503))

        until(lambda: time.sleep(1) or sole.readiness() == (0, 200), "it is ready", PATIENCE_S)

        time.sleep(2)
        self.assertEqual([node.readiness() for node in (partitioned, stranger)], [(1, 503)] * 2)
        self.assertEqual(sole.cluster.problem.kind, "alone")

    def test_the_agent_opens_only_its_gossip_port_on_the_node(self):
        (node,) = self.start_cluster("10.9.0.1")

        self.assertEqual([line.split()[4] for line in node.must("ss", "-Hlntu").splitlines()], ["10.9.0.1:7747"])

    def test_a_rollout_starts_no_two_pods_that_could_form_a_second_cluster(self):
        for name in "join", "sidecar":
            manifest = yaml.safe_load_all((SOURCES / f"cli/packaging/image/kubernetes-{name}.yaml").read_text())
            (deployment,) = (one["spec"] for one in manifest if one["kind"] == "Deployment")
            self.assertEqual(deployment.get("strategy"), {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}})

    def test_a_removed_node_has_left_and_its_keys_move(self):
        node, other = self.start_cluster("10.9.0.1", "10.9.0.2")
        Network(self, "10.9.1.1").serve(node)
        until(other.instances, "an instance", PATIENCE_S)

        self.assertEqual(node.delete(), 0)

        until(
            lambda: other.states()[node.name] == "left",
            "it has left, sooner than an announced restart would expire",
            20,
        )
        self.assertEqual(other.instances(), [])

    def test_nodes_and_pods_may_have_only_ipv6_or_addresses_from_240(self):
        for prefix in "fd09::", "240.9.0.":
            with self.subTest(prefix):
                (first,) = self.start_cluster(f"{prefix}1")
                others = [
                    Node(self, f"{prefix}{number}").start("keys", f"--bind={host}:7747", *HTTP)
                    for number, host in ((2, ""), (3, "0.0.0.0"))
                ]
                self.await_members(first, *others)
                self.soon(others[0].readiness, (0, 200))
                pods = [Network(self, f"{prefix}{number}") for number in (11, 12)]
                pods[0].serve(first)
                pods[1].run_container(first, POD_SERVER)
                self.soon(
                    lambda: [address for address, _ in others[0].instances()],
                    [with_port(pod.address, 7000) for pod in pods],
                )

    def test_an_agent_that_has_started_before_its_machine_had_ipv4_joins_an_ipv4_cluster(self):
        (first,) = self.start_cluster("10.9.0.1")
        late = Node(self, "fd09::2").start("keys", "--bind=0.0.0.0:7747", "--join=10.9.0.1:7747")

        add_address(late, "10.9.0.2", "eth0")

        self.await_members(first, late)
        self.soon(lambda: first.cluster.members()[late.name]["address"], "10.9.0.2:7747")


if __name__ == "__main__":
    unittest.main()
