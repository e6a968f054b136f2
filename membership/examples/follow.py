#!/usr/bin/env python3
"""Keeps a copy of the cluster's membership, and prints it after every change.

    follow.py RUNTIME_DIR      (such as /run/memberd)

An example for LOCAL_API.md: the step numbers below are those of section 4. Needs pyzmq and msgpack.
"""

import json
import signal
import sys

import msgpack
import zmq

signal.signal(signal.SIGINT, signal.SIG_DFL)  # Ctrl-C ends the program without a traceback.
runtime_dir = sys.argv[1]
context = zmq.Context()
events, control = context.socket(zmq.SUB), context.socket(zmq.DEALER)
for socket, name in ((events, "events"), (control, "control")):
    socket.linger = 0
    socket.connect(f"ipc://{runtime_dir}/{name}.sock")
events.subscribe(b"")

view: dict[str, dict] = {}
epoch, seq, request_id = None, 0, 0


def snapshot() -> None:
    """Replaces the copy by a new snapshot (steps 1 to 3). Events that arrive meanwhile wait in the SUB socket."""
    global view, epoch, seq, request_id
    while True:
        request_id += 1
        control.send(msgpack.packb([1, request_id, "snapshot", {}]))
        members = []
        while control.poll(3000):
            _, answered, status, payload = msgpack.unpackb(control.recv())[:4]
            if answered == request_id and status in ("ok", "more"):
                members += payload["members"]
                if status == "ok":
                    view, epoch, seq = {m["name"]: m for m in members}, payload["epoch"], payload["seq"]
                    return report({"type": "snapshot"})


def report(event: dict) -> None:
    states = {name: member["state"] for name, member in sorted(view.items())}
    print(json.dumps({"type": event["type"], "epoch": epoch, "seq": seq, "states": states}), flush=True)


snapshot()
while True:
    if not events.poll(5000):
        snapshot()  # Step 6: the agent is silent. This returns when it answers again.
    else:
        _, kind, its_epoch, its_seq, *event = msgpack.unpackb(events.recv())
        expected = seq + 1 if kind == "event" else seq
        if kind not in ("event", "heartbeat") or (its_epoch == epoch and its_seq < expected):
            continue  # Step 4: the copy already has this event.
        if its_epoch != epoch or its_seq != expected:
            snapshot()  # Step 5: something was missed. The new snapshot includes this event.
        elif kind == "event":
            seq, event = its_seq, event[0]
            if event["type"] == "forgotten":
                view.pop(event["member"]["name"], None)
            elif event["type"] in ("alive", "suspect", "dead", "left", "updated", "service", "link"):
                view[event["member"]["name"]] = event["member"]
            elif event["type"] == "keys":
                for instance in view[event["name"].rsplit("/", 2)[0]]["services"]:
                    if instance["name"] == event["name"]:
                        instance["keys"] = event["keys"]
            report(event)
