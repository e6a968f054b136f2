"""An instance that fails for two machines, but not for the third, is ejected for all by its own agent.

outlier_votes_test.py MEMBERD MEMBERCTL
"""

import pathlib
import subprocess
import sys
import tempfile

from tests.support.agents import free_ports, start_agent
from tests.support.commands import expect
from tests.support.waits import wait_until

import memberd

NAMES = "abcd"


def main():
    program, memberctl = sys.argv[1:]
    ports, agents, clusters = free_ports(len(NAMES)), {}, {}
    with tempfile.TemporaryDirectory(prefix="memberd-complaints-") as root:
        try:
            for name, port in zip(NAMES, ports):
                settings = pathlib.Path(root, f"{name}.toml")
                settings.write_text('complaints = "drain"\n' if name == "d" else "")
                agents[name] = start_agent(program, root, name, port, ports[0], options=("--config", settings))
                clusters[name] = memberd.connect(f"{root}/{name}")

            def ctl(*words):
                done = subprocess.run(
                    [memberctl, "--runtime-dir", f"{root}/d", *words],
                    capture_output=True,
                    text=True,
                    timeout=60,
                    check=False,
                )
                return done.stdout + done.stderr

            def fail_on(sick, service):
                """Programs on a and b send requests. Returns what c knows of the sick instance."""
                for name in "ab":
                    with clusters[name].service(service).pick(by="round_robin") as instance:
                        if instance.member == sick:
                            instance.failed()
                return next(one for one in clusters["c"].service(service).instances() if one.member == sick)

            def serve(service):
                for name in "bcd":
                    clusters[name].serve(service, 8001, listens="0.0.0.0:8001")
                wait_until(
                    lambda: all(len(cluster.service(service).instances()) == 3 for cluster in clusters.values()),
                    "all know all instances",
                )

            serve("web")
            wait_until(lambda: fail_on("d", "web").state == "unhealthy", "d is sick, although c has no trouble with it")
            reason = fail_on("d", "web").reason
            expect(reason == "requests from a and b fail", f"everybody knows why: {reason}")
            wait_until(lambda: "requests from a to a service of d fail" in ctl("why", "d"), "`why` says who complained")
            expect("ready again" in ctl("ready", "web"), "the operator can end it")
            wait_until(lambda: clusters["a"].service("web").instances()[-1].state == "ready", "d is well again")

            serve("shop")
            wait_until(
                lambda: fail_on("c", "shop") and "requests from a and b fail" in ctl("services", "shop"),
                "c only shows it",
            )
            expect(fail_on("c", "shop").state == "ready", "because its configuration says nothing")
        finally:
            for cluster in clusters.values():
                cluster.close()
            for agent in agents.values():
                agent.kill()
                agent.communicate()


main()
