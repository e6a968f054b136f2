#include "membership/addons/failover/units/runs.hpp"

#include <algorithm>
#include <utility>

namespace memberd::units {

// A run ends only when systemd has ended all its processes, so that none of them can still write.
std::vector<failover::WatchdogReport> Runs::note(const UnitState& unit_state) {
    using Kind = failover::WatchdogReport::Kind;
    const std::vector<const Unit*> units = unit_state.all_own();
    const auto has_restarted = [this](const Unit* unit) {
        const auto known = active_since_->find(unit->id);
        return known != active_since_->end() &&
               (unit->active == "activating" ||
                (unit->active == "active" && unit->active_since != known->second));
    };
    const auto is_told_to_stop = [&unit_state](const std::string& name) {
        const auto unit = unit_state.units.find(name);
        return unit != unit_state.units.end() && unit->second.active == "deactivating" &&
               unit->second.main_pid != 0 && unit->second.job != 0;
    };
    const auto runs = [&unit_state](const std::string& name) {
        return find_process(unit_state, name).runs();
    };
    const std::vector<std::string>& named = unit_state.named;
    std::vector<failover::WatchdogReport> events;
    if (active_since_ && std::ranges::any_of(units, has_restarted)) {
        *this = Runs();
        events.push_back({Kind::Restarting});
    }
    if (active_since_ && std::ranges::any_of(named, is_told_to_stop) &&
        !std::exchange(is_stopping_, true)) {
        events.push_back({Kind::Stopping});
    }
    if (!active_since_ && std::ranges::all_of(named, runs) && !is_stopping(unit_state)) {
        active_since_.emplace();
        for (const Unit* const unit : units) {
            if (unit->active == "active" || unit->active == "reloading") {
                active_since_->emplace(unit->id, unit->active_since);
            }
        }
        events.push_back({Kind::Started});
    }
    return events;
}

}  // namespace memberd::units
