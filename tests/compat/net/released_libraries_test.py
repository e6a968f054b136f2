"""Programs with the libraries of each released version behave on today's agent as they did on their own.

    released_libraries_test.py MEMBERD COMPILER FOLDER [--short]      --short checks only the latest Python module

Takes the Python module and the C++ client of each release from the git history, and builds the latter in FOLDER, unless
it is in the cache. In a clone without that history, the test fails: a skipped test would let a break through.
`git fetch --unshallow` gets the history. Only --short skips itself, because it also runs in a source archive.
"""

import collections
import contextlib
import functools
import hashlib
import json
import os
import pathlib
import re
import shutil
import socket
import subprocess
import sys
import tempfile

from tests.support import CACHE, LIBRARY, SOURCES
from tests.support.agents import free_ports, start_agent
from tests.support.commands import expect
from tests.support.releases import RELEASES, absence_of, extract, is_in_history
from tests.support.waits import wait_until

PROGRAMS = SOURCES / "tests/compat/programs"
# The first release had no services and no Python module, and listed the sources of its client.
FIRST = "before-0.1.0"
FIRST_SOURCES = (
    "client follow local_protocol member_info msgpack_scan reader ring ring_change ring_table ring_weight view".split()
)
# Their libraries have their sources at the top of membership/, and in ring/.
BEFORE_0_5_0 = list(RELEASES)[: list(RELEASES).index("0.5.0")]
PATIENCE_S = 60
SKIPPED = 77
BEFORE_COMPILER = ["nice", "env", "GLIBC_TUNABLES=glibc.malloc.hugetlb=1"]  # See the build preset `whole`.
FLAGS = ["-std=c++20", "-O0", "-w", "-pthread"]


@functools.cache
def precompile(compiler, folder):
    """Compiles the large headers that all releases include. GCC and clang both look for the result beside the returned
    header."""
    header = folder / "common.hpp"
    names = "chrono condition_variable filesystem functional iostream mutex random sstream thread".split()
    header.write_text(
        "".join(f"#include <{name}>\n" for name in names) + f'#include "{SOURCES}/tests/precompiled/templates.hpp"\n'
    )
    instantiate = ["-fpch-instantiate-templates"] if "clang" in compiler else []
    subprocess.run(
        [*BEFORE_COMPILER, compiler, *FLAGS, *instantiate, "-x", "c++-header", header, "-o", f"{header}.gch"],
        check=True,
    )
    return header


def build(release, compiler, folder):
    """Compiles the release's client library and a program as one file. Returns the program."""
    membership = folder / "membership"
    lists = (membership / "CMakeLists.txt").read_text()
    if release == FIRST:
        own, main = (
            [membership / f"{name}.cpp" for name in FIRST_SOURCES],
            PROGRAMS / "released" / FIRST / "every_header.cpp",
        )
    else:
        patterns = (
            "*.cpp ring/*.cpp"
            if release in BEFORE_0_5_0
            else re.search(r"MEMBERD_CLIENT_SOURCES CONFIGURE_DEPENDS ([^)]*)", lists)[1]
        )
        own, main = (
            sorted(source for pattern in patterns.split() for source in membership.glob(pattern)),
            PROGRAMS / "old_library.cpp",
        )
    below = re.search(r"set\(MEMBERD_CLIENT_BELOW ([^)]*)\)", lists)[1].split()
    cache = CACHE / "released-libraries" / f"{RELEASES[release]}-{pathlib.Path(compiler).name}"
    program = cache / f"program-{hashlib.sha256(main.read_bytes()).hexdigest()[:12]}"
    if not program.exists():
        (folder / "all.cpp").write_text(
            "".join(f'#include "{source}"\n' for source in [*(membership / name for name in below), *own, main])
        )
        flags = [*FLAGS, "-include", precompile(compiler, folder.parent), f"-I{folder}", "-lxxhash", "-lzmq"]
        subprocess.run(
            [*BEFORE_COMPILER, compiler, folder / "all.cpp", *flags, "-o", folder / "unfinished"], check=True
        )
        cache.mkdir(parents=True, exist_ok=True)
        os.rename(shutil.move(folder / "unfinished", f"{program}.{os.getpid()}"), program)
    return program


