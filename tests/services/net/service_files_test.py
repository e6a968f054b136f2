"""Programs that service files describe: their pid files, HTTP and command checks, and edited or invalid files.

service_files_test.py MEMBERD MEMBERCTL
"""

import http.server
import json
import os
import pathlib
import signal
import subprocess
import sys
import threading
import time

from tests.support.agents import NodeWithFiles, agent_folder, free_ports
from tests.support.commands import expect
from tests.support.waits import wait_until

MEMBERD, MEMBERCTL = sys.argv[1:3]
LISTEN = "import socket, sys, time; s = socket.create_server(('127.0.0.1', int(sys.argv[1]))); time.sleep(600)"


class Health(http.server.BaseHTTPRequestHandler):
    """Says whether it is well."""

    status, text = 200, "fine"

    def do_GET(self):  # pylint: disable=invalid-name
        body = self.text.encode()
        self.send_response(self.status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):  # pylint: disable=arguments-differ
        pass


class Machine(NodeWithFiles):
    def __init__(self, root, name, port, seed):
        super().__init__(name, pathlib.Path(root, name), MEMBERD, MEMBERCTL)
        self.configure(root, port, seed)

    def stop(self, number=signal.SIGTERM):
        """As systemd does: all processes get the signal."""
        for children in pathlib.Path(f"/proc/{self.agent.pid}/task").glob("*/children"):
            for child in children.read_text().split():
                os.kill(int(child), number)
        time.sleep(0.1)
        self.stop_agent(number, 20)

    def write(self, name, text):
        (self.files / f"{name}.toml").write_text(text)

    def wait_until_gone(self, service):
        wait_until(lambda: not self.instances(service), f"{service} is gone")


def start_program(machine, port):
    program = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", sys.executable, "-c", LISTEN, str(port)])
    (machine.folder / "db.pid").write_bytes(f"\ufeff{program.pid}\r\nmore\r\n".encode())
    os.utime(machine.folder / "db.pid", (0, 0))  # as if NTP had set the clock since then
    return program


def check_process(machine, other, port):
    """A program with a pid file is known as long as it runs, wherever somebody looks."""
    program = start_program(machine, port)
    machine.write(
        "db", f'service = "db"\nport = {port}\npid_file = "{machine.folder}/db.pid"\ntags = {{role = "primary"}}\n'
    )
    machine.reload()
    other.wait_for("db", "it is registered", state="ready", port=port, tags={"role": "primary"})

    events = subprocess.Popen(
        [MEMBERCTL, "--runtime-dir", other.folder / "run", "events", "--type", "service", "--format", "json"],
        stdout=subprocess.PIPE,
        text=True,
    )
    time.sleep(4)
    program.kill()
    killed = time.monotonic()
    expect(json.loads(events.stdout.readline())["change"] == "ended", "others hear of its end")
    print(f"the other machine knew of the killed program after {(time.monotonic() - killed) * 1000:.0f} ms")
    program.wait()
    program = start_program(machine, port)
    other.wait_for("db", "it is back", state="ready", number=1)
    events.terminate()
    events.communicate()
    return program


def check_health(machine, port):
    """One failure is nothing; three are. The reason is known everywhere."""
    machine.write(
        "web",
        f'service = "web"\nport = {port}\n'
        f'check = {{http = "http://127.0.0.1:{port}/health", text = "fine", every = "100ms"}}\n',
    )
    machine.reload()
    machine.wait_for("web", "it is registered", state="ready", port=port)
    Health.status, Health.text = 503, "starting up\nmore"
    machine.wait_for("web", "it is unhealthy", state="unhealthy", reason="its check fails: status 503")
    checks = json.loads(machine.ctl("checks", "web", "--format", "json").stdout)
    expect(checks[0]["checks"][0]["reason"] == "status 503: starting up", f"`checks` says why: {checks}")
    Health.status, Health.text = 200, "fine"
    machine.wait_for("web", "it is ready again", state="ready")


def check_commands(machine):
    """A check that hangs is ended, and takes its children along, even those in a session of their own."""
    hangs = machine.folder / "hangs"
    command = f"test ! -e {hangs} || (setsid --wait sleep 987654.{os.getpid()})"
    machine.write("job", f'service = "job"\ncheck = {{command = "{command}", every = "200ms", unhealthy_after = 1}}\n')
    machine.write("wrong", 'service = "wrong"\nprot = 80\n')
    machine.reload()
    machine.wait_for("job", "it is registered", state="ready")
    text = machine.ctl("checks").stdout
    expect(
        'wrong.toml:2: unknown setting "prot"' in text and "passed" in text, f"`checks` names the wrong file:\n{text}"
    )
    hangs.touch()
    machine.wait_for(
        "job", "a check that hangs has failed", state="unhealthy", reason="its check fails: no result within 1000 ms"
    )
    hangs.unlink()
    machine.wait_for("job", "it is ready again", state="ready")
    left = subprocess.run(
        ["pgrep", "-f", rf"sleep 987654\.{os.getpid()}\b"], stdout=subprocess.PIPE, check=False
    ).stdout
    expect(not left, "nothing of the check is left")


