"""Hands off the keys of a Keeping when the program doesn't call stop(): at SIGTERM, and at the end of a worker process.

A handler of the program's own stays as it is, because SIGTERM may mean anything there. For the servers in SERVERS, it
means "close the port and exit", and uvicorn then dies by the signal, without atexit. So the handoff runs first, and the
server gets the signal afterwards.

A SIGTERM that this module handles is an orderly stop of all instances, also of those of serve(). So is an exit that
hosts.py finds orderly.
"""

from __future__ import annotations

import _thread
import atexit
import contextlib
import gc
import logging
import os
import signal
import sys
import threading
import time
import traceback
import weakref
from collections.abc import Callable
from typing import Any, NoReturn

from ..local_api.registrar import Registrar, registrars
from .hosts import is_exit_orderly, is_importing_application, is_spawned_worker, settle_exit, watch_main_function
from .pool_imports import is_imported_by_multiprocessing
from .signal_watch import end_watch_in_child, watch_signal

SERVERS = "hypercorn", "uvicorn", "gunicorn", "granian", "daphne"
DRAIN_S, DRAIN_TURN_S, LINGER_TURNS = 4, 0.05, 10
FINALIZER_PRIORITY = 100  # multiprocessing closes its pools and queues at 15 and below.
LAST_FINALIZER_PRIORITY = -1000  # Its own last finalizer has -100.

log = logging.getLogger("memberd")
keepings: weakref.WeakSet[Any] = weakref.WeakSet()
agent_releases: set[Callable[[], None]] = set()  # of join(): each lets an agent leave, so they come after the handoff
forwarding_loops: weakref.WeakSet[Any] = weakref.WeakSet()  # the event loops of memberd.asgi.Forward
open_requests: dict[object, Callable[[], bool]] = {}  # of Forward. Each says if it will end without the server's help.
processes_watched: set[int] = set()
workers_watched: set[int] = set()


def own_keepings() -> list[Any]:
    """In the order in which they stop."""
    own = [keeping for keeping in keepings if keeping._registrar.process == os.getpid() and not keeping.has_ended]
    return sorted(own, key=lambda keeping: keeping._stops_last)


def own_registrars() -> list[Registrar]:
    return [
        one
        for one in registrars
        if one.process == os.getpid() and any(not instance.has_ended for instance in one.registrations)
    ]


def stop_instances() -> None:
    for keeping in own_keepings():
        keeping.stop()
    for registrar in own_registrars():
        registrar.stop_all(patience=1)


def watch_program() -> None:
    """While a child imports the program, its own function hasn't begun. The script that spawns it never returns."""
    if not is_imported_by_multiprocessing():
        watch_main_function()


def watch_exit() -> None:
    """For serve()."""
    watch_program()
    end_after_exit_handlers()
    atexit.unregister(precede_hard_exit)
    atexit.register(precede_hard_exit)
    # When it has stopped, uvicorn raises SIGTERM again, for the handler that it has found.
    if is_importing_application():
        release_agents_at_sigterm()


class AfterExitHandlers:
    """An exit handler that calls a function after all others, also after those that were registered earlier.

    atexit calls its handlers in reverse order, and then releases them all, while the interpreter is still whole.
    """

    def __init__(self, function: Callable[[], None]) -> None:
        self._function, self._is_due = function, False

    def __call__(self) -> None:
        self._is_due = True  # A worker of multiprocessing releases its parent's handlers without a call.

    def __del__(self) -> None:
        if self._is_due:
            self._function()


def end_after_exit_handlers() -> None:
    """The program's exit handlers may still use the instances of serve(), and the agent of join()."""
    if os.getpid() not in processes_watched:
        processes_watched.add(os.getpid())
        atexit.register(AfterExitHandlers(end_at_exit))
    # A worker that still imports the main module is not known as one yet.
    at_end = settle_exit if is_spawned_worker() else end_at_exit
    if os.getpid() not in workers_watched and call_at_end_of_worker(at_end, LAST_FINALIZER_PRIORITY):
        workers_watched.add(os.getpid())


def precede_hard_exit() -> None:
    """An exit handler. One of those that follow may call os._exit(0), which would skip end_at_exit()."""
    hard_exit, process = os._exit, os.getpid()

    def end_and_exit(status: int) -> NoReturn:
        try:
            if status == 0 and os.getpid() == process:
                end_at_exit()
        finally:
            hard_exit(status)

    os._exit = end_and_exit


def end_at_exit() -> None:
    """A Keeping has an exit handler of its own, which has run by now."""
    for registrar in own_registrars() if is_exit_orderly() else ():
        registrar.stop_some([instance for instance in registrar.registrations if instance not in keepings], patience=1)
    release_agents()


def release_agents() -> None:
    for release in list(agent_releases):
        release()


