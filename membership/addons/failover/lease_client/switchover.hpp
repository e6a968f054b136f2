// Finds where a service under a lease runs, and moves it to another member. The store carries the
// request: leases/rules/lease_record.hpp has the keys.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "detector/base/result.hpp"
#include "detector/base/time.hpp"
#include "membership/addons/failover/store/store_client.hpp"
#include "membership/addons/leases/rules/lease_timing.hpp"
#include "membership/addons/leases/rules/store.hpp"
#include "membership/local_api/json_fields.hpp"

namespace memberd::failover {

// The leases that this machine's agent extends as a witness, also while the store is unreachable.
// Members have their names in the store.
struct WitnessedLeases {
    std::map<std::string, std::string> holders;  // by lease, such as "slot/000"
    std::set<std::string> alive;                 // members
};

// Fails if the agent is silent. An absent agent extends no leases.
using FindWitnessedLeases = std::function<Result<WitnessedLeases>()>;

// The holders in the format of Holders::list(), for use while the lease store is unreachable.
Document to_document(const WitnessedLeases& witnessed);

// Finds the holders of a service's leases. A dead holder's record stays in the store until a
// candidate replaces it. So a holder counts only if it renews its lease, or if witnesses extend it.
class Holders {
  public:
    explicit Holders(
        FindWitnessedLeases find_witnessed = [] { return WitnessedLeases(); },
        const StoreProperties& properties = {})
        : find_witnessed_(std::move(find_witnessed)),
          silence_(properties.allows_frequent_writes() ? kTakeoverDelay : Duration::zero()) {}

    // The caller passes fresh entries several times a second until is_sure(): usually for 0.5 s.
    // Fails if only the agent could tell whether a holder runs, and it is silent.
    Status poll(Instant now, const Entries& entries);

    [[nodiscard]] bool is_sure() const { return is_sure_; }

    // [{"member", "token", "slot"}]
    [[nodiscard]] const Document& list() const { return list_; }

    // When the TTL of the latest write that poll() has seen of this lease is over.
    [[nodiscard]] Instant silent_at(const std::string& key) const {
        return seen_.at(key).first_at + kTakeoverDelay;
    }

  private:
    struct Seen {
        std::uint64_t revision = 0;
        Instant first_at;
        bool was_renewed = false;
    };

    FindWitnessedLeases find_witnessed_;
    Duration silence_;  // After so long without a renewal, only witnesses can confirm a holder.
    std::map<std::string, Seen> seen_;  // by key
    bool is_sure_ = false;
    Document list_ = Document::array();
};

struct LeaseMove {
    std::string from;  // members
    std::string to;
    std::string lease;       // such as "slot/000"
    bool is_forced = false;  // even if the target is unfit, or lacks the last holder's data
};

// Why the target of the move can't be promoted without --force, as a sentence without a full stop.
// Empty if no reason is known.
std::string unfit_text(const std::string& service, const Entries& entries, const LeaseMove& move);

// Asks the store, and tries again for as long as `timeout`.
Result<Entries> ask_store(StoreClient& store, const Transaction& transaction, Duration timeout);

// Polls the store until `holders` is sure.
Result<Entries> find_holders(StoreClient& store, Holders& holders, Duration timeout);

// Asks the target whether it is a candidate. If it confirms within `limit`, the move begins and
// this returns true. Otherwise the request is withdrawn.
Result<bool> begin_move(StoreClient& store,
                        const LeaseMove& move,
                        Duration limit,
                        Duration timeout);

// Releases a lease that find_lost_lease() has found, on behalf of its lost holder.
Result<Entries> free_lost_lease(StoreClient& store,
                                const Entries& entries,
                                const LeaseMove& move,
                                Duration timeout);

// Explains a stuck lease, and what the operator can do. Empty if no lease is stuck.
std::string stuck_text(const std::string& service, const Entries& entries);

// Returns true once a candidate has acquired the lease, even if it has lost the lease again; false
// after `limit`. The lease store holds one move request, so a later move fails this one (Conflict).
Result<bool> finish_move(StoreClient& store,
                         const LeaseMove& move,
                         Duration limit,
                         Duration timeout);

// For a service with hot standbys that is switched off: after `memberctl start`, only `member` may
// acquire the lease, and is promoted by force. So the others replace their data with its data.
// After a restore, any name will do: a standby may be newer than the backup.
Status choose_next_holder(StoreClient& store,
                          const Entries& entries,
                          const std::string& member,
                          Duration timeout);

// True if the service is switched off, and choose_next_holder() must come before its start: its hot
// standbys keep state, and only a restored record says which of them have the newest.
bool needs_next_holder(const Entries& entries);

}  // namespace memberd::failover
