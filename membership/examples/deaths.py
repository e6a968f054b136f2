#!/usr/bin/env python3
"""Prints each death that the local agent publishes, with plain ZeroMQ. Needs pyzmq and msgpack.

It misses what happens while it isn't connected. follow.py also takes snapshots, and so keeps a complete copy.
"""
# ruff: noqa: E401

import msgpack, os, signal, zmq

signal.signal(signal.SIGINT, signal.SIG_DFL)  # Ctrl-C ends the program without a traceback.
events = zmq.Context().socket(zmq.SUB)
events.connect(f"ipc://{os.environ.get('MEMBERD_RUNTIME_DIR', '/run/memberd')}/events.sock")
events.subscribe(b"")
while not events.poll(5000):  # The agent sends a heartbeat each second.
    print("no agent yet: is MEMBERD_RUNTIME_DIR set?", flush=True)
print("subscribed", flush=True)
while message := msgpack.unpackb(events.recv()):  # [1, "event", epoch, seq, event]
    if message[1] == "event" and message[4]["type"] == "dead":
        print(message[4]["member"]["name"], "is dead", flush=True)
