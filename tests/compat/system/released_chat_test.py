"""The example chat.py of the last release works with today's module and agent. It needs FastAPI, so
compat/net/released_test.py can't run it.

released_chat_test.py MEMBERD
"""

import contextlib
import os
import subprocess
import sys
import tempfile

import httpx

from tests.support import LIBRARY, SOURCES
from tests.support.agents import free_ports, start_agent
from tests.support.commands import expect
from tests.support.waits import wait_until

RELEASED = SOURCES / "tests/compat/programs/released"


def main():
    gossip, port = free_ports(2)
    with tempfile.TemporaryDirectory(prefix="memberd-test-") as root, contextlib.ExitStack() as stack:
        stack.callback(stack.enter_context(start_agent(sys.argv[1], root, "ash", gossip, gossip)).kill)
        environment = {
            **os.environ,
            "MEMBERD_RUNTIME_DIR": f"{root}/ash",
            "PYTHONPATH": str(LIBRARY),
            "PORT": str(port),
            "DATABASE": f"sqlite:///{root}/chat.db",
        }
        command = [sys.executable, "-B", "-m", "uvicorn", "chat:app", "--port", str(port), "--log-level", "warning"]
        stack.callback(stack.enter_context(subprocess.Popen(command, cwd=RELEASED, env=environment)).kill)
        client = stack.enter_context(httpx.Client(base_url=f"http://127.0.0.1:{port}", timeout=60, trust_env=False))

        def accepts_line():
            with contextlib.suppress(httpx.ConnectError):
                return client.post("/rooms/lobby", json={"text": "hello"}).is_success

        wait_until(accepts_line, "the application accepts a line", 60, pause_s=0.2)
        expect(client.get("/rooms/lobby").json() == ["hello"], "the room has the line")


if __name__ == "__main__":
    main()
