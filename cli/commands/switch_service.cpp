#include "cli/commands/switch_service.hpp"

#include <algorithm>
#include <set>

#include <fmt/format.h>

#include "cli/commands/store_admin/run_store.hpp"
#include "cli/commands/witnessed_leases.hpp"
#include "membership/addons/leases/rules/lease_record.hpp"
#include "membership/addons/leases/rules/standbys.hpp"
#include "membership/config/words.hpp"

namespace memberd::ctl {
namespace {

// True if no other machine can have the service's data.
bool is_only_machine(Session& session, const failover::Entries& entries) {
    const auto members = session.members_quietly();
    const auto set = failover::in_sync_set(entries, failover::lease_key(0));
    return members && set && members->names().size() == 1 &&
           set->members == std::set{failover::name_in_store(members->names().front())};
}

}  // namespace

int change_switch(Session& session,
                  const failover::Transaction& change,
                  const std::function<int(Switch&)>& await) {
    const StoreChoice choice = find_store(session);
    const auto& address = choice.address;
    if (!address) {
        return session.fail(address.error());
    }
    const RunOptions& options = session.options().run;
    const auto store = open_store(session, *address, options.lease_name);
    auto entries = failover::ask_store(*store, {}, session.options().timeout);
    if (const Status own = entries ? choice.check_owner(*entries) : Status(); !own) {
        return session.fail(own.error());
    }
    if (entries && !entries->contains(failover::keys::kService)) {
        return session.refuse(
            fmt::format("the lease store knows no service {}: only one with `active` can be "
                        "switched off and on",
                        options.offer.service));
    }
    if (entries && std::ranges::contains(change.removed, failover::keys::kOff) &&
        failover::needs_next_holder(*entries) && !is_only_machine(session, *entries)) {
        return session.refuse(fmt::format(
            "the lease store was restored, so it doesn't know which machine has the newest data of "
            "{}. Choose that machine first: memberctl move {} --to MEMBER --force",
            options.offer.service, shell_word(options.offer.service)));
    }
    entries = entries ? failover::ask_store(*store, change, session.options().timeout) : entries;
    if (!entries) {
        return session.fail(entries.error());
    }
    const failover::StoreProperties properties = failover::properties_of(*address);
    Switch service{session, options.offer.service, *store,
                   failover::Holders(witnessed_leases_of(session, options.lease_name), properties),
                   std::min<Duration>(properties.poll_interval, std::chrono::seconds(1))};
    return await(service);
}

}  // namespace memberd::ctl
