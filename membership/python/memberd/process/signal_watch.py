"""Wakes the main thread for a signal that it would sleep through.

The kernel may deliver a signal to any thread that doesn't block it, and under load it often does so to one that is
starting another thread. Python then only sets a flag, and runs the handler when the main thread next runs. A main
thread that waits without a timeout never does. But Python also writes the signal's number to its wakeup descriptor.

A thread that reads this descriptor can't act on the signal: the program may have handled it already, and put the
library's handler back. So that thread only interrupts the main thread's wait, with a signal that has no other effect.
"""

from __future__ import annotations

import contextlib
import os
import signal
import sys
import threading
import time
import warnings
from collections.abc import Callable
from typing import Any

from ..base.threads import start_own_thread

WAKE_SIGNAL = signal.SIGRTMAX - 7  # Programs hardly use it. Libraries written in Go need their handler of SIGURG.
WAKE_AGAIN_S = 0.1  # The main thread misses a signal that comes just before it begins to wait.

pipe: list[int] = []
has_woken = False


def watch_signal(number: int, handler: Callable[..., None]) -> None:
    """Call this in the main thread. It wakes that thread only while the signal has this handler.

    An event loop that has the wakeup descriptor, now or later, keeps it: that loop wakes the main thread. So does
    gevent's, if it has patched the threads.

    trio takes the descriptor for its run too, but warns if another one was set. Its import doesn't tell whether it will
    run: httpx imports it wherever it is installed, and a program may import it later. So the warning is turned off.
    """
    is_patched = "gevent.monkey" in sys.modules and sys.modules["gevent.monkey"].is_module_patched("threading")
    if is_patched or signal.getsignal(WAKE_SIGNAL) not in (signal.SIG_DFL, on_wake):
        return
    signal.signal(WAKE_SIGNAL, on_wake)
    with contextlib.suppress(OSError):  # The process has no descriptor left.
        if not pipe:
            pipe.extend(os.pipe2(os.O_CLOEXEC))
            os.set_blocking(pipe[1], False)
            start_own_thread(read_signals, pipe[0], number, handler, threading.get_ident(), name="memberd-signals")
        if (other := signal.set_wakeup_fd(pipe[1], warn_on_full_buffer=False)) not in (pipe[1], -1):
            signal.set_wakeup_fd(other, warn_on_full_buffer=False)
        else:
            warnings.filterwarnings("ignore", category=RuntimeWarning, module=r"trio\._core\._wakeup_socketpair")


def on_wake(*_: Any) -> None:
    """Python runs all pending handlers together."""
    global has_woken
    has_woken = True


def read_signals(descriptor: int, number: int, handler: Callable[..., None], main_thread: int) -> None:
    global has_woken
    with contextlib.suppress(OSError):  # The program has closed all descriptors.
        while numbers := os.read(descriptor, 64):
            has_woken = number not in numbers
            while not has_woken and (signal.getsignal(number), signal.getsignal(WAKE_SIGNAL)) == (handler, on_wake):
                signal.pthread_kill(main_thread, WAKE_SIGNAL)
                time.sleep(WAKE_AGAIN_S)


def end_watch_in_child() -> None:
    """Otherwise the parent would take a signal to its child for its own."""
    if pipe:
        if (other := signal.set_wakeup_fd(-1)) not in (pipe[1], -1):
            with contextlib.suppress(OSError, ValueError):  # The event loop has closed it.
                signal.set_wakeup_fd(other)
    while pipe:
        with contextlib.suppress(OSError):
            os.close(pipe.pop())
