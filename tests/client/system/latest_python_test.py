"""The main tests of the Python library pass with the latest Python and libraries too, not only with Debian's.

    latest_python_test.py MEMBERD MEMBERCTL VENV

It installs them in the folder VENV. Needs micromamba.
"""

import os
import pathlib
import subprocess
import sys

from tests.support import LIBRARY, SOURCES
from tests.support.commands import must
from tests.support.latest_python import install_latest_python

MEMBERD, MEMBERCTL, VENV = (pathlib.Path(path).resolve() for path in sys.argv[1:4])
TESTS = (
    ["client/unit/python_client_test.py"],
    ["client/unit/python_members_test.py"],
    ["sharding/unit/value_types_test.py"],
    ["sharding/unit/unknown_fields_test.py"],
    ["sharding/unit/latest_types_test.py"],
    ["client/net/python_exit_test.py", MEMBERD, MEMBERCTL],
    ["sharding/net/sigterm_test.py", MEMBERD],
    ["embedded/net/join_test.py", MEMBERD, "-k", "fixture", "-k", "sigterm", "-k", "aio"],
    ["sharding/system/forward_test.py", MEMBERD],
)
IMPORT_ALL = """
import importlib, memberd, memberd_chaos, pkgutil
for package in memberd, memberd_chaos:
    for module in pkgutil.walk_packages(package.__path__, f"{package.__name__}."):
        if not module.name.endswith("__main__"):
            importlib.import_module(module.name)
"""


def main():
    python = install_latest_python(VENV)
    must(python, "-W", "error", "-c", IMPORT_ALL, env=os.environ | {"PYTHONPATH": f"{LIBRARY}:{SOURCES / 'chaos'}"})
    failed = []
    for script, *arguments in TESTS:
        print(script, flush=True)
        if subprocess.run([python, SOURCES / "tests" / script, *arguments], check=False).returncode != 0:
            failed.append(script)
    if failed:
        sys.exit(f"FAILED with {python}: {', '.join(failed)}")
    print("OK")


if __name__ == "__main__":
    main()
