#!/usr/bin/env -S sh -c 'exec "${0%/*}/../../python" "$0" "$@"'
"""Saves what a released version sends, answers and stores, in tests/compat/data/released/RELEASE.

    save_release.py RELEASE BIN

BIN has the programs of that release. Needs root, etcd, etcdctl, PostgreSQL, Redis, faketime, systemd-container,
e2fsprogs, uvicorn, aiohttp and pydantic. Run it once after a release, after adding a step for each format that the
release has brought.

What a release has stored stays for ever. What it has only sent matters while it is the last release, so this script
deletes those files of earlier releases: see SENT.
"""

import contextlib
import json
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import sys

import msgpack
import zmq

from tests.compat.system.release_cluster import NAMES, Cluster
from tests.compat.system.released_formats import (
    OWN_PREFIX,
    PERSISTENCE,
    REDIS_PORT,
    REPLICA_PORT,
    ROWS,
    STORE_PASSWORD,
    ask_redis,
    drive,
    forward_app,
    key_served_by,
    labels_of_new_primary,
    origin_label,
    post,
    post_as_client,
    redis_server,
)
from tests.compat.system.save_absences import (
    save_long_absence,
    save_lost_members,
    save_postponed_death,
    save_reboots,
    save_silence,
    save_stall,
)
from tests.compat.system.save_gossip import (
    save_addresses,
    save_damped_member,
    save_failover_tags,
    save_file_findings,
    save_restart,
    save_restart_in_minority,
    save_traffic,
)
from tests.compat.system.save_incidents import (
    save_churn,
    save_cut_off,
    save_deploy,
    save_hangs,
    save_incident_tags,
    save_key_loss,
    save_obstacles,
)
from tests.compat.system.save_stores import save_failed_jobs, save_leases, save_unchecked_standby, save_units
from tests.support import SOURCES
from tests.support.agents import agent_folder, free_ports
from tests.support.commands import expect, must
from tests.support.machines import enter_own_world
from tests.support.postgres import Postgres
from tests.support.queries import ask_http
from tests.support.releases import extract
from tests.support.waits import wait_until

SENT = (
    "cut-off.txt",
    "damped.json",
    "events.txt",
    "forward.json",
    "holds.txt",
    "info.json",
    "messages.txt",
    "postponed-death.txt",
    "reboots.txt",
    "replies.jsonl",
    "services.jsonl",
    "silent.json",
    "stall.txt",
    "stopped.json",
    "*tags.json",
    "traffic.txt",
)
QUESTIONS = [
    *((op, {}) for op in ("promises", "members", "snapshot", "info", "overview", "version", "versions", "ring")),
    ("overview", {"omit": ["tags", "services.tags"], "service": "web", "detail": 1}),
    ("connect", {"name": "birch"}),
    ("ring", {"service": "web"}),
    ("members", {"service": "web"}),
    ("ring_lookup", {"keys": ["user:4711"], "replicas": 2}),
    ("ring_plan", {"remove": ["birch"]}),
    ("ping", {"name": "birch"}),
    ("ping", {"name": "ash", "from": "birch"}),
    ("keys", {}),
    ("checks", {}),
    ("answers", {"service": "web", "answers": [["ash/web/1", 12, 0]]}),
    ("failover_question", {"question": "promise", "service": "db", "slot": "slot/000", "member": "birch"}),
    (
        "failover_question",
        {
            "question": "tell",
            "service": "db",
            "slot": "slot/000",
            "store_silent_s": 0,
            "role": "unfit",
            "holder": "birch",
        },
    ),
    ("no_such_op", {}),
    ("service_set", {"service": "web", "state": "ready"}),
]
MAINTENANCE = [("maintenance_on", {"for_s": 600, "reason": "a new fan"}), ("maintenance_moved", {"service": "db"})]
WRITER = """import json, sys, time, memberd
with memberd.connect(sys.argv[1]) as cluster:
    for service, values in json.loads(sys.argv[3]).items():
        shard = cluster.shard(service, 0, database=sys.argv[2])
        while not shard.is_settled():
            time.sleep(0.02)
        for key, value in values.items():
            with shard.hold(key) as held:
                held.value = value
"""
# Its handler fails, so an overdue alarm stays in the table.
ALARM_WRITER = """import datetime, sys, time, memberd
from tests.compat.system.released_formats import ALARMS, Lot
with memberd.connect(sys.argv[1]) as cluster:
    lots = cluster.shard("lots", 0, database=sys.argv[2], type=Lot, default=Lot, on_alarm=lambda *_: 1 / 0)
    while not lots.is_settled():
        time.sleep(0.02)
    for key, alarm in ALARMS.items():
        with lots.hold(key) as held:
            held.value, held.alarm = Lot(), alarm and datetime.datetime.fromisoformat(alarm)
"""
UNSAVED = shutil.ignore_patterns("*.pem", "*.new")  # A file named *.new is being written, and may vanish.
REPORT = {"run": 7, "ring": 8, "step": 14, "agreed": 9, "support": 2, "limit_ms": 0}
OFFERS = [
    {"op": "serve", "service": "web", "port": 8080, "listens": ["0.0.0.0:8080"], "tags": {"a": "1"}, "hold": 2},
    {"op": "serve", "service": "carts", "keys": REPORT},
    {"op": "set", "service": "web", "number": 1, "state": "draining", "reason": "backup", "for": 600},
    {"op": "serve", "service": "mail", "addresses": ["127.0.0.1"], "strict_readiness": True},
    {"op": "set", "service": "mail", "number": 1, "weight": 2, "hold": 5, "tags": {"b": "2"}, "port": 25},
    {"op": "serve", "service": "carts", "number": 1, "keys": REPORT, "only_if_known": True},
    {"op": "serve", "service": "queue", "recoverable": False, "hangs": "its event loop is blocked"},
    {"op": "serve", "service": "batch", "stopping": True},
]


