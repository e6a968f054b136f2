"""Machines lose their address for a while, as under systemd-networkd while a switch reboots.

    lost_address_test.py BIN [CHECK]...

Each check has machines of its own, and all run side by side. Needs root and iproute2. That programs find the lease
store again is a step of store_test.py.
"""

import concurrent.futures
import contextlib
import pathlib
import signal
import sys
import tempfile

from tests.support.agents import Node
from tests.support.commands import must
from tests.support.machines import enter_own_world
from tests.support.namespaces import NetworkNamespace
from tests.support.waits import wait_until

LAN, DOCKER, PUBLIC = "10.9.0.{}", "172.17.0.1", "203.0.113.{}"


class Machine(Node):
    """Its eth0 is in the cluster's network. It also has an address of the form `other`."""

    def __init__(self, stack, switch, number, other):
        name, self.number = f"m{number}", number
        folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="memberd-address-")))
        self.network = NetworkNamespace(f"{switch}-{name}", LAN.format(number), switch)
        stack.callback(self.network.close)
        if other == DOCKER:
            self.ip("link add docker0 up type bridge")
            self.ip(f"address add {DOCKER}/16 dev docker0")
        else:
            self.network.link(f"{switch}p-{name}", "eth1", other.format(number), f"{switch}p")
        command = [*self.network.inside, BIN / "memberd", "--name", name, "--cluster", "prod", "--insecure"]
        command += ["--bind", "0.0.0.0:7747", "--runtime-dir", folder / "run", "--data-dir", folder / "data"]
        command += ["--join", "10.9.0.1:7747"] if number > 1 else []
        super().__init__(name, folder / "run", command, BIN / "memberctl", folder / "log")

    def ip(self, words):
        must(*self.network.inside, "ip", *words.split())

    def lose_address(self):
        self.ip("-4 address flush dev eth0")

    def gain_address(self):
        self.ip(f"address add {LAN.format(self.number)}/24 dev eth0")

    def restart(self, how):
        self.stop_agent(how)
        self.start_agent()

    def live(self):
        return {one["name"]: one["address"] for one in self.ask("members") or [] if one["state"] == "alive"}


def until(machine, condition, sentence):
    wait_until(condition, lambda: f"{sentence}: {machine.live()}\n{machine.log.read_text()}", 90, pause_s=0.5)


def expect_cluster(machines, form):
    """These machines show only each other as alive, at addresses of this form."""
    wanted = {machine.name: f"{form.format(machine.number)}:7747" for machine in machines}
    for machine in machines:
        until(machine, lambda machine=machine: machine.live() == wanted, f"{machine.name} shows {wanted}")


def move_to_public_network(machines):
    for machine in machines:
        machine.lose_address()
    for machine in machines:
        expect_cluster([machine], PUBLIC)
    for machine in machines[1:]:
        machine.ctl("join", "203.0.113.1:7747")
    expect_cluster(machines, PUBLIC)


def check_switch_reboot(start):
    machines = start(3, DOCKER)
    for machine in machines:
        machine.lose_address()
    for machine in machines:
        expect_cluster([machine], DOCKER)
    machines[1].restart(signal.SIGUSR1)
    for machine in machines:
        machine.gain_address()
    expect_cluster(machines, LAN)


def check_renumbering(start):
    machines = start(2, DOCKER)
    moved = machines[1]
    moved.lose_address()
    expect_cluster([moved], DOCKER)
    moved.number = 20
    moved.gain_address()
    expect_cluster(machines, LAN)


def check_restart_on_a_second_network(start):
    """The cluster works there, so only the saved addresses lead back."""
    machines = start(2, PUBLIC)
    move_to_public_network(machines)
    for machine, how in zip(machines, (signal.SIGUSR1, signal.SIGKILL)):
        machine.restart(how)
        expect_cluster(machines, PUBLIC)
    for machine in machines:
        machine.gain_address()
    expect_cluster(machines, LAN)


def check_addresses_that_return_one_by_one(start):
    *others, first = machines = start(3, PUBLIC)
    move_to_public_network(machines)
    logged = len(first.log.read_text())
    first.gain_address()
    until(first, lambda: "10.9.0.3:7747" in first.log.read_text()[logged:], "it tries its former address")
    expect_cluster(machines, PUBLIC)
    for machine in others:
        machine.gain_address()
    expect_cluster(machines, LAN)


def check_a_cluster_of_one(start):
    (machine,) = start(1, DOCKER)
    machine.lose_address()
    expect_cluster([machine], DOCKER)
    machine.gain_address()
    expect_cluster([machine], LAN)


def run_check(name, switch):
    def start(count, other):
        machines = [stack.enter_context(Machine(stack, switch, number + 1, other)) for number in range(count)]
        expect_cluster(machines, LAN)
        return machines

    for bridge in switch, f"{switch}p":
        must("ip", "link", "add", bridge, "up", "type", "bridge")
    with contextlib.ExitStack() as stack:
        globals()[name](start)


if __name__ == "__main__":
    enter_own_world()
    BIN = pathlib.Path(sys.argv[1]).resolve()
    CHECKS = sys.argv[2:] or [name for name in globals() if name.startswith("check_")]
    with concurrent.futures.ThreadPoolExecutor(len(CHECKS)) as pool:
        runs = {name: pool.submit(run_check, name, f"switch{number}") for number, name in enumerate(CHECKS)}
    for check, run in runs.items():
        print(f"FAILED: {check}: {run.exception()}" if run.exception() else f"ok: {check}")
    sys.exit(any(run.exception() for run in runs.values()))
