#include "membership/servers/consul/consul_overdue.hpp"

#include <algorithm>
#include <utility>

#include <nlohmann/json.hpp>

#include "membership/config/duration.hpp"
#include "membership/local_protocol.hpp"
#include "membership/servers/consul/consul_checks.hpp"

namespace memberd::consul {

namespace {

constexpr Duration kOverdueMin = std::chrono::minutes(1);  // Consul's minimum

}  // namespace

std::vector<std::string> Overdue::find(Instant now,
                                       const RegisteredByFile& registrations,
                                       const Document& reports) {
    std::vector<std::string> found;
    std::map<std::string, Instant> critical;
    for (const auto& [file, registration] : registrations) {
        const Document results = results_of(reports, file);
        const Document& checks = registration["Checks"];
        bool is_overdue = false;
        for (std::size_t i = 0; i < checks.size() && i < results.size(); ++i) {
            const auto limit =
                parse_clamped_duration(text_at(checks[i], "DeregisterCriticalServiceAfter"));
            if (!limit || *limit == Duration::zero() || text_at(results[i], "result") != "failed") {
                continue;
            }
            const auto id = checks[i]["CheckID"].get<std::string>();
            const auto known = critical_since_.find(id);
            const Instant since = known == critical_since_.end() ? now : known->second;
            critical[id] = since;
            is_overdue = is_overdue || now - since >= std::max(*limit, kOverdueMin);
        }
        if (is_overdue && !registration.contains("IsOfNode") && !registration.contains("Node")) {
            found.push_back(file);
        }
    }
    critical_since_ = std::move(critical);
    return found;
}

}  // namespace memberd::consul
