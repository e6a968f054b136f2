"""What the stack of the main thread says about the server that runs this program, and about how the program ends.

All of this only reads. Where it recognises nothing, as after a server has renamed a function, the answer is the
cautious one.

A frame that outlives its call keeps its local variables, and those of all its callers: files stay unflushed, locks
held. So this module keeps only the frames that say how the program has ended, and only until it has.
"""

from __future__ import annotations

import atexit
import contextlib
import gc
import os
import sys
import threading
import traceback
import weakref
from collections.abc import Callable, Iterator, Mapping
from types import CodeType, FrameType
from typing import TYPE_CHECKING, Any, NamedTuple

from .bytecode import has_only_exited_since, has_returned, has_returned_success, name_called_for_exit

if TYPE_CHECKING:
    from asyncio import AbstractEventLoop, TaskGroup

# Each names functions, by module and name.
IMPORTERS = {
    ("uvicorn.importer", "import_from_string"),
    ("hypercorn.utils", "load_application"),
    ("granian._internal", "load_target"),
}
# These start and restart the processes that serve, and serve nothing themselves.
SUPERVISORS = {
    ("uvicorn.supervisors.basereload", "run"),
    ("uvicorn.supervisors.multiprocess", "run"),
    ("granian.server.mp", "serve"),
    ("django.utils.autoreload", "restart_with_reloader"),
    ("werkzeug._reloader", "restart_with_reloader"),
}
# If one of these returns, the exit code is 0.
MAIN_FUNCTIONS = {
    ("__main__", "<module>"),
    ("uvicorn.main", "main"),
    ("fastapi_cli.cli", "_run"),
    ("daphne.cli", "entrypoint"),
    ("hypercorn.__main__", "main"),
    ("gunicorn.workers.base", "init_process"),
    ("gunicorn.workers.gasgi", "init_process"),
    ("multiprocessing.process", "run"),
}
# Unless they raise, these end their event loop only when they are asked to stop.
LOOP_RUNNERS = {("aiohttp.web", "run_app"), ("uvicorn.server", "run"), ("hypercorn.asyncio.run", "_run")}
# These start a worker of multiprocessing. Only that of "spawn" ends with the exit handlers in all versions of Python.
SPAWNER = "multiprocessing.spawn", "spawn_main"
FORKERS = {("multiprocessing.popen_fork", "_launch"), ("multiprocessing.forkserver", "_serve_one")}
WORKER_BOOTSTRAP = "multiprocessing.process", "_bootstrap"
HYPERCORN_SERVER = "hypercorn.asyncio.run", "worker_serve"
SPARE_MONITORING_IDS = 4, 3  # Python reserves the others for debuggers, profilers and the like.


class Sighting(NamedTuple):
    """What a main function was doing when an instance was registered."""

    process: int
    offset: int  # of its instruction
    callee: FrameType | None  # only that of `sys.exit(main())`


main_frames: dict[FrameType, Sighting] = {}
verdicts: dict[int, bool] = {}  # by process, once its frames are released: whether its exit is orderly
interrupted_workers: set[int] = set()
# For each event loop, its coroutines of HYPERCORN_SERVER. Unlike a frame, a coroutine keeps nothing once it has ended.
hypercorns: weakref.WeakKeyDictionary[AbstractEventLoop, dict[Any, list[Any]]] = weakref.WeakKeyDictionary()


def main_stack() -> list[FrameType]:
    """The frames of the main thread, innermost first. Any thread may call this.

    The caller must not store the result: a frame that refers to itself lasts until the next garbage collection.
    """
    if threading.current_thread() is threading.main_thread():
        top = sys._getframe(1)
    else:
        # A collection inside _current_frames() can deadlock.
        must_pause = sys.version_info < (3, 12) and gc.isenabled()
        if must_pause:
            gc.disable()
        top = sys._current_frames().get(threading.main_thread().ident)
        if must_pause:
            gc.enable()
    return [frame for frame, _ in traceback.walk_stack(top)] if top else []


def running(functions: set[tuple[str, str]]) -> list[FrameType]:
    return [frame for frame in main_stack() if (frame.f_globals.get("__name__"), frame.f_code.co_name) in functions]


def is_importing_application() -> bool:
    return threading.current_thread() is threading.main_thread() and bool(running(IMPORTERS))


def is_worker_of_hypercorn() -> bool:
    """Its master stops it by an event of multiprocessing, which no handler of SIGTERM can precede."""
    return bool(
        running({("hypercorn.asyncio.run", "asyncio_worker"), ("hypercorn.asyncio.run", "uvloop_worker")})
        and running({("multiprocessing.process", "run")})
    )


def task_group_of_hypercorn(loop: AbstractEventLoop, scope: Mapping[str, Any]) -> TaskGroup | None:
    """The tasks that hypercorn 0.19 waits for at a stop. None under older versions, and under other servers.

    For a request of that loop. Only the loop's tasks tell: Quart imports hypercorn under any server, and a middleware
    may begin a new stack. If the loop runs several servers, the request's port tells them apart.
    """

    port = tuple(scope.get("server") or ())[1:]

    def has_port_of_request(variables: Mapping[str, Any]) -> bool:
        sockets = (one for server in variables.get("servers", ()) for one in server.sockets)
        return any(one.getsockname()[1:2] == port for one in sockets)

    known = hypercorns.setdefault(loop, {})  # by port, because a program may start a further server, or serve again
    if port not in known or not all(call.cr_frame for call in known[port]):
        known[port] = list(awaited_calls(loop, HYPERCORN_SERVER))
    candidates = [call.cr_frame.f_locals for call in known[port]]
    return max(candidates, key=has_port_of_request).get("server_task_group") if candidates else None


