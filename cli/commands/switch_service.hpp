// A failover service's on/off switch in the lease store, which `stop` and `start` change.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "cli/terminal/session.hpp"
#include "membership/addons/failover/lease_client/switchover.hpp"
#include "membership/addons/failover/store/store_client.hpp"

namespace memberd::ctl {

// One service in the lease store.
struct Switch {
    Session& session;
    const std::string& name;
    failover::StoreClient& store;
    failover::Holders holders;
    Duration poll_interval;

    Result<failover::Entries> read() {
        return failover::find_holders(store, holders, session.options().timeout);
    }

    [[nodiscard]] std::vector<std::string> holder_names() const {
        std::vector<std::string> names;
        for (const Document& holder : holders.list()) {
            names.push_back(text_at(holder, "member"));
        }
        return names;
    }
};

// Switches a service on or off in the lease store, then calls `await`. Refuses an unknown service,
// and the start of a restored one until the operator has chosen the machine that has its data.
int change_switch(Session& session,
                  const failover::Transaction& change,
                  const std::function<int(Switch&)>& await);

}  // namespace memberd::ctl
