"""Runs the rounds, with the pauses between them, until the last one or a signal."""

from __future__ import annotations

import argparse
import contextlib
import errno
import hashlib
import itertools
import json
import os
import random
import signal
import socket
import sys
import time
from collections.abc import Iterator

from .local_api import ask
from .options import parse_options
from .plan import Plan
from .report import Report
from .summary import EXIT_CODES, Summary
from .system import Failed, now
from .trial import Trial
from .victims import WrongCount

SIGNALS = signal.SIGINT, signal.SIGTERM, signal.SIGHUP


class Stopped(BaseException):
    """The user wants no further round, or none can be tried."""

    def __init__(self, text: str, exit_code: int) -> None:
        super().__init__(text)
        self.exit_code = exit_code


def ignore_signals() -> None:
    for number in SIGNALS:
        signal.signal(number, lambda *_: None)


def stop_at_signal(number: int, _frame: object) -> None:
    """timeout(1) signals twice, and the second signal must not interrupt the wait for the repair."""
    ignore_signals()
    raise Stopped("interrupted", 128 + number)


def is_output_closed(error: Exception) -> bool:
    """Whether the reader of a pipe has ended, or the terminal has hung up."""
    return isinstance(error, OSError) and error.errno in (errno.EPIPE, errno.EIO)


@contextlib.contextmanager
def cluster_lock(runtime_dir: str) -> Iterator[None]:
    """Trials from one machine take turns, because each could pass --at-most before the other's victim is suspected."""
    cluster = hashlib.sha256(ask(runtime_dir, "info")["cluster"].encode()).hexdigest()
    with socket.socket(socket.AF_UNIX) as lock:
        for attempt in itertools.count():
            try:
                lock.bind(f"\0memberd-chaos-{cluster}")
                break
            except OSError as error:
                if error.errno != errno.EADDRINUSE:
                    raise
            if attempt == 0:
                print("memberd-chaos: waiting for another trial on this cluster", file=sys.stderr)
            time.sleep(0.2)
        yield


def confirm(options: argparse.Namespace, report: Report) -> None:
    if options.yes:
        return
    question = "Go on?" if options.every is None else "Go on, with all rounds?"
    report.say(f"{question} [y/N]", end=" " if os.isatty(0) else "\n")
    if not sys.stdin or sys.stdin.readline().strip().lower() not in ("y", "yes"):
        raise Stopped("you did not say yes, so nothing was done", EXIT_CODES["not_tried"])
    options.yes = True


def new_report(options: argparse.Namespace, pause_s: float | None) -> Report:
    return Report(
        sys.stderr if options.json else sys.stdout,
        fault=options.fault,
        duration_s=options.seconds,
        seed=options.seed,
        max_outage_s=options.max_outage,
        loss=options.loss,
        pause_s=pause_s,
    )


def play_round(
    options: argparse.Namespace, chance: random.Random, report: Report, cleanup: contextlib.ExitStack
) -> Trial | None:
    """Returns the trial if it has reached its verdict. Sets `options.first_plan`, which binds the later rounds once the
    user has agreed to it."""
    try:
        if options.dry_run:
            Plan(options, chance).describe(report)
            report.conclude("planned", "")
            return None
        with cluster_lock(options.runtime_dir):
            first = options.first_plan if options.yes else None
            plan = Plan(options, chance, first)
            plan.describe(report)
            options.first_plan = first or plan
            trial = Trial(plan, report)
            trial.run(lambda: confirm(options, report), cleanup)
            return trial
    except (Failed, OSError, Stopped) as error:
        report.is_interrupted = isinstance(error, Stopped) or is_output_closed(error)
        report.conclude("not_tried", str(error))
        if report.is_interrupted:
            raise
        if isinstance(error, WrongCount) and not options.first_plan:
            report.is_interrupted = True
            raise Stopped(str(error), EXIT_CODES["not_tried"]) from None
        return None
    finally:
        if options.json:
            print(json.dumps(report.document), flush=True)


def play_rounds(options: argparse.Namespace, summary: Summary) -> None:
    # The pauses have a generator of their own, so that a seed chooses the same victims with any --every.
    chance, pauses = random.Random(options.seed), random.Random(f"pauses {options.seed}")
    pause_s = None
    for number in itertools.count(1):
        report = new_report(options, pause_s)
        with contextlib.ExitStack() as cleanup:
            cleanup.callback(summary.add, report)
            trial = play_round(options, chance, report, cleanup)
            has_failed = options.until_failure and report.document["verdict"] == "not_survived"
            is_last = not options.repeats or number == options.rounds or has_failed
            pause_s = 0 if is_last else options.every.draw(pauses)
            due = now() + pause_s
            if not is_last and options.every.shortest_s != options.every.longest_s:
                report.say(f"The next round is due in {pause_s:.1f} s.")
            if trial:
                trial.bring_victims_back(due)
        if is_last:
            return
        time.sleep(max(0, due - now()))
        summary.note_deaths_between_rounds()


def run(options: argparse.Namespace) -> int:
    summary = Summary(options)
    try:
        play_rounds(options, summary)
        return summary.exit_code()
    except Stopped as stop:
        return stop.exit_code
    finally:
        ignore_signals()
        if options.repeats and summary.rounds:
            summary.note_deaths_between_rounds()
            summary.show()


def main() -> int:
    options = parse_options()
    options.first_plan, options.has_seen_parent = None, False
    for number in SIGNALS:
        if number != signal.SIGHUP or signal.getsignal(number) != signal.SIG_IGN:  # nohup(1) ignores it.
            signal.signal(number, stop_at_signal)
    signal.signal(signal.SIGTSTP, signal.SIG_IGN)  # A suspended tool would miss the outage, and not limit it.
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)  # If it is ignored, Python takes each failed check for a success.
    try:
        return run(options)
    except OSError as error:
        if not is_output_closed(error):
            raise
        # A normal exit would flush stdout, and fail again.
        os._exit(128 + (signal.SIGPIPE if error.errno == errno.EPIPE else signal.SIGHUP))
