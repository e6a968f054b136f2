"""Commands and system calls, and the error with which any step of a trial fails."""

from __future__ import annotations

import contextlib
import ctypes
import ipaddress
import os
import socket
import subprocess
import time

LIBC = ctypes.CDLL(None, use_errno=True)
COMMAND_TIMEOUT_S = 60


class Failed(Exception):
    """The fault can't be tried. The text is one sentence that says why."""


class NeedsRoot(Failed):
    """The same step may work under sudo."""


def require_root(action: str) -> None:
    if os.geteuid() != 0:
        raise NeedsRoot(f"only root can {action}")


def now() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def call_libc(function: str, *arguments: int) -> int:
    result = getattr(LIBC, function)(*map(ctypes.c_long, arguments))
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def run(*command: str, stdin: str = "", good_codes: tuple[int, ...] = (0,)) -> str:
    """Returns the command's output."""
    try:
        done = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=COMMAND_TIMEOUT_S)
    except FileNotFoundError:
        raise Failed(f"{command[0]} isn't installed") from None
    except subprocess.TimeoutExpired:
        raise Failed(f"{command[0]} hasn't finished within {COMMAND_TIMEOUT_S} s") from None
    if done.returncode not in good_codes or (done.returncode != 0 and not done.stdout):
        reason = done.stderr.strip().partition("\n")[0] or f"exit code {done.returncode}"
        raise Failed(f"{os.path.basename(command[0])} has failed: {reason}")
    return done.stdout


def routes_to(host: str) -> dict[str, str]:
    """The source address for each reachable address of the host. Connecting a UDP socket sends nothing."""
    routes = {}
    with contextlib.suppress(OSError, ValueError):
        for family, kind, _, _, address in socket.getaddrinfo(host, 1, type=socket.SOCK_DGRAM):
            with contextlib.suppress(OSError), socket.socket(family, kind) as probe:
                probe.connect(address)
                routes[str(address[0])] = probe.getsockname()[0]
    return routes


def is_own_address(host: str) -> bool:
    """Whether this network namespace has the address."""
    return any(source == to or ipaddress.ip_address(to).is_loopback for to, source in routes_to(host).items())
