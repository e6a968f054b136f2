#include "membership/os/stop_detector.hpp"

#include <algorithm>
#include <array>
#include <ctime>
#include <string>
#include <string_view>
#include <utility>

#include <fmt/format.h>

#include "membership/os/text_lines.hpp"

namespace memberd {
namespace {

// After a longer gap between two polls, the caller was paused too, probably with its whole machine.
constexpr Duration kStopPollGapMax = std::chrono::seconds(3);

// Of all threads. /proc has only hundredths of a second, which a slowly traced process may not use.
std::optional<std::uint64_t> cpu_ns_of(pid_t pid) {
    clockid_t clock{};
    timespec used{};
    if (pid <= 0 || ::clock_getcpuclockid(pid, &clock) != 0 || ::clock_gettime(clock, &used) != 0) {
        return std::nullopt;
    }
    return static_cast<std::uint64_t>(used.tv_sec) * 1'000'000'000 +
           static_cast<std::uint64_t>(used.tv_nsec);
}

// A hierarchy of control groups that can freeze processes, at its usual mount point.
struct Freezer {
    std::string_view line_start;  // in /proc/PID/cgroup, before the path of the process's group
    std::string_view mount_point;
    std::string_view file;
    std::string_view frozen_text;  // The file also has it if a group further up is frozen.
};

constexpr std::array<Freezer, 3> kFreezers{{
    {"\n0::", "/sys/fs/cgroup", "cgroup.events", "frozen 1"},
    {"\n0::", "/sys/fs/cgroup/unified", "cgroup.events", "frozen 1"},  // v2 beside v1
    {":freezer:", "/sys/fs/cgroup/freezer", "freezer.state", "FROZEN"},
}};

// The state of a frozen process is that of any process that sleeps, so only its group can tell.
bool is_in_frozen_group(pid_t pid) {
    const std::string lines = '\n' + text_of_file(fmt::format("/proc/{}/cgroup", pid));
    return std::ranges::any_of(kFreezers, [&lines](const Freezer& freezer) {
        const std::size_t found = lines.find(freezer.line_start);
        if (found == std::string::npos) {
            return false;
        }
        const std::size_t begin = found + freezer.line_start.size();
        const std::string group = lines.substr(begin, lines.find('\n', begin) - begin);
        // Such a path leads out of this process's cgroup namespace, and so out of the mount.
        if (group.starts_with("/..")) {
            return false;
        }
        const std::string path = fmt::format("{}{}/{}", freezer.mount_point, group, freezer.file);
        return text_of_file(path).contains(freezer.frozen_text);
    });
}

bool is_dumping_core(pid_t pid) {
    const std::string status = text_of_file(fmt::format("/proc/{}/status", pid));
    return status.contains("\nCoreDumping:\t1");
}

}  // namespace

void StopDetector::poll(Instant now, const ServiceOwner& process) {
    const bool has_watched = now <= std::exchange(polled_at_, now) + kStopPollGapMax;
    const std::optional<std::uint64_t> before = std::exchange(cpu_ns_, cpu_ns_of(process.pid));
    // A process needs CPU time to stop. So if it has used none, it was stopped at the last poll
    // too.
    const bool is_idle = cpu_ns_ && cpu_ns_ == before;
    const bool is_still =
        (is_idle && (is_shown_as_stopped(process) || is_in_frozen_group(process.pid))) ||
        is_dumping_core(process.pid);
    if (!is_still || !(has_watched || is_stopped())) {
        state_ = State::Running;
        still_since_ = now;
    } else if (!is_stopped()) {
        state_ = now >= still_since_ + kStoppedAfter ? State::Stopped : State::Paused;
    }
}

}  // namespace memberd
