"""`memberctl maintenance` on real machines: three agents, each with a web server and a standby of the same job.

maintenance_test.py MEMBERCTL MEMBERD
"""

import concurrent.futures
import http.client
import os
import pathlib
import signal
import sys
import tempfile
import threading
import time

from tests.support.agents import free_ports
from tests.support.commands import expect
from tests.support.etcd import FakeEtcd
from tests.support.waits import wait_until
from tests.support.web_node import NodeWithWebServer


def other_tags(member):
    """Without those about the job's lease and its store."""
    of_the_job = "memberd-ended-1", "memberd-store-id", "memberd-store-claims"
    return {name: value for name, value in member["tags"].items() if name not in of_the_job}


def check_drains_and_moves(ash, birch, job):
    """Everything goes, but not before all requests are answered. A restart changes nothing."""
    answered_at = []

    def ask_slowly():
        connection = http.client.HTTPConnection("127.0.0.1", ash.web_port)
        connection.request("GET", "/3")
        expect(connection.getresponse().read() == b"ok", "a slow request gets its answer")
        answered_at.append(time.monotonic())

    request = threading.Thread(target=ask_slowly)
    request.start()
    time.sleep(0.2)
    done = ash.ctl("maintenance", "on", "--reason", "new disk", "--wait", "30s")
    returned_at = time.monotonic()
    request.join()
    expect(done.returncode == 0 and "ash can go" in done.stdout, f"the machine can go: {done}")
    expect(answered_at[0] < returned_at, "it waits for the answers")
    expect(returned_at - answered_at[0] < 10, "it doesn't wait for long afterwards")
    expect(job() != "ash" and f"db runs on {job()} now" in done.stdout, f"the job has moved: {done.stdout}")

    def is_seen():
        member = birch.member("ash")
        return (
            member["health"] == "draining"
            and other_tags(member) == {"maintenance": "new disk"}
            and member["services"]
            and all(
                each["state"] == "draining" and each["reason"] == "maintenance: new disk" for each in member["services"]
            )
        )

    wait_until(is_seen, "others see it, and why")
    ash.run("late", "--", "sleep", "600")
    wait_until(lambda: birch.states("late") == {"ash": "draining"}, "what starts later is drained too")
    said = ash.ctl("ready", "late").stdout
    expect("maintenance: new disk" in said, f"`ready` says why it isn't: {said}")


def check_survives_a_reboot(ash, birch, db):
    ash.stop()
    wait_until(
        lambda: birch.member("ash")["state"] == "left", "a machine in maintenance leaves, so its keys move at once"
    )
    ash.start(db)
    wait_until(lambda: birch.states("web").get("ash") == "draining", "it is still in maintenance")
    expect(other_tags(birch.member("ash")) == {"maintenance": "new disk"}, "the reason is still there")
    expect(ash.ctl("maintenance", "off").returncode == 0, "it ends")
    wait_until(lambda: birch.states("web").get("ash") == "ready", "its services are ready again")
    expect(
        birch.member("ash")["health"] == "ready" and "maintenance" not in birch.member("ash")["tags"],
        "and so is the machine",
    )


def check_ends_by_itself(ash, birch):
    expect(ash.ctl("maintenance", "on", "--for", "3s").returncode == 0, "a short maintenance begins")
    wait_until(lambda: birch.states("web").get("ash") == "ready", "it ends by itself")


def check_says_what_can_not_go(machines, job):
    holder = next(machine for machine in machines if machine.name == job())
    others = [machine for machine in machines if machine is not holder]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        for done in pool.map(lambda machine: machine.ctl("maintenance", "on", "--wait", "20s"), others):
            expect(done.returncode == 0, f"the others can go: {done}")
    last = holder.ctl("maintenance", "on", "--wait", "1s", "--drain-timeout", "100ms")
    expect(
        last.returncode == 1 and "db runs here, and no other machine waits for the lease" in last.stderr,
        f"the last one can't go: {last}",
    )
    expect(job() == holder.name, "the job goes on")
    holder.programs[1].terminate()
    last = holder.ctl("maintenance", "on", "--wait", "20s")
    expect(
        last.returncode == 0 and "No other machine serves web now" in last.stdout,
        f"a service may end, but not silently: {last}",
    )
    for machine in machines:
        machine.ctl("maintenance", "off")


def check_names_who_takes_no_turns(machines, job):
    """As an agent does that doesn't know `active` in a service file."""
    wait_until(job, "somebody has the job again")
    other = next(machine for machine in machines if machine.name != job())
    other.run("db", "--", "sleep", "600")
    wait_until(
        lambda: f"also runs on {other.name}, without the lease" in machines[0].ctl("leader", "db").stderr,
        "`leader` names it",
    )


def main():
    with tempfile.TemporaryDirectory(prefix="memberd-test-") as root:
        *ports, store_port = free_ports(7)
        store = FakeEtcd(store_port)
        os.environ["MEMBERD_STORE"] = store.address
        for key, value in (("count", "1"), ("slot/000", "free x")):
            store.put(f"memberd/failover/db/{key}", value)
        machines = [
            NodeWithWebServer(sys.argv[1:3], root, name, ports[i], ports[0], ports[i + 3])
            for i, name in enumerate(("ash", "birch", "cedar"))
        ]
        ash, birch, _ = machines
        log = pathlib.Path(root, "log")
        db = ("db", "--active", "1", "--", "sh", "-c", f"echo run >>{log}; exec sleep 600")

        def job():
            return ash.ctl("leader", "db").stdout.strip()

        try:
            ash.start(db)
            wait_until(log.exists, "the job runs")
            for machine in machines[1:]:
                machine.start(db)
            wait_until(lambda: birch.states("web") == dict.fromkeys(("ash", "birch", "cedar"), "ready"), "all serve")
            expect(job() == "ash", "the job runs on ash")
            check_drains_and_moves(ash, birch, job)
            check_survives_a_reboot(ash, birch, db)
            check_ends_by_itself(ash, birch)
            check_says_what_can_not_go(machines, job)
            check_names_who_takes_no_turns(machines, job)
        finally:
            for machine in machines:
                if machine.agent:
                    machine.stop()
            store.close()


signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
main()
