"""A module that multiprocessing imports again gets no keys, no port and no member. A worker that serves still does.

pools_test.py MEMBERD MEMBERCTL [TEST]...
"""

import concurrent.futures
import itertools
import json
import os
import pathlib
import signal
import subprocess
import sys
import unittest

from tests.support import LIBRARY
from tests.support.agents import free_ports
from tests.support.shards import MEMBERD, ROOT, memberd, setUpModule, until  # noqa: F401

MEMBERCTL = os.path.abspath(sys.argv.pop(1))
METHODS = "fork", "spawn", "forkserver"
NUMBERS = itertools.count()

TOP = """
import asyncio, concurrent.futures, json, memberd, memberd.aio, multiprocessing, os, sys
method, service, port = os.environ["METHOD"], os.environ["SERVICE"], int(os.environ["PORT"])
context = multiprocessing.get_context(method)
"""
INSTANCES = """
cluster = memberd.connect()
mine = [cluster.serve(service + "serve", port), cluster.keep(service + "keep", port)]
mine.append(cluster.shard(service + "shard", port, database=f"sqlite:///{service}.db"))

def work():
    return [one.port for one in mine]

def main():
    with concurrent.futures.ProcessPoolExecutor(2, context) as pool:
        ports = pool.submit(work).result()
        owners = [sum(one.weight > 0 for one in cluster.service(own.service).instances()) for own in mine]
        wishes = pool.submit(weights).result()
    print(json.dumps({"ports": ports, "owners": owners, "weights": wishes}))

def weights():
    return [one.options["weight"] or getattr(one, "_weight", None) or 0 for one in mine]
"""
ASYNCIO = """
loop = asyncio.new_event_loop()
cluster = loop.run_until_complete(memberd.aio.connect().__aenter__())
mine = [loop.run_until_complete(cluster.shard(service, port, database=f"sqlite:///{service}.db"))]
mine.append(loop.run_until_complete(cluster.serve(service + "serve", port)))

def work():
    return [one.port for one in mine]

def main():
    with concurrent.futures.ProcessPoolExecutor(1, context) as pool:
        print(json.dumps(pool.submit(work).result()))
"""
OWN_FUNCTIONS = """
def serve(results=None):
    global me
    me = memberd.connect().serve(service, port)
    return results.put(state()) if results else state()

def state():
    return [me.port, me.options["weight"], me.state]

def main():
    results = context.SimpleQueue()
    process = context.Process(target=serve, args=[results])
    process.start()
    found = [results.get()]
    process.join()
    with context.Pool(1) as pool:
        found.append(pool.apply(serve))
    with concurrent.futures.ProcessPoolExecutor(1, context, serve) as pool:
        found.append(pool.submit(state).result())
    print(json.dumps(found))
"""
JOIN = """
cluster = memberd.join(service, listen=f"127.0.0.1:{os.environ['LISTEN']}", tags={"process": str(os.getpid())})
me = cluster.keep("work", 0)

def work():
    return cluster.local_member().name

def main():
    with concurrent.futures.ProcessPoolExecutor(1, context) as pool:
        is_same_member = pool.submit(work).result() == work()
        print(json.dumps([is_same_member, cluster.local_member().tags == {"process": str(os.getpid())}]))
"""
RUN = "\nif __name__ == '__main__':\n    main()\n"
TERMINATED_POOL = """
me = memberd.connect().serve(service, 0)

def main():
    with context.Pool(2) as pool:
        pool.apply(os.getpid)
        me.stop()
    print("null")
"""
FINISHED_PROCESS = """
cluster = memberd.connect()
imported = cluster.serve("top-serve", 0), cluster.keep("top-keep", 0)

def work():
    global mine
    mine = cluster.serve(service + "-serve", 0), cluster.keep(service + "-keep", 0)

def main():
    process = context.Process(target=work)
    process.start()
    process.join()
    print(process.exitcode)
"""


def run(program, method, is_script=True, **variables):
    """Returns what the program's main() has printed. The pool finds any other module than a script by unpickling."""
    service = f"pool{next(NUMBERS)}"
    path = pathlib.Path(ROOT, f"{service}.py")
    path.write_text(TOP + program + RUN)
    environment = {"METHOD": method, "SERVICE": service, "PORT": "7000", "MEMBERD_RUNTIME_DIR": f"{ROOT}/ash"}
    environment |= {"PYTHONPATH": str(LIBRARY), "PATH": f"{os.path.dirname(MEMBERD)}:{os.environ['PATH']}"}
    command = [sys.executable, *([path] if is_script else ["-c", f"import {service}; {service}.main()"])]
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
    with subprocess.Popen(
        command, cwd=ROOT, env=os.environ | environment | variables, start_new_session=True, **pipes
    ) as process:
        try:
            output, errors = process.communicate(timeout=90)
        except subprocess.TimeoutExpired:
            os.killpg(process.pid, signal.SIGKILL)
            raise
    assert process.returncode == 0 and "Traceback" not in errors, f"{method}: {errors}"
    return json.loads(output)


class Pools(unittest.TestCase):
    def each(self, function, cases):
        with concurrent.futures.ThreadPoolExecutor(3) as threads:
            return dict(zip(cases, threads.map(function, cases)))

    def test_the_instances_of_a_module_that_a_pool_imports_get_no_keys_and_no_port(self):
        cases = list(itertools.product(METHODS, (True, False)))
        for (method, is_script), found in self.each(lambda case: run(INSTANCES, *case), cases).items():
            with self.subTest(method=method, is_script=is_script):
                self.assertEqual(found["owners"], [1, 1, 1])
                if method != "fork":  # A forked child has its parent's objects.
                    self.assertEqual((found["ports"], found["weights"]), ([0, 0, 0], [0, 0, 0]))

    def test_nor_do_those_of_asyncio(self):
        self.assertEqual(run(ASYNCIO, "spawn"), [0, 0])

    def test_a_process_a_task_and_an_initializer_serve_if_their_own_function_says_so(self):
        found = self.each(lambda method: run(OWN_FUNCTIONS, method), METHODS)
        self.assertEqual(found, dict.fromkeys(METHODS, [[7000, 1, "ready"]] * 3))

    def test_join_adds_no_member_and_changes_no_tag(self):
        cases = [*zip(METHODS, map(str, free_ports(3))), *zip(METHODS, "000")]
        found = self.each(lambda case: run(JOIN, case[0], LISTEN=case[1]), cases)
        self.assertEqual(found, dict.fromkeys(cases, [True, True]))

    def test_the_end_of_a_pool_is_no_crash_of_the_service(self):
        self.each(lambda method: run(TERMINATED_POOL, method, SERVICE=f"ended-{method}"), METHODS)
        self.check_that_none_has_crashed([f"ended-{method}" for method in METHODS])

    def test_nor_is_the_return_of_a_function_that_serves_beside_an_imported_instance(self):
        codes = self.each(lambda method: run(FINISHED_PROCESS, method, SERVICE=f"done-{method}"), METHODS)
        self.assertEqual(codes, dict.fromkeys(METHODS, 0))
        self.check_that_none_has_crashed([f"done-{method}-{call}" for method in METHODS for call in ("serve", "keep")])

    def check_that_none_has_crashed(self, services):
        with memberd.connect(f"{ROOT}/ash") as cluster:
            until(lambda: not any(cluster.service(name).instances() for name in services))
        command = [MEMBERCTL, "--runtime-dir", f"{ROOT}/ash"]
        status = subprocess.run(command, capture_output=True, text=True, check=False).stdout
        self.assertEqual([name for name in services if name in status], [], status)


if __name__ == "__main__":
    unittest.main()
