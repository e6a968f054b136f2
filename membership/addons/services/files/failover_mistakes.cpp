#include "membership/addons/services/files/failover_mistakes.hpp"

#include <algorithm>
#include <cctype>
#include <initializer_list>
#include <map>
#include <string_view>
#include <utility>

#include <fmt/format.h>

namespace memberd::services {
namespace {

// Unit names end up in file names and in commands that root runs, so only safe characters pass.
bool is_unit_name(const std::string& name) {
    return std::ranges::all_of(name, [](unsigned char c) {
        return std::isalnum(c) != 0 || std::string_view(":-_.@\\").contains(static_cast<char>(c));
    });
}

// Replaces each <setting> and <setting=value>.
std::string spelled(std::string_view message, Spelling spelling) {
    std::string result;
    for (std::size_t open = message.find('<'); open != std::string_view::npos;
         open = message.find('<')) {
        const std::size_t close = message.find('>', open);
        const std::string_view setting = message.substr(open + 1, close - open - 1);
        std::string name(setting.substr(0, setting.find('=')));
        const std::string_view value = setting.substr(std::min(name.size() + 1, setting.size()));
        result += message.substr(0, open);
        message.remove_prefix(close + 1);
        if (spelling == Spelling::CommandLine) {
            std::ranges::replace(name, '_', '-');
            result += fmt::format("--{}{}{}", name, value.empty() ? "" : " ", value);
        } else if (value.empty()) {
            result += name;
        } else {
            const bool is_number = std::isdigit(static_cast<unsigned char>(value.front())) != 0;
            result += fmt::format("{0} = {2}{1}{2}", name, value, is_number ? "" : "\"");
        }
    }
    return result += message;
}

}  // namespace

std::string mistake_in_policy(const FailoverPolicy& policy,
                              const std::vector<checks::Check>& checks,
                              Spelling spelling) {
    const bool has_choice = !policy.vips.empty() || policy.preference ||
                            !policy.prefer_command.empty() || !policy.fence.empty() ||
                            policy.is_hot || policy.takeover != Duration::zero();
    const bool has_driver = !policy.driver.empty();
    // Whether each rule is broken, and its message.
    const std::initializer_list<std::pair<bool, std::string_view>> rules{
        {has_driver && (policy.active != 1 || policy.vips.empty()),
         "<driver> needs <active=1> and <vip>"},
        {has_driver && (!policy.is_hot || policy.is_stateless || !policy.on_active.empty() ||
                        !policy.on_standby.empty()),
         "<driver> doesn't go with <on_active>, <on_standby>, <stateless> or <standby=cold>"},
        {policy.active == 0 && has_choice,
         "<vip>, <prefer>, <fence>, <takeover> and <standby> need <active=1>: so many machines run "
         "the program at once"},
        {!has_driver && (policy.on_active.empty() == policy.is_hot ||
                         policy.on_standby.empty() == policy.is_hot),
         "<on_active>, <on_standby> and <standby=hot> need each other"},
        {policy.active > 1 && !policy.vips.empty(),
         "several machines can't have one address: <vip> needs <active=1>"},
        {!policy.is_hot &&
             (policy.is_stateless || (!policy.standby_checks.empty() && !policy.is_address_only)),
         "<standby_check> and <stateless> need <standby=hot>"},
        {policy.needs_force && !policy.is_hot, "<needs_force> needs <standby=hot> or <driver>"},
        {policy.failover_after && !has_driver && (policy.active == 0 || checks.empty()),
         "<failover_after> needs <active> and <check>"},
        {policy.preference && !policy.prefer_command.empty(),
         "<prefer> and <prefer_command> say the same: give one of them"},
        {policy.failback && !policy.preference, "<failback> needs a number in <prefer>"},
        {policy.follows &&
             (!policy.is_address_only || checks.empty() || !policy.standby_checks.empty()),
         "<follow> needs <active=1>, <vip> and <check>, and no <unit> or <standby_check>"},
    };
    for (const auto& [is_broken, message] : rules) {
        if (is_broken) {
            return spelled(message, spelling);
        }
    }
    return "";
}

std::string mistake_in_failover(const ServiceFile& file) {
    const FailoverPolicy& policy = file.policy;
    if (policy.active == 0 && policy.units.size() > 1) {
        return "several units need active = 1: so many machines run them at once";
    }
    if (policy.is_address_only &&
        (policy.vips.empty() || policy.is_hot || !file.pid_file.empty() || file.address)) {
        return "active needs a unit, which systemd runs on this machine. Without one, only a vip "
               "can move, and there is no standby, driver, pid_file or address";
    }
    if (policy.active > 0 && !std::ranges::all_of(policy.units, is_unit_name)) {
        return "systemd has no such unit: names have letters, digits and :-_.@\\";
    }
    return mistake_in_policy(policy, file.checks, Spelling::File);
}

void refuse_shared_units(
    ServiceFolder& folder,
    const std::function<std::vector<std::string>(const ServiceFile&)>& units_of) {
    std::map<std::string, std::string> owners;    // file by unit
    std::map<std::string, std::string> mistakes;  // by file
    for (const ServiceFile& file : folder.files) {
        for (const std::string& unit :
             file.policy.active > 0 ? units_of(file) : std::vector<std::string>()) {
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
