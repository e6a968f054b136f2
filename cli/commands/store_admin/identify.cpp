// `memberctl store identify`: the agent runs this to learn the identity of its lease store.
#include <chrono>
#include <string>
#include <thread>

#include "cli/commands/store_admin/commands.hpp"
#include "cli/commands/store_admin/run_store.hpp"
#include "cli/terminal/session.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd::store {

int run_store_identify(ctl::Session& session) {
    const ctl::StoreChoice choice = ctl::find_store(session);
    if (!choice.address) {
        return session.fail(choice.address.error());
    }
    const auto store = failover::open_store(*choice.address, "check");
    failover::Transaction read;
    read.asks_for_identity = true;
    const Instant limit = os_now() + session.options().timeout;
    failover::StoreReply reply = store->run(read);
    while (!reply.is_answered && os_now() < limit) {  // The next request asks another endpoint.
        std::this_thread::sleep_for(std::chrono::milliseconds(100));
        reply = store->run(read);
    }
    if (!reply.is_answered) {
        return session.refuse("the lease store can't be reached (" + reply.problem + ")");
    }
    return session.print({{"address", choice.address_digest}, {"store", reply.identity}},
                         choice.address_digest + ' ' + reply.identity + '\n');
}

}  // namespace memberd::store
