#include "membership/addons/services/systemd/crashes.hpp"

#include <algorithm>

namespace memberd::units {
namespace {

constexpr Duration kRunsWell = std::chrono::seconds(10);

}  // namespace

void Crashes::note(Instant now, const std::vector<const Unit*>& units) {
    for (const Unit* const unit : units) {
        // Restarts from before this process began don't count: they may be years old.
        Known& known =
            units_.try_emplace(unit->id, Known{unit->restarts, 0, now, false}).first->second;
        if (unit->restarts > known.restarts) {
            // A restart after a long run and a clean exit is no crash.
            if (known.has_failed || now < known.last_at + kRunsWell) {
                known.count += unit->restarts - known.restarts;
            }
            known.has_failed = false;
            known.last_at = now;
        } else if (unit->active == "active" && now >= known.last_at + kRunsWell) {
            known.count = 0;
        }
        known.restarts = unit->restarts;
        known.has_failed = known.has_failed || unit->restarts_soon();
    }
}

std::uint32_t Crashes::count(const std::vector<const Unit*>& units) const {
    std::uint32_t most = 0;
    for (const Unit* const unit : units) {
        const auto found = units_.find(unit->id);
        most = found == units_.end() ? most : std::max(most, found->second.count);
    }
    return most;
}

std::string Crashes::find(std::uint32_t restarts) const {
    const auto found = std::ranges::find_if(
        units_, [restarts](const auto& unit) { return unit.second.count >= restarts; });
    return found == units_.end() ? "" : found->first;
}

}  // namespace memberd::units
