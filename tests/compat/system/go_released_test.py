"""The Go module works with the agent and the memberctl of the latest release, and that release's module with today's.
Its examples compile with today's module, after the step that the changelog names: `go mod tidy`.

    go_released_test.py BUILD_DIR GO_FOLDER

It shares its build of the release with package_upgrade_test.py.
"""

import pathlib
import shutil
import sys
import tempfile

from tests.compat.system.release_build import RELEASE, build_release
from tests.support import SOURCES
from tests.support.commands import must
from tests.support.go_toolchain import MODULE, Go
from tests.support.releases import extract

BUILD, GO_FOLDER = (pathlib.Path(argument).resolve() for argument in sys.argv[1:])

go = Go(GO_FOLDER)
go.install()
programs = build_release() / "bin"
assert RELEASE in must(programs / "memberd", "--version")
go.test(programs, "-test.run=RealAgent|^Example")

with tempfile.TemporaryDirectory(prefix="memberd-go-") as folder:
    extract(RELEASE, folder, "membership/go")
    released, mine = pathlib.Path(folder, "membership/go"), pathlib.Path(folder, "mine")
    go.test(BUILD / "bin", "-test.run=RealAgent|^Example", module=released)

    # A user's module, as the release's guide makes it, with the oldest Go that the release allows.
    for example in SOURCES.glob("tests/compat/programs/released/*.go"):
        (mine / example.stem).mkdir(parents=True)
        shutil.copy(example, mine / example.stem)
    oldest = go.run("go", "list", "-m", "-f", "{{.GoVersion}}", cwd=released).strip()
    go.run("go", "mod", "init", "example.com/myprogram", cwd=mine)
    go.run("go", "mod", "edit", f"-go={oldest}", f"-replace=memberd.example/memberd={released}", cwd=mine)
    go.run("go", "mod", "tidy", cwd=mine)

    # The user updates the clone, and takes the step.
    go.run("go", "mod", "edit", f"-replace=memberd.example/memberd={MODULE}", cwd=mine)
    go.run("go", "mod", "tidy", cwd=mine)
    go.run("go", "build", "./...", cwd=mine)
