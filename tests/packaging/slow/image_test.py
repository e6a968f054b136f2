"""Five containers of the image are a cluster, as cli/packaging/image/compose.yaml starts them. The image of the chat
example makes encryption keys, and serves a room as a member. The manifests for Kubernetes follow their schema.

    image_test.py BUILD_DIR

Docker can't run everywhere, so podman takes its place. The images stand on a Debian 13 from mmdebstrap, and have the
packages of this build.
"""

import os
import pathlib
import shutil
import sys
import tempfile
import urllib.request

from tests.support import SOURCES
from tests.support.commands import expect, must, run
from tests.support.machines import enter_own_world, is_in_own_world, until
from tests.support.packages import clean_debian, pack

BUILD = pathlib.Path(sys.argv[1]).resolve()
IMAGE = SOURCES / "cli/packaging/image"
SKIPPED = 77
STORAGE = """[storage]
driver = "overlay"
graphroot = "{0}/images"
runroot = "{0}/run"
"""
CONTAINERS = """[containers]
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
pids_limit = 0
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
[network]
network_backend = "cni"
network_config_dir = "{0}/networks"
"""


def build_images(folder):
    (folder / "built/packages").mkdir(parents=True)
    packages = pack(BUILD, folder / "built/packages")
    must(SOURCES / "cli/packaging/wheel", BUILD / "bin", folder / "built/packages")
    root = clean_debian(BUILD, "trixie", packages)
    must("sh", "-c", f"tar -C {root} --exclude=./var/cache/apt/archives -c . | podman import - debian")
    # The folder takes the place of the stage that builds the packages.
    for tag, name in ("memberd", "Dockerfile"), ("chat", "Dockerfile.chat"):
        must(
            "podman",
            "build",
            "--network=host",
            "--build-arg=BASE=debian",
            f"--build-context=build={folder}/built",
            f"--tag={tag}",
            "--file",
            IMAGE / name,
            "--ignorefile",
            IMAGE / f"{name}.dockerignore",
            SOURCES,
        )


def ask(*words):
    return run("podman", "exec", "memberd_ash_1", "memberctl", *words)[1]


def expect_soon(sentence):
    until(
        lambda: sentence in ask("members"), lambda: f"{sentence}\n{ask('members')}{run('podman', 'ps', '--all')[1]}", 60
    )


def try_compose():
    """In a network namespace of its own."""
    compose = ["podman-compose", "-p", "memberd", "-f", IMAGE / "compose.yaml"]
    must(*compose, "up", "--detach", "--no-build")
    try:
        expect_soon("All is well: 5 members")
        with urllib.request.urlopen("http://127.0.0.1:7780/v1/members", timeout=10) as answer:
            expect(b'"name":"fir"' in answer.read(), "the page is published")
        must("podman", "kill", "memberd_cedar_1")
        expect_soon("cedar died")
    finally:
        run(*compose, "down")


def try_chat(folder):
    """In a network namespace of its own. The container has the user and the read-only root of kubernetes-join.yaml."""

    def answer(path, data=None):
        request = urllib.request.Request(f"http://127.0.0.1:{path}", data, {"content-type": "application/json"})
        try:
            with urllib.request.urlopen(request, timeout=10) as response:
                return response.read()
        except OSError:
            return None

    folder.mkdir()
    os.chown(folder, 65532, 65532)
    container = "podman", "run", "--network=host", "--read-only", f"--volume={folder}:/data"
    must(*container, "--rm", "--workdir=/data", "chat", "python3", "-m", "memberd", "keys", "chat-keys")
    must(
        *container,
        "--detach",
        "--name=chat",
        f"--volume={folder}/chat-keys:/keys:ro",
        "--env=SEED=127.0.0.1:7748",
        "--env=HTTP=127.0.0.1:7780",
        "chat",
    )
    try:
        until(
            lambda: answer("8000/rooms/lobby") is not None,
            lambda: f"the chat example serves\n{run('podman', 'logs', 'chat')[1]}",
            120,
        )
        answer("8000/rooms/lobby", b'{"text": "hello"}')
        expect(answer("8000/rooms/lobby") == b'["hello"]', "the room has the message")
        expect(answer("7780/readyz"), "the member is ready")
    finally:
        run("podman", "rm", "--force", "chat")


def check_manifests(folder):
    must("python3", "-m", "venv", folder / "venv")
    must(folder / "venv/bin/pip", "install", "--quiet", "kubernetes-validate")
    print(must(folder / "venv/bin/kubernetes-validate", "--strict", *IMAGE.glob("kubernetes*.yaml")), end="")


def main():
    if is_in_own_world():
        try_compose()
        try_chat(pathlib.Path(sys.argv[2]))
        return
    if os.geteuid() != 0 or not shutil.which("podman-compose") or not shutil.which("mmdebstrap"):
        print("Needs root, podman, podman-compose and mmdebstrap.")
        sys.exit(SKIPPED)
    with tempfile.TemporaryDirectory(prefix="image-test-", dir=BUILD) as name:
        folder = pathlib.Path(name)
        check_manifests(folder)
        (folder / "storage.conf").write_text(STORAGE.format(folder))
        (folder / "containers.conf").write_text(CONTAINERS.format(folder))
        os.environ.update(CONTAINERS_STORAGE_CONF=f"{folder}/storage.conf", CONTAINERS_CONF=f"{folder}/containers.conf")
        try:
            build_images(folder)
            enter_own_world(folder / "chat")
        finally:
            run("umount", "--lazy", folder / "images/overlay")


if __name__ == "__main__":
    main()
