"""A fleet goes through a random life cycle, while a client asks DNS and the status on every machine, and compares them
with the truth.

    life_cycle_test.py MEMBERD MEMBERCTL [--seed N] [--changes N]

Machines are launched, shut down, cut from power, booted, rebooted, cloned and terminated, and their names and addresses
are reused. Halfway, and now and then at random, the encryption key is rotated, and most machines are terminated at
once. After each change, within the detection time and the status's grace:

* On every machine, DNS offers exactly the instances that run, and the live members are the machines that are on.
* The status is "All is well" on every machine if that is true, and on none if it isn't.

Both must then hold until the next change. At no time may a machine offer an instance that had not run before the change
either, or deny a service whose instance the change has not touched. A seed repeats the changes, but not their timing.
Needs root and iproute2.
"""

import argparse
import contextlib
import http.client
import json
import os
import random
import shutil
import signal
import sys
import tempfile
import time

from tests.fleet.system.cloned_machines import DNS_PORT, HTTP_PORT, NETWORK, Machine, Site
from tests.support.machines import enter_own_world
from tests.support.queries import NO_ERROR, NXDOMAIN, ask_http, read_dns, send_dns
from tests.support.safety import expect_safe
from tests.support.waits import wait_until

# The longest detection time under load (DETECTION.md), and the grace of docs/MONITORING.md.
DETECTION_S, GRACE_S = 20, 10
HOLD_S = 1.5  # how long all answers must be right before the next change
REFUSAL, REFUSAL_SHOWN_S = "Two machines have the name", 60
SERVICES = ("web", "job")  # Every machine declares the first, and some the second.
NAMES = ("ash", "birch", "cedar", "elm", "fir", "hazel", "larch", "oak")
HOSTS, SEED_HOSTS, SPOT_HOSTS_FROM = range(1, 9), (1, 2, 3), 11
RUNNING_MIN, MACHINES_MAX = 3, 6
STARTS_MAX = 4  # The fifth start without an orderly stop is a crash loop, and so a fault of its own.


