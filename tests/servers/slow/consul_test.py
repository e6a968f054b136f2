"""Lets clients that were made for Consul follow a service of memberd, kills an instance, and prints how soon each one
knew.

    consul_test.py MEMBERD

Gets Traefik from conda-forge, and the other clients from the registries of their languages. Exit code 77 if a program
is missing.
"""

from __future__ import annotations

import json
import os
import pathlib
import queue
import shutil
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request

from tests.support.agents import agent_folder, free_ports, start_agent
from tests.support.commands import expect
from tests.support.conda import install_from_conda_forge
from tests.support.ports import free_port
from tests.support.waits import wait_until

CLIENTS = pathlib.Path(__file__).resolve().parent / "consul_clients"
BOTH, ONE = "ready: 127.0.0.1:8001 127.0.0.1:8002", "ready: 127.0.0.1:8002"
PATIENCE_S = 60
# Offers the service `web` until it is killed.
INSTANCE = """
import json, socket, sys, time
listener = socket.create_server(("127.0.0.1", int(sys.argv[2])))
agent = socket.socket(socket.AF_UNIX)
agent.connect(sys.argv[1])
agent.sendall(json.dumps({"op": "serve", "service": "web", "port": int(sys.argv[2])}).encode() + b"\\n")
print(agent.recv(1000), flush=True)
time.sleep(1000)
"""


def start(*command):
    return subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *command], stdout=subprocess.PIPE, text=True)


def serve(root, port):
    instance = start(sys.executable, "-c", INSTANCE, f"{root}/b/services.sock", str(port))
    expect('"ok":true' in instance.stdout.readline(), "the instance is registered")
    return instance


class Client:
    """A running client, and when it printed what."""

    def __init__(self, command):
        self.process, self.lines = start(*command), queue.Queue()
        threading.Thread(target=self.read, daemon=True).start()

    def read(self):
        for line in self.process.stdout:
            self.lines.put((time.monotonic(), line.strip()))

    def saw(self, beginning):
        """Waits for a line that begins like this. Returns when it came."""
        seen = []
        while True:
            try:
                at, line = self.lines.get(timeout=PATIENCE_S)
            except queue.Empty:
                sys.exit(f"FAILED: {self.process.args} printed {seen}, but not {beginning!r}")
            seen.append(line)
            if line.replace("[", "").replace("]", "").startswith(beginning):
                return at


def run(folder: str, *command: str) -> None:
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    expect(done.returncode == 0, f"{' '.join(command)}: {done.stdout[-2000:]}{done.stderr[-2000:]}")


def go_program(folder: str, source: str, module: str) -> list[str]:
    shutil.copy(CLIENTS / source, folder)
    run(folder, "go", "mod", "init", "client")
    run(folder, "go", "get", module)
    run(folder, "go", "mod", "tidy")
    run(folder, "go", "build", "-p", "1", "-o", "client", source)
    return [f"{folder}/client"]


def go_client(folder: str) -> list[str]:
    return go_program(folder, "watch.go", "github.com/hashicorp/consul/api@v1.35.0")


def traefik(folder: str) -> list[str]:
    """Since 3.7, Traefik's Go module needs another one that only its repository has, so `go get` can't build it."""
    programs = install_from_conda_forge(pathlib.Path(folder, "traefik"), "traefik")
    return [sys.executable, str(CLIENTS / "traefik.py"), str(programs / "traefik"), str(free_port())]


def prometheus(folder: str) -> list[str]:
    return go_program(folder, "prometheus.go", "github.com/prometheus/prometheus@v0.317.1")


def node_client(folder: str) -> list[str]:
    shutil.copy(CLIENTS / "watch.mjs", folder)
    run(folder, "npm", "install", "--no-audit", "--no-fund", "consul@2.0.1")
    return ["node", f"{folder}/watch.mjs"]


def java_client(folder: str) -> list[str]:
    pathlib.Path(folder, "pom.xml").write_text(
        '<project xmlns="http://maven.apache.org/POM/4.0.0"><modelVersion>4.0.0</modelVersion>'
        "<groupId>x</groupId><artifactId>x</artifactId>"
        "<version>1</version><dependencies><dependency>"
        "<groupId>com.orbitz.consul</groupId><artifactId>consul-client</artifactId>"
        "<version>1.5.3</version></dependency></dependencies></project>"
    )
    run(folder, "mvn", "-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=jars")
    return ["java", "-cp", f"{folder}/jars/*", str(CLIENTS / "Watch.java")]


def python_client(_: str) -> list[str]:
    return ["/usr/bin/python3", str(CLIENTS / "watch.py")]


def wait_for_job(consul: str) -> None:
    """What register.py has left registered is there again after a restart of the agent."""

    def instances() -> object:
        with urllib.request.urlopen(f"http://{consul}/v1/catalog/service/job", timeout=5) as answer:
            return json.load(answer)

    wait_until(instances, "the registration survives a restart of the agent", pause_s=0.1)


