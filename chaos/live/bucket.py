"""A storage bucket that decides who may run, in a network namespace of its own. It can be slow, lose requests and
answers, and repeat writes."""

import ctypes
import json
import os
import pathlib
import random
import sys
import threading
import time
import types
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2]))

from cluster import Failed, Network  # noqa: E402
from tests.support.storage import Storage  # noqa: E402

CLONE_NEWNET = 0x40000000
PORT = 9000
Answer = tuple[int, str, bytes]


def enter(namespace: str) -> None:
    """Moves this thread, and those that it starts, into the network namespace."""
    with open(f"/run/netns/{namespace}") as target:
        if ctypes.CDLL(None).setns(target.fileno(), CLONE_NEWNET) != 0:
            raise Failed(f"this thread can't enter the namespace {namespace}")


class BadStorage(Storage):
    """Refuses second writers, whatever else it does."""

    def __init__(self, address: str) -> None:
        self.is_bad = self.is_silent = False
        super().__init__(PORT, address=address)

    def carry_out(self, request: Any, text: bytes) -> Answer | None:
        if self.is_silent:
            time.sleep(20)
            return None
        if not self.is_bad:
            return super().carry_out(request, text)
        time.sleep(random.choice((0, 0.1, 1, 3)) * random.random())  # The sender may have given up in the meantime.
        fate = random.random()
        if fate < 0.1:
            return None
        answer = super().carry_out(request, text)
        if fate < 0.3:
            same = types.SimpleNamespace(command=request.command, path=request.path, headers=request.headers)
            threading.Timer(random.uniform(0, 8), super().carry_out, (same, text)).start()
        if fate > 0.9:
            time.sleep(random.uniform(0, 10))
            return None
        return answer


class Bucket:
    """The store of `memberctl run` in chaos/failover, as `machines.Store` is with etcd."""

    url = "s3://bucket/office"
    away_s, cut_s = 180, 70  # Each machine asks once a minute while all is well.

    def __init__(self, network: Network, name: str) -> None:
        self.addresses = {name: network.addresses[name]}
        self.storage: BadStorage | None = None
        starter = threading.Thread(target=self.start, args=(name,))
        starter.start()
        starter.join()
        if self.storage is None:
            raise Failed("the storage can't be started")
        os.environ.update(self.storage.environment())

    def start(self, name: str) -> None:
        enter(name)
        self.storage = BadStorage(self.addresses[name])

    def freeze(self) -> None:
        self.storage.is_silent = True

    def spoil(self) -> None:
        self.storage.is_bad = True

    def repair(self) -> None:
        self.storage.is_bad = self.storage.is_silent = False

    def slot(self) -> str:
        """What the bucket says of the service's only slot, or an empty text."""
        found = json.loads(self.storage.objects.get("/bucket/office/db.json", b'{"keys": {}}'))
        return found["keys"].get("slot/000", {"value": ""})["value"]
