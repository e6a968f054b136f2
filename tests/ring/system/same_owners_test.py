"""The C++, Python and Go libraries name the same owners and replicas as their agent, on the ring of the members and on
that of a service, after each of many random changes.

    same_owners_test.py PROGRAMS PRINT_OWNERS GO_FOLDER [--seed N] [--rounds N]

Each round has every kind of change once, in a random order. The three programs run all along, beside the agent of ash.
"""

import argparse
import contextlib
import os
import pathlib
import random
import signal
import subprocess
import tempfile

from tests.support.agents import Node, agent_command, free_ports
from tests.support.go_toolchain import Go
from tests.support.waits import wait_until

import memberd

NAMES = "ash", "birch", "cedar", "elm", "fir"
ZONES = "", "east", "west"
WEIGHTS = 0.05, 0.125, 0.3, 1.0, 2.5
SERVICE = "kv"
KEYS = [f"user:{number}" for number in range(150)] + ["schlüssel"]
PATIENCE_S = 90


def word(owner, replicas):
    return f"{owner or ''}:" + "".join(f"{name}," for name in replicas)


class Machine(Node):
    """An agent, and the program that registers its instances."""

    def __init__(self, programs, root, name, ports):
        self.config = root / f"{name}.toml"
        port = ports[NAMES.index(name)]
        command = agent_command(programs / "memberd", str(root), name, port, ports[port == ports[0]])
        command += ["--config", self.config, "--data-dir", root / f"{name}-data"]
        super().__init__(name, f"{root}/{name}", command, programs / "memberctl", root / f"{name}.log")
        self.registrations = []

    def configure(self, zone, weight):
        self.config.write_text(f'zone = "{zone}"\nweight = {weight}\neven_shares = true\n')

    def must(self, *words):
        done = self.ctl(*words)
        assert done.returncode == 0, f"memberctl {words}: {done.stdout}{done.stderr}"


