"""Runs the test that ALARMS.md shows, as written.

alarm_guide_test.py MEMBERD
"""

import os
import pathlib
import subprocess
import sys
import tempfile

from tests.support import LIBRARY
from tests.support.page_steps import blocks

# These words find the guide's handler and its test.
WORDS = "def expire(", "import threading, time_machine"
# The imports of the guide's first program.
HEAD = "import memberd\nfrom datetime import datetime, timedelta, timezone\n"

with tempfile.TemporaryDirectory(prefix="memberd-alarm-guide-") as folder:
    texts = [next(text for text in blocks("ALARMS.md", "python") if word in text) for word in WORDS]
    pathlib.Path(folder, "test_it.py").write_text(HEAD + "".join(texts))
    environment = os.environ | {
        "PATH": f"{pathlib.Path(sys.argv[1]).resolve().parent}:{os.environ['PATH']}",
        "PYTHONPATH": str(LIBRARY),
        "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
    }
    command = [sys.executable, "-m", "pytest", "-p", "pytest_memberd", "test_it.py"]
    subprocess.run(command, cwd=folder, env=environment, check=True)
