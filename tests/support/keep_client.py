"""Sends requests to processes of programs/keep_program.py. Each `program` has an `address`: its host and its port."""

import functools
import json
import socket

from tests.support import SOURCES
from tests.support.waits import wait_until

PROGRAM = SOURCES / "tests/sharding/programs/keep_program.py"
KEYS = [f"key-{i}" for i in range(30)]


until = functools.partial(wait_until, limit_s=45, pause_s=0.05)


def call(program, *words):
    """None: no answer, or the key is elsewhere."""
    try:
        with socket.create_connection(program.address, 40) as connection:
            connection.sendall(json.dumps(words).encode() + b"\n")
            return json.loads(connection.makefile().readline() or "null")
    except OSError:
        return None


def status(program):
    return until(lambda: call(program, "status"), "the program answers")


def settle(*programs):
    names = sorted(status(program)["name"] for program in programs)
    until(lambda: all(one["is_settled"] and one["owners"] == names for one in map(status, programs)), f"{names} settle")


def step_all(*programs, keys=KEYS):
    """The set of the new values."""
    return {
        until(lambda: next(filter(None, (call(one, "step", key) for one in programs)), None), f"{key} is served")
        for key in keys
    }
