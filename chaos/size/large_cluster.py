"""A real agent among played members, and programs that follow it. All runs in namespaces of the script's own."""

from __future__ import annotations

import http.client
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from typing import Any

from feeder import CLUSTER, SEED, FeederProcess

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT))
from tests.support.machines import enter_own_world, is_in_own_world, require_own_world  # noqa: E402
from tests.support.waits import poll  # noqa: E402

FOLLOWERS = ROOT / "chaos/size/followers"


def enter_namespaces() -> None:
    """Runs this script again, with its own network, /run and processes. Returns in the new process."""
    enter_own_world(stdin=None)
    subprocess.run(["mount", "-t", "tmpfs", "none", "/run"], check=True)


def wait_for(condition: Callable[[], Any], what: str, limit_s: float = 300) -> None:
    if not poll(condition, limit_s, pause_s=0.25):
        raise TimeoutError(f"not within {limit_s} s: {what}")


def cpu_s(pid: int) -> float:
    """The CPU time of all threads of a process."""
    return time.clock_gettime((~pid << 3) | 2)  # the clock that clock_getcpuclockid() would give


def wait_until_quiet(pid: int) -> None:
    def is_quiet() -> bool:
        before = cpu_s(pid)
        time.sleep(1.5)  # longer than an agent's tick
        return cpu_s(pid) - before < 0.03

    wait_for(is_quiet, f"process {pid} is idle")


def written_bytes(pid: int) -> int:
    """What a process has passed to write(). An agent's sockets use another call."""
    return int(pathlib.Path(f"/proc/{pid}/io").read_text().split("wchar:")[1].split()[0])


def memory_mib(pid: int, field: str = "VmRSS") -> float:
    lines = pathlib.Path(f"/proc/{pid}/status").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith(field + ":")) / 1024


class Agent:
    """A real agent with all its servers. Agents with different numbers have different ports."""

    def __init__(self, programs: pathlib.Path, folder: pathlib.Path, name: str, number: int, seed: str) -> None:
        self.programs, self.name = programs, name
        self.runtime_dir, self.data_dir, self.log = (folder / f"{name}.{end}" for end in ("run", "data", "log"))
        self.address = f"127.0.0.1:{7747 + number}"
        self.http, self.consul, self.dns = (("127.0.0.1", port + number) for port in (7780, 8500, 8600))
        config = folder / "memberd.toml"  # in place of this machine's own
        config.touch()
        self.keys = shutil.copytree(folder / "keys", folder / f"{name}.keys", dirs_exist_ok=True)
        options = {"config": config, "name": name, "cluster": CLUSTER, "keys": self.keys, "zone": "zone-0"}
        options |= {"bind": self.address, "join": seed, "runtime-dir": self.runtime_dir, "data-dir": self.data_dir}
        options |= {server: "{}:{}".format(*getattr(self, server)) for server in ("http", "consul", "dns")}
        self.command = [str(programs / "memberd"), *(f"--{option}={value}" for option, value in options.items())]
        self.start()

    def start(self) -> None:
        with self.log.open("a") as log:
            self.earlier_log_bytes = log.tell()
            self.process = subprocess.Popen(self.command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def stop(self, how: signal.Signals = signal.SIGKILL) -> None:
        self.process.send_signal(how)
        self.process.wait()

    def wait_for_list(self, count: int) -> None:
        def has_list() -> bool:
            info = self.info()
            return info.get("initial_sync") == "done" and info["members"]["alive"] > count

        wait_for(has_list, f"{self.name} knows {count} members")

    def sent_bytes(self) -> int:
        return json.loads(self.ctl("--json", "info").stdout)["counters"]["sent_bytes"]

    def saved_bytes(self) -> int:
        """What this run has written, without its log."""
        return written_bytes(self.process.pid) - (self.log.stat().st_size - self.earlier_log_bytes)

    def ctl(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        command = [str(self.programs / "memberctl"), "--runtime-dir", str(self.runtime_dir), "--timeout", "120"]
        return subprocess.run([*command, *arguments], stdin=subprocess.DEVNULL, capture_output=True, text=True)

    def get(self, path: str, server: tuple[str, int] | None = None) -> tuple[int, bytes]:
        host, port = server or self.http
        connection = http.client.HTTPConnection(host, port, timeout=120)
        try:
            connection.request("GET", path)
            response = connection.getresponse()
            return response.status, response.read()
        finally:
            connection.close()

    def info(self) -> dict[str, Any]:
        """Empty while the agent doesn't answer."""
        if self.process.poll() is not None:
            raise RuntimeError(f"{self.name} has ended:\n{self.log.read_text()[-2000:]}")
        try:
            status, body = self.get("/v1/info")
        except OSError:
            return {}
        return json.loads(body) if status == 200 else {}

    def count(self, state: str) -> int:
        return self.info().get("members", {}).get(state, 0)


class LargeCluster:
    """Use it with `with`. `agent` knows all played members then."""

    def __init__(self, programs: pathlib.Path, count: int, instance_count: int = 6) -> None:
        require_own_world()
        self.programs, self.count = programs.resolve(), count
        self.folder = pathlib.Path(tempfile.mkdtemp(dir="/run"))
        keys = self.folder / "keys"
        subprocess.run([self.programs / "memberctl", "keys", "generate", keys], check=True, capture_output=True)
        self.feeder = FeederProcess(keys, count, instance_count)
        self.agents: list[Agent] = []
        self.agent = self.start_agent("real")

    def start_agent(self, name: str, seed: str = SEED) -> Agent:
        self.agents.append(Agent(self.programs, self.folder, name, len(self.agents), seed))
        return self.agents[-1]

    def __enter__(self) -> LargeCluster:
        self.agent.wait_for_list(self.count)
        return self

    def __exit__(self, *_: object) -> None:
        for agent in self.agents:
            agent.stop()
        self.feeder.stop()


class Follower:
    """A program of followers/. For a key, it says how many instances its service has, and which is the owner."""

    def __init__(self, command: list[str], runtime_dir: pathlib.Path, service: str) -> None:
        environment = os.environ | {"MEMBERD_RUNTIME_DIR": str(runtime_dir)}
        self.process = subprocess.Popen(
            [*command, service], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=environment
        )

    def ask(self, key: str) -> list[str]:
        print(key, file=self.process.stdin, flush=True)
        if not (line := self.process.stdout.readline()):
            raise RuntimeError(f"{self.process.args!r} has ended")
        return line.split()

    def stop(self) -> None:
        self.process.kill()
        self.process.communicate()


def follower_commands(
    folder: pathlib.Path, sources: pathlib.Path = ROOT, go_environment: dict[str, str] | None = None
) -> dict[str, list[str]]:
    """By language, for the libraries in `sources`. `folder` has size_follower, the program in C++.

    Builds the one in Go, which needs the network: call this before enter_namespaces().
    """
    commands = {"C++": [str(folder / "size_follower")]}
    if sources == ROOT:  # The program's go.mod names this library.
        commands["Go"] = [str(folder / "size_follower_go")]
        if not is_in_own_world():
            subprocess.run(["go", "build", "-o", *commands["Go"]], cwd=FOLLOWERS / "go", env=go_environment, check=True)
    library = f"PYTHONPATH={sources}/membership/python"
    return commands | {"Python": ["env", library, sys.executable, "-B", str(FOLLOWERS / "follower.py")]}
