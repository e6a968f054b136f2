// Connects the failure detector (detector/failure_detector.hpp) to the network: reports messages to
// it, and turns its actions into messages. The detector's member ids are rows of the member table.
//
// For n members with K observers each, a message takes O(K), and a new suspicion O(K n). Rules:
// PROTOCOL.md, "Detecting a failure".
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "detector/failure_detector.hpp"
#include "gossip/claims/claims.hpp"
#include "gossip/claims/isolation.hpp"
#include "gossip/core/core.hpp"
#include "gossip/detection/inbound_check.hpp"
#include "gossip/detection/observed_members.hpp"
#include "gossip/detection/postponed_deaths.hpp"
#include "gossip/detection/recipients.hpp"
#include "gossip/detection/roll_call.hpp"
#include "gossip/detection/watched_links.hpp"

namespace memberd {

// Invariant: when a member arrives, restarts or departs, every part here forgets its row. So
// evidence about one run never counts against another run, or against a member that reuses the row.
// Only the member's pauses outlast a death, and only if the same run returns.
class Detection {
  public:
    Detection(Core& core,
              Claims& claims,
              OwnClaim& own_claim,
              Isolation& isolation,
              PartitionSigns& partition);

    void on_event(const MembershipEvent& event);
    void on_timer();
    // Adds the time of the next ping to `ack`, and sends it.
    void answer_ping(Ack ack, Row sender, ReplyToken token);
    // `ping` is the detector's open ping that the ack answers, if there is one.
    void on_ack(const Ack& ack, const std::optional<OpenPing>& ping, Row sender);

    // Pings the member, unless it is kNoRow. A missing ack opens no suspicion.
    void send_roll_call_ping(Row member);
    // Shows a member with an unconfirmed record as missing, and stops observing it.
    void show_missing(Row member);

    // Counts an ack as a sign of life although another part of the engine sent its ping, at `sent`.
    void on_other_ack(Row member, Instant sent) {
        if (core_.table.is_live(member)) {
            note_ack(member, sent);
            detector_.on_ack(core_.now, member, sent);
        }
    }

    void on_ping_req(const PingReq& ping_req, Row sender, ReplyToken token);
    void on_nack(const Nack& nack, Row sender);
    void on_alive(const Alive& alive, Row sender);
    void on_suspicion(const EncodedList<SuspicionEntry>& entries, Row sender, ReplyToken token);
    void on_link(const LinkEvent& event);
    // A message of any type has arrived. `sender` is kNoRow if it is unknown.
    void on_message(Row sender);

    // Call this for each request: a message on a connection that its sender has opened.
    void on_request(Row sender) { inbound_.on_request(sender); }

    void on_resume(Duration gap);
    // Tells the detector that this process runs late: a timer that was due at `due` hasn't fired.
    void on_late_timer(Instant due);
    // Call this after every input. Carries out the detector's actions, and sets its next timer.
    void run_actions();

    [[nodiscard]] std::optional<Observation> observation(Instant now, Row member) const;

    // `member` may be kNoRow.
    [[nodiscard]] RequiredSilence required_of(Instant now, Row member) const {
        return detector_.peers().required_of(now, member);
    }

    [[nodiscard]] WatchedLinks& links() { return links_; }

    [[nodiscard]] RestartGrace& grace() { return grace_; }

    [[nodiscard]] PostponedDeaths& postponed() { return postponed_; }

    [[nodiscard]] RollCall& roll_call() { return roll_call_; }

    [[nodiscard]] ObservedMembers& subjects() { return subjects_; }

    [[nodiscard]] bool is_poorly_reached() const { return inbound_.is_poorly_reached(); }

    // True if the member hasn't answered for so long that a partition is likely.
    [[nodiscard]] bool may_be_partitioned(Row member) const {
        return detector_.peers().may_be_partitioned(core_.now, member);
    }

    [[nodiscard]] std::size_t suspicion_count() const { return detector_.suspicion_count(); }

    // Why this member doubts its local health. Empty if it doesn't.
    [[nodiscard]] std::string_view doubt_text() const;

    // True if this member doubts its own health because no member answers its requests, or fewer
    // than an eighth of the asked members do.
    [[nodiscard]] bool is_in_doubt_from_silence() const {
        return detector_.doubt() == DoubtReason::Silence;
    }

    [[nodiscard]] const Load& load() const { return detector_.peers().load(); }

    [[nodiscard]] const LocalHealth& health() const { return detector_.health(); }

    [[nodiscard]] int local_health() const {
        return detector_.doubt() == DoubtReason::None ? 0 : 1;
    }

    [[nodiscard]] bool is_unresponsive(Row member) const {
        return detector_.is_unresponsive(core_.now, member);
    }

  private:
    // A member that has sent a ping-req or an accusation, and waits for an indirect ack.
    struct Asker {
        Row member = kNoRow;
        Row subject = kNoRow;
        std::uint32_t sequence = 0;        // of its ping-req; 0 for an accusation
        ReplyToken token = kNoReplyToken;  // the connection on which to answer
        Instant at;                        // when its request arrived
        Duration silence{};                // how long the subject has left the asker without an ack
    };

    std::uint32_t note_open_ping(Row to, Row about);
    std::optional<OpenPing> take_ping_req(std::uint32_t sequence, Row from);
    void remember_asker(const Asker& asker);
    [[nodiscard]] Row subject_of(std::string_view name, std::uint64_t instance) const;
    void note_ack(Row member, Instant sent);
    void on_link_lost(const LinkEvent& event);
    void probe_links();
    void watch_ping(Row member);
    void check_inbound();
    void forget(Row member);

    // In detection_cut_off.cpp.
    void on_contact(Row sender);
    void note_refusal(Row member);
    void call_roll();
    void mention_group(Row asker, ReplyToken token);
    void show_missing_if_due();

    void run_action(const detector::Action& action);
    void ping(const detector::Action& action);
    void ping_random_peer();
    void request_indirect_probes(const detector::Action& action);
    void send_ping_req(Row helper, Row subject, Duration age);
    void answer_asker(const detector::Action& action);
    void accuse(const detector::Action& action);
    void note_stretch(Row subject, Duration silence);
    [[nodiscard]] std::vector<std::uint64_t> keys_of_accusers(const detector::Action& action) const;
    void declare_dead(const detector::Action& action);
    void show_suspected(Row member, bool is_suspected);
    void report_local_health();
    [[nodiscard]] double phi_of(Instant now, Row member) const;

    Core& core_;
    Claims& claims_;
    OwnClaim& own_claim_;
    Isolation& isolation_;
    PartitionSigns& partition_;
    FailureDetector detector_;
    WatchedLinks links_;
    RestartGrace grace_;
    ObservedMembers subjects_;
    InboundCheck inbound_;
    RollCall roll_call_;
    Recipients recipients_;
    PostponedDeaths postponed_;
    std::vector<Asker> askers_;  // at most one entry for each pair of asker and subject
    Instant timer_at_ = kNever;  // the earliest timer that is set
    DoubtReason reported_doubt_ = DoubtReason::None;  // as of the last notice to the agent
};

}  // namespace memberd
