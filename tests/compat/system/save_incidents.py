"""The steps of save_release.py that save what agents record about churn, hung programs and other incidents."""

import json
import shutil
import signal
import socket
import sys
import threading

import msgpack

from tests.compat.system.release_cluster import NAMES
from tests.compat.system.released_formats import CANDIDACY, ENDED_TERM, JOIN, join_environment
from tests.compat.system.save_gossip import relay
from tests.support.commands import expect
from tests.support.service_events import request_change
from tests.support.waits import wait_until

COMMON = "--insecure", "--cluster", "prod", "--join", "127.0.0.1:7747"
EVIDENCE, CUT_OFF = 15, 21  # a type of message, and a kind of its entries
STANDBY_ROLE = {
    "question": "tell",
    "service": "db",
    "slot": "slot/000",
    "member": "ash",
    "role": "standby",
    "store_silent_s": 0,
}
CHECKED_SERVER = """import http.server, memberd, sys
server = http.server.HTTPServer(("127.0.0.1", 8000), http.server.SimpleHTTPRequestHandler)
me = memberd.connect(sys.argv[1]).serve("stopped", 8000, check="/")
server.serve_forever()
"""


def history_if_written(cluster, files):
    history = cluster.ask("history")
    return sum(file.read_text().count("\n") for file in files if file.exists()) == len(history) and history


def save_history(files, history, saved):
    saved.mkdir()
    for file in files:
        shutil.copy(file, saved)
    (saved / "history.jsonl").write_text("".join(json.dumps(event) + "\n" for event in history))


def save_churn(cluster, _, target):
    """Both files of a history in which churn and lasting events alternate, and the agent's answer from its memory."""

    def services_of(name):
        return [one for member in cluster.ask("members") if member["name"] == name for one in member["services"]]

    root, saved = cluster.root, target / "churn"
    files = root / "ash.data/events.jsonl", root / "ash.data/churn.jsonl"
    (root / "memberd.toml").write_text('ephemeral = "5m"\n')
    ash = cluster.agent("ash", 7747, *COMMON)
    for service in "db", "web":  # The first and the last instance of a service are no churn.
        request_change(root / "ash", op="serve", service=service)
    for name, port, options in ("birch", 7748, ()), ("cedar", 7749, ("--zone", "south")):
        cluster.agent(name, port, *COMMON, *options, "--config", root / "memberd.toml")
        wait_until(lambda name=name: name in cluster.states(), f"{name} joins")
        for request in (
            {"op": "serve", "service": "db"},
            {"op": "serve", "service": "web", "port": 80, "weight": 2, "tags": {"owner": "zoë"}},
            {"op": "set", "service": "web", "number": 1, "state": "draining", "reason": "backup"},
        ):
            before = services_of(name)
            request_change(root / name, **request)
            wait_until(lambda name=name, before=before: services_of(name) != before, f"ash hears of {request}")
        cluster.ask("tags_set", tags={"newest": name})
        cluster.ask("leave", on=name)
        wait_until(lambda name=name: name not in cluster.states(), f"ash forgets {name}", 60)
    cluster.ask("tags_set", tags={"newest": "ash"})
    history = wait_until(lambda: history_if_written(cluster, files), "ash writes its history")
    ash.kill()
    expect(files[1].read_text().count('"after"') > 2, "lasting events lie between the lines of churn")
    save_history(files, history, saved)


def save_deploy(cluster, _, target):
    """Both files of a history in which the only instance of web drains, and its successor starts. That start names
    the drain, which is churn from then on."""

    root, saved = cluster.root, target / "deploy"
    files = root / "ash.data/events.jsonl", root / "ash.data/churn.jsonl"
    ash = cluster.agent("ash", 7747, *COMMON)
    for request in (
        {"op": "serve"},
        {"op": "set", "number": 1, "state": "draining"},
        {"op": "serve", "number": 2},
        {"op": "stop", "number": 1},
    ):
        request_change(root / "ash", service="web", **request)
    history = wait_until(lambda: history_if_written(cluster, files), "ash writes its history")
    ash.kill()
    expect('"drain_seq"' in files[0].read_text(), "a lasting event names the drain")
    save_history(files, history, saved)


def tags_with_obstacles(cluster):
    """The tags of an agent whose standby reports each kind of obstacle."""

    def tags():
        cluster.ask("failover_question", **STANDBY_ROLE)
        return json.dumps(cluster.ask("members")[0]["tags"])

    cluster.agent("ash", 7747, *COMMON)
    cluster.tell("ash", "report", report=CANDIDACY)
    words = "blocked", "refused-write", "silent-systemd", "slow-writes", "memberd-renews", "needs-force"
    wait_until(lambda: all(word in tags() for word in words), lambda: f"ash announces all: {tags()}", 60)
    return json.loads(tags())


def save_obstacles(cluster, _, target):
    (target / "obstacle-tags.json").write_text(json.dumps(tags_with_obstacles(cluster)) + "\n")


