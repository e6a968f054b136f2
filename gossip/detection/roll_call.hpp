// Finds out whether this member belongs to a small group that is cut off from the cluster.
//
// Each death needs its own quorum, so three members would take many minutes and thousands of
// connections to declare a thousand others dead. Instead, each of them pings every member once,
// spread over the time of survivor_wait(). Those that answer are its group. The others become
// *missing*: it shows them to applications as dead, but gossips no death (PROTOCOL.md, "A small
// group that is cut off").
//
// This class only decides; Detection sends the messages. A roll call takes O(n) memory while it
// lasts, and each function takes O(size of the group) unless stated otherwise.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <utility>
#include <vector>

#include "detector/failure_detector.hpp"
#include "gossip/core/core.hpp"

namespace memberd {

class RollCall {
  public:
    // The messages that Detection must send now.
    struct Step {
        Row ping = kNoRow;         // the member to ping, if any
        std::vector<Row> helpers;  // each gets a ping-req about `subject`
        Row subject = kNoRow;
    };

    // The arguments must outlive this.
    RollCall(Core& core, const FailureDetector& detector) : core_(core), detector_(detector) {}

    // Call these for each ping or ping-req, each answer to one, and each message of any type.
    void on_request_sent(Row member);
    void on_answer(Row member);
    void on_message(Row member);
    // Call this when a helper reports an ack of the subject. That cancels the roll call, unless the
    // subject has answered this member too.
    void on_indirect_ack(Row subject);
    // A member of the group says, without being asked, that the subject has answered it.
    void on_mentioned(Row subject);
    // Records that the member has refused a connection. Returns true if that is new, the roll call
    // runs, and more than half of the asked members have refused.
    bool on_refused(Row member);
    // The member has joined, restarted or gone.
    void forget(Row member);
    // This process was paused for `gap` until now.
    void on_resume(Duration gap);

    void cancel() { tally_.reset(); }

    // Call this after each input, and at deadline(). O(n) when a pass over the members begins.
    Step advance();
    [[nodiscard]] Instant deadline() const;

    // True while the roll call runs: this member and those that have answered are fewer than a
    // quarter of the members that it has asked, so it pings all others.
    [[nodiscard]] bool is_calling() const;
    // True if asks_only_group(), and this member and those that have answered or refused a
    // connection are fewer than an eighth of the asked members. This member then accuses no peer.
    [[nodiscard]] bool has_few_answers() const;
    // True if this member should send ping-reqs and accusations only to members that have answered
    // the roll call. Any other member would cost a connection, and hardly ever answer.
    [[nodiscard]] bool asks_only_group() const;
    // True if the members that haven't answered must now be shown as missing.
    [[nodiscard]] bool is_group_wait_over() const;

    // Up to four random members that have answered the roll call. Empty if no roll call runs.
    [[nodiscard]] std::vector<Row> pick_responders();

    [[nodiscard]] bool has_responders() const { return tally_ && !tally_->responders.empty(); }

    [[nodiscard]] bool is_responder(Row member) const { return mark_of(member) == Mark::Answered; }

    // Up to four members that have answered the roll call, which this member names to `asker`, and
    // when the count of answers began. Empty unless has_few_answers().
    [[nodiscard]] std::pair<std::vector<Row>, Instant> mentions_for(Row asker);
    // True if the member owes an answer or has refused the connection, and no member of the group
    // has reported an answer of it since.
    [[nodiscard]] bool is_silent(Row member) const;
    // The live member at this address, if one of the roll call's last 64 pings went to it; else
    // kNoRow.
    [[nodiscard]] Row find_called(const Endpoint& address) const;

  private:
    enum class Mark : std::uint8_t {
        Unasked,
        Silent,     // it was pinged or sent a ping-req, and hasn't answered
        Refused,    // its machine has refused the connection
        Mentioned,  // it has answered another member of the group
        Answered,
    };

    // A member that has answered, and so belongs to this member's group.
    struct Responder {
        Row member = kNoRow;
        Instant next_question;  // when it gets the next ping-req, which tests that it still answers
        Instant asked_since = kNever;  // when its oldest unanswered ping-req was sent
    };

    // Which members have answered since this member began to suspect two or more of the peers that
    // it observes.
    //
    // Invariant: `asked`, `refused` and `responders` agree with `marks`. Only set_mark() changes a
    // mark.
    struct Tally {
        Instant began_at;
        Duration wait{};  // how long after `began_at` the silent members may be shown as dead
        std::vector<Mark> marks;            // the state of each member, by its row
        std::size_t asked = 0;              // the number of members whose mark isn't Unasked
        std::size_t refused = 0;            // the number of members whose mark is Refused
        std::vector<Responder> responders;  // the members whose mark is Answered
        // The members left in this pass over the table; the last is next.
        std::vector<Row> uncalled;
        int passes = 0;  // how many passes over the member table have begun
        // The members pinged last, to match a refused address to its member.
        std::deque<Row> called;
        Instant next_call;  // when the next ping is due
        // When the first pass ended, or a further member was found after that. The group counts as
        // complete only after a quiet time since then.
        Instant unsettled_at;
        // Each row's boot id when the first pass began, to recognise members that have started
        // since.
        std::vector<std::uint64_t> boot_ids;
    };

    [[nodiscard]] Mark mark_of(Row member) const;
    void set_mark(Row member, Mark mark);
    [[nodiscard]] std::vector<Row> unanswering_subjects() const;
    [[nodiscard]] bool do_most_refuse() const;
    [[nodiscard]] Duration call_gap() const;
    void note_turned_up(Row member);
    void begin_if_due();
    Row next_to_call();
    std::vector<Row> responders_to_ask();

    Core& core_;
    const FailureDetector& detector_;
    std::optional<Tally> tally_;  // empty unless at least two observed peers are silent
};

}  // namespace memberd