class Fleet:
    """The truth, and the changes of it. Each change returns the machines that it has touched, or None if it isn't
    possible now."""

    def __init__(self, site, chance):
        self.site, self.chance = site, chance
        self.machines = []  # on or off
        self.terminated = []  # permanent members that the operator has yet to forget
        # By service: the ephemeral members that are gone, of which one stays listed as its last declarer.
        self.orphans = {}
        self.snapshots = []  # machines as they were, with copies of their disks
        self.locked_out = set()  # ephemeral members that have missed a key rotation
        self.secret = None
        self.refused_at = {}  # by name: when its clone was last refused
        self.check_meanwhile = lambda: None  # what must hold during a change that takes long
        self.settle = lambda touched: None  # waits until all answers are right, between two steps of a change

    def running(self):
        return [machine for machine in self.machines if machine.is_on]

    def instances(self, service):
        return {machine.address for machine in self.running() if service in machine.programs}

    def declared(self):
        """The services of the machines that run, or are permanent."""
        declarers = [each for each in self.machines + self.terminated if each.is_on or not is_ephemeral(each)]
        return {service for each in declarers for service in each.declared()}

    def faults(self):
        absent = [
            machine for machine in self.machines + self.terminated if not machine.is_on and not is_ephemeral(machine)
        ]
        failed = [machine for machine in self.running() if machine.declared() != set(machine.programs)]
        return [
            *(f"{each} is absent" for each in absent),
            *(f"a program of {each} doesn't run" for each in failed),
            *(f"no member is left for {service}" for service in self.orphans),
        ]

    def pick(self, choices):
        choices = list(choices)
        return self.chance.choice(choices) if choices else None

    def victim(self):
        """A machine that may go: enough others stay, and one of them at the address of a seed."""
        running = self.running()
        return self.pick(
            machine
            for machine in running
            if len(running) > RUNNING_MIN
            and any(other is not machine and other.host in SEED_HOSTS for other in running)
        )

    def free_place(self, other_than=None):
        """A name and an address that no machine has. Those of terminated machines are free."""
        taken = [*self.machines, *filter(None, [other_than])]
        return (
            self.pick(name for name in NAMES if all(name != each.name for each in taken)),
            self.pick(host for host in HOSTS if all(host != each.host for each in taken)),
        )

    def set_up(self, machine, *options):
        machine.ctl(
            "setup",
            "--dir",
            self.site.own_disk / "etc",
            *(["--join", "-"] if self.secret else ["--cluster", "prod"]),
            *options,
            input=self.secret,
        )

    def export(self):
        self.secret = self.running()[0].ctl(
            "export", *(word for host in SEED_HOSTS for word in ("--seed", f"{NETWORK}.{host}"))
        )

    def start(self, machine, may_fail=True):
        """Starts the programs and the agent of a machine that has power. The web server may fail to start."""
        for service in sorted(machine.declared()):
            if service != "web" or not may_fail or self.chance.random() > 0.2:
                machine.start_program(service)
        machine.start_agent()
        self.terminated = [each for each in self.terminated if each.name != machine.name]
        self.orphans = {service: gone for service, gone in self.orphans.items() if service not in machine.declared()}
        return [machine]

    def stop(self, machine):
        stop = self.chance.choice([machine.shut_down, machine.cut_power])
        (stop if machine.starts < STARTS_MAX else machine.shut_down)()
        for service in machine.declared() - self.declared():
            self.orphans[service] = machine
        return [machine]

    def found(self):
        for host in SEED_HOSTS:
            self.add(NAMES[host - 1], host, [], may_fail=False)
            if not self.secret:
                self.export()
        return self.machines

    def add(self, name, host, options, may_fail=True, services=None):
        machine = Machine(self.site, name, host, self.site.new_disk())
        for service in services or SERVICES[: 1 if self.chance.random() < 0.6 else 2]:
            machine.declare(service)
        machine.power_on()
        self.set_up(machine, *options)
        self.machines.append(machine)
        return self.start(machine, may_fail)

    def is_orphan(self, name):
        return any(gone.name == name for gone in self.orphans.values())

    def launch(self):
        name, host = self.free_place()
        if len(self.machines) < MACHINES_MAX and not self.is_orphan(name):
            return self.add(name, host, self.chance.choice([[], ["--ephemeral", "2s"]]))

    def clone(self):
        """Boots an older snapshot under another name and address. Its original may be on, off or terminated."""
        snapshot = self.pick(self.snapshots)
        name, host = self.free_place(snapshot)
        if snapshot and len(self.machines) < MACHINES_MAX and not self.is_orphan(name):
            machine = Machine(self.site, name, host, self.site.new_disk(snapshot.disk))
            self.machines.append(machine)
            machine.power_on()
            return self.start(machine)

    def clone_with_the_same_name(self):
        """The copy of a running machine gives up, and never displaces its original."""
        original = self.pick(self.running())
        twin = Machine(self.site, original.name, self.free_place()[1], self.site.new_disk(original.disk))
        twin.power_on()
        try:
            twin.start_agent()
            end = time.monotonic() + DETECTION_S + GRACE_S
            while twin.agent.poll() is None and time.monotonic() < end:
                self.check_meanwhile()
                time.sleep(0.1)
            assert twin.agent.poll() == 1, "the clone gives up"
            self.refused_at[twin.name] = time.monotonic()
        finally:
            twin.cut_power()
        return []

    def power_off(self):
        if machine := self.victim():
            return self.stop(machine)

    def boot(self, machine=None):
        if machine := machine or self.pick(each for each in self.machines if not each.is_on):
            machine.power_on()
            if machine in self.locked_out:
                self.locked_out.remove(machine)
                self.set_up(machine)
            return self.start(machine)

    def reboot(self, machine=None):
        """After a power cut, the machine is back before any peer has declared it dead."""
        machine = machine or self.pick(self.running())
        self.stop(machine)
        return self.boot(machine)

    def restart_agent(self):
        machine = self.pick(self.running())
        machine.stop_agent(signal.SIGUSR1)
        machine.start_agent()
        return []

    def terminate(self):
        if machine := self.victim():
            self.stop(machine)
            self.machines.remove(machine)
            self.terminated += [] if is_ephemeral(machine) else [machine]
            return [machine]

    def terminate_most(self):
        """An autoscaler launches more ephemeral machines than run, and then takes their power at once."""
        count, batch = len(self.running()) + 1, []
        for number in range(count):
            batch += self.add(f"spot-{number}", SPOT_HOSTS_FROM + number, ["--ephemeral", "2s"], services=["web"])
        self.settle(batch)
        for machine in batch:
            machine.cut_power()
            self.machines.remove(machine)
        self.settle(batch)
        permanent = [each for each in self.machines + self.terminated if not is_ephemeral(each)]
        names, operator = [machine.name for machine in batch], self.running()[0]
        if permanent and all(each.is_on for each in permanent):
            wait_until(lambda: "spot-" not in operator.ctl("members"), "the fleet forgets them", pause_s=0.5)
        else:
            # The survivors may be a minority, or lack a permanent member. They may also have forgotten some already.
            with contextlib.suppress(AssertionError):
                operator.ctl("forget", *names)
        return batch

    def forget(self):
        """The operator forgets the machines that are gone for good."""
        gone = [*self.terminated, *self.orphans.values()]
        if gone:
            operator = self.pick(self.running())
            if names := {machine.name for machine in gone} - {machine.name for machine in self.running()}:
                operator.ctl("forget", *sorted(names))
            self.terminated, self.orphans = [], {}
            if set(SERVICES) - self.declared():
                self.forget_last_declarers(operator)
            return gone

    def forget_last_declarers(self, operator):
        """A service is given up. Ephemeral members that were still listed, or whose names were reused, are now its last
        declarers in turn, so the operator forgets those that the status names."""
        kept = {machine.name for machine in self.machines if machine.is_on or not is_ephemeral(machine)}
        for _ in range(4):
            time.sleep(1)
            faults = json.loads(ask_http((operator.address, HTTP_PORT), "/v1/status", limit_s=5)[1])["faults"]
            # The status still names the original of a refused clone after that member is forgotten.
            faults = [fault for fault in faults if not fault["title"].startswith(REFUSAL)]
            if names := {name for fault in faults for name in fault["members"]} - kept:
                operator.ctl("forget", *sorted(names))

    def repair(self):
        """Removes one cause of a fault, so that the fleet is often well, or has a single fault."""
        if machine := self.pick(each for each in self.running() if each.declared() != set(each.programs)):
            machine.start_program("web")
            return [machine]
        machine = self.pick(each for each in self.machines if not each.is_on and not is_ephemeral(each))
        return self.boot(machine) if machine else self.forget()

    def rotate_key(self):
        self.pick(self.running()).ctl("keys", "rotate")
        self.export()
        self.snapshots = []  # They have only the old key.
        self.locked_out |= {machine for machine in self.machines if not machine.is_on and is_ephemeral(machine)}
        return []

    def take_snapshot(self):
        original = self.pick(self.running())
        self.snapshots = [
            *self.snapshots[-2:],
            Machine(self.site, original.name, original.host, self.site.new_disk(original.disk)),
        ]

    def change(self):
        """Makes a random change. Returns its name and the machines that it has touched."""
        weights = {
            self.launch: 4,
            self.clone: 4,
            self.clone_with_the_same_name: 1,
            self.power_off: 4,
            self.boot: 3,
            self.reboot: 3,
            self.restart_agent: 1,
            self.terminate: 5,
            self.terminate_most: 0.5,
            self.forget: 2,
            self.repair: 12,
            self.rotate_key: 0.2,
        }
        if self.chance.random() < 0.3:
            self.take_snapshot()
        while True:
            (change,) = self.chance.choices(list(weights), list(weights.values()))
            if (touched := change()) is not None:
                return change.__name__, touched


