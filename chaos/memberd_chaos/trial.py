"""One trial: arms the repair, injects the fault, watches the cluster until it has recovered, and gives the verdict."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable

from .check import Check
from .connection import ANSWER_TIMEOUT_S, Connection
from .plan import NO_RESTART, Plan, Risk
from .report import Report, listed
from .system import Failed, now
from .timeline import Timeline
from .view import View

POLL_S = 0.1
AGREEMENT_S = 10
RECOVERY_S = 90  # A member that was removed twice may stay away for a minute.
RESTART_S = 15  # how long the tool waits for what another program may never start again
STATUS_S = 20  # how long a fault may stay in the status after all else has recovered
SETTLE_S = 1.5  # A fault's effects may lag behind its end, so a recovery counts only once it has lasted this long.
PARTICIPLES = {"kill": "killed", "freeze": "frozen", "cut": "cut off"}


class Trial:
    def __init__(self, plan: Plan, report: Report) -> None:
        self._plan, self._options, self._report = plan, plan.options, report
        self._check = Check(self._options.check, self._options.check_timeout) if self._options.check else None
        self._has_verdict = self._options.max_outage is not None
        self._connections: list[Connection] = []
        self._is_injected = False  # and not yet repaired
        self._awaits_start = False  # Injectors wait to start killed agents, which no parent has restarted so far.
        self._timeline: Timeline

    def run(self, confirm: Callable[[], None], later_cleanup: contextlib.ExitStack) -> None:
        """Calls `confirm` once the plan is complete: only the victim's machine knows what a cut must spare. Victims
        that are left for bring_victims_back() are started by `later_cleanup` at the latest."""
        with contextlib.ExitStack() as cleanup:
            cleanup.callback(self._close_connections)
            self._arm()
            confirm()
            self._require_healthy_start()
            self._timeline = Timeline(self._plan, self._report, cleanup)
            self._inject()
            if self._check:
                self._check.start()
                cleanup.callback(self._check.stop)
            try:
                problem = self._watch_kill() if self._options.seconds is None else self._watch_fault()
            except Failed as error:
                if not self._is_over_limit():
                    raise
                problem = str(error)
            if self._awaits_start:
                later_cleanup.push(cleanup.pop_all())
        self._conclude(problem)

    def bring_victims_back(self, due: float) -> None:
        """Follows the verdict of a kill without --down-for. Until `due`, only a victim's parent may restart it."""
        if not self._awaits_start:
            return
        if self._check:
            self._check.stop()
        self._check, self._has_verdict = None, False
        try:
            if self._watch_until(self._are_victims_back, due - now()):
                self._note_restart_by_parent()
            self._ask_for_repair()
            self._watch_repair()
            problem = self._watch_recovery()
        except Failed as error:
            problem = str(error)
        if problem and self._report.document["verdict"] == "not_survived":
            self._report.error(problem)
        elif problem:
            self._report.conclude("not_tried", problem)

    def _arm(self) -> None:
        """Arms all victims before the first fault, so that a zone fails as a whole or not at all."""
        for name, route in self._plan.routes.items():
            self._connections.append(Connection(name, route))
            self._connections[-1].arm(self._plan.request_for(name), may_sudo=self._options.is_aimed)
        self._plan.warn(self._report, [Risk("spared_udp", text) for text in self._spared_udp()])
        for connection in self._connections:
            if connection.obstacle:  # This is no Risk, because it must not prevent a round.
                self._report.warn(f"{connection.name}: {connection.obstacle}; {NO_RESTART}")

    def _require_healthy_start(self) -> None:
        deadline = now() + AGREEMENT_S
        for watcher, folder in self._plan.watchers.items():
            while set(map(View(folder).state_of, self._plan.victims)) != {"alive"}:
                if now() > deadline:
                    raise Failed(f"{watcher} doesn't see {listed(self._plan.victims)} alive, so nothing was done")
                time.sleep(POLL_S)
        if self._check and (reason := self._check.run_once()):
            raise Failed(f"the check fails even without a fault ({reason}), so nothing was done")
        self._plan.require_still_valid()
        for connection in self._connections:  # The user may have taken long to answer.
            connection.require_still_armed()

    def _spared_udp(self) -> list[str]:
        tunnels = {one.name: one.tunnel for one in self._connections if one.tunnel}
        text = f"the cut spares UDP on {listed(tunnels)}, because ssh uses the tunnel {listed(tunnels.values())}"
        return [text] if tunnels else []

    def _kept_leases(self) -> list[str]:
        timeline, texts = self._timeline, []
        for lease in sorted(timeline.kept_leases):
            texts.append(f"{listed(timeline.holders.victims_with(lease))} kept the lease {lease}")
            if unlisted_s := timeline.unlisted_s.get(lease):
                texts[-1] += f", but service discovery couldn't find {lease} for {unlisted_s:.1f} s"
        return [*texts, "only cut tests a failover"] if texts else []

    def _inject(self) -> None:
        sources = {source for connection in self._connections for source in connection.sources}
        for connection in self._connections:
            connection.inject(sources)
        for connection in self._connections:
            connection.receive()
        self._report.began, self._is_injected = now(), self._options.seconds is not None
        self._awaits_start = any(map(self._can_start, self._connections))
        loss = self._options.loss
        effect = f"loses {loss * 100:g} % of its packets" if loss else f"is {PARTICIPLES[self._options.fault]}"
        for name in self._plan.victims:
            self._report.event("fault", f"{name} {effect}", member=name)

    def _can_start(self, connection: Connection) -> bool:
        return self._options.starts_victims and not connection.obstacle

    def _note_restart_by_parent(self) -> None:
        self._awaits_start, self._options.has_seen_parent = False, True

    def _ask_for_repair(self) -> None:
        self._is_injected, self._awaits_start = self._is_injected or self._awaits_start, False
        for connection in self._connections:
            connection.ask_for_repair()

    def _close_connections(self) -> None:
        self._ask_for_repair()
        for connection in self._connections:
            try:
                connection.close()
            except Failed as error:
                self._report.warn(str(error))
        self._note_repair()

    def _note_repair(self) -> None:
        if self._is_injected and all([connection.is_repaired() for connection in self._connections]):
            self._is_injected = False
            self._report.event("repair", "repaired")

    def _outage_s(self) -> float:
        return self._check.outage_s if self._check else max(self._timeline.down_s.values(), default=0)

    def _is_over_limit(self) -> bool:
        return self._has_verdict and self._outage_s() > self._options.max_outage

    def _watch_until(self, condition: Callable[[], bool], limit_s: float, lasting_s: float = 0) -> bool:
        """Extends the timeline until the condition has held for `lasting_s`. Returns False after `limit_s`."""
        deadline, false_at = now() + limit_s, now()
        while True:
            began = now()
            self._note_repair()
            if self._check:
                self._check.update(self._report)
            if self._plan.watchers:
                is_cut_off = self._is_injected and self._options.fault == "cut" and not self._options.loss
                self._timeline.update(self._plan.victims if is_cut_off else ())
            if not condition():
                if (false_at := now()) > deadline:
                    return False
            elif now() - false_at >= lasting_s:
                return True
            time.sleep(min(max(POLL_S, now() - began), 1))  # In a large cluster, the agent needs time for other work.

    def _watch_fault(self) -> str:
        """Like _watch_kill() and _watch_recovery(), returns what hasn't recovered, or nothing."""
        excess = ""

        def must_end() -> bool:
            nonlocal excess
            if self._is_injected and self._plan.watchers:
                excess = self._plan.excess(self._timeline.members_down())
            return not self._is_injected or bool(excess) or self._is_over_limit()

        self._watch_until(must_end, self._options.seconds)
        self._ask_for_repair()
        if excess:  # The cluster may need the victim to survive a real failure, as for the quorum of the lease store.
            self._report.event("limit", f"{excess}, so the fault ends early")
            raise Failed(f"the trial has ended early, because {excess}")
        if self._is_injected and self._is_over_limit():
            self._report.event("limit", f"the outage exceeds {self._options.max_outage:g} s, so the fault ends early")
        self._watch_repair()
        return self._watch_recovery()

    def _watch_repair(self) -> None:
        if not self._watch_until(lambda: not self._is_injected, ANSWER_TIMEOUT_S):
            raise Failed(f"the repair of {listed(self._plan.victims)} isn't confirmed after {ANSWER_TIMEOUT_S} s")

    def _watch_kill(self) -> str:
        """A kill without --down-for ends with the victim's death, or with a restart by its parent."""
        if not self._plan.watchers:
            self._watch_until(self._are_victims_back, RESTART_S)
        elif not self._watch_until(self._is_kill_known, RECOVERY_S, SETTLE_S):
            raise Failed(f"not all say within {RECOVERY_S} s that {listed(self._plan.victims)} is dead")
        if self._are_victims_back():
            self._note_restart_by_parent()
            return self._watch_recovery()
        self._watch_outage_end()
        for connection in self._connections:
            if not self._can_start(connection):
                self._report.say(f"If {connection.name} stays down, start it with: {connection.start_command}")
        if not self._plan.watchers:
            self._report.say("On another member, `memberctl why` shows what the cluster saw.")
        return ""

    def _watch_recovery(self) -> str:
        timeline = self._timeline
        if not self._watch_until(self._are_victims_back, RECOVERY_S, SETTLE_S):
            return f"{listed(self._plan.victims)} isn't back within {RECOVERY_S} s"
        is_whole = self._watch_until(
            lambda: self._are_victims_back() and not timeline.short_services(),
            RECOVERY_S if self._has_verdict else RESTART_S,
        )
        if not timeline.lasting_changes():
            self._watch_until(lambda: not timeline.new_faults(), STATUS_S)
        self._watch_outage_end()
        changes = timeline.lasting_changes() or timeline.new_faults()
        changes += ["the check still fails"] * bool(self._check and self._check.is_failing)
        back = f"{listed(self._plan.victims)} {'is' if len(self._plan.victims) == 1 else 'are'} back"
        text = "; ".join([back, *changes]) if changes else "all is as before"
        self._report.event("recovery", text, as_before=not changes)
        if not self._plan.watchers:
            timeline.report_evidence()
        if not timeline.was_noticed:
            cause = "the agent was restarted" if self._options.fault == "kill" else "the fault ended"
            self._report.say(f"Unnoticed: {cause} before the cluster declared a death.")
        if self._has_verdict and not is_whole:
            return f"{listed(timeline.short_services() or self._plan.victims)} hasn't recovered within {RECOVERY_S} s"
        return ""

    def _watch_outage_end(self) -> None:
        """Only a run of the check that begins from now on shows that the outage is over."""
        since = now()

        def is_decided() -> bool:
            is_over = self._check.passed_at >= since if self._check else not self._timeline.down
            return is_over or self._is_over_limit()

        if self._has_verdict:
            self._watch_until(is_decided, float("inf"))

    def _is_kill_known(self) -> bool:
        killed = {member["id"] for member in self._plan.victims.values()}
        return not any(one["id"] in killed for view in self._timeline.views.values() for one in view.live.values())

    def _are_victims_back(self) -> bool:
        if not self._plan.watchers and not self._timeline.has_own_agent_recovered():
            return False
        views = [self._timeline.view, *self._timeline.views.values()]
        are_alive = all(view.state_of(name) == "alive" for view in views for name in self._plan.victims)
        return are_alive and (self._options.fault != "kill" or self._is_kill_known())

    def _conclude(self, problem: str) -> None:
        down_s, outage_s = self._timeline.down_s, self._outage_s()
        self._report.document.update(
            outage_s=round(outage_s, 2) if self._check or self._plan.watchers else None,
            services_down_s={service: round(seconds, 2) for service, seconds in down_s.items()},
            noticed=self._timeline.was_noticed,
        )
        findings = [
            f"{service} {'has been' if service in self._timeline.down else 'was'} down for {down_s[service]:.1f} s"
            for service in sorted(down_s, key=down_s.__getitem__, reverse=True)
        ]
        untested = self._spared_udp() + ([] if problem else self._kept_leases())
        if not self._has_verdict:
            if problem:
                raise Failed(problem)
            findings += untested
            return self._report.conclude("done", f"Done: {'; '.join(findings)}." if findings else "")
        if self._check:
            findings.insert(0, f"the check failed for {outage_s:.1f} s" if outage_s else "the check never failed")
        if outage_s:
            findings[0] += f", and {self._options.max_outage:g} s are allowed"
        text = "; ".join(filter(None, [problem, *findings])) or "no service was down"
        text = "; ".join([text, *untested])
        if problem or self._is_over_limit():
            return self._report.conclude("not_survived", f"Didn't survive: {text}.")
        return self._report.conclude("survived", f"Survived: {text}.")
