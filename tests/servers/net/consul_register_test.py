"""Registers services and checks through Consul's API, and looks at what agents say of them.

consul_register_test.py MEMBERD
"""

from __future__ import annotations

import http.server
import json
import os
import pathlib
import signal
import ssl
import subprocess
import sys
import threading
import urllib.error
import urllib.request
from typing import Any

from tests.support.agents import agent_folder, free_ports, start_agent
from tests.support.commands import expect
from tests.support.waits import wait_until

PATIENCE_S = 30
LONG_TAGS = sorted(
    f"traefik.http.middlewares.headers-of-the-shop-{i}.headers.customrequestheaders.X-From={'x' * 40}"
    for i in range(15)
)


class Consul:
    def __init__(self, port: int) -> None:
        self.address = f"127.0.0.1:{port}"

    def ask(self, method: str, path: str, body: Any = None) -> tuple[int, Any]:
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(f"http://{self.address}/v1/{path}", data, method=method)
        try:
            with urllib.request.urlopen(request, timeout=10) as answer:
                return answer.status, json.loads(answer.read() or "null")
        except urllib.error.HTTPError as error:
            return error.code, error.read().decode()

    def put(self, path: str, body: Any = None) -> int:
        return self.ask("PUT", path, body)[0]

    def get(self, path: str) -> Any:
        return self.ask("GET", path)[1]

    def wait(self, what: str, path: str, wanted: Any, of: Any = len) -> None:
        wait_until(lambda: of(self.get(path)) == wanted, lambda: f"{what}: {self.get(path)}", PATIENCE_S, pause_s=0.05)


def check_checks(consul: Consul) -> None:
    expect(consul.put("agent/check/pass/nobody") == 404, "an unknown check can't pass")
    expect(
        consul.put("agent/check/register", {"Name": "more", "ServiceID": "nobody", "TTL": "1s"}) == 404,
        "nor belong to an unknown service",
    )

    expect(
        consul.put("agent/service/register", {"Name": "job", "Check": {"TTL": "1h"}}) == 200, "a service is registered"
    )
    expect("job" in consul.get("agent/services"), "and listed at once")
    consul.wait("before its first report, it is critical", "health/state/critical", 1)
    expect(consul.put("agent/check/pass/service:job") == 200, "it reports")
    consul.wait("then it passes", "health/service/job?passing", 1)

    expect(
        consul.put("agent/check/register", {"Name": "more", "ServiceID": "job", "TTL": "1h"}) == 200,
        "it gets another check",
    )
    consul.wait("which fails", "health/service/job?passing", 0)
    expect({"service:job", "more"} == set(consul.get("agent/checks")), "both are listed")
    expect(consul.put("agent/check/deregister/more") == 200, "the other check is removed")
    consul.wait("so the service passes again", "health/service/job?passing", 1)


def check_silence(first: Consul, second: Consul) -> None:
    """As in Consul, only the reports count, even if nobody listens on the port."""

    def output(checks: Any) -> Any:
        return checks and (checks[0]["Status"], checks[0]["Output"])

    expect(
        first.put("agent/service/register", {"Name": "brief", "Port": 1, "Check": {"TTL": "3s"}}) == 200,
        "a service with a short TTL",
    )
    second.wait("other agents see it as critical", "health/checks/brief", ("critical", ""), output)
    expect(first.put("agent/check/pass/service:brief") == 200, "it reports")
    second.wait("so it passes", "health/service/brief?passing", 1)
    second.wait(
        "until it is silent for too long",
        "health/checks/brief",
        ("critical", "the service has not reported in time"),
        output,
    )
    expect(first.put("agent/check/fail/service:brief?note=no%20disk") == 200, "it says that it fails")
    second.wait("and all read why", "health/checks/brief", ("critical", "no disk"), output)
    expect(first.put("agent/service/deregister/brief") == 200, "it is removed")


def write_older_registration(folder: pathlib.Path, consul: Consul) -> None:
    """As 0.3.0 has written it. The client has never reported."""
    check = {"CheckID": "service:old", "Name": "Service 'old' check", "TTL": "1h"}
    registration = {
        "Address": "",
        "Checks": [check],
        "ID": "old",
        "Meta": {},
        "More": {},
        "Name": "old",
        "Port": 0,
        "Tags": [],
    }
    url = f"http://{consul.address}/v1/agent/check/ttl/service%3aold?for=1h"
    (folder / "service=old.toml").write_text(
        f"# Registered through Consul's API: {json.dumps(registration)}\nservice = 'old'\n"
        f"tags = {{consul-id = 'old'}}\nchecks = [{{every = '1s', http = '{url}', unhealthy_after = 1}}]\n"
    )


class Shop(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(429 if self.path == "/busy" else 302 if self.path == "/moved" else 200)
        self.send_header("Location", "/")
        if self.path == "/truncated":
            self.send_header("Content-Length", "1")
        self.end_headers()

    def log_message(self, *_: Any) -> None:
        pass


def serve_shop(certificate: str = "") -> int:
    """Returns the port."""
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Shop)
    if certificate:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate)
        server.socket = context.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return int(server.server_address[1])


