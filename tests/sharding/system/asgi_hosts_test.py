"""The ways to start and to end a program under the current releases of its hosts: which instance serves, and which exit
is a crash.

    asgi_hosts_test.py MEMBERD MEMBERCTL [TEST...]
"""

import json
import re
import signal
import subprocess
import sys
import time
import unittest
import urllib.error
import urllib.request

from tests.sharding.system.asgi_servers import LIMIT_S, Lab, Program, command
from tests.support import SOURCES
from tests.support.waits import poll

MEMBERD, MEMBERCTL = sys.argv[1:3]
HEAD = (
    "import asyncio, multiprocessing, os, sys, time, memberd.aio\nname = os.environ['SERVICE']\n"
    "def ready(): print('is ready')\n"
)
SERVE, KEEP = "memberd.connect().serve(name, 0)", "memberd.connect().keep(name, 0)"
AIO_KEEP = "global me; me = await (await memberd.aio.connect()).keep(name, 0)"
SLEEP = "ready(); time.sleep(600)"
IN_WORKER = "if __name__ == '__main__': worker = multiprocessing.Process(target=work); worker.start(); worker.join()"
RUN_APP = "web.run_app(app, host='127.0.0.1', port=int(os.environ['PORT']), print=lambda _: {})".format
AIOHTTP = "from aiohttp import web; app = web.Application()\n"
ON_STARTUP = f"async def start(_): {AIO_KEEP}\napp.on_startup.append(start)\n"
FAIL_SOON = "asyncio.get_running_loop().call_soon(sys.exit, 1)"
ASGI = """
async def app(scope, receive, send):
    if scope['type'] == 'lifespan':
        await receive(); await start(); await send({{'type': 'lifespan.startup.{}'}})
        await receive(); await send({{'type': 'lifespan.shutdown.complete'}})
async def start(): {}
""".format
INT, TERM = signal.SIGINT, signal.SIGTERM
# The program, the server that runs it, and the signal that it gets.
ORDERLY = {
    "serve-ctrl-c": (f"{SERVE}; {SLEEP}", None, INT),
    "keep-ctrl-c": (f"{KEEP}; {SLEEP}", None, INT),
    "caught-ctrl-c": (f"{SERVE}\ntry: {SLEEP}\nexcept KeyboardInterrupt: pass", None, INT),
    "loop-ctrl-c": (f"async def main(): {AIO_KEEP}; ready(); await asyncio.sleep(600)\nasyncio.run(main())", None, INT),
    "last-line": (f"{SERVE}; {KEEP}", None, None),
    "worker-returns": (f"def work(): {SERVE}\n{IN_WORKER}", None, None),
    "aiohttp-before": (f"{AIOHTTP}{SERVE}; {KEEP}; {RUN_APP('ready()')}", None, TERM),
    "aiohttp-command": (f"{AIOHTTP}def main(): {SERVE}; {RUN_APP('ready()')}\nsys.exit(main())", None, TERM),
    "aiohttp-startup": (AIOHTTP + ON_STARTUP + RUN_APP("ready()"), None, TERM),
    "uvicorn-import": (f"{SERVE}; {KEEP}" + ASGI("complete", "pass"), "uvicorn", INT),
    "uvicorn-import-term": (SERVE + ASGI("complete", "pass"), "uvicorn", TERM),
    "uvicorn-lifespan": (ASGI("complete", AIO_KEEP), "uvicorn", INT),
    "hypercorn-lifespan": (ASGI("complete", AIO_KEEP), "hypercorn", INT),
    "daphne-import": (
        f"{KEEP}; from twisted.internet import reactor; reactor.callLater(0, ready)" + ASGI("complete", "pass"),
        "daphne",
        TERM,
    ),
    "granian-import": (KEEP + ASGI("complete", "ready()"), "granian", INT),
}
CRASHES = {  # An agent announces at most eight.
    "main-returns-1": (f"def main(): {SERVE}; {KEEP}; return 1 if name else 0\nsys.exit(main())", None, None),
    "exit-1-after-ctrl-c": (f"{SERVE}\ntry: {SLEEP}\nexcept KeyboardInterrupt: sys.exit(1)", None, INT),
    "exit-1-after-loop": (f"async def main(): {AIO_KEEP}; return 1\nsys.exit(asyncio.run(main()))", None, None),
    "exit-1-after-exec": (f"exec('{SERVE}'); sys.exit(1)", None, None),
    "worker-raises": (f"def work(): {SERVE} / 0\n{IN_WORKER}", None, None),
    "aiohttp-exit-1": (AIOHTTP + ON_STARTUP + RUN_APP(FAIL_SOON), None, None),
    "uvicorn-fails-import": (SERVE + ASGI("failed", "pass"), "uvicorn", None),
    "uvicorn-fails-lifespan": (ASGI("failed", AIO_KEEP), "uvicorn", None),
}