def awaited_calls(loop: AbstractEventLoop, function: tuple[str, str]) -> Iterator[Any]:
    """The coroutines of that function for which the loop's tasks wait."""
    for task in sys.modules["asyncio"].all_tasks(loop):
        call = task.get_coro()
        while frame := getattr(call, "cr_frame", None):
            if (frame.f_globals.get("__name__"), frame.f_code.co_name) == function:
                yield call
            call = call.cr_await


def is_inside_supervisor() -> bool:
    return bool(running(SUPERVISORS))


def is_spawned_worker() -> bool:
    return any(frame.f_code.co_name == SPAWNER[1] for frame in running({SPAWNER, *FORKERS})[:1])


def watch_main_function() -> None:
    """No exit handler gets the exit code.

    But a frame that has ended still shows whether its last instruction was a return.
    """
    frames = running(MAIN_FUNCTIONS)
    while frames and frames[0].f_code.co_name == "<module>" and not is_script(frames[0]):
        del frames[0]
    for main in frames[:1]:
        if all(seen.process != os.getpid() for seen in list(main_frames.values())):
            call_before_threads_are_joined(settle_exit)
            watch_for_ctrl_c_in_worker()
        main_frames[main] = Sighting(os.getpid(), main.f_lasti, callee_of_exit(main))


def watch_for_ctrl_c_in_worker() -> None:
    """After Python 3.11, multiprocessing discards a worker's exception before it calls the finalizers.

    But it calls functions to print that exception. No other code is monitored, so none gets slower.
    """
    if sys.version_info >= (3, 12):

        def on_call(code: CodeType, *_: object) -> None:
            error = sys.exception()  # After a fork, it may be one that the parent is handling.
            caught = error.__traceback__ if isinstance(error, KeyboardInterrupt) else None
            if caught and caught.tb_frame.f_code is code:
                interrupted_workers.add(os.getpid())

        monitoring = sys.monitoring
        tools = [tool for tool in SPARE_MONITORING_IDS if monitoring.get_tool(tool) in (None, "memberd")]
        for tool, bootstrap in zip(tools[:1], running({WORKER_BOOTSTRAP})):
            with contextlib.suppress(ValueError):  # A forked worker has inherited the tool.
                monitoring.use_tool_id(tool, "memberd")
            monitoring.register_callback(tool, monitoring.events.CALL, on_call)
            monitoring.set_local_events(tool, bootstrap.f_code, monitoring.events.CALL)


def call_before_threads_are_joined(function: Callable[[], None]) -> None:
    """A thread may wait for what a local variable of main() holds, such as a pipe. atexit would be too late."""
    with contextlib.suppress(RuntimeError):  # The main thread has ended already.
        getattr(threading, "_register_atexit", atexit.register)(function)


def callee_of_exit(script: FrameType) -> FrameType | None:
    """The frame of main() if the script is inside `sys.exit(main())`, with which the commands that pip installs end."""
    name = name_called_for_exit(script)
    return next((frame for frame in main_stack() if frame.f_back is script and frame.f_code.co_name == name), None)


def is_script(frame: FrameType) -> bool:
    """False for code that a program runs under the name __main__, as with exec(). The program goes on after that."""
    callers = [caller for caller, _ in traceback.walk_stack(frame)][1:]
    return all(caller.f_globals.get("__name__") == "runpy" for caller in callers)


def has_exited_with_success(script: FrameType, seen: Sighting) -> bool:
    """True if the script has ended in its `sys.exit(main())`, with the exit code 0."""
    return bool(seen.callee and has_only_exited_since(script, seen.offset) and has_returned_success(seen.callee))


def is_exit_orderly() -> bool:
    """For an exit handler: True if the program certainly ends by Ctrl-C, or with the exit code 0."""
    # sys.exception() is for the multiprocessing of Python 3.11, which also has no sys.last_exc.
    handled = sys.exception() if sys.version_info < (3, 12) else None  # Later, it can be that of a worker's parent.
    error = handled or getattr(sys, "last_exc", None) or getattr(sys, "last_value", None)
    if isinstance(error, KeyboardInterrupt) or os.getpid() in interrupted_workers:
        return True
    if os.getpid() in verdicts:
        return verdicts[os.getpid()]
    own = [(frame, seen) for frame, seen in list(main_frames.items()) if seen.process == os.getpid()]
    return bool(own) and all(has_returned(frame) or has_exited_with_success(frame, seen) for frame, seen in own)


def settle_exit() -> None:
    """For the end of the main function. Releases the frames, and keeps what they say for is_exit_orderly()."""
    verdicts[os.getpid()] = is_exit_orderly()
    main_frames.clear()


def is_end_of_loop_orderly() -> bool:
    """For the clean-up of an event loop. After asyncio.run() has returned, the program may still exit with an error."""
    if error := sys.exception():
        return isinstance(error, KeyboardInterrupt)
    runners = running(LOOP_RUNNERS) if threading.current_thread() is threading.main_thread() else []
    # uvicorn returns if it can't start.
    return any(getattr(frame.f_locals.get("self"), "started", True) for frame in runners)
