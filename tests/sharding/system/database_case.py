"""For the tests of shard(database=...): an agent, the same calls with threads and with asyncio, and a TCP relay.

Importing it moves the process into namespaces of its own, and takes the path of memberd from the command line.
"""

import asyncio
import concurrent.futures
import contextlib
import itertools
import logging
import os
import socket
import sys
import tempfile
import threading
import unittest

from tests.support.agents import start_agent
from tests.support.machines import enter_own_world, until

import memberd
import memberd.aio
import memberd.database.threaded

enter_own_world()

MEMBERD = os.path.abspath(sys.argv.pop(1))
ROOT = unittest.enterModuleContext(tempfile.TemporaryDirectory(prefix="memberd-database-"))
NUMBERS = itertools.count()


def start_module_agent():
    logging.getLogger("memberd").addHandler(logging.NullHandler())
    agent = start_agent(MEMBERD, ROOT, "ash", 7747, 7747)
    unittest.addModuleCleanup(agent.communicate)
    unittest.addModuleCleanup(agent.kill)


class Relay:
    """Between a shard and PostgreSQL. With `on_answer` set, it calls that instead of passing the server's bytes on."""

    def __init__(self, case, server):
        self.listener, self.on_answer = case.enterContext(socket.create_server(("127.0.0.1", 0))), None
        self.host, self.port = server.host, server.port  # where new connections lead
        self.url = server.url.replace(str(server.port), str(self.listener.getsockname()[1]))
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                client, server = self.listener.accept()[0], socket.create_connection((self.host, self.port))
                for arguments in (client, server, False), (server, client, True):
                    threading.Thread(target=self.pump, args=arguments, daemon=True).start()

    def pump(self, source, target, is_answer):
        with source, contextlib.suppress(OSError):
            while data := source.recv(65536):
                if is_answer and self.on_answer:
                    self.on_answer(target)
                else:
                    target.sendall(data)
            target.shutdown(socket.SHUT_RDWR)


class Threads:
    def open(self, **options):
        return self.enterContext(memberd.connect(f"{ROOT}/ash")).shard(self.service, 0, **options)

    def change(self, rooms, key, function):
        with rooms.hold(key) as room:
            room.value = function(room.value)

    def read(self, rooms, key):
        return rooms.read(key)

    def stop(self, rooms):
        rooms.stop()


class Asyncio:
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, daemon=True).start()

    def wait(self, awaitable):
        async def work():
            return await awaitable

        return asyncio.run_coroutine_threadsafe(work(), self.loop).result()

    def open(self, **options):
        cluster = self.wait(memberd.aio.connect(f"{ROOT}/ash"))
        self.addCleanup(lambda: self.wait(cluster.close()))
        return self.wait(cluster.shard(self.service, 0, **options))

    def change(self, rooms, key, function):
        async def work():
            async with rooms.hold(key) as room:
                room.value = function(room.value)

        self.wait(work())

    def read(self, rooms, key):
        return self.wait(rooms.read(key))

    def stop(self, rooms):
        self.wait(rooms.stop())


class Rooms:
    """Each test has a service of its own, whose values are lists. A subclass adds Threads or Asyncio, and `url`."""

    def setUp(self):
        self.service = f"chat-{next(NUMBERS)}"
        self.pool = self.enterContext(concurrent.futures.ThreadPoolExecutor(40))

    def shard(self, **options):
        rooms = self.open(**{"database": self.url, "default": list, **options})
        until(rooms.is_settled, "the shard has its keys", 60)
        return rooms

    def say(self, rooms, key, text):
        self.change(rooms, key, lambda lines: lines + [text])

    def outcome(self, rooms, key, text):
        try:
            return self.say(rooms, key, text)
        except memberd.Error as error:
            return type(error)
