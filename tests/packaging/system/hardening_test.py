"""The programs are compiled with Debian's hardening: PIE, a stack protector, fortified functions and full RELRO.

    hardening_test.py BUILD_DIR      a release build

Needs hardening-check, of the package devscripts.
"""

import pathlib
import sys
import tempfile

from tests.support.commands import must
from tests.support.packages import pack

with tempfile.TemporaryDirectory(prefix="memberd-test-") as folder:
    package = next(
        each for each in pack(pathlib.Path(sys.argv[1]).resolve(), folder) if each.name.startswith("memberd_")
    )
    must("dpkg-deb", "--extract", package, f"{folder}/root")
    job = pathlib.Path(folder, "root/usr/bin/memberctl-job")
    compiled = [each for each in job.parent.iterdir() if each.name not in ("memberd-chaos", job.name)]
    # Debian 12's start-up files lack the mark for control flow protection, so no program that is linked there has it.
    print(must("hardening-check", "--nocfprotection", *compiled))
    # This one is static, and no PIE. The tool recognises the other features by imported symbols, of which it has none.
    print(
        must("hardening-check", "--nocfprotection", "--nopie", "--nostackprotector", "--nofortify", "--nobindnow", job)
    )
