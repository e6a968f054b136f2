// The agent's state, as its loop publishes it to the threads that serve HTTP and DNS.
//
// The loop makes a new Snapshot from time to time, and never changes it afterwards. Other threads
// read the latest one for as long as they like, so neither they nor the loop ever wait.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <variant>
#include <vector>

#include "detector/base/time.hpp"
#include "gossip/engine.hpp"
#include "membership/addons/status/declarations.hpp"
#include "membership/local_protocol.hpp"
#include "membership/member/bootstrap/initial_sync_state.hpp"
#include "membership/member/core/event_recorder.hpp"
#include "membership/member/core/ring_cache.hpp"
#include "membership/member/core/service_uses.hpp"
#include "membership/member/core/shared_view.hpp"
#include "membership/ring/ring.hpp"

namespace memberd {

// By member: the instances that a member offered when it died or left.
using LostServices = SharedMap<std::vector<ServiceInstance>>;

// Services without a ready instance, and since when.
using MissingServices = std::map<std::string, Instant, std::less<>>;

using ServiceStarts = std::map<std::string, std::uint64_t, std::less<>>;

// By name: what this agent has measured about the few members that it pings.
using Observations = std::map<std::string, Observation, std::less<>>;

Observations observations_of(const Engine& engine, Instant now);

// Adds the instances that were lost between two consecutive views. Forgets members that are back or
// no longer listed.
void note_lost_services(const SharedView& before, const SharedView& after, LostServices& lost);

// By service without a ready instance: the dead members that had its last instances.
using CrashedServices = std::map<std::string, SharedMap<std::monostate>, std::less<>>;

// Members that use an encryption key which other members don't accept.
struct KeyMismatch {
    std::vector<std::string> users;
    std::vector<std::string> refusers;

    bool operator==(const KeyMismatch&) const = default;
};

// The expected state of the cluster, from StatusKeeper. A view that differs from it has a fault.
struct Expectations {
    // Of all members, also absent ones. Shared by all Expectations until one changes.
    std::shared_ptr<const Declarations> declared = std::make_shared<const Declarations>();
    CrashedServices crashes = {};
    // The last time at which the lease store lacked a quorum.
    std::optional<Instant> quorum_lost_at = {};
    std::vector<KeyMismatch> key_mismatches = {};
    // The absent ephemeral members that stay, because each is the last one of a service.
    std::set<std::string> last_of_service = {};
    std::set<std::string> cordoned = {};  // also members that the member list has dropped
};

// The status's inputs other than the view. Shared with the threads that answer requests.
struct ServiceLosses {
    std::shared_ptr<const LostServices> lost = std::make_shared<const LostServices>();
    std::shared_ptr<const MissingServices> unserved = std::make_shared<const MissingServices>();
    std::shared_ptr<const Expectations> expected = std::make_shared<const Expectations>();
};

// The loop makes a snapshot every second. If the latest is older than this, the loop hangs.
inline constexpr Duration kSnapshotAgeMax = std::chrono::seconds(5);

struct Snapshot {
    Instant taken;
    // These four are shared by all snapshots between two changes.
    std::shared_ptr<const SharedView> view;
    std::shared_ptr<const LostServices> lost_services;
    std::shared_ptr<const Expectations> expected = std::make_shared<const Expectations>();
    std::shared_ptr<const MissingServices> unserved_services =
        std::make_shared<const MissingServices>();
    // How often instances of each service have started since this agent joined.
    std::shared_ptr<const ServiceStarts> service_starts = std::make_shared<const ServiceStarts>();
    Ring ring;
    bool is_ring_old = false;  // The members of `view` have changed since; see members_ring().
    double agreement = 1.0;
    Document info;  // the answer of the op `info`
    Observations observations;
    // The latest events that led to `view`, oldest first.
    std::vector<EventBatch> events = {};
    // Servers note here which services their clients ask for.
    std::shared_ptr<ServiceUses> service_uses = std::make_shared<ServiceUses>();
    // The same cache as for requests on the local socket.
    std::shared_ptr<RingCache> rings = std::make_shared<RingCache>();
    InitialSyncState initial_sync = InitialSyncState::Done;
    // See AgentCore::streamed_at.
    std::shared_ptr<std::atomic<Instant>> streamed_at = std::make_shared<std::atomic<Instant>>();
    bool is_list_partial = false;  // see ListProgress
    bool is_of_program = false;    // join() has started this agent.

    // True while this agent hasn't found its cluster, or only a part of it. What `view` lacks may
    // then exist all the same, however long ago the agent has started.
    [[nodiscard]] bool lacks_cluster() const {
        return is_list_partial || view->silence().seeks_cluster;
    }
};

// Holds the latest snapshot. Any thread may call its functions.
class SnapshotBoard {
  public:
    // Never blocks. Returns false if another thread is just taking the current snapshot; the caller
    // then retries in the next iteration.
    bool post(std::shared_ptr<const Snapshot> snapshot);

    // Nullptr before the first snapshot.
    [[nodiscard]] std::shared_ptr<const Snapshot> latest() const;

    // True from the first snapshot until the agent knows its cluster, or has waited long enough.
    [[nodiscard]] bool is_sync_pending() const;

  private:
    mutable std::mutex mutex_;
    std::shared_ptr<const Snapshot> latest_;  // shared with the threads that still read it
};

// The member with this agent's latest measurements.
Document measured_document(MemberInfo member, const Observations& observations);

}  // namespace memberd
