"""Machines with systemd that run the server as a unit with `active`. Each has a container, with the network of its
namespace."""

import pathlib
import signal
import sys
from typing import Any

from cluster import ROOT
from machines import SERVER, TAKEOVER, VIP, Machine

sys.path.insert(0, str(ROOT))
from tests.support.machines import Machine as SystemdMachine  # noqa: E402

MEMBERD = """name = "{name}"
cluster = "failover"
bind = "{address}:7747"
insecure = true
join = [{join}]
store = "{store}"
"""
SERVICE = f"""service = "db"
unit = "db"
active = 1
vip = "{VIP}/16@eth0"
""" + (f'takeover = "{TAKEOVER}"\n' if TAKEOVER else "")
# A unit gets no token. So the server has one that grows in the same way.
UNIT = """[Service]
ExecStart=/bin/sh -c 'MEMBERD_TOKEN=$(date +%%s%%N) exec /usr/bin/python3 -S -E /srv/server {writes_to}'
"""


class Journal:
    def __init__(self, system: Any) -> None:
        self.system = system

    def read_text(self) -> str:
        return (
            self.system.run("journalctl", "--no-pager", "--output=cat", "--unit=memberd-unit@db", "--unit=db")[1]
            if self.system.init
            else ""
        )


class UnitMachine(Machine):
    def __init__(self, name: str, memberctl: str, store: str, writes_to: str, addresses: dict[str, str]) -> None:
        super().__init__(name, [], "memberctl", "it runs on")
        lock = pathlib.Path("/run/server-lock")
        lock.touch()
        hosts = "127.0.0.1 localhost\n"
        self.system = SystemdMachine(
            pathlib.Path("/run/systems", name),
            name,
            addresses[name],
            hosts,
            [pathlib.Path(memberctl).with_name("memberd"), memberctl],
            "/",
        )
        self.system.network = [
            f"--network-namespace-path=/run/netns/{name}",
            "--capability=CAP_NET_ADMIN",
            f"--bind={lock}",
        ]
        self.log = Journal(self.system)
        files = {
            "etc/memberd/memberd.toml": MEMBERD.format(
                name=name,
                address=addresses[name],
                store=store,
                join=", ".join(f'"{address}:7747"' for address in addresses.values()),
            ),
            "etc/memberd/services/db.toml": SERVICE,
            "etc/systemd/system/db.service": UNIT.format(writes_to=writes_to),
            "srv/server": SERVER,
        }
        for path, text in files.items():
            (self.system.root / path).parent.mkdir(exist_ok=True)
            (self.system.root / path).write_text(text)
        wanted = self.system.root / "etc/systemd/system/multi-user.target.wants"
        (wanted / "lan.service").unlink()
        (wanted / "memberd.service").symlink_to("../memberd.service")

    def start(self) -> None:
        self.system.boot()
        self.system.wait_for_boot()

    def restart(self) -> None:
        self.signal(signal.SIGKILL, "memberd", "memberctl")  # systemd starts them again.

    def is_waiting(self) -> bool:
        note = pathlib.Path(f"/proc/{self.system.init}/root/run/memberd-waits/db")
        return note.exists() and self.waiting in note.read_text()

    def turn_off(self) -> None:
        if self.system.container is not None:
            self.system.power_off()
        super().turn_off()