class Program:
    """Answers each line with a line."""

    def __init__(self, stack, label, command, runtime_dir, module):
        environment = {
            **os.environ,
            "MEMBERD_RUNTIME_DIR": runtime_dir,
            "PYTHONPATH": str(module),
            "PYTHONDONTWRITEBYTECODE": "1",
        }
        self.label = label
        self.process = stack.enter_context(
            subprocess.Popen(command, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        )
        stack.callback(self.process.kill)

    def read(self):
        line = self.process.stdout.readline()
        expect(line, f"{self.label} answers")
        return line

    def ask(self, command):
        print(command, file=self.process.stdin, flush=True)
        return self.read()

    def picks(self, command, *ports):
        """Gives the command, and waits until requests go to these ports alone."""
        wanted = sorted(f"127.0.0.1:{port}" for port in ports)
        if self.ask(command).split()[1:] != wanted:
            wait_until(
                lambda: self.ask("pick").split()[1:] == wanted,
                lambda: f"{self.label} picks {wanted}, not {self.ask('pick')}",
                PATIENCE_S,
            )

    def end(self):
        self.process.stdin.close()
        expect(self.process.wait(PATIENCE_S) == 0, f"{self.label} ends with exit code 0")


def instances(runtime_dir):
    """State and reason of each instance of `cache`, by port, as today's module sees them."""
    import memberd

    with memberd.connect(runtime_dir) as cluster:
        return {instance.port: (instance.state, instance.reason) for instance in cluster.service("cache").instances()}


def wait_for_states(runtime_dir, wanted):
    wait_until(
        lambda: {port: state for port, (state, _) in instances(runtime_dir).items()} == wanted,
        lambda: f"the instances are {wanted}, not {instances(runtime_dir)}",
        PATIENCE_S,
        pause_s=0.05,
    )


def check_server(label, command, module, root, ports):
    first_port, second_port = ports
    with contextlib.ExitStack() as stack:
        # The example of every release picks an instance although none listens yet.
        first = Program(stack, label, [*command, str(first_port)], f"{root}/ash", module)
        said = first.read().split()
        expect(said == ["owner", f"127.0.0.1:{first_port}"], f"{label} finds itself before it listens, but says {said}")
        stack.enter_context(socket.create_server(("127.0.0.1", first_port)))
        wait_until(
            lambda: instances(f"{root}/birch").get(first_port) == ("ready", ""),
            f"{label} is ready on the other machine",
            PATIENCE_S,
        )

        # Since 0.4.0, a program may register first: it gets no requests while another instance can serve them.
        second = Program(stack, label, [*command, str(second_port)], f"{root}/birch", module)
        said = second.read().split()[1:]
        expect(
            said == [f"127.0.0.1:{first_port}"],
            f"{label} avoids the instance that doesn't listen yet, but picks {said}",
        )
        first.picks("drain", second_port)
        expect(instances(f"{root}/birch")[second_port][1], f"{label} didn't have to wait for the end of its start")
        stack.enter_context(socket.create_server(("127.0.0.1", second_port)))
        first.picks("ready", first_port, second_port)
        first.picks("stop", second_port)
        first.end()
        second.end()
    for name in ("ash", "birch"):
        wait_for_states(f"{root}/{name}", {})


def check_strict_readiness(root, port):
    """With today's module, an instance that doesn't listen is not ready, even if it is the only one."""
    import memberd

    with memberd.connect(f"{root}/ash") as cluster:
        cluster.serve("strict", port)
        states = [instance.state for instance in cluster.service("strict").instances()]
        expect(states == ["unhealthy"], f"today's module asks for strict readiness, but the instance is {states}")


def check_handoff(release, module, root):
    """Counters move from the release's keep() to today's and back, and no increment is lost."""
    with contextlib.ExitStack() as stack:
        command = [sys.executable, PROGRAMS / "old_library_keep.py", stack.enter_context(tempfile.TemporaryDirectory())]
        counts = collections.Counter()

        def count(programs):
            shares = [json.loads(program.ask("count")) for program in programs]
            for share in shares:
                counts.update(share.keys())
                expect(
                    share.items() <= counts.items(), f"handoff with {release} loses nothing: {share} against {counts}"
                )
            return shares

        def count_until_all_have_keys(*programs):
            wait_until(
                lambda: all(shares := count(programs)) and sum(map(len, shares)) == 100,
                lambda: f"{release} and today's module share all keys: {count(programs)}",
                PATIENCE_S,
                pause_s=0.05,
            )

        old = Program(stack, f"keep() of {release}", command, f"{root}/ash", module)
        count_until_all_have_keys(old)
        new = Program(stack, "today's keep()", command, f"{root}/birch", LIBRARY)
        count_until_all_have_keys(old, new)
        new.end()
        count_until_all_have_keys(old)
        old.end()


def main():
    memberd, compiler, folder = sys.argv[1], sys.argv[2], pathlib.Path(sys.argv[3]).resolve()
    sys.dont_write_bytecode = True
    programs, is_short = {}, "--short" in sys.argv[4:]
    for release in list(RELEASES)[-1:] if is_short else RELEASES:
        if is_short and not is_in_history(release):
            print(absence_of(release))
            sys.exit(SKIPPED)
        extract(release, folder / release, "membership", "gossip", "detector")
        programs[release] = None if is_short else build(release, compiler, folder / release)
    with tempfile.TemporaryDirectory(prefix="memberd-test-") as root, contextlib.ExitStack() as stack:
        ash, birch, *ports = free_ports(4)
        for name, port in ("ash", ash), ("birch", birch):
            stack.callback(stack.enter_context(start_agent(memberd, root, name, port, ash)).kill)
        for release, program in programs.items():
            module = folder / release / "membership/python"
            if release == FIRST:
                # It waits 100 ms for an answer, which a loaded machine may miss. It was written to run without an
                # agent: its exit code is 1.
                said = (
                    subprocess.run([program, f"{root}/ash"], stdout=subprocess.PIPE, text=True, check=False).stdout
                    for _ in range(50)
                )
                expect(any(text.startswith("answered 1") for text in said), f"the client of {release} gets an answer")
            else:
                check_server(f"Python of {release}", [sys.executable, PROGRAMS / "old_library.py"], module, root, ports)
                if program:
                    check_server(f"C++ of {release}", [program], module, root, ports)
            if any(module.rglob("keeping.py")):
                check_handoff(release, module, root)
            print(f"{release} works", flush=True)
        check_strict_readiness(root, ports[0])


if __name__ == "__main__":
    main()