def setUpModule():
    global LAB
    LAB = Lab(MEMBERD)


class Exits(unittest.TestCase):
    def end(self, name, text, server, number):
        module = name.replace("-", "_")
        (LAB.root / f"{module}.py").write_text(HEAD + text)
        program = Program(LAB, command(server, f"{module}:app") if server else [f"{module}.py"], SERVICE=name)
        self.addCleanup(program.kill)
        if number:
            LAB.until(lambda: re.search("is ready|unning on", program.log.read_text()))
            time.sleep(0.2)
            program.signal_all(number)
        program.process.wait(LIMIT_S)
        if name in ORDERLY:
            self.assertIn(program.process.returncode, (0, -number if number else 0), program.log.read_text())

    def test_an_exit_is_a_crash_unless_it_is_known_to_be_orderly(self):
        def crashed():
            status = subprocess.run(
                [MEMBERCTL, "--runtime-dir", LAB.root / "ash", "--format", "json"], capture_output=True, check=False
            )
            return {fault.get("service") for fault in json.loads(status.stdout)["faults"]} & {*ORDERLY, *CRASHES}

        for programs, expected in (ORDERLY, set()), (CRASHES, set(CRASHES)):
            for name, how in programs.items():
                self.end(name, *how)
            time.sleep(2.5)  # The agent announces a crash within a second.
            poll(lambda: crashed() >= expected, LIMIT_S)
            self.assertEqual(crashed(), expected)


class Starts(unittest.TestCase):
    """These run the programs of SHARDING.md, with the test's agent."""

    def write(self, word, more=""):
        page = (SOURCES / "docs/SHARDING.md").read_text()
        text = next(block for block in re.findall(r"(?s)```python\n(.*?)```", page) if word in block)
        (LAB.root / "chat.py").write_text(re.sub(r"join\(.*\)", "connect()", text) + more)

    def expect_to_serve(self, *arguments):
        def say(room):
            request = urllib.request.Request(
                f"http://127.0.0.1:{program.port}/rooms/{room}", b'{"text": "a"}', {"content-type": "application/json"}
            )
            try:
                with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
                    request, timeout=LIMIT_S
                ) as response:
                    return response.status
            except urllib.error.HTTPError as error:
                return error.code
            except OSError:
                return None

        program = Program(LAB, arguments)
        try:
            LAB.until(lambda: say("first") == 200 or re.search(r"(?s)Traceback.*\n\S+: ", program.log.read_text()))
            self.assertEqual([say(room) for room in range(10)], [200] * 10, program.log.read_text())
            self.assertEqual(len(LAB.cluster.service("chat").instances()), 1)
            self.assertNotIn("shares port", program.log.read_text())
            return program.log.read_text()
        finally:
            program.kill()
            LAB.until(lambda: not LAB.cluster.service("chat").instances())

    def test_a_program_that_is_imported_twice_has_one_instance(self):
        self.write("add_middleware")
        self.expect_to_serve("-m", "fastapi", "dev", "chat.py", "--port", "{port}")
        port = "port=int(os.environ['PORT'])"
        for start in (
            f"import uvicorn; uvicorn.run('chat:app', {port})",
            f"import uvicorn; uvicorn.run('chat:app', {port}, reload=True)",
            f"import granian; granian.Granian('chat:app', {port}, interface='asgi').serve()",
        ):
            with self.subTest(start):
                self.write("add_middleware", f"if __name__ == '__main__': {start}")
                self.expect_to_serve("chat.py")

    def test_forward_warns_under_the_master_of_hypercorn(self):
        self.write("add_middleware")
        for workers in "0", "1":
            log = self.expect_to_serve(*command("hypercorn", "chat:app")[:-1], workers)
            self.assertEqual("run it with --workers 0" in log, workers == "1", log)

    def test_each_test_may_have_its_own_test_client(self):
        self.write(
            "memberd.aio",
            "from fastapi.testclient import TestClient\nfor _ in range(2):\n"
            "    with TestClient(app) as client: client.post('/rooms/a', json={'text': 'a'}).raise_for_status()",
        )
        program = Program(LAB, ["chat.py"])
        self.addCleanup(program.kill)
        self.assertEqual(program.process.wait(LIMIT_S), 0, program.log.read_text())


unittest.main(argv=[sys.argv[0], *sys.argv[3:]])
