// Plays a table of timed events to a failure detector, and compares its actions with the table's.
#pragma once

#include <chrono>
#include <cstddef>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

#include <gtest/gtest.h>

#include "detector/failure_detector.hpp"
#include "tests/support/unit/start.hpp"

namespace memberd {

// What happens, and what the detector then wants. Members are small numbers; all times are in
// milliseconds. An event and its arguments:
//     watch SUBJECT                  pinged first at once
//     answer MEMBER SENT             to a ping that left at SENT
//     helper MEMBER SENT             any answer of a helper
//     vouch VOUCHER SUBJECT SENT     the subject has answered a ping that left at SENT
//     asked ASKER SUBJECT SILENCE
//     accused ACCUSER SUBJECT SILENCE
//     closed MEMBER, refused MEMBER  its connection
//     ended MEMBER                   the same as refused, and it is a program
//     asks HELPER SUBJECT            this helper was chosen
//     nack HELPER SUBJECT            it has no proof either
//     pause GAP, company OTHERS, excuse MEMBER UNTIL, forget MEMBER, contact MEMBER
//     -                              time passes
// Actions read as `ping 1`, `dead 1 by me 2 3`. Only those are compared that begin with a word of
// `heeded`. Before each event the detector does what was due until then; that is compared too.
struct TimedEvent {
    int at = 0;
    std::string event;
    std::string actions;
};

inline std::string text_of_member(MemberId member) {
    return member == kThisMember ? "me" : std::to_string(member);
}

inline std::string text_of_action(const detector::Action& action) {
    const std::string subject = text_of_member(action.subject);
    std::string text;
    switch (action.kind) {
        case detector::ActionKind::Ping:
            return (action.needs_new_connection ? "reconnect " : "ping ") + subject;
        case detector::ActionKind::PingRandomPeer:
            return "search";
        case detector::ActionKind::SendPingReq:
            return "ask " + subject + " of " + text_of_member(action.peer);
        case detector::ActionKind::ChooseHelpers:
            return "ask " + subject;
        case detector::ActionKind::SendNack:
            return "looking " + subject + " to " + text_of_member(action.peer);
        case detector::ActionKind::SendIndirectAck:
            return "vouch " + subject + " to " + text_of_member(action.peer);
        case detector::ActionKind::Accuse:
            text = "accuse " + subject;
            break;
        case detector::ActionKind::DeclareDead:
            text = "dead " + subject + " by";
            break;
        case detector::ActionKind::PostponeDeath:
            text = "postponed " + subject + " by";
            break;
        case detector::ActionKind::ShowSuspected:
            return "suspect " + subject;
        case detector::ActionKind::ShowTrusted:
            return "trust " + subject;
        case detector::ActionKind::SuspicionOpened:
            return "open " + subject;
        case detector::ActionKind::MachineAnswered:
            return "machine up " + subject;
        case detector::ActionKind::SuspicionAnswered:
            return "answered " + subject;
        case detector::ActionKind::SuspicionWithdrawn:
            return "withdrawn " + subject;
        case detector::ActionKind::SuspicionDropped:
            return "dropped " + subject;
    }
    for (const MemberId member :
         action.kind == detector::ActionKind::Accuse ? action.recruits : action.accusers) {
        text += " " + text_of_member(member);
    }
    return text;
}

class DetectorTable {
  public:
    explicit DetectorTable(std::string heeded) : heeded_(std::move(heeded) + " ") {
        for (std::size_t i = 0; i < LoadMeter::kResponseTimesKept; ++i) {
            detector_.on_helper_answer(kStart, 99, kNoMember, kStart);  // Answers are quick.
        }
    }

    void expect(const std::vector<TimedEvent>& rows) {
        for (const TimedEvent& row : rows) {
            const Instant at = kStart + std::chrono::milliseconds(row.at);
            while (detector_.deadline() <= at) {
                const Instant due = detector_.deadline();
                detector_.advance(due);
                hear_actions();
                ASSERT_GT(detector_.deadline(), due) << "it would spin";
            }
            happen(at, row.event);
            hear_actions();
            EXPECT_EQ(std::exchange(heard_, ""), row.actions)
                << "at " << row.at << " ms: " << row.event;
        }
    }

    [[nodiscard]] const FailureDetector& detector() const { return detector_; }

  private:
    void happen(Instant now, const std::string& event) {
        std::istringstream words(event);
        std::string what;
        MemberId a = 0;
        MemberId b = 0;
        int c = 0;
        words >> what >> a >> b >> c;
        const auto instant = [](auto ms) { return kStart + std::chrono::milliseconds(ms); };
        if (what == "watch") {
            detector_.observe(now, a, now);
        } else if (what == "answer") {
            detector_.on_ack(now, a, instant(b));
        } else if (what == "helper") {
            detector_.on_helper_answer(now, a, kNoMember, instant(b));
        } else if (what == "nack") {
            detector_.on_helper_answer(now, a, b, now);
        } else if (what == "vouch") {
            detector_.on_indirect_ack(now, a, b, instant(c), FailureDetector::Proof::FirstHand);
        } else if (what == "asked") {
            detector_.on_ping_req(now, a, b, std::chrono::milliseconds(c));
        } else if (what == "accused") {
            detector_.on_accusation(now, a, b, std::chrono::milliseconds(c));
        } else if (what == "closed") {
            detector_.on_disconnect(now, a, FailureDetector::LinkEnd::Closed);
        } else if (what == "refused") {
            detector_.on_disconnect(now, a, FailureDetector::LinkEnd::Refused);
        } else if (what == "ended") {
            detector_.on_disconnect(now, a, FailureDetector::LinkEnd::Ended);
        } else if (what == "asks") {
            detector_.on_ping_req_sent(now, a, b);
        } else if (what == "pause") {
            detector_.on_resume(now, std::chrono::milliseconds(a));
        } else if (what == "company") {
            detector_.set_peer_count(a);
        } else if (what == "excuse") {
            detector_.ignore_silence(now, a, instant(b));
        } else if (what == "forget") {
            detector_.forget(now, a);
        } else if (what == "contact") {
            detector_.probe(now, a);
        } else {
            ASSERT_EQ(what, "-");
        }
    }

    void hear_actions() {
        for (const detector::Action& action : detector_.actions()) {
            const std::string text = text_of_action(action);
            if (heeded_.contains(text.substr(0, text.find(' ')) + " ")) {
                heard_ += (heard_.empty() ? "" : ", ") + text;
            }
        }
        detector_.actions().clear();
    }

    FailureDetector detector_{timing_of(TimingProfile::Lan), kStart};
    std::string heeded_;
    std::string heard_;
};

}  // namespace memberd