def await_last_forwards(deadline: float) -> None:
    """A server that stops closes the connections that it hasn't read yet, and peers can't repeat such requests.

    Peers have sent their last requests before they acknowledged the handoff, or just after. So the event loop gets some
    turns to read them.
    """
    for loop in [loop for loop in forwarding_loops if loop.is_running()] * LINGER_TURNS:
        time.sleep(DRAIN_TURN_S)
        has_turned = threading.Event()
        with contextlib.suppress(RuntimeError):  # The loop has ended meanwhile.
            loop.call_soon_threadsafe(has_turned.set)
            has_turned.wait(deadline - time.monotonic())


def await_open_requests(deadline: float) -> None:
    """Daphne cancels them at SIGTERM, also those that it forwards for other owners.

    Hypercorn closes their connections. The other servers wait for them.
    """
    is_drained = False
    while not is_drained and time.monotonic() < deadline:
        is_drained = not any(will_end() for will_end in open_requests.copy().values())
        time.sleep(DRAIN_TURN_S)  # also for the server to write the last response


class HandoffFirst:
    """Stands before a server's handler of SIGTERM.

    It drops further signals during the handoff: systemd signals a worker, and so does the server's master process.
    SIGINT still reaches the server, which closes its port, and so ends the wait of a replica.
    """

    process = 0  # in which one has been installed

    def __init__(self, handler: Callable[..., Any]) -> None:
        self._handler, self._has_begun, self._is_done = handler, False, False
        HandoffFirst.process = os.getpid()

    def __call__(self, *arguments: Any) -> None:
        if self._is_done or not (own_registrars() or self._has_begun):
            self._handler(*arguments)
        elif not self._has_begun:
            self._has_begun = True
            # Thread.start() would wait, which gevent forbids in a handler.
            _thread.start_new_thread(self._hand_off, ())

    def _hand_off(self) -> None:
        try:
            has_peers = any(len(keeping._service.ring().instances) > 1 for keeping in own_keepings())
            stop_instances()
            deadline = time.monotonic() + DRAIN_S
            if has_peers:
                await_last_forwards(deadline)
            if server_of(self._handler) in ("daphne", "hypercorn"):
                await_open_requests(deadline)
        finally:
            self._is_done = True
            os.kill(os.getpid(), signal.SIGTERM)


def server_of(handler: Any) -> str:
    """The server that a signal handler belongs to, or "". A program may have subclassed or patched the server."""
    origins = handler, *type(getattr(handler, "__self__", None)).__mro__
    packages = {str(getattr(origin, "__module__", "")).partition(".")[0] for origin in origins}
    if "twisted" in packages and "daphne.server" in sys.modules:  # Daphne leaves signals to Twisted's reactor.
        return "daphne"
    return next((server for server in SERVERS if server in packages), "")


def hand_over_at_sigterm() -> None:
    """SIGTERM would end the program before its keys are written.

    So now it ends a little later, unless it has a handler of its own.
    """
    handler: Any = signal.getsignal(signal.SIGTERM)
    if gunicorn_master():
        log.warning(
            "keep() runs in gunicorn's master process, so no worker can hold a key: "
            "drop --preload, or call it in post_worker_init"
        )
    if threading.current_thread() is not threading.main_thread():
        if handler is signal.SIG_DFL or server_of(handler) == "uvicorn":
            log.warning(
                "SIGTERM will end this program before the handoff of its keys: "
                "call keep() in the main thread, or stop() at SIGTERM"
            )
    elif handler is signal.SIG_DFL:
        handle_sigterm()
    else:
        precede_server()


def precede_server() -> None:
    """If one of SERVERS handles SIGTERM, the instances of this process stop before it does."""
    if threading.current_thread() is not threading.main_thread():
        return
    handler: Any = signal.getsignal(signal.SIGTERM)
    if server_of(handler):
        signal.signal(signal.SIGTERM, HandoffFirst(handler))
        signal.siginterrupt(signal.SIGTERM, False)  # as gunicorn has it, so that the signal disturbs no request
    elif master := gunicorn_master():
        precede_master(master)
    else:
        precede_handler_of_loop()


def precede_master(master: Any) -> None:
    """With --preload, gunicorn installs its signal handlers after the import.

    But it looks up this method at each SIGTERM.
    """
    handle_term = master.handle_term

    def stop_first() -> None:
        stop_instances()
        handle_term()

    master.handle_term = stop_first


def release_agents_at_sigterm() -> None:
    """For join().

    A container ends with its first process, so SIGTERM must not end the program before its agent has left.
    """
    if threading.current_thread() is threading.main_thread() and signal.getsignal(signal.SIGTERM) is signal.SIG_DFL:
        handle_sigterm()


def precede_handler_of_loop() -> None:
    """No event loop has a public way to read a handler.

    Where this finds none, the handoff runs at the end of the loop.
    """
    try:
        loop = sys.modules["asyncio"].get_running_loop()
        handler, arguments = handler_of_loop(loop)
    except (KeyError, RuntimeError, AttributeError, StopIteration):
        return
    if server_of(handler):
        loop.add_signal_handler(signal.SIGTERM, HandoffFirst(handler), *arguments)


