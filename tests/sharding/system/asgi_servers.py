"""The common ASGI servers, and an agent for the programs that they run."""

import contextlib
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import unittest

from tests.support import LIBRARY
from tests.support.agents import start_agent
from tests.support.ports import free_port
from tests.support.waits import wait_until

import memberd

HERE = pathlib.Path(__file__).resolve().parent

LIMIT_S = 90
COMMANDS = {
    "uvicorn": "-m uvicorn {app} --port {port} --no-access-log",
    "gunicorn": "-m gunicorn {app} --bind 127.0.0.1:{port} --worker-class asgi",
    "hypercorn": "-m hypercorn {app} --bind 127.0.0.1:{port} --workers 0",
    "granian": "-m granian {app} --port {port} --interface asgi",
    "daphne": "-m daphne {app} --port {port} --verbosity 0",
}


class Lab:
    """Create it in setUpModule()."""

    def __init__(self, agent_program):
        self.root = pathlib.Path(unittest.enterModuleContext(tempfile.TemporaryDirectory(prefix="memberd-asgi-")))
        agent = unittest.enterModuleContext(start_agent(agent_program, str(self.root), "ash", *[free_port()] * 2))
        unittest.addModuleCleanup(agent.kill)
        self.cluster = unittest.enterModuleContext(memberd.connect(self.root / "ash"))
        self.bytecode = f"{sys.prefix}/bytecode"

    def until(self, condition):
        def logs():
            return "".join(
                f"\n{log.name}: {log.read_text()[-2000:]}"
                for log in sorted(self.root.glob("*.log"), key=os.path.getmtime)[-3:]
            )

        return wait_until(condition, logs, LIMIT_S)


class Program:
    """Runs Python with these arguments, in a process group of its own."""

    def __init__(self, lab, arguments, port=None, **variables):
        self.lab, self.arguments, self.port = lab, arguments, port or free_port()
        self.log = lab.root / f"{self.port}.log"
        self.variables = {
            name: value for name, value in os.environ.items() if not name.lower().endswith(("_proxy", "writebytecode"))
        } | {
            "PORT": str(self.port),
            "PYTHONPATH": f"{LIBRARY}:{HERE}",
            "PYTHONPYCACHEPREFIX": lab.bytecode,
            "PYTHONUNBUFFERED": "1",
            "MEMBERD_RUNTIME_DIR": str(lab.root / "ash"),
            "HOME": str(lab.root),
            "XDG_RUNTIME_DIR": str(lab.root),
            **variables,
        }
        self.start()

    def start(self):
        with self.log.open("a") as log:
            self.process = subprocess.Popen(
                [
                    "env",
                    "--default-signal=INT",
                    "setpriv",
                    "--pdeathsig",
                    "TERM",
                    sys.executable,
                    *(word.replace("{port}", str(self.port)) for word in self.arguments),
                ],
                cwd=self.lab.root,
                env=self.variables,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    def signal_all(self, number):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, number)

    def kill(self):
        self.signal_all(signal.SIGKILL)
        self.process.wait()


def command(server, app):
    return COMMANDS[server].replace("{app}", app).split()
