#include "cli/commands/stop.hpp"

#include <map>
#include <string>
#include <thread>
#include <vector>

#include <fmt/format.h>

#include "cli/commands/switch_service.hpp"
#include "cli/terminal/session.hpp"
#include "cli/terminal/text.hpp"
#include "cli/terminal/user_name.hpp"
#include "membership/addons/leases/rules/lease_record.hpp"
#include "membership/addons/leases/rules/standbys.hpp"
#include "membership/addons/services/systemd/lease_wait.hpp"
#include "membership/config/words.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd::ctl {
namespace {

// `memberctl stop` succeeds once no holder or hot standby has been seen for this long. By then, a
// candidate whose version ignores `stop` would have taken the free lease, and a running hot standby
// would have renewed its report in the store.
constexpr Duration kStaysStopped = std::chrono::seconds(3);
constexpr Duration kStopsWithin = std::chrono::seconds(60);

// The hot standbys whose programs run: they have written a report since the first call, and the
// latest isn't `ended`. One write is enough, because a store with rare writes gets only changes.
std::vector<std::string> reporting_standbys(const failover::Entries& entries,
                                            std::map<std::string, std::uint64_t>& first_revisions) {
    const std::string prefix = failover::keys::kStandbyPrefix;
    std::vector<std::string> names;
    for (const auto& [key, entry] : entries) {
        const std::uint64_t first = first_revisions.try_emplace(key, entry.revision).first->second;
        if (first != entry.revision && key.starts_with(prefix) &&
            failover::fitness_in(entries, key.substr(prefix.size())) != failover::Fitness::Ended) {
            names.push_back(failover::name_from_store(key.substr(prefix.size())));
        }
    }
    return names;
}

int await_stop(Switch& service) {
    const OwnedFd mark = units::mark_lease_wait(service.name);
    const Instant begin = os_now();
    std::map<std::string, std::uint64_t> revisions;
    for (Instant ran_at = begin; os_now() < ran_at + kStaysStopped;
         std::this_thread::sleep_for(service.poll_interval)) {
        const auto entries = service.read();
        if (!entries) {
            return service.session.fail(entries.error());
        }
        if (const std::string stuck = failover::stuck_text(service.name, *entries);
            !stuck.empty()) {
            return service.session.refuse(stuck);
        }
        const std::vector<std::string> standbys = reporting_standbys(*entries, revisions);
        const std::vector<std::string> running =
            service.holders.list().empty() ? standbys : service.holder_names();
        if (!running.empty() && os_now() >= begin + kStopsWithin) {
            return service.session.refuse(
                fmt::format("{} is switched off, but still runs on {}. It may be slow to stop",
                            service.name, enumeration(running)));
        }
        ran_at = running.empty() ? ran_at : os_now();
    }
    return service.session.print(
        {{"service", service.name}, {"switched_off", true}},
        fmt::format("{0} is switched off. `memberctl start {0}` switches it on.\n",
                    printable(service.name)));
}

}  // namespace

int run_stop(Session& session) {
    failover::Transaction change;
    change.writes[failover::keys::kOff] = "by " + user_name();
    return change_switch(session, change, await_stop);
}

}  // namespace memberd::ctl