def save_declarations(cluster, ports, target):
    """What an agent with a service file announces in its tags, and saves. One of its services holds a virtual IP."""
    root = cluster.root
    (root / "memberd.toml").write_text('cluster = "prod"\n')
    (root / "services").mkdir()
    (root / "services/web.toml").write_text(f'service = "web"\npid_file = "{root}/none.pid"\n')
    cluster.agent("ash", ports[0], "--insecure", "--config", root / "memberd.toml")
    wait_until(lambda: "memberd-findings-1" in cluster.ask("members")[0]["tags"], "the agent misses the service")
    report = {
        "service": "db",
        "source": "memberctl run",
        "checks": [],
        "vips": {"held": [["10.0.0.9", "db"]], "findings": []},
    }
    cluster.tell("ash", "report", report=report)
    wait_until(lambda: "memberd-vips-1" in cluster.ask("members")[0]["tags"], "the agent announces the virtual IP")
    (target / "tags.json").write_text(json.dumps(cluster.ask("members")[0]["tags"]) + "\n")
    shutil.copy(root / "ash.data/declarations", target)


def save_tables(cluster, ports, target):
    """The table of shard(database=...), with alarms and typed values: SQLite's file, and a dump of PostgreSQL."""
    cluster.agent("ash", ports[0], "--insecure")
    server = cluster.stack.enter_context(Postgres(5432))
    for url in f"sqlite:///{target}/shards.sqlite", server.url:
        for writer in WRITER, ALARM_WRITER:
            must(
                sys.executable,
                "-B",
                "-c",
                writer,
                cluster.root / "ash",
                url,
                json.dumps(ROWS),
                env={**os.environ, "PYTHONPATH": f"{cluster.module}:{SOURCES}"},
            )
    dump = must("pg_dump", "--inserts", "--no-owner", server.url).splitlines()
    # Only psql knows commands with a backslash.
    statements = [line for line in dump if line and not line.startswith(("--", "\\"))]
    (target / "shards.sql").write_text("\n".join(statements) + "\n", encoding="utf-8")


