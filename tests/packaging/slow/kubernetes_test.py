#!/usr/bin/env -S sh -c 'exec "${0%/*}/../../python" "$0" "$@"'
"""Applies the three manifests to a real Kubernetes, and changes their pods under load. No acknowledged write may be
lost.

    kubernetes_test.py PROGRAMS TOOLS [daemonset] [sidecar] [join]

PROGRAMS is the folder with memberd and memberctl, of any build. The test installs Kubernetes from conda-forge into the
folder TOOLS, with micromamba. It needs root and Debian's packages in cli/packaging/packages.sh; without them, it says
what is missing and exits with 77.

The images have the commands of the Dockerfiles, and files of this machine. image_test.py builds the Dockerfiles
themselves.
"""

import collections
import contextlib
import http.client
import itertools
import json
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import sys
import sysconfig
import threading
import time

from tests.packaging.slow.kubernetes_node import Node, enter_node, is_ready
from tests.support import SOURCES
from tests.support.commands import must, run

PROGRAMS, TOOLS = (pathlib.Path(path).resolve() for path in sys.argv[1:3])
IMAGE = "cli/packaging/image"
REGISTRY = "registry.example.com"  # as in the manual
ROOMS = [f"room-{number}" for number in range(8)]
PAUSE_S = 0.4  # between the writes to a room

# Prints the files and folders that the chat example imports, also on its first request.
LIST_MODULES = """
import sys, aiohttp, anyio._backends._asyncio, fastapi, msgpack, uvicorn.__main__, xxhash
import uvicorn.loops.auto, uvicorn.protocols.http.auto, uvicorn.protocols.websockets.auto
for name, module in list(sys.modules.items()):
    if "." not in name and "-packages" in (getattr(module, "__file__", "") or ""):
        print(getattr(module, "__path__", [module.__file__])[0])
"""
SERVE = (
    "import memberd, socket, time; server = socket.create_server(('', 7000)); "
    "me = memberd.connect().serve('web', 7000); time.sleep(999)"
)

Write = collections.namedtuple("Write", "text answered_at status")


def image_files(folder):
    """Both programs, Python with what the example needs, and their shared libraries."""
    shutil.copytree(SOURCES / "membership/python/memberd", folder / "memberd")
    must(sys.executable, "-m", "compileall", "-q", folder / "memberd")
    library = [
        path
        for path in pathlib.Path(sysconfig.get_path("stdlib")).iterdir()
        if path.exists() and not path.name.startswith("config-")
    ]
    files = {
        str(path): path
        for path in [*library, *must(sys.executable, "-c", LIST_MODULES).split(), "/etc/ssl/certs/ca-certificates.crt"]
    }
    programs = {
        "/usr/bin/python3": sys.executable,
        "/usr/bin/memberd": PROGRAMS / "memberd",
        "/usr/bin/memberctl": PROGRAMS / "memberctl",
    }
    binaries = [*programs.values(), *must("find", "-H", *files.values(), "-name", "*.so").split()]
    files.update({path: path for path in re.findall(r"(/\S+) \(0x", run("ldd", *binaries)[1])})
    return {
        **files,
        **programs,
        "/etc/ld.so.cache": "/etc/ld.so.cache",  # A library may be outside the loader's default folders.
        "/usr/lib/python3/dist-packages/memberd": folder / "memberd",
        "/app/chat.py": SOURCES / "membership/examples/chat.py",
    }


def image_config(dockerfile):
    lines = dict(re.findall(r"(?m)^(ENTRYPOINT|CMD|ENV) (.*)", (SOURCES / IMAGE / dockerfile).read_text()))
    return {
        "Entrypoint": json.loads(lines.get("ENTRYPOINT", "[]")),
        "Cmd": json.loads(lines.get("CMD", "[]")),
        "Env": lines.get("ENV", "PATH=/usr/bin").split(),
    }


