"""The steps of save_release.py that save what agents record about members that are silent, lost or were long away."""

import json
import shutil
import signal
import socket
import time
import uuid

import msgpack

from tests.compat.system.release_cluster import NAMES
from tests.compat.system.released_formats import BOOT_ID
from tests.compat.system.save_gossip import save_table
from tests.compat.system.save_incidents import COMMON, EVIDENCE, start_ash_behind_relay
from tests.support.commands import expect
from tests.support.fake_clock import FakeClock
from tests.support.waits import poll, wait_until

REBOOTED, RELOCATED, MACHINE_ANSWERED = 22, 23, 24  # kinds of evidence
STATE, SUSPECT = 4, 1  # the place of the state in an update, and the state of a postponed death


def with_clock(clock):
    return "env", *(f"{name}={value}" for name, value in clock.env.items())


def wait_for_states(cluster, *states):
    wait_until(lambda: tuple(cluster.states().values()) == states, lambda: f"{cluster.states()} become {states}", 60)


def save_lost_members(cluster, _, target):
    """The data directory, the tags and the `info` of ash, which has lost birch and cedar. Of its seeds, one was birch,
    and two have never answered."""

    def tags():
        return cluster.ask("members")[0]["tags"]

    clock, saved = FakeClock(cluster.root), target / "lost-members"
    for port in 7760, 7761:
        cluster.stack.enter_context(socket.create_server(("127.0.0.1", port)))
    seeds = (word for port in (7748, 7760, 7761) for word in ("--join", f"127.0.0.1:{port}"))
    ash = cluster.agent("ash", 7747, *COMMON, *seeds, wrapper=with_clock(clock))
    peers = [cluster.agent(name, port, *COMMON) for port, name in enumerate(NAMES[1:], 7748)]
    wait_for_states(cluster, "alive", "alive", "alive")
    time.sleep(5)  # Members count as lost only if they were alive together.
    for peer in peers:
        peer.kill()
    wait_for_states(cluster, "alive", "dead", "dead")
    wait_until(lambda: cluster.ask("info")["smaller_side"], "both count as lost")
    clock.jump(330)
    wait_until(lambda: "memberd-lost" in tags(), lambda: f"ash announces its loss: {tags()}", 60)
    wait_until(lambda: (cluster.ask("info")["unmet_seeds"] or {}).get("may_be_other_half"), "two seeds are overdue", 90)
    saved.mkdir()
    (saved / "tags.json").write_text(json.dumps(tags()) + "\n")
    (saved / "info.json").write_text(json.dumps(cluster.ask("info")) + "\n")
    ash.kill()
    for name in "state", "id", "lost", "seeds":
        shutil.copy(cluster.root / "ash.data" / name, saved)


def save_long_absence(cluster, _, target):
    """The table of ash's restart after a pause of 11 minutes, before birch has confirmed the death of cedar."""
    clock = FakeClock(cluster.root)
    common = "--insecure", "--cluster", "prod", "--join", "127.0.0.1:7746"
    ash = cluster.agent("ash", 7746, *common, wrapper=with_clock(clock))
    _, cedar = (cluster.agent(name, port, *common) for port, name in enumerate(NAMES[1:], 7747))
    wait_for_states(cluster, "alive", "alive", "alive")
    cedar.kill()
    wait_for_states(cluster, "alive", "alive", "dead")
    clock.jump(660)
    time.sleep(2)  # birch confirms its own record at once, and the death only after eight probe periods.
    save_table(cluster, ash, target / "restart-after-absence")
    with open(target / "restart-after-absence/table", "rb") as file:
        *_, table = msgpack.Unpacker(file)
    expect([True] in [record[4:] for record in table[3]], f"a record is unconfirmed: {table[3]}")


