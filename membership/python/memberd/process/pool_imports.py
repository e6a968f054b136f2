"""multiprocessing imports the program's modules again, and so repeats a call of serve() at the top of a module.

It does so in its fork server, while it prepares a child, and when a child unpickles a task. Such a process only works
for its parent. It would take keys whose work it never does, and requests at a port where it never listens.
"""

from __future__ import annotations

import contextlib
import os
import pathlib
import socket
import sys
import traceback
from collections.abc import Iterable, Iterator
from types import FrameType

from .hosts import is_spawned_worker, main_stack

STARTERS = "multiprocessing.spawn", "multiprocessing.forkserver"
RECEIVERS = "multiprocessing.queues", "multiprocessing.connection"  # They unpickle in a parent too.
GRANIAN_WORKER = "granian-worker"  # the name of its process


def is_imported_by_multiprocessing() -> bool:
    """Any thread may call this: memberd.aio registers on another thread than the importing one."""
    if "multiprocessing.process" not in sys.modules:
        return False
    importers = {importer_in(frame for frame, _ in traceback.walk_stack(None)), importer_in(main_stack())}
    is_child = sys.modules["multiprocessing.process"].parent_process() is not None
    return not importers.isdisjoint(STARTERS + RECEIVERS * is_child) and not is_worker_of_server()


def importer_in(stack: Iterable[FrameType]) -> str:
    """The innermost module of multiprocessing on the stack, if an import runs inside it.

    For a process, task or initializer that calls serve() itself, that is the module which has called its function.
    """
    is_importing = False
    for frame in stack:
        if (module := str(frame.f_globals.get("__name__"))).startswith("multiprocessing."):
            return module if is_importing else ""
        is_importing = is_importing or frame.f_code.co_name == "<module>"
    return ""


def is_worker_of_server() -> bool:
    """Such a worker serves the application that its preparation has imported, as for uvicorn.run("__main__:app").

    Its function is still unknown then. But it has inherited its server's socket, except under granian.
    """
    name = sys.modules["multiprocessing.process"].current_process().name
    return is_spawned_worker() and (name == GRANIAN_WORKER or any(map(is_inherited_server_socket, descriptors())))


def descriptors() -> list[int]:
    try:
        return [int(name) for name in os.listdir("/proc/self/fd")]
    except OSError:
        return []


def is_inherited_server_socket(descriptor: int) -> bool:
    """Python's own descriptors aren't inheritable. A server's socket has no peer, and may not listen yet."""
    with contextlib.suppress(OSError):
        if descriptor > 2 and os.get_inheritable(descriptor):
            view = socket.SocketType(fileno=descriptor)
            try:
                view.getpeername()
            except OSError:
                return view.type == socket.SOCK_STREAM
            finally:
                view.detach()
    return False


def files_of_ancestors() -> Iterator[pathlib.Path]:
    """The open files of the parent process, then those of its parent, and so on, as far as this user may see them."""
    process = os.getppid()
    with contextlib.suppress(OSError):
        while process:
            for link in pathlib.Path(f"/proc/{process}/fd").iterdir():
                with contextlib.suppress(OSError):  # The process has closed it meanwhile.
                    yield link.readlink()
            process = int(pathlib.Path(f"/proc/{process}/stat").read_bytes().rpartition(b")")[2].split()[1])
