#!/usr/bin/env -S sh -c 'exec "${0%/*}/../../python" "$0" "$@"'
"""Serves the agent's web page with documents of a made-up cluster, to look at states that are hard to cause.

    tests/servers/system/page_mock.py PORT STATE      then open http://127.0.0.1:PORT/

STATE is well, incident, large (500 members), large-well, huge (10,000), alone, empty, minority, removed, doubt, twelve,
twenty, deploy, cloud, checks (40 members, some unhealthy), three (one unhealthy), hundred, long and long-hundred (long
names), days and days-300 (a history of six days), departed (80 members have left), or hostile (names that try to be
HTML).
"""

import contextlib
import datetime
import http.server
import itertools
import json
import sys
import time
import urllib.parse

from tests.support import SOURCES

PAGE = SOURCES / "membership/servers/http/page"
KINDS = {".html": "text/html", ".css": "text/css", ".js": "text/javascript"}
START = time.time()
DAY = 86400


def stamp(age_s):
    return datetime.datetime.fromtimestamp(START - age_s, datetime.UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")


def member(name, zone="", services=(), state="alive", age_s=23 * DAY, tags=None):
    number = sum(map(ord, name)) % 250 + 1
    return {
        "name": name,
        "id": f"{number:016x}",
        "address": f"192.0.2.{number}:7747",
        "state": state,
        "generation": 1,
        "incarnation": 0,
        "zone": zone,
        "weight": 1.0,
        "tags": tags or {},
        "health": "ready",
        "phi": 0.0,
        "rtt_ms": number % 12 / 10 + 0.3,
        "since": stamp(age_s),
        "_services": list(services),
        "_failing": "",  # the service whose check fails
        "services": [],
    }


def services_of(members):
    """As /v1/services. Each instance has about the same share; the keys of the dead went to two others."""
    services = {}
    for one in members:
        for name, port in one["_services"]:
            services.setdefault(name, []).append((one, port))
    documents = []
    for name, places in sorted(services.items()):
        gone = [one for one, _ in places if one["state"] == "dead"]
        live = [one for one, _ in places if one["state"] != "dead"]
        fair = {one["name"]: (1 + (i % 3 - 1) * 0.05) / len(places) for i, (one, _) in enumerate(places)}
        share = dict(fair)
        moved = []
        for i, one in enumerate(gone):
            heirs = live if len(places) < 20 else live[i::97][:6]
            if not heirs:
                moved.append({"from": f"{one['name']}/{name}/1", "to": "", "share": fair[one["name"]]})
            for heir in heirs:
                part = fair[one["name"]] / len(heirs)
                share[heir["name"]] += part
                moved.append({"from": f"{one['name']}/{name}/1", "to": f"{heir['name']}/{name}/1", "share": part})
        documents.append(
            {
                "service": name,
                "ready": sum(one["_failing"] != name for one in live),
                "draining": 0,
                "unhealthy": sum(one["_failing"] == name for one in live),
                "gone": len(gone),
                "instances": [
                    {
                        "service": name,
                        "number": 1,
                        "name": f"{one['name']}/{name}/1",
                        "port": port,
                        "address": one["address"].replace(":7747", f":{port}"),
                        "state": "unhealthy" if one["_failing"] == name else "ready",
                        "reason": "its check fails: HTTP 503" if one["_failing"] == name else "",
                        "member": one["name"],
                        "gone": one["state"] == "dead",
                        "share": 0.0 if one["state"] == "dead" else share[one["name"]],
                    }
                    for one, port in places
                ],
                "moved": moved,
            }
        )
    return documents


STORE, WEB, API, CACHE, WORK = ("store", 5432), ("web", 8080), ("api", 80), ("cache", 7000), ("worker", 0)


def five(**states):
    return [
        member(name, zone, [service], *states.get(name.replace("-", "_"), ()))
        for name, zone, service in [
            ("store-1", "eu-1", STORE),
            ("store-2", "eu-2", STORE),
            ("store-3", "eu-3", STORE),
            ("web-1", "eu-1", WEB),
            ("web-2", "eu-2", WEB),
        ]
    ]


def many(count, has_trouble=True):
    members = []
    for i in range(count):
        service = [STORE, CACHE, API, WORK][(i // 3) * 17 % 29 % 4]
        dead = has_trouble and i % 3 == 1 and 200 <= i < 242
        suspect = has_trouble and i in (301, 124)
        members.append(
            member(
                f"{service[0]}-{i}",
                f"eu-{i % 3 + 1}",
                [service],
                "dead" if dead else "suspect" if suspect else "alive",
                70 + i / 1000 if dead else 2 if suspect else 6 * DAY + i / 1000,
                {"rack": f"r{7 if dead else i % 5}"},
            )
        )
    return members


def checks():
    offers = [[API], [WEB, CACHE], [WORK], [("search", 9200), WORK], [STORE]]
    members = [
        member(
            f"ip-10-20-{i % 3}-{i * 5 + 11}",
            f"eu-west-1{'abc'[i % 3]}",
            offers[i % 5] if i else [],
            tags={"rack": f"r{i % 12}"},
        )
        for i in range(40)
    ]
    for i in 10, 15, 25:
        members[i]["_failing"] = "api"
    members[27].update(state="dead", since=stamp(42))
    members[6].update(health="draining", tags={"maintenance": "disk"})
    return members


def three():
    members = [member(name, "", [CACHE, WEB]) for name in ("ash", "birch", "cedar")]
    members[2]["_failing"] = "web"
    return members


def with_long_names(members):
    for one in members:
        one["name"] = f"payments-production-{one['name']}.{one['zone']}.compute.internal"
        one["zone"] = f"europe-frankfurt-datacenter-{one['zone']}"
        one["_services"] = [(f"customer-checkout-session-{name}", port) for name, port in one["_services"]]
        one["_failing"] = one["_failing"] and one["_services"][0][0]
    return members


def hundred():
    members = many(100)
    for i in 10, 40:
        members[i].update(state="dead", since=stamp(70))
    members[23]["_failing"] = members[23]["_services"][0][0]
    return members


def hostile():
    bad = "<img src=x onerror=document.title='broken'>"
    members = five(store_1=("dead", 42))
    members[1]["name"] = bad
    members[0]["tags"] = {bad: bad}
    members[2]["zone"] = bad
    members[3]["_services"] = [("<script>document.title='broken'</script>", 1)]
    members[4]["name"] = "a-very-long-name-of-a-member-that-fits-in-64-bytes-just-about-so"
    return members


STATES = {
    "well": five,
    "incident": lambda: five(store_1=("dead", 42), web_2=("suspect", 0.8)),
    "large": lambda: many(500),
    "large-well": lambda: many(500, False),
    "hundred": hundred,
    "long": lambda: with_long_names(five(store_1=("dead", 42), web_2=("suspect", 0.8))),
    "long-hundred": lambda: with_long_names(hundred()),
    "huge": lambda: many(10000),
    "twelve": lambda: [
        member(f"node-{i:02}.example.org", f"eu-{i % 3 + 1}", [WEB] if i % 2 else [WEB, STORE]) for i in range(12)
    ],
    "twenty": lambda: [
        member(f"node-{i:02}", f"eu-{i % 3 + 1}", [WEB if i % 2 else STORE], *(("dead", 99) if i == 7 else ()))
        for i in range(20)
    ],
    "cloud": lambda: [
        member(f"ip-10-0-{i}-14{i}.ec2.internal", "eu-1", [WEB], tags={"memberd-ephemeral": "300"} if i > 1 else {})
        for i in range(8)
    ],
    "alone": lambda: [member("store-2")],
    "empty": lambda: [member(f"node-{i}") for i in range(5)],
    "minority": lambda: five(store_1=("dead", 20), web_2=("dead", 20), web_1=("dead", 20)),
    "removed": lambda: five(store_2=("dead", 9)),
    "doubt": five,
    "hostile": hostile,
    "checks": checks,
    "three": three,
    "days": lambda: five(store_1=("dead", 42), web_2=("suspect", 0.8)),
    "days-300": lambda: many(300),
    "departed": lambda: [member(f"node-{i}", "", (), *(("left", 99) if i >= 27 else ())) for i in range(107)],
    "deploy": lambda: five(store_1=("dead", 400), web_2=("suspect", 3)),
}
PROBLEMS = {
    "removed": "The other members have removed store-2 and own its keys, because it didn't answer them. "
    "It tries to return at 14:03:20 UTC, or at once if you restart memberd.",
    "doubt": "store-2 is partitioned or overloaded, or was a moment ago. Others may have removed it, and own its keys. "
    "Reason: none of this agent's requests is answered.",
}


def status_of(state, members, services):
    """As /v1/status, though it knows only the faults of these states."""

    def fault(level, title, rest, *names):
        return {
            "level": level,
            "title": title,
            "text": title + rest,
            "next": f"memberctl why {names[0]}",
            "members": names,
        }

    dead = [one["name"] for one in members if one["state"] == "dead"]
    faults = [fault(1, f"{name} has died", ": its process ended.", name) for name in dead]
    if len(dead) > 3:
        faults = [
            fault(
                1,
                f"{len(dead)} members have died",
                f", the last one 70 s ago: {dead[0]} and {len(dead) - 1} others.",
                *dead,
            )
        ]
    faults += [
        fault(1, f"{one['name']} may have failed", ". Others are asking it.", one["name"])
        for one in members
        if one["state"] == "suspect"
    ]
    faults += [
        fault(1, f"{one['_failing']} is unhealthy on {one['name']}", " for 25 s.", one["name"])
        for one in members
        if one["_failing"]
    ][:1]
    if state in ("minority", "doubt"):
        faults = [
            fault(3, "store-2 reaches 1 of 4 others, so it may be partitioned", ". Ask another member too.", "store-2")
        ]
    if state == "removed":
        faults.insert(0, fault(1, PROBLEMS[state].split(". ")[0], ". It tries to return at 14:03:20 UTC.", "store-2"))
    present = [one for one in members if one["state"] != "left"]
    title = (
        faults[0]["title"] + "."
        if faults
        else f"All is well: {len(present)} members, {len(services) or 'no'} services."
    )
    return {
        "exit": max((one["level"] for one in faults), default=0),
        "title": title,
        "notes": [],
        "faults": faults,
        "services": [],
    }


def six_days(members, me):
    """The events of three deaths, a pause of the agent and its restart; and the peers' evidence about the pause."""

    def event(age_s, one, state, **more):
        member = {**one, "state": state, "since": stamp(age_s), "services": one["services"] if state == "alive" else []}
        return {"seq": 2, "time": stamp(age_s), "type": state, "member": member, **more}

    events = [
        event(6 * DAY, me, "alive", seq=1),
        event(DAY / 2 + 300, me, "left"),
        event(DAY / 2, me, "alive", seq=1),
        {"seq": 2, "time": stamp(900), "type": "ring", "pauses": [{"from": stamp(1200), "to": stamp(900)}]},
    ]
    for one, age_s in (members[2], 4 * DAY), (members[3], 1.5 * DAY), (members[2], 9000):
        events += [event(age_s, one, "dead"), event(age_s - 40, one, "alive")]
    evidence = [
        {"time": stamp(age_s), "kind": kind, "source": members[2]["name"], "age_ms": 0}
        for age_s, kind in ((1193, "declared-dead"), (900, "returned"))
    ]
    return events, evidence


def documents(state):
    members = STATES[state]()
    me = members[1 % len(members)]["name"]
    services = services_of(members)
    live = [one for one in members if one["state"] not in ("dead", "left")]
    if state == "deploy":
        for instance in services[-1]["instances"]:
            instance["state"] = "draining"
    by_name = {one["name"]: one for one in live}
    for instance in (instance for service in services for instance in service["instances"] if not instance["gone"]):
        by_name[instance["member"]]["services"].append({key: instance[key] for key in instance if key != "share"})
    info = {
        "name": me,
        "cluster": "prod",
        "address": "192.0.2.2:7747",
        "generation": 1,
        "epoch": 1,
        "seq": 9,
        "started": stamp(23 * DAY),
        "problem": PROBLEMS.get(state),
        "problem_kind": state if state in PROBLEMS else None,
        "seeds": [{"address": "store-1.example.org:7747"}],
    }
    restarted = {**members[-1], "id": "0", "services": [{**one, "state": "ready"} for one in members[-1]["services"]]}
    events = [
        {
            "seq": 1,
            "time": stamp(2.6 * DAY),
            "type": "service",
            "change": "changed",
            "member": restarted,
            "instance": {"name": "store-9/store/1", "number": 1, "service": "store", "state": "draining"},
        }
    ]
    if state != "alone":
        events.append(
            {
                "seq": 2,
                "time": stamp(DAY / 30),
                "type": "updated",
                "member": {**members[-1], "state": "alive", "since": stamp(23 * DAY)},
            }
        )
        events.append(
            {
                "seq": 2,
                "time": stamp(DAY / 4),
                "type": "left",
                "member": {**members[0], "name": "web-9", "state": "left"},
            }
        )
    if state == "deploy":  # Two a minute, and then some at once.
        for i, age_s in enumerate([0.4, 1, 1.5, 2, 4, 7, 9, *range(20, 900, 30), 3000, 4000, 5000, 50000, 60000]):
            name = f"web-{i % 2 + 1}/web/1"
            events.append(
                {
                    "seq": 2,
                    "time": stamp(age_s),
                    "type": "service",
                    "change": "changed",
                    "member": member(name[:5]),
                    "instance": {"name": name, "service": "web", "state": "ready" if i // 2 % 2 else "draining"},
                }
            )
    events += [
        {"seq": 3, "time": one["since"], "type": one["state"], "member": one}
        for one in members
        if one["state"] != "alive"
    ]
    own_evidence = []
    if state.startswith("days"):
        earlier, own_evidence = six_days(members, members[1])
        events += earlier
    events.sort(key=lambda event: event["time"])
    ring = {
        "digest": "0",
        "agreement": 1.0,
        "balance": 1.0,
        "moved": [
            {"from": one["name"], "to": heir["name"], "share": 1 / len(members) / len(live)}
            for one in members
            for heir in live
            if one["state"] == "dead" and len(members) <= 100
        ],
        "members": [{"name": one["name"], "share": 1 / len(live)} for one in live],
    }
    why = {
        "evidence": [
            {"time": stamp(0.5), "kind": "suspected", "source": one["name"], "other": "", "text": ""}
            for one in live[1:6]
        ][:2]
        + own_evidence
    }
    overview = {
        "info": info,
        "members": members,
        "services": services,
        "ring": ring,
        "status": status_of(state, members, services),
    }
    versions = [{"name": one["name"], "version": "0.10.0"} for one in members]
    owners = {one["service"]: [each["name"] for each in one["instances"] if not each["gone"]] for one in services}
    owners[""] = [one["name"] for one in live]
    return {
        "versions": versions,
        "overview": overview,
        "status": overview["status"],
        "events": events,
        "why": why,
        "owners": owners,
    }


class Handler(http.server.BaseHTTPRequestHandler):
    def follow(self):
        """The stream of a cluster in which nothing happens."""
        self.send_response(200)
        self.end_headers()
        with contextlib.suppress(OSError):
            for kind in itertools.chain(["snapshot"], itertools.repeat("heartbeat")):
                self.wfile.write(json.dumps({"type": kind, "seq": 9}).encode() + b"\n")
                time.sleep(1)

    def do_GET(self):
        if self.path == "/v1/events?follow":
            self.follow()
            return
        key = self.path.split("?")[0].removeprefix("/v1").split("/")[1]
        file = {f"/{one.name}": one for one in PAGE.iterdir()}.get(self.path if key else "/page.html")
        if file:
            kind, body = KINDS[file.suffix], file.read_bytes()
        elif key in self.server.documents:
            document = self.server.documents[key]
            if key == "overview":
                document = {**document, "time": stamp(START - time.time())}
            elif key == "owners":  # the same for each key
                (service,) = urllib.parse.parse_qs(self.path.partition("?")[2]).get("service", [""])
                document = {"owners": {"any": [{"name": name} for name in document.get(service, [])[-3:]]}}
            kind, body = "application/json", json.dumps(document).encode()
        else:
            self.send_error(404)
            return
        self.send_response(200)
        self.send_header("Content-Type", kind)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


def serve(port, state):
    server = http.server.ThreadingHTTPServer(("127.0.0.1", port), Handler)
    server.daemon_threads = True
    server.documents = documents(state)
    return server


if __name__ == "__main__":
    if len(sys.argv) != 3 or sys.argv[2] not in STATES:
        sys.exit(__doc__)
    serve(int(sys.argv[1]), sys.argv[2]).serve_forever()
