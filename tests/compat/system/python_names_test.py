"""The public names of the last release's Python library, and its pickles, work with today's."""

import importlib
import inspect
import json
import os
import pickle
import re
import subprocess
import sys
import tempfile
import typing
import unittest

from tests.support import LIBRARY, SOURCES
from tests.support.releases import RELEASES, extract

import memberd
import memberd.aio
import memberd.asgi
import memberd.prometheus

PUBLIC_MODULES = "memberd", "memberd.aio", "memberd.asgi", "memberd.prometheus"
VALUES = """
import memberd
web = memberd.Service.fixed("web", {"ash": {"services": [{"port": 80, "tags": {"a": "b"}}]}})
instance = web.owner("key")
elsewhere = memberd.Elsewhere("ash has it")
elsewhere.owner = instance
values = [
    instance, elsewhere, memberd.InstanceChange(None, instance), memberd.Move(1, 2, None, instance, True, (instance,)),
    memberd.Problem("alone", "It is alone."), memberd.Entry("key", [1]),
    memberd.Keys([], [(instance, memberd.Keys([]))]),
    *(kind("text") for kind in (memberd.Error, memberd.Stale, memberd.NotSaved, memberd.UnknownOutcome)),
]
"""
# Prints pickles of each public class or function, and of VALUES.
SURVEY = f"""{VALUES}
import json, pickle, memberd.aio, memberd.asgi, memberd.prometheus
public = {{f"memberd:{{name}}": getattr(memberd, name) for name in memberd.__all__}}
public |= {{"memberd:Ring": type(web.ring()), "memberd:News": type(web.changes())}}
public |= {{"memberd.asgi:Forward": memberd.asgi.Forward, "memberd.prometheus:Collector": memberd.prometheus.Collector}}
public |= {{f"memberd.aio:{{name}}": getattr(memberd.aio, name) for name in "Cluster Held Keeping Lease Shard".split()}}
classes = {{path: pickle.dumps(value).hex() for path, value in public.items() if path != "memberd:View"}}
print(json.dumps({{"classes": classes, "values": pickle.dumps(values).hex()}}))
"""


def run(program, library):
    environment = {**os.environ, "PYTHONPATH": str(library)}
    return subprocess.run([sys.executable, "-c", program], env=environment, stdout=subprocess.PIPE, check=True).stdout


def find(path):
    module, name = path.split(":")
    return getattr(importlib.import_module(module), name)


def shown(value):
    """What a program reads from a value."""
    if isinstance(value, memberd.Keys):
        return [(vars(instance), keys.contains("key")) for instance, keys in value.sources()]
    if isinstance(value, memberd.Entry):
        return value.key, value.value
    return type(value), str(value), {name: repr(field) for name, field in vars(value).items()}


class Names(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        with tempfile.TemporaryDirectory() as folder:
            extract(list(RELEASES)[-1], folder, "membership/python")
            cls.survey = json.loads(run(SURVEY, f"{folder}/membership/python"))

    def test_the_import_loads_no_asyncio(self):
        self.assertEqual(run("import memberd, sys; print('asyncio' in sys.modules)", LIBRARY), b"False\n")

    def test_pickles_of_the_release_load(self):
        today = {}
        exec(VALUES, today)
        for path, data in self.survey["classes"].items():
            self.assertIs(pickle.loads(bytes.fromhex(data)), find(path))
        loaded = pickle.loads(bytes.fromhex(self.survey["values"]))
        self.assertEqual(list(map(shown, loaded)), list(map(shown, today["values"])))

    def test_public_classes_name_a_module_that_the_reference_lists(self):
        page = (SOURCES / "docs/reference/PYTHON.md").read_text()
        self.assertLessEqual(set(PUBLIC_MODULES), set(re.findall(r"(?m)^\| `([\w.]+)` \|", page)))
        for name in memberd.__all__:
            self.assertRegex(page, rf"`{name}(\(\))?`")
        paths = {f"memberd:{name}" for name in memberd.__all__ if name != "View"} | self.survey["classes"].keys()
        for path in paths:
            if inspect.isclass(find(path)):
                with self.subTest(path):
                    self.assertEqual(f"{find(path).__module__}:{find(path).__qualname__}", path)
                    typing.get_type_hints(find(path))  # pydantic resolves a field's types in that module.


if __name__ == "__main__":
    unittest.main()
