"""Draws docs/images/phi.svg: the phi that real agents show of a steady and of an erratic member.

A stopped member's port drops all packets too, as that of a paused machine does. The script needs nftables for that,
and runs in a network namespace of its own.

tests/python tests/bench/phi_picture.py MEMBERD > docs/images/phi.svg
"""

import contextlib
import signal
import subprocess
import sys
import time
from typing import Any

import msgpack
import zmq

from tests.support.agents import Node, agent_command, agent_folder, free_ports
from tests.support.machines import enter_own_world

END_S, SETTLE_S, THRESHOLD = 56, 15, 8
# Each member's title, and the seconds between which it is stopped.
PANELS = {
    "cedar": (
        "Erratic: its machine pauses three times for 4.5 s, and then loses power",
        [(2, 6.5), (13, 17.5), (24, 28.5), (46, END_S)],
    ),
    "birch": ("Steady: loses power", [(36, END_S)]),
}
HEAD = """<svg xmlns="http://www.w3.org/2000/svg" width="800" height="370" viewBox="0 0 800 370">
<title>Phi of an erratic and of a steady member</title>
<style>text { font: 12px Arial, Helvetica, sans-serif; fill: #1f2328 } path { fill: none }</style>
<rect width="800" height="370" fill="white"/>"""

Samples = list[tuple[float, float | None]]  # the second, and phi or None for a dead member


def members_at(node: Node) -> list[dict[str, Any]]:
    """Starting memberctl for each sample would take too long."""
    with zmq.Context.instance().socket(zmq.DEALER) as control:
        control.linger, control.rcvtimeo = 0, 5000
        control.connect(f"ipc://{node.runtime_dir}/control.sock")
        control.send(msgpack.packb([1, 1, "members", {}]))
        return msgpack.unpackb(control.recv())[3]


def drop_packets_of(ports: list[int]) -> None:
    rules = "".join(f"tcp dport {port} drop; tcp sport {port} drop; " for port in ports)
    table = f"table ip paused {{ chain input {{ type filter hook input priority 0; {rules}}}; }}"
    subprocess.run(["nft", f"flush ruleset; {table}"], check=True)


def record(memberd: str) -> dict[str, Samples]:
    samples: dict[str, Samples] = {name: [] for name in PANELS}
    with agent_folder() as root, contextlib.ExitStack() as stack:
        ports, nodes = free_ports(4), {}
        for name, port in zip(["ash", "dogwood", *PANELS], ports):
            command = agent_command(memberd, root, name, port, ports[0])
            nodes[name] = stack.enter_context(Node(name, f"{root}/{name}", command))
        time.sleep(SETTLE_S)
        began, silent = time.monotonic(), []
        while (now := time.monotonic() - began) < END_S:
            stopped = [name for name in PANELS if any(begin <= now < end for begin, end in PANELS[name][1])]
            if stopped != silent:
                silent = stopped
                drop_packets_of([port for name, port in zip(nodes, ports) if name in silent])
            for name in PANELS:
                nodes[name].agent.send_signal(signal.SIGSTOP if name in stopped else signal.SIGCONT)
            listed = [member for name in nodes if name not in stopped for member in members_at(nodes[name])]
            for name, series in samples.items():
                views = [member for member in listed if member["name"] == name]
                is_dead = any(view["state"] == "dead" for view in views)
                series.append((now, None if is_dead else max(view["phi"] or 0 for view in views)))
            time.sleep(0.05)
    return samples


def x_of(second: float) -> str:
    return f"{50 + second * 13:.0f}"


def draw(name: str, samples: Samples, floor: int) -> None:
    title, stops = PANELS[name]
    limit = floor - 12 * THRESHOLD
    for begin, end in stops:
        print(f'<rect x="{x_of(begin)}" y="{floor - 120}" width="{(end - begin) * 13}" height="120" fill="#eceff2"/>')
    print(f'<text x="50" y="{floor - 128}">{title}</text>')
    print(f'<text x="14" y="{limit + 4}">phi {THRESHOLD}</text><text x="33" y="{floor + 4}">0</text>')
    print(f'<path d="M50 {limit} H{x_of(END_S)}" stroke="#b3261e" stroke-dasharray="5 3"/>')
    curve, move = "", "M"
    for second, phi in samples:
        if phi is not None:
            curve += f"{move}{x_of(second)} {floor - 12 * phi:.0f}"
        elif move == "L":
            print(f'<text x="{x_of(second)}" y="{limit - 7}" text-anchor="middle">dead</text>')
        move = "M" if phi is None else "L"
    print(f'<path d="{curve}" stroke="#2a5d9a" stroke-width="2"/>')


def main() -> None:
    enter_own_world()
    print(HEAD)
    for floor, (name, samples) in zip((155, 330), record(sys.argv[1]).items()):
        draw(name, samples, floor)
    for second in range(0, END_S, 10):
        print(f'<text x="{x_of(second)}" y="352" text-anchor="middle">{second} s</text>')
    print("</svg>")


if __name__ == "__main__":
    main()
