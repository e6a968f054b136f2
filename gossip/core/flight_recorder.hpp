// Records what this member has observed and decided about suspected members, for `memberctl why`.
//
// The recorder keeps a fixed number of entries; new ones replace the oldest. Entries have names,
// not rows, because a member's record may be deleted before an operator asks.
#pragma once

#include <cstddef>
#include <cstdint>
#include <limits>
#include <string>
#include <string_view>
#include <vector>

#include "detector/base/time.hpp"

namespace memberd {

// These numbers are sent to other members (PROTOCOL.md, Evidence). Add new kinds at the end, and
// never reuse a number.
enum class EvidenceKind : std::uint8_t {
    PingUnanswered = 0,  // a ping is overdue; it was sent `age` ago
    HelperAsked,         // `other` was asked to ping the subject
    HelperAlive,         // `other` reports an answer to a ping sent `age` ago
    HelperNack,          // `other` has no answer either
    Suspected,           // this member accused it, after a silence of `age`, at `phi`
    SuspectedBy,         // `other` accused it, after a silence of `age`
    Answered,            // it answered after all, `age` after the ping
    Withdrawn,           // the suspicion ended by an indirect ack, or by this member's doubt
    DeclaredDead,        // this member declared it dead; one entry for each accuser, `other`
    HeardDead,           // `other` reported the death
    DeathNotBelieved,    // `other` reported the death, but too few accusers are alive
    Returned,            // it is alive again
    LinkLost,            // the connection to it has ended or was refused
    LinkBroken,          // it answers helpers, but not this member
    LinkMended,          // it answers this member again
    HeldBack,            // this member was declared dead, and waits for `age` before it returns
    AccuserNamed,        // `other` is an accuser in the reported death
    StoodStill,          // this member was paused for `age`
    RestartAnnounced,    // it announced a restart
    RequestsFail,        // `other` sent an outlier report about a service of this member
    TimeoutsStretched,   // under load, this member waits `age` longer before it declares a death
    CutOff,              // this member ran on time, but few or no members answered it
    Rebooted,            // it is back at its address, with another boot of the kernel
    Relocated,  // it is back at another address, with another boot: perhaps on another machine
    MachineAnswered,  // after a silence of `age`, its machine still accepts connections
};

inline constexpr std::uint32_t kEvidenceKindCount = 25;

std::string_view to_string(EvidenceKind kind);

// Users get nil for a phi that isn't finite.
inline constexpr double kUnknownPhi = std::numeric_limits<double>::quiet_NaN();

struct EvidenceEntry {
    Instant at;
    EvidenceKind kind = EvidenceKind::PingUnanswered;
    std::string subject;
    std::string other;
    Duration age{};
    double phi = 0.0;
};

class FlightRecorder {
  public:
    explicit FlightRecorder(std::size_t capacity) : capacity_(capacity) {}

    [[nodiscard]] bool is_on() const { return capacity_ > 0; }

    void record(EvidenceEntry entry);
    // Entries about the subject, oldest first. O(capacity).
    [[nodiscard]] std::vector<EvidenceEntry> about(std::string_view subject) const;
    // Up to `count` entries about the subject, oldest first. Up to half are the newest entries of
    // kinds other than HelperAsked, HelperNack and SuspectedBy, with which one suspicion could fill
    // the answer. The rest are the newest of any kind (PROTOCOL.md, "Evidence").
    [[nodiscard]] std::vector<EvidenceEntry> newest_about(std::string_view subject,
                                                          std::size_t count) const;

    // How many entries were ever recorded, and those that came after the first `count` of them.
    [[nodiscard]] std::uint64_t recorded_count() const { return recorded_count_; }

    [[nodiscard]] std::vector<EvidenceEntry> after(std::uint64_t count) const;

    [[nodiscard]] std::size_t size() const { return entries_.size(); }

  private:
    std::size_t capacity_;
    std::size_t next_ = 0;  // the index of the oldest entry, which a full recorder overwrites next
    std::uint64_t recorded_count_ = 0;
    std::vector<EvidenceEntry> entries_;
    // The hash of each entry's subject. Comparing hashes keeps searches fast in a mass failure,
    // when the agent looks up thousands of names.
    std::vector<std::size_t> hashes_;
};

}  // namespace memberd
