#include "gossip/joining/leaving.hpp"

#include <algorithm>

namespace memberd {
namespace {

constexpr std::size_t kLeaveAudience = 8;
constexpr int kLeaveTries = 10;

}  // namespace

void Leaving::begin(bool for_restart) {
    if (core_.life.is_leaving()) {
        return;
    }
    if (for_restart) {
        // An observer that misses the announcement would accuse this member. Gossip may not reach
        // it, because the members in between may be restarting too.
        leave_asked_ = core_.neighbours.observers();
        Metadata metadata = core_.pool.open(core_.table[core_.self].metadata);
        metadata.restarting = true;
        metadata.health = Health::Draining;
        own_claim_.announce_metadata(core_.pool.acquire(metadata), UpdateClass::Verdict);
    } else {
        core_.pick_live(kLeaveAudience, {}, leave_asked_);
        own_claim_.mark_left();
    }
    core_.life.begin_leave();
    leave_until_ = core_.now + core_.timing.membership.leave_timeout;
    leave_sequence_ = core_.open_pings.next_sequence();
    if (leave_asked_.empty()) {
        finish_leave();
        return;
    }
    send_leave();
}

void Leaving::end_quietly() {
    core_.life.begin_leave();
    finish_leave();
}

void Leaving::send_leave() {
    for (const Row row : leave_asked_) {
        if (!core_.table.is_live(row)) {
            continue;
        }
        const std::uint64_t key = core_.table.metadata(row).key;
        if (std::ranges::find(leave_acked_, key) != leave_acked_.end()) {
            continue;
        }
        // A leave message includes the member's metadata. The leave has replaced any metadata
        // change that was still queued for gossip, so peers would otherwise never get that change.
        core_.outbox.request_with(core_.endpoint_of(row), Leave{leave_sequence_},
                                  core_.update_of(core_.self, true));
    }
    core_.timers.set(core_.now + core_.timing.membership.leave_timeout / kLeaveTries,
                     TimerKind::LeaveRetry);
}

void Leaving::on_leave(const Leave& leave, ReplyToken token) {
    if (is_request(token)) {
        core_.outbox.reply(token, LeaveAck{leave.sequence});
    }
}

void Leaving::on_leave_ack(const LeaveAck& ack, Row sender) {
    if (!core_.life.is_leaving() || core_.life.has_stopped() || ack.sequence != leave_sequence_ ||
        sender == kNoRow) {
        return;
    }
    const std::uint64_t key = core_.table.metadata(sender).key;
    if (!is_among(leave_asked_, sender) ||
        std::ranges::find(leave_acked_, key) != leave_acked_.end()) {
        return;
    }
    leave_acked_.push_back(key);
    if (leave_acked_.size() >= leave_asked_.size()) {
        finish_leave();
    }
}

void Leaving::on_retry() {
    if (core_.life.has_stopped()) {
        return;
    }
    if (core_.now >= leave_until_) {
        finish_leave();
    } else {
        send_leave();
    }
}

void Leaving::finish_leave() {
    core_.life.stop();
    core_.outbox.notice({.kind = NoticeKind::LeaveAcknowledged, .peer_count = leave_acked_.size()});
}

}  // namespace memberd
