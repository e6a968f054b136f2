"""A store of lists with keep() and two copies, as HANDOFF.md shows one. list_store.cpp is the same in C++.

    list_store.py ID HOST PORT

It runs with the library of the last release too. Requests and replies are lines of JSON. A client's request covers all
keys, and the reply has those that this process could serve:

    ["add", ITEM]   appends the item: {key: the ids of the processes that have stored it}
    ["read"]        {key: its list}
    ["state"]       what this process has, and what it knows of the service
    ["time", N]     the seconds of one hold, as the mean of N
"""

import contextlib
import json
import logging
import socket
import socketserver
import sys
import threading
import time

import memberd

ID, HOST, PORT = sys.argv[1], sys.argv[2], int(sys.argv[3])
KEYS = [f"key-{number}" for number in range(16)]
COPY_S, TAKE_S = 0.3, 1
store = {}


def ask(peer, timeout, *request):
    with socket.create_connection((peer.host, peer.port), timeout) as link, link.makefile() as lines:
        link.sendall(json.dumps(request).encode() + b"\n")
        if (reply := json.loads(lines.readline() or "null")) is None:
            raise OSError(f"{peer.name} refuses")
        return reply


def take(keys):
    for source, some in keys.sources():
        store.update({key: items for key, items in ask(source, TAKE_S, "all").items() if some.contains(key)})


def forget(keys):
    for key in [key for key in list(store) if keys.contains(key)]:
        del store[key]


def serve_all(item):
    """Without an item, the replicas only confirm the token. A replica that fails is not asked again."""
    served, failed = {}, set()
    for key in KEYS:
        with contextlib.suppress(memberd.Elsewhere, OSError), me.hold(key, wait=0) as held:
            if not (names := {one.name for one in held.copies}) & failed:
                items = [*store.get(key, []), item] if item else None
                failed |= names
                holders = [ask(one, COPY_S, "copy", key, items, held.token) for one in held.copies]
                failed -= names
                if item:
                    store[key] = items
                served[key] = [ID, *holders] if item else store.get(key, [])
    return served


def seconds_of_hold(count):
    own, began_at = list(serve_all(None)), time.thread_time()
    for number in range(count):
        with me.hold(own[number % len(own)]) as held:
            assert held.copies
    return (time.thread_time() - began_at) / count


def answer(verb, first=None, items=None, token=None):
    if verb == "copy":
        with me.hold(first, token, wait=COPY_S / 2):
            if items is not None:
                store[first] = items
        return ID
    if verb == "all":
        return {key: items for key, items in list(store.items()) if me.has(key)}
    if verb == "state":
        count = len(cluster.service("lists").instances())
        return {"is_settled": me.is_settled(), "count": count, "problem": str(me.problem), "items": dict(store)}
    return seconds_of_hold(first) if verb == "time" else serve_all(first)


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        with contextlib.suppress(OSError, ValueError, memberd.Elsewhere):
            if has_started.wait(TAKE_S):
                self.wfile.write(json.dumps(answer(*json.loads(self.rfile.readline()))).encode() + b"\n")


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True
    request_queue_size = 100


logging.basicConfig(format="%(asctime)s %(message)s", level=logging.INFO)
has_started = threading.Event()
threading.Thread(target=Server((HOST, PORT), Handler).serve_forever, daemon=True).start()
cluster = memberd.connect()
me = cluster.keep("lists", PORT, take=take, forget=forget, copies=2)
has_started.set()
threading.Event().wait()
