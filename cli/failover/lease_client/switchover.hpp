// Moves what `memberctl run --active` runs to another member. The store carries the request:
// lease/lease_record.hpp has the keys.
#pragma once

#include <string>
#include <vector>

#include "cli/failover/lease_client/holders.hpp"
#include "cli/failover/store/store_client.hpp"
#include "detector/result.hpp"
#include "detector/time.hpp"
#include "membership/lease/store.hpp"

namespace memberd::ctl {

struct Move {
    std::string from;  // members
    std::string to;
    std::string lease;       // such as "slot/000"
    bool is_forced = false;  // even if that member is unfit, or lacks the last holder's data
};

// Why this hot standby refuses a move, as a sentence without a full stop. Empty: it is none, or
// isn't known to.
std::string unfit_text(const std::string& service,
                       const failover::Entries& entries,
                       const Move& move);

// Asks the store, and tries again for as long as `timeout`.
Result<failover::Entries> ask_store(failover::StoreClient& store,
                                    const failover::Transaction& transaction,
                                    Duration timeout);

// Returns when it is sure who holds the leases.
Result<failover::Entries> find_holders(failover::StoreClient& store,
                                       Holders& holders,
                                       Duration timeout);

// Asks the member whether it waits for its turn. If it does, it returns true, and the move begins.
// If there is no answer within `limit`, nothing has changed.
Result<bool> begin_move(failover::StoreClient& store,
                        const Move& move,
                        Duration limit,
                        Duration timeout);

// The lease of a holder that is lost for good, with all that could say so. `lost` are members. An
// error names who is missing there.
Result<Move> find_lost_lease(const failover::Entries& entries,
                             const std::vector<std::string>& lost);
// Lets others take it.
Result<failover::Entries> free_lost_lease(failover::StoreClient& store,
                                          const failover::Entries& entries,
                                          const Move& move,
                                          Duration timeout);

// Why nobody may take over from a machine that can't end the service, and what to do. Empty: that
// is so nowhere.
std::string stuck_text(const std::string& service, const failover::Entries& entries);

// Returns true when a candidate has taken the lease, and false if none has within `limit`. That is
// no proof that the member has it still. The store has room for one request, so a later move ends
// this one with an error (Conflict).
Result<bool> finish_move(failover::StoreClient& store,
                         const Move& move,
                         Duration limit,
                         Duration timeout);

}  // namespace memberd::ctl