def check_no_gap(machine, other, port):
    """Neither a changed file nor a restart of the agent takes a healthy service away."""
    with subprocess.Popen(
        [MEMBERCTL, "--runtime-dir", other.folder / "run", "events", "--type", "service", "--format", "json"],
        stdout=subprocess.PIPE,
        text=True,
    ) as events:
        time.sleep(0.5)
        machine.write("db", f'service = "db"\nport = {port}\npid_file = "{machine.folder}/db.pid"\nweight = 2\n')
        machine.write("job", 'service = "job"\nweight = 2\ncheck = {command = "true"}\n')
        machine.reload()
        other.wait_for("db", "the weight has changed", weight=2.0)
        other.wait_for("job", "the weight and the check have changed", weight=2.0)
        machine.stop(signal.SIGUSR1)  # as for a restart
        machine.start_agent()
        wait_until(lambda: "passed" in machine.ctl("checks", "web").stdout, "the check passes after a restart", 60)
        (machine.files / "web.toml").unlink()
        machine.reload()
        other.wait_until_gone("web")
        time.sleep(1)
        events.terminate()
        seen = [json.loads(line) for line in events.stdout]
    ended = [event["instance"]["service"] for event in seen if event["change"] == "ended"]
    expect(ended == ["web"], f"only the service without a file ends: {seen}")
    for service in ("db", "job"):
        other.wait_for(service, "it is still there", state="ready", number=1)


def check_mistake(machine, other, port):
    """A typing mistake takes no service away, also not when the agent or the machine is restarted."""
    right = (machine.files / "db.toml").read_text()
    machine.write("db", right.replace("port", "prot"))
    machine.reload()
    machine.stop()  # as for a reboot
    other.wait_until_gone("db")
    machine.start_agent()
    other.wait_for("db", "its last right version counts", state="ready", port=port, weight=2.0)
    sentence = 'db.toml:2: unknown setting "prot"; until it is right, its last right version counts'
    # The helper reports just after it has registered the service.
    wait_until(
        lambda: sentence in machine.ctl("checks").stdout, lambda: f"`checks` says so:\n{machine.ctl('checks').stdout}"
    )
    (copy,) = machine.folder.glob("*/right-service-files/db.toml")
    copy.write_text("[")
    machine.reload()
    wait_until(lambda: f"is unusable too: {copy}" in machine.ctl("checks").stdout, "`checks` names a damaged copy")
    aside = machine.files.rename(machine.files.with_name("aside"))
    machine.files.touch()  # Even root can't list a file.
    machine.reload()
    wait_until(
        lambda: f"not all are usable: {copy}" in machine.ctl("checks").stdout, "also if the folder is unreadable"
    )
    machine.files.unlink()
    aside.rename(machine.files)
    machine.write("db", right.replace("weight = 2", "weight = 3"))
    machine.reload()
    other.wait_for("db", "the mended file counts", weight=3.0)
    (machine.files / "db.toml").unlink()
    machine.reload()
    other.wait_until_gone("db")
    expect(not list(machine.folder.glob("*/right-service-files/db.toml")), "a removed file is forgotten")


def check_sick(machine):
    """A restart of the agent doesn't make a sick service disappear."""
    sick = machine.folder / "sick"
    machine.write("ill", f'service = "ill"\ncheck = {{command = "test ! -e {sick}", every = "100ms"}}\n')
    machine.reload()
    machine.wait_for("ill", "it is registered", state="ready")
    machine.stop(signal.SIGUSR1)
    sick.touch()
    machine.start_agent()
    machine.wait_for("ill", "it is known as unhealthy now", state="unhealthy", number=1)


def main():
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Health)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    ash_port, birch_port, db_port = free_ports(3)
    with agent_folder(prefix="memberd-test-") as root:
        machine, other = (
            Machine(root, "ash", ash_port, birch_port),
            Machine(root, "birch", birch_port, ash_port),
        )
        machine.start_agent()
        other.start_agent()
        program = None
        try:
            program = check_process(machine, other, db_port)
            check_health(machine, server.server_port)
            check_commands(machine)
            check_no_gap(machine, other, db_port)
            check_sick(machine)
            check_mistake(machine, other, db_port)
            expect(
                "has ended" not in (machine.folder / "log").read_text(), "the helper ends after the agent, not before"
            )
        finally:
            if program:
                program.kill()
                program.wait()
            machine.stop()
            other.stop()


if __name__ == "__main__":
    main()
