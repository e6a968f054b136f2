"""A password in a health check or its output reaches neither other users of its machine nor other machines.

    secrets_test.py MEMBERD MEMBERCTL

Only root can ask as another user. Without root, that part is left out.
"""

import functools
import http.server
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import threading
import urllib.request

from tests.support.agents import free_ports, start_agent
from tests.support.commands import expect
from tests.support.waits import wait_until

import memberd

MEMBERD, MEMBERCTL = sys.argv[1:]
SECRET = f"tulip{os.getpid()}"
NOBODY = ("setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups")


class Echo(http.server.BaseHTTPRequestHandler):
    """Repeats the path of the request and a password, as many error pages do."""

    def do_GET(self):
        if not self.server.is_down:
            status, body = 200, f"welcome {SECRET}"
        elif self.path == "/fine":
            status, body = 200, "sorry"
        else:
            status, body = 503, f"Cannot GET {self.path}: db://app:{SECRET}@db is down"
        self.send_response(status)
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *_):
        pass


until = functools.partial(wait_until, limit_s=60, pause_s=0.1)


def arguments_of_all_processes():
    found = b""
    for path in pathlib.Path("/proc").glob("[0-9]*/cmdline"):
        try:
            found += path.read_bytes()
        except OSError:
            pass  # It has ended.
    return found.decode(errors="replace")


def write_service_files(root, web):
    checks = {
        "url": f'http = "http://watch:{SECRET}@127.0.0.1:{web}/health?token={SECRET}"',
        "text": f'http = "http://127.0.0.1:{web}/fine", text = "{SECRET}"',
        "shell": f'command = "test ! -e {root}/down || -p{SECRET}"',
        "linked": f'command = "test ! -e {root}/down || -p{SECRET}"',
        "like-grpc": f'command = "grpc {SECRET}"',
        "slow": f'command = "PASSWORD={SECRET} sleep 3.25; true", timeout = "30s"',
        "open": f'command = "test ! -e {root}/down || {{ echo {SECRET}; exit 1; }}"',
    }
    (root / "services").mkdir()
    (root / "vault").mkdir(mode=0o700)
    for folder in (root, root / "services"):
        folder.chmod(0o755)
    (root / "services/linked.toml").symlink_to("../vault/linked.toml")
    for name, check in checks.items():
        file = root / f"services/{name}.toml"
        file.write_text(
            f'# Registered through Consul\'s API: no, copied\nservice = "{name}"\n'
            f'check = {{{check}, every = "500ms", unhealthy_after = 1}}\n'
        )
        file.chmod(0o644 if name in ("open", "linked") else 0o600)
    (root / "memberd.toml").write_text("")


def check(root, server, pages):
    def ask(member, *words, user=()):
        command = [*user, memberctl, "--runtime-dir", root / member, *words]
        return subprocess.run(command, capture_output=True, text=True, timeout=60, check=False).stdout

    def instances(state):
        return {
            name: found[0]
            for name in ("url", "text", "shell", "linked", "open", "library", "run")
            if (found := json.loads(ask("b", "services", name, "--json") or "[]")) and found[0]["state"] == state
        }

    memberctl = shutil.copy(MEMBERCTL, root)  # Other users may not reach the build folder.
    until(lambda: len(instances("ready")) == 7, "all are ready")
    server.is_down = True
    (root / "down").touch()
    until(lambda: len(instances("unhealthy")) == 7, "all are unhealthy")

    reasons = {name: instance["reason"] for name, instance in instances("unhealthy").items()}
    expect(
        "status 503" in reasons["url"] and "exit code 127" in reasons["shell"],
        f"the cluster hears the outcome: {reasons}",
    )
    for name in "open", "library", "run":
        for words in ("services", name), ("why", "--service", name):
            expect(SECRET in (said := ask("a", *words)), f"the owner sees the output on its machine: {said}")
            said = ask("b", *words)
            expect(f"root on a: memberctl checks {name}" in said, f"another machine says where to look: {said}")
    for report in json.loads(ask("a", "checks", "--json")):
        if report["service"] in ("url", "shell"):
            expect(
                all(SECRET in report["checks"][0][key] for key in ("name", "reason")),
                f"the owner sees everything: {report}",
            )

    questions = [
        ["checks"],
        ["status"],
        ["members"],
        ["services"],
        ["services", "url"],
        ["why", "shell"],
        ["events", "--since", "1h"],
    ]
    seen = {f"{words} on another machine": ask("b", *words, "--json") for words in questions}
    for page in pages:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(page, timeout=60) as answer:
            seen[page] = answer.read().decode()
    if os.geteuid() == 0:
        (root / "a").chmod(0o755)
        seen.update({f"{words} of another user": ask("a", *words, "--json", user=NOBODY) for words in questions})
        expect("exit code 127" in seen["['checks'] of another user"], "every user sees the outcome")
    until(
        lambda: (
            "sleep\x003.25" in seen.setdefault("the process list", "")
            or seen.update({"the process list": arguments_of_all_processes()})
        ),
        "the slow check runs",
    )
    leaks = [where for where, text in seen.items() if SECRET in text]
    expect(not leaks, f"the password is in {leaks}")


def main():
    gossip_a, gossip_b, web, page, consul = free_ports(5)
    server = http.server.ThreadingHTTPServer(("127.0.0.1", web), Echo)
    server.is_down = False
    threading.Thread(target=server.serve_forever, daemon=True).start()
    with tempfile.TemporaryDirectory(prefix="memberd-test-") as folder:
        root = pathlib.Path(folder)
        write_service_files(root, web)
        options = ["--config", root / "memberd.toml", "--http", f"127.0.0.1:{page}", "--consul", f"127.0.0.1:{consul}"]
        agents = [
            start_agent(MEMBERD, folder, "a", gossip_a, gossip_a, options=options),
            start_agent(MEMBERD, folder, "b", gossip_b, gossip_a),
        ]
        try:
            url = f'{{http = "http://127.0.0.1:{web}/health", every = "500ms"}}'
            run = [MEMBERCTL, "--runtime-dir", root / "a", "run", "--service", "run", "--check", url]
            cluster = memberd.connect(root / "a", 60)
            agents.append(subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *run, "--", "sleep", "600"]))
            cluster.serve("library", web, check="/health")
            check(
                root,
                server,
                [f"http://127.0.0.1:{page}/{path}" for path in ("metrics", "v1/status", "v1/services")]
                + [f"http://127.0.0.1:{consul}/v1/{path}" for path in ("agent/checks", "health/state/any")],
            )
        finally:
            for agent in agents:
                agent.kill()
                agent.wait()
    print("ok")


main()
