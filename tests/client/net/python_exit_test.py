"""The Python library leaves its program's local variables and exit handlers alone, and the exit stays orderly.

python_exit_test.py MEMBERD MEMBERCTL [TEST...]
"""

import os
import pathlib
import subprocess
import sys
import tempfile
import unittest

from tests.support import LIBRARY
from tests.support.agents import Node, agent_command, free_ports
from tests.support.waits import wait_until

MEMBERD, MEMBERCTL = (pathlib.Path(path).resolve() for path in sys.argv[1:3])
LIMIT_S = 90
START_METHODS = "fork", "forkserver", "spawn"
# Without the garbage collector, a cycle of frames shows too.
HEAD = """
import atexit, gc, multiprocessing, os, sys, threading
gc.disable()
service = sys.argv[1]
class Local:
    def __del__(self): print("freed", flush=True)
def say(text): print(text, flush=True)
def in_worker(method, target):
    worker = multiprocessing.get_context(method).Process(target=target); worker.start(); worker.join()
    sys.exit(worker.exitcode)
"""
FINISH = """
def finish():
    me.drain()
    say([one.state for one in cluster.service(service).instances()])
"""


class Exits(unittest.TestCase):
    def setUp(self):
        self.root = self.enterContext(tempfile.TemporaryDirectory(prefix="memberd-"))
        port, self.free_port = free_ports(2)
        command = agent_command(MEMBERD, self.root, "ash", port, port)
        self.node = self.enterContext(Node("ash", f"{self.root}/ash", command, MEMBERCTL))
        self.programs = 0

    def run_program(self, text):
        """Returns its lines. It serves a service of its own."""
        self.programs += 1
        path = pathlib.Path(self.root, "program.py")
        path.write_text(HEAD + text)
        variables = {"PYTHONPATH": str(LIBRARY), "MEMBERD_RUNTIME_DIR": self.node.runtime_dir, "TMPDIR": self.root}
        ended = subprocess.run(
            [sys.executable, path, f"s{self.programs}"],
            env={**os.environ, **variables, "PATH": f"{MEMBERD.parent}:{os.environ['PATH']}"},
            capture_output=True,
            text=True,
            timeout=LIMIT_S,
        )
        self.assertNotRegex(ended.stderr, "Error|Exception ignored")
        return ended.stdout.splitlines()

    def assert_all_were_orderly(self, but=()):
        """One more program crashes. Once the agent reports that, it would report the others too."""

        def crashed():
            return {fault.get("service") for fault in self.node.ask()["faults"]} - {None}

        self.run_program("import memberd; memberd.connect().serve(service, 0); sys.exit(1)")
        wait_until(lambda: f"s{self.programs}" in crashed(), limit_s=LIMIT_S)
        self.assertEqual(crashed(), {f"s{number}" for number in (*but, self.programs)})

    def test_only_a_main_that_certainly_returns_success_is_orderly(self):
        program = "import memberd\ndef main():\n    memberd.connect().serve(service, 0)\n    {}\n{}".format
        for body, end in (
            ("return 1 if service else 0", "sys.exit(main())"),
            ("return len(service) or 0", "sys.exit(main())"),
            ("return 0.0", "sys.exit(main())"),
            ("return 0", "sys.exit(main() or 1)"),
            ("return 0", "sys.exit(str(main()))"),
        ):
            self.run_program(program(body, end))
        crashes = range(1, self.programs + 1)
        for body in "pass", "return None", "return 0", "with open(__file__): return 0":
            for end in "sys.exit(main())", "if service: raise SystemExit(main())":
                self.run_program(program(body, end))
        self.assert_all_were_orderly(but=crashes)

    def test_a_worker_that_returns_or_gets_ctrl_c_is_orderly_with_each_start_method(self):
        program = """
import memberd
def work(): memberd.connect().{}(service, 0); {}
if __name__ == "__main__": in_worker({!r}, work)
""".format
        for method in START_METHODS:
            self.run_program(program("serve", "raise Exception", method))
        crashes = range(1, self.programs + 1)
        for method in START_METHODS:
            for call in "serve", "keep":
                for end in "pass", "raise KeyboardInterrupt":
                    self.run_program(program(call, end, method))
        self.assert_all_were_orderly(but=crashes)

    def test_a_worker_does_not_take_the_ctrl_c_of_its_parent_for_its_own(self):
        self.run_program("""
import memberd
def work(): memberd.connect().serve(service, 0); sys.exit(3)
try: raise KeyboardInterrupt
except KeyboardInterrupt: in_worker("fork", work)
""")
        self.assert_all_were_orderly(but=[self.programs])

    def test_local_variables_are_freed_when_their_function_returns(self):
        for call in "serve", "keep":
            start = f"import memberd\ndef start(): local = Local(); memberd.connect().{call}(service, 0)\n"
            for name, text in {
                "script": "start(); say('after')",
                "below main": "def main(): start(); say('after')\nsys.exit(main())",
                "worker": "def work(): start(); say('after')\nin_worker('fork', work)",
            }.items():
                with self.subTest(f"{call}, {name}"):
                    self.assertEqual(self.run_program(start + text), ["freed", "after"])
        self.assert_all_were_orderly()

    def test_a_worker_flushes_the_files_of_its_target(self):
        text = """
import memberd
def work():
    rows = open(sys.argv[0] + ".csv", "w"); memberd.connect().serve(service, 0); rows.write("row")
if __name__ == "__main__": in_worker({!r}, work)
"""
        for method in START_METHODS:
            with self.subTest(method):
                self.run_program(text.format(method))
                self.assertEqual(pathlib.Path(self.root, "program.py.csv").read_text(), "row")
        self.assert_all_were_orderly()

    def test_the_variables_of_main_are_freed_before_python_waits_for_threads(self):
        text = """
import memberd
def main():
    ours, theirs = multiprocessing.Pipe()
    threading.Thread(target=lambda: say(theirs.poll(None))).start()  # until `ours` is freed
    memberd.connect().serve(service, 0)
sys.exit(main())
"""
        self.assertEqual(self.run_program(text), ["True"])
        self.assert_all_were_orderly()

    def test_an_exit_handler_still_has_its_instance(self):
        serve = "import memberd; cluster = memberd.{}; me = cluster.serve(service, 0)".format
        join = f"join('game', listen='127.0.0.1:{self.free_port}')"
        work = f"def work(): global cluster, me; atexit.register(finish); {serve('connect()')}"
        spawn = "\nif __name__ == '__main__': in_worker('spawn', work)"
        for name, text in {
            "before the import": f"atexit.register(finish); {serve('connect()')}",
            "after serve()": f"{serve('connect()')}; atexit.register(finish)",
            "Ctrl-C": f"atexit.register(finish); {serve('connect()')}; raise KeyboardInterrupt",
            "join()": f"atexit.register(finish); {serve(join)}",
            "spawned worker": work + spawn,
        }.items():
            with self.subTest(name):
                self.assertEqual(self.run_program(FINISH + text), ["['draining']"])
        self.assert_all_were_orderly()

    def test_an_earlier_exit_handler_may_return_or_end_the_process(self):
        """These handlers don't drain, because the end of a draining instance is reported as no crash anyway."""
        text = """
import memberd
atexit.register(lambda: (say(me.has_ended), {}))
me = memberd.connect().serve(service, 0)
"""
        for end in "None", "os._exit(0)":
            self.assertEqual(self.run_program(text.format(end)), ["False"])
        self.assert_all_were_orderly()


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0], *sys.argv[3:]])
