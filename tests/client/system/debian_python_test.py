"""The main tests of the Python library pass with Debian's Python and libraries too, as python3-memberd has them.

debian_python_test.py PYTHON MEMBERD MEMBERCTL
"""

import os
import pathlib
import subprocess
import sys

from tests.support import LIBRARY, SOURCES
from tests.support.commands import must

PYTHON, MEMBERD, MEMBERCTL = (pathlib.Path(path).resolve() for path in sys.argv[1:4])
TESTS = (
    ["client/unit/python_client_test.py"],
    ["client/unit/python_members_test.py"],
    ["sharding/unit/value_types_test.py"],
    ["sharding/unit/unknown_fields_test.py"],
    ["sharding/unit/shapes_test.py"],
    ["client/net/pools_test.py", MEMBERD, MEMBERCTL],
    ["client/net/python_exit_test.py", MEMBERD, MEMBERCTL],
    ["sharding/net/sigterm_test.py", MEMBERD],
    ["embedded/net/join_test.py", MEMBERD, "-k", "fixture", "-k", "sigterm", "-k", "aio"],
    ["sharding/system/forward_test.py", MEMBERD],
    ["sharding/system/keep_under_servers_test.py", MEMBERD, MEMBERCTL, "-k", "hypercorn"],
)
IMPORT_ALL = """
import importlib, memberd, memberd_chaos, pkgutil
for package in memberd, memberd_chaos:
    for module in pkgutil.walk_packages(package.__path__, f"{package.__name__}."):
        if not module.name.endswith("__main__"):
            importlib.import_module(module.name)
"""


def main():
    must(PYTHON, "-W", "error", "-c", IMPORT_ALL, env=os.environ | {"PYTHONPATH": f"{LIBRARY}:{SOURCES / 'chaos'}"})
    failed = []
    for script, *arguments in TESTS:
        print(script, flush=True)
        if subprocess.run([PYTHON, SOURCES / "tests" / script, *arguments], check=False).returncode != 0:
            failed.append(script)
    if failed:
        sys.exit(f"FAILED with {PYTHON}: {', '.join(failed)}")
    print("OK")


if __name__ == "__main__":
    main()
