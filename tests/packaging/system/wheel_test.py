"""The wheel, in a virtual environment, for a user without rights: the manual's examples, forking servers, and process 1
of a container.

    wheel_test.py PROGRAMS [TEST...]         takes the wheel's dependencies and the servers from Debian's packages
    wheel_test.py PROGRAMS --debians FOLDER  makes a clean Debian 12 and 13 in the folder, and takes the
                                             dependencies from PyPI

Needs root.
"""

import contextlib
import http.client
import os
import pathlib
import re
import signal
import sys
import tempfile
import unittest

from tests.support import SOURCES
from tests.support.commands import expect, must
from tests.support.joined import LIMIT_S, JoinCase
from tests.support.packages import APART, inside, make_debian

PROGRAMS = pathlib.Path(sys.argv[1]).resolve()
NOBODY = 65534
AS_NOBODY = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]
OFFLINE = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"]
# Follows the chat program of SHARDING.md, of which only the lines without the web framework run here.
CHECK = """
import os, re, subprocess, sys
with rooms.hold("lobby") as room: room.value.append("hello")
assert rooms.read("lobby") == ["hello"]
agent = os.readlink("/proc/%d/exe" % int(open(f"{cluster.runtime_dir}/lock").read()))
assert agent.startswith(sys.prefix), agent
loaded = subprocess.check_output(agent, env={"LD_TRACE_LOADED_OBJECTS": "1"}, text=True)
print(*(name for name, path in re.findall(r"(\\S+)[.]so\\S* => (.*)", loaded) if not path.startswith(sys.prefix)))
"""
APPLICATION = """
import os, memberd, memberd.aio
options = dict(cluster="game", seeds=[os.environ["SEED"]], name="ash", listen=os.environ["LISTEN"])
cluster = memberd.join(**options) if os.environ.get("AT_IMPORT") else None

def wsgi(request, respond):
    respond("200 OK", [])
    return [" ".join(sorted(cluster.members())).encode()]

async def asgi(scope, receive, send):
    global cluster
    if scope["type"] == "lifespan":
        await receive()
        async with memberd.aio.join(**options) as cluster:
            await cluster.serve("web", 0)
            await send({"type": "lifespan.startup.complete"})
            await receive()
        return await send({"type": "lifespan.shutdown.complete"})
    await send({"type": "http.response.start", "status": 200, "headers": []})
    await send({"type": "http.response.body", "body": " ".join(sorted(cluster.members())).encode()})
"""


def example(page, word):
    return next(
        block for block in re.findall(r"```python\n(.*?)```", (SOURCES / page).read_text(), re.S) if word in block
    )


def chat_program():
    lines = [
        line for line in example("docs/SHARDING.md", "join(").splitlines() if line.startswith(("cluster =", "rooms ="))
    ]
    return "\n".join(["import os, memberd; os.environ['PORT'] = '8001'", *lines, CHECK])


def check_chat(said):
    """Only what manylinux promises may come from the system."""
    promised = {
        "ld-linux-x86-64",
        "ld-linux-aarch64",
        "libc",
        "libdl",
        "libm",
        "libgcc_s",
        "libpthread",
        "libresolv",
        "libstdc++",
    }
    loaded = set(said.splitlines()[-1].split())
    expect("libc" in loaded and loaded <= promised, f"the agent loads only the wheel's libraries: {said}")


def check_debians(folder):
    (SHARED / "chat.py").write_text(chat_program())
    for release in "bookworm", "trixie":
        root = folder / release
        make_debian(root, release, ["python3-venv", "iproute2"])
        expect(not list(root.glob("usr/lib/*/libzmq*")), f"{release} has no libzmq")
        wheels = SHARED / release
        version = must(*inside(root, ["python3", "-V"])).split()[1]
        must(
            PYTHON,
            PIP / "pip",
            "download",
            "--only-binary=:all:",
            "--python-version",
            version,
            "--dest",
            wheels,
            "msgpack",
            "xxhash",
        )
        script = f"""cd "$(mktemp -d)" && python3 -m venv env &&
                     env/bin/pip install --no-index --find-links {wheels} {WHEEL} &&
                     env/bin/python -m memberd keys keys && env/bin/python {SHARED}/chat.py"""
        check_chat(must(*inside(root, [*OFFLINE, *AS_NOBODY, "sh", "-c", script], [SHARED])))