def save_silence(cluster, _, target):
    """The data directory, a snapshot and the tags of ash. Of the members that keep state, birch is silent, and cedar
    lives. Of the further seeds, elm has left, one was forgotten, and one is silent."""

    def silence():
        return cluster.ask("snapshot")["silence"]

    saved, file = target / "silent-members", cluster.root / "ash.data/silence"
    for port in 7760, 7761:
        cluster.stack.enter_context(socket.create_server(("127.0.0.1", port)))
    seeds = (word for port in (7750, 7760, 7761) for word in ("--join", f"127.0.0.1:{port}"))
    ash = cluster.agent("ash", 7747, *COMMON, *seeds)
    birch, *_ = (cluster.agent(name, port, *COMMON) for port, name in enumerate((*NAMES[1:], "elm"), 7748))
    for name in NAMES[1:]:
        cluster.keeper(name)
    cluster.wait_for_handoff(2)
    wait_for_states(cluster, *["alive"] * 4)
    cluster.ask("leave", on="elm")
    birch.kill()
    wait_for_states(cluster, "alive", "dead", "alive", "left")
    wait_until(lambda: "127.0.0.1:7760" in silence()["seeds"], silence, 60)
    cluster.ask("forget", name="127.0.0.1:7760")
    words = "left", "forgotten", "silent", "live"
    wait_until(lambda: all(word in file.read_text() for word in words), file.read_text, 60)
    wait_until(lambda: "memberd.forgotten" in cluster.ask("members")[0]["tags"], "ash announces what it has forgotten")
    saved.mkdir()
    (saved / "silent.json").write_text(json.dumps(cluster.ask("snapshot")) + "\n")
    ash.kill()
    for name in "state", "id", "seeds", "silence":
        shutil.copy(cluster.root / "ash.data" / name, saved)


def evidence_with(kinds, cluster, frames):
    """The latest evidence about cedar that has these kinds of entry."""
    cluster.ask("why", on="birch", name="cedar")
    for frame in frames[::-1]:
        _, kind, *_, body, _ = msgpack.unpackb(frame)
        if kind == EVIDENCE and kinds <= {entry[0] for entry in body[1]}:
            return frame
    return None


def save_stall(cluster, _, target):
    """The evidence that ash sends about cedar, whose agent is stopped while its machine accepts connections."""
    frames = start_ash_behind_relay(cluster)
    _, cedar = (cluster.agent(name, port, *COMMON) for port, name in enumerate(NAMES[1:], 7748))
    wait_for_states(cluster, "alive", "alive", "alive")
    cedar.send_signal(signal.SIGSTOP)
    wait_for_states(cluster, "alive", "alive", "dead")
    evidence = wait_until(lambda: evidence_with({MACHINE_ANSWERED}, cluster, frames), "ash sends its evidence")
    cedar.kill()
    (target / "stall.txt").write_text(f"evidence {evidence.hex()}\n")


def save_reboots(cluster, _, target):
    """The evidence that ash sends about cedar, which has come back from two reboots, the second at another address."""
    frames, boot_id = start_ash_behind_relay(cluster), cluster.root / "boot_id"
    booted = "unshare", "--mount", "sh", "-c", f'mount --bind {boot_id} {BOOT_ID} && exec "$@"', "sh"
    cluster.agent("birch", 7748, *COMMON)
    for number, port in enumerate((7749, 7749, 7750)):
        boot_id.write_text(f"{uuid.uuid4()}\n")
        cedar = cluster.agent("cedar", port, *COMMON, wrapper=booted)
        wait_for_states(cluster, "alive", "alive", "alive")
        if number < 2:
            cedar.kill()
            wait_for_states(cluster, "alive", "alive", "dead")
    evidence = wait_until(lambda: evidence_with({REBOOTED, RELOCATED}, cluster, frames), "ash sends its evidence")
    (target / "reboots.txt").write_text(f"evidence {evidence.hex()}\n")


def save_postponed_death(cluster, _, target):
    """A message that spreads the suspicion of a silent member with extra time. That needs more than nine members."""

    def find():
        for frame in frames:
            *_, updates = msgpack.unpackb(frame)
            if any(isinstance(update, list) and update[STATE] == SUSPECT for update in updates):
                return frame
        return None

    def pause():
        wait_for_states(cluster, *["alive"] * 11)
        time.sleep(3)
        peers[-1].send_signal(signal.SIGSTOP)
        found = poll(find, 6)
        peers[-1].send_signal(signal.SIGCONT)
        return found

    frames = start_ash_behind_relay(cluster)
    peers = [cluster.agent(f"m{number}", 7748 + number, *COMMON) for number in range(10)]
    found = wait_until(pause, "a pause has earned extra time for the next", 120)
    (target / "postponed-death.txt").write_text(f"suspicion {found.hex()}\n")
