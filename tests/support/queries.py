"""Asks an agent as its clients do, by DNS and HTTP, without starting a process."""

import http.client
import socket
import struct

NO_ERROR, SERVFAIL, NXDOMAIN = 0, 2, 3


def send_dns(address: tuple[str, int], name: str, limit_s: float = 30) -> socket.socket:
    """Asks for the IPv4 addresses of a name. read_dns() takes the socket."""
    client = socket.socket(type=socket.SOCK_DGRAM)
    client.settimeout(limit_s)
    client.connect(address)
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    client.send(struct.pack("!6H", 1, 0x100, 1, 0, 0, 0) + labels + struct.pack("!BHH", 0, 1, 1))
    return client


def read_dns(client: socket.socket) -> tuple[int, set[str]]:
    """The response code and the addresses. Raises OSError if the server doesn't answer."""
    with client:
        answer = client.recv(512)
    first = answer.index(0, 12) + 5  # after the question
    record_bytes = 16  # The name of each record is a pointer to the question.
    ends = [first + (index + 1) * record_bytes for index in range(int.from_bytes(answer[6:8], "big"))]
    return answer[3] & 15, {socket.inet_ntoa(answer[end - 4 : end]) for end in ends}


def ask_http(
    address: tuple[str, int], path: str, method: str = "GET", body: str | None = None, limit_s: float = 30
) -> tuple[int, str]:
    """The status and the body. Raises OSError or HTTPException if the server doesn't answer."""
    connection = http.client.HTTPConnection(*address, timeout=limit_s)
    try:
        connection.request(method, path, body)
        response = connection.getresponse()
        return response.status, response.read().decode()
    finally:
        connection.close()
