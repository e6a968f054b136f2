// `memberctl store assign NAME`: the name of a lock or service belongs to this cluster from now on.
#include <string>

#include <fmt/format.h>

#include "cli/commands/store_admin/commands.hpp"
#include "cli/commands/store_admin/run_store.hpp"
#include "cli/terminal/session.hpp"
#include "cli/terminal/text.hpp"
#include "membership/addons/failover/lease_client/switchover.hpp"
#include "membership/addons/leases/rules/lease_record.hpp"

namespace memberd::store {

int run_store_assign(ctl::Session& session) {
    const auto info = session.ask("info", Document::value_t::object);
    if (!info) {
        return session.fail(info.error());
    }
    const auto address = ctl::find_store(session).address;
    if (!address) {
        return session.fail(address.error());
    }
    const std::string& name = session.options().run.offer.service;
    const auto store = ctl::open_store(session, *address, session.options().run.lease_name);
    auto entries = failover::ask_store(*store, {}, session.options().timeout);
    if (entries && entries->empty()) {
        return session.refuse(fmt::format("the lease store knows no lock or service {}", name));
    }
    const std::string cluster = text_at(*info, "cluster");
    failover::Transaction change;
    change.writes[failover::keys::kCluster] = cluster;
    entries = entries ? failover::ask_store(*store, change, session.options().timeout) : entries;
    if (!entries) {
        return session.fail(entries.error());
    }
    return session.print(
        {{"name", name}, {"cluster", cluster}},
        ctl::printable(fmt::format("{} belongs to the cluster {}.", name, cluster)) + '\n');
}

}  // namespace memberd::store
