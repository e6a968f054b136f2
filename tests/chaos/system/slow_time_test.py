"""Slow time slows each timed call of memberd by its factor, so chaos/live/scale measures the same times in it.

    slow_time_test.py PROGRAMS

Load can only lengthen a timeout. So the lower bounds are tight, and the upper ones are just below what a timeout that
is slowed twice would take.
"""

import os
import pathlib
import re
import subprocess
import sys
import time
import unittest

from tests.support import SOURCES

sys.dont_write_bytecode = True
sys.path.insert(0, str(SOURCES / "chaos/live"))

import slow_time  # noqa: E402

PROGRAMS = pathlib.Path(sys.argv.pop(1)).resolve()
TIMED_CALL = re.compile(
    r"\w*(sleep|timedwait|timedlock|clockwait|clocklock|poll|poll_chk|select|epoll_p?wait2?|_settime|setitimer)"
    r"|u?alarm|time|clock_gettime|gettimeofday|timespec_get|\w*futex_wait_until\w*"
)
# Each waits for 20 ms. `deadline` is 20 ms ahead, and the main thread holds `mutex`.
PRELUDE = """
import ctypes, select, time
from ctypes import c_long, c_size_t
ctypes.CDLL('libstdc++.so.6', ctypes.RTLD_GLOBAL)
c = ctypes.CDLL(None)
zeros = lambda: ctypes.create_string_buffer(128)
spec = lambda ns: (c_long * 2)(*divmod(ns, 10**9))
mutex = zeros()
c.pthread_mutex_lock(mutex)
began = time.monotonic_ns()
duration, deadline = spec(20_000_000), spec(began + 20_000_000)
"""
WAITS = [
    "c.poll(None, c_long(0), 20)",
    "c.__poll_chk(None, c_long(0), 20, c_size_t(0))",
    "c.epoll_wait(c.epoll_create1(0), zeros(), 1, 20)",
    "c.usleep(20_000)",
    "c.nanosleep(duration, None)",
    "c.clock_nanosleep(time.CLOCK_MONOTONIC, 0, duration, None)",
    "c.clock_nanosleep(time.CLOCK_REALTIME, 1, spec(time.time_ns() + 20_000_000), None)",
    "c.pthread_cond_clockwait(zeros(), mutex, time.CLOCK_MONOTONIC, deadline)",
    "c.pthread_mutex_clocklock(mutex, time.CLOCK_MONOTONIC, deadline)",
    "c._ZNSt28__atomic_futex_unsigned_base26_M_futex_wait_until_steadyEPjjbNSt6chrono8durationIlSt5ratioILl1ELl1EEEE"
    "NS2_IlS3_ILl1ELl1000000000EEEE(None, zeros(), 0, True, *map(c_long, deadline))",
    "t = c.timerfd_create(time.CLOCK_MONOTONIC, 0); c.timerfd_settime(t, 1, (c_long * 4)(0, 0, *deadline), None); "
    "select.select([t], [], [])",
]


def output_of(*command, **options):
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True, **options).stdout


def symbols(path, kind):
    return {line.split()[-1].partition("@")[0] for line in output_of("nm", "-D", kind, path).splitlines()}


class SlowTime(unittest.TestCase):
    def test_it_replaces_each_timed_call_of_memberd_and_libzmq(self):
        slow_time.build_library()
        files = [PROGRAMS / "memberd", *re.findall(r"=> (\S*libzmq\S*)", output_of("ldd", PROGRAMS / "memberd"))]

        imported = {name for file in files for name in symbols(file, "--undefined-only")}
        timed = {name for name in imported if TIMED_CALL.fullmatch(name) and not name.startswith(("zmq_", "curl_"))}

        self.assertIn("epoll_wait", timed)
        self.assertEqual(timed - symbols(slow_time.LIBRARY, "--defined-only"), set())

    def test_each_wait_takes_its_timeout_in_slow_time_and_the_factor_more_in_real_time(self):
        factor = 25
        environment = os.environ | slow_time.slow_environment(factor)
        for wait in WAITS:
            with self.subTest(wait):
                program = f"{PRELUDE}{wait}\nprint((time.monotonic_ns() - began) / 1e9)"
                began = time.monotonic()
                slow_s = float(output_of(sys.executable, "-c", program, env=environment))

                self.assertTrue(0.0199 < slow_s < 0.02 * factor, slow_s)
                self.assertGreater(time.monotonic() - began, slow_s * factor)

    def detection_times(self, *options):
        """The seconds for a killed and for a frozen agent. Wrong deaths, which load may cause, don't matter here."""
        command = [sys.executable, SOURCES / "chaos/live/scale", "--only", "memberd", "--bin", PROGRAMS, *options]
        command += "--agents 15 --faults kill freeze --settle 3 --idle 1 --rest 0".split()
        report = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False).stdout
        print(report)
        for step in "start", "idle", "kill", "freeze":
            self.assertRegex(report, rf"\| memberd 1 \| {step} \|.* \| (yes|no) \|")
        return [float(re.search(rf"\| one {fault} \| (\S+) s", report)[1]) for fault in ("killed", "frozen")]

    def test_a_small_cluster_detects_failures_as_fast_as_in_real_time(self):
        """Timers make these times about 1.1 s and 6.5 s. A wrong dilation would change them fivefold."""
        for options in (), ("--slow", "5"):
            killed_s, frozen_s = self.detection_times(*options)

            self.assertGreater(killed_s, 0.6)
            self.assertTrue(5 < frozen_s < 17, frozen_s)


unittest.main()
