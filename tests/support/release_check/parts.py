"""The parts of the release check: what each builds, and its steps.

The steps come from the tests' declarations and from the fuzzers' files, so a new one needs no line here.
"""

import dataclasses
import json
import pathlib
import random
import re
from collections.abc import Callable, Iterator

from tests.support import SOURCES
from tests.support.declared_tests import CORES, SIDE_BY_SIDE, DeclaredTest, Load, read_declared_tests
from tests.support.release_check.ledger import write_whole
from tests.support.release_check.runner import ANY_FAILURE, Step
from tests.support.releases import RELEASES

FUZZ_S = 300
SWEEP_SEEDS, SWEEP_SEEDS_PER_STEP = 2000, 250
CONTRACT_SEEDS, CONTRACT_SEEDS_PER_STEP = 30, 6
SWEEP_SEED_S = 4
RANDOM_MUTANTS = 40
MUTANT_GROUP_S = 1200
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
    preparation_s: float = 0  # to install and build from nothing, on two cores


def declared(preset: str, labels: str, wanted: Callable[[DeclaredTest], bool] = bool) -> Callable:
    """The steps for the tests of a preset that have one of these labels."""

    def steps(_: pathlib.Path) -> Iterator[Step]:
        ctest = "env", f"--chdir={SOURCES}", "ctest", "--preset", preset, "--verbose"
        tests = {test.name: test for test in read_declared_tests(SOURCES / "build" / preset)}
        chosen = [test for test in tests.values() if test.labels[0] in labels.split() and wanted(test)]
        fixtures = [tests[name] for test in chosen for name in test.fixtures]
        for test in dict.fromkeys(fixtures + chosen):
            is_deterministic = test.labels[0] in ("unit", "sim", "model")
            yield Step(
                test.name.removeprefix("system:"),
                [*(YIELD if is_deterministic else ()), *ctest, "-R", f"^{re.escape(test.name)}$"],
                ANY_FAILURE if is_deterministic else (),
                test.load,
                (test.under_sanitizer() if preset.endswith("san") else test).seconds,
                test in fixtures,
            )

    return steps


def new_seeds(folder: pathlib.Path, count: int, per_step: int) -> Iterator[tuple[int, str]]:
    """The first seed and the range of each step. They are drawn once, so a repair meets the seed that has failed."""
    path = folder / "first-seed.json"
    if not path.exists():
        write_whole(path, random.randrange(10**4, 10**5) * 10**4)
    begin = json.loads(path.read_text())
    return ((first, f"{first}-{first + per_step - 1}") for first in range(begin, begin + count, per_step))


def tidy(_: pathlib.Path) -> Iterator[Step]:
    command = [SOURCES / "tests/python", SOURCES / "tests/tidy.py", "build/asan", [*RELEASES.values()][-1]]
    yield Step("since-release", ["env", f"--chdir={SOURCES}", *command], ANY_FAILURE, Load.ALONE, 1800)


def containers(_: pathlib.Path) -> Iterator[Step]:
    python, scripts = SOURCES / "tests/python", SOURCES / "tests/packaging/slow"
    plain_build = [python, scripts / "plain_build_test.py", SOURCES / "build/plain-build"]
    yield Step("plain-build", plain_build, (), Load.ALONE, 3000)
    yield Step("dockerfile", [python, scripts / "dockerfile_test.py"], (), Load.ALONE, 900)


def mutants(*groups: str) -> Part:
    """These groups of chaos/mutants/groups.py. `random` stands for the random mutants."""

    def steps(folder: pathlib.Path) -> Iterator[Step]:
        for group in groups:
            name, options = group, ("--group", group)
            if group == "random":
                [(seed, _)] = new_seeds(folder, 1, 1)
                name, options = f"random-{seed}", ("--random", RANDOM_MUTANTS, "--seed", seed)
            yield Step(name, [*YIELD, SOURCES / "chaos/mutants/run", *options], {1}, Load.ALONE, MUTANT_GROUP_S)

    return Part(steps, 1, preparation_s=600)


