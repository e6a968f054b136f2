"""The parts of the release check: what each builds, and its steps.

The steps come from ctest's labels, the fuzzers' files and the mutants' groups, so a new one needs no line here.
"""

import dataclasses
import json
import os
import pathlib
import random
import re
import subprocess
from collections.abc import Callable, Iterator

from tests.support import SOURCES
from tests.support.go_toolchain import Go
from tests.support.release_check.ledger import write_whole
from tests.support.release_check.runner import ANY_FAILURE, Step
from tests.support.releases import RELEASES

FUZZ_S = 300
SWEEP_SEEDS, SWEEP_SEEDS_PER_STEP = 2000, 250
CONTRACT_SEEDS, CONTRACT_SEEDS_PER_STEP = 30, 6
RANDOM_MUTANTS = 40
CORES = len(os.sched_getaffinity(0))
SYSTEM = SOURCES / "build/system"
# For a step that only computes: it leaves the processor to a part that runs in another terminal. Where the kernel
# schedules by session (sched(7), "autogroup"), the session needs the nice value too.
YIELD = ["sh", "-c", '{ echo 19 >/proc/self/autogroup; } 2>/dev/null; exec nice -n 19 "$@"', "sh"]


@dataclasses.dataclass(frozen=True)
class Part:
    steps: Callable[[pathlib.Path], Iterator[Step]]  # gets the folder of the part's results, after the build
    jobs: int
    presets: tuple[str, ...] = ()  # to configure, and to build
    packages: tuple[str, ...] = ()  # lists of cli/packaging/packages.sh, besides those that every test needs
    needs_root: bool = False


def ctest_steps(preset: str, labels: str, wrapper: list[str], *filters: str) -> Iterator[Step]:
    ctest = ["env", f"--chdir={SOURCES}", *wrapper, "ctest", "--preset", preset]
    query = [*ctest, "-L", f"^({labels})$", *filters, "--show-only=json-v1"]
    listing = subprocess.check_output(query, start_new_session=True)
    for test in json.loads(listing)["tests"]:
        properties = {one["name"]: one["value"] for one in test["properties"]}
        yield Step(
            test["name"].removeprefix("system:"),
            [*ctest, "--verbose", "-R", f"^{re.escape(test['name'])}$"],
            ANY_FAILURE if {"unit", "sim", "model"} & set(properties["LABELS"]) else (),
            properties.get("RUN_SERIAL", False),
            frozenset(properties.get("RESOURCE_LOCK", ())),
        )


def new_seeds(folder: pathlib.Path, count: int, per_step: int) -> Iterator[tuple[int, str]]:
    """The first seed and the range of each step. They are drawn once, so a repair meets the seed that has failed."""
    path = folder / "first-seed.json"
    if not path.exists():
        write_whole(path, random.randrange(10**4, 10**5) * 10**4)
    begin = json.loads(path.read_text())
    return ((first, f"{first}-{first + per_step - 1}") for first in range(begin, begin + count, per_step))


def tsan(_: pathlib.Path) -> Iterator[Step]:
    return ctest_steps("tsan", "unit|net", [])  # The simulator has one thread.


def long(_: pathlib.Path) -> Iterator[Step]:
    return ctest_steps("asan", "unit|sim|net", [], "-L", "^release$")


def tidy(_: pathlib.Path) -> Iterator[Step]:
    command = [SOURCES / "tests/python", SOURCES / "tests/tidy.py", "build/asan", [*RELEASES.values()][-1]]
    yield Step("since-release", ["env", f"--chdir={SOURCES}", *command], ANY_FAILURE)


def system(_: pathlib.Path) -> Iterator[Step]:
    return ctest_steps("system", "system", [], "-L", "^release$")


def containers(_: pathlib.Path) -> Iterator[Step]:
    python, scripts = SOURCES / "tests/python", SOURCES / "tests/packaging/slow"
    yield Step("plain-build", [python, scripts / "plain_build_test.py", SOURCES / "build/plain-build"])
    yield Step("dockerfile", [python, scripts / "dockerfile_test.py"])


def slow(_: pathlib.Path) -> Iterator[Step]:
    return ctest_steps("system", "slow", [])


def models(_: pathlib.Path) -> Iterator[Step]:
    return ctest_steps("system", "model", YIELD)


def mutants(folder: pathlib.Path) -> Iterator[Step]:
    program = SOURCES / "chaos/mutants/run"
    for group in subprocess.check_output([program, "--groups"], text=True).split():
        yield Step(group, [*YIELD, program, "--group", group], {1})
    for seed, _ in new_seeds(folder, 1, 1):
        yield Step(f"random-{seed}", [*YIELD, program, "--random", RANDOM_MUTANTS, "--seed", seed], {1})


def fuzz(folder: pathlib.Path) -> Iterator[Step]:
    for source in sorted(SOURCES.glob("tests/*/fuzz/*_fuzz.cpp")):
        name = source.stem.removesuffix("_fuzz")
        # libFuzzer adds its new inputs to the first folder. It saves a finding there too, so a repeat begins with it.
        inputs = folder / name / "inputs"
        inputs.mkdir(parents=True, exist_ok=True)
        options = [f"-max_total_time={FUZZ_S}", "-timeout=25", "-print_final_stats=1", f"-artifact_prefix={inputs}/"]
        options += [f"-dict={path}" for path in source.parent.glob(f"{name}.dict")]
        program = SOURCES / "build/fuzz/bin" / source.stem
        yield Step(name, [program, *options, inputs, source.parent / "corpus" / name], ANY_FAILURE)


def sweep(folder: pathlib.Path) -> Iterator[Step]:
    for first, name in new_seeds(folder, SWEEP_SEEDS, SWEEP_SEEDS_PER_STEP):
        options = "--first-seed", first, "--seeds", SWEEP_SEEDS_PER_STEP, "--jobs", 1
        yield Step(name, [*YIELD, SYSTEM / "bin/memsim", "sweep", *options], ANY_FAILURE)


def contract(folder: pathlib.Path) -> Iterator[Step]:
    probes = SYSTEM / "bin/subscriber_probe", Go(SYSTEM / "system/go").install_probe()
    options = "--jobs", CONTRACT_SEEDS_PER_STEP, "--attempts", 3, "--programs", SYSTEM / "bin", "--probes", *probes
    for _, name in new_seeds(folder, CONTRACT_SEEDS, CONTRACT_SEEDS_PER_STEP):
        yield Step(name, [SOURCES / "chaos/live/contract", name, *options, "--logs", folder / name], {1})


# The quick parts come first, because a repair may have to repeat those that have run.
PARTS = {
    "sweep": Part(sweep, CORES, ("system", "system")),
    "contract": Part(contract, 1, ("system", "system"), ("system",), needs_root=True),
    "long": Part(long, min(2 * CORES, 8), ("asan", "asan"), ("clang",)),
    "tidy": Part(tidy, 1, ("asan", "asan"), ("clang", "style")),
    "system": Part(system, min(2 * CORES, 8), ("system", "system"), ("system",), needs_root=True),
    "containers": Part(containers, 1, packages=("system",), needs_root=True),
    "fuzz": Part(fuzz, CORES, ("fuzz", "fuzz"), ("clang",)),
    "tsan": Part(tsan, min(2 * CORES, 8), ("tsan", "tsan"), ("clang",)),
    "models": Part(models, 1, ("system", "slow")),  # Some need gigabytes.
    "mutants": Part(mutants, 1),  # The groups share one copy of the sources.
    "slow": Part(slow, min(2 * CORES, 8), ("system", "slow"), ("system", "slow"), needs_root=True),
}
