"""Plays thousands of members over the wire protocol, with encryption, so that a real agent can join a large cluster.

Each played member has a loopback address of its own, so the feeder needs a network namespace of its own: it listens on
all addresses. The members answer pings and syncs, ping the agents that they observe, and refute their deaths. They
announce each change once, and a sync repairs what an agent has missed. They take no part in key rotations or leases.
"""

from __future__ import annotations

import collections
import json
import multiprocessing
import multiprocessing.connection
import os
import pathlib
import random
import socket
import time
from collections.abc import Callable, Iterable
from typing import Any

import msgpack
import xxhash
import zmq
import zmq.utils.z85
from records import ALIVE, DEAD, KEY_MAX, LEFT, OBSERVER_RINGS, Record, SyncAnswer, Table, Wire, mix64

CLUSTER = "large"
PORT = 7000
SEED = f"127.1.0.1:{PORT}"
# The first members never change. They are the seed, the sender of all news, and the accusers of the dead.
STEADY_COUNT = 4
PING, ACK, PING_REQ, NACK, PROOF, GOSSIP, JOIN, WELCOME = 1, 2, 3, 4, 5, 6, 8, 9
SYNC, LEAVE, LEAVE_ACK, EVIDENCE_REQUEST, EVIDENCE, SERVICE_NEWS = 11, 12, 13, 14, 15, 16
LISTED_MS = 86_400_000  # In each ack, a member says that it has listed the agent as live for a day.
SILENCE_MS = 2800  # the silence that a member requires for a death, in its evidence
READY, DRAINING, ENDED = 0, 1, 3
UPDATES_PER_MESSAGE = 40
LEFT_KEPT_S = 3600  # An older leave means that the member is forgotten.


def name_of(number: int) -> str:
    return f"host-{number:05}.eu-central-1.compute.example.net"


def services_of(number: int) -> list[str]:
    """Three services run on all members, and `app-K` on 50."""
    return ["node", f"app-{number // 50}", "logs", "proxy", f"api-{number % 10}", f"cache-{number % 40}"]


