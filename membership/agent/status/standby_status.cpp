#include "membership/agent/status/standby_status.hpp"

#include <fmt/format.h>

#include "membership/config/words.hpp"

namespace memberd {
namespace {

Fault unfit_fault(FaultLevel level,
                  const std::string& text,
                  const std::string& service,
                  const std::vector<std::string>& members) {
    return {level,
            fmt::format("{}: its standby check fails on {}.", text, few_of(members, kNamesInFault)),
            fmt::format("on {}: memberctl checks {}", members.front(), shell_word(service)),
            service, members};
}

}  // namespace

void add_standbys(const std::string& member, const StatusTags& facts, ServiceStatuses& statuses) {
    const auto status_of = [&statuses](const std::string& service) -> ServiceStatus& {
        statuses[service].is_in_turns = true;
        return statuses[service];
    };
    for (const std::string& service : facts.unfit) {
        status_of(service).unfit.push_back(member);
    }
    for (const std::string& service : facts.stale) {
        status_of(service).stale.push_back(member);
    }
    for (const std::string& service : facts.off) {
        status_of(service).is_switched_off = true;
    }
}

std::optional<Fault> find_standby_outage(const std::string& service, const ServiceStatus& status) {
    if (!status.waits.empty() || !status.starts.empty() || !status.unhealthy.empty()) {
        return std::nullopt;
    }
    if (!status.stale.empty()) {
        return Fault{
            FaultLevel::Unserved,
            fmt::format(
                "No member serves {}: the data on {} may be old. Start the machine that ran "
                "it last, or accept the loss of its newer data.",
                service, few_of(status.stale, kNamesInFault)),
            fmt::format("memberctl move {} --to {} --force", shell_word(service),
                        shell_word(status.stale.front())),
            service,
            status.stale,
            status.unserved_since};
    }
    if (!status.unfit.empty()) {
        return unfit_fault(FaultLevel::Unserved, "No member serves " + service, service,
                           status.unfit);
    }
    return std::nullopt;
}

void find_unfit_standbys(const std::string& service,
                         const ServiceStatus& status,
                         std::vector<Fault>& faults) {
    if (!status.unfit.empty()) {
        faults.push_back(unfit_fault(FaultLevel::Look, service + " has an unfit standby", service,
                                     status.unfit));
    }
}

}  // namespace memberd
