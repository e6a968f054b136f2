"""Programs with the libraries of the last release behave on today's agent as they did on their own.

    released_libraries_test.py MEMBERD COMPILER FOLDER

Takes the release's Python module and C++ client from the git history, and builds the latter in FOLDER, unless
it is in the cache. In a clone without that history, the test fails: a skipped test would let a break through.
`git fetch --unshallow` gets the history.
"""

import collections
import contextlib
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
from tests.support.releases import RELEASES, extract
from tests.support.waits import wait_until

PROGRAMS = SOURCES / "tests/compat/programs"
RELEASE = list(RELEASES)[-1]
PATIENCE_S = 60
BEFORE_COMPILER = ["nice", "env", "GLIBC_TUNABLES=glibc.malloc.hugetlb=1"]  # See the build preset `whole`.
FLAGS = ["-std=c++23", "-O0", "-w", "-pthread"]


def build(compiler, folder):
    """Compiles the release's client library and a program as one file. Returns the program."""
    membership, main = folder / "membership", PROGRAMS / "old_library.cpp"
    lists = (membership / "CMakeLists.txt").read_text()
    patterns = re.search(r"MEMBERD_CLIENT_SOURCES CONFIGURE_DEPENDS ([^)]*)", lists)[1]
    own = sorted(source for pattern in patterns.split() for source in membership.glob(pattern))
    below = re.search(r"set\(MEMBERD_CLIENT_BELOW ([^)]*)\)", lists)[1].split()
    cache = CACHE / "released-libraries" / f"{RELEASES[RELEASE]}-{pathlib.Path(compiler).name}"
    program = cache / f"program-{hashlib.sha256(main.read_bytes()).hexdigest()[:12]}"
    if not program.exists():
        (folder / "all.cpp").write_text(
            "".join(f'#include "{source}"\n' for source in [*(membership / name for name in below), *own, main])
        )
        flags = [*FLAGS, f"-I{folder}", "-lxxhash", "-lzmq"]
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
        first = Program(stack, label, [*command, str(first_port)], f"{root}/ash", module)
        said = first.read().split()
        expect(said == ["owner", f"127.0.0.1:{first_port}"], f"{label} finds itself before it listens, but says {said}")
        stack.enter_context(socket.create_server(("127.0.0.1", first_port)))
        wait_until(
            lambda: instances(f"{root}/birch").get(first_port) == ("ready", ""),
            f"{label} is ready on the other machine",
            PATIENCE_S,
        )

        # A program may register before it listens: it gets no requests while another instance can serve them.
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


def check_handoff(module, root):
    """Counters move from the release's keep() to today's and back, and no increment is lost."""
    with contextlib.ExitStack() as stack:
        command = [sys.executable, PROGRAMS / "old_library_keep.py", stack.enter_context(tempfile.TemporaryDirectory())]
        counts = collections.Counter()

        def count(programs):
            shares = [json.loads(program.ask("count")) for program in programs]
            for share in shares:
                counts.update(share.keys())
                expect(
                    share.items() <= counts.items(), f"handoff with {RELEASE} loses nothing: {share} against {counts}"
                )
            return shares

        def count_until_all_have_keys(*programs):
            wait_until(
                lambda: all(shares := count(programs)) and sum(map(len, shares)) == 100,
                lambda: f"{RELEASE} and today's module share all keys: {count(programs)}",
                PATIENCE_S,
                pause_s=0.05,
            )

        old = Program(stack, f"keep() of {RELEASE}", command, f"{root}/ash", module)
        count_until_all_have_keys(old)
        new = Program(stack, "today's keep()", command, f"{root}/birch", LIBRARY)
        count_until_all_have_keys(old, new)
        new.end()
        count_until_all_have_keys(old)
        old.end()


def main():
    memberd, compiler, folder = sys.argv[1], sys.argv[2], pathlib.Path(sys.argv[3]).resolve()
    sys.dont_write_bytecode = True
    sources = folder / RELEASE
    extract(RELEASE, sources, "membership", "gossip", "detector")
    module, programs = sources / "membership/python", {"Python": [sys.executable, PROGRAMS / "old_library.py"]}
    programs["C++"] = [build(compiler, sources)]
    with tempfile.TemporaryDirectory(prefix="memberd-test-") as root, contextlib.ExitStack() as stack:
        ash, birch, *ports = free_ports(4)
        for name, port in ("ash", ash), ("birch", birch):
            stack.callback(stack.enter_context(start_agent(memberd, root, name, port, ash)).kill)
        for language, command in programs.items():
            check_server(f"{language} of {RELEASE}", command, module, root, ports)
        check_handoff(module, root)


if __name__ == "__main__":
    main()