def is_ephemeral(machine):
    return any(line.startswith("ephemeral") for line in (machine.disk / "etc/memberd.toml").read_text().splitlines())


class Client:
    """Asks every machine that is on."""

    def __init__(self, fleet):
        self.fleet, self.answers = fleet, 0
        self.before = {service: set() for service in SERVICES}  # the instances that ran before the latest change

    def dns_mistakes(self, machine, touched):
        for service in SERVICES:
            truth = self.fleet.instances(service)
            code, offered = read_dns(send_dns((machine.address, DNS_PORT), f"_{service}._tcp.service.prod", 5))
            self.answers += 1
            said = f"{machine} answers {code} {sorted(offered)} for {service}, which runs at {sorted(truth)}"
            expect_safe(
                offered <= truth | self.before[service], f"no instance is offered that hasn't run lately, but {said}"
            )
            untouched = (truth & self.before[service]) - {each.address for each in touched}
            assert offered or not untouched or code not in (NO_ERROR, NXDOMAIN), (
                f"a running service is never denied, but {said}"
            )
            if offered != truth:
                yield said

    def status_mistakes(self, machine):
        status = json.loads(ask_http((machine.address, HTTP_PORT), "/v1/status", limit_s=5)[1])
        self.answers += 1
        faults = self.fleet.faults()
        # This fault is optional here, because it ends early if a later change stops the refusing member.
        refusals = [
            f"{REFUSAL} {name}" for name, at in self.fleet.refused_at.items() if time.monotonic() < at + REFUSAL_SHOWN_S
        ]
        reported = [fault["text"] for fault in status.get("faults", []) if fault["title"] not in refusals]
        if (
            "title" not in status
            or bool(reported) != bool(faults)
            or (faults and status["title"].startswith("All is well"))
        ):
            yield f"{machine} says {reported or status}, but the faults are {faults}"

    def member_mistakes(self, machine):
        members = json.loads(ask_http((machine.address, HTTP_PORT), "/v1/members", limit_s=5)[1])
        live = sorted(
            member["name"] for member in members if "error" not in members and member["state"] in ("alive", "suspect")
        )
        if live != sorted(each.name for each in self.fleet.running()):
            yield f"{machine} takes {live} for alive"

    def mistakes(self, touched):
        found = []
        for machine in self.fleet.running():
            assert machine.agent.poll() is None, f"the agent of {machine} runs"
            try:
                found += [
                    *self.dns_mistakes(machine, touched),
                    *self.status_mistakes(machine),
                    *self.member_mistakes(machine),
                ]
            except (OSError, http.client.HTTPException) as error:
                found.append(f"{machine} doesn't answer: {error}")
        return found

    def follow(self, touched):
        """Asks until all answers have been right for a while. Returns the seconds until the last wrong one."""
        begin = right_since = time.monotonic()
        while (asked_at := time.monotonic()) < right_since + HOLD_S:
            if mistakes := self.mistakes(touched):
                assert asked_at < begin + DETECTION_S + GRACE_S, "\n".join(
                    ["after the detection time and the grace:", *mistakes]
                )
                right_since = time.monotonic()
            time.sleep(0.05 if asked_at < begin + 0.5 else 0.4)
        self.before = {service: self.fleet.instances(service) for service in SERVICES}
        return right_since - begin


