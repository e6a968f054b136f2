"""The Go module works with the agent and the memberctl of the latest release, and that release's module with today's.
Its examples compile with today's module.

    go_released_test.py BUILD_DIR GO_FOLDER

It shares its build of the release with package_upgrade_test.py.
"""

import pathlib
import sys
import tempfile

from tests.compat.system.release_build import RELEASE, build_release
from tests.support import SOURCES
from tests.support.commands import must
from tests.support.go_toolchain import Go
from tests.support.releases import extract

BUILD, GO_FOLDER = (pathlib.Path(argument).resolve() for argument in sys.argv[1:])

go = Go(GO_FOLDER)
go.install()
programs = build_release() / "bin"
assert RELEASE in must(programs / "memberd", "--version")
go.test(programs, "-test.run=RealAgent|^Example")

for example in SOURCES.glob("tests/compat/programs/released/*.go"):
    go.run("go", "build", "-o", "/dev/null", example)
with tempfile.TemporaryDirectory(prefix="memberd-go-") as folder:
    extract(RELEASE, folder, "membership/go")
    go.test(BUILD / "bin", "-test.run=RealAgent|^Example", module=pathlib.Path(folder, "membership/go"))