def ask(address, port, path, posted=None):
    """The status and the body. The status is 0 without an answer."""
    with contextlib.closing(http.client.HTTPConnection(address, port, timeout=0.5)) as connection:
        try:
            connection.connect()
            connection.sock.settimeout(10)
            connection.request(
                "POST" if posted else "GET", path, posted and json.dumps(posted), {"content-type": "application/json"}
            )
            answer = connection.getresponse()
            return answer.status, answer.read().decode()
        except (OSError, http.client.HTTPException):
            return 0, ""


def document(pod, path):
    status, body = ask(pod["status"]["podIP"], 7780, path)
    return json.loads(body) if status == 200 else []


def instances(pod, service):
    return [
        one
        for each in document(pod, "/v1/services")
        if each["service"] == service
        for one in each["instances"]
        if not one["gone"]
    ]


def create(**resource):
    subprocess.run(
        ["kubectl", "create", "--filename", "-"],
        input=json.dumps({"apiVersion": "v1", **resource}),
        text=True,
        check=True,
    )


class Workload:
    """The pods with the label app=`name`."""

    def __init__(self, node, name):
        self.node, self.name = node, name

    def pods(self):
        return self.node.items(f"/api/v1/namespaces/default/pods?labelSelector=app={self.name}")

    def names(self):
        return {pod["metadata"]["name"] for pod in self.pods()}

    def await_pods(self, count, replaced=()):
        def are_ready():
            pods = self.pods()
            for pod in pods:
                containers = pod["status"].get("containerStatuses", []) + pod["status"].get("initContainerStatuses", [])
                assert not any(one["restartCount"] for one in containers), (
                    f"a container of {pod['metadata']['name']} has crashed"
                )
            return len(pods) == count and all(is_ready(pod) and pod["metadata"]["name"] not in replaced for pod in pods)

        self.node.until(are_ready, f"{self.name} has {count} ready pods")
        return self.pods()

    def expect_metrics(self, pod, member_count):
        port = int(pod["metadata"]["annotations"]["prometheus.io/port"])
        line = f'\nmemberd_members{{state="alive"}} {member_count}\n'
        self.node.until(lambda: line in ask(pod["status"]["podIP"], port, "/metrics")[1], f"the metrics have {line}")

    def apply(self, manifest):
        """As the manual says for the sidecar, and for the DaemonSet with metrics."""
        must("memberctl", "keys", "generate", f"{self.name}-keys")
        must("kubectl", "create", "secret", "generic", f"{self.name}-keys", "--from-file", f"{self.name}-keys")
        text = (SOURCES / IMAGE / "kustomization.yaml").read_text().replace("kubernetes-join.yaml", manifest)
        folder = shutil.copytree(SOURCES / IMAGE, pathlib.Path(f"{self.name}-manifests"))
        (folder / manifest).write_text(re.sub(r"# (.*) # for metrics", r"\1", (folder / manifest).read_text()))
        (folder / "kustomization.yaml").write_text(re.sub(r"newName: (\w+)", rf"newName: {REGISTRY}/\1:1", text))
        must("kubectl", "apply", "--kustomize", folder)


