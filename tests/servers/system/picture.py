#!/usr/bin/env -S sh -c 'exec "${0%/*}/../../python" "$0" "$@"'
"""Makes the pictures of the README: the agent's page after a member has died, light and dark. Prints what
`memberctl why` says about it.

    tests/servers/system/picture.py build/release/bin

The cluster is real, in a network namespace of this script. Needs root, iproute2 and chromium.
"""

import json
import pathlib
import socket
import subprocess
import sys
import tempfile
import time

from tests.support import SOURCES, browser
from tests.support.agents import launch_agent
from tests.support.machines import enter_own_world

PICTURES = SOURCES / "docs/images"
SERVICES = {
    "ash": ("cache", 7000),
    "birch": ("web", 8080),
    "cedar": ("cache", 7000),
    "elm": ("cache", 7000),
    "fir": ("web", 8080),
}
PAGE = "127.0.0.1:7780"
HEIGHT = 1300  # with the list of members
LIVED_S, DEAD_S = 60, 30  # The page shows these times.


def start(program: str, root: str, number: int, name: str) -> subprocess.Popen[str]:
    address = f"10.0.0.{number}"
    subprocess.run(["ip", "address", "add", f"{address}/32", "dev", "lo"], check=True)
    page = ["--http", PAGE] if number == 1 else []
    return launch_agent(
        [
            program,
            "--name",
            name,
            "--cluster",
            "prod",
            "--insecure",
            "--bind",
            f"{address}:7747",
            "--join",
            "10.0.0.1:7747",
            "--zone",
            f"eu-{number % 2 + 1}",
            "--runtime-dir",
            f"{root}/{name}",
            *page,
        ]
    )


def serve(root: str, name: str) -> socket.socket:
    """Registers a service. It lives as long as its agent."""
    service, port = SERVICES[name]
    client = socket.socket(socket.AF_UNIX)
    client.connect(f"{root}/{name}/services.sock")
    client.sendall(
        json.dumps({"op": "serve", "service": service, "port": port, "listens": [f"0.0.0.0:{port}"]}).encode() + b"\n"
    )
    assert json.loads(client.makefile().readline())["ok"]
    return client


def main(programs: pathlib.Path) -> None:
    PICTURES.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as root:
        agents = {name: start(str(programs / "memberd"), root, number, name) for number, name in enumerate(SERVICES, 1)}
        try:
            clients = [serve(root, name) for name in SERVICES]
            with browser.Browser(1440, 900) as page:
                page.open(f"http://{PAGE}/?ring=cache&key=user:4711")
                time.sleep(LIVED_S)
                agents["cedar"].kill()
                time.sleep(DEAD_S)
                subprocess.run([programs / "memberctl", "--runtime-dir", f"{root}/ash", "why", "cedar"], check=True)
                for look in ("light", "dark"):
                    page.look(1440, HEIGHT, look == "dark")
                    time.sleep(1)
                    # On a busy machine, the agent may doubt itself for a while.
                    assert page.wait_for("document.querySelector('h1').textContent === 'cedar has died.'"), (
                        "the page shows it"
                    )
                    page.screenshot(PICTURES / f"{look}.webp")
            del clients
        finally:
            for agent in agents.values():
                agent.kill()
                agent.wait()


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    enter_own_world()
    main(pathlib.Path(sys.argv[1]).resolve())
