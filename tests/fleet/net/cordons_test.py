"""`memberctl maintenance on --member`: an operator cordons an unhealthy machine from any other one. The cordon holds
whatever that machine announces, and across restarts of any agent.

cordons_test.py MEMBERCTL MEMBERD
"""

import concurrent.futures
import os
import signal
import sys
import tempfile
import time

from tests.support.agents import free_ports, spawn_program
from tests.support.commands import expect
from tests.support.etcd import FakeEtcd
from tests.support.waits import wait_until
from tests.support.web_node import NodeWithWebServer

NAMES = ("ash", "birch", "cedar", "oak")


def is_out(observer, name):
    """Neither its keys nor its services are there for programs on the observer's machine."""
    member = observer.member(name)
    return (
        member["weight"] == 0
        and member["health"] == "draining"
        and all(each["weight"] == 0 and each["state"] == "draining" for each in member["services"])
    )


def expect_out(observers, name, sentence, limit_s=30):
    wait_until(lambda: all(is_out(each, name) for each in observers), sentence, limit_s)


def expect_back(observers, name, sentence, limit_s=30):
    wait_until(lambda: not any(is_out(each, name) for each in observers), sentence, limit_s)


def check_frozen_machine(machines, job):
    """Its agent is frozen when the order comes, and must obey when it runs again. The job moves without it."""
    ash, birch, cedar, oak = machines
    expect(job() == "cedar", "the job runs on cedar")
    cedar.agent.send_signal(signal.SIGSTOP)
    begin = time.monotonic()
    done = ash.ctl("maintenance", "on", "--member", "cedar", "--for", "2h", "--reason", "disk", "--wait", "60s")
    expect(done.returncode == 0 and "cedar is out of service" in done.stdout, f"a frozen machine is taken out: {done}")
    print(f"the command took {time.monotonic() - begin:.1f} s:\n{done.stdout}", flush=True)
    expect(job() in ("ash", "birch", "oak") and "db runs on" in done.stdout, "its job has moved")
    expect_out((ash, birch, oak), "cedar", "all know it", 5)
    cedar.agent.send_signal(signal.SIGCONT)
    wait_until(lambda: birch.member("cedar")["state"] == "alive", "cedar is alive again")
    expect_out(machines, "cedar", "it stays out, and knows it too")
    for command, words in (
        (("members",), "In maintenance: cedar (disk; by "),
        (("why", "cedar"), "It is in maintenance: disk; by "),
    ):
        said = " ".join(oak.ctl(*command).stdout.split())
        expect(words in said and " on ash until 20" in said, f"{command[0]} says who did it: {said}")
    owners = birch.ask("ring", "lookup", *map(str, range(50)), "--replicas", "1")
    expect("cedar" not in str(owners), f"it owns no keys: {owners}")


def check_restarts(machines):
    """First the machine where the order was given ends for good, then all others restart."""
    ash, birch, cedar, oak = machines
    ash.agent.kill()
    ash.agent.wait()
    wait_until(lambda: birch.member("ash")["state"] == "dead", "ash is dead")
    time.sleep(7)  # Another one announces the order by then.
    for machine in (birch, cedar, oak):
        machine.stop()
    for machine in (birch, cedar, oak):
        machine.use_seed(oak)
        machine.start()
    wait_until(lambda: len([1 for each in birch.ask("members") if each["state"] == "alive"]) == 3, "three are back")
    expect_out((birch, cedar, oak), "cedar", "the order has survived")
    ash.use_seed(oak)
    ash.stop()
    ash.start()
    wait_until(lambda: ash.member("oak")["state"] == "alive", "ash is back")


def check_end(machines):
    ash, birch, cedar, oak = machines
    wait_until(
        lambda: ash.ask("members") and len([1 for each in ash.ask("members") if each["state"] == "alive"]) == 4,
        "all are back",
    )
    expect("back in service" in oak.ctl("maintenance", "off", "--member", "cedar").stdout, "anybody takes it back")
    expect_back(machines, "cedar", "it is back")
    expect(
        "No operator has cordoned cedar" in oak.ctl("maintenance", "off", "--member", "cedar").stdout,
        "there is nothing more to take back",
    )

    # Both at once, and then the machine itself ends it.
    for machine, reason in ((ash, "one"), (birch, "two")):
        order = ["maintenance", "on", "--member", "cedar", "--for", "1h", "--reason", reason]
        spawn_program(machine.ctl_command(*order))
    expect_out(machines, "cedar", "one of the two counts")
    time.sleep(1)
    tags = {machine.member("cedar")["tags"]["maintenance"] for machine in machines}
    expect(len(tags) == 1, f"for all it is the same: {tags}")
    expect(
        cedar.ctl("maintenance", "on", "--reason", "new disk", "--wait", "20s").returncode == 0,
        "its own maintenance comes on top",
    )
    wait_until(lambda: "new disk; " in birch.member("cedar")["tags"]["maintenance"], "others see both")
    expect(cedar.ctl("maintenance", "off").returncode == 0, "the machine itself ends both")
    expect_back(machines, "cedar", "it is back again")


