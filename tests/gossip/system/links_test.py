"""Links that fail between healthy machines: what programs and people on each machine see, and where requests go.

    links_test.py MEMBERD MEMBERCTL [partial | pauses]

Four machines (twelve with `partial`) in network namespaces of this test, each with a service `web`.
Needs root, iproute2 and nftables; exits with 77 without them.
"""

import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
import time

from tests.support.agents import spawn_agent
from tests.support.commands import expect, must
from tests.support.machines import enter_own_world
from tests.support.namespaces import NetworkNamespace
from tests.support.waits import wait_until

import memberd

NAMES = ("ash", "birch", "cedar", "elm")
KEYS = [f"key-{i}" for i in range(300)]


class Lab:
    def __init__(self, root, programs, names):
        self.root, (self.memberd, self.memberctl), self.names = root, programs, names
        self.machines, self.agents, self.clusters = {}, {}, {}

    def on(self, name, *command):
        return must(*self.machines[name].inside, *command)

    def start(self, *flags):
        must("ip", "link", "add", "br0", "up", "type", "bridge")
        for number, name in enumerate(self.names, 1):
            machine = self.machines[name] = NetworkNamespace(name, f"10.88.0.{number}", "br0")
            self.agents[name] = spawn_agent(
                [*machine.inside, self.memberd, "--name", name]
                + [
                    "--cluster",
                    "links",
                    "--insecure",
                    "--bind",
                    f"10.88.0.{number}:7747",
                    "--join",
                    "10.88.0.1:7747",
                    "--join",
                    "10.88.0.2:7747",
                ]
                + ["--runtime-dir", f"{self.root}/{name}", "--http", "127.0.0.1:7780", "--consul", "127.0.0.1:8500"]
                + list(flags),
                f"{self.root}/{name}.log",
            )
        for name in self.names:
            wait_until(lambda: os.path.exists(f"{self.root}/{name}/control.sock"), f"the agent of {name} starts")
            self.clusters[name] = memberd.connect(f"{self.root}/{name}")
            self.clusters[name].serve("web", 8000)
        wait_until(
            lambda: all(len(self.web(name).instances()) == len(self.names) for name in self.names),
            "all know all instances",
        )

    def stop(self):
        for cluster in self.clusters.values():
            cluster.close()
        for process in self.agents.values():
            process.kill()
            process.wait()
        for machine in self.machines.values():
            machine.close()

    def cut(self, name, others):
        addresses = ", ".join(f"10.88.0.{self.names.index(other) + 1}" for other in others)
        chain = "add table inet x; add chain inet x i { type filter hook input priority 0; }"
        self.on(name, "nft", f"{chain}; add rule inet x i ip saddr {{ {addresses} }} drop")

    def web(self, name):
        return self.clusters[name].service("web")

    def picked(self, name):
        return {self.web(name).pick(by="round_robin").member for _ in range(50)}

    def ask(self, name, *words):
        done = subprocess.run(
            [self.memberctl, "--runtime-dir", f"{self.root}/{name}", *words], capture_output=True, text=True
        )
        return done.stdout + done.stderr

    def document(self, name, *words):
        return json.loads(self.ask(name, *words, "--format", "json"))

    def get(self, name, address):
        script = "import sys, urllib.request; print(urllib.request.urlopen(sys.argv[1], timeout=5).read().decode())"
        return json.loads(self.on(name, sys.executable, "-c", script, f"http://127.0.0.1:{address}"))

    def owners(self, name):
        return [self.web(name).owner(key).member for key in KEYS]


def one_direction(lab):
    """Nothing from ash reaches elm. All other links work."""
    lab.cut("elm", ["ash"])
    wait_until(lambda: "ash" not in lab.picked("elm"), "programs on elm avoid ash")
    expect(lab.picked("birch") == set(NAMES), "others still use ash")
    expect(lab.owners("elm") == lab.owners("birch") and "ash" in lab.owners("elm"), "all agree on every owner")

    expect(lab.document("elm", "info")["broken_links"] == ["ash"], "info names the broken link")
    faults = lab.document("elm")["faults"]
    expect(any(fault["next"] == "memberctl ping ash" for fault in faults), f"the status has it as a fault: {faults}")
    wait_until(
        lambda: any("elm can't reach ash" in fault["text"] for fault in lab.document("birch")["faults"]),
        "the others' status names it",
    )
    expect("It answers other members, but not elm" in lab.ask("elm", "why", "ash"), "why explains it")
    table = lab.ask("elm", "services")
    expect("UNREACHED" in table and "web      3 " in table, f"services counts what elm reaches:\n{table}")
    expect("UNREACHED" not in lab.ask("birch", "services"), "elsewhere, all are ready")
    nodes = {entry["Node"]["Node"] for entry in lab.get("elm", "8500/v1/health/service/web?passing=1")}
    expect(nodes == {"birch", "cedar", "elm"}, f"clients of Consul avoid ash: {nodes}")
    told = {member["name"]: member["link"] for member in lab.get("elm", "7780/v1/overview")["members"]}
    expect(told == {"ash": "broken", "birch": "", "cedar": "", "elm": ""}, f"the page knows it: {told}")

    lab.on("elm", "nft", "delete table inet x")
    wait_until(lambda: lab.picked("elm") == set(NAMES), "elm uses ash again")


