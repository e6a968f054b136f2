"""Turns the changes in the watchers' views into the timeline: members, keys, services and leases."""

from __future__ import annotations

import contextlib
import datetime
import time
from collections.abc import Collection

from .leases import Holders, LeaseWatch
from .local_api import Refused, ask
from .plan import Plan
from .report import Report, listed, share_text
from .system import Failed, now
from .view import DAMPED_TAG, MEMBERS_RING, STORE_SERVICE, View

ABSENT_POLL_S = 1  # The status, which names the absent members, costs the agent more than the list of members.
# A live member ends a suspicion sooner, even in the longest stall that causes no death. The death may come much later:
# a watcher that has lost most of its peers first doubts itself.
LASTING_SUSPICION_S = 5
STATE_OF_EVIDENCE = {"suspected": "suspect", "declared-dead": "dead", "heard-dead": "dead", "returned": "alive"}


class Timeline:
    """The first watcher reports everything, and the others only members. On the victim's own machine there is no
    watcher: `view` is then the victim's, and only tells when the cluster has recovered."""

    def __init__(self, plan: Plan, report: Report, cleanup: contextlib.ExitStack) -> None:
        self._plan, self._report = plan, report
        self.views = {name: View(folder) for name, folder in plan.watchers.items()}
        self.view = self._before = next(iter(self.views.values()), plan.view)
        self.down_s: dict[str, float] = {}  # for how long each service has had no ready instance
        self.down: set[str] = set()
        # The same for a service that runs on under its lease, while only its holder's agent is down.
        self.unlisted_s: dict[str, float] = {}
        self._unlisted: set[str] = set()
        self.kept_leases = set(plan.kept_leases)  # those that the victims aren't known to have lost
        self._suspect_since: dict[str, float] = {}
        self._absent: set[str] = set()
        self._absent_due_at = now()
        self._first_faults = self.view.fault_titles()
        self.was_noticed = False  # whether a victim was declared dead
        self._updated_at = now()
        self._shares = {ring: self.view.shares(ring) for ring in plan.rings}
        self._first_shares = dict(self._shares)
        report.document["keys_moved"] = 0 if plan.watchers else None
        holders = self.view.holders()
        self._watch: LeaseWatch | None = None
        if plan.watchers and (lease := plan.options.holder_of):
            holders.setdefault(lease, sorted(plan.victims))
            self._watch = LeaseWatch(self.view.runtime_dir, lease)
            cleanup.callback(self._watch.close)
        self.holders = Holders(holders, plan.victims)

    def update(self, cut_off: Collection[str]) -> None:
        """The instances on the members `cut_off` are lost at once, although the watcher lists them until a death."""
        shares = {ring: self.view.shares(ring) for ring in self._shares}  # first, so that no move precedes its cause
        for watcher, old in self.views.items():
            self.views[watcher] = View(old.runtime_dir)
            self._report_members(watcher, old, self.views[watcher])
        self.view = next(iter(self.views.values()))
        self._report_keys(shares)
        self._report_leases()
        self._report_services(cut_off)

    def _report_members(self, watcher: str, old: View, new: View) -> None:
        source = "" if self._plan.options.is_aimed else f"{watcher} says: "
        for name in sorted(old.members.keys() | new.members.keys()):
            state = new.state_of(name)
            if name in old.live and name in new.live and old.live[name]["id"] != new.live[name]["id"]:
                self._report.event("member", f"{source}{name} has restarted", member=name, state=state)
            elif state != old.state_of(name):
                verb = "has" if state == "left" else "is"
                self._report.event("member", f"{source}{name} {verb} {state}", member=name, state=state)
                self.was_noticed |= name in self._plan.victims and name not in new.live

    def _report_keys(self, shares: dict[str, dict[str, float]]) -> None:
        for ring, old in self._shares.items():
            new = self._shares[ring] = shares[ring]
            gains = {name: share - old.get(name, 0) for name, share in new.items() if share > old.get(name, 0) + 1e-9}
            if gains and old and new.keys() != old.keys():  # Between the same owners, keys only even out the shares.
                if ring == MEMBERS_RING:
                    self._note_moved_keys(new)
                share = sum(gains.values())
                text = f"{share_text(share, ring)} moved to {listed(gains)}"
                self._report.event("keys", text, service=ring or None, share=share, to=sorted(gains))

    def _note_moved_keys(self, shares: dict[str, float]) -> None:
        """Compares with the ring before the fault, so a key that passes from one victim to the next counts once."""
        moved = sum(max(0, share - shares.get(name, 0)) for name, share in self._first_shares[MEMBERS_RING].items())
        self._report.document["keys_moved"] = max(self._report.document["keys_moved"], round(moved, 6))

    def _update_holders(self) -> dict[str, set[str]]:
        """Returns the new holders of each lease."""
        seen = {lease: self.holders.without_replaced(lease, names) for lease, names in self.view.holders().items()}
        if self._watch:
            lease, stored = self._plan.options.holder_of, self._watch.holders
            seen[lease] = set(stored or [])
            if stored is not None and self._plan.victims.keys().isdisjoint(stored):
                self.kept_leases.discard(lease)
        new = {lease: self.holders.update(lease, names) for lease, names in seen.items()}
        self.kept_leases = set(filter(self.holders.victims_with, self.kept_leases))
        return new

    def _report_leases(self) -> None:
        for lease, new in self._update_holders().items():
            if new:
                self._report.event("lease", f"{listed(new)} holds the lease {lease}", lease=lease, holders=sorted(new))

    def _scaled_in(self, unserved: set[str]) -> set[str]:
        """Those of these services that ran on no victim, and have stopped in order. A crash, a failing health check
        or a lost lease on another member may be an effect of the fault, so each of them remains an outage."""
        before = self._before.ready() if unserved else {}
        services = {
            service
            for service in unserved - self.holders.first.keys()
            if not any(name in self._plan.victims or self.view.state_of(name) == "dead" for name in before[service])
        }
        if not services or not (status := self.view.status()):
            return set()
        services -= {one["service"] for one in status["services"] if one["unhealthy"] or one.get("starts")}
        return services - {fault.get("service") for fault in status["faults"] + status.get("own_view", [])}

    def _report_services(self, cut_off: Collection[str]) -> None:
        ready, elapsed_s, self._updated_at = self.view.ready(without=cut_off), now() - self._updated_at, now()
        for services, times_s in (self.down, self.down_s), (self._unlisted, self.unlisted_s):
            for service in services:
                times_s[service] = times_s.get(service, 0) + elapsed_s
        for service in self.unlisted_s.keys() - self.kept_leases:  # The holder has stopped, at an unknown time.
            self.down_s[service] = self.down_s.get(service, 0) + self.unlisted_s.pop(service)
        down = self._before.ready().keys() - ready.keys()
        down -= self._scaled_in(down - self.down)
        self._unlisted = down & self.kept_leases
        if not self._plan.options.check:  # A check shows by itself whether clients still find the service.
            self._unlisted -= self._plan.undiscoverable
        down -= self._unlisted
        if self._plan.options.fault != "cut" and STORE_SERVICE not in self._before.ready(without=self._plan.victims):
            down.discard(STORE_SERVICE)  # etcd needs no agent either.
        for service in sorted(down ^ self.down):
            cause = "service discovery can't find it" if service in self.kept_leases else "it has no ready instance"
            state = f"is down: {cause}" if service in down else f"runs on {listed(ready[service])}"
            self._report.event("service", f"{service} {state}", service=service, ready=service not in down)
        self.down = down

    def members_down(self) -> set[str]:
        """Those that are dead, absent, or under a lasting suspicion. Call this after each update()."""
        if now() >= self._absent_due_at:
            with contextlib.suppress(Refused):  # The agent is busy.
                self._absent = self.view.absent()
            self._absent_due_at = now() + ABSENT_POLL_S
        dead = {name for name in self.view.members if self.view.state_of(name) == "dead"}
        suspects = (name for name in self.view.live if self.view.state_of(name) == "suspect")
        self._suspect_since = {name: self._suspect_since.get(name, now()) for name in suspects}
        silent = {name for name, since in self._suspect_since.items() if now() - since >= LASTING_SUSPICION_S}
        return dead | silent | (self._absent - self.view.live.keys())

    def has_own_agent_recovered(self) -> bool:
        """Updates `view` where there is no watcher."""
        try:
            info = ask(self.view.runtime_dir, "info", timeout_s=1)
            self.view = View(self.view.runtime_dir)
        except Failed:
            return False
        self._update_holders()
        return info.get("problem_kind") not in ("removed", "alone", "doubt") and len(self.view.live) > 1

    def report_evidence(self) -> None:
        """Adds what the other members have recorded about the victims, as `memberctl why` shows it."""
        self._report.say("The other members saw:")
        clock_offset, seen = now() - time.time(), set()
        for name in self._plan.victims:
            for entry in ask(self.view.runtime_dir, "why", name=name)["evidence"]:
                at = datetime.datetime.fromisoformat(entry["time"].replace("Z", "+00:00")).timestamp() + clock_offset
                state, source = STATE_OF_EVIDENCE.get(entry["kind"]), entry["source"]
                if (
                    state
                    and at >= self._report.began
                    and source not in self._plan.victims
                    and (name, state) not in seen
                ):
                    seen.add((name, state))
                    self._report.event("member", f"{source} says: {name} is {state}", at, member=name, state=state)
                    self.was_noticed |= state == "dead"
        if not seen:
            self._report.say("          no suspicion")

    def short_services(self) -> list[str]:
        """The victims' services that have fewer ready instances than before the fault, both in all and on the
        victims. So neither a failover counts, nor a scale-in on another member."""
        ready = self.view.ready()
        return [
            service
            for service, names in self._before.ready().items()
            if len(left := ready.get(service, [])) < len(names)
            and any(left.count(victim) < names.count(victim) for victim in self._plan.victims)
        ]

    def new_faults(self) -> list[str]:
        return [f"the status reports: {title}" for title in sorted(self.view.fault_titles() - self._first_faults)]

    def lasting_changes(self) -> list[str]:
        holders = self.holders.latest
        changes = [f"{service} has fewer ready instances" for service in self.short_services()]
        changes += [
            f"the lease {lease} stays with {listed(holders[lease])}"
            for lease, names in self.holders.first.items()
            if holders[lease] != names
        ]
        keyless = {
            name for ring, old in self._first_shares.items() for name in old.keys() - self.view.shares(ring).keys()
        }
        for name in sorted(keyless & self.view.live.keys()):
            cause = ", because of flap damping" if DAMPED_TAG in self.view.live[name]["tags"] else ""
            change = "hasn't got its keys back yet" if cause or name in self._plan.victims else "has given up keys"
            changes.append(f"{name} {change}{cause}")
        if lost := self._before.live.keys() - self.view.live.keys():
            changes.append(f"the cluster has lost {listed(lost)}")
        return changes
