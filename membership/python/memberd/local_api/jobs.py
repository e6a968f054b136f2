"""How a job of lease(once=...) has ended: it is done, it has failed, or it was interrupted and stays due."""

from __future__ import annotations

import functools
import signal
import sys
import traceback
from collections.abc import Iterable
from types import FrameType
from typing import Any

from ..base.error import Error

STOP_SIGNALS = signal.SIGTERM, signal.SIGINT
# By name, so that this module imports none of asyncio, trio and gevent.
INTERRUPTIONS = {"KeyboardInterrupt", "GeneratorExit", "CancelledError", "Cancelled", "GreenletExit"}
DONE, STILL_DUE = b"done\n", b""


class JobDone(Error):
    """`with cluster.lease(name, once=...)` doesn't run its body, because another process has done the job."""


class JobFailed(Error):
    """`with cluster.lease(name, once=...)` doesn't run its body, because the job has failed in another process."""


def code_of(handler: Any) -> Any:
    while isinstance(handler, functools.partial):
        handler = handler.func
    return getattr(handler, "__code__", None)


def handles_stop_signal(frame: FrameType) -> bool:
    """A handler may have uninstalled itself. Its arguments still show it: the signal, and the interrupted frame."""
    if any(frame.f_code is code_of(signal.getsignal(number)) for number in STOP_SIGNALS):
        return True
    variables = list(frame.f_locals.values())
    values = [one for value in variables for one in (value[:4] if type(value) is tuple else (value,))]
    return (
        frame.f_back is not None
        and any(one is frame.f_back for one in values)
        and any(isinstance(one, int) and one in STOP_SIGNALS for one in values)
    )


def has_stop_handler(frames: Iterable[tuple[FrameType, int]]) -> bool:
    return any(handles_stop_signal(frame) for frame, _ in frames)


def is_interruption(error: BaseException | None) -> bool:
    """Whether the exception means that the program is ended from outside."""
    if error is None or isinstance(error, Exception):
        return False
    if isinstance(error, SystemExit):  # The context is that of `except KeyboardInterrupt: sys.exit()`.
        return has_stop_handler(traceback.walk_tb(error.__traceback__)) or is_interruption(error.__context__)
    if parts := getattr(error, "exceptions", ()):  # a BaseExceptionGroup
        return all(map(is_interruption, parts))
    return any(kind.__name__ in INTERRUPTIONS for kind in type(error).__mro__)


def result_line(error: BaseException | None) -> bytes:
    """What the lease's helper is told when `error` ends the job, or nothing does.

    All members see the reason of a failure. So it lacks the exception's message, which might have a secret.
    """
    if is_interruption(error) or has_stop_handler(traceback.walk_stack(sys._getframe())):
        return STILL_DUE
    if isinstance(error, SystemExit):
        code = error.code if isinstance(error.code, int) else 0 if error.code is None else 1
        return f"failed exit code {code:d}\n".encode() if code else DONE
    return DONE if error is None else f"failed {type(error).__name__}\n".encode()
