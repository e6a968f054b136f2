"""Imports and pickles of programs that were written for a released Python library work with today's.

Takes each release from the git history. If a test fails after a move, add the old module to `FORMER_MODULES` in
membership/python/memberd/base/module_names.py.
"""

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

SINCE_0_6_0 = list(RELEASES)[list(RELEASES).index("0.6.0") :]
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
# Prints where the release has each public class or function, and pickles of them and of VALUES.
SURVEY = f"""{VALUES}
import importlib, json, pickle, pkgutil, memberd.aio, memberd.asgi, memberd.prometheus
public = {{f"memberd:{{name}}": getattr(memberd, name) for name in memberd.__all__}}
public |= {{"memberd:Ring": type(web.ring()), "memberd:News": type(web.changes())}}
public |= {{"memberd.asgi:Forward": memberd.asgi.Forward, "memberd.prometheus:Collector": memberd.prometheus.Collector}}
public |= {{f"memberd.aio:{{name}}": getattr(memberd.aio, name) for name in "Cluster Held Keeping Lease Shard".split()}}
places = [
    (found.name, name, path)
    for found in pkgutil.walk_packages(memberd.__path__, "memberd.") if found.name != "memberd.__main__"
    for name, value in vars(importlib.import_module(found.name)).items()
    for path, known in public.items() if value is known
]
classes = {{path: pickle.dumps(value).hex() for path, value in public.items() if path != "memberd:View"}}
print(json.dumps({{"places": places, "classes": classes, "values": pickle.dumps(values).hex()}}))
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


def setUpModule():
    global SURVEYS
    SURVEYS = {}
    for release in SINCE_0_6_0:
        with tempfile.TemporaryDirectory() as folder:
            extract(release, folder, "membership/python")
            SURVEYS[release] = json.loads(run(SURVEY, f"{folder}/membership/python"))


class Names(unittest.TestCase):
    def test_public_names_are_in_the_modules_of_each_release(self):
        self.assertIn(["memberd.lease", "Lease", "memberd:Lease"], SURVEYS["0.6.0"]["places"])
        self.assertIn(["memberd.local_api.lease", "Lease", "memberd:Lease"], SURVEYS["0.7.0"]["places"])
        for release, survey in SURVEYS.items():
            for module, name, path in survey["places"]:
                with self.subTest(f"{release}: from {module} import {name}"):
                    self.assertIs(find(f"{module}:{name}"), find(path))

    def test_each_form_of_import_works_as_the_first_and_loads_no_asyncio(self):
        for program in (
            "from memberd.lease import Lease",
            "from memberd.shard import Entry, Stale",
            "from memberd.keeping import *; Elsewhere",
            "from memberd import entries; entries.Stale",
            "import memberd.service as service; service.Service",
            "import memberd; memberd.registrar.Error",
        ):
            with self.subTest(program):
                self.assertEqual(run(f"{program}; import sys; print('asyncio' in sys.modules)", LIBRARY), b"False\n")

    def test_pickles_of_each_release_load(self):
        today = {}
        exec(VALUES, today)
        for release, survey in SURVEYS.items():
            with self.subTest(release):
                for path, data in survey["classes"].items():
                    self.assertIs(pickle.loads(bytes.fromhex(data)), find(path))
                loaded = pickle.loads(bytes.fromhex(survey["values"]))
                self.assertEqual(list(map(shown, loaded)), list(map(shown, today["values"])))

    def test_public_classes_name_a_module_that_the_reference_lists(self):
        page = (SOURCES / "docs/reference/PYTHON.md").read_text()
        self.assertLessEqual(set(PUBLIC_MODULES), set(re.findall(r"(?m)^\| `([\w.]+)` \|", page)))
        for name in memberd.__all__:
            self.assertRegex(page, rf"`{name}(\(\))?`")
        paths = {f"memberd:{name}" for name in memberd.__all__ if name != "View"} | SURVEYS["0.7.0"]["classes"].keys()
        for path in paths:
            if inspect.isclass(find(path)):
                with self.subTest(path):
                    self.assertEqual(f"{find(path).__module__}:{find(path).__qualname__}", path)
                    typing.get_type_hints(find(path))  # pydantic resolves a field's types in that module.


if __name__ == "__main__":
    unittest.main()
