#!/usr/bin/env python3
"""Subscribes to the local agent, and prints who joins, dies or leaves, and which of 30 keys move."""

import signal

import memberd

signal.signal(signal.SIGINT, signal.SIG_DFL)  # Ctrl-C ends the program without a traceback.
keys = [f"user:{number}" for number in range(30)]
with memberd.connect() as cluster:
    for change in cluster.changes():  # first the present members, then each change
        print(change.name, "is", change.kind, flush=True)
        for key in keys:
            move = change.move_of(key)
            if move and move.from_:
                print(f"  {key} moves from {move.from_} to {move.to}", flush=True)