def check_results(consul: Consul, folder: str) -> None:
    """Each check has its own result. In Consul, a service that is too busy gets a warning, and its requests."""
    certificate = f"{folder}/shop.pem"
    subprocess.run(
        [
            "openssl",
            "req",
            "-x509",
            "-newkey",
            "ec",
            "-pkeyopt",
            "ec_paramgen_curve:prime256v1",
            "-nodes",
            "-subj",
            "/CN=shop",
            "-days",
            "2",
            "-keyout",
            certificate,
            "-out",
            f"{certificate}.crt",
        ],
        check=True,
        capture_output=True,
    )
    with open(certificate, "a", encoding="utf-8") as both, open(f"{certificate}.crt", encoding="utf-8") as own:
        both.write(own.read())
    port, secure_port = serve_shop(), serve_shop(certificate)

    def expect_results(wanted: list[str], *checks: dict[str, Any]) -> None:
        service = {"Name": "cart", "Port": port, "Checks": [{**check, "Interval": "1s"} for check in checks]}
        expect(consul.put("agent/service/register", service) == 200, "a service with several checks")
        consul.wait(
            "each shows its own result",
            "agent/checks",
            wanted,
            lambda all: [check["Status"] for _, check in sorted(all.items()) if check["ServiceID"] == "cart"],
        )

    secure = f"https://127.0.0.1:{secure_port}/"
    expect_results(
        ["passing", "warning", "passing"],
        {"TCP": f":{port}"},
        {"HTTP": f"http://127.0.0.1:{port}/busy"},
        {"HTTP": secure, "TLSSkipVerify": True},
    )
    consul.wait("and it still gets requests", "health/service/cart?passing", 1)
    expect_results(
        ["passing", "critical", "critical", "critical"],
        {"HTTP": f"http://127.0.0.1:{port}/moved"},
        {"HTTP": f"http://127.0.0.1:{port}/moved", "DisableRedirects": True},
        {"HTTP": secure},
        {"HTTP": f"{secure}truncated", "TLSSkipVerify": True},
    )
    expect(consul.put("agent/service/deregister/cart") == 200, "it is removed")


def check_node_check(consul: Consul) -> None:
    expect(
        consul.put("agent/check/register", {"Name": "Disk usage", "ID": "disk", "TTL": "1h", "Status": "passing"})
        == 200,
        "a check of a machine",
    )
    consul.wait(
        "is told to the cluster",
        "health/node/a",
        ["disk", "serfHealth", "service:job"],
        lambda all: sorted(c["CheckID"] for c in all),
    )
    expect(consul.put("agent/check/fail/disk") == 200, "it fails")
    consul.wait("and concerns all services there", "health/service/job?passing", 0)
    expect(consul.put("agent/check/deregister/disk") == 200, "it is removed")
    consul.wait("and the services pass again", "health/service/job?passing", 1)


def check_external(first: Consul, second: Consul, port: int) -> None:
    """A service where no agent runs. The first agent keeps it."""
    database = {"Node": "rds", "Address": "127.0.0.1", "Service": {"Service": "db", "Port": port, "Tags": ["Primary"]}}
    expect(first.ask("PUT", "catalog/register", database) == (200, True), "a node without an agent is registered")
    expect(len(first.get("health/service/db?passing&tag=primary")) == 1, "and known at once, with its service")
    second.wait(
        "also by other agents", "catalog/node/rds", ["db"], lambda node: list((node or {"Services": []})["Services"])
    )
    expect(all(member["Name"] != "rds" for member in first.get("agent/members")), "it is no member")
    check = {
        "Node": "rds",
        "SkipNodeUpdate": True,
        "Check": {"Name": "up", "ServiceID": "db", "Status": "critical", "Output": 'a "b" & c'},
    }
    expect(first.put("catalog/register", check) == 200, "a client says how it is")
    expect([c["Output"] for c in first.get("health/checks/db")] == ['a "b" & c'], "which everybody reads")
    expect(not first.get("health/service/db?passing"), "so it gets no requests")
    named = {
        "Node": "rds",
        "SkipNodeUpdate": True,
        "Service": {"Service": "named", "Port": port, "Address": "localhost"},
    }
    expect(first.put("catalog/register", named) == 200, "a service may have an address of its own, also a name")
    expect([s["ServiceAddress"] for s in first.get("catalog/service/named")] == ["localhost"], "which others read")
    status, text = second.ask("PUT", "catalog/deregister", {"Node": "rds"})
    expect(status == 403, f"this agent only reads: {status} {text}")
    status, text = first.ask("PUT", "catalog/register", {"Node": "b", "Address": "127.0.0.1"})
    expect(status == 400 and "b has an agent" in text, f"members speak for themselves: {status} {text}")