def save_ephemeral_member(cluster, ports, target):
    """The tags of an ephemeral member, and what its permanent peer saves about it."""
    root = cluster.root
    (root / "services").mkdir()
    (root / "services/web.toml").write_text('service = "web"\ncheck = "true"\n')
    (root / "memberd.toml").write_text('ephemeral = "5m"\n')
    common = "--insecure", "--cluster", "prod", "--join", f"127.0.0.1:{ports[0]}"
    cluster.agent("ash", ports[0], *common)
    cluster.agent("birch", ports[1], *common, "--config", root / "memberd.toml")
    saved = root / "ash.data/declarations"
    wait_until(
        lambda: saved.exists() and all(part in saved.read_text() for part in ('"web"', f":{ports[1]}")),
        "ash saves the declaration and the address of birch",
    )
    (target / "ephemeral").mkdir()
    shutil.copy(saved, target / "ephemeral")
    (target / "ephemeral/tags.json").write_text(json.dumps(cluster.ask("members")[1]["tags"]) + "\n")


def save_export(cluster, _, target):
    """The secret of `memberctl export` for a cluster with a lease store of its own, and the keys that it stands for."""
    root, memberctl = cluster.root, cluster.programs / "memberctl"
    must(memberctl, "keys", "generate", root / "keys")
    (root / "password").write_text(STORE_PASSWORD)
    (root / "memberd.toml").write_text(
        f'cluster = "prod"\nprofile = "wan"\nphi_threshold = 12.5\n'
        f'store = "etcd://memberd@127.0.0.1:2379?password={root}/password&prefix={OWN_PREFIX}"\n'
    )
    cluster.agent("ash", 7747, "--keys", root / "keys", "--config", root / "memberd.toml")
    secret = must(memberctl, "--runtime-dir", root / "ash", "export", "--seed", "127.0.0.1:7747")
    shutil.copytree(root / "keys", target / "export/keys", ignore=UNSAVED)
    (target / "export/secret").write_text(secret)


def save_consul_registration(cluster, _, target):
    """What an agent saves of a service that a client of Consul has registered, and of its TTL check."""
    root = cluster.root
    (root / "memberd.toml").write_text('consul = "127.0.0.1:8500"\nconsul_register = true\n')
    cluster.agent("ash", 7747, "--insecure", "--config", root / "memberd.toml")
    for path, body in (
        ("service/register", json.dumps({"Name": "db", "Tags": ["old"], "Check": {"TTL": "1h"}})),
        ("check/pass/service:db?note=well", None),
    ):
        expect(ask_http(("127.0.0.1", 8500), f"/v1/agent/{path}", "PUT", body)[0] == 200, f"{path} works")
    reports = root / "ash.data/consul/reports.json"
    wait_until(lambda: reports.exists() and "well" in reports.read_text(), "the agent saves the report")
    shutil.copytree(reports.parent, target / "consul", ignore=UNSAVED)


def save_driver_states(cluster, _, target):
    """The state of the Redis driver on a primary with one replica, and what Redis had on disk before and after its last
    write. Also the labels that the driver leaves in a running Redis."""
    (target / "redis-labels.json").write_text(json.dumps(labels_of_new_primary(cluster.programs, cluster.root)) + "\n")
    for kind, options in PERSISTENCE.items():
        data, saved = cluster.root / kind, target / f"redis-{kind}"
        saved.mkdir()
        with (
            redis_server(data, *options),
            redis_server(cluster.root / f"{kind}-replica", "--replicaof", "127.0.0.1", REDIS_PORT, port=REPLICA_PORT),
        ):
            expect(drive(cluster.programs, "promote", saved / "state") == (0, ""), "the driver promotes Redis")
            wait_until(
                lambda: "master_link_status:up" in ask_redis("info", "replication", port=REPLICA_PORT),
                "the replica is in sync",
            )
            for age in "older", "latest":
                # More than the empty base file, which Redis counts only after a restart.
                ask_redis("set", age, "1" * 200)
                expect(drive(cluster.programs, "check", saved / "state") == (0, ""), "the primary is healthy")
                if kind == "snapshot":
                    # Redis refuses that until it has reaped the child that has fed the replica.
                    wait_until(lambda: ask_redis("save") == "OK", "Redis saves a snapshot")
                shutil.copytree(data, saved / age)
            (saved / "origin-label").write_text(origin_label() + "\n")
            expect(drive(cluster.programs, "demote", saved / "state") == (0, ""), "the driver demotes Redis")


