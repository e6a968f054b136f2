"""SIGTERM ends a Python program with keep() after its handoff, whichever thread the kernel delivers it to.

sigterm_test.py MEMBERD [TEST]...
"""

import importlib.util
import os
import signal
import subprocess
import sys
import unittest

from tests.support import LIBRARY
from tests.support.shards import ROOT, setUpModule  # noqa: F401

# Under load, the kernel often gives a signal for the process to a thread that is starting another one.
PROGRAM = """
import asyncio, memberd, os, signal, sys, threading, time

def signal_this_thread():
    time.sleep(0.5)
    signal.pthread_kill(threading.get_ident(), signal.SIGTERM)

me = memberd.connect(sys.argv[1]).keep(sys.argv[2], 0, forget=lambda keys: None)
stop = me.stop
me.stop = lambda: (print("handoff", flush=True), stop())
"""
SIGNAL = "threading.Thread(target=signal_this_thread, daemon=True).start()\n"


class Sigterm(unittest.TestCase):
    def check(self, service, rest, lines, code, first=""):
        command = [sys.executable, "-c", first + PROGRAM + rest, f"{ROOT}/ash", service]
        done = subprocess.run(
            command,
            env=os.environ | {"PYTHONPATH": str(LIBRARY)},
            capture_output=True,
            text=True,
            timeout=30,
            check=False,
        )
        self.assertEqual((done.stdout.split(), done.returncode), (lines, code), done.stderr)

    def test_a_main_thread_that_waits_for_ever_does_not_outlive_sigterm(self):
        self.check("event", SIGNAL + "threading.Event().wait()", ["handoff"], -signal.SIGTERM)

    def test_nor_does_a_program_that_handles_sigurg(self):
        handler = "signal.signal(signal.SIGURG, lambda *_: None)\n"
        self.check("urgent", handler + SIGNAL + "threading.Event().wait()", ["handoff"], -signal.SIGTERM)

    @unittest.skipUnless(importlib.util.find_spec("gevent"), "needs gevent")
    def test_nor_does_a_program_in_which_gevent_has_left_the_threads_alone(self):
        for number, patch in enumerate(["", "monkey.patch_socket()", "monkey.patch_all(thread=False)"]):
            with self.subTest(patch):
                first, rest = f"from gevent import monkey; {patch}", SIGNAL + "threading.Event().wait()"
                self.check(f"gevent{number}", rest, ["handoff"], -signal.SIGTERM, first)

    @unittest.skipUnless(importlib.util.find_spec("trio"), "needs trio")
    def test_trio_runs_without_a_warning_whenever_it_is_imported(self):
        strict, run = "import warnings; warnings.simplefilter('error')", "trio.run(trio.sleep_forever)"
        self.check("trio-early", SIGNAL + run, ["handoff"], -signal.SIGTERM, f"import trio; {strict}")
        self.check("trio-late", "import trio\n" + SIGNAL + run, ["handoff"], -signal.SIGTERM, strict)

    @unittest.skipUnless(importlib.util.find_spec("trio"), "needs trio")
    def test_a_program_that_only_imports_trio_does_not_outlive_sigterm(self):
        self.check("trio-unused", SIGNAL + "threading.Event().wait()", ["handoff"], -signal.SIGTERM, "import trio")

    def test_an_idle_event_loop_does_not_outlive_sigterm(self):
        self.check("loop", SIGNAL + "asyncio.run(asyncio.Event().wait())", ["handoff"], -signal.SIGTERM)

    def test_the_programs_later_handler_decides_alone(self):
        handler = "signal.signal(signal.SIGTERM, lambda *_: print('own', flush=True))\n"
        self.check("own", handler + SIGNAL + "time.sleep(2); os._exit(0)", ["own"], 0)

    def test_so_does_a_handler_that_puts_the_former_one_back(self):
        handler = "former = signal.signal(signal.SIGTERM, lambda *_: signal.signal(signal.SIGTERM, former))\n"
        self.check("back", handler + "signal.raise_signal(signal.SIGTERM); time.sleep(2); os._exit(0)", [], 0)

    def test_a_signal_to_a_forked_child_does_not_end_its_parent(self):
        child = "signal.signal(signal.SIGTERM, lambda *_: None); signal.raise_signal(signal.SIGTERM); os._exit(0)"
        self.check("fork", f"if not os.fork(): {child}\nos.wait(); time.sleep(1); os._exit(0)", [], 0)


if __name__ == "__main__":
    unittest.main()