def check_room(consul: Consul, port: int) -> None:
    """A machine has room for so many tags. What is beyond is refused, and changes nothing."""
    tags = [f"key-{i}={'x' * 480}" for i in range(7)]
    for number in range(12):
        status, text = consul.ask(
            "PUT", "agent/service/register", {"Name": f"fat-{number}", "Port": port, "Tags": tags}
        )
        if status != 200:
            break
        expect(len(consul.get(f"catalog/service/fat-{number}")) == 1, f"what is accepted is there: fat-{number}")
    expect(status == 400 and "at most 29184 bytes" in text, f"a sentence says what the limit is: {status} {text}")
    expect(f"fat-{number}" not in consul.get("agent/services"), "what is refused isn't registered")
    for each in range(number):
        expect(consul.put(f"agent/service/deregister/fat-{each}") == 200, "the others are still there")


def service_file(service: str, port: int) -> str:
    return f'service = "{service}"\nport = {port}\ncheck = {{tcp = {port}}}\n'


def helper_of(agent: subprocess.Popen[str]) -> int:
    def children() -> list[int]:
        return [
            int(child)
            for file in pathlib.Path(f"/proc/{agent.pid}/task").glob("*/children")
            for child in file.read_text().split()
        ]

    return wait_until(
        lambda: len(found := children()) == 1 and found[0], lambda: f"an agent has one helper: {children()}", PATIENCE_S
    )


def check_operator_files(consul: Consul, agent: subprocess.Popen[str], folder: pathlib.Path, port: int) -> None:
    """The same helper follows the operator's files, and reads them again only when the operator says so."""
    consul.wait("a service file counts", "health/service/db?passing", 1)
    (folder / "later.toml").write_text(service_file("later", port))
    expect(consul.put("agent/service/register", {"Name": "other", "Port": port}) == 200, "a client registers a service")
    consul.wait("which is known", "health/service/other?passing", 1)
    expect(not consul.get("catalog/service/later"), "that doesn't change what the operator offers")
    helper = helper_of(agent)
    os.kill(helper, signal.SIGKILL)
    consul.wait("a new helper reads all files", "health/service/later?passing", 1)
    expect(helper_of(agent) != helper, "there is only one")
    consul.wait("it checks what was registered", "health/service/other?passing", 1)
    expect(consul.put("agent/service/deregister/other") == 200, "and lets it go")
    consul.wait("and is gone", "catalog/service/other", 0)
    (folder / "later.toml").unlink()
    agent.send_signal(signal.SIGHUP)
    consul.wait("without its file, a service ends", "catalog/service/later", 0)
    expect(len(consul.get("catalog/service/db")) == 1, "the others stay")
    (folder / "db.toml").unlink()
    agent.send_signal(signal.SIGHUP)
    consul.wait("until their files are gone", "catalog/service/db", 0)


def main() -> None:
    with agent_folder(prefix="memberd-test-") as root:
        ports = free_ports(5)
        first, second = Consul(ports[2]), Consul(ports[3])
        settings = pathlib.Path(root, "memberd.toml")
        settings.write_text("consul_register = true\n")
        folder = pathlib.Path(root, "services")
        folder.mkdir()
        (folder / "db.toml").write_text(service_file("db", ports[0]))
        options = ("--config", str(settings), "--consul", first.address, "--data-dir", f"{root}/data")
        agents = [
            start_agent(sys.argv[1], root, "a", ports[0], ports[0], options=options),
            start_agent(sys.argv[1], root, "b", ports[1], ports[0], options=("--consul", second.address)),
        ]
        try:
            check_operator_files(first, agents[0], folder, ports[0])
            check_checks(first)
            check_silence(first, second)
            check_results(first, root)
            check_node_check(first)
            expect(
                first.put("agent/service/register", {"Name": "shop", "Port": ports[0], "Tags": LONG_TAGS}) == 200,
                "long tags have room",
            )
            second.wait(
                "and reach other machines",
                "catalog/services",
                LONG_TAGS,
                lambda services: sorted(services.get("shop", [])),
            )
            check_room(first, ports[0])
            check_external(first, second, ports[0])
            agents[0].kill()
            agents[0].wait()
            first = Consul(ports[4])
            write_older_registration(pathlib.Path(root, "data", "consul"), first)
            options = ("--config", str(settings), "--consul", first.address, "--data-dir", f"{root}/data")
            agents[0] = start_agent(sys.argv[1], root, "a", ports[0], ports[1], options=options)
            first.wait(
                "after a restart with another address, the last report still counts", "health/service/job?passing", 1
            )
            first.wait(
                "what an older version has stored is there",
                "health/checks/old",
                "critical",
                lambda checks: checks and checks[0]["Status"],
            )
            expect(first.put("agent/check/pass/service:old") == 200, "and its client can report")
            first.wait("so it passes", "health/service/old?passing", 1)
            first.wait(
                "and the node without an agent is there",
                "health/checks/db",
                "critical",
                lambda checks: checks and checks[0]["Status"],
            )
            expect(first.put("catalog/deregister", {"Node": "rds"}) == 200, "it is deregistered")
            first.wait("and gone", "catalog/node/rds", None, lambda node: node)
            expect(
                first.put("agent/service/deregister/job") == 200, "the registration is still there, and can be removed"
            )
            second.wait("then the service is gone", "catalog/service/job", 0)
        finally:
            for agent in agents:
                agent.kill()
                agent.wait()


if __name__ == "__main__":
    main()