def check_two_at_once(machines):
    """One of four is out. Two people take out another one each, where nobody knows of the other order yet."""
    ash, birch, cedar, oak = machines

    def order(machine, name):
        return machine.ctl("maintenance", "on", "--for", "1h", "--member", name)

    expect(order(ash, "birch").returncode == 0, "one may go")
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        done = list(pool.map(order, (ash, oak), ("cedar", "ash")))
    expect(sorted(each.returncode for each in done) == [0, 1], f"only one of both may go: {done}")
    expect(
        any("only 1 of 4 members would be left" in each.stderr for each in done), f"the other user hears why: {done}"
    )
    wait_until(
        lambda: all(sum(is_out(each, name) for name in NAMES) == 2 for each in machines), "half of the members are left"
    )
    for name in NAMES:
        cedar.ctl("maintenance", "off", "--member", name)
        expect_back(machines, name, f"{name} is back")


def check_limits(machines):
    ash, birch, cedar, _ = machines

    def order(*words):
        return ash.ctl("maintenance", "on", "--for", "1h", *words)

    expect(ash.ctl("maintenance", "on", "--member", "cedar").returncode == 2, "a cordon must end")
    expect(order("--member", "nobody").returncode == 1, "it must be a member")
    expect(
        order("--member", "birch").returncode == 0 and order("--member", "cedar").returncode == 0,
        "half of the members may go",
    )
    third = order("--member", "oak")
    expect(third.returncode == 1 and "only 1 of 4 members would be left" in third.stderr, f"but not more: {third}")
    expect(order("--member", "oak", "--force").returncode == 0, "unless somebody insists")
    for name in ("birch", "cedar", "oak"):
        ash.ctl("maintenance", "off", "--member", name)
    expect(ash.ctl("maintenance", "on", "--member", "cedar", "--for", "8s").returncode == 0, "a short order")
    expect_out(machines, "cedar", "it counts")
    expect_back(machines, "cedar", "it ends by itself")

    done = ash.ctl("drain", "web", "--member", "cedar", "--for", "1h", "--reason", "hangs")
    expect(done.returncode == 0, f"a service is drained from elsewhere: {done}")
    wait_until(lambda: birch.states("web").get("cedar") == "draining", "its instance gets no requests")
    expect(
        birch.member("cedar")["health"] == "ready" and birch.member("cedar")["weight"] == 1, "the machine itself stays"
    )
    expect(cedar.ctl("ready", "web").returncode == 0, "`ready` there ends it")
    wait_until(lambda: birch.states("web").get("cedar") == "ready", "it gets requests again")


def main():
    with tempfile.TemporaryDirectory(prefix="memberd-test-") as root:
        *ports, store_port = free_ports(9)
        store = FakeEtcd(store_port)
        os.environ["MEMBERD_STORE"] = store.address
        for key, value in (("count", "1"), ("slot/000", "free x")):
            store.put(f"memberd/failover/db/{key}", value)
        machines = [
            NodeWithWebServer(sys.argv[1:3], root, name, ports[i], ports[0], ports[i + 4])
            for i, name in enumerate(NAMES)
        ]
        ash, _, cedar, _ = machines
        db = ("db", "--active", "1", "--", "sleep", "600")

        def job():
            return ash.ctl("leader", "db").stdout.strip()

        try:
            ash.start()
            cedar.start(db)
            wait_until(lambda: job() == "cedar", "the job runs on cedar")
            for machine in machines[1::2]:
                machine.start(db)
            wait_until(lambda: ash.states("web") == dict.fromkeys(NAMES, "ready"), "all serve")
            check_frozen_machine(machines, job)
            check_restarts(machines)
            check_end(machines)
            check_two_at_once(machines)
            check_limits(machines)
        finally:
            for machine in machines:
                if machine.agent:
                    machine.agent.send_signal(signal.SIGCONT)  # A failed check may have left it frozen.
                    machine.stop()
            store.close()


signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
main()
