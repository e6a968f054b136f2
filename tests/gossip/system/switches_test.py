"""Machines lose their network one after the other, as when switches are updated. Only the partitioned member may be
declared dead.

    switches_test.py MEMBERD

Needs root and the Debian packages iproute2 and nftables.
"""

import json
import pathlib
import subprocess
import sys

from chaos.live import cluster
from tests.support.machines import until

PATIENCE_S = 60


def problem_of(agent):
    memberctl = pathlib.Path(sys.argv[1]).with_name("memberctl")
    info = subprocess.run(
        [memberctl, "--runtime-dir", f"/run/{agent.name}", "info", "--format", "json"],
        stdout=subprocess.PIPE,
        check=False,
    )
    return json.loads(info.stdout)["problem_kind"]


def wait_until(agents, condition, what):
    """Reads the agents' logs meanwhile."""

    def is_true():
        if condition():
            return True
        agents.follow(0.5)
        return False

    until(is_true, what, PATIENCE_S, pause_s=0)


def main():
    if "--outside" not in sys.argv:
        return cluster.enter_namespaces(sys.argv)
    cluster.expect_own_namespace(sys.argv[-1])
    network = cluster.Network(5)
    with cluster.Cluster(cluster.Memberd(sys.argv[1], "local"), network) as agents:
        for victim in agents.agents[:3]:
            others = [agent for agent in agents.agents if agent is not victim]
            for agent in agents.agents:
                agent.deaths.clear()
            network.cut([victim.name])
            wait_until(
                agents,
                lambda: problem_of(victim) in ("doubt", "alone"),
                f"{victim.name} reports that it may be partitioned",
            )
            assert len(victim.alive) == len(agents.agents), (
                f"{victim.name} declared members dead before it doubted itself: {victim.deaths}"
            )
            wait_until(agents, lambda: victim.alive == {victim.name}, f"{victim.name} gives up on the other members")
            wait_until(
                agents,
                lambda: all(victim.name not in agent.alive for agent in others),
                f"{victim.name} is declared dead",
            )
            network.heal()
            wait_until(agents, agents.is_whole, f"the cluster is whole after the return of {victim.name}")
            agents.follow(3)
            for agent in others:
                assert {name for _, name in agent.deaths} == {victim.name}, (
                    f"{agent.name} declared dead: {agent.deaths}"
                )
    print("only the partitioned members were ever dead")
    return 0


if __name__ == "__main__":
    sys.exit(main())
