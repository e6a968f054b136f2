#include "membership/addons/services/systemd/systemd_bus.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstdlib>
#include <map>
#include <set>
#include <string_view>
#include <system_error>
#include <unistd.h>
#include <utility>
#include <vector>

#include <fmt/format.h>

namespace memberd::units {
namespace {

// The dependencies by which other units stop with a unit, and those by which they start with it.
constexpr std::array<std::string_view, 4> kEnds{"ConsistsOf", "PropagatesStopTo", "BoundBy",
                                                "RequiredBy"};
constexpr std::array<std::string_view, 4> kStarts{"Wants", "Requires", "BindsTo", "Upholds"};

// Whether to watch a dependency for failure: not targets, slices or /, which nearly all units need.
bool may_fail(std::string_view unit) {
    return !unit.ends_with(".target") && !unit.ends_with(".slice") && unit != "-.mount";
}

// Whether a unit's property names any path. It is a string, or for TemporaryFileSystem= a list.
bool read_has_path(sd_bus_message* reply, std::string_view key) {
    const char* path = "";
    if (key == "TemporaryFileSystem") {
        sd_bus_message_enter_container(reply, 'v', "a(ss)");
        sd_bus_message_enter_container(reply, 'a', "(ss)");
        while (sd_bus_message_read(reply, "(ss)", &path, nullptr) > 0) {
        }
        sd_bus_message_exit_container(reply);
        sd_bus_message_exit_container(reply);
    } else {
        sd_bus_message_read(reply, "v", "s", &path);
    }
    return *path != '\0';
}

// Whether a property such as ExecStop= has any command.
bool read_has_command(sd_bus_message* reply) {
    bool result = false;
    sd_bus_message_enter_container(reply, 'v', "a(sasbttttuii)");
    sd_bus_message_enter_container(reply, 'a', "(sasbttttuii)");
    while (sd_bus_message_at_end(reply, 0) == 0 &&
           sd_bus_message_skip(reply, "(sasbttttuii)") > 0) {
        result = true;
    }
    sd_bus_message_exit_container(reply);
    sd_bus_message_exit_container(reply);
    return result;
}

void add_parts(const std::set<std::string>& started,
               const std::map<std::string, std::vector<std::string>>& ended,
               Unit& unit) {
    for (const auto& [relation, names] : ended) {
        // A unit that requires a mount stops with it, so it counts as the mount's part.
        const bool counts = relation != "RequiredBy" || unit.id.ends_with(".mount");
        for (const std::string& part : counts ? names : std::vector<std::string>()) {
            // Two kinds of dependent don't count as parts of a unit: a target only groups other
            // units, and memberd-unit@ outlives the units that it supervises.
            if (!part.ends_with(".target") && !is_supervisor(part)) {
                unit.parts.push_back(part);
                if (started.contains(part)) {
                    unit.own_parts.push_back(part);
                }
            }
        }
    }
}

// Reads a property that shows why a unit runs on this machine. False: `key` names another one.
bool read_origin(sd_bus_message* reply, std::string_view key, Unit& unit) {
    if (key == "WantedBy") {
        unit.starts_at_boot =
            std::ranges::any_of(read_names(reply), is_boot_target) || unit.starts_at_boot;
    } else if (key == "TriggeredBy") {
        for (const std::string& trigger : read_names(reply)) {
            unit.automount = trigger.ends_with(".automount") ? trigger : unit.automount;
        }
    } else if (key == "DropInPaths") {
        unit.is_guarded = std::ranges::any_of(
            read_names(reply), [](const auto& path) { return path.ends_with("/memberd.conf"); });
    } else if (key == "FragmentPath") {
        const char* path = "";
        sd_bus_message_read(reply, "v", "s", &path);
        unit.is_ad_hoc =
            *path == '\0' || std::string_view(path).starts_with("/run/systemd/transient/");
    } else if (key == "RequiresMountsFor") {
        unit.mount_paths = read_names(reply);
    } else {
        return false;
    }
    return true;
}

// `relation` is one of kStarts, or Triggers: an automount needs its mount.
void add_started(std::string_view relation, const std::vector<std::string>& names, Unit& unit) {
    const bool is_trigger = relation == "Triggers";
    for (const std::string& other : names) {
        if (is_trigger && !other.ends_with(".mount")) {
            continue;
        }
        unit.pulls.push_back(other);
        if (is_trigger || ((relation == "Requires" || relation == "BindsTo") && may_fail(other))) {
            unit.needs.push_back(other);
        }
    }
}

// By the name of their property.
std::map<std::string, std::string*> texts_of(Unit& unit) {
    return {
        {"Id", &unit.id},
        {"Restart", &unit.restart},
        {"ActiveState", &unit.active},
        {"LoadState", &unit.load},
        {"Type", &unit.type},
        {"What", &unit.what},
        {"Options", &unit.options},
        {"Result", &unit.result},
        {"ControlGroup", &unit.control_group},
    };
}

// `result` is that of sd-bus: a negative errno.
Result<sd_bus*> unreachable_bus(int result) {
    return Error{ErrorCode::Unavailable,
                 fmt::format("D-Bus, of the package dbus, can't be reached ({})",
                             std::generic_category().message(-result))};
}

}  // namespace

std::string path_of_unit(const std::string& unit) {
    char* path = nullptr;
    sd_bus_path_encode(kUnits, unit.c_str(), &path);
    std::string result = path == nullptr ? "" : path;
    std::free(path);  // NOLINT(cppcoreguidelines-no-malloc)
    return result;
}

std::vector<std::string> read_names(sd_bus_message* reply) {
    std::vector<std::string> result;
    sd_bus_message_enter_container(reply, 'v', "as");
    sd_bus_message_enter_container(reply, 'a', "s");
    const char* name = nullptr;
    while (sd_bus_message_read(reply, "s", &name) > 0) {
        result.emplace_back(name);
    }
    sd_bus_message_exit_container(reply);
    sd_bus_message_exit_container(reply);
    return result;
}

// a{sv}, with the properties of all interfaces
Unit read_unit(sd_bus_message* reply) {
    Unit result;
    const std::map<std::string, std::string*> texts = texts_of(result);
    const std::map<std::string, std::uint32_t*> numbers{{"MainPID", &result.main_pid},
                                                        {"ControlPID", &result.control_pid},
                                                        {"NRestarts", &result.restarts}};
    const std::map<std::string, std::uint64_t*> times{
        {"ActiveEnterTimestampMonotonic", &result.active_since},
        {"InactiveEnterTimestampMonotonic", &result.ended_at_us},
        {"ConditionTimestampMonotonic", &result.tried_at_us},
        {"InactiveExitTimestamp", &result.began_at_us}};
    std::set<std::string> started;
    std::map<std::string, std::vector<std::string>> ended;  // by relation
    sd_bus_message_enter_container(reply, 'a', "{sv}");
    while (sd_bus_message_enter_container(reply, 'e', "sv") > 0) {
        const char* name = nullptr;
        sd_bus_message_read(reply, "s", &name);
        const std::string key = name == nullptr ? "" : name;
        if (const auto number = numbers.find(key); number != numbers.end()) {
            sd_bus_message_read(reply, "v", "u", number->second);
        } else if (const auto time = times.find(key); time != times.end()) {
            sd_bus_message_read(reply, "v", "t", time->second);
        } else if (std::ranges::contains(kStarts, key) || key == "Triggers") {
            const std::vector<std::string> names = read_names(reply);
            add_started(key, names, result);
            started.insert(key == "Triggers" ? names.end() : names.begin(), names.end());
        } else if (std::ranges::contains(kEnds, key)) {
            ended[key] = read_names(reply);
        } else if (key == "RootDirectory" || key == "RootImage" || key == "TemporaryFileSystem") {
            result.has_own_root = read_has_path(reply, key) || result.has_own_root;
        } else if (key == "ExecStop") {
            result.has_stop_command = read_has_command(reply);
        } else if (key == "Job") {
            sd_bus_message_read(reply, "v", "(uo)", &result.job, nullptr);
        } else if (const auto wanted = texts.find(key); wanted != texts.end()) {
            const char* text = nullptr;
            sd_bus_message_read(reply, "v", "s", &text);
            *wanted->second = text == nullptr ? "" : text;
        } else if (!read_origin(reply, key, result)) {
            sd_bus_message_skip(reply, "v");
        }
        sd_bus_message_exit_container(reply);
    }
    sd_bus_message_exit_container(reply);
    add_parts(started, ended, result);
    result.starts_at_boot =
        result.starts_at_boot || std::ranges::any_of(ended["RequiredBy"], is_boot_target);
    return result;
}

Result<sd_bus*> open_bus() {
    sd_bus* bus = nullptr;
    const int opened = sd_bus_open_system(&bus);
    if (opened >= 0) {
        return bus;
    }
    return ::geteuid() == 0 ? open_private_socket() : unreachable_bus(opened);
}

Result<sd_bus*> open_private_socket() {
    sd_bus* bus = nullptr;
    int opened = sd_bus_new(&bus);
    if (opened >= 0) {
        sd_bus_set_address(bus, "unix:path=/run/systemd/private");
        opened = sd_bus_start(bus);
    }
    if (opened < 0) {
        sd_bus_unref(bus);
        return unreachable_bus(opened);
    }
    return bus;
}

}  // namespace memberd::units
