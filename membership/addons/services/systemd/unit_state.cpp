#include "membership/addons/services/systemd/unit_state.hpp"

#include <algorithm>

#include <fmt/format.h>
#include <fmt/ranges.h>

namespace memberd::units {

namespace {

using Units = std::vector<const Unit*>;
using Relation = std::vector<std::string> Unit::*;

Units follow(const UnitState& unit_state, std::vector<std::string> wanted, Relation relation) {
    Units result;
    std::set<std::string> seen;
    for (std::size_t i = 0; i < wanted.size(); ++i) {
        const auto unit = unit_state.units.find(wanted[i]);
        if (unit != unit_state.units.end() && seen.insert(unit->second.id).second) {
            result.push_back(&unit->second);
            const std::vector<std::string>& more = unit->second.*relation;
            wanted.append_range(more);
        }
    }
    return result;
}

bool is_over(const Unit* unit) {
    return unit->has_ended();
}

std::string failure_of(const Unit& unit) {
    return unit.id + " has failed" + (unit.result.empty() ? "" : " (" + unit.result + ")");
}

std::string silence_about(const UnitState& unit_state, const std::string& unit) {
    return fmt::format("systemd doesn't tell about {}{}{}", unit,
                       unit_state.problem.empty() ? "" : ": ", unit_state.problem);
}

// Why systemd can't start it. Empty: it can.
std::string fault_in(const Unit& unit, const std::string& name) {
    return unit.load == "not-found" ? "systemd has no unit " + name
           : unit.load == "masked"  ? name + " is masked"
           : unit.load != "loaded"
               ? fmt::format("systemd can't use the file of {} ({})", name, unit.load)
               : "";
}

}  // namespace

Units UnitState::with_parts(const std::string& name) const {
    return follow(*this, {name}, &Unit::parts);
}

Units UnitState::with_own_parts(const std::string& name) const {
    return follow(*this, {name}, &Unit::own_parts);
}

Units UnitState::all() const {
    return follow(*this, named, &Unit::parts);
}

Units UnitState::all_own() const {
    return follow(*this, named, &Unit::own_parts);
}

std::string find_obstacle(const UnitState& unit_state) {
    for (const std::string& name : unit_state.named) {
        const auto unit = unit_state.units.find(name);
        if (unit == unit_state.units.end()) {
            return silence_about(unit_state, name);
        }
        if (std::string fault = fault_in(unit->second, name); !fault.empty()) {
            return fault;
        }
    }
    return "";
}

Finding find_life(const UnitState& unit_state,
                  const std::string& name,
                  const std::set<std::string>& have_run) {
    const Units units = unit_state.with_own_parts(name);
    if (units.empty()) {
        return {};
    }
    const Unit& first = *units.front();
    const auto has_run = [&](const Unit* unit) { return have_run.contains(unit->id); };
    for (const Unit* const unit : units) {
        if (unit->has_failed() && (unit == &first || has_run(unit))) {
            return {Life::Failed, failure_of(*unit)};
        }
    }
    if (first.has_ended()) {
        return {Life::Stopped, first.id + " was stopped here"};
    }
    // A unit that only stands for others, such as postgresql, runs as long as one of them does.
    if (units.size() > 1 && first.ends_by_command() &&
        std::all_of(units.begin() + 1, units.end(), is_over)) {
        const auto failed = std::find_if(units.begin() + 1, units.end(),
                                         [](const Unit* unit) { return unit->has_failed(); });
        if (failed != units.end()) {
            return {Life::Failed, failure_of(**failed)};
        }
        const auto stopped = std::find_if(units.begin() + 1, units.end(), has_run);
        if (stopped != units.end()) {
            return {Life::Stopped, (*stopped)->id + " was stopped here"};
        }
    }
    const bool runs = first.active == "active" && first.job == 0;
    return {runs ? Life::Runs : Life::Changes, ""};
}

ProcessState find_process(const UnitState& unit_state, const std::string& name) {
    const Units units = unit_state.with_own_parts(name);
    const auto is_unknown = [&unit_state](const Unit* unit) {
        return !std::ranges::all_of(unit->own_parts, [&unit_state](const auto& part) {
            return unit_state.units.contains(part);
        });
    };
    if (units.empty() || std::ranges::any_of(units, is_unknown)) {
        return {0, false, silence_about(unit_state, name), false};
    }
    // A unit's program counts as running only after "activating", which with Type=notify means
    // ready. A oneshot unit is the exception: it stays "activating" for as long as it runs.
    const auto works = [](const Unit* unit) {
        return unit->main_pid != 0 && (unit->active != "activating" || unit->type == "oneshot");
    };
    const auto program = std::ranges::find_if(units, works);
    if (program != units.end()) {
        const Unit& found = **program;
        return {static_cast<pid_t>(found.main_pid), found.active == "deactivating", ""};
    }
    const Unit& last = *units.back();
    return {0,
            false,
            last.load == "not-found"  ? "systemd has no unit " + name
            : last.active == "active" ? ""
                                      : last.id + " is " + last.active,
            true,
            last.has_failed() || last.restarts_soon(),
            last.active == "activating",
            last.restarts};
}

std::string find_rest(const UnitState& unit_state, const std::string& name) {
    const Units units = unit_state.with_parts(name);
    const auto rest = std::ranges::find_if_not(units, is_over);
    return units.empty() ? name : rest == units.end() ? "" : (*rest)->id;
}

std::string find_hanging(const UnitState& unit_state) {
    const Units units = unit_state.all_own();
    const auto found = std::ranges::find_if(units, [](const Unit* unit) {
        return unit->active == "deactivating" && unit->job == 0 && unit->main_pid == 0 &&
               !unit->ends_by_command();
    });
    return found == units.end() ? "" : (*found)->id;
}

bool is_stopped(const UnitState& unit_state, const std::string& name) {
    const auto unit = unit_state.units.find(name);
    return unit != unit_state.units.end() && unit->second.load == "loaded" &&
           unit->second.has_ended();
}

bool is_stopping(const UnitState& unit_state) {
    const Units units = unit_state.all();
    return std::ranges::any_of(units,
                               [](const Unit* unit) { return unit->active == "deactivating"; });
}

std::string find_stop_command(const UnitState& unit_state) {
    const Units units = unit_state.all();
    const auto found = std::ranges::find_if(units, &Unit::runs_stop_command);
    return found == units.end() ? "" : "the ExecStop= of " + (*found)->id + " has not finished yet";
}

Units find_failed(const UnitState& unit_state) {
    const Units own = unit_state.all_own();
    Units all = own;
    for (const Unit* const unit : own) {
        for (const std::string& name :
             unit->has_ended() ? unit->needs : std::vector<std::string>()) {
            const auto needed = unit_state.units.find(name);
            const auto is_same = [&](const Unit* known) { return known->id == needed->second.id; };
            if (needed != unit_state.units.end() && std::ranges::none_of(all, is_same)) {
                all.push_back(&needed->second);
            }
        }
    }
    // Ignore a unit's failure once an operator has tried to start it again. On a standby, memberd's
    // start condition skips that start, so systemd goes on calling the repaired unit failed.
    std::erase_if(all, [](const Unit* unit) {
        return !unit->has_failed() || unit->tried_at_us > unit->ended_at_us;
    });
    return all;
}

std::string find_failure(const UnitState& unit_state) {
    std::vector<std::string> all;
    for (const std::string& name : unit_state.named) {
        const auto unit = unit_state.units.find(name);
        // A masked unit is no fault: an operator masked it on purpose.
        if (unit != unit_state.units.end() && unit->second.load != "masked") {
            all.push_back(fault_in(unit->second, name));
        }
    }
    for (const Unit* const unit : find_failed(unit_state)) {
        all.push_back(failure_of(*unit));
    }
    std::erase(all, "");
    return fmt::format("{}", fmt::join(all, ", "));
}

}  // namespace memberd::units