class Chat(Workload):
    """A Deployment of the chat example, and a client for each room. The clients use the ready endpoints of its Service,
    as kube-proxy would."""

    def __init__(self, node, name):
        super().__init__(node, name)
        self.endpoints, self.writes, self.has_ended, self.threads = (
            [],
            {room: [] for room in ROOMS},
            threading.Event(),
            [],
        )
        volume = pathlib.Path("/run/volumes", name)
        volume.mkdir(parents=True)
        volume.chmod(0o777)
        create(
            kind="PersistentVolume",
            metadata={"name": name},
            spec={
                "capacity": {"storage": "1Gi"},
                "accessModes": ["ReadWriteOnce"],
                "hostPath": {"path": str(volume)},
                "claimRef": {"namespace": "default", "name": f"{name}-database"},
            },
        )

    def follow_endpoints(self):
        path = (
            "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
            f"?labelSelector=kubernetes.io/service-name={self.name}"
        )
        while not self.has_ended.wait(0.5):
            self.endpoints = [
                one["addresses"][0]
                for part in self.node.items(path)
                for one in part["endpoints"] or []
                if one["conditions"]["ready"]
            ]

    def write(self, room):
        for number in itertools.count():
            endpoints, status = self.endpoints, 0
            if endpoints:
                status, _ = ask(endpoints[number % len(endpoints)], 8000, f"/rooms/{room}", {"text": str(number)})
                self.writes[room].append(Write(str(number), time.monotonic(), status))
            if self.has_ended.wait(PAUSE_S if status == 200 else 0.1):
                return

    def acknowledged(self, room):
        return [one for one in list(self.writes[room]) if one.status == 200]

    def await_shards(self, count, replaced=()):
        """Until the pods are one cluster, and each of them owns keys."""
        pods = self.await_pods(count, replaced)
        expected = {f"{pod['status']['podIP']}:8000" for pod in pods}
        for pod in pods:
            self.node.until(
                lambda: {one["address"] for one in instances(pod, "chat") if one["share"] > 0} == expected,
                lambda: f"{expected} share the keys, but a pod sees {instances(pod, 'chat')}",
            )
            self.expect_metrics(pod, count)
        return pods

    def start_load(self):
        self.threads = [threading.Thread(target=self.follow_endpoints, daemon=True)]
        self.threads += [threading.Thread(target=self.write, args=(room,), daemon=True) for room in ROOMS]
        for thread in self.threads:
            thread.start()
        self.await_writes()

    def await_writes(self):
        since = time.monotonic()
        self.node.until(
            lambda: all(any(one.answered_at > since for one in self.acknowledged(room)) for room in ROOMS),
            "each room takes a write",
        )

    def read(self, room):
        def answer():
            status, body = ask(self.endpoints[0], 8000, f"/rooms/{room}")
            return status == 200 and body

        return json.loads(self.node.until(answer, f"{room} can be read"))

    def check(self, what, since):
        """A wait is the time between two acknowledged writes to a room, less the client's pause."""
        self.await_writes()
        count, longest = 0, 0.0
        for room in ROOMS:
            acknowledged, texts = self.acknowledged(room), self.read(room)
            lost = [one.text for one in acknowledged if one.text not in texts]
            assert not lost, (
                f"after {what}, {room} has lost {len(lost)} of {len(acknowledged)} acknowledged writes: {lost[:5]}"
            )
            assert len(set(texts)) == len(texts), f"after {what}, {room} has a write twice"
            count += len(acknowledged)
            waits = [
                b.answered_at - a.answered_at - PAUSE_S
                for a, b in itertools.pairwise(acknowledged)
                if b.answered_at > since
            ]
            longest = max([longest, *waits])
        print(f"{self.name}, {what}: 0 of {count} acknowledged writes lost; the longest wait was {longest:.2f} s")

    def scale(self, *counts):
        since = time.monotonic()
        for count in counts:
            must("kubectl", "scale", "deployment", self.name, f"--replicas={count}")
            self.await_shards(count)
        self.check(f"scale to {' and '.join(map(str, counts))}", since)

    def restart(self):
        since, old = time.monotonic(), self.names()
        must("kubectl", "rollout", "restart", "deployment", self.name)
        pod = self.await_shards(len(old), old)[-1]
        self.check("rollout restart", since)
        dead = [member["name"] for member in document(pod, "/v1/members") if member["state"] == "dead"]
        assert not dead, f"pods that are deleted in good order have left, but these are dead: {dead}"

    def delete_by_force(self):
        since, names = time.monotonic(), sorted(self.names())
        must("kubectl", "delete", "pod", names[0], "--force", "--grace-period=0")
        self.await_shards(len(names), names[:1])
        self.check("delete pod --force", since)

    def end(self):
        self.has_ended.set()
        for thread in self.threads:
            thread.join()
        must("kubectl", "delete", "deployment", self.name, "--wait=false")


def demand_pod_security(level):
    """At the level `restricted`, the API server refuses pods with root, capabilities, hostNetwork or hostPath."""
    must("kubectl", "label", "--overwrite", "namespace", "default", f"pod-security.kubernetes.io/enforce={level}")


