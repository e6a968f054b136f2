"""A sick machine is taken out from another one, also when its agent is frozen, and stays out when it boots again.

    cordons_test.py BIN_DIR

Makes machines with systemd. Needs root, systemd-container and iproute2; exit code 77 without root.
"""

import concurrent.futures
import os
import sys
import time

from tests.support.machines import Machines, enter_own_world, until

KEYS = [str(number) for number in range(50)]


def owners(machine):
    return {entry["owner"] for entry in machine.ask("ring", "lookup", *KEYS, "--replicas", "1")}


def is_cordoned(machine, why):
    """A dead member owns no keys either, so the reason must be known too."""
    cedar = next(member for member in machine.ask("members") if member["name"] == "cedar")
    return f"{why}; by root on " in cedar["tags"].get("maintenance", "") and "cedar" not in owners(machine)


def take_out(here, others, why):
    order = ["memberctl", "maintenance", "on", "--member", "cedar", "--for", "2h", "--reason", why]
    begin = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor() as threads:
        command = threads.submit(here.must, *order)
        for machine in others:
            until(lambda machine=machine: is_cordoned(machine, why), f"{machine.name} knows that cedar is cordoned", 30)
        print(f"{why}: all knew after {time.monotonic() - begin:.1f} s")
        print(command.result().strip(), flush=True)


def bring_back(here, machines):
    here.must("memberctl", "maintenance", "off", "--member", "cedar")
    for machine in machines:
        until(lambda machine=machine: "cedar" in owners(machine), "cedar has keys again", 30)


def main():
    if os.geteuid() != 0:
        sys.exit(77)
    enter_own_world()
    with Machines(sys.argv[1], ["ash", "birch", "cedar"]) as machines:
        ash, birch, cedar = machines
        ash.must("memberctl", "setup", "--cluster", "prod")
        for machine in (birch, cedar):
            machine.must("sh", "-c", ash.must("memberctl", "invite"))
        for machine in machines:
            until(lambda machine=machine: owners(machine) == {"ash", "birch", "cedar"}, "all own keys", 30)

        take_out(birch, machines, "its disk is dead")
        cedar.power_off()
        cedar.boot()
        cedar.wait_for_boot()
        until(lambda: birch.ask("members") and cedar.ask("info")["members"]["alive"] == 3, "cedar is back", 30)
        for machine in machines:
            assert is_cordoned(machine, "its disk is dead"), f"{machine.name} gives cedar keys after its restart"
        bring_back(ash, machines)

        agent = cedar.must("systemctl", "show", "--value", "--property", "MainPID", "memberd").strip()
        cedar.must("kill", "-STOP", agent)
        take_out(ash, (ash, birch), "its agent is frozen")
        said = " ".join(birch.must("memberctl", "why", "cedar").split())
        assert "its agent is frozen; by root on ash" in said, said
        cedar.must("kill", "-CONT", agent)
        until(lambda: "cedar" not in owners(cedar), "cedar knows it too", 30)
        bring_back(birch, machines)


main()
