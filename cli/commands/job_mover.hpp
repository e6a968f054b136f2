// Moves the jobs of `memberctl run --active` away from a machine.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "cli/commands/store_admin/run_store.hpp"
#include "cli/commands/successor.hpp"
#include "detector/base/time.hpp"
#include "membership/addons/failover/lease_client/switchover.hpp"
#include "membership/addons/failover/store/store_client.hpp"
#include "membership/addons/leases/rules/lease_record.hpp"

namespace memberd::ctl {

class Arrival;
class Session;

class JobMover {
  public:
    struct Observer {
        std::function<void(const std::string& service)> on_move_accepted;
        std::function<bool()> has_maintenance_ended;
        // The caller goes on with find_unserved(). So work() returns when the maintenance ends, and
        // waits for no start beyond its limit. Otherwise it carries out every move.
        bool awaits_starts = false;
    };

    // `session` must outlive this object, and `store` must have an address. Sentences call the
    // machine `place`, such as "here".
    JobMover(Session& session,
             StoreChoice store,
             const std::string& member,
             std::string place,
             Observer observer);

    // Moves the machine's leases of `services` to members among `others`. Returns what still blocks
    // a move, without a full stop; the caller then retries. Empty: all leases have moved, except
    // those of the `followed` services.
    std::string work(const std::set<std::string>& services,
                     const std::set<std::string>& followed,
                     const std::vector<std::string>& others,
                     Instant limit);

    // Those of `services` that have a record of the machine in this state. Unlike work(), this
    // doesn't wait to see whether a holder still renews.
    Result<std::set<std::string>> find_recorded(const std::set<std::string>& services,
                                                failover::RecordState state);

    // Returns, like work(), which of these moved services needs a start on another machine.
    std::string find_unserved(const std::set<std::string>& services);

    // Returns, like work(), why this agent must stay: a holder on another machine needs it as a
    // witness. `extensions` are the lease extensions that this agent has given.
    std::string find_need(const Document& extensions);

    // The new holder of each moved service.
    [[nodiscard]] const std::map<std::string, std::string>& moved() const { return moved_; }

    // The services that stopped here but didn't start elsewhere, each with the reason.
    [[nodiscard]] const std::map<std::string, std::string>& missing() const { return missing_; }

    // The followed services whose lease the machine held during the latest work().
    [[nodiscard]] const std::set<std::string>& primaries() const { return primaries_; }

  private:
    struct Job {
        std::unique_ptr<failover::StoreClient> store;
        failover::Holders holders;
        std::optional<Successor> successor;
        int refused_count = 0;  // rounds in which no other member accepted the move
    };

    Job& job_of(const std::string& service);
    std::string move(const std::string& service,
                     Job& job,
                     const std::string& lease,
                     std::vector<std::string> others,
                     Instant limit);
    [[nodiscard]] bool is_cancelled() const;
    std::string follow_move(const std::string& service,
                            failover::StoreClient& store,
                            const failover::LeaseMove& move,
                            Arrival& arrival,
                            Instant limit);

    Session& session_;
    StoreChoice store_;
    std::string member_;
    std::string place_;
    Observer observer_;
    Duration timeout_;
    std::map<std::string, Job> jobs_;  // by service
    std::map<std::string, std::string> moved_;
    std::map<std::string, std::string> missing_;
    std::set<std::string> primaries_;
};

}  // namespace memberd::ctl
