"""The process on the victim's machine that injects one fault, and repairs it.

    the tool sends      the injector answers
    a Request           "sources", for a cut: the addresses from which its machine reaches the other victims
                        "tunnel", for a cut: the VPN device for whose sake it spares UDP, if any
                        "obstacle", for a kill: why it couldn't start the agent after `start_within_s`, if so
                        "armed": it has found the victim's agent, and both the fault and the repair are possible
    "check"             "armed" again
    "go", all sources   "injected"
    the end of stdin    "repaired"

Any answer may be "failed" instead. Invariant: a fault exists only while its injector waits to repair it. That wait ends
at the deadline, at the end of stdin, or at a signal, so it depends on neither the tool nor the connection.
"""

from __future__ import annotations

import contextlib
import json
import os
import select
import shlex
import signal
import socket
import subprocess
import sys

from .faults import FAULTS, Cut, Kill, Request
from .processes import Agent, agents_here, words_in
from .restart import unit_of
from .system import Failed, NeedsRoot, now

MARK = "memberd-injector:"  # tells an answer from what a login script prints
EXIT_NEEDS_ROOT = 77
SIGNALS = signal.SIGHUP, signal.SIGINT, signal.SIGQUIT, signal.SIGTERM


def answer(state: str, text: str = "") -> None:
    with contextlib.suppress(OSError):  # The tool is gone.
        os.write(1, f"{MARK}{json.dumps([state, text])}\n".encode())


def find_victim(request: Request) -> Agent:
    """The boot id is random and new at each start, so no other machine has it, not even a clone."""
    agents = agents_here(in_containers=True)
    for agent in agents:
        if agent.id == request.victim_id:
            return agent
    if os.geteuid() != 0:
        raise NeedsRoot(f"its agent isn't among this user's processes on {socket.gethostname()}")
    found = ", ".join(agent.name for agent in agents) or "none"
    raise Failed(f"the machine reached, {socket.gethostname()}, doesn't run its agent; the agents there: {found}")


def start_command(agent: Agent) -> str:
    with contextlib.suppress(Failed):
        if unit := unit_of(agent):
            return shlex.join(["systemctl", "start", unit])
    return shlex.join(words_in(agent.pid, "cmdline"))


def catch_signals() -> int:
    """Returns a descriptor that a signal makes readable. So no signal interrupts an injection or a repair."""
    reader, writer = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
    signal.set_wakeup_fd(writer)
    for number in SIGNALS:
        signal.signal(number, lambda *_: None)
    return reader


def serve(request: Request) -> None:
    agent = find_victim(request)
    with socket.socket(socket.AF_UNIX) as lock:
        try:
            lock.bind(f"\0memberd-injector-{agent.id}")
        except OSError:
            raise Failed("it is the victim of another memberd-chaos") from None
        fault = FAULTS[request.fault](agent, request)
        signals = catch_signals()
        if isinstance(fault, Cut):
            answer("sources", " ".join(fault.sources))
            answer("tunnel", fault.tunnel)
        seconds = request.seconds or request.start_within_s or 0
        if isinstance(fault, Kill) and fault.obstacle:
            answer("obstacle", fault.obstacle)
            seconds = 0
        words = ["check"]
        while words == ["check"]:
            answer("armed", start_command(agent))
            words = [] if signals in select.select([0, signals], [], [])[0] else sys.stdin.readline().split()
        if words[:1] != ["go"]:
            return
        if isinstance(fault, Cut):
            fault.spare(words[1:])
        try:
            fault.inject()
            deadline = now() + seconds
            answer("injected")
            ready: list[int] = []
            while not ready and (left_s := deadline - now()) > 0:
                ready = select.select([0, signals], [], [], min(left_s, 1))[0]
        finally:
            # A logout may signal all processes of the ssh session just now. nft and systemctl inherit SIG_IGN.
            for number in SIGNALS:
                signal.signal(number, signal.SIG_IGN)
            fault.repair()
    if signals in ready:
        raise Failed("a signal on its machine, as at a shutdown, has ended the fault early")
    answer("repaired")


def main() -> None:
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)  # If it is ignored, Python takes a failed repair for a success.
    request = Request(*json.loads(sys.stdin.readline()))
    # The child gets a session of its own, out of reach of signals to the tool's process group. The parent keeps ssh and
    # sudo waiting.
    if child := os.fork():
        if (exit_code := os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])) < 0:
            answer("failed", "its injector was killed before the repair: see Repair in memberd-chaos(1)")
        sys.exit(exit_code)
    os.setsid()
    os.environ["PATH"] = f"{os.environ.get('PATH') or os.defpath}:/usr/sbin:/sbin"
    try:
        serve(request)
    except NeedsRoot as error:
        answer("needs_root", str(error))
        sys.exit(EXIT_NEEDS_ROOT)
    except (Failed, OSError, subprocess.SubprocessError) as error:
        answer("failed", str(error))
