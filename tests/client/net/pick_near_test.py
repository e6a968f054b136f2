"""How many requests cross the border of their zone, with and without pick(near=True): three agents in three zones, with
two instances each.

pick_near_test.py MEMBERD
"""

import sys
import tempfile

from tests.support.agents import free_ports, start_agent
from tests.support.commands import expect
from tests.support.waits import wait_until

import memberd

ZONES = ("eu-1", "eu-2", "eu-3")
REQUESTS = 1000


def main():
    ports, agents, clusters = free_ports(3), [], []
    with tempfile.TemporaryDirectory(prefix="memberd-near-") as root:
        try:
            for zone, port in zip(ZONES, ports):
                agents.append(start_agent(sys.argv[1], root, zone, port, ports[0], options=("--zone", zone)))
                clusters.append(memberd.connect(f"{root}/{zone}"))
            served = [[cluster.serve("web", port) for port in (8001, 8002)] for cluster in clusters]

            def crossed(**how):
                """Requests of all zones that were served in another one."""
                return sum(
                    cluster.service("web").pick(**how).zone != zone
                    for zone, cluster in zip(ZONES, clusters)
                    for _ in range(REQUESTS)
                )

            wait_until(
                lambda: all(len(cluster.service("web").instances()) == 6 for cluster in clusters),
                "all know all instances",
            )
            anywhere, near = crossed(), crossed(near=True)
            print(f"of {3 * REQUESTS} requests, {anywhere} crossed zones, and {near} with near=True")
            expect(near == 0 and 0.6 < anywhere / REQUESTS / 3 < 0.73, "requests stay near only if they should")

            for instance in served[0]:
                instance.drain()
            wait_until(
                lambda: crossed(near=True) == REQUESTS,
                "a zone without a ready instance uses the others, and only that one does",
            )
        finally:
            for cluster in clusters:
                cluster.close()
            for agent in agents:
                agent.kill()
                agent.communicate()


main()
