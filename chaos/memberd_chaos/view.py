"""What one agent knows of the cluster: members, services, leases and shares of keys."""

from __future__ import annotations

import collections
import contextlib
import itertools
import json
import os
import pathlib
import shutil
from collections.abc import Collection
from typing import Any

from .local_api import Document, Refused, ask
from .system import Failed, run

HELD_LEASES_TAG, DAMPED_TAG = "memberd-turns", "memberd-damped"
STANDBY_TAG, EPHEMERAL_TAG, MAINTENANCE_TAG = "memberd-waits", "memberd-ephemeral", "maintenance"
VIPS_TAG = "memberd-vips-"  # in pieces, whose keys end in 1, 2 and so on
STORE_SERVICE = "memberd-store"
MEMBERS_RING = ""  # in place of a service's name


def memberctl_command(runtime_dir: str, *arguments: str) -> list[str]:
    """Only memberctl can read the lease store."""
    build = pathlib.Path(__file__).resolve().parents[2] / "build"
    folders = [f"{build}/release/bin", *os.get_exec_path(), f"{build}/dev/bin"]
    program = os.environ.get("MEMBERCTL") or shutil.which("memberctl", path=os.pathsep.join(folders))
    if not program:
        raise Failed("there is no memberctl on the PATH: install it, or set MEMBERCTL to its path")
    return [program, "--runtime-dir", runtime_dir, "--format", "json", *arguments]


def ask_memberctl(runtime_dir: str, *arguments: str) -> Any:
    return json.loads(run(*memberctl_command(runtime_dir, *arguments), good_codes=(0, 1)))


def host_of(member: Document) -> str:
    return member["address"].rpartition(":")[0].strip("[]")


def found_by_discovery(member: Document) -> set[str]:
    """The member's services whose clients need service discovery: those with a port and no virtual IP."""
    pieces = itertools.takewhile(bool, (member["tags"].get(f"{VIPS_TAG}{number}") for number in itertools.count(1)))
    services = {one["service"] for one in member["services"] if one["port"]}
    with contextlib.suppress(ValueError, TypeError):
        services -= {entry[1] for entry in json.loads("".join(pieces))}
    return services


class View:
    """The members at one moment. The methods about the status, a ring or the past ask the agent again."""

    def __init__(self, runtime_dir: str) -> None:
        self.runtime_dir = runtime_dir
        self.members: dict[str, Document] = {member["name"]: member for member in ask(runtime_dir, "members")}
        self.live = {name: one for name, one in self.members.items() if one["state"] in ("alive", "suspect")}

    def state_of(self, name: str) -> str:
        return self.members[name]["state"] if name in self.members else "forgotten"

    def ready(self, without: Collection[str] = ()) -> dict[str, list[str]]:
        """For each service, the member of each ready instance."""
        services: dict[str, list[str]] = {}
        for name, member in self.live.items():
            for instance in member["services"]:
                if instance["state"] == "ready" and name not in without:
                    services.setdefault(instance["service"], []).append(name)
        return services

    def holders(self) -> dict[str, list[str]]:
        """For each service with failover, the members that announce its lease. Members don't announce locks."""
        leases: dict[str, list[str]] = {}
        for name, member in self.live.items():
            # The tag outlasts a stopped service by some seconds.
            running = {one["service"] for one in member["services"] if one["state"] != "ended"}
            for lease in running.intersection(member["tags"].get(HELD_LEASES_TAG, "").split("/")):
                leases.setdefault(lease, []).append(name)
        return leases

    def standbys(self, lease: str) -> set[str]:
        return {name for name, member in self.live.items() if lease in member["tags"].get(STANDBY_TAG, "").split("/")}

    def status(self) -> Document:
        """What `memberctl` prints without a command."""
        with contextlib.suppress(Refused):  # A busy agent refuses the arguments.
            return ask(self.runtime_dir, "overview", omit=["members"])["status"]
        return ask(self.runtime_dir, "overview")["status"]

    def fault_titles(self) -> set[str]:
        return {fault["title"] for fault in self.status()["faults"]}

    def absent(self) -> set[str]:
        """The members that have left, but that the cluster expects back."""
        names = set(self.status()["absent"])
        for name, member in self.members.items():
            if member["state"] != "left" or EPHEMERAL_TAG in member["tags"]:
                names.discard(name)
            elif member["health"] == "draining" and MAINTENANCE_TAG in member["tags"]:
                names.add(name)  # The status knows it only if it has a service file.
        return names

    def member_of(self, owner: str, ring: str) -> str:
        """On a service's ring, an owner is named member/service/number."""
        return owner if ring == MEMBERS_RING else owner.rsplit("/", 2)[0]

    def shares(self, ring: str) -> dict[str, float]:
        """The share of each member that owns keys."""
        shares: dict[str, float] = collections.defaultdict(float)
        for owner in ask(self.runtime_dir, "ring", service=ring or None)["members"]:
            if owner["share"] > 0:
                shares[self.member_of(owner["name"], ring)] += owner["share"]
        return dict(shares)

    def owner_of(self, key: str, ring: str) -> str | None:
        owner = ask(self.runtime_dir, "ring_lookup", keys=[key], service=ring or None)[0]["owner"]
        return owner and self.member_of(owner, ring)

    def past_members(self, since_s: int) -> list[Document]:
        """The member of each recent event, as it was then."""
        return [event["member"] for event in ask(self.runtime_dir, "history", since_s=since_s) if "member" in event]