def live(fleet, changes):
    client, slowest, well = Client(fleet), 0, 0
    fleet.check_meanwhile = lambda: client.mistakes([])
    fleet.settle = client.follow
    client.follow(fleet.found())
    halfway = {(changes + 1) // 2: fleet.rotate_key, (changes + 3) // 2: fleet.terminate_most}
    for number in range(1, changes + 1):
        name, touched = (halfway[number].__name__, halfway[number]()) if number in halfway else fleet.change()
        print(
            f"{time.strftime('%T')} {number}: {name} {touched}; on: {fleet.running()}; faults: {fleet.faults()}",
            flush=True,
        )
        slowest, well = max(slowest, client.follow(touched)), well + (not fleet.faults())
    print(
        f"{changes} changes, after {well} of which all was well; {client.answers} answers, "
        f"right after {slowest:.1f} s at the latest"
    )


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("programs", nargs=2, type=os.path.abspath)
    parser.add_argument("--seed", type=int, default=random.randrange(10**9))
    parser.add_argument("--changes", type=int, default=200)
    options = parser.parse_args()
    enter_own_world()

    root = tempfile.mkdtemp(prefix="fleet")
    print(
        f"To repeat: {sys.argv[0]} {' '.join(options.programs)} --seed {options.seed} --changes {options.changes}\n"
        f"After a failure, the disks and logs stay in {root}.",
        flush=True,
    )
    live(Fleet(Site(root, *options.programs), random.Random(options.seed)), options.changes)
    shutil.rmtree(root, ignore_errors=True)


if __name__ == "__main__":
    main()