def handler_of_loop(loop: Any) -> tuple[Any, tuple[Any, ...]]:
    """The callback for SIGTERM, and its arguments.

    uvloop has the same table as asyncio, but only the garbage collector sees its fields.
    """
    if hasattr(loop, "_signal_handlers"):
        handle = loop._signal_handlers[signal.SIGTERM]
        return handle._callback, handle._args
    tables = (
        one for one in gc.get_referents(loop) if isinstance(one, dict) and any(key is signal.SIGTERM for key in one)
    )
    fields = gc.get_referents(next(tables)[signal.SIGTERM])
    return next(filter(server_of, fields)), next((one for one in fields if isinstance(one, tuple)), ())


def gunicorn_master() -> Any:
    """gunicorn's Arbiter if the caller runs in its master process, or None."""
    frames = [frame for frame, _ in traceback.walk_stack(None) if frame.f_globals.get("__name__") == "gunicorn.arbiter"]
    is_master = frames and all(frame.f_code.co_name != "spawn_worker" for frame in frames)
    return frames[0].f_locals.get("self") if is_master else None


def warn_if_port_closes_first(name: str) -> None:
    """For an instance from which the new owners fetch its state."""
    server = next((server for server in SERVERS if server in sys.modules), "")
    if server and HandoffFirst.process != os.getpid():
        log.warning(
            "at SIGTERM, %s will close its port before the new owners have fetched the state of %s: "
            "call keep() in the server's start-up hook%s, or call stop() before the server is stopped",
            server,
            name,
            " and run it with --workers 0" if server == "hypercorn" else "",
        )


def handle_sigterm() -> None:
    signal.signal(signal.SIGTERM, on_sigterm)
    watch_signal(signal.SIGTERM, on_sigterm)


def on_sigterm(*_: Any) -> None:
    """Runs in the main thread, which goes on with its work. A second signal ends the process at once."""
    signal.signal(signal.SIGTERM, end_as_by_sigterm if os.getpid() == 1 else signal.SIG_DFL)

    def end() -> None:
        try:
            stop_instances()
            release_agents()
        except Exception:
            log.exception("the orderly stop at SIGTERM has failed")
        end_as_by_sigterm()

    thread = threading.Thread(target=end, name="memberd", daemon=False)
    if "gevent.monkey" in sys.modules:
        _thread.start_new_thread(thread.start, ())  # start() waits, which gevent forbids in a handler.
    else:
        thread.start()


def block_sigterm_for_fork() -> None:
    """Python discards a signal that reaches a handler in a child's first moments.

    Process.terminate() right after start() would be lost.
    """
    is_handled = signal.getsignal(signal.SIGTERM) is on_sigterm
    forking.has_blocked = is_handled and signal.SIGTERM not in signal.pthread_sigmask(
        signal.SIG_BLOCK, [signal.SIGTERM]
    )


def unblock_sigterm() -> None:
    if getattr(forking, "has_blocked", False):
        signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGTERM])


def unblock_sigterm_in_child() -> None:
    """The handler is for the parent's instances and agent.

    With it, a worker in a long C function couldn't be terminated.
    """
    end_watch_in_child()
    if signal.getsignal(signal.SIGTERM) is on_sigterm:
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
    unblock_sigterm()


forking = threading.local()
os.register_at_fork(
    before=block_sigterm_for_fork, after_in_parent=unblock_sigterm, after_in_child=unblock_sigterm_in_child
)


def end_as_by_sigterm(*_: Any) -> None:
    """The kernel drops a signal to process 1 of a container unless the process handles it.

    So that one exits, with a shell's code.
    """
    if os.getpid() == 1:
        os._exit(128 + signal.SIGTERM)
    os.kill(os.getpid(), signal.SIGTERM)


def call_at_end_of_worker(function: Callable[[], None], priority: int = FINALIZER_PRIORITY) -> Any:
    """A forked process of multiprocessing ends with os._exit(), which skips atexit.

    Returns what has cancel(), or None elsewhere.
    """
    if "multiprocessing.util" not in sys.modules or not sys.modules["multiprocessing"].parent_process():
        return None

    def running() -> list[threading.Thread]:
        others = (one for one in threading.enumerate() if one is not threading.main_thread() and one.name != "memberd")
        return [one for one in others if not one.daemon and one.is_alive()]

    def call_after_threads() -> None:
        while threads := running():
            threads[0].join()
        function()

    def finalize() -> None:
        """Runs when the target has returned.

        Its threads may go on serving: the process waits for them, and for this one.
        """
        if running():
            threading.Thread(target=call_after_threads, name="memberd", daemon=False).start()
        else:
            function()

    return sys.modules["multiprocessing.util"].Finalize(None, finalize, exitpriority=priority)
