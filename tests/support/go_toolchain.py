"""Builds and tests the Go module for the system tests, with the Go on PATH. All clones share its caches.

Call install() before a test leaves this machine's network.
"""

import contextlib
import fcntl
import os
import pathlib
from collections.abc import Iterator

from tests.support import CACHE, SOURCES
from tests.support.commands import must

MODULE = SOURCES / "membership/go"
SHARED = CACHE / "go"
STATICCHECK = "honnef.co/go/tools/cmd/staticcheck@v0.8.2"


class Go:
    def __init__(self, folder: pathlib.Path) -> None:
        self.folder, self.programs = folder, folder / "bin"
        self.environment = {
            **os.environ,
            "PATH": f"{self.programs}:{os.environ['PATH']}",
            "GOTOOLCHAIN": "local",
            "GOBIN": str(self.programs),
            "GOCACHE": str(SHARED / "cache"),
            "GOMODCACHE": str(SHARED / "modules"),
            "STATICCHECK_CACHE": str(SHARED / "staticcheck"),
            "GOFLAGS": "-buildvcs=false -modcacherw -p=2",
            "GOGC": "400",  # The compiler then takes a third less time.
            "CGO_ENABLED": "0",
        }

    @contextlib.contextmanager
    def locked(self) -> Iterator[None]:
        """Two tests that compile at once would both compile the standard library."""
        self.folder.mkdir(parents=True, exist_ok=True)
        SHARED.mkdir(parents=True, exist_ok=True)
        with open(SHARED / "lock", "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            yield

    def install(self) -> None:
        """Gets the module's dependencies, and builds its programs."""
        with self.locked():
            self.run("go", "install", "./...")

    def install_probe(self) -> pathlib.Path:
        """Builds the subscriber that chaos/live/contract runs, and returns its path."""
        self.install()
        with self.locked():
            self.run("go", "install", ".", cwd=SOURCES / "chaos/probes/go")
        return self.programs / "probe"

    def run(self, *command: object, cwd: pathlib.Path = MODULE, **environment: str) -> str:
        return str(must(*command, cwd=cwd, env={**self.environment, **environment}))

    def test(self, programs: pathlib.Path, *options: str, module: pathlib.Path = MODULE) -> None:
        """Runs the module's tests with the race detector, and with the memberd and memberctl of this folder."""
        race = {"CGO_ENABLED": "1", "PATH": f"{programs}:{self.environment['PATH']}"}
        binary = self.folder / f"tests-{os.getpid()}"
        with self.locked():
            self.run("go", "test", "-race", "-vet=off", "-c", "-o", binary, cwd=module, **race)
        try:
            output = self.run(binary, "-test.v", "-test.parallel=6", "-test.timeout=15m", *options, cwd=module, **race)
        finally:
            binary.unlink()
        assert "SKIP" not in output and "--- PASS: TestRealAgent" in output, output