def try_daemonset(node):
    demand_pod_security("privileged")
    agents = Workload(node, "memberd")
    agents.apply("kubernetes.yaml")
    (agent,) = agents.await_pods(1)
    agents.expect_metrics(agent, 1)
    create(
        kind="Pod",
        metadata={"name": "web", "labels": {"app": "web"}},
        spec={
            "securityContext": {"runAsUser": 65532, "supplementalGroups": [7747]},
            "terminationGracePeriodSeconds": 1,
            "volumes": [{"name": "sockets", "hostPath": {"path": "/run/memberd"}}],
            "containers": [
                {
                    "name": "web",
                    "image": f"{REGISTRY}/chat:1",
                    "command": ["python3", "-c", SERVE],
                    "volumeMounts": [{"name": "sockets", "mountPath": "/run/memberd"}],
                }
            ],
        },
    )
    (web,) = Workload(node, "web").await_pods(1)

    def await_instance():
        node.until(
            lambda: (
                [(one["address"], one["state"]) for one in instances(agent, "web")]
                == [(f"{web['status']['podIP']}:7000", "ready")]
            ),
            lambda: f"the pod's address is announced, but it is {instances(agent, 'web')}",
        )

    await_instance()
    must("kubectl", "rollout", "restart", "daemonset", "memberd")
    (agent,) = agents.await_pods(1, [agent["metadata"]["name"]])
    await_instance()
    must("kubectl", "delete", "pod/web", "daemonset/memberd", "--wait=false")
    print("daemonset: a program is announced at the address of its pod, also after a rollout restart")


def try_sidecar(node):
    demand_pod_security("restricted")
    chat = Chat(node, "sidecar")
    chat.apply("kubernetes-sidecar.yaml")
    chat.await_shards(3)
    chat.start_load()
    chat.restart()
    chat.end()


def follow_manual(node):
    """Runs the first commands for Kubernetes in CONTAINERS.md. The image is there already, and what runs in it runs on
    the node instead."""
    section = (SOURCES / "docs/CONTAINERS.md").read_text().partition("\n## Kubernetes\n")[2]
    block = re.search("(?s)```\n(.*?)```", section)[1]
    commands = block.replace("\\\n", "").splitlines()
    assert len(commands) == 5, commands
    shutil.copytree(SOURCES / IMAGE, IMAGE)
    for command in commands:
        if command.startswith("docker run"):
            command = command.partition(f"{REGISTRY}/chat:1 ")[2].replace("python3", shlex.quote(sys.executable))
        if not command.startswith("docker build"):
            must("bash", "-c", command, env={**os.environ, "PYTHONPATH": str(node.folder)})


def try_join(node):
    demand_pod_security("restricted")
    chat = Chat(node, "chat")
    follow_manual(node)
    chat.await_shards(3)
    chat.start_load()
    chat.scale(8, 2)
    chat.restart()
    chat.delete_by_force()
    chat.scale(0, 3)
    chat.end()


def main():
    trials = {"daemonset": try_daemonset, "sidecar": try_sidecar, "join": try_join}
    if unknown := set(sys.argv[3:]) - set(trials):
        sys.exit(f"There is no {unknown.pop()}, only {', '.join(trials)}.")
    folder = enter_node(TOOLS)
    os.environ["PATH"] = f"{PROGRAMS}:{os.environ['PATH']}"
    try:
        node = Node(folder)
        node.import_images(
            image_files(folder),
            {
                f"{REGISTRY}/memberd:1": image_config("Dockerfile"),
                f"{REGISTRY}/chat:1": image_config("Dockerfile.chat"),
            },
        )
        print("Kubernetes is up")
        for name in sys.argv[3:] or trials:
            trials[name](node)
    except AssertionError as error:
        print(run("kubectl", "get", "pods,events", "--request-timeout=10s")[1][-6000:])
        print(run("sh", "-c", "tail -n 20 /var/log/pods/*/*/*.log")[1])
        sys.exit(f"FAILED: {error}")


main()
