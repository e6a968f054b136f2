"""Sends requests to an agent's control socket, as LOCAL_API.md specifies them.

It uses the standard library alone, because the injector runs on a victim that has only python3.
"""

from __future__ import annotations

import io
import json
import os
import socket
import struct
from typing import Any, BinaryIO

from .system import Failed

Document = dict[str, Any]

TIMEOUT_S = 15
# ZMTP 3.0 (https://rfc.zeromq.org/spec/23): the greeting, the command READY, and the flags of a frame.
GREETING = b"\xff\0\0\0\0\0\0\0\0\x7f\x03\0NULL".ljust(64, b"\0")
READY = b"\x04\x1c\x05READY\x0bSocket-Type\0\0\0\x06DEALER"
LONG_FRAME = 2
# MessagePack's first bytes, with the struct format of the number or length that follows.
CONSTANTS = {0xC0: None, 0xC2: False, 0xC3: True}
NUMBERS = dict(zip(range(0xCA, 0xD4), "fdBHIQbhiq"))
LENGTHS = dict(zip(range(0xD9, 0xE0), "BHIHIHI"))


class Refused(Failed):
    """The agent has answered with an error."""

    def __init__(self, error: Document) -> None:
        super().__init__(error["message"])
        self.code = error["code"]


def pack(value: Any) -> bytes:
    if isinstance(value, int):
        return struct.pack(">BQ", 0xCF, value)
    if isinstance(value, str):
        text = value.encode(errors="surrogateescape")
        return struct.pack(">BI", 0xDB, len(text)) + text
    if isinstance(value, list):
        return struct.pack(">BI", 0xDD, len(value)) + b"".join(map(pack, value))
    return struct.pack(">BI", 0xDF, len(value)) + b"".join(pack(key) + pack(one) for key, one in value.items())


def read_number(stream: BinaryIO, form: str) -> Any:
    return struct.unpack(f">{form}", stream.read(struct.calcsize(f">{form}")))[0]


def unpack(stream: BinaryIO) -> Any:
    first = read_number(stream, "B")
    if first < 0x80 or first >= 0xE0:
        return first if first < 0x80 else first - 0x100
    if first in CONSTANTS:
        return CONSTANTS[first]
    if first in NUMBERS:
        return read_number(stream, NUMBERS[first])
    length = read_number(stream, LENGTHS[first]) if first in LENGTHS else first & (0x1F if first >= 0xA0 else 0x0F)
    if first < 0x90 or first >= 0xDE:
        return {unpack(stream): unpack(stream) for _ in range(length)}
    if first < 0xA0 or first >= 0xDC:
        return [unpack(stream) for _ in range(length)]
    return stream.read(length).decode(errors="replace")


def read_frame(stream: BinaryIO) -> bytes:
    return stream.read(read_number(stream, "Q" if read_number(stream, "B") & LONG_FRAME else "B"))


def read_reply(stream: BinaryIO) -> Any:
    """Joins the pages of a reply."""
    result: Any = None
    status = "more"
    while status == "more":
        status, page = unpack(io.BytesIO(read_frame(stream)))[2:4]
        if status == "error":
            raise Refused(page)
        if result is None:
            result = page
        elif isinstance(page, list):
            result += page
        else:
            result.update({key: result.get(key, []) + one for key, one in page.items() if isinstance(one, list)})
    pieces = []  # of a value that exceeds a page
    for key, text, is_last in result.pop("whole", []) if isinstance(result, dict) else []:
        pieces.append(text)
        if is_last:
            result[key], pieces = json.loads("".join(pieces)), []
    return result


def ask(runtime_dir: str, operation: str, timeout_s: float = TIMEOUT_S, **arguments: Any) -> Any:
    request = pack([1, 1, operation, {key: value for key, value in arguments.items() if value is not None}])
    try:
        with socket.socket(socket.AF_UNIX) as client, client.makefile("rb") as stream:
            client.settimeout(timeout_s)
            try:
                client.connect(f"{runtime_dir}/control.sock")
            except PermissionError:
                client.connect(f"{runtime_dir}/read/control.sock")
            client.sendall(GREETING + READY)
            stream.read(len(GREETING))
            read_frame(stream)
            client.sendall(struct.pack(">BQ", LONG_FRAME, len(request)) + request)
            return read_reply(stream)
    except OSError as error:
        raise Failed(f"no agent answers in {runtime_dir}: {error.strerror or error}") from None
    except struct.error:
        raise Failed(f"the agent in {runtime_dir} has closed the connection") from None


def default_runtime_dir() -> str:
    base = os.environ.get("XDG_RUNTIME_DIR")
    own = f"{base}/memberd" if base else f"/tmp/memberd-{os.geteuid()}"
    has_own = os.geteuid() != 0 and os.path.exists(f"{own}/control.sock") and os.stat(own).st_uid == os.geteuid()
    return os.environ.get("MEMBERD_RUNTIME_DIR") or (own if has_own else "/run/memberd")
