"""No version in a ZMTP greeting lets a client send the agent a message without an end.

zmtp_greeting_test.py MEMBERD
"""

import socket
import sys
import tempfile
import time

from tests.support.agents import free_ports, start_agent
from tests.support.commands import expect

LIMIT_BYTES = 32_000_000  # far more than the buffers of a connection hold
PART = b"\x03" + (8000).to_bytes(8, "big") + bytes(8000)  # announces another part


def bytes_taken(address, version):
    ready = b"\x05READY\x0bSocket-Type\0\0\0\x06DEALER"
    sent = 0
    with socket.socket(socket.AF_UNIX if isinstance(address, str) else socket.AF_INET) as client:
        client.settimeout(30)
        client.connect(address)
        try:
            client.sendall(
                b"\xff"
                + bytes(8)
                + b"\x7f"
                + bytes([version, 0])
                + b"NULL".ljust(52, b"\0")
                + bytes([4, len(ready)])
                + ready
            )
            time.sleep(0.3)  # libzmq refuses messages during its handshake.
            while sent < LIMIT_BYTES:
                client.sendall(PART)
                sent += len(PART)
        except ConnectionError:
            pass
    return sent


with tempfile.TemporaryDirectory(prefix="memberd-test-") as root:
    port = free_ports(1)[0]
    agent = start_agent(sys.argv[1], root, "a", port, port)
    try:
        for where in (f"{root}/a/control.sock", f"{root}/a/read/control.sock", ("127.0.0.1", port)):
            for number in (0, 1, 2, 3, 4, 255):
                expect(bytes_taken(where, number) < LIMIT_BYTES, f"{where} ends the connection of version {number}")
        expect(agent.poll() is None, "the agent goes on")
    finally:
        agent.kill()
        agent.wait()
print("ok")
