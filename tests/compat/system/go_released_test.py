"""The Go module works with the agent and the memberctl of the latest release.

    go_released_test.py BUILD_DIR GO_FOLDER

It shares its build of the release with package_upgrade_test.py.
"""

import pathlib
import sys

from tests.compat.system.release_build import RELEASE, build_release
from tests.support.commands import must
from tests.support.go_toolchain import Go

BUILD, GO_FOLDER = (pathlib.Path(argument).resolve() for argument in sys.argv[1:])

go = Go(GO_FOLDER)
go.install()
programs = build_release(BUILD) / "bin"
assert RELEASE in must(programs / "memberd", "--version")
go.test(programs, "-test.run=RealAgent|^Example")
