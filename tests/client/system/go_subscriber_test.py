"""Builds the first program of GO.md with that page's commands, and checks it like those in C++ and Python.

    go_subscriber_test.py MEMBERD MEMBERCTL GO_FOLDER

The Go toolchain is in GO_FOLDER, or is downloaded there.
"""

import pathlib
import subprocess
import sys
import tempfile

from tests.support import SOURCES
from tests.support.go_toolchain import Go
from tests.support.page_steps import blocks


def main():
    memberd, memberctl, go_folder = sys.argv[1:]
    go = Go(pathlib.Path(go_folder).resolve())
    go.install()
    with tempfile.TemporaryDirectory(prefix="memberd-go-") as root:
        folder = pathlib.Path(root, "myprogram")
        folder.mkdir()
        pathlib.Path(root, "memberd").symlink_to(SOURCES)
        (folder / "main.go").write_text(blocks("GO.md", "go")[0])
        go.run("sh", "-ec", blocks("GO.md", "sh")[0], cwd=folder)
        test = SOURCES / "tests/client/net/subscribers_test.py"
        return subprocess.run([sys.executable, test, memberd, memberctl, folder / "myprogram", "--alone"]).returncode


sys.exit(main())
