#include "membership/client/handoff/barrier.hpp"

#include <algorithm>

namespace memberd::handoff {

bool pass_barrier(Time now, SessionState& session, Step step, Notices& notices) {
    bool have_all = true;
    bool has_timed_out = false;
    for (const auto& [name, peer] : session.peers) {
        const bool was_late = peer.is_late;
        have_all = await_peer(now, session, name, step, notices) && have_all;
        has_timed_out = has_timed_out || peer.is_late != was_late;
    }
    if (have_all && (step > session.passed || has_timed_out)) {
        session.passed = std::max(session.passed, step);
        session.waiting_since = now;
    }
    return have_all;
}

bool await_peer(
    Time now, SessionState& session, const std::string& name, Step step, Notices& notices) {
    SessionState::Peer& peer = session.peers.at(name);
    if (peer.is_late || (peer.version == session.version && peer.step >= step)) {
        return true;
    }
    // A peer's timeout restarts when its state changes: it may be at work on the next ring already.
    const Time since = std::max(session.waiting_since, peer.changed_at);
    if (now < since + (peer.is_idle() ? kAnswerTimeout : peer.limit)) {
        return false;
    }
    // Don't report the timeout of an old owner that may only be waiting for a late peer's fetch.
    const bool may_await_fetch =
        peer.version == session.version && peer.step == Step::Fetched &&
        std::ranges::any_of(session.peers, [](auto& one) { return one.second.is_late; });
    peer.is_late = true;
    if (session.has_moving_keys() && !may_await_fetch) {
        notices.push_back({Notice::Kind::PeerTimedOut, name});
    }
    return true;
}

}  // namespace memberd::handoff
