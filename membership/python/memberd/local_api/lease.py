"""Holds a lease that only one process of the cluster has at a time: LOCAL_API.md section 8."""

from __future__ import annotations

import contextlib
import inspect
import logging
import os
import select
import socket
import subprocess
import sys
import threading
import time
import weakref
from collections.abc import Callable
from typing import Any

from ..base.arguments import as_float, as_number, check_arguments
from ..base.callbacks import check_callback, run_coroutine
from ..base.error import Error
from ..base.problem import Problem
from ..base.threads import close_inherited, park_inherited_thread, start_own_thread, start_thread
from .jobs import STILL_DUE, JobDone, JobFailed, result_line

TURN_MS = 500
END_PATIENCE_S = 5  # The helper releases the lease within 3 s.

log = logging.getLogger("memberd")
living: weakref.WeakSet[Lease] = weakref.WeakSet()


def leave_to_parent() -> None:
    """The helper releases a lease when its socket is closed.

    So a child must not have it too: it may live on when its parent is killed.
    """
    for lease in list(living):
        close_inherited(lease._socket)
    living.clear()


os.register_at_fork(after_in_child=leave_to_parent)


def call_on_end(on_end: Callable[[str], Any], reason: str) -> None:
    if inspect.iscoroutine(returned := on_end(reason)):
        run_coroutine("on_end", returned)


