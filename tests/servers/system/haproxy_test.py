"""HAProxy follows the ready instances of a service: through `memberctl watch` and the example that is installed with
it, and by DNS.

    haproxy_test.py MEMBERD MEMBERCTL EXAMPLE

Three instances of `web` serve requests. One is killed, one is drained, and HAProxy is reloaded. Needs Debian's haproxy;
exits with 77 without it.
"""

import contextlib
import http.client
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time

from tests.support.agents import Node
from tests.support.ports import free_ports
from tests.support.waits import wait_until

MEMBERD, MEMBERCTL, EXAMPLE = sys.argv[1:4]
CONFIG = """
global
    stats socket {folder}/admin.sock level admin
defaults
    mode http
    timeout connect 500ms
    timeout client 5s
    timeout server 5s
frontend front
    bind 127.0.0.1:{port}
    default_backend web
backend web
    option redispatch
    retry-on all-retryable-errors
    server-template web 1-5 127.0.0.1:1 disabled
resolvers memberd
    nameserver agent 127.0.0.1:{dns}
    accepted_payload_size 1232
    hold valid 1s
frontend front_by_dns
    bind 127.0.0.1:{port_by_dns}
    default_backend by_dns
backend by_dns
    option redispatch
    retry-on all-retryable-errors
    server-template web 5 _web._tcp.service.default resolvers memberd resolve-opts allow-dup-ip init-addr none check inter 200ms
"""  # noqa: E501
# A web server that offers itself as `web`, and answers with its port.
SERVER = """
import http.server, json, socket, sys
port = int(sys.argv[2])
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Length", str(len(sys.argv[2])))
        self.end_headers()
        self.wfile.write(sys.argv[2].encode())
    def log_message(self, *_):
        pass
server = http.server.ThreadingHTTPServer(("127.0.0.1", port), Handler)
agent = socket.socket(socket.AF_UNIX)
agent.connect(sys.argv[1] + "/services.sock")
agent.sendall(json.dumps({"op": "serve", "service": "web", "port": port}).encode() + b"\\n")
print(agent.recv(4096).decode(), flush=True)
server.serve_forever()
"""


def answer(port):
    """The port of the server that answered a request to HAProxy, or None if it failed."""
    try:
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=5)
        connection.request("GET", "/")
        reply = connection.getresponse()
        return int(reply.read()) if reply.status == 200 else None
    except (OSError, http.client.HTTPException):
        return None
    finally:
        connection.close()


def wait_for(port, wanted):
    """Sends requests until the last 12 were answered by exactly these servers. Returns how long that took."""
    begin, last = time.monotonic(), []

    def is_settled():
        last[:] = [*last[-11:], answer(port)]
        return len(last) == 12 and set(last) == set(wanted)

    wait_until(is_settled, lambda: f"expected answers from {sorted(wanted)}, but got {last}", 60, pause_s=0.01)
    return time.monotonic() - begin


def worker_of(path):
    """The process id of the HAProxy that answers at this socket, or None."""
    with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX) as connection:
        connection.connect(path)
        connection.sendall(b"show info\n")
        lines = connection.makefile().read().splitlines()
        return next(line for line in lines if line.startswith("Pid:"))
    return None


def main():
    if shutil.which("haproxy") is None:
        print("haproxy is not installed")
        sys.exit(77)
    front, front_by_dns, agent, dns, *ports = free_ports(7)
    with tempfile.TemporaryDirectory(prefix="memberd-haproxy-") as folder, contextlib.ExitStack() as stack:

        def start(*command, **options):
            process = subprocess.Popen(command, stdin=subprocess.DEVNULL, **options)
            stack.callback(process.wait)
            stack.callback(process.kill)
            return process

        runtime = f"{folder}/run"
        command = [
            MEMBERD,
            "--name",
            "ash",
            "--bind",
            f"127.0.0.1:{agent}",
            "--runtime-dir",
            runtime,
            "--dns",
            f"127.0.0.1:{dns}",
        ]
        stack.enter_context(Node("ash", runtime, command))
        servers = {}
        for port in ports:
            servers[port] = start(sys.executable, "-c", SERVER, runtime, str(port), stdout=subprocess.PIPE)
            print(servers[port].stdout.readline().decode().strip())
        with open(f"{folder}/haproxy.cfg", "w", encoding="utf-8") as file:
            file.write(CONFIG.format(folder=folder, port=front, port_by_dns=front_by_dns, dns=dns))
        haproxy = start("haproxy", "-W", "-f", file.name, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        watch = start(
            MEMBERCTL,
            "--runtime-dir",
            runtime,
            "watch",
            "--service",
            "web",
            "--",
            EXAMPLE,
            f"{folder}/admin.sock",
            "web",
        )
        print(
            f"all three serve after {wait_for(front, ports):.2f} s, "
            f"by DNS after {wait_for(front_by_dns, ports):.2f} s more"
        )

        servers[ports[0]].kill()
        print(f"the killed one is out after {wait_for(front, ports[1:]):.2f} s")
        failed = sum(answer(front) is None for _ in range(50))
        assert failed == 0, f"{failed} of 50 requests failed after the kill"

        # All instances are on one machine, so `drain` concerns both that are left. One of them comes back.
        subprocess.run([MEMBERCTL, "--runtime-dir", runtime, "drain", "web", "--reason", "test"], check=True)
        begin = time.monotonic()
        wait_until(lambda: answer(front) is None, "a request reaches no instance", 60, pause_s=0.01)
        assert answer(front) is None, "requests still reach draining instances"
        print(f"the draining ones get nothing after {time.monotonic() - begin:.2f} s")
        subprocess.run([MEMBERCTL, "--runtime-dir", runtime, "ready", "web"], check=True)
        print(f"they are back after {wait_for(front, ports[1:]):.2f} s")

        before = worker_of(f"{folder}/admin.sock")
        haproxy.send_signal(signal.SIGUSR2)
        wait_until(
            lambda: worker_of(f"{folder}/admin.sock") not in (None, before),
            "HAProxy has a new worker",
            60,
            pause_s=0.01,
        )
        print(
            f"HAProxy has them again {wait_for(front, ports[1:]):.2f} s after a reload, "
            f"by DNS {wait_for(front_by_dns, ports[1:]):.2f} s later"
        )
        watch.send_signal(signal.SIGTERM)
        assert watch.wait(30) == 0


main()
