"""The rings on which an instance has agreed with its peers, as in membership/client/handoff/agreements.hpp.

After an absence or a network partition, they decide which instance keeps its state and which discards it.
"""

from __future__ import annotations

from .session import NO_RING, VERSIONS_REMEMBERED, Session
from .state import PARTITION_TIMEOUT_S, State, Step
from .types import Config, Peer


def has_served(peer: State) -> bool:
    """False if the peer has only agreed on the empty ring with which an instance begins."""
    return peer.support > 1 or peer.agreed != NO_RING.version(1)


class Agreements:
    """Those of one session."""

    def __init__(self, config: Config, inherited_support: int = 0) -> None:
        self._copies, self._is_guarded = config.copies, config.is_guarded
        self.agreed = self.support = self.founded_ms = 0  # as in State
        self.inherited_support = inherited_support  # the least that the next agreement builds on
        self._flushed_versions: list[int] = []
        self._agreed_owners: dict[str, str] = {}  # with their zones

    def agree_on_round(self, now: float, session: Session, own_name: str) -> bool:
        """Call this once all peers have flushed, or are late."""
        if session.is_round_agreed:
            return True
        late = [peer.state for peer in session.peers.values() if peer.is_late]
        if (
            not self.agreed
            and any(state.agreed for state in late)
            and now < session.waiting_since + PARTITION_TIMEOUT_S
        ):
            return False  # A new session may not know all instances yet, so its peers decide.
        if not self._has_one_history(session):
            return False
        if (
            self._may_all_replicas_be_gone(session, own_name)
            and now <= max(session.waiting_since, session.cut_off_at) + PARTITION_TIMEOUT_S
        ):
            return False
        if not self.agreed or (
            session.ring.owners and not (session.is_ring_agreed and all(state.is_idle for state in late))
        ):
            self._record_agreement(now, session, session.version, self._next_support(session))
        session.is_round_agreed, session.waiting_since = True, now
        return True

    def propose_founding(self, unix_ms: int) -> None:
        if not (self.agreed or self.founded_ms):
            self.founded_ms = unix_ms

    def join_history(self, now: float, session: Session, own_name: str) -> bool:
        """The first part of agree_on_round() for a guarded instance."""
        if self.agreed or not self._has_one_history(session):
            return self._has_one_history(session)
        elder = next((one.state for one in session.peers.values() if one.state.agreed and not one.is_late), None)
        if not elder:
            proposals = {
                own_name: self.founded_ms,
                **{name: one.state.founded_ms for name, one in session.peers.items()},
            }
            of_owners = (proposals[name] for name in session.ring.owners if name in proposals)
            self.founded_ms = min(of_owners, default=self.founded_ms)
            return True
        self.agreed, self.support, self.founded_ms = elder.agreed, elder.support, elder.founded_ms
        if self.agreed not in self._flushed_versions:
            self._flushed_versions.insert(0, self.agreed)
        had_keys = any(one.has for one in session.moving.ranges)
        for one in session.moving.ranges:
            one.has = False
        if had_keys:
            session.begin_extra_round(now)
        return not had_keys

    def agree_on_confirmed_round(self, now: float, session: Session) -> None:
        """The second part, once all peers have confirmed."""
        if session.ring.owners:
            self._record_agreement(now, session, session.version, self._next_support(session))
        session.is_round_agreed = True

    def remember_flushed(self, version: int) -> None:
        versions = self._flushed_versions
        if version not in versions:
            versions.append(version)
            # Extra rounds leave the agreed version as it is, however many there are.
            if len(versions) > VERSIONS_REMEMBERED:
                del versions[1 if versions[0] == self.agreed else 0]

    def is_outranked_by(self, peer: State) -> bool:
        is_rival = self._has_diverged(peer) and not self.is_foreign(peer)
        return is_rival and (peer.support, peer.agreed) > (self.support, self.agreed)

    def adopt_agreement(self, now: float, session: Session, state: State) -> None:
        """Adopts what a peer has agreed on with this instance."""
        is_outdated = not self.agreed and any(
            one.state.agreed != state.agreed and one.state.support > state.support for one in session.peers.values()
        )
        if not is_outdated and state.agreed in (own := self._flushed_versions):  # Agreements only move forward.
            if self._is_guarded and self.agreed in (0, state.agreed):
                self.founded_ms = min(self.founded_ms, state.founded_ms) if self.agreed else state.founded_ms
            # Guarded instances have one line of agreements, so a lower support shows an earlier one.
            is_earlier = self._is_guarded and state.is_guarded and state.support < self.support
            if self.agreed in own[own.index(state.agreed) + 1 :]:
                self.support = max(self.support, state.support + 1)
            elif not is_earlier and (state.agreed != self.agreed or state.support > self.support):
                self._record_agreement(now, session, state.agreed, max(self.support, state.support))

    def is_superseded_by(self, session: Session, name: str, peer: Peer) -> bool:
        """True if the peer has gone on without this instance, and the peer's state counts."""
        state = peer.state
        if self.is_outranked_by(state) and (
            not peer.is_unverified or (state.version == session.version and state.step > Step.DRAINING)
        ):
            return True
        # An absent instance outranks no peer that has served meanwhile.
        is_guarded_too = self._is_guarded and state.is_guarded
        if session.absence and self._has_diverged(state) and not (self.is_foreign(state) or is_guarded_too):
            is_news = session.absence.known.get(name) != (state.session, state.agreed)
            has_companion = any(
                one.agreed and not self._has_diverged(one) for one in session.surviving_peers(session.absence)
            )
            if is_news and has_served(state) and (self._copies == 1 or not has_companion):
                return True
        return False

    def missed_only_present_ring(self, session: Session, peer: Peer) -> bool:
        """True if the peers have gone on without this instance, but only to its present ring."""
        if (
            self._copies > 1
            or not session.settled_ring
            or peer.is_unverified
            or (session.absence and session.absence.may_be_declared_dead)
        ):
            return False
        is_next = peer.state.support == self.support + max(1, len(session.ring.owners))
        return self._has_diverged(peer.state) and is_next and session.is_version_of_ring(peer.state.agreed)

    def lost_peer_while_absent(self, session: Session) -> bool:
        """A peer that ended during the absence may have served this instance's keys, and saved newer values."""
        if not (absence := session.absence) or self._copies > 1 or not self.agreed:
            return False
        survivors = len(session.surviving_peers(absence))
        return survivors < len(absence.known) and (absence.may_be_declared_dead or (absence.is_long and not survivors))

    def _has_diverged(self, peer: State) -> bool:
        """True if the peer has agreed on a ring without this instance."""
        return self.agreed != 0 and peer.agreed not in (0, self.agreed) and peer.agreed not in self._flushed_versions

    def is_foreign(self, peer: State) -> bool:
        """True if the peer's history has no ring in common with this guarded instance's."""
        return self._is_guarded and self._has_diverged(peer) and peer.founded_ms != self.founded_ms and has_served(peer)

    def _has_one_history(self, session: Session) -> bool:
        """If not, one instance must first adopt the latest agreement, or discard its state."""
        return len({0, self.agreed, *(peer.state.agreed for peer in session.peers.values() if not peer.is_late)}) <= 2

    def _next_support(self, session: Session) -> int:
        states = [peer.state for peer in session.peers.values()]
        gain = 0 if any(state.agreed == session.version for state in states) else max(1, len(session.ring.owners))
        return max([self.support, self.inherited_support, *(state.support for state in states)]) + gain

    def _record_agreement(self, now: float, session: Session, version: int, support: int) -> None:
        self.agreed, self.support = version, support
        if version == session.version and not session.is_round_agreed:
            session.is_round_agreed = True
            if session.passed >= Step.FLUSHED:
                session.waiting_since = now
        if session.is_version_of_ring(version):
            session.is_ring_agreed = True
            self._agreed_owners = {
                name: session.ring.ring.instances[name].zone
                for name in session.ring.owners
                if session.ring.sessions.get(name)
            }

    def _may_all_replicas_be_gone(self, session: Session, own_name: str) -> bool:
        """If so, a network partition is likely, and the missing instances still have their keys."""
        gone = [
            zone
            for name, zone in self._agreed_owners.items()
            if name != own_name and (name not in session.peers or session.peers[name].is_late)
        ]
        copies = self._copies
        return 1 < copies <= len(gone) and len(set(gone)) >= min(copies, len(set(self._agreed_owners.values())))