def fuzz(folder: pathlib.Path) -> Iterator[Step]:
    for source in sorted(SOURCES.glob("tests/*/fuzz/*_fuzz.cpp")):
        name = source.stem.removesuffix("_fuzz")
        # libFuzzer adds its new inputs to the first folder. It saves a finding there too, so a repeat begins with it.
        inputs = folder / name / "inputs"
        inputs.mkdir(parents=True, exist_ok=True)
        options = [f"-max_total_time={FUZZ_S}", "-timeout=25", "-print_final_stats=1", f"-artifact_prefix={inputs}/"]
        options += [f"-dict={path}" for path in source.parent.glob(f"{name}.dict")]
        command = [SOURCES / "build/fuzz/bin" / source.stem, *options, inputs, source.parent / "corpus" / name]
        yield Step(name, command, ANY_FAILURE, Load.COMPUTES, FUZZ_S)


def sweep(folder: pathlib.Path) -> Iterator[Step]:
    for first, name in new_seeds(folder, SWEEP_SEEDS, SWEEP_SEEDS_PER_STEP):
        options = "--first-seed", first, "--seeds", SWEEP_SEEDS_PER_STEP, "--jobs", 1
        command = [*YIELD, SYSTEM / "bin/memsim", "sweep", *options]
        yield Step(name, command, ANY_FAILURE, Load.COMPUTES, SWEEP_SEEDS_PER_STEP * SWEEP_SEED_S)


def contract(folder: pathlib.Path) -> Iterator[Step]:
    go = SYSTEM / "system/go"
    install = (
        f"import pathlib; from tests.support.go_toolchain import Go; Go(pathlib.Path({str(go)!r})).install_probe()"
    )
    yield Step("go-probe", [SOURCES / "tests/python", "-c", install], (), Load.ALONE, 60, is_first=True)
    probes = SYSTEM / "bin/subscriber_probe", go / "bin/probe"
    options = "--jobs", CONTRACT_SEEDS_PER_STEP, "--attempts", 3, "--programs", SYSTEM / "bin", "--probes", *probes
    for _, name in new_seeds(folder, CONTRACT_SEEDS, CONTRACT_SEEDS_PER_STEP):
        command = [SOURCES / "chaos/live/contract", name, *options, "--logs", folder / name]
        yield Step(name, command, {1}, Load.ALONE, 270)


def on_release_build(steps: Callable, jobs: int, *packages: str, build: str = "system") -> Part:
    """These parts share one build. Those with packages have system tests."""
    return Part(steps, jobs, ("system", build), packages, bool(packages), 1200)


def on_debug_build(preset: str, steps: Callable, *packages: str, jobs: int = SIDE_BY_SIDE) -> Part:
    return Part(steps, jobs, (preset, preset), ("clang", *packages), preparation_s=1000)


def slow(wanted: Callable[[DeclaredTest], bool]) -> Part:
    return on_release_build(declared("system", "slow", wanted), SIDE_BY_SIDE, "system", "slow", build="slow")


def models(wanted: Callable[[DeclaredTest], bool]) -> Part:
    """They run one at a time, because some need gigabytes."""
    return on_release_build(declared("system", "model", wanted), 1, build="slow")


# The quick parts come first, because a repair may have to repeat those that have run.
PARTS = {
    "sweep": on_release_build(sweep, CORES),
    "contract": on_release_build(contract, 1, "system"),
    "dev": on_debug_build("dev", declared("dev", "unit sim net")),
    "asan": on_debug_build("asan", declared("asan", "unit sim net")),
    "tidy": on_debug_build("asan", tidy, "style"),
    "system": on_release_build(declared("system", "system"), SIDE_BY_SIDE, "system"),
    "containers": Part(containers, 1, packages=("system",), needs_root=True),
    "fuzz": on_debug_build("fuzz", fuzz, jobs=CORES),
    "tsan": on_debug_build("tsan", declared("tsan", "unit net")),  # The simulator has one thread.
    "models-failover": models(lambda test: test.subject == "failover"),
    "models-others": models(lambda test: test.subject != "failover"),
    "mutants-core": mutants("membership", "detection", "cut-off", "ablation", "random"),
    "mutants-others": mutants("witnesses", "failover", "supervisor", "rotation", "handoff"),
    "slow-failover": slow(lambda test: test.subject == "failover"),
    "slow-packaging": slow(lambda test: test.subject == "packaging"),
    "slow-others": slow(lambda test: test.subject not in ("failover", "packaging")),
}
