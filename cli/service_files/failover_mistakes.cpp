#include "cli/service_files/failover_mistakes.hpp"

#include <algorithm>
#include <cctype>
#include <map>
#include <string_view>

#include <fmt/format.h>

namespace memberd::services {
namespace {

// Names of units become names of files, and root writes them into commands.
bool is_unit_name(const std::string& name) {
    return std::all_of(name.begin(), name.end(), [](unsigned char c) {
        return std::isalnum(c) != 0 ||
               std::string_view(":-_.@\\").find(static_cast<char>(c)) != std::string_view::npos;
    });
}

}  // namespace

std::string mistake_in_failover(const ServiceFile& file) {
    const FailoverPolicy& turns = file.turns;
    const bool has_choice = !turns.vips.empty() || turns.preference ||
                            !turns.prefer_command.empty() || !turns.fence.empty() || turns.is_hot ||
                            turns.takeover != Duration::zero();
    if (turns.active == 0 && (has_choice || turns.units.size() > 1)) {
        return "vip, prefer, fence, takeover, standby and several units need active = 1: so many "
               "machines run the unit at once";
    }
    if (turns.on_active.empty() == turns.is_hot || turns.on_standby.empty() == turns.is_hot) {
        return "on_active, on_standby and standby = \"hot\" need each other";
    }
    if (turns.is_address_only &&
        (turns.vips.empty() || turns.is_hot || !file.pid_file.empty() || file.address)) {
        return "active needs a unit, which systemd runs on this machine. Without one, only a vip "
               "can move, and there is no standby, pid_file or address";
    }
    if (turns.active > 0 && !std::all_of(turns.units.begin(), turns.units.end(), is_unit_name)) {
        return "systemd has no such unit: names have letters, digits and :-_.@\\";
    }
    if (turns.active > 1 && !turns.vips.empty()) {
        return "several machines can't have one address: vip needs active = 1";
    }
    if ((!turns.standby_checks.empty() && !turns.is_hot && !turns.is_address_only) ||
        (turns.is_stateless && !turns.is_hot)) {
        return "standby_check and stateless need standby = \"hot\"";
    }
    if (turns.failover_after && (turns.active == 0 || file.checks.empty())) {
        return "failover_after needs active and a check";
    }
    return turns.failback && !turns.preference ? "failback needs a number in prefer" : "";
}

void refuse_shared_units(
    ServiceFolder& folder,
    const std::function<std::vector<std::string>(const ServiceFile&)>& units_of) {
    std::map<std::string, std::string> owners;    // file by unit
    std::map<std::string, std::string> mistakes;  // by file
    for (const ServiceFile& file : folder.files) {
        for (const std::string& unit :
             file.turns.active > 0 ? units_of(file) : std::vector<std::string>()) {
            const std::string& owner = owners.try_emplace(unit, file.name).first->second;
            if (owner != file.name) {
                const std::string text = fmt::format(
                    "{} and {} both have {}, so neither applies. For several addresses, give vip a "
                    "list, or write services without a unit",
                    owner, file.name, unit);
                mistakes.try_emplace(owner, text);
                mistakes.try_emplace(file.name, text);
            }
        }
    }
    std::erase_if(folder.files,
                  [&mistakes](const auto& file) { return mistakes.contains(file.name); });
    for (const auto& [name, text] : mistakes) {
        folder.wrong.emplace_back(name, Error{ErrorCode::BadInput, text});
    }
}

}  // namespace memberd::services
