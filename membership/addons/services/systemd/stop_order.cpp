#include "membership/addons/services/systemd/stop_order.hpp"

#include <algorithm>

#include "membership/addons/services/systemd/unit_state.hpp"

namespace memberd::units {
namespace {

// The units whose stop that of `unit` waits for, also indirectly.
std::set<std::string> awaited_by(const StopJobs& jobs, const std::string& unit) {
    std::set<std::string> result;
    for (std::vector<std::string> open{unit}; !open.empty();) {
        const std::vector<std::string>& later = jobs.at(open.back());
        open.pop_back();
        for (const std::string& other : later) {
            if (other != unit && jobs.contains(other) && result.insert(other).second) {
                open.push_back(other);
            }
        }
    }
    return result;
}

bool can_end_before_supervisors(const StopJobs& jobs, const std::string& unit) {
    return !is_supervisor(unit) && std::ranges::none_of(awaited_by(jobs, unit), is_supervisor);
}

}  // namespace

std::vector<std::string> find_blocked_stops(const StopJobs& jobs,
                                            const std::set<std::string>& own,
                                            Urgency urgency) {
    const auto counts = [&](const std::string& unit) {
        return own.contains(unit) ||
               (urgency == Urgency::Orderly && can_end_before_supervisors(jobs, unit));
    };
    std::vector<std::string> result;
    for (const std::string& unit : own) {
        const auto awaited = jobs.contains(unit) ? awaited_by(jobs, unit) : std::set<std::string>();
        if (!awaited.empty() && std::ranges::none_of(awaited, counts)) {
            result.push_back(unit);
        }
    }
    return result;
}

}  // namespace memberd::units