def link_fails_again(lab):
    """The link of cedar fails twice. It returns at once, with its services, but without keys."""
    before = lab.owners("birch")
    for failure in (1, 2):
        subprocess.run(["ip", "link", "set", "cedar", "down"], check=True)
        wait_until(
            lambda: "cedar" not in {one.member for one in lab.web("birch").instances()}, f"cedar is dead, {failure}"
        )
        subprocess.run(["ip", "link", "set", "cedar", "up"], check=True)
        begin = time.monotonic()
        wait_until(lambda: "cedar" in lab.picked("birch"), f"cedar gets requests again, {failure}", 20)
        print(f"failure {failure}: cedar gets requests {time.monotonic() - begin:.1f} s after its link is back")
        if failure == 1:
            wait_until(lambda: lab.owners("birch") == before, "it has its keys again")
            wait_until(lambda: all(lab.document(name)["exit"] == 0 for name in NAMES), "all are well")
    time.sleep(2)
    owners = [lab.owners(name) for name in NAMES]
    expect("cedar" not in owners[0], "it owns no keys for a while")
    expect(all(one == owners[0] for one in owners), "all agree on every owner")
    digests = {lab.document(name, "ring")["digest"] for name in NAMES}
    expect(len(digests) == 1, f"and on the ring of the members: {digests}")


def pauses_blame_no_link(lab):
    """The machine of elm pauses as under a hypervisor: it answers no packet, so TCP backs off."""
    time.sleep(7)  # An agent is more patient until it has measured five response times.
    for length in (2, 4.5, 2.5, 4.5, 4.5, 4.5):
        lab.cut("elm", NAMES[:3])
        lab.agents["elm"].send_signal(signal.SIGSTOP)
        time.sleep(length)
        lab.on("elm", "nft", "delete table inet x")
        lab.agents["elm"].send_signal(signal.SIGCONT)
        time.sleep(10)
        for name in NAMES:
            log = pathlib.Path(f"{lab.root}/{name}.log").read_text()
            expect("answers other members" not in log, f"{name} reports no broken link after {length} s:\n{log}")
    expect("member elm: suspect" in pathlib.Path(f"{lab.root}/ash.log").read_text(), "ash has missed elm")
    cause = lab.document("ash", "why", "elm")["cause"]
    expect(cause == "stood still", f"why names the pause: {cause}")


def few_reach_a_member(lab):
    """The first of twelve members is cut off from seven. It observes only some of them, and only some of them observe
    it."""
    first, near, far = lab.names[0], lab.names[:5], lab.names[5:]
    expect(all(first in lab.owners(name) for name in lab.names), "it owns keys at first")
    for name in (first, far[0]):
        lab.clusters[name].serve("pair", 8001)
    keepings = [
        lab.clusters[name].keep(service, 0, take=lambda _: None, copies=copies, may_lose_writes=copies == 1)
        for service, copies in (("only-copy", 1), ("replicas", 2))
        for name in (first, *far[:2])
    ]
    wait_until(lambda: all(keeping.is_settled() for keeping in keepings), "the instances of keep() have their keys", 60)
    lab.cut(first, far)
    wait_until(lambda: lab.picked(first) == set(near), "its programs avoid all seven, though they are more than half")
    wait_until(lambda: all(first not in lab.picked(name) for name in far), "programs on all seven avoid it")
    wait_until(lambda: lab.clusters[first].problem.kind == "unreached", "its programs are told", 60)
    wait_until(lambda: all(first not in lab.owners(name) for name in lab.names), "it gives up its keys", 60)
    expect(set(lab.owners(far[0])) == set(lab.names[1:]), "all others keep theirs")
    pair = lab.clusters[near[1]].service("pair")
    expect(
        {pair.owner(key).member for key in KEYS} == {first, far[0]},
        "half of a service's instances never give up their keys",
    )

    def owners_of(service):
        return {lab.clusters[near[1]].service(service).owner(key).member for key in KEYS}

    wait_until(lambda: owners_of("replicas") == set(far[:2]), "an instance with replicas gives up its keys")
    expect(owners_of("only-copy") == {first, *far[:2]}, "one with the only copy doesn't")
    expect(first in lab.picked(near[1]), "it still gets requests from those that reach it")


def main():
    if os.geteuid() != 0 or not (shutil.which("nft") and shutil.which("ip")):
        sys.exit(77)
    enter_own_world()
    with tempfile.TemporaryDirectory(prefix="memberd-links-") as root:
        is_partial = sys.argv[3:] == ["partial"]
        lab = Lab(root, sys.argv[1:3], [f"m{i}" for i in range(12)] if is_partial else NAMES)
        try:
            if sys.argv[3:] == ["pauses"]:
                lab.start("--phi-threshold", "16")
                pauses_blame_no_link(lab)
            else:
                lab.start()
                for check in (few_reach_a_member,) if is_partial else (one_direction, link_fails_again):
                    check(lab)
        finally:
            lab.stop()


main()