class Lease:
    """A lease that this process holds until release(), until `with` ends, or until the process ends.

    Programs that this process has started may still run then. To run a program under a lock, use
    `memberctl lock NAME -- PROGRAM`.

    token is the fencing token: it grows with every holder. Send it with each write, and let the receiver refuse lower
    ones.

    job_failure says when and where the job has failed, if that is why a lease with `once` isn't held. Else it is empty.
    """

    def __init__(
        self,
        name: str,
        runtime_dir: str,
        wait: float | None,
        on_end: Callable[[str], Any] | None,
        once: float | None = None,
        freeze_timeout: float | None = None,
    ) -> None:
        self._ask(name, runtime_dir, wait, on_end, once, freeze_timeout)
        self.wait_for_turn()

    @classmethod
    def ask(
        cls,
        name: str,
        runtime_dir: str,
        wait: float | None,
        on_end: Callable[[str], Any] | None,
        once: float | None = None,
        freeze_timeout: float | None = None,
    ) -> Lease:
        """Returns at once. Call wait_for_turn() before you do anything else with the result."""
        lease = cls.__new__(cls)
        lease._ask(name, runtime_dir, wait, on_end, once, freeze_timeout)
        return lease

    def _ask(
        self,
        name: str,
        runtime_dir: str,
        wait: float | None,
        on_end: Callable[[str], Any] | None,
        once: float | None = None,
        freeze_timeout: float | None = None,
    ) -> None:
        check_callback("on_end", on_end)
        once = None if once is None else as_number("once", once)
        wait = None if wait is None else as_float("wait", wait)
        freeze_timeout = None if freeze_timeout is None else as_float("freeze_timeout", freeze_timeout)
        check_arguments(wait=wait, once=once, freeze_timeout=freeze_timeout)
        if freeze_timeout is not None and freeze_timeout < 1:
            raise Error(f"freeze_timeout must be None, or at least 1 second, not {freeze_timeout:g}")
        self.name, self.token, self.problem = name, 0, Problem()
        self._on_end, self._owner = on_end, os.getpid()
        self._changed = threading.Condition()
        self._deadline, self._received = 0, b""
        self._caller: threading.Thread | None = None  # that runs on_end()
        self._has_ended = self._is_released = self._is_closed = False
        self._socket, theirs = socket.socketpair()
        self._socket.setblocking(False)
        command = ["memberctl", "--runtime-dir", runtime_dir, "lock", name, "--report"]
        command += [] if wait is None else ["--wait", f"{int(wait * 1000)}ms"]
        command += [] if once is None else ["--once", f"{int(once * 1000)}ms"]
        command += [] if freeze_timeout is None else ["--freeze-timeout", f"{int(freeze_timeout * 1000)}ms"]
        self._is_job, self._is_done = once is not None, False
        self.job_failure = ""
        self._earlier_error = sys.exc_info()[1]  # A job may run inside an `except` block.
        living.add(self)
        with theirs:
            try:
                self._helper = subprocess.Popen(command, stdin=theirs.fileno(), stdout=theirs.fileno())
            except OSError as error:
                self._socket.close()
                raise Error(f"memberctl can't be run: {error.strerror}") from None
        try:
            self._thread = start_own_thread(self._follow, name="memberd-lease")
        except RuntimeError as error:
            self._socket.close()
            self._helper.kill()
            self._helper.wait()
            raise Error(f"no lease of {name}: {error}") from None

    def wait_for_turn(self) -> None:
        """Cluster.lease() has done this already."""
        try:
            with self._changed:
                self._changed.wait_for(lambda: bool(self.token) or self._has_ended)
        except BaseException:  # such as Ctrl-C
            self._release(STILL_DUE)
            raise
        if not self.token and not self._is_done:
            self.release()
            raise Error(f"no lease of {self.name}: {self.problem}")

    def __enter__(self) -> Lease:
        if self._is_done:
            self.release()
        self._refuse_ended_job()
        return self

    def __exit__(self, _kind: Any = None, error: BaseException | None = None, _traceback: Any = None) -> None:
        self._release(self._result_line(error))

    def _refuse_ended_job(self) -> None:
        if self.job_failure:
            raise JobFailed(f"the job {self.name} {self.job_failure}")
        if self._is_done:
            raise JobDone(f"another process has done the job {self.name}")

    def _result_line(self, error: BaseException | None) -> bytes:
        if not self._is_job or (self._on_end and self.problem):  # on_end() may have cut the job short.
            return STILL_DUE
        return result_line(None if error is self._earlier_error else error)

    def is_held(self) -> bool:
        """If False, another candidate may soon hold the lease. Then it never becomes True again. Never waits."""
        if time.clock_gettime_ns(time.CLOCK_BOOTTIME) < self._deadline:
            return True
        if os.getpid() == self._owner:  # After os.fork(), the lease still belongs to the parent.
            self._update()  # The helper may have sent a renewal that the thread hasn't read yet.
        return time.clock_gettime_ns(time.CLOCK_BOOTTIME) < self._deadline

    def release(self) -> None:
        """Returns when the next candidate can acquire the lease.

        A job then counts as done. In an `except` or `finally` block, the exception decides, as at the end of `with`.
        """
        self._release(self._result_line(sys.exc_info()[1]))

    def _release(self, result: bytes) -> None:
        if os.getpid() != self._owner:
            return
        with self._changed:
            if result and not self._has_ended:
                try:
                    self._socket.send(result)
                except OSError as error:
                    log.warning(
                        "the end of the job %s isn't recorded, so it may run again: its helper has ended (%s)",
                        self.name,
                        error,
                    )
            self._is_released = self._has_ended = True
            self._deadline = 0
        with contextlib.suppress(OSError):
            self._socket.shutdown(socket.SHUT_WR)
        if threading.current_thread() not in (self._thread, self._caller):
            self._thread.join(END_PATIENCE_S)
            if self._thread.is_alive():
                self._helper.kill()
                self._thread.join()

    def _follow(self) -> None:
        """The thread. Its end is the end of the helper."""
        is_told, poller = False, select.poll()
        poller.register(self._socket, select.POLLIN)
        while not self._is_closed:
            poller.poll(TURN_MS)
            if os.getpid() != self._owner:
                park_inherited_thread()
            self._update()
            if self.problem and self.token and not self._is_released and not is_told:
                is_told = True
                log.warning("the lease of %s ends: %s", self.name, self.problem)
                if self._on_end:
                    self._caller = start_thread(call_on_end, self._on_end, self.problem, name="memberd-lease-end")
        if self._caller:  # Only now, because the helper takes a holder that doesn't read for frozen.
            self._caller.join()
        self._socket.close()
        self._helper.wait()

    def _update(self) -> None:
        """Reads what the helper has said."""
        with self._changed:
            with contextlib.suppress(BlockingIOError):
                while not self._is_closed:
                    data = self._socket.recv(4096)
                    self._is_closed = not data
                    *lines, self._received = (self._received + data).split(b"\n")
                    for line in lines:
                        what, _, text = line.decode().partition(" ")
                        self._take(what, text)
            if self._is_closed:
                self._end("its helper process has ended")
            elif self.token and time.clock_gettime_ns(time.CLOCK_BOOTTIME) >= self._deadline:
                self._end("it was not renewed in time")
            self._changed.notify_all()

    def _take(self, what: str, text: str) -> None:
        if what == "held" and not self._has_ended:
            token, deadline = text.split()
            self.token, self._deadline = int(token), int(deadline)
        elif what == "waiting":
            log.info("waiting for the lease of %s: %s", self.name, text)
        elif what == "asked":
            self.problem = self.problem or Problem("", text)
        elif what == "lost":
            self._end(text)
        elif what == "failed":  # `done` follows.
            self.job_failure = f"failed {text}"
        elif what == "done":
            self._is_done = True
            self._end(f"it {self.job_failure}" if self.job_failure else "it is done")

    def _end(self, problem: str) -> None:
        if not self._has_ended:
            self._has_ended, self._deadline, self.problem = True, 0, Problem("", problem)
