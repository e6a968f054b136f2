#include "membership/client/handoff/absence_detector.hpp"

#include <algorithm>

namespace memberd::handoff {
namespace {

// An instance that stands still for this long assumes that its peers have timed it out.
Milliseconds stall_timeout(const TimeLimit& limit, const SessionState& session) {
    const bool is_idle = session.step == Step::Evicted && session.own_pins.empty();
    return is_idle && limit.stage() != Stuck::Awaited ? kStallMin : limit.own();
}

}  // namespace

void AbsenceDetector::detect(Time now,
                             const AgentLink& link,
                             const TimeLimit& limit,
                             SessionState& session) {
    if (!advanced_at_) {
        link_ = link;
    }
    const auto paused = pause(now);
    advanced_at_ = now;
    // If the machine is back after being declared dead, but this process never paused, that was no
    // stall: it was a network partition, in which this instance went on serving.
    const bool has_stalled =
        paused >= stall_timeout(limit, session) || (has_returned(link) && paused >= kStallMin);
    if (has_stalled || link.contact != Contact::Current || link.epoch != link_.epoch) {
        const bool is_alone = !session.absence && session.peers.empty() && session.version != 0;
        begin_absence(session);
        SessionState::Absence& absence = *session.absence;
        absence.is_long |= has_stalled || link.contact == Contact::Silent;
        absence.may_flush_alone = (absence.may_flush_alone || is_alone) && config_.has_give &&
                                  link.contact == Contact::AgentDied && !absence.is_long;
    }
    if (session.absence) {
        session.absence->may_be_declared_dead |= has_returned(link);
    }
}

void AbsenceDetector::begin_absence(SessionState& session) const {
    if (!session.absence) {
        session.absence = SessionState::Absence();
        for (const auto& [name, peer] : session.peers) {
            session.absence->known[name] = {peer.session, peer.agreed};
        }
    }
    session.absence->has_asked_peers = false;
    for (auto& [name, peer] : session.peers) {
        peer.is_late = false;  // The peer may have resumed during the absence.
    }
    if (config_.copies > 1) {  // A ring that it has missed may have moved the replicas.
        session.settled_ring = nullptr;
        session.was_settled = false;
    }
}

// The peers wait kLimitMargin longer than the limit. Half of that is left for the news to reach
// them.
void AbsenceDetector::excuse_callback(Time now,
                                      const AgentLink& link,
                                      const TimeLimit& limit,
                                      SessionState& session) {
    const Time deadline = std::min(advanced_at_.value_or(now) + stall_timeout(limit, session),
                                   session.progress_at + limit.own());
    if (link == link_ && now < deadline + kLimitMargin / 2) {
        advanced_at_ = session.progress_at = now;
    }
}

bool AbsenceDetector::await_rejoin(Time now, const ServiceView& view, const SessionState& session) {
    if (!has_returned(view.link) && view.link.epoch == link_.epoch) {
        return true;
    }
    returned_at_ = returned_at_.value_or(now);
    const auto known = session.ring->table().ring().members();
    const auto is_shown = [&](const RingMember& one) { return view.states.contains(one.name); };
    return std::ranges::all_of(known, is_shown) || now >= *returned_at_ + kRejoinTimeout;
}

void AbsenceDetector::accept_link(const AgentLink& link) {
    link_ = link;
    returned_at_.reset();
}

bool AbsenceDetector::is_current(Time now,
                                 const AgentLink& link,
                                 const TimeLimit& limit,
                                 const SessionState& session) const {
    return !session.absence && !limit.is_stuck() && link.contact == Contact::Current &&
           !has_returned(link) && link.epoch == link_.epoch && advanced_at_ &&
           now < *advanced_at_ + stall_timeout(limit, session);
}

}  // namespace memberd::handoff