def save_hangs(cluster, _, target):
    """The saved instances of a stopped process with a check, and of two programs that report a hang. Also a snapshot in
    which elm has given up its keys, because its program of join() is stopped."""

    def hangs():
        return {one["service"]: one.get("hang", {}) for one in json.loads(file.read_text()) if "service" in one}

    def is_ready():
        members = cluster.ask("members")
        return len(members) == 4 and [one["state"] for one in members[0]["services"]] == ["ready"]

    root, file = cluster.root, cluster.root / "ash/services"
    for port, name in enumerate(NAMES, 7747):
        cluster.agent(name, port, *COMMON)
    for service in "stopped", "blocked", "unsaved":  # The only instance of a service would keep its keys.
        request_change(root / "birch", op="serve", service=service)
    environment = join_environment(cluster.programs, cluster.module, root.parent)
    programs = [
        cluster.start(sys.executable, "-B", "-c", *words, env=environment, cwd=root)
        for words in ((CHECKED_SERVER, root / "ash"), (JOIN, "store"))
    ]
    wait_until(is_ready, "elm joins, and the check passes")
    for program in programs:
        program.send_signal(signal.SIGSTOP)
    for service, is_recoverable in ("blocked", True), ("unsaved", False):
        cluster.tell("ash", "serve", service=service, recoverable=is_recoverable, hangs="its event loop is blocked")
    wait_until(lambda: hangs()["stopped"].get("has_timed_out") and hangs()["stopped"]["has_lost_keys"], hangs, 60)
    wait_until(lambda: cluster.ask("members")[-1]["weight"] == 0, "elm gives up its keys", 60)
    shutil.copy(file, target / "hung-services")
    (target / "stopped.json").write_text(json.dumps(cluster.ask("snapshot")) + "\n")
    programs[1].kill()
    wait_until(lambda: cluster.states().get("elm", "left") == "left", "the agent of join() leaves")


def save_key_loss(cluster, _, target):
    """The saved instances of a program that is stopping, and of one whose check fails during its hold time."""

    def is_saved():
        saved = {one["service"]: one for one in json.loads(file.read_text()) if "service" in one}
        return len(saved) == 2 and saved["stopping"]["has_lost_keys"] and "failing_since" in saved["failing"]

    root, file = cluster.root, cluster.root / "ash/services"
    for port, name in enumerate(NAMES[:2], 7747):
        cluster.agent(name, port, *COMMON)
    for service in "stopping", "failing":  # The only instance of a service would keep its keys.
        request_change(root / "birch", op="serve", service=service)
    cluster.start(sys.executable, "-m", "http.server", "--bind", "127.0.0.1", 8000, cwd=root)
    cluster.tell("ash", "serve", service="stopping", state="draining", stopping=True)
    cluster.tell("ash", "serve", service="failing", port=8000, listens=["127.0.0.1:8000"], check="/none", hold=3600)
    wait_until(lambda: file.exists() and is_saved(), file.read_text, 60)
    shutil.copy(file, target / "key-loss-services")


def save_incident_tags(cluster, _, target):
    """The tags of an agent that has refused a second birch, and whose supervisor has given up a lease."""

    def tags():
        return json.dumps(cluster.ask("members")[0]["tags"])

    for port, name in enumerate(NAMES[:2], 7747):
        cluster.agent(name, port, *COMMON)
    wait_until(lambda: "birch" in cluster.states(), "birch joins")
    clone = "--name", "birch", "--bind", "127.0.0.1:7749", "--runtime-dir", cluster.root / "clone"
    cluster.start(cluster.programs / "memberd", *clone, *COMMON)
    cluster.tell("ash", "report", report=ENDED_TERM)
    wait_until(lambda: "name-taken" in tags() and "memberd-ended" in tags(), lambda: f"ash announces both: {tags()}")
    (target / "incident-tags.json").write_text(tags() + "\n")


def start_ash_behind_relay(cluster):
    """Returns the list that collects the messages of all connections to ash."""
    frames = []
    listener = cluster.stack.enter_context(socket.create_server(("127.0.0.1", 7747)))
    cluster.stack.callback(listener.shutdown, socket.SHUT_RDWR)  # The relay's accept() would keep the port.
    cluster.agent("ash", 7746, *COMMON, "--advertise", "127.0.0.1:7747")
    threading.Thread(target=relay, args=(listener, 7746, frames), daemon=True).start()
    return frames


def save_cut_off(cluster, _, target):
    """The evidence that ash sends about itself after no peer has answered it."""

    def evidence():
        cluster.ask("why", on="birch", name="ash")
        for frame in frames[::-1]:
            _, kind, *_, body, _ = msgpack.unpackb(frame)
            if kind == EVIDENCE and any(entry[0] == CUT_OFF for entry in body[1]):
                return frame
        return None

    frames = start_ash_behind_relay(cluster)
    peers = [cluster.agent(name, port, *COMMON) for port, name in enumerate(NAMES[1:], 7748)]
    wait_until(lambda: len(cluster.states()) == 3 and not cluster.ask("info")["doubt"], "all have joined")
    for peer in peers:
        peer.send_signal(signal.SIGSTOP)
    wait_until(lambda: "answer" in (cluster.ask("info")["doubt"] or ""), "ash notices the silence")
    for peer in peers:
        peer.send_signal(signal.SIGCONT)
    (target / "cut-off.txt").write_text(f"evidence {wait_until(evidence, 'ash sends its evidence').hex()}\n")
