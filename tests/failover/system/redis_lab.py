"""For the tests and the benchmark of Redis failover: a client, a writer that counts lost writes, and machines that are
network namespaces."""

import contextlib
import ctypes
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

from tests.support.commands import must, run
from tests.support.conda import install_from_conda_forge
from tests.support.machines import require_own_world, until
from tests.support.namespaces import NetworkNamespace
from tests.support.recipes import blocks

PORT = 6379
LIBC = ctypes.CDLL(None, use_errno=True)


def install_valkey(folder: pathlib.Path) -> pathlib.Path:
    """Returns the folder `bin` of conda-forge's current Valkey. It has the programs under Redis's names too."""
    return install_from_conda_forge(folder, "valkey-server")


class ReplyError(OSError):
    """An error reply of Redis."""


def socket_in(namespace: str | None) -> socket.socket:
    """`namespace` is a name of `ip netns`, or a path."""
    if namespace is None:
        return socket.socket()
    with open("/proc/thread-self/ns/net", "rb") as home, open(os.path.join("/run/netns", namespace), "rb") as other:
        if LIBC.setns(other.fileno(), 0) != 0:
            raise OSError(ctypes.get_errno(), "setns")
        try:
            return socket.socket()
        finally:
            LIBC.setns(home.fileno(), 0)


