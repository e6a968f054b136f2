// What this member does when others say that it is dead.
//
// Anybody can be wrong about that: a member that was cut off, or one that tells old news. So this
// member asks others whether they hold it dead too, and returns at once if some of them don't.
// Otherwise it was removed, and that counts. If it is removed repeatedly, it stays away for longer,
// so that keys move less often. If no member has connected to it since its last return, the next
// return would end the same way. So it stays out until a request arrives.
//
// This class only decides when to return. To return, the caller refutes death() and then calls
// ended().
// Rules: PROTOCOL.md, "Returning from the dead".
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "detector/flap_damping.hpp"
#include "gossip/core.hpp"
#include "gossip/wire/messages.hpp"

namespace memberd {

class Removal {
  public:
    explicit Removal(Core& core) : core_(core) {}

    // Takes a claim that this member is dead. Returns true if it must not refute that for now.
    [[nodiscard]] bool must_wait(const Update& death);

    // This member has answered a ping. `holds_us_dead` is what it says about us. Returns true if we
    // may return now.
    [[nodiscard]] bool on_answer(Row from, const OpenPing& ping, bool holds_us_dead);

    // A request of another member has arrived.
    void on_request();

    [[nodiscard]] bool waits_to_be_reached() const { return waits_to_be_reached_; }

    // The time of the next try may have come. Returns true if this member may return at once.
    [[nodiscard]] bool on_timer();

    // The claim to refute in order to return.
    [[nodiscard]] Claim death() const;

    // This member has made a claim that wins over its death.
    void ended();

    // Call this after the process was suspended. Starts a try to return again, because its answers
    // could not be heard.
    void resumed();

    // The time until the next try to return, or zero if this member is not away.
    [[nodiscard]] Duration held_for(Instant now) const;

    // True if this member stays away for now. False while it asks others for the first time.
    [[nodiscard]] bool stays_away() const;

  private:
    [[nodiscard]] bool ask_others();
    [[nodiscard]] bool judge_answers();
    [[nodiscard]] bool is_steady();
    void wait_until(Instant next);
    void note_held(Duration pause, bool is_answered);

    Core& core_;
    FlapDamping flapping_;
    Instant held_until_ = kNever;         // time of the next step to return; kNever if not away
    std::uint32_t held_incarnation_ = 0;  // the incarnation that was declared dead
    bool is_removed_ = false;             // enough others hold this member dead
    bool waits_to_be_reached_ = false;
    std::uint64_t requests_at_return_ = 0;  // Core::request_count at the last return
    // The present try to return. While it waits for answers, held_until_ is the end of that.
    bool is_asking_ = false;
    Instant asked_at_ = kNever;
    std::size_t asked_count_ = 0;
    std::size_t answer_count_ = 0;
    std::vector<Row> reachable_;  // who has answered since the last try began
    std::vector<Row> witnesses_;  // who has said last that it holds this member alive
    // For how many tries whoever answered one has answered the next. And who answered the last.
    int steady_tries_ = 0;
    std::vector<Row> answered_before_;
    int tries_ = 0;  // since it was declared dead, or since the end of the time to stay away
};

}  // namespace memberd
