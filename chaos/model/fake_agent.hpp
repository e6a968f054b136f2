// The agent of one machine, as far as failover needs it: the real witness, with the
// test's own clock and network.
#pragma once

#include <string>
#include <utility>

#include "membership/addons/leases/rules/witness.hpp"
#include "membership/addons/leases/rules/witness_messages.hpp"

namespace memberd::failover {

class FakeAgent {
  public:
    FakeAgent(std::string member, Instant started_at)
        : member_(std::move(member)),
          witness_(started_at) {}

    // What a test may change at any time.
    std::string id = "id";  // of its data directory
    bool is_frozen = false;
    bool is_in_maintenance = false;
    bool omits_clock = false;
    std::uint64_t clock_begin = 1;      // differs after each boot
    Duration takes = Duration::zero();  // for each answer

    void restart(Instant now) { witness_ = memberd::LeaseWitness(now); }

    Answer answer(Instant now, const std::string& asker, const Question& question) {
        const memberd::LeaseWitness::LeaseId lease{"db", question.lease};
        const bool is_yes =
            question.kind == Question::Kind::Extend
                ? witness_.extend(now, lease, asker, question.newest_write)
                : question.kind == Question::Kind::Notify ||
                      witness_.grant_takeover(now, lease, asker, question.newest_write);
        return {question.number,
                member_,
                id,
                is_yes,
                is_in_maintenance,
                witness_.candidates(now, lease),
                witness_.note_revision(now, lease, question.newest_write),
                omits_clock
                    ? 0
                    : clock_begin + static_cast<std::uint64_t>(now.time_since_epoch() /
                                                               std::chrono::milliseconds(1))};
    }

  private:
    std::string member_;
    memberd::LeaseWitness witness_;
};

}  // namespace memberd::failover
