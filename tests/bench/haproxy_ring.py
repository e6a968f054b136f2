#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""What the map of a ring costs HAProxy, by the number of instances. Prints the table of FIGURES.md.

    tests/bench/haproxy_ring.py

It uses the configuration of SERVICES.md. The instances have no server: HAProxy answers once it has found the owner.
Times are CPU time, so other load changes them little.
"""

import contextlib
import http.client
import mmap
import pathlib
import runpy
import subprocess
import tempfile
import time

from tests.support import SOURCES
from tests.support.page_steps import blocks
from tests.support.ports import free_ports
from tests.support.waits import wait_until

import memberd

EXAMPLE = runpy.run_path(str(SOURCES / "cli/packaging/examples/haproxy-ring"))
REQUESTS = 2000


def cpu_s(process: subprocess.Popen[bytes]) -> float:
    tasks = pathlib.Path(f"/proc/{process.pid}/task").glob("*/schedstat")
    return sum(int(task.read_text().split()[0]) for task in tasks) / 1e9


def measure(folder: pathlib.Path, count: int) -> str:
    members = {f"m{number}": {"services": [{"port": 10_000 + number}]} for number in range(count)}
    ring = memberd.Service.fixed("web", members).ring()
    began = time.process_time()
    lines = EXAMPLE["tree_lines"](ring)
    ring_map = EXAMPLE["Map"](f"{folder}/admin.sock", f"{folder}/web.map")
    ring_map.save(lines)
    made_ms = (time.process_time() - began) * 1e3
    port = free_ports(1)[0]
    config = blocks("SERVICES.md", "haproxy")[0].replace(":8000", f"127.0.0.1:{port}")
    config = config.replace("/run/haproxy", str(folder)).replace("/etc/haproxy", str(folder))
    (folder / "haproxy.cfg").write_text(config + "    http-request return status 200\n")
    with contextlib.ExitStack() as stack:
        haproxy = stack.enter_context(subprocess.Popen(["haproxy", "-q", "-db", "-f", folder / "haproxy.cfg"]))
        stack.callback(haproxy.kill)
        wait_until((folder / "admin.sock").exists, "HAProxy starts", 300)
        ring_map.state()
        connection = stack.enter_context(contextlib.closing(http.client.HTTPConnection("127.0.0.1", port)))
        begin = cpu_s(haproxy)
        for number in range(REQUESTS):
            connection.request("GET", f"/?key=user:{number}")
            reply = connection.getresponse()
            assert (reply.status, reply.read()) == (200, b"")
        served = cpu_s(haproxy)
        memory_mib = int(pathlib.Path(f"/proc/{haproxy.pid}/statm").read_text().split()[1]) * mmap.PAGESIZE / 2**20
        began = time.process_time()
        ring_map.load(lines)
        made_ms += (time.process_time() - began) * 1e3
        request_us, change_ms = (served - begin) / REQUESTS * 1e6, (cpu_s(haproxy) - served) * 1e3
        costs = f"{request_us:,.0f} µs | {change_ms:,.0f} ms | {made_ms:,.0f} ms | {memory_mib:.0f} MiB"
        return f"| {count:,} | {len(lines):,} | {costs} |"


def main() -> None:
    print(
        "| instances | prefixes | a request | a change of the ring | that change in `haproxy-ring` | HAProxy's memory |"
    )
    print("|---|---|---|---|---|---|")
    for count in 1, 10, 50, 200, 1000:
        with tempfile.TemporaryDirectory(prefix="memberd-haproxy-") as folder:
            print(measure(pathlib.Path(folder), count), flush=True)


main()
