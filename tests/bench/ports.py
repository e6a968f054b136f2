#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Measures what the agent needs to know where the services of its machine listen, as CPU time within 10 s.

    tests/bench/ports.py MEMBERD

Compare with the first line: that is the agent without services.
"""

from __future__ import annotations

import json
import os
import pathlib
import socket
import sys
import tempfile
import time

from tests.support.agents import free_ports, start_agent

COUNT, TIME_S = 256, 10


def cpu_ms(pid: int) -> float:
    """User and system time of the process."""
    fields = pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return 1000 * (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def measure(count: int, listens: bool) -> float:
    (port,) = free_ports(1)
    with tempfile.TemporaryDirectory(prefix="memberd-bench-") as root:
        agent = start_agent(sys.argv[1], root, "a", port, port)
        time.sleep(2)
        # The sockets have their ports already. A client gets an answer only after listen().
        servers = [socket.socket() for _ in range(count)]
        try:
            before = cpu_ms(agent.pid)
            with socket.socket(socket.AF_UNIX) as connection:
                connection.connect(f"{root}/a/services.sock")
                replies = connection.makefile()
                for number, server in enumerate(servers, 1):
                    server.bind(("127.0.0.1", 0))
                    if listens:
                        server.listen()
                    request = {"op": "serve", "service": "web", "number": number, "port": server.getsockname()[1]}
                    connection.sendall(json.dumps(request).encode() + b"\n")
                    assert json.loads(replies.readline())["ok"]
                registered = cpu_ms(agent.pid)
                time.sleep(TIME_S)
                print(f"   to register them: {registered - before:.0f} ms", file=sys.stderr)
                return cpu_ms(agent.pid) - registered
        finally:
            for server in servers:
                server.close()
            agent.kill()
            agent.communicate()


def main() -> None:
    print(f"| the agent's CPU time in {TIME_S} s | ms |\n|---|---|")
    for what, count, listens in (
        ("no services", 0, True),
        (f"{COUNT} services that listen", COUNT, True),
        (f"{COUNT} services that don't listen yet", COUNT, False),
    ):
        print(f"| {what} | {measure(count, listens):.0f} |", flush=True)


if __name__ == "__main__":
    main()