class Client:
    def __init__(
        self, host: str, password: str = "", *, port: int = PORT, timeout_s: float = 5, namespace: str | None = None
    ) -> None:
        with socket_in(namespace) as link:  # The file keeps it open.
            link.settimeout(timeout_s)
            link.connect((host, port))
            self.stream = link.makefile("rwb")
        if password:
            self("AUTH", password)

    def __del__(self) -> None:
        with contextlib.suppress(OSError, AttributeError):
            self.stream.close()

    def __call__(self, *words: object) -> Any:
        parts = [str(word).encode() for word in words]
        self.stream.write(b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%s\r\n" % (len(part), part) for part in parts))
        self.stream.flush()
        return self.read()

    def read(self) -> Any:
        line = self.stream.readline().decode().rstrip()
        if not line:
            raise ConnectionResetError("Redis has closed the connection")
        kind, rest = line[0], line[1:]
        if kind == "-":
            raise ReplyError(rest)
        if kind == "*":
            return [self.read() for _ in range(int(rest))]
        if kind == "$":
            return None if rest == "-1" else self.stream.read(int(rest) + 2)[:-2].decode()
        return int(rest) if kind == ":" else rest


def info(host: str, password: str = "") -> dict[str, str]:
    """Empty if Redis doesn't answer."""
    try:
        lines = Client(host, password, timeout_s=1)("INFO").splitlines()
    except OSError:
        return {}
    return dict(line.split(":", 1) for line in lines if ":" in line)


class Writer(threading.Thread):
    """Adds a number to a set again and again, and connects again after every error."""

    def __init__(self, connect: Callable[[], Client], every_s: float = 0.005) -> None:
        super().__init__(daemon=True)
        self.connect, self.key = connect, f"written:{time.monotonic_ns()}"
        self.acknowledged: dict[int, float] = {}
        self.acknowledged_at, self.every_s = 0.0, every_s
        self.ends = threading.Event()
        self.start()
        self.await_write()

    def run(self) -> None:
        number = 0
        while not self.ends.wait(0.05):
            with contextlib.suppress(OSError):
                client = self.connect()
                while not self.ends.wait(self.every_s):
                    number += 1
                    client("SADD", self.key, number)
                    self.acknowledged[number] = self.acknowledged_at = time.monotonic()

    def await_write(self, patience_s: float = 90) -> None:
        count = len(self.acknowledged) + 20
        until(lambda: len(self.acknowledged) > count, "Redis acknowledges writes", patience_s)

    def stop(self) -> None:
        self.ends.set()
        self.join()

    def count_lost(self, primary: Client) -> int:
        self.stop()
        return len(self.acknowledged.keys() - set(map(int, primary("SMEMBERS", self.key))))

    def longest_pause_s(self) -> float:
        times = list(self.acknowledged.values())
        return max(later - earlier for earlier, later in zip(times, times[1:]))


class Host:
    """A network namespace on the bridge of a `Lab`, with a working directory."""

    def __init__(self, name: str, address: str, bridge: str) -> None:
        self.name, self.address, self.bridge, self.folder = name, address, bridge, pathlib.Path("/run/lab", name)
        self.processes: list[subprocess.Popen[bytes]] = []
        self.folder.mkdir(parents=True)
        with NetworkNamespace(name, address, bridge).holder as holder:
            must("ip", "netns", "attach", name, holder.pid)  # With a name, the namespace outlives all its processes.
            holder.kill()

    def ip(self, words: str) -> None:
        must("ip", "-n", self.name, *words.split())

    def start(self, line: str, **variables: str) -> subprocess.Popen[bytes]:
        with open(self.folder / "log", "ab") as log:
            self.processes.append(
                subprocess.Popen(
                    [
                        "ip",
                        "netns",
                        "exec",
                        self.name,
                        "unshare",
                        "--uts",
                        "sh",
                        "-c",
                        f"hostname {self.name}; exec {line}",
                    ],
                    cwd=self.folder,
                    stdin=subprocess.DEVNULL,
                    stdout=log,
                    stderr=log,
                    env={**os.environ, **variables},
                )
            )
        return self.processes[-1]

    def log(self) -> str:
        return (self.folder / "log").read_text(errors="replace")

    def plug(self, is_plugged: bool) -> None:
        must("ip", "link", "set", self.name, *(["master", self.bridge] if is_plugged else ["nomaster"]))

    def kill_all(self) -> None:
        while pids := must("ip", "netns", "pids", self.name).split():
            for pid in pids:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(int(pid), signal.SIGKILL)
            time.sleep(0.02)
        while self.processes:
            self.processes.pop().wait()
        self.ip("-4 address flush dev eth0")
        self.ip(f"address add {self.address}/24 dev eth0")


class Lab:
    """Three hosts and a bridge, on which this process has the address `hub`. Requires enter_own_world()."""

    def __init__(self, number: int = 0) -> None:
        require_own_world()
        if number == 0:
            must("mount", "-t", "tmpfs", "none", "/run")  # `ip netns` keeps its files there.
        bridge, self.hub, self.vip = f"lab{number}", f"10.77.{number}.254", f"10.77.{number}.9"
        must("ip", "link", "add", bridge, "address", f"02:00:00:00:{number:02x}:fe", "up", "type", "bridge")
        must("ip", "address", "add", f"{self.hub}/24", "dev", bridge)
        self.hosts = [
            Host(f"{name}{number}", f"10.77.{number}.{place}", bridge)
            for place, name in enumerate(("ash", "elm", "oak"), 1)
        ]
        self.variables = {
            "MEMBERD_STORE": f"etcd://{self.hub}:2379",
            "MEMBERD_RUNTIME_DIR": "/run/no-agent",
            "MEMBERD_PASSWORD_FILE": "/run/lab/password",
        }

    @contextlib.contextmanager
    def store(self) -> Iterator[None]:
        """An empty etcd at the hub."""
        url = f"http://{self.hub}:2379"
        shutil.rmtree("/run/etcd", ignore_errors=True)
        with subprocess.Popen(
            ["etcd", "--data-dir", "/run/etcd", "--listen-client-urls", url, "--advertise-client-urls", url],
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        ) as etcd:
            try:
                yield
            finally:
                etcd.kill()

    def start_recipe(self, host: Host, configuration: str | None = "protected-mode no") -> subprocess.Popen[bytes]:
        """memberctl must be in PATH. `configuration` replaces the recipe's redis.conf; None keeps the present one."""
        if configuration is not None:
            (host.folder / "redis.conf").write_text(configuration + "\n")
        return host.start(blocks("Redis under memberctl run", {"10.0.0.9": self.vip})[1], **self.variables)

    def memberctl(self, *words: str) -> tuple[int, str]:
        code, output = run("memberctl", *words, env={**os.environ, **self.variables})
        return code, output

    def await_replicas(self, count: int) -> Host:
        """Returns the primary."""

        def find() -> Host | None:
            states = {host: info(host.address) for host in self.hosts}
            primaries = [host for host, state in states.items() if state.get("role") == "master"]
            linked = [host for host, state in states.items() if state.get("master_link_status") == "up"]
            is_served = (
                len(primaries) == 1 and sum("state=online" in value for value in states[primaries[0]].values()) == count
            )
            return primaries[0] if is_served and len(linked) == count else None

        primary: Host = until(find, lambda: f"a primary has {count} replicas\n{self.logs()}", 90)
        return primary

    def logs(self) -> str:
        return "\n".join(
            f"--- {host.name}\n{host.log()[-3000:]}" for host in self.hosts if (host.folder / "log").exists()
        )
