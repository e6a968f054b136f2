#include "membership/addons/services/checks/stuck_runs.hpp"

#include <utility>

#include <fmt/format.h>

#include "membership/config/words.hpp"
#include "membership/os/process_tree.hpp"
#include "membership/os/text_lines.hpp"

namespace memberd::checks {
namespace {

// A process whose first thread has ended looks like a zombie, even if another thread is stuck.
bool have_all_threads_ended(const ServiceOwner& process) {
    const ServiceOwner present = owner_with(process.pid);
    return present.pid != 0 ? present != process
                            : files_in(fmt::format("/proc/{}/task", process.pid)).size() <= 1;
}

}  // namespace

void StuckRuns::add(Instant began, pid_t process) {
    Run run{began, {owner_with(process)}};
    for (const pid_t descendant : descendants_of(process)) {
        run.processes.push_back(owner_with(descendant));
    }
    runs_.push_back(std::move(run));
}

void StuckRuns::refresh() {
    for (Run& run : runs_) {
        std::erase_if(run.processes, have_all_threads_ended);
    }
    std::erase_if(runs_, [](const Run& run) { return run.processes.empty(); });
}

bool StuckRuns::allow_start(Instant now) const {
    return runs_.empty() || (runs_.size() < kCountMax && now >= runs_.back().began + kRetryAfter);
}

std::string StuckRuns::text() const {
    std::vector<std::string> pids;
    for (const Run& run : runs_) {
        for (const ServiceOwner& process : run.processes) {
            pids.push_back(std::to_string(process.pid));
        }
    }
    return pids.empty()       ? ""
           : pids.size() == 1 ? fmt::format("process {} has survived SIGKILL", pids.front())
                              : fmt::format("processes {} have survived SIGKILL", few_of(pids));
}

}  // namespace memberd::checks
