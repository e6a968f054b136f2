"""The worker of a server owns the keys, also if multiprocessing has imported the application. Its pool owns none.

server_workers_test.py MEMBERD [TEST]...
"""

import concurrent.futures
import os
import signal
import subprocess
import sys
import unittest
import urllib.request

from tests.support import LIBRARY
from tests.support.ports import free_ports
from tests.support.shards import ROOT, setUpModule, until  # noqa: F401

APP = """
import concurrent.futures, memberd, multiprocessing, os
port, cluster = int(os.environ["PORT"]), memberd.connect()
me = cluster.serve(f"web{port}", port)

def own_port():
    return me.port

async def app(scope, receive, send):
    if scope["type"] == "http":
        ports = [me.port]
        for method in "spawn", "forkserver":
            with concurrent.futures.ProcessPoolExecutor(1, multiprocessing.get_context(method)) as pool:
                ports.append(pool.submit(own_port).result())
        await send({"type": "http.response.start", "status": 200, "headers": []})
        await send({"type": "http.response.body", "body": repr([me.options["weight"], me.state, *ports]).encode()})
"""
# The worker's preparation imports this script, and with it the application.
SCRIPT = "from web import app, port\nif __name__ == '__main__':\n    "
COMMANDS = {
    "uvicorn": "-m uvicorn web:app --port {port} --reload",
    "gunicorn": "-m gunicorn web:app --bind 127.0.0.1:{port} --worker-class asgi",
    "granian": "-m granian web:app --port {port} --interface asginl",
    "uvicorn from a script": "with_uvicorn.py",
    "granian from a script": "with_granian.py",
}
FILES = {
    "web.py": APP,
    "with_uvicorn.py": SCRIPT + "import uvicorn; uvicorn.run('web:app', port=port, reload=True)",
    "with_granian.py": SCRIPT + "import granian; granian.Granian('web:app', port=port, interface='asginl').serve()",
}


def answer_of(command, port):
    def get():
        try:
            with opener.open(f"http://127.0.0.1:{port}/", timeout=60) as response:
                return response.read().decode()
        except urllib.error.HTTPError as error:
            return str(error)
        except OSError:
            return None

    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    variables = {"PORT": str(port), "MEMBERD_RUNTIME_DIR": f"{ROOT}/ash", "PYTHONPATH": str(LIBRARY)}
    arguments = [sys.executable, *command.format(port=port).split()]
    with subprocess.Popen(arguments, cwd=f"{ROOT}/app", env=os.environ | variables, start_new_session=True) as server:
        try:
            return until(get)
        finally:
            os.killpg(server.pid, signal.SIGKILL)


class Workers(unittest.TestCase):
    def test_a_worker_of_a_server_serves_and_its_pool_does_not(self):
        os.mkdir(f"{ROOT}/app")
        for name, text in FILES.items():
            with open(f"{ROOT}/app/{name}", "w") as file:
                file.write(text)
        ports = free_ports(len(COMMANDS))
        with concurrent.futures.ThreadPoolExecutor(2) as threads:
            for name, port, answer in zip(COMMANDS, ports, threads.map(answer_of, COMMANDS.values(), ports)):
                with self.subTest(name):
                    self.assertEqual(answer, repr([1.0, "ready", port, 0, 0]))


if __name__ == "__main__":
    unittest.main()
