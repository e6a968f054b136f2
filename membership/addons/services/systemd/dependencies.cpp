#include "membership/addons/services/systemd/dependencies.hpp"

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstddef>
#include <set>

#include "membership/addons/services/systemd/systemd_bus.hpp"

namespace memberd::units {
namespace {

constexpr std::size_t kDependenciesMax = 256;
// D-Bus refuses a connection's 129th pending call, and other queries share the connection.
constexpr int kDependenciesPendingMax = 16;
constexpr Duration kRefreshDependency = std::chrono::seconds(10);
constexpr Duration kRetryDependency = std::chrono::seconds(1);

// False for the units that nearly every unit pulls in, and that bring no disk of a service along.
bool may_bring_disk(const std::string& unit) {
    return !is_boot_target(unit) && !is_supervisor(unit) && !unit.starts_with("memberd-standby@") &&
           !unit.ends_with(".slice") && !unit.ends_with(".device") && unit != "-.mount";
}

// A unit that the boot has skipped, like a `nofail` disk that was absent, may start with a term.
// The exception is systemd's own image file for containers: few machines have it, and every user of
// systemd-machined pulls it in. Another path outside /dev may lead to a shared disk.
bool runs_by_itself(const Unit& unit) {
    const bool is_image_of_machines =
        unit.id == "var-lib-machines.mount" && unit.what == "/var/lib/machines.raw";
    return unit.is_ad_hoc || unit.is_guarded ||
           (unit.starts_at_boot && (!unit.has_ended() || is_image_of_machines));
}

}  // namespace

bool is_independent(const UnitState& unit_state, const Unit& unit) {
    const auto automount = unit_state.dependencies.find(unit.automount);
    return unit.load != "loaded" || runs_by_itself(unit) ||
           (automount != unit_state.dependencies.end() && runs_by_itself(automount->second));
}

std::vector<std::string> list_dependencies(const UnitState& unit_state) {
    const std::vector<const Unit*> pulling = unit_state.all_own();
    std::set<std::string> seen{""};
    for (const Unit* const unit : pulling) {
        seen.insert(unit->id);
    }
    std::vector<std::string> result;
    const auto add = [&](const std::string& name) {
        if (result.size() < kDependenciesMax && may_bring_disk(name) && seen.insert(name).second) {
            result.push_back(name);
        }
    };
    for (const Unit* const unit : pulling) {
        std::ranges::for_each(unit->pulls, add);
    }
    // NOLINTNEXTLINE(modernize-loop-convert): add() lengthens the list.
    for (std::size_t i = 0; i < result.size(); ++i) {
        const auto known = unit_state.dependencies.find(result[i]);
        if (known != unit_state.dependencies.end()) {
            add(known->second.automount);
            if (!is_independent(unit_state, known->second)) {
                std::ranges::for_each(known->second.pulls, add);
            }
        }
    }
    return result;
}

bool are_dependencies_known(const UnitState& unit_state) {
    const auto is_known = [&](const std::string& name) { return unit_state.units.contains(name); };
    const auto are_parts_known = [&](const Unit* unit) {
        return std::ranges::all_of(unit->own_parts, is_known);
    };
    return std::ranges::all_of(unit_state.named, is_known) &&
           std::ranges::all_of(unit_state.all_own(), are_parts_known) &&
           std::ranges::all_of(list_dependencies(unit_state), [&](const std::string& name) {
               return unit_state.dependencies.contains(name);
           });
}

DependencyQuery::~DependencyQuery() {
    for (const auto& [unit, call] : calls_) {
        sd_bus_slot_unref(call.slot);
    }
}

void DependencyQuery::work(Instant now) {
    const std::vector<std::string> names = list_dependencies(unit_state_);
    const auto is_obsolete = [&names](const auto& one) {
        return !std::ranges::contains(names, one.first);
    };
    std::erase_if(unit_state_.dependencies, is_obsolete);
    std::erase_if(calls_,
                  [&](const auto& one) { return one.second.slot == nullptr && is_obsolete(one); });
    auto pending =
        std::ranges::count_if(calls_, [](const auto& one) { return one.second.slot != nullptr; });
    for (const std::string& name : names) {
        Call& call = calls_.try_emplace(name, Call{&unit_state_, name}).first->second;
        const Duration pause =
            unit_state_.dependencies.contains(name) ? kRefreshDependency : kRetryDependency;
        const bool is_due = call.asked_at == kNever || now >= call.asked_at + pause;
        if (call.slot == nullptr && is_due && pending++ < kDependenciesPendingMax) {
            ask(now, call);
        }
    }
}

void DependencyQuery::on_reply(sd_bus_message* reply, Call& call) {
    call.slot = sd_bus_slot_unref(call.slot);
    if (sd_bus_message_get_errno(reply) == EINVAL) {  // No unit can have this name.
        call.unit_state->dependencies[call.unit] = Unit();
    } else if (sd_bus_message_is_method_error(reply, nullptr) <= 0) {
        call.unit_state->dependencies[call.unit] = read_unit(reply);
    }
}

void DependencyQuery::ask(Instant now, Call& call) {
    const auto handler = [](sd_bus_message* reply, void* self, sd_bus_error* /*error*/) {
        on_reply(reply, *static_cast<Call*>(self));
        return 0;
    };
    call.asked_at = now;
    sd_bus_call_method_async(bus_, &call.slot, kSystemd, path_of_unit(call.unit).c_str(),
                             kProperties, "GetAll", handler, &call, "s", "");
}

}  // namespace memberd::units
