"""How an instance finds out whether its state still counts. As membership/client/handoff/recovery.hpp."""

from __future__ import annotations

from .agreements import Agreements
from .barrier import await_peer
from .session import Session
from .state import Step
from .types import Notice, Notices

ROUNDS_SKIPPED = 32  # An instance that is out of sight may have flushed the same ring in one of the next rounds.


def detect_supersession(now: float, session: Session, agreements: Agreements, notices: Notices) -> bool:
    """True if a peer has gone on without this instance, and the peer's state counts."""
    for name, peer in session.peers.items():
        if agreements.missed_only_present_ring(session, peer):
            drop_outgoing(session, notices)
            agreements.remember_flushed(peer.state.agreed)
        agreements.adopt_agreement(now, session, peer.state)
        if agreements.is_superseded_by(session, name, peer):
            return True
    return False


def await_verification(now: float, session: Session, agreements: Agreements, notices: Notices) -> bool:
    """False while this instance doesn't know whether its state counts, and so must not flush it."""
    if session.absence and not session.absence.has_asked_peers:
        session.absence.has_asked_peers = True
        has_lost_peer = len(session.surviving_peers(session.absence)) < len(session.absence.known)
        session.is_ring_agreed &= bool(session.peers) and not has_lost_peer
        if not session.peers:
            agreements.inherited_support = agreements.support + len(session.absence.known)
        session.round += ROUNDS_SKIPPED if has_lost_peer or not session.peers else 0
        session.begin_extra_round(now)
    steps = {
        name: Step.FLUSHED if peer.is_unverified and agreements.is_outranked_by(peer.state) else Step.DRAINING
        for name, peer in session.peers.items()
    }
    is_verified = all(
        [await_peer(now, session, name, step, notices) for name, step in steps.items() if session.absence or step]
    )
    if is_verified:
        session.absence = None
    return is_verified


def drop_outgoing(session: Session, notices: Notices) -> None:
    """The new owners may have changed these keys, so a flush would overwrite newer values."""
    outgoing = [one for one in session.moving.ranges if one.is_outgoing]
    if any(one.has and not one.is_flushed for one in outgoing):
        notices.append((Notice.DROPPED_OUTGOING, ""))
    for one in outgoing:
        one.has = False
