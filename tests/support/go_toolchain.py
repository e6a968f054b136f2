"""The Go that the module requires, for the system tests. All clones share it, and its cache.

Any `go` can download it from the Go module proxy, also Debian 12's Go 1.19. Call install() before a test leaves this
machine's network.
"""

import contextlib
import fcntl
import json
import os
import pathlib
import re
import shutil
import subprocess
from collections.abc import Iterator

from tests.support import CACHE, SOURCES
from tests.support.commands import must

MODULE = SOURCES / "membership/go"
SHARED = CACHE / "go"
VERSION = "1.27.5"
STATICCHECK = "honnef.co/go/tools/cmd/staticcheck@v0.8.2"


class Go:
    def __init__(self, folder: pathlib.Path) -> None:
        self.folder, self.root, self.programs = folder, SHARED / f"go{VERSION}", folder / "bin"
        self.environment = {
            **os.environ,
            "PATH": f"{self.root}/bin:{self.programs}:{os.environ['PATH']}",
            "GOROOT": str(self.root),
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
        """Gets the toolchain and the module's dependencies, and builds the module's programs."""
        required = re.findall(r"(?m)^go (\d+\.\d+)", (MODULE / "go.mod").read_text())[0]
        assert VERSION.startswith(f"{required}."), f"go.mod requires Go {required}"
        with self.locked():
            if not self.root.exists():
                self.download()
            self.run("go", "install", "./...")

    def install_probe(self) -> pathlib.Path:
        """Builds the subscriber that chaos/live/contract runs, and returns its path."""
        self.install()
        with self.locked():
            self.run("go", "install", ".", cwd=SOURCES / "chaos/probes/go")
        return self.programs / "probe"

    def download(self) -> None:
        bootstrap = {**self.environment, "GOROOT": ""}
        architecture = must("go", "env", "GOHOSTARCH", env=bootstrap, cwd="/").strip()
        command = "go", "mod", "download", "-json", f"golang.org/toolchain@v0.0.1-go{VERSION}.linux-{architecture}"
        answer = json.loads(subprocess.run(command, env=bootstrap, cwd="/", stdout=subprocess.PIPE, check=False).stdout)
        assert "Error" not in answer, answer
        # A module has neither executable files nor nested go.mod files.
        files = pathlib.Path(answer["Dir"])
        must("chmod", "-R", "+x", files / "bin", files / "pkg/tool")
        for hidden in list(files.rglob("_go.mod")):
            shutil.copyfile(hidden, hidden.with_name("go.mod"))
        files.rename(self.root)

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
