// The part of Detection that watches links: to the subjects and the peers that programs use
// (detector/link_monitor.hpp), and from the other members (inbound_check.hpp).
#include <algorithm>
#include <string>
#include <utility>

#include "gossip/detection.hpp"

namespace memberd {

void Detection::set_used(std::vector<Row> members) {
    links_.set_used(core_.now, std::move(members), core_.table.live(), core_.random);
    drop_unwatched_links();
}

bool Detection::is_link_watched(Row member) const {
    const std::vector<Row>& all = core_.neighbours.subjects();
    return !core_.table.profile(member).restarting && !isolation_.is_complete() &&
           (links_.is_used(member) || std::find(all.begin(), all.end(), member) != all.end());
}

void Detection::drop_unwatched_links() {
    for (const Row member : links_.drop_links([this](Row row) { return !is_link_watched(row); })) {
        core_.notice(NoticeKind::LinkUnwatched, 0, core_.endpoint_of(member), 0,
                     std::string(core_.name_of(member)));
    }
}

void Detection::tell_link(EvidenceKind kind, NoticeKind notice, Row member, Row helper) {
    core_.note_evidence(kind, member, helper);
    core_.notice(notice, 0, core_.endpoint_of(member), 0, std::string(core_.name_of(member)));
}

void Detection::note_ack(Row member, Instant sent) {
    note_answer(member);
    if (links_.answered(core_.now, member, sent)) {
        tell_link(EvidenceKind::LinkMended, NoticeKind::LinkMended, member, kNoRow);
    }
}

void Detection::probe_links() {
    for (const LinkMonitor::Probe& probe : links_.advance(core_.now)) {
        // An open suspicion pings and asks by itself. A subject behind a broken link gets only its
        // regular pings, because each of them opens a suspicion.
        const bool is_observed =
            std::find(observed_.begin(), observed_.end(), probe.member) != observed_.end();
        if (detector_.is_silent(probe.member) || !is_link_watched(probe.member) ||
            (probe.is_broken && is_observed)) {
            continue;
        }
        detector_.contact(core_.now, probe.member);
        if (probe.proof_within > Duration::zero()) {
            ask({detector::ActionKind::Ask, probe.member, kNobody, probe.proof_within, false, {}});
        }
    }
}

// A ping-req about this member itself makes the receiver ping it, also in a released version.
void Detection::check_inbound() {
    const DoubtReason doubt = detector_.is_alone() ? DoubtReason::HeldBack : detector_.doubt();
    if (doubt != DoubtReason::None) {
        links_.cancel_checks();
    }
    for (const Row member : inbound_.advance(doubt)) {
        send_ping_req(member, core_.self, Duration::zero());
    }
}

}  // namespace memberd
