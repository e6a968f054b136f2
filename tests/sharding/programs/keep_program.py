#!/usr/bin/env python3
"""The two programs of HANDOFF.md, for support/keep_client.py. A request is a line of JSON: the name of a function, and
its arguments.

keep_program.py RUNTIME_DIR SERVICE PORT OPTIONS

OPTIONS is JSON: `database` is a folder; without it, there are replicas. With one copy, it has `may_lose_writes`.
"""

import functools
import json
import os
import pathlib
import socket
import socketserver
import sys
import threading

import memberd

options, values = json.loads(sys.argv[4]), {}
database = options.get("database") and pathlib.Path(options["database"])
gate, at_gate = threading.Event(), threading.Event()


def pass_gate(name):
    if options.get("gate") == name:
        at_gate.set()
        if not gate.wait(0 if options.get("gate_raises") else None):
            raise OSError("the gate is closed")


def ask(instance, *words):
    with socket.create_connection((instance.host, instance.port), options.get("timeout", 5)) as connection:
        connection.sendall(json.dumps(words).encode() + b"\n")
        answer = json.loads(connection.makefile().readline() or "null")
    if answer is None:
        raise OSError("refused")
    return answer


def give(keys):
    if values:  # Not at start-up, where one instance may get all keys before the other joins.
        pass_gate("give")
    for key, value in list(values.items()):
        if database and keys.contains(key):
            (database / key).write_text(str(value))


def take(keys):
    for source, some in keys.sources():
        pass_gate("take")
        values.update({key: value for key, value in ask(source, "everything").items() if some.contains(key)})


def forget(keys):
    if any(map(keys.contains, list(values))):
        pass_gate("forget")
    for key in [key for key in list(values) if keys.contains(key)]:
        del values[key]


def everything():
    return {key: value for key, value in list(values.items()) if me.has(key)}


def step(key, gate_name=None):
    with me.hold(key, wait=0.2) as held:
        value = 1 + (
            values.get(key) or (int((database / key).read_text()) if database and (database / key).exists() else 0)
        )
        pass_gate(gate_name or "")
        for replica in held.copies:
            ask(replica, "copy", key, value, held.token)
        values[key] = value
        return value


def copy(key, value, token):
    with me.hold(key, token):
        values[key] = value
    return True


def token(key):
    with me.hold(key, wait=0.2) as held:
        return held.token


def refusal(key):
    try:
        with me.hold(key, wait=0.2):
            return ""
    except memberd.Elsewhere as error:
        return str(error)


def forget_member(name):
    cluster.forget(name)
    return True


def end_server():
    server.shutdown()


def set_weight(weight):
    me.set_weight(weight)


def without(name, keys):
    """The keys whose replica set lacks that instance."""
    return [
        key
        for key in keys
        if name not in [one.name for one in cluster.service(me.service).owners(key, options.get("copies", 1))]
    ]


@functools.cache
def ring_changes():
    return cluster.service(me.service).ring_changes()


def await_first_ring():
    """Returns at once at the first call, and later when the loop over rings begins again."""
    return any(not before.instances for before, _ in ring_changes())


def status():
    return {
        "name": me.name,
        "is_settled": me.is_settled(),
        "problem": str(me.problem),
        "is_at_gate": at_gate.is_set(),
        "owners": sorted(one.name for one in cluster.service(me.service).instances() if one.weight > 0),
    }


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        name, *arguments = json.loads(self.rfile.readline())
        try:
            answer = {**globals(), "open_gate": gate.set, "abort": os.abort, "_exit": lambda: os._exit(3)}[name](
                *arguments
            )
        except (memberd.Elsewhere, OSError):
            answer = None
        self.wfile.write(json.dumps(answer).encode() + b"\n")


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True


cluster = memberd.join(**options["join"]) if "join" in options else memberd.connect(sys.argv[1])
me = cluster.keep(
    sys.argv[2],
    int(sys.argv[3]),
    give=give if database or options.get("gives") else None,
    take=None if database else take,
    forget=forget,
    copies=options.get("copies", 1),
    limit=options.get("limit", 30),
    **({"may_lose_writes": True} if options.get("may_lose_writes", options.get("copies", 1) == 1) else {}),
)
server = Server((options.get("host", "127.0.0.1"), int(sys.argv[3])), Handler)
server.serve_forever(0.05)
