#include "membership/addons/failover/units/unit_groups.hpp"

#include <algorithm>
#include <csignal>
#include <filesystem>
#include <system_error>
#include <utility>

#include <fmt/format.h>

#include "membership/addons/failover/process/control_group.hpp"
#include "membership/addons/failover/units/unmounts.hpp"
#include "membership/os/text_lines.hpp"

namespace memberd::units {
namespace {

// Searches `folder` for the unit's cgroup, recursively, because systemd's slices may be nested.
std::string find_control_group(const std::string& root,
                               const std::string& folder,
                               const std::string& unit) {
    std::error_code error;
    if (std::filesystem::is_directory(root + folder + '/' + unit, error)) {
        return folder + '/' + unit;
    }
    for (const std::filesystem::path& entry : files_in(root + folder)) {
        const std::string name = entry.filename().string();
        if (name.ends_with(".slice")) {
            std::string found = find_control_group(root, fmt::format("{}/{}", folder, name), unit);
            if (!found.empty()) {
                return found;
            }
        }
    }
    return "";
}

enum class GroupEnd : std::uint8_t {
    Ended,  // except for spared processes
    Killed,
    Paused
};

GroupEnd pause_group(const failover::ControlGroup& group) {
    for (const pid_t pid : group.processes()) {
        ::kill(pid, SIGSTOP);
    }
    return group.is_empty() ? GroupEnd::Ended : GroupEnd::Paused;
}

// Kills the processes of a unit that runs its ExecStop=, and resumes that command.
GroupEnd end_beside_command(const failover::ControlGroup& group, const Unit& unit) {
    const std::vector<pid_t> all = group.processes();
    const auto command = command_among(all, static_cast<pid_t>(unit.control_pid));
    GroupEnd result = GroupEnd::Ended;
    for (const pid_t pid : all) {
        if (command && command->contains(pid)) {
            ::kill(pid, SIGCONT);
        } else if (command || std::cmp_equal(pid, unit.main_pid)) {
            ::kill(pid, SIGKILL);
            result = GroupEnd::Killed;
        }
    }
    return command ? result : pause_group(group);
}

// `unit` is null if systemd hasn't told about it.
GroupEnd end_unit_group(const std::string& path, const Unit* unit, UnitGroups::Spared spared) {
    // Reopen the cgroup for each kill: systemd may have removed it and created another.
    const auto group = failover::ControlGroup::open(path);
    if (!group) {
        return group.error().code == ErrorCode::NotFound ? GroupEnd::Ended : GroupEnd::Killed;
    }
    if (is_disk_unit(path)) {
        const auto find = [](const std::vector<pid_t>& all) { return unmounts_among(all); };
        return group->end_except(find) ? GroupEnd::Ended : GroupEnd::Killed;
    }
    if (spared == UnitGroups::Spared::StopCommands &&
        (unit == nullptr || (unit->has_stop_command && unit->active == "active"))) {
        return pause_group(*group);
    }
    if (spared != UnitGroups::Spared::Nothing && unit != nullptr && unit->runs_stop_command()) {
        return end_beside_command(*group, *unit);
    }
    return group->end() ? GroupEnd::Ended : GroupEnd::Killed;
}

}  // namespace

// Records the active oneshot units whose cgroup is empty. A process that appears there afterwards
// is the unit's ExecStop=, and must be spared, even if a slow systemd still calls the unit active.
void UnitGroups::note_units_without_process(const UnitState& state) {
    const auto is_empty = [this](const auto& found) {
        const auto group = failover::ControlGroup::open(root_ + found.second);
        return group ? group->is_empty() : group.error().code == ErrorCode::NotFound;
    };
    for (const Unit* const unit : state.all()) {
        if (unit->ends_by_command() && unit->active == "active" && !had_no_process(*unit)) {
            const auto paths =
                paths_of(state, [unit](const std::string& id) { return id == unit->id; });
            if (std::ranges::all_of(paths, is_empty)) {
                without_process_[unit->id] = unit->active_since;
            }
        }
    }
}

bool UnitGroups::had_no_process(const Unit& unit) const {
    const auto noted = without_process_.find(unit.id);
    return noted != without_process_.end() && noted->second == unit.active_since;
}

UnitGroups::Left UnitGroups::kill(
    const UnitState& state, const std::function<Spared(const std::string& id)>& spared_of) const {
    const std::vector<const Unit*> units = state.all();
    Left left;
    for (const auto& [id, path] : paths_of(state, [](const std::string& /*id*/) { return true; })) {
        const auto known = std::ranges::find(units, id, &Unit::id);
        const Unit* const unit = known == units.end() ? nullptr : *known;
        if (unit != nullptr && unit->ends_by_command() && had_no_process(*unit)) {
            continue;
        }
        const GroupEnd end = end_unit_group(root_ + path, unit, spared_of(id));
        left.has_killed = left.has_killed || end == GroupEnd::Killed;
        if (end == GroupEnd::Paused) {
            left.paused.insert(id);
        }
    }
    return left;
}

std::map<std::string, std::string> UnitGroups::paths_of(
    const UnitState& state, const std::function<bool(const std::string& id)>& is_wanted) const {
    std::map<std::string, std::string> result;
    for (const std::string& id : ids_) {
        result[id] = "";
    }
    for (const Unit* const unit : state.all()) {
        result[unit->id] = unit->control_group;
    }
    std::erase_if(result, [&is_wanted](const auto& one) { return !is_wanted(one.first); });
    for (auto& [id, path] : result) {
        if (path.empty() && !root_.empty()) {  // It may have started since systemd has answered.
            path = find_control_group(root_, "", id);
        }
    }
    std::erase_if(result, [](const auto& one) { return one.second.empty(); });
    return result;
}

std::vector<pid_t> UnitGroups::processes(const UnitState& state) const {
    std::vector<pid_t> left;
    for (const auto& [id, path] : paths_of(state, [](const std::string& /*id*/) { return true; })) {
        if (const auto group = failover::ControlGroup::open(root_ + path)) {
            const std::vector<pid_t> processes = group->processes();
            left.append_range(processes);
        }
    }
    return left;
}

std::set<pid_t> UnitGroups::unmounts(const UnitState& state) const {
    std::set<pid_t> result;
    for (const auto& [id, path] : paths_of(state, is_disk_unit)) {
        if (const auto group = failover::ControlGroup::open(root_ + path)) {
            result.merge(unmounts_among(group->processes()));
        }
    }
    return result;
}

}  // namespace memberd::units
