"""What fails for one program is avoided by all programs of its machine, and by what they find over HTTP and DNS. What
is busy for one program is busy for all.

    outlier_ejection_test.py MEMBERD
"""

import json
import os
import signal
import sys
import tempfile
import time
import urllib.request

from tests.support.agents import free_ports, start_agent
from tests.support.commands import expect
from tests.support.waits import wait_until

import memberd

SERVED = (8001, 8002, 8003, 8004)


def keep_busy(service, port):
    """Has ten requests in flight to one instance, until this process is killed."""
    requests = []
    while len(requests) < 10:
        requests += [one for one in [service.pick(by="round_robin")] if one.port == port]
    while True:
        time.sleep(1)


def main():
    (port, http), agents, clusters = free_ports(2), [], []
    with tempfile.TemporaryDirectory(prefix="memberd-answers-") as root:
        try:
            agents.append(start_agent(sys.argv[1], root, "a", port, port, options=("--http", f"127.0.0.1:{http}")))
            clusters += [memberd.connect(f"{root}/a") for _ in range(2)]
            asking, other = (cluster.service("web") for cluster in clusters)
            for served in SERVED:
                clusters[0].serve("web", served, listens=f"127.0.0.1:{served}")

            def picked():
                return {other.pick(by="round_robin").port for _ in range(20)}

            def over_http():
                with urllib.request.urlopen(
                    f"http://127.0.0.1:{http}/v1/events?follow&service=web", timeout=10
                ) as lines:
                    return {int(address.rpartition(":")[2]) for address in json.loads(lines.readline())["ready"]}

            def ask():
                with asking.pick(by="round_robin") as instance:
                    if instance.port == 8001:
                        instance.failed()
                # Not picked(): each of its picks counts as a success, and they would outweigh the failures.
                return {one.port for one in other.instances() if one.rests}

            wait_until(lambda: picked() == set(SERVED), "the other program uses all instances")
            child = os.fork()
            if child == 0:
                keep_busy(asking, 8001)
            try:
                wait_until(
                    lambda: {other.pick().port for _ in range(50)} == {8002, 8003, 8004},
                    "what is busy for a third program gets less",
                )
            finally:
                os.kill(child, signal.SIGKILL)
                os.waitpid(child, 0)
            wait_until(lambda: {other.pick().port for _ in range(50)} == set(SERVED), "its requests end with it")
            wait_until(lambda: ask() == {8001}, "the agent ejects what fails")
            wait_until(lambda: picked() == {8002, 8003, 8004}, "it avoids what fails for the first one")
            wait_until(lambda: over_http() == {8002, 8003, 8004}, "so do programs that ask over HTTP")
            expect(
                len(other.instances()) == 4 and other.instances()[0].state == "ready",
                "the instance itself has not changed",
            )
            wait_until(lambda: picked() == over_http() == set(SERVED), "after a rest, it gets requests again")
        finally:
            for cluster in clusters:
                cluster.close()
            for agent in agents:
                agent.kill()
                agent.communicate()


main()