class Trial:
    def __init__(self, arguments, stack):
        self.random = random.Random(arguments.seed)
        root, ports = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory())), free_ports(len(NAMES))
        self.machines = [Machine(arguments.programs, root, name, ports) for name in NAMES]
        self.local, self.others = self.machines[0], self.machines[1:]
        for number, machine in enumerate(self.machines):
            machine.configure(ZONES[number % len(ZONES)], WEIGHTS[number])
            stack.enter_context(machine)
            machine.program = stack.enter_context(memberd.connect(machine.runtime_dir, PATIENCE_S))
        self.python = stack.enter_context(memberd.connect(self.local.runtime_dir, PATIENCE_S))
        self.printers = {}
        for language, program in ("C++", arguments.print_owners), ("Go", arguments.go.programs / "printowners"):
            self.printers[language] = stack.enter_context(
                subprocess.Popen(
                    [program, SERVICE],
                    stdin=subprocess.PIPE,
                    stdout=subprocess.PIPE,
                    encoding="utf-8",
                    env={**os.environ, "MEMBERD_RUNTIME_DIR": self.local.runtime_dir},
                )
            )
        self.answers_seen = set()

    def answers(self):
        lookups = [
            self.local.ask("ring", "lookup", *KEYS, "--replicas", "3", *ring) for ring in ((), ("--service", SERVICE))
        ]
        answers = {"the agent": [word(one["owner"], one["preference"]) for pair in zip(*lookups) for one in pair]}
        answers["Python"] = [
            word(ring.owner(key) and ring.owner(key).name, [one.name for one in ring.owners(key, 3)])
            for key in KEYS
            for ring in (self.python.ring(), self.python.service(SERVICE))
        ]
        for language, printer in self.printers.items():
            print(*KEYS, file=printer.stdin, flush=True)
            answers[language] = printer.stdout.readline().split()
        return answers

    def expect(self, what, condition):
        """Waits until the agent of ash shows the change, and then until all agree with it."""
        print(what, flush=True)
        wait_until(condition, lambda: f"{what}: {self.local.ask('members')}", PATIENCE_S, 0.2)
        answers = {}

        def do_all_agree():
            answers.update(self.answers())
            return all(answer == answers["the agent"] for answer in answers.values())

        def difference():
            return (
                f"{what}: {list(answers)} disagree: {[one for one in zip(*answers.values()) if len(set(one)) > 1][:3]}"
            )

        wait_until(do_all_agree, difference, PATIENCE_S, 0.2)
        assert len(answers["Go"]) == 2 * len(KEYS)
        self.answers_seen.add(tuple(answers["Go"]))

    def shown(self):
        """What the agent of ash lists: members and instances, by name."""
        members = self.local.ask("members") or []
        return {one["name"]: one for member in members for one in (member, *member["services"])}

    def expect_values(self, what, name, **values):
        self.expect(f"{name} {what}", lambda: values.items() <= self.shown().get(name, {}).items())

    def expect_all_back(self, what):
        def states():
            return {name: one["state"] for name, one in self.shown().items() if one["state"] != "ended"}

        def wanted():
            instances = {one.name: "ready" for machine in self.machines for one in machine.registrations}
            return dict.fromkeys(NAMES, "alive") | instances

        self.expect(what, lambda: states() == wanted())

    def any_registration(self):
        return self.random.choice([(machine, one) for machine in self.machines for one in machine.registrations])

    def serve(self, machine, **options):
        machine.registrations.append(machine.program.serve(SERVICE, 0, **options))
        return machine.registrations[-1]

    def begin(self):
        for machine, weight in zip(self.machines * 2, (*WEIGHTS, 0.05, 0.125)):
            self.serve(machine, weight=weight)
        self.expect_all_back("all have joined")

        def is_corrected(configured):
            return any(0 < one["weight"] != one[configured] for one in self.shown().values() if configured in one)

        self.expect("a member evens out its share", lambda: is_corrected("set_weight"))
        self.expect("an instance evens out its share", lambda: is_corrected("request_weight"))

    def change_start_an_instance(self):
        instance = self.serve(self.random.choice(self.machines), weight=self.random.choice((0, *WEIGHTS)))
        self.expect_values("starts", instance.name, state="ready")

    def change_weigh_an_instance(self):
        (_, instance), weight = self.any_registration(), self.random.randint(1, 3000) / 1000
        instance.set_weight(weight)
        self.expect_values(f"gets the weight {weight}", instance.name, request_weight=weight)

    def change_drain_an_instance(self):
        _, instance = self.any_registration()
        instance.drain()
        self.expect_values("drains", instance.name, state="draining")
        instance.ready()

    def change_stop_an_instance(self):
        machine, instance = self.any_registration()
        machine.registrations.remove(instance)
        instance.stop(hold=0)
        self.expect(f"{instance.name} stops", lambda: instance.name not in self.shown())

    def change_hold_the_keys_of_an_instance(self):
        machine = self.random.choice(self.machines)
        instance = self.serve(machine, hold=3600)
        self.expect_values("starts with a hold", instance.name, state="ready")
        machine.registrations.pop().stop()
        self.expect_values("retains its keys", instance.name, state="ended")
        machine.program.serve(SERVICE, 0, hold=1).stop()
        self.expect_all_back("a hold of a second begins")
        self.expect("it ends", lambda: all(one.get("hold_s") != 1 for one in self.shown().values()))

    def change_kill_a_member_with_a_hold(self):
        machine = self.random.choice(self.others)
        instance = self.serve(machine, hold=3600)
        self.expect_values("starts with a hold", instance.name, state="ready")
        machine.stop_agent(signal.SIGKILL)
        self.expect_values("dies", machine.name, state="dead")
        self.expect_values("retains its keys", instance.name, state="ended")
        machine.start_agent()
        self.expect_all_back(f"{machine.name} is back")

    def change_give_a_member_another_zone_and_weight(self):
        machine, weight = self.random.choice(self.others), self.random.choice(WEIGHTS)
        zone = self.random.choice([zone for zone in ZONES if zone != self.shown()[machine.name]["zone"]])
        machine.stop_agent()
        self.expect(f"{machine.name} leaves", lambda: self.shown()[machine.name]["state"] != "alive")
        machine.configure(zone, weight)
        machine.start_agent()
        self.expect_values(f"joins {zone!r} with {weight}", machine.name, state="alive", zone=zone, set_weight=weight)
        self.expect_all_back("its instances are back")

    def change_cordon_a_member(self):
        name = self.random.choice(NAMES)
        self.local.must("maintenance", "on", "--member", name, "--for", "1h", "--force")
        self.expect_values("is cordoned", name, weight=0)
        self.local.must("maintenance", "off", "--member", name)
        self.expect_all_back("the cordon is lifted")

    def change_cordon_an_instance(self):
        machine, instance = self.any_registration()
        self.local.must("drain", SERVICE, "--member", machine.name, "--for", "1h", "--force")
        self.expect_values("is cordoned", instance.name, weight=0, state="draining")
        self.local.must("ready", SERVICE, "--member", machine.name)
        self.expect_all_back("the cordon is lifted")

    def restart_local_agent(self, number):
        self.local.stop_agent(number)
        self.serve(self.random.choice(self.others))  # The three programs get no event of this.
        self.local.start_agent()
        self.expect_all_back(f"ash is back after {number.name}")

    def change_restart_the_local_agent(self):
        self.restart_local_agent(signal.SIGUSR1)

    def change_kill_the_local_agent(self):
        self.restart_local_agent(signal.SIGKILL)

    def run_round(self):
        changes = [name for name in dir(self) if name.startswith("change_")]
        for name in self.random.sample(changes, len(changes)):
            getattr(self, name)()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=pathlib.Path)
    parser.add_argument("print_owners")
    parser.add_argument("go", type=lambda folder: Go(pathlib.Path(folder).resolve()))
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--rounds", type=int, default=1)
    arguments = parser.parse_args()
    arguments.go.install()
    print(f"--seed {arguments.seed}")
    with contextlib.ExitStack() as stack:
        trial = Trial(arguments, stack)
        trial.begin()
        for _ in range(arguments.rounds):
            trial.run_round()
    assert len(trial.answers_seen) >= 10, "the changes have moved keys"


main()
