"""Checks a release with all that takes too long for the CI. It takes hours, and needs root and Debian 12.

  tests/release                      runs each step that hasn't passed yet, so it resumes after an interrupt
  tests/release fuzz 'slow*'         only these parts or steps; a name may contain *
  tests/release --again tsan sweep   after a repair: also repeats the steps that have passed
  tests/release --status             prints the results so far, and runs nothing
  tests/release --plan               prints each part's expected time, and fails if one exceeds two hours

Results, logs and seeds stay in build/release-check/VERSION. Delete that folder to begin anew. A step that has found a
fault runs again only after a change of the sources, or with --again. tests/RELEASING.md describes the parts.

Exit codes: 0 all chosen steps have passed; 1 one has failed or hasn't run; 2 wrong usage; 3 none has failed, but one
was skipped.
"""

import argparse
import fnmatch
import hashlib
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
from collections.abc import Mapping

from tests.support import SOURCES
from tests.support.declared_tests import machine_seconds
from tests.support.release_check.ledger import Ledger, Outcome
from tests.support.release_check.parts import Part
from tests.support.release_check.runner import INTERRUPTS, end_sessions, run_steps

PART_LIMIT_S = 2 * 3600  # so that a part can run whole on a new machine


def commit_of(sources: pathlib.Path) -> str:
    """Names the state of the sources: the commit, and after a + the changes that aren't committed."""
    git = "git", "-C", str(sources), "-c", "safe.directory=*"
    commit = subprocess.check_output([*git, "rev-parse", "--short=8", "HEAD"], text=True).strip()
    changes = subprocess.check_output([*git, "diff", "HEAD"])
    return f"{commit}+{hashlib.sha256(changes).hexdigest()[:4]}" if changes else commit


def bash(script: str) -> list[str]:
    return ["bash", "-ec", f"for name in packages presets tools; do source cli/packaging/$name.sh; done; {script}"]


def install(part: Part) -> None:
    lists = " ".join(f'"${{memberd_{name}_packages[@]}}"' for name in ("build", "dev", "test", *part.packages))
    groups = "test lint" + " system" * ("system" in part.packages)
    script = f"require_tools; install_packages {lists}; install_python_packages {groups}"
    subprocess.run(bash(script), cwd=SOURCES, check=True)


def build(part: Part) -> None:
    configure_preset, build_preset = part.presets
    lock = f"mkdir -p build; exec 9>build/{configure_preset}.lock; flock 9"  # Parts may run in several terminals.
    command = bash(f"{lock}; configure_preset {configure_preset}; cmake --build --preset {build_preset}")
    process = subprocess.Popen(command, cwd=SOURCES, stdin=subprocess.DEVNULL, start_new_session=True)
    try:
        if process.wait() != 0:
            raise subprocess.CalledProcessError(process.returncode, f"cmake --build --preset {build_preset}")
    finally:
        end_sessions(process)


def matching(names: list[str], patterns: list[str]) -> list[str]:
    return [name for name in names if any(fnmatch.fnmatchcase(name, pattern) for pattern in patterns)]


def run_part(part: Part, ledger: Ledger, patterns: list[str], options: argparse.Namespace) -> bool:
    """Returns whether the part could begin."""
    commit = commit_of(pathlib.Path.cwd())
    print(f"\n== {ledger.folder.name}, at {commit}", flush=True)
    try:
        if not options.no_install:
            install(part)
        if part.presets:
            build(part)
        steps = {step.name: step for step in part.steps(ledger.folder)}
    except subprocess.CalledProcessError as error:
        print(f"tests/release: {ledger.folder.name} can't begin; see above. {error}", file=sys.stderr)
        return False
    ledger.set_steps(list(steps))
    run_steps([steps[name] for name in matching(list(steps), patterns)], ledger, commit, options.jobs or part.jobs)
    return True


