#include "membership/addons/status/service_causes.hpp"

#include <algorithm>
#include <map>
#include <utility>

#include <fmt/format.h>

#include "membership/config/words.hpp"

namespace memberd {

std::string cause_text(std::string_view reason,
                       std::uint64_t count,
                       const std::vector<std::string>& members) {
    const std::string where = " on " + few_of(members, kNamesInFault);
    const std::string times = count > 1 ? fmt::format(", {} times", count) : "";
    if (reason_code(ReasonField::Grammar, reason) == ReasonCode::Other) {
        return fmt::format("{}{},{}", reason.empty() ? "it has ended" : reason, times, where);
    }
    const std::size_t colon = std::min(reason.find(": "), reason.size());
    return fmt::format("{}{}{}{}", reason.substr(0, colon), where, times, reason.substr(colon));
}

std::vector<std::string> causes_of_unhealthy(const std::vector<ServiceStatus::Trouble>& troubles) {
    std::map<std::string, std::vector<std::string>> members;
    for (const auto& trouble : troubles) {
        auto& names = members[trouble.reason.empty() ? "it is unhealthy" : trouble.reason];
        if (names.empty() || names.back() != trouble.member) {  // Members come sorted.
            names.push_back(trouble.member);
        }
    }
    std::vector<std::pair<std::string, std::vector<std::string>>> ranked(members.begin(),
                                                                         members.end());
    std::ranges::stable_sort(
        ranked, [](const auto& a, const auto& b) { return a.second.size() > b.second.size(); });
    std::vector<std::string> causes;
    for (const auto& [reason, names] : ranked) {
        causes.push_back(cause_text(reason, 1, names));
    }
    return causes;
}

void add_mounted_disks(const std::string& service,
                       const ServiceStatus& status,
                       std::vector<Fault>& faults) {
    for (const auto& [member, reason] : status.unhealthy) {
        if (reason_code(ReasonField::Disk, reason) == ReasonCode::StillMounted) {
            faults.push_back({FaultLevel::Warning,
                              fmt::format("{} doesn't run on {}: {}.", service, member,
                                          without_wording(ReasonCode::DoesNotRun, reason)),
                              "memberctl services " + shell_word(service),
                              service,
                              {member}});
        }
    }
}

}  // namespace memberd
