// Connects the failure detector to the network. Turns its wishes into messages, and tells it what
// other members have sent.
//
// The rule itself is in detector/failure_detector.hpp. It knows members only as numbers; these are
// rows of the table. This class knows the rest: sequence numbers, connections to answer on, and
// evidence for `memberctl why`.
//
// Use from one thread. A message takes O(K), a new case O(K n).
// Rules: PROTOCOL.md, "Detecting a failure".
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "detector/failure_detector.hpp"
#include "detector/link_monitor.hpp"
#include "gossip/claims.hpp"
#include "gossip/core.hpp"
#include "gossip/inbound_check.hpp"
#include "gossip/isolation.hpp"
#include "gossip/removal.hpp"

namespace memberd {

class Detection {
  public:
    Detection(Core& core, Claims& claims, const Removal& removal, Isolation& isolation);

    void on_event(const MembershipEvent& event);
    void on_timer();
    void on_ping(const Ping& ping, Row sender, ReplyToken token);
    // `ping` is the ping of this class that the ack answers, if any.
    void on_ack(const Ack& ack, const std::optional<OpenPing>& ping, Row sender);

    // The member has answered a ping that was sent at `sent` by another part of the engine.
    void on_other_ack(Row member, Instant sent) {
        if (core_.table.is_live(member)) {
            note_ack(member, sent);
            detector_.answered(core_.now, member, sent);
        }
    }

    void on_ping_req(const PingReq& ping_req, Row sender, ReplyToken token);
    void on_nack(const Nack& nack, Row sender);
    void on_alive(const Alive& alive, Row sender);
    void on_suspicion(const EncodedList<SuspicionEntry>& entries, Row sender, ReplyToken token);
    void on_link(const LinkEvent& event);
    // Somebody speaks to us. `sender` is kNoRow if we don't know it.
    void heard(Row sender);

    // The message is a request: it came on a connection that the sender has opened.
    void reached_by(Row sender) { inbound_.heard(sender); }

    // Programs use these members, so their links are watched too.
    void set_used(std::vector<Row> members);
    void resumed(Duration gap);
    // A timer was due at this time, but hasn't fired yet.
    void late(Instant due);
    // Call this after every input. Follows changes of the membership, and carries out the
    // detector's wishes.
    void settle();

    [[nodiscard]] std::optional<Observation> observation(Instant now, Row member) const;

    [[nodiscard]] const LinkMonitor& links() const { return links_; }

    [[nodiscard]] bool is_poorly_reached() const { return inbound_.is_poorly_reached(); }

    // There is a case about this member.
    [[nodiscard]] bool is_silent(Row member) const { return detector_.is_silent(member); }

    // True if the member hasn't answered for so long that a cut may have separated us.
    [[nodiscard]] bool may_be_cut_off(Row member) const {
        return detector_.may_be_cut_off(core_.now, member);
    }

    // The number of open cases and of valid accusations.
    [[nodiscard]] std::size_t suspicion_count() const { return detector_.suspicion_count(); }

    // Why this member doubts itself. Empty if it doesn't.
    [[nodiscard]] std::string_view doubt_text() const;

    // True if none of this member's requests is answered.
    [[nodiscard]] bool is_unanswered() const { return detector_.doubt() == DoubtReason::Silence; }

    [[nodiscard]] int local_health() const {
        return detector_.doubt() == DoubtReason::None ? 0 : 1;
    }

    [[nodiscard]] const std::vector<Row>& subjects() {
        refresh_subjects();
        return core_.neighbours.subjects();
    }

    [[nodiscard]] const std::vector<Row>& observers() {
        refresh_subjects();
        return core_.neighbours.observers();
    }

    // All members that this one observes now: its subjects, and those that follow a silent one.
    [[nodiscard]] const std::vector<Row>& observed() {
        refresh_subjects();
        return observed_;
    }

    // True if a message to this member would be lost: it has a case, or refuses connections.
    [[nodiscard]] bool is_deaf(Row member) const {
        return detector_.is_silent(member) || detector_.is_refusing(core_.now, member);
    }

  private:
    // A member that has asked us about a subject, or accused it. We tell it when the subject proves
    // to be alive.
    struct Asker {
        Row member = kNoRow;
        Row subject = kNoRow;
        std::uint32_t sequence = 0;  // of its ping-req; 0 for an accusation
        ReplyToken token = 0;
        Instant at;
    };

    std::uint32_t note_open_ping(Row to, Row about);
    std::optional<OpenPing> take_ping_req(std::uint32_t sequence, Row from);
    void remember_asker(const Asker& asker);
    [[nodiscard]] Row subject_of(std::string_view name, std::uint64_t instance) const;
    [[nodiscard]] Row pinged_at(const Endpoint& endpoint) const;
    [[nodiscard]] Duration next_ping_of(Row observer);
    void note_answer(Row member);
    void refresh_subjects();
    void take_over(std::vector<Row>& observed) const;
    void give_grace(Row member);

    [[nodiscard]] bool is_link_watched(Row member) const;
    void drop_unwatched_links();
    void tell_link(EvidenceKind kind, NoticeKind notice, Row member, Row helper);
    void note_ack(Row member, Instant sent);
    void probe_links();
    void check_inbound();

    void fulfil(const detector::Action& action);
    void ping(const detector::Action& action);
    void ping_anybody();
    void ask(const detector::Action& action);
    void ask(Row helper, const detector::Action& action);
    void send_ping_req(Row helper, Row subject, Duration age);
    void answer_asker(const detector::Action& action);
    void accuse(const detector::Action& action);
    void declare_dead(const detector::Action& action);
    void show_suspected(Row member, bool is_suspected);
    void tell_doubt();
    [[nodiscard]] double phi_of(Instant now, Row member) const;

    Core& core_;
    Claims& claims_;
    const Removal& removal_;
    Isolation& isolation_;
    FailureDetector detector_;
    LinkMonitor links_;
    InboundCheck inbound_;
    std::vector<Asker> askers_;
    std::vector<Row> observed_;  // those that the detector knows of
    bool is_outdated_ = false;   // observed_: a case began or ended, or a member was forgotten
    Row late_ = kNoRow;          // the last member that answered too late
    Instant late_at_ = Instant::min();
    Instant turns_origin_;       // start of the cycle in which our observers take turns
    Instant timer_at_ = kNever;  // the earliest timer that is set
    Instant late_due_ = kNever;  // the last timer that was late
    DoubtReason told_doubt_ = DoubtReason::None;
};

}  // namespace memberd
