"""The Go module, with the Go that it requires: its own tests, the linters, and the guide's recipe.

    go_test.py PROGRAMS GO_FOLDER [unittest options]

Needs the Go module proxy, any `go`, gcc and etcd. go_programs_test.py runs the module's examples in a cluster.
"""

import os
import pathlib
import re
import select
import signal
import subprocess
import sys
import tempfile
import textwrap
import unittest

from tests.support import SOURCES
from tests.support.agents import Node, agent_command, free_ports
from tests.support.go_toolchain import MODULE, STATICCHECK, Go

PROGRAMS, GO_FOLDER = (pathlib.Path(sys.argv.pop(1)).resolve() for _ in range(2))
GUIDE = (SOURCES / "docs/GO.md").read_text()
go = Go(GO_FOLDER)


def blocks(heading):
    return re.findall(r"(?ms)^```\w*\n(.*?)^```", GUIDE.split(f"\n## {heading}\n")[1].split("\n## ")[0])


def setUpModule():
    go.install()


class Module(unittest.TestCase):
    def test_its_tests_pass_with_the_race_detector(self):
        go.test(PROGRAMS)

    def test_it_compiles_off_linux(self):
        """With the files for other systems. To compile Go's library for one of them would take a minute."""
        files = go.run("go", "list", "-f", '{{join .GoFiles " "}}', GOOS="windows").split()
        self.assertIn("agent_dir_other.go", files)
        go.run("go", "build", *files)
        text = "".join((MODULE / name).read_text() for name in files)
        self.assertEqual(re.findall(r"\b(?:syscall|unix)\.(?!E[A-Z]+\b|RawConn\b)\w+", text), [], "not portable")

    def test_the_linters_find_nothing(self):
        self.assertEqual(go.run("gofmt", "-l", "."), "")
        go.run("go", "mod", "tidy", "-diff")
        go.run("go", "vet", "./...")
        self.assertEqual(go.run("go", "fix", "-diff", "./..."), "")
        go.run("go", "install", STATICCHECK)
        go.run("staticcheck", "./...")


class Guide(unittest.TestCase):
    def test_a_program_outside_the_checkout_builds_against_a_clone_and_follows_the_members(self):
        root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        files = go.run("git", "-c", "safe.directory=*", "ls-files", "-co", "--exclude-standard", "-z").split("\0")[:-1]
        (root / "memberd/membership/go").mkdir(parents=True)
        go.run("cp", "--parents", *files, root / "memberd/membership/go")
        (root / "mine").mkdir()
        shown = blocks("Follow the members")[0]
        self.assertEqual((MODULE / "examples/members/main.go").read_text().partition("\n")[2], shown)
        (root / "mine/main.go").write_text(shown)
        go.run("sh", "-ec", blocks("Add the module")[0], cwd=root / "mine")
        self.assertIn(
            "func (c *Cluster) Lead(", go.run("go", "doc", "-all", "memberd.example/memberd", cwd=root / "mine")
        )
        ports = free_ports(2)
        ash, birch = (
            Node(name, f"{root}/{name}", agent_command(PROGRAMS / "memberd", str(root), name, port, ports[0]))
            for name, port in zip(("ash", "birch"), ports)
        )
        self.enterContext(ash)
        environment = {**os.environ, "MEMBERD_RUNTIME_DIR": ash.runtime_dir}
        program = subprocess.Popen(root / "mine/myprogram", stdout=subprocess.PIPE, bufsize=0, env=environment)
        self.addCleanup(program.communicate)
        self.addCleanup(program.kill)

        def await_line(beginning):
            while select.select([program.stdout], [], [], 60)[0] and (line := program.stdout.readline().decode()):
                if line.startswith(beginning):
                    return line
            self.fail(f"the program doesn't print {beginning!r}")

        self.assertEqual(await_line("ash"), "ash is alive\n")
        self.enterContext(birch)
        await_line("birch is alive")
        birch.stop_agent(signal.SIGKILL)
        await_line("birch is dead")

    def test_the_program_that_joins_is_the_example(self):
        example = (MODULE / "examples/join/main.go").read_text().partition("\n")[2]
        self.assertEqual(blocks("Run without an installed agent")[0], example)

    def test_the_steps_of_the_cache_are_lines_of_the_example_which_has_at_most_100(self):
        example = [
            line.split(" //")[0].strip() for line in (MODULE / "examples/cache/main.go").read_text().splitlines()
        ]
        shown = [line.split(" //")[0].strip() for line in "".join(blocks("Write a sharded cache")).splitlines()]
        self.assertGreater(len(shown), 15)
        self.assertEqual([line for line in shown if line not in example], [])
        self.assertLessEqual(len(example), 100)

    def test_the_resolver_for_grpc_passes_its_tests_with_the_shown_call_and_fixture(self):
        folder = MODULE / "grpcresolver"
        self.assertIn(blocks("Test your program")[1], (folder / "fixture_test.go").read_text())
        self.assertIn(
            textwrap.indent(blocks("Call a gRPC service")[1], "\t"), (folder / "resolver_test.go").read_text()
        )
        self.assertNotIn("grpc", (MODULE / "go.mod").read_text())
        go.run("go", "test", "-vet=off", cwd=folder, PATH=f"{PROGRAMS}:{go.environment['PATH']}")

    def test_the_other_snippets_and_the_calls_in_tables_compile(self):
        headings = "Pick an instance", "Elect a leader", "Know when the view may be stale"
        statements = [blocks(heading)[0] for heading in headings]
        statements[0] += "_ = response"
        statements += [blocks("Elect a leader")[1], "{" + blocks("Test your program")[0] + "_ = owner }"]
        rows = "\n".join(line for line in GUIDE.splitlines() if line.startswith("| ") and not line.startswith("| to"))
        calls = re.findall(r"`(\w+[.{][^`]+)`", rows)
        self.assertGreater(len(calls), 15)
        for call in calls:
            call = call.replace("ServeOptions", "memberd.ServeOptions")
            statements.append(call if call.endswith(")") else f"_ = {call}")
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (folder / "snippets.go").write_text(
            textwrap.dedent("""
                package snippets
                import ("context"; "errors"; "net/http"; "time"; "memberd.example/memberd")
                func all(ctx context.Context, cluster *memberd.Cluster, service *memberd.Service, err error,
                    me *memberd.Registration, ring, before, after *memberd.Ring[memberd.Instance],
                    move memberd.Move[memberd.Instance], key string, items []string, w http.ResponseWriter,
                    writeReports func(context.Context, int64) error) {
            """)
            + "\n".join(statements)
            + "\n}\n"
        )
        go.run("go", "build", folder / "snippets.go")


unittest.main()
