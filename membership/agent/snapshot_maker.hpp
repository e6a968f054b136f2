// Makes the snapshots for the agent's servers, as often as they need them.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "detector/base/time.hpp"
#include "membership/addons/status/snapshot.hpp"
#include "membership/addons/status/status_keeper.hpp"
#include "membership/agent/servers.hpp"
#include "membership/document.hpp"
#include "membership/member/core/core.hpp"
#include "membership/os/resolver.hpp"

namespace memberd {

class SnapshotMaker {
  public:
    // `core` and `status` must outlive this object.
    SnapshotMaker(AgentCore& core,
                  StatusKeeper& status,
                  std::unique_ptr<Servers> servers,
                  std::shared_ptr<CheckHelper> files);

    void start();
    // Call this once a second.
    void tick();

    // The host names of servers that the caller must resolve now. Returns each name once.
    std::vector<HostPort> names_due() { return std::exchange(names_due_, {}); }

    // Returns false if the name is not that of a server.
    bool on_resolved(const Resolver::Answer& answer);
    // Which servers don't run, and why: a sentence for each.
    [[nodiscard]] Document missing_servers() const;

    // False if no server reads the snapshots.
    [[nodiscard]] bool has_servers() const {
        return core_.config.http || core_.config.dns || core_.config.consul;
    }

    [[nodiscard]] Instant next_deadline() const;
    void on_events(EventBatch events);

    // A change of the state makes a snapshot due at once, because requests wait for it.
    void set_initial_sync(InitialSyncState state) { initial_sync_ = state; }

    // Passes a new snapshot to the servers. `info` is the answer of the op `info`.
    void show(Document info);

    ServiceLosses losses();

  private:
    void start_servers();
    void note_missing(std::map<std::string, std::string> missing);
    void count_starts(const std::vector<Event>& events);

    AgentCore& core_;
    StatusKeeper& status_;
    std::unique_ptr<Servers> servers_;
    std::shared_ptr<CheckHelper> files_;  // for the servers
    Instant next_start_;                  // of servers that could not start
    std::vector<HostPort> names_due_;
    std::map<std::string, std::string> missing_;  // by flag: why this server doesn't run

    InitialSyncState initial_sync_ = InitialSyncState::Pending;
    InitialSyncState shown_sync_ = InitialSyncState::Pending;
    Instant shown_at_;                              // when the latest snapshot was made
    std::shared_ptr<const SharedView> shown_view_;  // shared with the snapshots
    std::vector<EventBatch> events_;                // the latest ones
    std::shared_ptr<const ServiceStarts> starts_ = std::make_shared<const ServiceStarts>();
};

}  // namespace memberd
