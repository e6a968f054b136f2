#include "membership/addons/services/registry/instance_table.hpp"

#include <algorithm>
#include <utility>

#include <nlohmann/json.hpp>

#include "gossip/wire/service.hpp"
#include "membership/addons/services/registry/hangs.hpp"
#include "membership/addons/services/registry/key_loss.hpp"
#include "membership/instance.hpp"
#include "membership/service_document.hpp"

namespace memberd {

RegisteredService* InstanceTable::find(std::string_view service, std::uint32_t number) {
    const auto found = std::ranges::find_if(all, [&](const RegisteredService& registered) {
        return registered.offered.service == service && registered.offered.number == number;
    });
    return found == all.end() ? nullptr : &*found;
}

std::uint32_t InstanceTable::choose_number(const RegisteredService& wanted, std::uint32_t number) {
    // An instance that a process has registered for another process, its server, belongs to the
    // registering connection. Once that has closed, any such registration may adopt the instance.
    const auto is_own = [&wanted](const RegisteredService& known) {
        if (!known.is_for_other || !wanted.is_for_other) {
            return known.is_for_other == wanted.is_for_other && known.owner == wanted.owner &&
                   known.connection == wanted.connection;
        }
        return known.connection < 0 || known.connection == wanted.connection;
    };
    const RegisteredService* const asked =
        number == 0 ? nullptr : find(wanted.offered.service, number);
    if (number != 0 && (asked == nullptr || asked->has_ended() || is_own(*asked))) {
        return number;
    }
    for (const RegisteredService& known : all) {
        if (known.is_replaced_by(wanted) ||
            (wanted.is_for_other && known.offered.service == wanted.offered.service &&
             known.offered.port == wanted.offered.port && !known.has_ended() && is_own(known))) {
            return known.offered.number;
        }
    }
    number = 1;
    const auto is_taken = [&](const RegisteredService& known) {
        return known.offered.service == wanted.offered.service && known.offered.number == number &&
               !known.has_ended();
    };
    while (std::ranges::any_of(all, is_taken)) {
        ++number;
    }
    return number;
}

bool InstanceTable::has_room_for(const ServiceInstance& instance) const {
    std::vector<ServiceInstance> offered{instance};
    for (const RegisteredService& registered : all) {
        if (!registered.offered.is_same_place(instance)) {
            // An instance's status texts don't count toward the size limit of a member's services,
            // because the member drops them when there is no room.
            ServiceInstance& other = offered.emplace_back(announced(registered));
            other.reason.clear();
            other.problem.clear();
        }
    }
    return have_room(offered);
}

ServiceInstance InstanceTable::announced(const RegisteredService& registered) const {
    ServiceInstance instance = registered.shown(machine_.address, machine_.maintenance);
    if (machine_.is_keyless) {
        instance.requests_milli = instance.weight_milli;
        instance.weight_milli = 0;
    } else if (const std::uint32_t weight = corrected_weight(
                   machine_.corrections, instance_name(member_, instance), instance.weight_milli);
               weight != instance.weight_milli) {
        instance.requests_milli = std::exchange(instance.weight_milli, weight);
    }
    return instance;
}

Document InstanceTable::wanted_checks() const {
    Document list = Document::array();
    for (const RegisteredService& registered : all) {
        if (registered.status.check.wanted.empty() || registered.has_ended()) {
            continue;
        }
        if (const ServiceInstance shown = registered.shown(machine_.address); shown.port != 0) {
            list.push_back({{"service", shown.service},
                            {"number", shown.number},
                            {"address", service_address(to_string(machine_.address), shown)},
                            {"check", registered.status.check.wanted}});
        }
    }
    return list;
}

void InstanceTable::add_check_reports(std::vector<Document>& reports) const {
    for (const RegisteredService& registered : all) {
        const RequestedCheck& check = registered.status.check;
        if (!check.wanted.empty() && !registered.has_ended()) {
            const Document result{{"name", check.wanted},
                                  {"result", !check.problem           ? "none"
                                             : check.problem->empty() ? "passed"
                                                                      : "failed"},
                                  {"reason", check.reason(check.outcome())},
                                  {"private_reason", check.reason(check.problem.value_or(""))}};
            reports.push_back({{"source", instance_name(member_, registered.offered)},
                               {"service", registered.offered.service},
                               {"waits_for", ""},
                               {"checks", Document::array({result})}});
        }
    }
}

std::vector<const RegisteredService*> InstanceTable::judge_failures(Instant now,
                                                                    const SharedView& view) {
    std::vector<const RegisteredService*> changed;
    for (RegisteredService& registered : all) {
        if (registered.has_ended()) {
            continue;
        }
        InstanceStatus& status = registered.status;
        const bool was_starting = status.is_starting();
        status.has_serving_sibling = (was_starting || status.has_no_port) &&
                                     has_serving_sibling(view, member_, registered.offered);
        const bool have_keys_moved = judge_keys(now, view, member_, registered);
        if (judge_hang(now, view, member_, registered) || have_keys_moved ||
            status.is_starting() != was_starting) {
            changed.push_back(&registered);
        }
    }
    return changed;
}

Instant InstanceTable::next_judgement() const {
    Instant next = kNever;
    for (const RegisteredService& registered : all) {
        const InstanceStatus& status = registered.status;
        if (!registered.has_ended()) {
            const bool is_news = status.hang_reason().empty() != (status.hang.since == kNever);
            next = std::min(next, is_news ? Instant() : status.hang.notice_ends);
        }
    }
    return next;
}

Document InstanceTable::reply_to(const RegisteredService& registered) const {
    Document reply{{"ok", true}};
    if (const std::string problem =
            address_problem(registered.status, registered.offered.port, machine_.address);
        !problem.empty()) {
        reply["problem"] = problem;
    }
    return reply;
}

std::vector<std::pair<const RegisteredService*, std::string>> InstanceTable::unhealthy() const {
    std::vector<std::pair<const RegisteredService*, std::string>> found;
    for (const RegisteredService& registered : all) {
        if (const ServiceInstance seen = announced(registered);
            seen.state == ServiceState::Unhealthy) {
            found.emplace_back(&registered, seen.reason);
        }
    }
    return found;
}

}  // namespace memberd
