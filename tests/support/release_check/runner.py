"""Runs the steps of one part side by side, and judges each by the rules of tests/README.md, "When a test fails"."""

import contextlib
import dataclasses
import fcntl
import os
import pathlib
import re
import shlex
import signal
import subprocess
import tempfile
import time
from collections.abc import Container, Iterator, Sequence

from tests.support.declared_tests import Load
from tests.support.release_check.ledger import Attempt, Ledger, Outcome

# `ctest --verbose` puts the test's number before each line of its output.
SKIP = re.compile(r"(?m)^(\d+: )?(\[  SKIPPED \]|OK \(skipped=|\[  PASSED  \] 0 tests|Ran 0 tests)|\*\*\*Skipped")
ANY_FAILURE = range(-signal.NSIG, 256)
INTERRUPTS = signal.SIGINT, signal.SIGTERM, signal.SIGHUP
KILL_AFTER_S = 2


@dataclasses.dataclass(frozen=True)
class Step:
    name: str
    command: Sequence[object]  # It runs in the folder of its logs.
    fault_codes: Container[int] = ()  # the exit codes that an overloaded machine can't cause
    load: Load = Load.WAITS
    seconds: float = 0  # about how long it takes on two cores
    is_first: bool = False  # It prepares what other steps need.

    def fits_beside(self, others: Sequence["Step"]) -> bool:
        loads = [step.load for step in (self, *others)]
        return not others or (Load.ALONE not in loads and loads.count(Load.COMPUTES) <= os.process_cpu_count())


@contextlib.contextmanager
def deferring_interrupts() -> Iterator[list[int]]:
    """Collects them until the block ends. An exception at just any line could leave a step's processes behind."""
    received: list[int] = []
    numbers = [number for number in INTERRUPTS if signal.getsignal(number) != signal.SIG_IGN]
    handlers = [signal.signal(number, lambda one, _: received.append(one)) for number in numbers]
    try:
        yield received
    finally:
        for number, handler in zip(numbers, handlers):
            signal.signal(number, handler)
        if received:
            signal.raise_signal(received[0])


def signal_group(process: subprocess.Popen[bytes], number: int) -> bool:
    """Returns whether the process group still exists."""
    process.poll()
    try:
        os.killpg(process.pid, number)
    except ProcessLookupError:
        return False
    return True


def end_sessions(*processes: subprocess.Popen[bytes]) -> None:
    """Also ends what the processes have left behind, such as the agents of a test that crashed."""
    left = [process for process in processes if signal_group(process, signal.SIGTERM)]
    deadline = time.monotonic() + KILL_AFTER_S
    while left and time.monotonic() < deadline:
        time.sleep(0.1)
        left = [process for process in left if signal_group(process, 0)]
    for process in left:
        signal_group(process, signal.SIGKILL)
    for process in processes:
        process.wait()


class Run:
    """One attempt at a step. Raises BlockingIOError if another tests/release is making one."""

    def __init__(self, step: Step, log: pathlib.Path) -> None:
        self.step, self.log, self.begun = step, log, time.monotonic()
        log.parent.mkdir(parents=True, exist_ok=True)
        with contextlib.ExitStack() as stack:
            output = stack.enter_context(log.open("a"))
            fcntl.flock(stack.enter_context(log.open()), fcntl.LOCK_EX | fcntl.LOCK_NB)
            output.truncate(0)
            # Most tests discard what their agents print. So the sanitizer writes to files, also as another user.
            self.reports = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
            self.reports.chmod(0o1777)
            command = [str(word) for word in step.command]
            print("$", shlex.join(command), file=output, flush=True)
            self.process = subprocess.Popen(
                command,
                cwd=log.parent,
                env=os.environ | dict.fromkeys(("ASAN_OPTIONS", "TSAN_OPTIONS"), f"log_path={self.reports}/report"),
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )
            stack.callback(end_sessions, self.process)
            self.close = stack.pop_all().close

    def judge(self) -> Outcome:
        """A step that still runs is PENDING, unless a sanitizer has reported a fault."""
        reports = "".join(path.read_text(errors="replace") for path in self.reports.iterdir())
        output = self.log.read_text(errors="replace").partition("\n")[2]
        with self.log.open("a") as log:
            log.write(reports)
        if re.search(r"(?m)^SUMMARY: ", reports) or "SUMMARY: ThreadSanitizer: " in output:
            return Outcome.FAULT
        if self.process.returncode is None:
            return Outcome.PENDING
        if self.process.returncode == 0:
            return Outcome.SKIPPED if SKIP.search(output) else Outcome.PASSED
        is_fault = self.process.returncode in self.step.fault_codes or "SAFETY VIOLATION: " in output
        return Outcome.FAULT if is_fault else Outcome.FAILED


def run_steps(steps: Sequence[Step], ledger: Ledger, commit: str, jobs: int) -> None:
    """Runs those that are due. A step that is interrupted stays due, unless a sanitizer has reported a fault."""
    # The longest begin first, so that none runs alone at the end.
    waiting = sorted(steps, key=lambda step: (not step.is_first, step.load == Load.ALONE, -step.seconds))
    running: list[Run] = []

    def say(step: Step, text: str) -> None:
        print(f"{time.strftime('%H:%M:%S')} {ledger.folder.name}/{step.name} {text}", flush=True)

    def start(step: Step) -> None:
        try:
            running.append(Run(step, ledger.next_log(step.name)))
            say(step, "begins")
        except BlockingIOError:
            say(step, "is running in another tests/release")

    def record(run: Run) -> None:
        attempt = Attempt(run.judge(), commit, round(time.monotonic() - run.begun))
        if attempt.outcome != Outcome.PENDING:
            ledger.add(run.step.name, attempt)
            say(run.step, f"{attempt.outcome} after {attempt.seconds} s")

    def end_all() -> None:
        end_sessions(*(run.process for run in running))
        for run in running:
            run.close()

    with deferring_interrupts() as interrupts, contextlib.ExitStack() as stack:
        stack.callback(end_all)
        while (waiting or running) and not interrupts:
            for step in list(waiting):
                if len(running) < jobs and step.fits_beside([run.step for run in running]):
                    waiting.remove(step)
                    if ledger.is_due(step.name, commit):
                        start(step)
            time.sleep(0.1)
            for run in [run for run in running if run.process.poll() is not None]:
                running.remove(run)
                with contextlib.closing(run):
                    record(run)
        for run in running:
            record(run)
