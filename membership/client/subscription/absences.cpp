#include "membership/client/subscription/absences.hpp"

#include <algorithm>
#include <utility>

namespace memberd {
namespace {

// After this time between two updates, the process was paused.
constexpr std::chrono::seconds kProcessPauseMin{3};
// The news of a restarted agent's return needs time to reach its peers.
constexpr std::chrono::milliseconds kReturnMarginMax{5000};

}  // namespace

// A running agent knows when it was declared dead. A new agent can't know, so its start counts too,
// unless the restart was announced and in time, and the new agent has counted no return before this
// process reconnected. A process that was paused during that restart can't tell how long it took,
// or what the new agent has published.
void Absences::update(Time now,
                      const View& view,
                      const Batch& news,
                      std::chrono::milliseconds grace) {
    if (now > std::exchange(awake_at_, now).value_or(now) + kProcessPauseMin) {
        resumed_at_ = now;
    }
    const MemberInfo* const own = view.find(view.agent());
    if (view.epoch() == epoch_) {
        gap_count_ += news.resynced && view.seq() > seq_ + news.events.size() ? 1U : 0U;
        return_count_ += own != nullptr && own->restarts > own_restarts_ ? 1U : 0U;
    } else if (restarting_since_ && (own == nullptr || own->restarts == 0) &&
               now < *restarting_since_ + grace - std::min(kReturnMarginMax, grace / 6)) {
        gap_count_ += resumed_at_ > *restarting_since_ - std::chrono::seconds(1) ? 1U : 0U;
    } else if (epoch_ != 0 && own != nullptr) {
        ++return_count_;
    }
    epoch_ = view.epoch();
    seq_ = view.seq();
    if (own != nullptr) {
        own_restarts_ = own->restarts;
        if (own->cause != kCauseRestarting) {
            restarting_since_.reset();
        } else if (!restarting_since_) {
            restarting_since_ = now;
        }
    }
}

}  // namespace memberd
