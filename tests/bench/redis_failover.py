#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Redis under memberd's driver and under Sentinel, with the same faults and clients that write all the time. Prints
the table of FIGURES.md.

    redis_failover.py BIN

Both systems run at once, each on three machines. Under Sentinel, one client uses the virtual IP and another asks
Sentinel, so both see the same failover. Needs root, systemd-container, redis-server, redis-sentinel, etcd-server,
iproute2 and nftables. Takes about six minutes.
"""

import concurrent.futures
import contextlib
import os
import pathlib
import signal
import sys
import time
from collections.abc import Callable
from typing import Any

from tests.failover.system.redis_faults import Cluster
from tests.failover.system.redis_lab import Client, Host, Lab, Writer, info
from tests.failover.system.sentinel_lab import PASSWORD, VIP, SentinelLab, sentinel_lab
from tests.support.commands import must
from tests.support.machines import enter_own_world, until

sys.dont_write_bytecode = True


CLIENT_TIMEOUT_S = 0.5
PARTITION_S = 15
REBOOT_S = 8
IDLE_S = 20


class Driver:
    """The recipe for `memberctl run`, in network namespaces."""

    password = ""

    def __init__(self, lab: Lab) -> None:
        self.lab, self.hosts = lab, lab.hosts
        lab.start_recipe(lab.hosts[0])
        lab.await_replicas(0)
        for host in lab.hosts[1:]:
            lab.start_recipe(host)

    def clients(self, beside: Host | None) -> list[Callable[[], Client]]:
        return [lambda: Client(self.lab.vip, timeout_s=CLIENT_TIMEOUT_S, namespace=beside.name if beside else None)]

    def settle(self) -> Host:
        self.lab.await_replicas(2)
        time.sleep(2)
        return self.lab.await_replicas(2)

    def move(self, primary: Host) -> None:
        successor = next(host.name for host in self.hosts if host is not primary)
        until(lambda: self.lab.memberctl("move", "redis", "--to", successor)[0] == 0, "the move is accepted", 30)

    def kill_server(self, primary: Host) -> None:
        os.kill(int(info(primary.address)["process_id"]), signal.SIGKILL)

    def plug(self, host: Host, is_plugged: bool) -> None:
        host.plug(is_plugged)
        if is_plugged and host.processes and all(process.poll() is not None for process in host.processes):
            self.boot(host)  # A supervisor exits if an overloaded machine is slow to kill its program.

    def shut_down(self, host: Host) -> None:
        for process in host.processes:
            process.terminate()
        for process in host.processes:
            process.wait()

    def power_off(self, host: Host) -> None:
        host.kill_all()

    def boot(self, host: Host) -> None:
        host.plug(True)
        self.lab.start_recipe(host)


class Sentinel:
    """The Sentinel recipe, on machines with systemd."""

    password = PASSWORD

    def __init__(self, lab: SentinelLab) -> None:
        self.lab, self.hosts, self.sentinels = lab, lab.machines, list(lab.machines)

    def clients(self, beside: Any) -> list[Callable[[], Client]]:
        namespace = f"/proc/{beside.init}/ns/net" if beside else None
        return [
            lambda: Client(VIP, PASSWORD, timeout_s=CLIENT_TIMEOUT_S, namespace=namespace),
            lambda: self.discover([beside] if beside else list(self.sentinels), namespace),
        ]

    def discover(self, sentinels: list[Any], namespace: str | None) -> Client:
        """As Sentinel's guidelines for clients say."""
        for host in sentinels:
            with contextlib.suppress(OSError):
                sentinel = self.lab.sentinel(host, CLIENT_TIMEOUT_S, namespace)
                address = sentinel("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "redis")[0]
                self.sentinels.sort(key=lambda other: other is not host)
                break
        else:
            raise ConnectionError("no Sentinel answers")
        client = Client(address, PASSWORD, timeout_s=CLIENT_TIMEOUT_S, namespace=namespace)
        if client("ROLE")[0] != "master":
            raise ConnectionError("that is no primary")
        return client

    def settle(self) -> Any:
        self.lab.settled()
        time.sleep(2)
        return self.lab.settled()

    def move(self, primary: Any) -> None:
        self.lab.fail_over(primary)

    def kill_server(self, primary: Any) -> None:
        primary.must("systemctl", "kill", "--signal=KILL", "redis-server")

    def plug(self, host: Any, is_plugged: bool) -> None:
        Cluster.plug(host, is_plugged)

    def shut_down(self, host: Any) -> None:
        Cluster.shell(host, "systemctl poweroff")
        host.container.wait(180)
        host.power_off()

    def power_off(self, host: Any) -> None:
        host.power_off()

    def boot(self, host: Any) -> None:
        Cluster.boot(host)


System = Driver | Sentinel


def planned_move(system: System, primary: Any) -> None:
    system.move(primary)
    until(lambda: info(primary.address, system.password).get("role") == "slave", "the old primary is a replica", 60)


def kill_server(system: System, primary: Any) -> None:
    system.kill_server(primary)


def cut_power(system: System, primary: Any) -> None:
    system.plug(primary, False)
    system.power_off(primary)
    time.sleep(REBOOT_S)
    system.boot(primary)


def partition(system: System, primary: Any) -> None:
    system.plug(primary, False)
    time.sleep(PARTITION_S)
    system.plug(primary, True)


def reboot_all(system: System, primary: Any) -> None:
    for host in sorted(system.hosts, key=lambda one: one is primary):
        system.shut_down(host)
        time.sleep(REBOOT_S if host is primary else 1)
        system.boot(host)
        system.settle()


# The name of each row, its fault, and whether the client is on the primary's machine.
ROWS: list[tuple[str, Callable[[System, Any], None], bool]] = [
    ("planned move", planned_move, False),
    ("rolling reboot", reboot_all, False),
    ("the primary's server is killed", kill_server, False),
    ("the primary's machine loses power", cut_power, False),
    ("partition, client with the majority", partition, False),
    ("partition, client with the primary", partition, True),
]


def cpu_of_checks_s(host: Host) -> float:
    """Of the children that have ended. Requires that no process with such children ends meanwhile."""
    ticks = 0
    for pid in must("ip", "netns", "pids", host.name).split():
        with contextlib.suppress(OSError):
            ticks += sum(
                map(
                    int, pathlib.Path(f"/proc/{pid}/stat").read_text(encoding="utf-8").rpartition(")")[2].split()[13:15]
                )
            )
    return ticks / os.sysconf("SC_CLK_TCK")


def print_cpu_of_checks(lab: Lab, primary: Host) -> None:
    before = [cpu_of_checks_s(host) for host in lab.hosts]
    time.sleep(IDLE_S)
    for host, used_s in zip(lab.hosts, before):
        share = (cpu_of_checks_s(host) - used_s) / IDLE_S
        print(
            f"The driver's checks on {'the primary' if host is primary else 'a replica'} take {share:.2%} of a core.",
            flush=True,
        )


def measure(system: System) -> list[str]:
    rows, primary = [], system.settle()
    if isinstance(system, Driver):
        print_cpu_of_checks(system.lab, primary)
    for name, fault, is_beside in ROWS:
        writers = [Writer(connect) for connect in system.clients(primary if is_beside else None)]
        time.sleep(1)
        fault(system, primary)
        for writer in writers:
            writer.await_write()
        primary = system.settle()
        cells = []
        for writer in writers:
            writer.await_write()
            lost = writer.count_lost(Client(primary.address, system.password))
            cells.append(f"{writer.longest_pause_s():.1f} s | {lost:,}")
        rows.append(" | ".join(cells))
        print(f"{type(system).__name__}, {name}: {rows[-1]}", file=sys.stderr, flush=True)
    return rows


def main() -> None:
    enter_own_world()
    binaries = pathlib.Path(sys.argv[1]).resolve()
    os.environ["PATH"] = f"{binaries}:{os.environ['PATH']}"
    lab = Lab()
    with sentinel_lab(binaries) as sentinels, lab.store(), concurrent.futures.ThreadPoolExecutor() as pool:
        systems: list[System] = [Driver(lab), Sentinel(sentinels)]
        columns = list(pool.map(measure, systems))
    titles = ("driver", "Sentinel, virtual IP", "Sentinel, its own client")
    print("| fault | " + "".join(f"{title}: pause | lost writes | " for title in titles).strip())
    print("|---" * 7 + "|")
    for (name, _, _), ours, theirs in zip(ROWS, *columns):
        print(f"| {name} | {ours} | {theirs} |")


if __name__ == "__main__":
    main()