class Wheel(JoinCase):
    def setUp(self):
        super().setUp()
        os.chown(self.root, NOBODY, NOBODY)

    def run_offline(self, *words):
        return must(*OFFLINE, *AS_NOBODY, "env", "PATH=", PYTHON, *words, cwd=self.root)

    def test_the_examples_of_the_manual_run_with_only_the_libraries_of_the_wheel(self):
        self.run_offline("-m", "memberd", "keys", "keys")
        check_chat(self.run_offline("-c", chat_program()))
        self.assertIn("mine\n", self.run_offline("-c", example("docs/MEMBER.md", "join(")))
        (self.root / "test_it.py").write_text(example("docs/LIBRARIES.md", "memberd_cluster"))
        self.run_offline("-m", "pytest", "test_it.py")

    def test_the_game_day_guides_test_runs_without_memberctl(self):
        (self.root / "test_it.py").write_text(example("docs/GAME_DAY.md", "memberd_cluster"))
        must(*APART, *OFFLINE, *AS_NOBODY, "env", f"PATH={PYTHON.parent}", PYTHON, "-m", "pytest", cwd=self.root)

    def test_each_bundled_library_has_its_licence(self):
        [notices] = SHARED.glob("env/lib/*/site-packages/memberd-*.dist-info/licenses/third-party")
        listed = {
            name: line.split()[0]
            for line in (notices / "README").read_text().splitlines()
            for name in line.replace(",", "").split()[3:]
        }
        libraries = [path.name for path in SHARED.glob("env/lib/*/site-packages/memberd.libs/*")]
        self.assertIn("libzmq.so.5", libraries)
        for library in libraries:
            self.assertTrue((notices / listed[library] / "copyright").read_text())
        self.assertTrue((notices / "common-licenses/LGPL-2.1").exists())

    def container(self, *words, **variables):
        """Python is process 1, and can write only to /dev/shm. Returns unshare's process, and Python's id outside."""
        (self.root / "app.py").write_text(APPLICATION)
        read_only = """mount --bind /tmp /tmp && mount -o remount,bind,ro /tmp && mount -o remount,bind,ro / &&
                       mount -t tmpfs tmpfs /dev/shm && cd "$PWD" && exec "$@" """
        process = self.start(
            *APART,
            "sh",
            "-c",
            read_only,
            "sh",
            *AS_NOBODY,
            "--pdeathsig=keep",
            "env",
            "-i",
            f"SEED={self.seed_address}",
            f"LISTEN={self.listen}",
            *(f"{name}={value}" for name, value in variables.items()),
            PYTHON,
            *words,
        )
        return process, int(self.until(pathlib.Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text))

    def test_process_1_with_a_read_only_root_leaves_at_sigterm(self):
        seed = self.seed()
        process, first = self.container(
            "-c",
            "import app, os, time; print(os.getpid(), app.cluster.runtime_dir, flush=True); time.sleep(600)",
            AT_IMPORT=1,
        )
        self.assertRegex(process.stdout.readline(), "^1 /dev/shm/")
        os.kill(first, signal.SIGTERM)
        self.assertEqual(process.wait(LIMIT_S), 143)
        self.until(lambda: self.state(seed) == "left")

    def test_the_workers_of_a_server_are_one_member_that_leaves_with_the_server(self):
        seed = self.seed()
        web = seed.service("web")
        gunicorn = "gunicorn app:wsgi --workers 2 --worker-tmp-dir /dev/shm --config hooks.py --bind 127.0.0.1:{}"
        (self.root / "hooks.py").write_text(
            "def post_worker_init(worker):\n    import app\n    app.cluster.serve('web', 0)\n"
        )
        for command in (
            gunicorn,
            f"{gunicorn} --preload",
            f"{gunicorn} --worker-class gevent",
            "uvicorn app:asgi --workers 2 --port {}",
        ):
            with self.subTest(command):
                port = self.ports.pop()
                process, first = self.container(
                    "-m", *command.format(port).split(), "--log-level=error", AT_IMPORT="1" * ("wsgi" in command)
                )
                self.until(lambda: [one.member for one in web.instances()] == ["ash", "ash"])
                self.assertEqual(self.until(lambda: get(port)), b"ash seed")
                os.kill(first, signal.SIGTERM)
                self.assertEqual(process.wait(LIMIT_S), 0)
                self.until(lambda: self.state(seed) == "left" and not web.instances())


def get(port):
    with (
        contextlib.suppress(ConnectionError),
        contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=LIMIT_S)) as connection,
    ):
        connection.request("GET", "/")
        return connection.getresponse().read()


os.umask(0o022)
os.environ["PATH"] = f"{PROGRAMS}:{os.environ['PATH']}"  # for the test's own member
with tempfile.TemporaryDirectory(prefix="memberd-wheel-", dir="/tmp") as temporary:
    SHARED = pathlib.Path(temporary)
    SHARED.chmod(0o755)
    PYTHON = SHARED / "env/bin/python"
    WHEEL = must(SOURCES / "cli/packaging/wheel", PROGRAMS, SHARED).strip()
    must("/usr/bin/python3", "-m", "venv", "--system-site-packages", "--without-pip", SHARED / "env")
    [PIP] = pathlib.Path("/usr/share/python-wheels").glob("pip-*.whl")  # as venv would install it, which takes seconds
    must(PYTHON, PIP / "pip", "install", "--no-index", "--ignore-installed", "--no-deps", WHEEL)
    if "--debians" in sys.argv:
        check_debians(pathlib.Path(sys.argv[3]).resolve())
    else:
        unittest.main(argv=[sys.argv[0], *sys.argv[2:]])