class Feeder:
    """Runs in a process of its own: see FeederProcess. Its members exist once the first agent has asked to join."""

    def __init__(self, keys: pathlib.Path, count: int, instance_count: int) -> None:
        self.first_count, self.instance_count = count, instance_count
        self.table = Table()
        self.members: list[Record] = []
        self.by_host: dict[str, Record] = {}
        self.key_elements: Wire = []  # of the metadata: the members say of their keys what the first agent says
        self.agents: dict[str, Record] = {}
        self.ring_digests: dict[str, int] = {}  # by agent; 0 while its member list differs
        self.observers: dict[str, list[Record]] = {}  # by agent
        self.cut: set[str] = set()
        self.ephemerals: set[int] = set()
        self.answer_bytes: collections.Counter[int] = collections.Counter()  # by type of message
        self.are_agents_cut = False
        self.started = int(time.time()) - 1000

        secret = (keys / f"{(keys / 'in-use').read_text().strip()}.key").read_text().split()[1]
        self.secret = zmq.utils.z85.encode(bytes.fromhex(secret)) if len(secret) == 64 else secret.encode()
        self.context, self.poller = zmq.Context(), zmq.Poller()
        self.router = self.context.socket(zmq.ROUTER)
        self.router.curve_secretkey, self.router.curve_server = self.secret, True
        self.router.bind(f"tcp://0.0.0.0:{PORT}")
        self.poller.register(self.router, zmq.POLLIN)
        self.links: dict[tuple[str, str], Any] = {}  # by member and agent
        self.link_owners: dict[Any, str] = {}

    # What a script can ask for.

    def add(self) -> int:
        """Starts a new member, and returns its number."""
        self.announce(self.make(len(self.members), self.started))
        return len(self.members) - 1

    def kill(self, numbers: Iterable[int]) -> None:
        victims = [self.members[number] for number in numbers if number >= STEADY_COUNT]
        victims = [record for record in victims if record.state == ALIVE]
        for record in victims:
            record.state, record.accusers = DEAD, [name_of(number) for number in range(STEADY_COUNT)]
            self.table.put(record)
        self.observers.clear()
        for first in range(0, len(victims), UPDATES_PER_MESSAGE):
            self.tell(GOSSIP, [], [record.for_gossip() for record in victims[first : first + UPDATES_PER_MESSAGE]])

    def restart(self, number: int) -> None:
        """Starts a new run of a member, which may be dead."""
        self.cut.discard(name_of(number))
        self.announce(self.make(number, self.members[number].generation + 1))

    def restart_as_ephemeral(self, number: int) -> None:
        self.ephemerals.add(number)
        self.restart(number)

    def replace(self, number: int) -> int:
        """An ephemeral member joins, and this one leaves. Returns the newcomer's number."""
        self.ephemerals.add(len(self.members))
        newcomer = self.add()
        self.members[number].state = LEFT
        self.table.put(self.members[number])
        self.tell(GOSSIP, [], [self.members[number].for_gossip()])
        return newcomer

    def bytes_of_list(self) -> int:
        return sum(len(msgpack.packb(record.for_sync())) for record in self.members)

    def bytes_of_answers(self, *kinds: int) -> int:
        return sum(self.answer_bytes[kind] for kind in kinds)

    def cut_off(self, numbers: Iterable[int]) -> None:
        """These members run on, but the others declare them dead."""
        alive = [number for number in numbers if number >= STEADY_COUNT and self.members[number].state == ALIVE]
        self.cut.update(map(name_of, alive))
        self.kill(alive)

    def cut_off_agents(self) -> None:
        """No member answers the real agents, or sends them anything."""
        self.are_agents_cut = True

    def heal(self) -> None:
        self.are_agents_cut = False
        for name in sorted(self.cut):
            self.refute(self.table.by_name[name])
        self.cut.clear()

    def drain(self, number: int, index: int) -> None:
        """Drains the member's instance of services_of(number)[index], or makes it ready again."""
        instance = self.members[number].services[1 + index]
        instance[5] = DRAINING if instance[5] == READY else READY
        self.change_instance(self.members[number], instance)

    def start_or_end_job(self, number: int) -> None:
        """Starts an instance of `job`, which no service file declares, or ends it."""
        services = self.members[number].services
        if services[-1][1] == "job":
            instance = services.pop()
            instance[5] = ENDED
        else:
            services.append(instance := [0, "job", 1, 0, 1000, READY, 0, "", []])
        self.change_instance(self.members[number], instance)

    def change_at_random(self, seed: int, count: int) -> None:
        """Makes changes of all kinds. The same seeds in the same order give the same cluster."""
        chance = random.Random(seed)
        for _ in range(count):
            number, draw = chance.randrange(STEADY_COUNT, len(self.members)), chance.random()
            dead = [each for each, record in enumerate(self.members) if record.state == DEAD] if draw < 0.1 else []
            if draw < 0.2 or self.members[number].state != ALIVE:
                self.restart(chance.choice(dead) if dead else number)
            elif draw < 0.4:
                self.kill([number])
            elif draw < 0.5:
                self.add()
            elif draw < 0.53:
                self.cut_off(range(number, min(number + 20, len(self.members))))
            elif draw < 0.56:
                self.heal()
            elif draw < 0.7:
                self.start_or_end_job(number)
            else:
                self.drain(number, chance.randrange(self.instance_count))

    def truth(self) -> dict[str, dict[str, Any]]:
        """What an agent should show of each played member: its state, boot id, and the states of its instances."""
        return {
            record.name: {
                "state": "alive" if record.state == ALIVE else "dead",
                "id": f"{record.boot_id:016x}",
                "services": {
                    instance[1]: "ready" if instance[5] == READY else "draining"
                    for instance in (record.services[1:] if record.state == ALIVE else [])
                },
            }
            for record in self.members
            if record.state != LEFT
        }

    # The members.

    def make(self, number: int, generation: int) -> Record:
        services = services_of(number)[: self.instance_count]
        is_ephemeral = number in self.ephemerals
        declaration = {"version": generation * 1000, "services": sorted(services)}
        declaration |= {"ephemeral": True} if is_ephemeral else {}
        tags = ["memberd-declares-1", json.dumps(declaration, separators=(",", ":"))]
        tags += ["memberd-ephemeral", "600"] if is_ephemeral else []
        tags += ["os", "debian-13", "rack", f"r{number // 40}", "role", "worker"]
        host = bytes([127, 1 + number // 62500, number // 250 % 250, number % 250 + 1])
        address = bytes(10) + b"\xff\xff" + host + PORT.to_bytes(2, "big")
        boot_id = mix64(number ^ generation << 20) | 1
        metadata = [name_of(number), boot_id, address, f"zone-{number % 3}", 1000, 0, False, tags, *self.key_elements]
        first = generation << 15
        instances = [[first + 1 + i, name, 1, 8000 + i, 1000, READY, 0, "", []] for i, name in enumerate(services)]
        record = Record(metadata, generation, services=[first + len(services), *instances])
        self.members[number : number + 1] = [record]
        self.by_host[record.address[0]] = record
        self.table.put(record)
        return record

    def announce(self, record: Record) -> None:
        self.observers.clear()
        self.tell(GOSSIP, [], [record.for_gossip()])
        self.tell(SERVICE_NEWS, [[[record.name, record.boot_id, each] for each in record.services[1:]]])

    def refute(self, record: Record) -> None:
        record.state, record.accusers, record.incarnation = ALIVE, [], record.incarnation + 1
        self.table.put(record)
        self.announce(record)

    def change_instance(self, record: Record, instance: Wire) -> None:
        record.services[0] = instance[0] = record.services[0] + 1
        self.table.put(record)
        self.tell(SERVICE_NEWS, [[[record.name, record.boot_id, instance]]])

    def observers_of(self, agent: Record) -> list[Record]:
        if agent.name not in self.observers:
            alive = [record for record in self.members if record.state == ALIVE]
            self.observers[agent.name] = [
                min(alive, key=lambda record, k=ring: (agent.places[k] - record.places[k]) & KEY_MAX)  # type: ignore[misc]
                for ring in range(OBSERVER_RINGS)
            ]
        return self.observers[agent.name]

    # The wire.

    def pack(self, sender: Record, agent: str, kind: int, body: Wire, updates: list[Wire]) -> bytes:
        cluster = xxhash.xxh3_64_intdigest(CLUSTER.encode()) & 0xFFFFFFFF
        run = [sender.name, sender.boot_id, sender.generation, sender.incarnation]
        ring_digest = self.ring_digests.get(agent, 0)  # Gossip can tell of an agent before its first message.
        return msgpack.packb([1, kind, cluster, *run, self.table.digest, ring_digest, body, updates])

    def request(self, sender: Record, agent: Record, kind: int, body: Wire, updates: list[Wire]) -> None:
        if self.are_agents_cut or agent.state != ALIVE:
            return
        link = self.links.get((sender.name, agent.name))
        if link is None:
            link = self.links[sender.name, agent.name] = self.context.socket(zmq.DEALER)
            link.curve_publickey = link.curve_serverkey = zmq.curve_public(self.secret)
            link.curve_secretkey, link.linger, link.sndhwm = self.secret, 0, 0
            link.connect("tcp://{}:{}".format(*agent.address))
            self.poller.register(link, zmq.POLLIN)
            self.link_owners[link] = sender.address[0]
        link.send(self.pack(sender, agent.name, kind, body, updates))

    def tell(self, kind: int, body: Wire, updates: list[Wire] | None = None) -> None:
        for agent in self.agents.values():
            self.request(self.members[0], agent, kind, body, updates or [])

    def take_update(self, update: Wire) -> None:
        """Learns the records of real agents, and what they say of played members."""
        name, _, generation, incarnation, state, age_s, accusers, metadata = update[:8]
        known = self.table.by_name.get(name or metadata[0])
        if known is not None and known.name not in self.agents:
            if (generation, incarnation) != (known.generation, known.incarnation) or known.key not in self.table.by_key:
                return
            if state == DEAD and known.state == ALIVE:
                self.refute(known)
            elif state == LEFT:  # memberctl forget
                known.state, known.accusers = LEFT, accusers
                self.cut.discard(known.name)
                self.table.put(known)
                if age_s >= LEFT_KEPT_S:
                    self.table.remove(known)
        elif metadata and (known is None or (generation, incarnation) >= (known.generation, known.incarnation)):
            has_same_run = known is not None and known.generation == generation
            services = update[8:] or ([known.services, *known.details] if has_same_run else [[]])
            record = Record(metadata, generation, incarnation, state, services[0], services[1:])
            self.agents[record.name] = record
            self.table.put(record)

    def handle(self, host: str, data: bytes, reply: Callable[[bytes], Any]) -> None:
        message = msgpack.unpackb(data)
        if self.are_agents_cut or len(message) < 11:  # A refuse is shorter.
            return
        kind, agent, body, updates = message[1], message[3], message[9], message[10]
        if kind == JOIN and not self.members:
            self.key_elements = updates[0][7][8:]
            for number in range(self.first_count):
                self.make(number, self.started)
        member = self.by_host.get(host)
        if member is None or member.state != ALIVE:
            return
        for update in updates:
            self.take_update(update)
        # The feeder computes no ring, so the members agree with an agent that has all their records.
        self.ring_digests[agent] = message[8] if message[7] == self.table.digest else 0
        if answer := self.answer(member, kind, body):
            packed = self.pack(member, agent, *answer)
            self.answer_bytes[answer[0]] += len(packed)
            reply(packed)

    def answer(self, member: Record, kind: int, body: Wire) -> tuple[int, Wire, list[Wire]] | None:
        if kind == PING:
            return ACK, [body[0], 0, 0, 0, LISTED_MS], []
        if kind == PING_REQ:
            subject = self.table.by_name.get(body[1])
            is_alive = subject is not None and subject.state == ALIVE
            return (PROOF, [body[1], body[2], body[0], 0, True], []) if is_alive else (NACK, [body[0]], [])
        if kind == JOIN:
            sync = SyncAnswer(self.table, body[1], first=member)
            return WELCOME, [sync.items, 1], sync.updates
        if kind == SYNC:
            sync = SyncAnswer(self.table, body[0])
            return (SYNC, [sync.items], sync.updates) if sync.items or sync.updates else None
        if kind == EVIDENCE_REQUEST:
            return EVIDENCE, [body[0], [], SILENCE_MS], []
        return (LEAVE_ACK, [body[0]], []) if kind == LEAVE else None

    def receive(self) -> None:
        peer, frame = self.router.recv_multipart(copy=False)
        try:
            # The address that the agent has dialled says which member it means.
            with socket.socket(fileno=os.dup(int(frame.get(zmq.SRCFD)))) as connection:
                host = connection.getsockname()[0]
        except OSError:
            return  # The connection has ended meanwhile.
        self.handle(host, frame.bytes, lambda data: self.router.send_multipart([peer.bytes, data]))

    def ping(self, turn: int) -> None:
        """An agent gets one ping a second. It doubts deaths from a silent sender, so the first member takes a turn."""
        for agent in self.agents.values():
            pingers = [self.members[0], *self.observers_of(agent)]
            self.request(pingers[turn % len(pingers)], agent, PING, [turn], [])

    def run(self, pipe: multiprocessing.connection.Connection) -> None:
        self.poller.register(pipe.fileno(), zmq.POLLIN)
        turn, next_ping = 0, time.monotonic()
        while True:
            for ready, _ in self.poller.poll(max(0, int(1000 * (next_ping - time.monotonic())) + 1)):
                if ready is self.router:
                    self.receive()
                elif ready in self.link_owners:
                    self.handle(self.link_owners[ready], ready.recv(), ready.send)
                else:
                    name, arguments = pipe.recv()
                    pipe.send(getattr(self, name)(*arguments))
            if time.monotonic() >= next_ping:
                self.ping(turn)
                turn, next_ping = turn + 1, time.monotonic() + 1


class FeederProcess:
    """Has the functions of Feeder. The members answer in time even while the calling script is busy."""

    def __init__(self, keys: pathlib.Path, count: int, instance_count: int = 6) -> None:
        self.pipe, other_end = multiprocessing.Pipe()
        self.process = multiprocessing.get_context("fork").Process(
            target=lambda: Feeder(keys, count, instance_count).run(other_end), daemon=True
        )
        self.process.start()
        other_end.close()  # So a call fails if the process has ended.

    def __getattr__(self, name: str) -> Callable[..., Any]:
        def call(*arguments: Any) -> Any:
            self.pipe.send((name, arguments))
            return self.pipe.recv()

        return call

    def stop(self) -> None:
        self.process.kill()
        self.process.join()
