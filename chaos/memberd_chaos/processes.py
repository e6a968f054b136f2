"""Finds the agents of this machine, and signals them."""

from __future__ import annotations

import contextlib
import os
import pathlib
import re
import select
import signal
import socket
import struct
from typing import NamedTuple

from .local_api import Document, ask
from .system import Failed, call_libc

ANSWER_TIMEOUT_S = 3
EXIT_TIMEOUT_S = 30
# Portable builds of Python lack os.pidfd_open(). These system calls have the same numbers on x86-64 and arm64.
PIDFD_SEND_SIGNAL, PIDFD_OPEN, PIDFD_GETFD = 424, 434, 438


class Agent(NamedTuple):
    pid: int
    runtime_dir: str
    network: str  # identifies its network namespace
    name: str
    id: str  # the boot id; empty if the agent doesn't answer
    is_stateless: bool  # It has said that it has no data directory.


def listener_in(runtime_dir: str) -> int | None:
    """The process that listens on the control socket, as the kernel knows it."""
    with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX) as client:
        client.settimeout(ANSWER_TIMEOUT_S)
        client.connect(f"{runtime_dir}/control.sock")
        return struct.unpack("3i", client.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))[0]
    return None


def status_of(pid: int) -> dict[str, list[str]]:
    lines = pathlib.Path(f"/proc/{pid}/status").read_text(errors="replace").splitlines()
    return {line.partition(":")[0]: line.split()[1:] for line in lines}


def words_in(pid: int, file: str) -> list[str]:
    return os.fsdecode(pathlib.Path(f"/proc/{pid}/{file}").read_bytes()).split("\0")[:-1]


def environment_of(pid: int) -> dict[str, str]:
    return {word.partition("=")[0]: word.partition("=")[2] for word in words_in(pid, "environ")}


def services_of(pid: int) -> set[str]:
    """The service, of the system's or a user's systemd, whose control group holds the process."""
    groups = pathlib.Path(f"/proc/{pid}/cgroup").read_text()
    return set(re.findall(r"(?m)^\d+:(?:name=systemd)?:.*/([^/\n]+\.service)$", groups))


def runtime_dir_of(pid: int, in_containers: bool) -> str | None:
    """An agent holds the lock of its runtime directory, and listens there."""
    for descriptor in pathlib.Path(f"/proc/{pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):  # The agent has closed it meanwhile.
            folder, name = os.path.split(os.readlink(descriptor))
            for root in ("", f"/proc/{pid}/root") if in_containers else ("",):
                if name == "lock" and listener_in(root + folder) == pid:
                    return root + folder
    return None


def agents_here(*, in_containers: bool = False) -> list[Agent]:
    """The agents that this user may signal. `in_containers` adds those whose runtime directory only /proc shows."""
    agents = []
    for process in pathlib.Path("/proc").glob("[0-9]*"):
        pid = int(process.name)
        with contextlib.suppress(OSError):  # The process has ended, or belongs to another user.
            if (process / "comm").read_bytes() == b"memberd\n" and (folder := runtime_dir_of(pid, in_containers)):
                info: Document = {"name": f"process {pid}", "id": ""}
                if status_of(pid)["State"][0] != "T":
                    with contextlib.suppress(Failed):
                        info = ask(folder, "info", ANSWER_TIMEOUT_S)
                network, is_stateless = os.readlink(process / "ns/net"), info.get("data_dir", {}) is None
                agents.append(Agent(pid, folder, network, info["name"], info["id"], is_stateless))
    return agents


class Process:
    """A handle of an agent's process. No signal can reach a later process with the same pid."""

    def __init__(self, agent: Agent) -> None:
        if agent.pid == 1:
            raise Failed("its agent is process 1 of a container, which can't be killed or stopped from inside")
        self._pidfd = call_libc("syscall", PIDFD_OPEN, agent.pid, 0)
        if listener_in(agent.runtime_dir) != agent.pid:
            raise Failed("its agent has just been restarted")

    def send(self, number: int) -> None:
        call_libc("syscall", PIDFD_SEND_SIGNAL, self._pidfd, number, 0, 0)

    def kill(self) -> None:
        """Returns when the agent has released its port and its lock."""
        self.send(signal.SIGKILL)
        select.select([self._pidfd], [], [], EXIT_TIMEOUT_S)

    def copy_descriptor(self, number: int) -> int:
        return call_libc("syscall", PIDFD_GETFD, self._pidfd, number, 0)
