#!/usr/bin/env python3
"""Lets clients that were made for Consul follow a service of memberd, kills an instance, and prints how soon each one
knew.

    tests/servers/slow/consul_test.py MEMBERD

Gets the clients from the registries of their languages. Exit code 77 if a program is missing.
"""

from __future__ import annotations

import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import time
import urllib.request

from follow_test import Example, expect, free_ports, serve, start_agent, wait_until

CLIENTS = pathlib.Path(__file__).resolve().parent / "consul_clients"
BOTH, ONE = "ready: 127.0.0.1:8001 127.0.0.1:8002", "ready: 127.0.0.1:8002"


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
    return go_program(folder, "watch.go", "github.com/hashicorp/consul/api@v1.34.5")


def traefik(folder: str) -> list[str]:
    return go_program(folder, "traefik.go", "github.com/traefik/traefik/v3@v3.6.12")


def prometheus(folder: str) -> list[str]:
    return go_program(folder, "prometheus.go", "github.com/prometheus/prometheus@v0.305.0")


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
    """Ansible registers a service, sees that it is there, and removes it."""
    run(folder, "/usr/bin/python3", "-m", "venv", "--system-site-packages", "ansible")
    run(folder, "ansible/bin/pip", "install", "-q", "ansible==11.13.0")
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
        "github.com/hashicorp/consul-template@v0.39.1",
    )
    return ["env", f"TMPDIR={folder}", f"PATH={folder}:{os.environ['PATH']}", str(CLIENTS / "template.sh")]


def main() -> None:
    missing = [tool for tool in ("go", "npm", "mvn") if not shutil.which(tool)]
    if missing:
        print("missing:", *missing)
        sys.exit(77)
    with tempfile.TemporaryDirectory(prefix="memberd-test-") as root:
        commands = {}
        for name, build in (
            ("Go, hashicorp/consul/api", go_client),
            ("Node, consul", node_client),
            ("Java, consul-client", java_client),
            ("Python, python3-consul2", python_client),
            ("consul-template, for nginx", template_client),
            ("Traefik's provider", traefik),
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
        first, second = serve(root, 8001, "web"), serve(root, 8002, "web")
        clients = {name: Example([*command, "web", consul]) for name, command in commands.items()}
        try:
            for client in clients.values():
                client.saw(BOTH)
            done = subprocess.run(
                ["/usr/bin/python3", CLIENTS / "register.py", consul], capture_output=True, text=True, check=False
            )
            expect(done.stdout == "registered\n", f"a client can register services: {done.stdout}{done.stderr}")
            try_ansible(tempfile.mkdtemp(dir=root), consul, ports[0])
            register_for_traefik(consul, ports[0])
            clients["Traefik's provider"].saw("rule: Host(`shop.example`)")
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
