// What a holder and a candidate have heard from witnesses: extensions, and takeover grants.
// witness.hpp is the other side.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "detector/base/time.hpp"
#include "membership/addons/leases/rules/lease_record.hpp"
#include "membership/addons/leases/rules/witness_messages.hpp"

namespace memberd::failover {

// Numbers each question, and remembers when it was asked: an answer counts from that time.
class Questions {
  public:
    struct Asked {
        Question question;
        Instant at;
    };

    explicit Questions(std::uint64_t first_number) : next_number_(first_number) {}

    Question add(Instant now, Question question);
    // Removes and returns the question that this answers. Nothing if it is unknown or too old.
    std::optional<Asked> pop(const Answer& answer);

  private:
    std::uint64_t next_number_;
    std::map<std::uint64_t, Asked> asked_;
};

// The answering witness, as a record names it.
std::string witness_id(const Answer& answer);

// Whether an extension had expired, by the witness's clock, when the witness answered again. The
// witness may then have granted a takeover, unnoticed by a holder whose clock stood still. Answers
// may be reordered. A reboot is a gap, but not a restart: a new agent grants nothing at first.
bool has_clock_gap(std::uint64_t extended_ms, std::uint64_t answered_ms, Duration lasts);

// The holder's part: which agents have extended its lease, and when.
class WitnessSet {
  public:
    // The holder's own agent, as an empty name; its witnesses; and the agents of all candidates.
    [[nodiscard]] std::vector<std::string> members_to_ask(const Witnesses& witnesses) const;

    // Returns the witness if it may have granted a takeover since its previous extension, else "".
    std::string on_extension(const Questions::Asked& asked, const Answer& answer);

    // True if the agent of another machine has extended lately, and could become a witness.
    [[nodiscard]] bool has_remote_witness() const;

    // The oldest of these witnesses' latest extensions. Instant() if one has given none.
    [[nodiscard]] Instant extended_at(const Witnesses& witnesses) const;

    // One of these witnesses that has not extended lately, or an empty text.
    [[nodiscard]] std::string silent_member(Instant now, const Witnesses& witnesses) const;

    // When the holder must replace one of these witnesses, which is silent or in maintenance.
    [[nodiscard]] Instant replace_at(const Witnesses& witnesses) const;

    // The witnesses for the next write: the holder's own agent and up to two others, preferring the
    // current witnesses. None if they would be fewer than `size_min`.
    [[nodiscard]] Witnesses choose(Instant now,
                                   const Witnesses& witnesses,
                                   std::size_t size_min) const;

  private:
    struct Extension {
        std::string member;
        Instant at;  // of the question, because the witness may have extended at any time after it
        bool is_in_maintenance = false;
        std::uint64_t clock_ms = 0;  // Answer::clock_ms
    };

    std::string own_;                              // the holder's own agent
    std::map<std::string, Extension> extensions_;  // by witness
    std::set<std::string> candidates_;             // member names
};

// The candidate's part: which witnesses have granted a takeover.
class TakeoverGrants {
  public:
    void on_answer(Instant now, const Questions::Asked& asked, const Answer& answer);

    // Whether one of these witnesses has granted a request made at `silent_at` or later. The
    // candidate ignores an earlier grant, because the holder's write was still valid then. A new
    // write moves `silent_at`, and so voids all grants.
    [[nodiscard]] bool has_grant(const std::string& lease,
                                 const Witnesses& witnesses,
                                 Instant silent_at) const;

    // The same for the agent of `member`, whether or not the record names it.
    [[nodiscard]] bool has_grant_from(const std::string& member,
                                      const std::string& lease,
                                      Instant silent_at) const;

    // The same for the candidate's own agent.
    [[nodiscard]] bool has_own_grant(const std::string& lease, Instant silent_at) const;

    // Until when the candidate obeys its own agent's refusal of a grant. Instant(): no refusal.
    [[nodiscard]] Instant refused_until(const std::string& lease) const;

  private:
    // When the candidate asked for each grant, by lease and witness.
    std::map<std::string, std::map<std::string, Instant>> granted_;
    std::map<std::string, Instant> own_granted_;    // by lease
    std::map<std::string, Instant> refused_until_;  // by lease
};

}  // namespace memberd::failover
