"""Machines that each run an agent and a list_store, clients that write to all, and the judge of what they lose.

Requires enter_own_world(). A machine is a network namespace. The clients reach every machine, also in a partition.
"""

import collections
import compileall
import contextlib
import ctypes
import dataclasses
import itertools
import json
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time
import uuid

from tests.support import SOURCES
from tests.support.commands import must, run
from tests.support.namespaces import NetworkNamespace
from tests.support.waits import poll

PYTHON_STORE = SOURCES / "tests/sharding/programs/list_store.py"
KEY_COUNT, PORT = 16, 7000
WRITE_PAUSE_S, SETTLE_S = 0.6, 90
STOP_S = 45  # In a partition, an agent waits for 36 s (KEEP.md, "Start and stop").
HEAL_STOP_S = 12  # A replica that still runs then waits for the other side, which no timer ends.
OTHER_HISTORY = "founded twice"  # in the problem of an instance that has left the ring


class Loss(Exception):
    pass


class Outage(Exception):
    pass


@dataclasses.dataclass(frozen=True)
class Version:
    programs: pathlib.Path
    library: pathlib.Path
    has_cpp_store: bool = True
    misses_signals: bool = False  # The Python library of 0.13.0 misses a SIGTERM that another thread takes.

    def compiled_in(self, folder):
        """With a copy of the library, because each start would otherwise compile that again."""
        shutil.copytree(self.library / "memberd", folder / "memberd")
        compileall.compile_dir(folder, quiet=1)
        return dataclasses.replace(self, library=folder)


def ask(address, *request, port=PORT, timeout=5):
    """None if the store doesn't answer."""
    with contextlib.suppress(OSError, ValueError):
        with socket.create_connection((address, port), timeout) as link, link.makefile() as lines:
            link.sendall(json.dumps(request).encode() + b"\n")
            return json.loads(lines.readline())
    return None


class Network:
    """Five machines on a bridge. Clusters use them one after the other."""

    def __init__(self, number):
        bridge = f"lists{number}"
        must("ip", "link", "add", bridge, "up", "address", f"02:00:00:00:00:{number:02x}", "type", "bridge")
        must("ip", "address", "add", f"10.9.{number}.254/24", "dev", bridge)
        self.addresses = [f"10.9.{number}.{host}" for host in range(1, 6)]
        self.spaces = [
            NetworkNamespace(f"{bridge}-{index}", address, bridge, also=["--mount"])
            for index, address in enumerate(self.addresses)
        ]


class Machine:
    def __init__(self, name, address, space, folder, version):
        self.name, self.address, self.space, self.folder, self.version = name, address, space, folder, version
        self.agent = self.program = self.id = None
        self.has_rules = self.may_miss_signal = False
        folder.mkdir(parents=True)
        self.boot()
        must(*space.inside, "mount", "-n", "--bind", folder / "boot", "/proc/sys/kernel/random/boot_id")

    def __repr__(self):
        return self.name

    def boot(self):
        (self.folder / "boot").write_text(f"{uuid.uuid4()}\n")

    def spawn(self, log, *command):
        variables = {"MEMBERD_RUNTIME_DIR": f"{self.folder}/run", "PYTHONPATH": str(self.version.library)}
        with (self.folder / log).open("a") as output:
            return subprocess.Popen(
                [*self.space.inside, *map(str, command)], env=os.environ | variables, stdout=output, stderr=output
            )

    def is_damped(self):
        """After repeated deaths, it gets no keys for up to ten minutes, and its instance isn't settled."""
        command = self.version.programs / "memberctl", "--runtime-dir", self.folder / "run", "--json", "members"
        code, said = run(*command)
        return code == 0 and any(
            one["name"] == self.name and "memberd-damped" in one["tags"] for one in json.loads(said)
        )

    def block(self, others, verdict):
        if others or self.has_rules:
            rules = "".join(
                f"ip saddr {one.address} meta l4proto tcp {verdict}; ip saddr {one.address} drop; " for one in others
            )
            chain = f"chain input {{ type filter hook input priority 0; {rules}}}"
            must(*self.space.inside, "nft", f"flush ruleset; table ip partition {{ {chain}; }}")
        self.has_rules = bool(others)


