"""Notices a signal that the main thread sleeps through.

The kernel may deliver a signal to any thread that doesn't block it, and under load it often does so to one that is
starting another thread. Python then only sets a flag, and runs the handler when the main thread next runs. A main
thread that waits without a timeout never does. But Python also writes the signal's number to its wakeup descriptor.
"""

from __future__ import annotations

import contextlib
import os
import signal
import sys
from collections.abc import Callable

from ..base.threads import start_own_thread

pipe: list[int] = []


def watch_signal(number: int, on_signal: Callable[[], None]) -> None:
    """Call this in the main thread. on_signal() runs on a thread of the library, beside the signal's handler.

    An event loop that has the wakeup descriptor, now or later, keeps it: that loop wakes the main thread. So does
    gevent's.
    """
    if "gevent.monkey" in sys.modules:
        return
    with contextlib.suppress(OSError):  # The process has no descriptor left.
        if not pipe:
            pipe.extend(os.pipe2(os.O_CLOEXEC))
            os.set_blocking(pipe[1], False)
            start_own_thread(read_signals, pipe[0], number, on_signal, name="memberd-signals")
        if (other := signal.set_wakeup_fd(pipe[1], warn_on_full_buffer=False)) not in (pipe[1], -1):
            signal.set_wakeup_fd(other, warn_on_full_buffer=False)


def read_signals(descriptor: int, number: int, on_signal: Callable[[], None]) -> None:
    with contextlib.suppress(OSError):  # The program has closed all descriptors.
        while numbers := os.read(descriptor, 64):
            if number in numbers:
                on_signal()


def end_watch_in_child() -> None:
    """Otherwise the parent would take a signal to its child for its own."""
    if pipe:
        if (other := signal.set_wakeup_fd(-1)) not in (pipe[1], -1):
            with contextlib.suppress(OSError, ValueError):  # The event loop has closed it.
                signal.set_wakeup_fd(other)
    while pipe:
        with contextlib.suppress(OSError):
            os.close(pipe.pop())


def restore_default_action(number: int) -> None:
    """signal.signal() works only in the main thread."""
    import ctypes

    ctypes.CDLL(None).signal(int(number), None)
