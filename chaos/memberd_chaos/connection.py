"""Starts an injector on a victim's machine, and talks to it.

The remote command is the single word `sh`, which means the same to ssh, `docker exec` and `nsenter`. All else goes
through stdin: a fixed line for that shell, the injector's source, and the request as JSON. So no text from the cluster
reaches a shell, and the victim needs only python3, whichever version of memberd it has.
"""

from __future__ import annotations

import contextlib
import json
import pathlib
import queue
import re
import shlex
import subprocess
import sys
import tempfile
import threading

from .faults import Request
from .injector import EXIT_NEEDS_ROOT, MARK
from .system import Failed

SSH = ["ssh", "-T", "-o", "ConnectTimeout=15", "-o", "ServerAliveInterval=5", "{host}"]
ANSWER_TIMEOUT_S = 90  # also covers typing a passphrase, and the start of a unit
# The injector's source. Each module imports only earlier ones.
MODULES = "system", "network", "local_api", "processes", "agent_command", "restart", "faults", "injector"
LOADER = f"""
import json, sys, types
if sys.version_info < (3, 9): sys.exit("python3 is older than 3.9")
print({MARK!r} + json.dumps(["started", ""]), flush=True)
sys.modules["sent"] = types.ModuleType("sent")
for name, source in json.loads(sys.stdin.readline()):
    module = sys.modules["sent." + name] = types.ModuleType("sent." + name)
    module.__package__ = "sent"
    exec(compile(source, name, "exec"), vars(module))
module.main()
"""
PLACEHOLDER = re.compile(r"\{(name|host)\}")


def ssh_command(template: list[str], **values: str) -> list[str]:
    def fill(found: re.Match[str]) -> str:
        # The command may pass its words to a shell, as ssh does for ProxyCommand, or take one for an option.
        if not re.fullmatch(r"[\w:][\w.:%+-]*", values[found[1]]):
            raise Failed(f"the {found[1]} {values[found[1]]!r} isn't safe in a command: use --ssh without {found[0]}")
        return values[found[1]]

    words = template if any(map(PLACEHOLDER.search, template)) else [*template, "{host}"]
    return [PLACEHOLDER.sub(fill, word) for word in words]


class Connection:
    """`route` is the command that reaches the victim's machine, and empty for this machine."""

    def __init__(self, name: str, route: list[str]) -> None:
        self.name, self._route = name, route
        self.state = "connecting"  # then the injector's latest answer
        self.start_command = ""  # how an operator starts the victim's agent
        self.sources: list[str] = []  # the addresses from which the victim of a cut reaches the other victims
        self.tunnel = ""  # the VPN device for whose sake a cut spares UDP
        self.obstacle = ""  # why the injector couldn't start a killed agent when the next round is due
        self._root_reason = ""
        self._answers: queue.Queue[list[str]] = queue.Queue()
        self._errors = tempfile.TemporaryFile()
        # ssh needs the terminal for its prompts, but must outlive Ctrl-C to confirm the repair.
        self._process = subprocess.Popen(
            ["/bin/sh", "-c", 'trap "" INT; exec "$@"', "sh", *route, "sh" if route else "/bin/sh"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=self._errors,
        )
        assert self._process.stdin and self._process.stdout
        self._input, self._output = self._process.stdin, self._process.stdout
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self) -> None:
        with self._output as lines:
            for line in lines:
                with contextlib.suppress(ValueError):
                    self._answers.put(json.loads(line.partition(MARK.encode())[2]))
        self._answers.put(["closed", ""])

    def _send(self, line: str) -> None:
        with contextlib.suppress(BrokenPipeError):  # The answer "closed" follows.
            self._input.write(f"{line}\n".encode())
            self._input.flush()

    def _loss_text(self) -> str:
        with contextlib.suppress(subprocess.TimeoutExpired):
            self._process.wait(1)  # ssh closes stdout before it prints its reason.
        self._errors.seek(0)
        last_line = self._errors.read().decode(errors="replace").strip().rpartition("\n")[2]
        reason = last_line or "no answer"
        if self.state == "needs_root":
            return self._root_reason + (f" ({last_line})" if last_line else "")
        if self.state in ("injecting", "injected"):
            return f"the connection is lost ({reason}); its machine ends the fault by itself"
        if self._route:
            return f"`{shlex.join(self._route)}` has failed ({reason}); --ssh replaces that command"
        return reason

    def receive(self) -> str:
        """Waits for the next answer, and returns its text."""
        try:
            state, text = self._answers.get(timeout=ANSWER_TIMEOUT_S)
        except queue.Empty:
            state, text = "closed", ""
        if state in ("closed", "failed"):
            text, self.state = text or self._loss_text(), "failed"
            raise Failed(f"{self.name}: {text}")
        self.state = state
        return text

    def arm(self, request: Request, *, may_sudo: bool) -> None:
        python = shlex.join(["python3" if self._route else sys.executable, "-ISc", LOADER])
        with_sudo = f"[ $? = {EXIT_NEEDS_ROOT} ] && sudo -n {python}; " if may_sudo else ""
        self._send(f"{python}; {with_sudo}exit")
        folder = pathlib.Path(__file__).parent
        while self.state != "armed":
            text = self.receive()
            if self.state == "started":
                self._send(json.dumps([(name, (folder / f"{name}.py").read_text("utf-8")) for name in MODULES]))
                self._send(json.dumps(request))
            elif self.state == "needs_root":
                self._root_reason = text
            elif self.state == "sources":
                self.sources = text.split()
            elif self.state == "tunnel":
                self.tunnel = text
            elif self.state == "obstacle":
                self.obstacle = text
        self.start_command = text

    def require_still_armed(self) -> None:
        """Needs a round trip, because ssh takes many seconds to notice a dead route."""
        self._send("check")
        try:
            self.receive()
        except Failed as error:
            raise Failed(f"the connection to {self.name} is lost, so nothing was done") from error

    def inject(self, sources: set[str]) -> None:
        self.state = "injecting"
        self._send(" ".join(["go", *sources]))

    def is_repaired(self) -> bool:
        """Never waits."""
        if self.state == "injected" and not self._answers.empty():
            self.receive()
        return self.state == "repaired"

    def ask_for_repair(self) -> None:
        with contextlib.suppress(BrokenPipeError):
            self._input.close()

    def close(self) -> None:
        """Ends the fault, and fails unless the injector confirms that."""
        self.ask_for_repair()
        try:
            while self.state in ("injecting", "injected"):
                self.receive()
        finally:
            with contextlib.suppress(subprocess.TimeoutExpired):
                self._process.wait(1)
            with contextlib.suppress(PermissionError):  # The route begins with sudo.
                self._process.kill()
                self._process.wait()
            self._errors.close()
