"""An agent survives a router that answers its connections with "protocol unreachable" (ICMP).

libzmq would abort the process; gossip/zmq/network_errors.cpp prevents that. Runs in a network namespace of its own.

Usage: icmp_test.py MEMBERD
"""

import socket
import struct
import subprocess
import sys
import tempfile
import time

from tests.support.agents import spawn_agent
from tests.support.machines import enter_own_world
from tests.support.namespaces import NetworkNamespace

HERE, THERE = "10.9.0.1", "10.9.0.2"
ANSWERS = 3


def checksum(data):
    total = sum(struct.unpack(f"!{len(data) // 2}H", data))
    total = (total >> 16) + (total & 0xFFFF)
    return ~(total + (total >> 16)) & 0xFFFF


def refuse_connections(agent):
    """Answers ANSWERS attempts to connect. Stops early if the agent has ended."""
    wire = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(3))
    wire.bind(("d0", 0))
    wire.settimeout(0.2)
    router = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMP)
    answered, end = 0, time.monotonic() + 60
    while answered < ANSWERS and agent.poll() is None and time.monotonic() < end:
        try:
            packet = wire.recv(2048)
        except TimeoutError:
            continue
        is_syn = packet[0] >> 4 == 4 and packet[9] == socket.IPPROTO_TCP and packet[20 + 13] & 0x12 == 0x02
        if is_syn:
            body = packet[:40]  # the headers of IP and TCP
            message = struct.pack("!BBHI", 3, 2, 0, 0) + body
            router.sendto(message[:2] + struct.pack("!H", checksum(message)) + message[4:], (HERE, 0))
            answered += 1
    return answered


def main(memberd):
    NetworkNamespace().link("d0", "eth0")
    for command in f"addr add {HERE}/24 dev d0", f"neigh add {THERE} lladdr 02:00:00:00:00:02 dev d0":
        subprocess.run(["ip", *command.split()], check=True)
    with tempfile.TemporaryDirectory() as folder, open(f"{folder}/log", "w+b") as log:
        agent = spawn_agent(
            [
                memberd,
                "--name",
                "a",
                "--bind",
                f"{HERE}:7747",
                "--insecure",
                "--cluster",
                "icmp",
                "--join",
                f"{THERE}:7747",
                "--runtime-dir",
                f"{folder}/a",
            ],
            log.name,
        )
        answered = refuse_connections(agent)
        time.sleep(0.2)
        code = agent.poll()
        agent.kill()
        agent.wait()
        if code is not None or answered < ANSWERS:
            sys.exit(f"exit code {code} after {answered} answers:\n{log.read().decode()}")
    print(f"alive after {answered} answers")


if __name__ == "__main__":
    enter_own_world()
    main(sys.argv[1])
