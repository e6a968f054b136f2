"""`memberctl zones` finds the two machines of thirty that have the wrong zone.

    zones_test.py MEMBERD MEMBERCTL

Each of three places is a network namespace with ten agents. This program carries the packets between them, and delays
them. Needs root, iproute2 and /dev/net/tun; exits with 77 without them.
"""

import contextlib
import fcntl
import heapq
import json
import os
import pathlib
import select
import struct
import subprocess
import sys
import tempfile
import threading
import time

from tests.support.agents import Node
from tests.support.commands import expect, must
from tests.support.machines import enter_own_world
from tests.support.namespaces import NetworkNamespace
from tests.support.waits import wait_until

PLACES, MEMBERS = 3, 30
WRONG = {"m07", "m20"}
ONE_WAY_MS = {(0, 1): 5, (0, 2): 12, (1, 2): 15}
TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 1, 0x1000


def add_device(network, place):
    """Gives the network the addresses of a place. Returns the descriptor of the device that carries its packets."""
    device = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH", b"tun0", IFF_TUN | IFF_NO_PI))
    must("ip", "link", "set", "tun0", "netns", network.holder.pid, "up")
    network.ip("route add 10.77.0.0/16 dev tun0")
    for number in range(1, MEMBERS + 1):
        network.ip(f"address add 10.77.{place}.{number}/32 dev tun0")
    return device


class Wires:
    """Carries packets between the places."""

    def __init__(self, devices):
        self.devices, self.ends, self.late = devices, False, []
        self.thread = threading.Thread(target=self.carry, daemon=True)
        self.thread.start()

    def carry(self):
        number = 0
        while not self.ends:
            now = time.monotonic()
            while self.late and self.late[0][0] <= now:
                _, _, to, packet = heapq.heappop(self.late)
                with contextlib.suppress(OSError):
                    os.write(self.devices[to], packet)
            wait = min(0.1, self.late[0][0] - now) if self.late else 0.1
            for device in select.select(self.devices, [], [], max(0, wait))[0]:
                packet, place = os.read(device, 65536), self.devices.index(device)
                if packet[0] >> 4 == 4 and packet[18] < PLACES and packet[18] != place:
                    delay = ONE_WAY_MS[min(place, packet[18]), max(place, packet[18])] / 1000
                    number += 1
                    heapq.heappush(self.late, (time.monotonic() + delay, number, packet[18], packet))

    def stop(self):
        self.ends = True
        self.thread.join()


def run_ahead_of_others():
    """The subject is a round trip of 10 ms. On a busy machine, agents and wires would wait longer than that for a
    CPU."""
    os.setpriority(os.PRIO_PROCESS, 0, -10)
    # Where the kernel schedules by session (sched(7), "autogroup"), that alone would only take the share of the tests
    # beside this one.
    with contextlib.suppress(OSError):
        os.setsid()
        pathlib.Path("/proc/self/autogroup").write_text("-10")


def main(memberd, memberctl):
    if os.geteuid() != 0 or not os.path.exists("/dev/net/tun"):
        print("this needs root and /dev/net/tun")
        sys.exit(77)
    enter_own_world()
    run_ahead_of_others()
    with tempfile.TemporaryDirectory(prefix="memberd-zones-") as root, contextlib.ExitStack() as stack:
        networks = [NetworkNamespace() for _ in range(PLACES)]
        devices = [add_device(network, place) for place, network in enumerate(networks)]
        stack.callback(Wires(devices).stop)
        for number in range(MEMBERS):
            place, name = number % PLACES, f"m{number:02}"
            zone = f"eu-{(place + (name in WRONG)) % PLACES + 1}"
            command = [
                *networks[place].inside,
                memberd,
                "--name",
                name,
                "--zone",
                zone,
                "--cluster",
                root,
                "--bind",
                f"10.77.{place}.{number + 1}:7747",
                "--join",
                "10.77.0.1:7747",
                "--insecure",
                "--runtime-dir",
                f"{root}/{name}",
            ]
            stack.enter_context(Node(name, f"{root}/{name}", command))

        def ask(*words):
            return subprocess.run(
                [memberctl, "--runtime-dir", f"{root}/m00", *words],
                capture_output=True,
                text=True,
                timeout=120,
                check=True,
            ).stdout

        wait_until(
            lambda: [one["state"] for one in json.loads(ask("members", "--format", "json"))] == ["alive"] * MEMBERS,
            "all have joined",
            120,
        )
        begin = time.monotonic()
        found = json.loads(ask("zones", "--format", "json"))
        print(f"measured in {time.monotonic() - begin:.1f} s", flush=True)
        expect(len(found) == MEMBERS, "all have answered")
        for member in found:
            real = f"eu-{int(member['name'][1:]) % PLACES + 1}"
            expect(member["should_be"] == real, f"{member} is in {real}")
        expect(
            {member["name"] for member in found if member["zone"] != member["should_be"]} == WRONG,
            "two have the wrong zone",
        )


main(*sys.argv[1:3])
