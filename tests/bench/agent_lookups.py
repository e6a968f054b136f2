#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""The agent's CPU time for one lookup: of a key's owner, and of a service's addresses. Prints the table of FIGURES.md.

    tests/bench/agent_lookups.py build/release/bin

chaos/size/feeder.py plays the other members, and each has an instance of the service.
"""

import pathlib
import socket
import statistics
import struct
import subprocess
import sys
from collections.abc import Callable

import msgpack
import zmq

from tests.support import SOURCES

sys.path.append(str(SOURCES / "chaos/size"))
from large_cluster import LargeCluster, cpu_s, enter_namespaces, wait_until_quiet

ROUNDS, CALLS_PER_ROUND = 5, 300
QUERY = struct.pack("!6H", 1, 0x100, 1, 0, 0, 0) + b"\4node\7service\5large\0" + struct.pack("!HH", 1, 1)
QUERIES_AT_ONCE = 16
CONTAINER_COUNT = 100


def measure(name: str, cluster: LargeCluster, call: Callable[[], object], lookups_per_call: int = 1) -> None:
    pid, costs = cluster.agent.process.pid, []
    wait_until_quiet(pid)
    call()
    for _ in range(ROUNDS):
        before = cpu_s(pid)
        for _ in range(CALLS_PER_ROUND):
            call()
        costs.append((cpu_s(pid) - before) / CALLS_PER_ROUND / lookups_per_call)
    print(f"| {name} | {1e6 * statistics.median(costs):,.0f} µs |", flush=True)


def measure_owners(cluster: LargeCluster) -> None:
    with zmq.Context() as context, context.socket(zmq.DEALER) as client:
        client.connect(f"ipc://{cluster.agent.runtime_dir}/control.sock")
        request = msgpack.packb([1, 1, "ring_lookup", {"keys": ["a"], "service": "node", "replicas": 1}])

        def ask() -> None:
            client.send(request)
            assert msgpack.unpackb(client.recv())[3][0]["owner"]

        measure("`ring_lookup` on the local socket, among 1,000 instances", cluster, ask)
    measure("the same by `/v1/owners`", cluster, lambda: cluster.agent.get("/v1/owners?service=node&key=a"))


def measure_dns(name: str, cluster: LargeCluster) -> None:
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.settimeout(60)

        def ask() -> None:
            for _ in range(QUERIES_AT_ONCE):
                client.sendto(QUERY, cluster.agent.dns)
            for _ in range(QUERIES_AT_ONCE):
                assert client.recv(512)[7] > 0, "the answer has no address"

        measure(name, cluster, ask, QUERIES_AT_ONCE)


def main() -> None:
    programs = pathlib.Path(sys.argv[1]).resolve()
    enter_namespaces()
    print("| lookup | CPU time |\n|---|---|")
    with LargeCluster(programs, 1000) as cluster:
        measure_owners(cluster)
        measure_dns("a DNS query for the addresses of 1,000 instances", cluster)
    with LargeCluster(programs, 3) as cluster:
        measure_dns("the same for 3 instances", cluster)
        commands = "".join(
            f"link add v{number} type veth peer name p{number}\naddr add fe80::{number + 1}/64 dev v{number} nodad\n"
            for number in range(CONTAINER_COUNT)
        )
        subprocess.run(["ip", "-batch", "-"], input=commands, text=True, check=True)
        measure_dns(f"the same beside the interfaces of {CONTAINER_COUNT} containers", cluster)


main()
