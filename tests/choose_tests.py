#!/usr/bin/env -S sh -c 'exec "${0%/*}/python" "$0" "$@"'
"""Chooses the tests for `tests/run --changed`, and prints those that the budget leaves out.

The short tests and those of the table of invariants in README.md always run. The budget goes first to the tests whose
file has changed, or a page that they read, and then to the other tests of the changed subjects. README.md's table of
subjects says which code belongs to which. Within both groups, the commit's hash gives the order, so that the commits
to one subject together cover its tests.

Each build folder gets the lists chosen-tests.txt and chosen-programs.txt.
"""

import argparse
import functools
import hashlib
import math
import pathlib
import re
import sys

from tests.support import SOURCES
from tests.support.commands import must
from tests.support.declared_tests import machine_seconds, read_declared_tests

MAP = (SOURCES / "tests/README.md").read_text()
GIT = "git", "-C", SOURCES, "-c", "safe.directory=*"


def rows_below(header):
    return MAP.partition(f"\n{header}\n")[2].partition("\n\n")[0].splitlines()[1:]


def invariant_tests():
    return set(re.findall(r"`(\w+:[\w/-]+)`", "".join(rows_below("| invariant | its tests |"))))


def subjects_of(path):
    """Those with the longest folder that contains the path. Code that no subject claims, such as the build's, concerns
    all. A page outside the manual concerns none. `project` checks each header."""
    folders = {}
    for row in rows_below("| folder | what it tests | the code |"):
        subject = re.findall(r"\[(\w+)/\]", row)[0]
        folders[subject] = [f"tests/{subject}/", *re.findall(r"`(.*?)`", row.split("|")[3])]
    matches = [(len(one), subject) for subject in folders for one in folders[subject] if path.startswith(one)]
    if path.startswith(".") or (path.endswith(".md") and not path.startswith("docs/")):
        return set()
    subjects = {subject for length, subject in matches if length == max(matches)[0]} or set(folders)
    return subjects | {"project"} if path.endswith(".hpp") else subjects


def changed_files(commit):
    names = must(*GIT, "diff", "-z", "--no-renames", "--name-only", commit, "--")
    return set((names + must(*GIT, "ls-files", "-z", "--others", "--exclude-standard")).split("\0")) - {""}


@functools.cache
def text_with_imports(file):
    """That of a script and of the tests' modules that it imports. A package or a missing file has none."""
    text = (SOURCES / file).read_text() if (SOURCES / file).is_file() else ""
    modules = re.findall(r"(?m)^from (tests\.[\w.]+) import", text)
    return text + "".join(text_with_imports(module.replace(".", "/") + ".py") for module in modules)


def is_changed(test, changed):
    pages = [f'{pathlib.Path(path).name}"' for path in changed if path.endswith(".md")]
    texts = [text_with_imports(file) for file in test.files if file.endswith(".py")]
    return not changed.isdisjoint(test.files) or any(page in text for page in pages for text in texts)


def choose(tests, changed, order, budget_s):
    """Returns the tests to run, and the affected ones that don't fit. `tests` maps each name to its test."""
    if unknown := (invariants := invariant_tests()) - set(tests):
        sys.exit(f"The table of invariants in tests/README.md names tests that don't exist: {sorted(unknown)}")
    chosen = {name for name, test in tests.items() if "short" in test.labels or name in invariants}
    subjects = set().union(*map(subjects_of, changed))
    is_first = {name: is_changed(test, changed) for name, test in tests.items()}
    affected = [name for name, test in tests.items() if is_first[name] or test.subject in subjects]
    affected.sort(key=lambda name: (not is_first[name], hashlib.sha256(f"{order} {name}".encode()).digest()))
    left_out = []
    for name in affected:
        added = {name, *tests[name].fixtures} - chosen
        cost_s = machine_seconds(tests[one] for one in added)
        if tests[name].labels[0] in ("slow", "model"):  # Only the release check installs and builds what they need.
            left_out += [name] * is_first[name]
        elif cost_s <= budget_s:
            chosen, budget_s = chosen | added, budget_s - cost_s
        else:
            left_out.append(name)
    return chosen, left_out


def belongs_to_release_build(test):
    """The programs of chaos/ are several times as quick there."""
    is_googletest = "sim_tests" in test.programs
    return test.labels[0] in ("system", "slow", "model") or (test.labels[0] == "sim" and not is_googletest)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("debug", type=pathlib.Path, help="the build folder for unit and network tests")
    parser.add_argument("release", type=pathlib.Path, help="that for system tests")
    parser.add_argument("commit", help="what differs from this commit has changed")
    parser.add_argument("--budget", type=int, default=math.inf, help="seconds of the whole machine")
    parser.add_argument("--sanitized", action="store_true", help="the first build has a sanitizer")
    options = parser.parse_args()
    debug = [test for test in read_declared_tests(options.debug) if not belongs_to_release_build(test)]
    builds = {
        options.debug: [test.under_sanitizer() for test in debug] if options.sanitized else debug,
        options.release: list(filter(belongs_to_release_build, read_declared_tests(options.release))),
    }
    tests = {test.name: test for own in builds.values() for test in own}
    changed = changed_files(options.commit)
    chosen, left_out = choose(tests, changed, must(*GIT, "rev-parse", "HEAD").strip(), options.budget)
    for folder, own in builds.items():
        own = [test for test in own if test.name in chosen]
        (folder / "chosen-tests.txt").write_text("".join(f"{test.name}\n" for test in own))
        programs = {program for test in own for program in test.programs}
        (folder / "chosen-programs.txt").write_text("".join(f"{program}\n" for program in sorted(programs)))
    added = sorted(name for name in chosen - invariant_tests() if "short" not in tests[name].labels)
    print(f"{len(changed)} files differ from {options.commit}. Tests for that change:", *added or ["none"])
    if left_out:
        print("Left to `tests/run --changed` or the release check:", *sorted(left_out))


if __name__ == "__main__":
    main()