def save_forwarded_request(cluster, ports, target):
    """A request as Forward sends it to the owner, the owner's answer, and its refusal of the same request from an
    unknown sender."""
    cluster.agent("ash", ports[0], "--insecure")
    record = cluster.root / "record"
    for port, variables in (8001, {"RECORD": str(record)}), (8002, {}):
        cluster.stack.enter_context(forward_app(cluster.module, cluster.root / "ash", port, **variables))
    key_served_by(8002, 8001)
    body = post_as_client(8002, key_served_by(8001, 8002))[2]
    served = json.loads(record.read_text().splitlines()[-1])
    post(
        8001,
        served["target"],
        [(name, "0" + value if name == "memberd-forward" else value) for name, value in served["request"]],
    )
    refused = json.loads(record.read_text().splitlines()[-1])
    [tags] = (one["tags"] for one in cluster.ask("members")[0]["services"] if one["port"] == 8002)
    saved = {
        "tags": {"memberd.forward": tags["memberd.forward"]},
        "served": served,
        "handler_got": json.loads(body),
        "refused": {part: refused[part] for part in ("status", "response")},
    }
    (target / "forward.json").write_text(
        "{" + ",\n ".join(f'"{name}": {json.dumps(value)}' for name, value in saved.items()) + "}\n"
    )


def save_cluster(cluster, ports, target):
    root, agents = cluster.root, {}
    # With so few points on the ring, the shares need a correction.
    (root / "memberd.toml").write_text("even_shares = true\nweight = 0.1\n")
    subprocess.run(
        [cluster.programs / "memberctl", "keys", "generate", root / "keys"], stdout=subprocess.DEVNULL, check=True
    )
    for name, port in zip(NAMES, ports):
        shutil.copytree(root / "keys", root / f"{name}.keys")
        agents[name] = cluster.agent(
            name, port, "--keys", root / f"{name}.keys", "--tag", "role=store", "--config", root / "memberd.toml"
        )
    events = cluster.connect(zmq.SUB, "ash", "events.sock")
    events.subscribe(b"")
    expect(events.poll(10_000), "the agent publishes")
    for name, port in ("ash", ports[1]), ("cedar", ports[0]):
        cluster.ask("join", on=name, addresses=[f"127.0.0.1:{port}"])
    cluster.ask("tags_set", tags={"commanded": "yes"})
    wait_until(lambda: list(cluster.states().values()) == ["alive"] * 3, "the agents find each other")

    services = cluster.stack.enter_context(socket.socket(socket.AF_UNIX))
    services.connect(f"{root}/ash/services.sock")
    with open(target / "services.jsonl", "w") as file:
        for request in OFFERS:
            services.sendall(json.dumps(request).encode() + b"\n")
            print(json.dumps([request, services.recv(4096).decode()]), file=file)
    for name in NAMES[:2]:
        cluster.keeper(name)
    cluster.wait_for_handoff(2)
    replies = [(op, arguments, cluster.reply(op, arguments)) for op, arguments in QUESTIONS]
    shutil.copy(root / "ash/services", target)
    save_leases(cluster, ports[3:], target)
    wait_until((root / "ash.data/weights").exists, "the members even out their shares", 110)
    shutil.copy(root / "ash.data/weights", target)
    cluster.ask("order", member="cedar", for_s=600, reason="a new disk", user="anna", force=1)
    replies += [(op, arguments, cluster.reply(op, arguments)) for op, arguments in MAINTENANCE]

    agents["birch"].kill()
    wait_until(lambda: cluster.states()["birch"] == "dead", "birch is declared dead")
    replies += [
        (op, arguments, cluster.reply(op, arguments))
        for op, arguments in (("why", {"name": "birch"}), ("history", {"last": 5}))
    ]
    with open(target / "replies.jsonl", "w") as file:
        for op, arguments, reply in replies:
            print(json.dumps({"op": op, "arguments": arguments, "reply": reply.hex()}), file=file)
    published = {}
    while events.poll(0):
        message = msgpack.unpackb(data := events.recv())
        name = f"event-{message[4]['type']}" if message[1] == "event" else message[1]
        published[name] = min(published.get(name, data), data, key=len)
    (target / "events.txt").write_text("".join(f"{name} {data.hex()}\n" for name, data in sorted(published.items())))
    for name in ("state", "id", "orders", "maintenance", "events.jsonl"):
        shutil.copy(root / "ash.data" / name, target)

    # A rotation that waits for the dead member. Then one after a leak, which waits for a frozen member.
    cluster.ask("keys_rotate")
    wait_until(
        lambda: (root / "ash.keys/next").exists() and "missing" in (root / "ash.keys/next").read_text(),
        "the rotation waits for birch",
    )
    shutil.copytree(root / "ash.keys", target / "keys", ignore=UNSAVED)
    agents["cedar"].send_signal(signal.SIGSTOP)
    cluster.ask("keys_rotate", trusted=["ash", "cedar"])
    wait_until(lambda: "trusted" in (root / "ash.keys/next").read_text(), "the rotation after a leak begins")
    shutil.copytree(root / "ash.keys", target / "keys-after-leak", ignore=UNSAVED)
    wait_until(lambda: not (root / "ash.keys/next").exists(), "the rotation ends")
    shutil.copytree(root / "ash.keys", target / "keys-after-rotation", ignore=UNSAVED)


