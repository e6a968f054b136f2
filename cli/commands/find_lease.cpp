#include "cli/commands/find_lease.hpp"

#include "cli/commands/store_admin/run_store.hpp"
#include "cli/terminal/session.hpp"
#include "membership/addons/leases/rules/lease_name.hpp"

namespace memberd::ctl {

std::string find_lease(Session& session, const failover::StoreAddress& address) {
    const RunOptions& options = session.options().run;
    const std::string service = failover::service_before_port(options.offer.service);
    const bool is_lock = service.empty() ||
                         !open_store(session, address, options.lease_name)->run({}).entries.empty();
    return is_lock ? options.lease_name : service;
}

}  // namespace memberd::ctl