def parse(parts: Mapping[str, Part]) -> tuple[argparse.Namespace, dict[str, list[str]]]:
    """Returns the options, and the patterns of the chosen steps for each chosen part."""
    parser = argparse.ArgumentParser("tests/release", None, __doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="PART[/STEP]", help=", ".join(parts))
    action = parser.add_mutually_exclusive_group()
    action.add_argument("--again", action="store_true", help="run the chosen steps, whatever their results were")
    action.add_argument("--status", action="store_true", help="only print the results")
    action.add_argument("--plan", action="store_true", help="only print the expected times")
    parser.add_argument("--jobs", type=int, metavar="N", help="how many steps run side by side; 1 for a repeat")
    parser.add_argument("--no-install", action="store_true", help="install no Debian package")
    options = parser.parse_intermixed_args()
    if options.jobs is not None and options.jobs < 1:
        parser.error("--jobs needs 1 or more")
    chosen: dict[str, list[str]] = {}
    for word in options.names or parts:
        wanted, _, pattern = word.partition("/")
        if not (names := matching(list(parts), [wanted])):
            parser.error(f"'{wanted}' is none of the parts: {', '.join(parts)}")
        for name in names:
            if parts[name].needs_root and os.geteuid() != 0 and not (options.status or options.plan):
                parser.error(f"the part {name} needs root")
            chosen.setdefault(name, []).append(pattern or "*")
    return options, chosen


def report(chosen: Mapping[str, list[str]], folder: pathlib.Path) -> int:
    """Prints the results, and returns the exit code."""
    outcomes = set()
    for name, patterns in chosen.items():
        ledger = Ledger(folder / name)
        print(*ledger.summary(), sep="\n")
        steps = ledger.steps()
        for pattern in patterns:
            found = matching(steps, [pattern])
            if steps and not found:
                print(f"tests/release: '{pattern}' is none of the steps: {' '.join(steps)}", file=sys.stderr)
                return 2
            outcomes |= {ledger.latest(step).outcome for step in found} or {Outcome.PENDING}
    return 0 if outcomes == {Outcome.PASSED} else 3 if outcomes <= {Outcome.PASSED, Outcome.SKIPPED} else 1


def plan(parts: Mapping[str, Part]) -> int:
    """Prints the time of each part on two cores, from cold caches, and returns the exit code."""
    for preset in {part.presets[0] for part in parts.values() if part.presets}:
        subprocess.run(bash(f"configure_preset {preset}"), cwd=SOURCES, check=True)
    code = 0
    for name, part in parts.items():
        with tempfile.TemporaryDirectory() as folder:
            steps = list(part.steps(pathlib.Path(folder, name)))
        times = [step.seconds for step in steps]
        seconds = part.preparation_s + max(machine_seconds(steps), sum(times) / part.jobs, *times)
        code = max(code, int(seconds > PART_LIMIT_S))
        print(f"{name:<18} {len(steps):3} steps {seconds / 60:4.0f} minutes" + ": split it" * (seconds > PART_LIMIT_S))
    return code


def main(parts: Mapping[str, Part], folder: pathlib.Path) -> int:
    """Checks the sources of the working directory, and keeps the results in the folder."""
    options, chosen = parse(parts)
    if options.plan:
        return plan({name: parts[name] for name in chosen})
    if options.status:
        return report(chosen, folder)
    for number in INTERRUPTS:
        if signal.getsignal(number) != signal.SIG_IGN:  # as under nohup
            signal.signal(number, lambda received, _: sys.exit(128 + received))
    if options.again:  # All at once, so that an interrupted repeat can be resumed too.
        for name, patterns in chosen.items():
            ledger = Ledger(folder / name)
            for step in matching(ledger.steps(), patterns):
                ledger.reopen(step)
    begun = [run_part(parts[name], Ledger(folder / name), patterns, options) for name, patterns in chosen.items()]
    print()
    code = report(chosen, folder)
    return code if all(begun) else 1
