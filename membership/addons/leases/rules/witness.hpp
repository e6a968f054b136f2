// The witness, a part of every agent. It extends a holder's lease by refusing takeover grants for
// kTakeoverDelay, so that the holder can go on without the store. An extension that the witness
// forgets would let two holders run. So:
//
// * The caller reads `now` when it handles the question. With an older time, as after a pause of
//   the agent, the extension would end too early.
// * After its start, the witness grants nothing for as long as an earlier extension may last.
// * The witness doesn't extend a lease that it has no room to remember.
// * Once it has granted a takeover, it must assume that the takeover succeeded. So it extends only
//   for a holder that knows a later revision: the old holder may have been paused, with its clock.
//   The witness forgets that revision at a restart, and after kCandidateTtl without a question.
//   By then the holder sees a gap in the witness's clock, and ignores the extension itself.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "detector/base/time.hpp"
#include "gossip/wire/messages.hpp"

namespace memberd {

struct ModelInspector;  // of chaos/model/fast_takeover_model.cpp, which must tell states apart

class LeaseWitness {
  public:
    static constexpr std::size_t kLeasesMax = 4096;

    struct LeaseId {
        std::string service;
        std::string name;

        auto operator<=>(const LeaseId&) const = default;
    };

    // For which holder a lease is extended, and since when without a gap.
    struct Extension {
        LeaseId lease;
        std::string holder;
        Instant since;
    };

    explicit LeaseWitness(Instant start) : started_at_(start) {}

    // Extends the lease for `holder`, which knows the store up to `revision` (0: not stated). False
    // if the holder must not rely on the extension: its revision is outdated, forbid() applies, the
    // witness has no room, or the lease is fast and the witness has just started.
    bool extend(Instant now,
                const LeaseId& lease,
                const std::string& holder,
                std::uint64_t revision = 0);

    // The witness grants a takeover only if none of its extensions can still last. `revision` is
    // that of the record to replace. Granted or not, candidates() lists the candidate from now on.
    bool grant_takeover(Instant now,
                        const LeaseId& lease,
                        const std::string& candidate,
                        std::uint64_t revision = 0);

    // The witness refuses new extensions for kForbidTtl, so that `memberctl move` can oust a holder
    // that can't read the store. Earlier extensions stay valid. False if the witness has no room.
    bool forbid(Instant now, const LeaseId& lease);

    // Returns the highest revision that this witness was told, so that candidates know when to
    // read.
    std::uint64_t note_revision(Instant now, const LeaseId& lease, std::uint64_t number);

    // Members that have asked for a grant within kCandidateTtl, at most kWaitingCountMax.
    [[nodiscard]] std::vector<std::string> candidates(Instant now, const LeaseId& lease) const;

    // All extensions that still last, except fast ones.
    [[nodiscard]] std::vector<Extension> extensions(Instant now) const;

  private:
    friend ModelInspector;

    struct Tracked {
        std::string holder;
        Instant since;
        Instant extended_until;
        Instant forbidden_until;
        std::uint64_t newest_write = 0;
        Instant asked_at;                // the latest question about the lease
        std::uint64_t min_revision = 0;  // A holder must know this revision to get an extension.
        std::map<std::string, Instant> candidates;  // until when each is listed, by member
    };

    Tracked* track(Instant now, const LeaseId& lease);
    [[nodiscard]] bool has_just_started(Instant now, const LeaseId& lease) const;

    Instant started_at_;
    Instant sweep_at_;
    std::map<LeaseId, Tracked> leases_;
};

}  // namespace memberd