def try_ansible(folder: str, consul: str, port: int) -> None:
    """Ansible registers a service, sees that it is there, and removes it.

    Ansible needs Python 3.13 or later. Its module runs on Debian's Python, which has python3-consul2.
    """
    run(folder, sys.executable, "-m", "venv", "ansible")
    run(folder, "ansible/bin/pip", "install", "-q", "ansible==15.1.0")
    host, api_port = consul.split(":")

    def is_changed(*arguments: str) -> bool:
        done = subprocess.run(
            [
                f"{folder}/ansible/bin/ansible",
                "localhost",
                "-e",
                "ansible_python_interpreter=/usr/bin/python3",
                "-m",
                "community.general.consul",
                "-a",
                " ".join((f"host={host}", f"port={api_port}", *arguments)),
            ],
            env={**os.environ, "ANSIBLE_HOME": folder},
            capture_output=True,
            text=True,
            check=False,
        )
        expect(done.returncode == 0, f"Ansible can use {arguments}: {done.stdout}{done.stderr}")
        return '"changed": true' in done.stdout

    service = ("service_name=shop", f"service_port={port}", "tags=z,b")
    expect(is_changed(*service), "Ansible registers a service")
    expect(not is_changed(*service), "and sees that it is registered")
    expect(is_changed(*service, "check_name=more", "ttl=60s"), "Ansible registers a check")
    expect(is_changed("state=absent", "check_id=service:shop"), "and removes it")
    expect(is_changed("state=absent", "service_name=shop"), "Ansible removes a service")
    expect(not is_changed("state=absent", "service_name=shop"), "and sees that it is gone")


def register_for_traefik(consul: str, port: int) -> None:
    """Traefik's users have long tags, and many."""
    tags = [
        f"traefik.http.middlewares.headers-of-the-shop-{i}.headers.customrequestheaders.X-From={'x' * 40}"
        for i in range(12)
    ]
    tags.append("traefik.http.routers.shop.rule=Host(`shop.example`)")
    body = json.dumps({"Name": "shop", "Port": port, "Tags": tags}).encode()
    with urllib.request.urlopen(
        urllib.request.Request(f"http://{consul}/v1/agent/service/register", body, method="PUT"), timeout=5
    ):
        pass


def template_client(folder: str) -> list[str]:
    run(
        folder,
        "env",
        f"GOBIN={folder}",
        "GOFLAGS=-p=1",
        "go",
        "install",
        "github.com/hashicorp/consul-template@v0.41.1",
    )
    return ["env", f"TMPDIR={folder}", f"PATH={folder}:{os.environ['PATH']}", str(CLIENTS / "template.sh")]


def main() -> None:
    missing = [tool for tool in ("go", "npm", "mvn", "micromamba") if not shutil.which(tool)]
    if missing:
        print("missing:", *missing)
        sys.exit(77)
    with agent_folder(prefix="memberd-test-") as root:
        commands = {}
        for name, build in (
            ("Go, hashicorp/consul/api", go_client),
            ("Node, consul", node_client),
            ("Java, consul-client", java_client),
            ("Python, python3-consul2", python_client),
            ("consul-template, for nginx", template_client),
            ("Traefik", traefik),
            ("Prometheus' discovery", prometheus),
        ):
            folder = tempfile.mkdtemp(dir=root)
            commands[name] = build(folder)
        ports = free_ports(3)
        consul = f"127.0.0.1:{ports[2]}"
        settings = pathlib.Path(root, "memberd.toml")
        settings.write_text("consul_register = true\n")
        options = ("--config", str(settings), "--consul", consul, "--data-dir", f"{root}/data")
        agents = [
            start_agent(sys.argv[1], root, "a", ports[0], ports[0], options=options),
            start_agent(sys.argv[1], root, "b", ports[1], ports[0]),
        ]
        first, second = serve(root, 8001), serve(root, 8002)
        clients = {name: Client([*command, "web", consul]) for name, command in commands.items()}
        try:
            for client in clients.values():
                client.saw(BOTH)
            done = subprocess.run(
                ["/usr/bin/python3", CLIENTS / "register.py", consul], capture_output=True, text=True, check=False
            )
            expect(done.stdout == "registered\n", f"a client can register services: {done.stdout}{done.stderr}")
            try_ansible(tempfile.mkdtemp(dir=root), consul, ports[0])
            register_for_traefik(consul, ports[0])
            clients["Traefik"].saw("rule: Host(`shop.example`)")
            killed = time.monotonic()
            first.kill()
            print("| client | knew of a killed instance after |\n|---|---|")
            for name, client in clients.items():
                print(f"| {name} | {1000 * (client.saw(ONE) - killed):.0f} ms |")
            for client in clients.values():
                client.process.kill()
            agents[0].kill()
            agents[0].wait()
            agents.append(start_agent(sys.argv[1], root, "a", ports[0], ports[1], options=options))
            wait_for_job(consul)
        finally:
            for process in (*(client.process for client in clients.values()), first, second, *agents):
                process.kill()
                process.wait()


if __name__ == "__main__":
    main()
