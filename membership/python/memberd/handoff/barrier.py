"""How an instance waits for its peers to reach a step. As membership/client/handoff/barrier.hpp."""

from __future__ import annotations

from .session import Session
from .state import ANSWER_TIMEOUT_S, Step
from .types import Notice, Notices


def pass_barrier(now: float, session: Session, step: Step, notices: Notices) -> bool:
    """True if each peer has reached the step, or is late. The timeout for the next step begins only then."""
    awaited = {name: peer for name, peer in session.peers.items() if not peer.is_late}
    have_all = all([await_peer(now, session, name, step, notices) for name in awaited])
    if have_all and (step > session.passed or any(peer.is_late for peer in awaited.values())):
        session.passed, session.waiting_since = max(session.passed, step), now
    return have_all


def await_peer(now: float, session: Session, name: str, step: Step, notices: Notices) -> bool:
    peer = session.peers[name]
    if peer.is_late or (peer.state.version == session.version and peer.state.step >= step):
        return True
    timeout = ANSWER_TIMEOUT_S if peer.state.is_idle else peer.state.limit
    if now < max(session.waiting_since, peer.changed_at) + timeout:
        return False
    is_fetched = peer.state.version == session.version and peer.state.step == Step.FETCHED
    may_await_fetch = is_fetched and any(one.is_late for one in session.peers.values())
    peer.is_late = True
    if session.moving.ranges and not may_await_fetch:
        notices.append((Notice.PEER_TIMED_OUT, name))
    return True