def main():
    release, programs = sys.argv[1], pathlib.Path(sys.argv[2]).resolve()
    target = SOURCES / "tests/compat/data/released" / release
    expect(not target.exists(), f"{target} is new: what a release has saved never changes")
    ports = free_ports(18)
    with agent_folder(prefix="memberd-capture-") as folder:
        root = pathlib.Path(folder)
        extract(release, root, "membership/python", "tests/gossip/data/wire_vectors.txt")
        (root / "saved").mkdir()
        vectors = (root / "tests/gossip/data/wire_vectors.txt").read_text().splitlines(keepends=True)
        # The other vectors are parts of messages, or have another protocol version.
        (root / "saved/messages.txt").write_text("".join(line for line in vectors if line.split()[1][2:4] == "01"))
        for step, own_ports in (
            (save_lost_members, []),
            (save_long_absence, []),
            (save_silence, []),
            (save_stall, []),
            (save_reboots, []),
            (save_postponed_death, []),
            (save_deploy, []),
            (save_obstacles, []),
            (save_churn, []),
            (save_hangs, []),
            (save_key_loss, []),
            (save_unchecked_standby, []),
            (save_failed_jobs, []),
            (save_incident_tags, []),
            (save_cut_off, []),
            (save_file_findings, []),
            (save_restart_in_minority, []),
            (save_addresses, []),
            (save_failover_tags, []),
            (save_declarations, ports[9:10]),
            (save_tables, ports[10:11]),
            (save_driver_states, []),
            (save_ephemeral_member, ports[12:14]),
            (save_damped_member, ports[14:]),
            (save_export, []),
            (save_consul_registration, []),
            (save_forwarded_request, ports[11:12]),
            (save_traffic, ports[:4]),
            (save_cluster, ports[4:9]),
            (save_restart, []),
            (save_units, []),
        ):
            with contextlib.ExitStack() as stack:
                step(
                    Cluster(stack, programs, root / step.__name__, root / "membership/python"),
                    own_ports,
                    root / "saved",
                )
        for file in [file for pattern in SENT for file in target.parent.rglob(pattern)]:
            file.unlink()
        shutil.copytree(root / "saved", target, copy_function=shutil.copyfile, ignore=UNSAVED)


if __name__ == "__main__":
    enter_own_world()
    main()