class Cluster:
    """Use it with `with`. `holders` has each acknowledged write, and the processes that must not lose it."""

    def __init__(self, network, size, folder, version):
        self.folder, self.began_at, self.numbers = folder, time.monotonic(), itertools.count(1)
        self.machines = [
            Machine(name, address, space, folder / name, version)
            for name, address, space in zip("abcde"[:size], network.addresses, network.spaces)
        ]
        self.holders, self.ended, self.counts = {}, set(), collections.Counter()
        self.is_partitioned = self.is_closed = False
        self.clients = [threading.Thread(target=self.write, args=[one], daemon=True) for one in self.machines]
        self.client_locks = {one: threading.Lock() for one in self.machines}

    def __enter__(self):
        for client in self.clients:
            client.start()
        return self

    def __exit__(self, *_):
        self.is_closed = True
        for machine in self.machines:
            for process in filter(None, (machine.program, machine.agent)):
                process.kill()
                process.wait()
            machine.block([], "")
            must(*machine.space.inside, "umount", "-n", "/proc/sys/kernel/random/boot_id")
        for client in self.clients:
            client.join()

    def note(self, event, *details):
        self.counts[event] += 1
        with (self.folder / "schedule.log").open("a") as log:
            print(time.strftime("%T"), f"{time.monotonic() - self.began_at:5.1f}", event, *details, file=log)

    def running(self):
        return [one for one in self.machines if one.program]

    def write(self, machine):
        while not self.is_closed:
            with self.client_locks[machine]:
                item, was_partitioned = f"{machine}{next(self.numbers)}", self.is_partitioned
                for key, holders in (machine.program and ask(machine.address, "add", item) or {}).items():
                    self.holders[key, item] = set(holders)
                    self.counts["writes"] += 1
                    self.counts["writes in a partition"] += was_partitioned and self.is_partitioned
                    self.counts["writes without a replica"] += len(holders) == 1
            time.sleep(WRITE_PAUSE_S)

    def start_agent(self, machine):
        seeds = ",".join(one.address for one in self.machines)
        machine.agent = machine.spawn(
            "agent.log",
            machine.version.programs / "memberd",
            *("--name", machine.name, "--cluster", "lists", "--bind", f"{machine.address}:7747", "--join", seeds),
            *("--insecure", "--profile", "local", "--data-dir", machine.folder / "data"),
        )

    def start_program(self, machine, in_cpp):
        machine.id, in_cpp = f"{machine}.{next(self.numbers)}", in_cpp and machine.version.has_cpp_store
        command = [machine.version.programs / "list_store"] if in_cpp else [sys.executable, PYTHON_STORE]
        poll(lambda: self.has_agent_started(machine), STOP_S, 0.05)
        machine.program = machine.spawn(f"{machine.id}.log", *command, machine.id, machine.address, PORT)
        machine.may_miss_signal = machine.version.misses_signals
        self.note(f"starts in {'C++' if in_cpp else 'Python'}", machine.id)

    def has_agent_started(self, machine):
        with socket.socket(socket.AF_UNIX) as link:
            return link.connect_ex(f"{machine.folder}/run/control.sock") == 0

    def end_agent(self, machine, how):
        agent, machine.agent = machine.agent, None
        self.end(agent, how, f"the agent of {machine}")

    def end_program(self, machine, how):
        self.end(machine.program, how, machine.id, to_main_thread=machine.may_miss_signal)
        machine.program = None
        self.ended.add(machine.id)

    def end(self, process, how, name, to_main_thread=False):
        if process.poll() is not None:
            raise Outage(f"{name} has ended by itself, with {process.returncode}")
        if to_main_thread:
            ctypes.CDLL(None).tgkill(process.pid, process.pid, int(how))
        else:
            process.send_signal(how)
        is_replica = any(process is one.program for one in self.machines)
        if is_replica and not poll(lambda: process.poll() is not None, HEAL_STOP_S, 0.05) and self.is_partitioned:
            self.note("heals for a stop")
            self.partition([], "")
        try:
            process.wait(STOP_S)
        except subprocess.TimeoutExpired:
            process.kill()
            raise Outage(f"{name} has outlived {how.name} by {STOP_S} s") from None

    def partition(self, side, verdict):
        for machine in self.machines:
            machine.block([one for one in self.machines if (one in side) != (machine in side)], verdict)
        self.is_partitioned = bool(side)

    def settle(self):
        """Requires a healed network, and all agents. Waits until all keys are served, and judges their lists."""
        found = {}

        def is_whole():
            with contextlib.ExitStack() as locks:
                if not self.has_settled(found):
                    return False
                for lock in self.client_locks.values():
                    locks.enter_context(lock)
                served = [
                    (key, items) for one in self.running() for key, items in (ask(one.address, "read") or {}).items()
                ]
                if len({key for key, _ in served}) < KEY_COUNT or not self.has_settled(found):
                    return False
                self.judge(served, found)
                return True

        if not poll(is_whole, SETTLE_S, 0.25):
            states = {one: state and {**state, "items": len(state["items"])} for one, state in found.items()}
            raise Outage(f"not all keys are served {SETTLE_S} s after the heal: {states}")
        self.note("checks")

    def has_settled(self, states):
        states.clear()
        states.update({one: ask(one.address, "state") for one in self.running()})
        if apart := {one: state for one, state in states.items() if state and OTHER_HISTORY in state["problem"]}:
            self.give_up_history(apart)
            return False
        return all(
            state and state["count"] == len(states) and (state["is_settled"] or not state["items"] and one.is_damped())
            for one, state in states.items()
        )

    def give_up_history(self, states):
        """Groups that start behind a firewall that rejects can each found the service. One of them leaves the ring at
        the heal, and must keep its data until an operator restarts it.
        """
        for machine, state in states.items():
            has_written = any(machine.id in holders for holders in list(self.holders.values()))
            if has_written and not state["items"]:
                raise Loss(f"{machine.id} has left the ring, and has discarded its lists")
            self.note("restarts of a second history", machine.id)
            self.end_program(machine, signal.SIGKILL)
        for machine in states:
            self.start_program(machine, in_cpp=True)

    def judge(self, served, states):
        """From now on, the holders of a write are those that have it: a handoff has relieved the earlier ones."""
        lists = collections.defaultdict(list)
        for key, items in served:
            lists[key].append(set(items))
        lost = {(key, item) for key, item in self.holders if not all(item in items for items in lists[key])}
        if wrong := {write: sorted(self.holders[write]) for write in sorted(lost) if self.holders[write] - self.ended}:
            examples = dict(itertools.islice(wrong.items(), 4))
            raise Loss(f"{len(wrong)} of {len(self.holders)} writes are lost though a holder runs, such as {examples}")
        self.counts["writes lost with all their holders"] += len(lost)
        self.holders = {write: set() for write in self.holders.keys() - lost}
        for machine, state in states.items():
            for write in ((key, item) for key, items in state["items"].items() for item in items):
                self.holders.get(write, set()).add(machine.id)
