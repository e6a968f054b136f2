// The part of Detection that acts when this member is alone, or its small group is cut off.
// RollCall and Isolation decide; this file sends their messages, and tells the detector.
#include <vector>

#include "gossip/detection/detection.hpp"

namespace memberd {

void Detection::on_contact(Row sender) {
    if (sender != kNoRow) {
        roll_call_.on_message(sender);
        detector_.on_live_sender(core_.now, sender);
    }
    if (isolation_.on_message(sender)) {
        for (const Row member : subjects_.regular()) {
            detector_.probe(core_.now, member);
        }
    }
}

// If all peers refuse connections, a sole survivor shows them as dead after only seconds. While
// over half of the peers asked in a roll call refuse, each peer's first refusal restarts that wait,
// so that the roll call first tries every peer that might answer.
void Detection::note_refusal(Row member) {
    if (member != kNoRow && roll_call_.on_refused(member)) {
        detector_.on_message(core_.now);
    }
}

void Detection::call_roll() {
    const RollCall::Step step = roll_call_.advance();
    send_roll_call_ping(step.ping);
    for (const Row helper : step.helpers) {
        send_ping_req(helper, step.subject, Duration::zero());
    }
    detector_.set_few_answers(roll_call_.has_few_answers());
    if (roll_call_.has_few_answers()) {
        partition_.note_few_answers();
    }
    if (roll_call_.is_calling() && roll_call_.has_responders()) {
        partition_.note_small_group();
    }
    send_roll_call_ping(isolation_.advance());
    if (const Row returned = isolation_.take_returned(); returned != kNoRow) {
        for (const Row subject : subjects_.regular()) {
            if (subject != returned) {
                send_ping_req(subject, returned, Duration::zero());
            }
        }
    }
}

void Detection::mention_group(Row asker, ReplyToken token) {
    const auto [members, since] = roll_call_.mentions_for(asker);
    for (const Row member : members) {
        const Alive alive{core_.name_of(member), core_.table.metadata(member).instance, 0,
                          to_wire_ms(core_.now - since), false};
        core_.outbox.answer(token, asker, alive);
    }
}

// The failure detector isn't told of this ping, only of its ack: it is made to track a few peers,
// and a roll call pings all.
void Detection::send_roll_call_ping(Row member) {
    if (member == kNoRow) {
        return;
    }
    const OpenPing ping{.purpose = PingPurpose::RollCall,
                        .instance = core_.table.metadata(member).instance,
                        .until = core_.now + core_.timeouts.silence_max};
    ++core_.counters.probes;
    core_.outbox.request(core_.endpoint_of(member), Ping{core_.open_pings.open(core_.now, ping)});
}

void Detection::show_missing(Row member) {
    isolation_.add(member);
    forget(member);
}

void Detection::show_missing_if_due() {
    const bool becomes_alone =
        detector_.is_survivor_wait_over() && !core_.standing.is_alone(core_.table);
    if (!becomes_alone && !roll_call_.is_group_wait_over()) {
        return;
    }
    std::vector<Row> missing;
    for (Row row = 0; row < core_.table.row_count(); ++row) {
        if (row != core_.self && core_.table.is_live(row) && !core_.table[row].is_missing &&
            (becomes_alone || roll_call_.is_silent(row))) {
            missing.push_back(row);
        }
    }
    roll_call_.cancel();
    isolation_.begin(missing);
    claims_.outbid_deaths().add_missing(missing);
    core_.outbox.notice({.kind = NoticeKind::Alone, .peer_count = core_.table.in_rings() - 1});
    links_.drop_unwatched();
    for (Row row = 0; row < core_.table.row_count(); ++row) {
        if (core_.table[row].is_missing) {
            detector_.on_death(core_.now, row, core_.table.metadata(row).instance);
            forget(row);
        }
    }
    if (becomes_alone && core_.standing.defers_refutation()) {
        own_claim_.refute_death();  // No peer is left that could confirm this member's death.
    }
}

}  // namespace memberd
