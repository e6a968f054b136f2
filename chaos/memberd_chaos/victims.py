"""Finds the members that the command line allows as victims, and chooses among them."""

from __future__ import annotations

import argparse
import os
import random
from typing import NamedTuple

from .processes import Agent
from .report import listed
from .system import Failed
from .view import MEMBERS_RING, View, ask_memberctl


class WrongCount(Failed):
    """The cluster or --at-most is too small for --count or --victims. In the first round, this ends the run."""


class Choice(NamedTuple):
    victims: list[str]
    pool: list[str]  # the members among which they were chosen
    is_random: bool


def member_named(name: str, view: View) -> str:
    """A name with the same capitals is preferred."""
    found = name if name in view.members else next((one for one in view.members if one.lower() == name.lower()), "")
    if view.state_of(found) != "alive":
        raise Failed(f"no member named {name} is alive")
    return found


class Selection:
    """`own_name` is the member of --runtime-dir, and `local` has the cluster's agents on this machine."""

    def __init__(self, options: argparse.Namespace, own_name: str, local: dict[str, Agent]) -> None:
        self._options, self._own_name, self._local = options, own_name, local

    def choose(self, view: View, chance: random.Random) -> Choice:
        options, names = self._options, sorted(set(self.candidates(view)))
        count = len(names) if options.zone or options.victims else 1
        if options.count:
            count = options.count.among(len(names))
        alive_count = sum(view.state_of(name) == "alive" for name in view.live)
        if (options.count or len(options.victims) > 1) and count >= alive_count:
            raise WrongCount(f"no member would be left alive: {count} would be victims, of {alive_count}")
        if count > len(names):
            raise WrongCount(f"--count asks for {count} victims, but only {listed(names)} can be chosen")
        if count == len(names):
            return Choice(names, names, is_random=False)
        pool = [name for name in names if name != self._own_name]  # The tool's own agent is more useful as the watcher.
        victims: list[str] = []
        for _ in range(count):  # A released seed must keep its victims, so this can't be sample().
            victims.append(chance.choice([name for name in pool if name not in victims]))
        return Choice(sorted(victims), pool, is_random=True)

    def candidates(self, view: View) -> list[str]:
        options = self._options
        alive = [name for name in view.live if view.state_of(name) == "alive"]
        if not options.is_aimed:
            names, lack = self._local_candidates(), "no other member on this machine is alive"
        elif options.victims:
            return [member_named(name, view) for name in options.victims]
        elif options.zone:
            names = [name for name in alive if view.members[name]["zone"] == options.zone]
            lack = f"no member of the zone {options.zone} is alive"
        elif options.owner_of:
            names = [view.owner_of(options.owner_of, options.service or MEMBERS_RING) or ""]
            lack = (
                f"no live {f'instance of {options.service}' if options.service else 'member'} owns {options.owner_of}"
            )
        elif options.holder_of:
            names = [one["member"] for one in ask_memberctl(view.runtime_dir, "leader", options.holder_of)]
            lack = f"no live member holds the lease {options.holder_of}"
        elif options.service:
            names, lack = view.ready().get(options.service, []), f"{options.service} has no ready instance"
        else:
            names, lack = alive, "no member is alive"
        if not (names := [name for name in names if view.state_of(name) == "alive"]):
            raise Failed(lack)
        return names

    def _local_candidates(self) -> list[str]:
        if len(self._local) < 2:
            raise Failed(
                "fewer than two members of this cluster have an agent on this machine that you may signal: "
                "choose the victim with --member NAME or --random, which also reach other machines"
            )
        names = [name for name in self._local if name != self._own_name]
        if self._options.fault != "cut":
            return names
        if os.geteuid() != 0:
            raise Failed("only root can cut a member off: use freeze, or sudo")
        networks = [os.readlink("/proc/self/ns/net"), *(agent.network for agent in self._local.values())]
        if not (names := [name for name in names if networks.count(self._local[name].network) == 1]):
            raise Failed("each member here shares its network with others, which would be cut off too: use freeze")
        return names
