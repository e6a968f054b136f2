#include "membership/agent/lifeline_programs.hpp"

#include <algorithm>
#include <fcntl.h>
#include <memory>

#include "detector/base/owned_fd.hpp"
#include "membership/addons/services/registry/hangs.hpp"
#include "membership/os/os_clock.hpp"
#include "membership/os/worker.hpp"

namespace memberd {
namespace {

// The pause after a search is this many times its CPU time: a machine may have a million open
// files.
constexpr int kSearchPauseFactor = 50;
// Programs that the agent can't see will hardly become visible.
constexpr Duration kPauseAfterEmptySearch = std::chrono::minutes(1);

}  // namespace

void LifelinePrograms::advance() {
    if (core_.now < next_deadline()) {
        return;
    }
    if (core_.now >= poll_at_) {
        poll_at_ = core_.now + StopDetector::kPollInterval;
        poll();
    }
    // The weight follows the announcement after kHangNotice, for the reason in hangs.hpp. That also
    // gives a resumed program the time to see the ring without its member.
    if (notice_ends_ == kNever || core_.now >= notice_ends_) {
        notice_ends_ = kNever;
        metadata_.follow_stopped_program();
    }
}

void LifelinePrograms::poll() {
    std::erase_if(programs_,
                  [this](const Program& one) { return !lifeline_.is_held_by(one.holder); });
    bool are_all_still = true;
    bool are_all_stopped = !programs_.empty();
    for (Program& program : programs_) {
        program.detector.poll(core_.now, program.holder.process);
        are_all_still = are_all_still && program.detector.stands_still();
        are_all_stopped = are_all_stopped && program.detector.is_stopped();
    }
    has_searched_ = has_searched_ && are_all_still;
    if (are_all_still && core_.now >= search_at_) {
        search();
    }
    if (metadata_.set_stopped_program(
            are_all_stopped && has_searched_ ? programs_.front().holder.process.pid : 0)) {
        notice_ends_ = core_.now + kHangNotice;
    }
}

void LifelinePrograms::search() {
    // The search may outlast the agent's lifeline, so it gets a descriptor of its own.
    const auto fd = std::make_shared<OwnedFd>(::fcntl(lifeline_.fd(), F_DUPFD_CLOEXEC, 0));
    // `this` is only used in the loop.
    const bool is_begun = *fd && Worker::do_apart([this, fd, inbox = inbox_] {
        const auto began = os_cpu_time();
        const std::vector<LifelineHolder> holders = find_lifeline_holders(fd->get());
        inbox->put([this, holders, used = os_cpu_time() - began] { on_found(holders, used); });
    });
    search_at_ = is_begun ? kNever : core_.now;
}

void LifelinePrograms::on_found(const std::vector<LifelineHolder>& holders, Duration cpu_time) {
    for (const LifelineHolder& holder : holders) {
        if (std::ranges::none_of(programs_, [&](const Program& known) {
                return known.holder.process == holder.process;
            })) {
            programs_.push_back({holder});
            programs_.back().detector.poll(core_.now, holder.process);
        }
    }
    has_searched_ = !holders.empty();
    search_at_ = core_.now + cpu_time * kSearchPauseFactor +
                 (holders.empty() ? kPauseAfterEmptySearch : Duration::zero());
}

}  // namespace memberd
