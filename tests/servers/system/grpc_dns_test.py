"""The gRPC client of SERVICES.md sends requests to all instances of a service.

grpc_dns_test.py MEMBERD
"""

import concurrent.futures
import contextlib
import json
import pathlib
import socket
import subprocess
import sys
import tempfile

import grpc

from tests.support.agents import Node
from tests.support.machines import enter_own_world
from tests.support.page_steps import blocks
from tests.support.waits import wait_until

HOSTS = [f"192.0.2.{number}" for number in range(1, 5)]


def start_machine(stack, folder, host):
    """An agent, and a gRPC server that answers with its host."""
    subprocess.run(["ip", "address", "add", f"{host}/24", "dev", "lo"], check=True)
    name, runtime_dir = f"m{host[-1]}", f"{folder}/{host}"
    command = [sys.argv[1], "--name", name, "--cluster", "prod", "--insecure", "--runtime-dir", runtime_dir]
    command += ["--bind", f"{host}:7747", "--join", f"{HOSTS[0]}:7747"]
    stack.enter_context(Node(name, runtime_dir, command + ["--dns", "127.0.0.1:7753"] * (host == HOSTS[0])))
    method = {"Host": grpc.unary_unary_rpc_method_handler(lambda *_: host.encode())}
    server = grpc.server(
        concurrent.futures.ThreadPoolExecutor(1), [grpc.method_handlers_generic_handler("Web", method)]
    )
    return server, runtime_dir


def check_new_channel():
    program = {"grpc": grpc}
    exec(blocks("SERVICES.md", "python")[0], program)
    with program["channel"] as channel:
        ask, answered = channel.unary_unary("/Web/Host"), set()
        wait_until(
            lambda: answered.add(ask(b"", timeout=60).decode()) or answered == set(HOSTS),
            lambda: f"all instances answer, not only {answered}",
        )


def main():
    enter_own_world()
    with tempfile.TemporaryDirectory(prefix="memberd-grpc-") as folder, contextlib.ExitStack() as stack:
        machines = [start_machine(stack, pathlib.Path(folder), host) for host in HOSTS]
        for host, (server, runtime_dir) in zip(HOSTS, machines):
            server.add_insecure_port(f"{host}:50051")
            server.start()
            stack.callback(server.stop, 0)
            agent = stack.enter_context(socket.socket(socket.AF_UNIX))
            agent.connect(f"{runtime_dir}/services.sock")
            request = {"op": "serve", "service": "web", "port": 50051, "listens": [f"{host}:50051"]}
            agent.sendall(json.dumps(request).encode() + b"\n")
        dig = ["dig", "+short", "@127.0.0.1", "-p", "7753", "web.service.prod", "SRV"]
        wait_until(lambda: subprocess.run(dig, capture_output=True).stdout.count(b" 50051 ") == len(HOSTS), limit_s=60)

        for _ in range(8):  # Another name gives all addresses too, now and then.
            check_new_channel()


main()
