// Answers the requests of local programs (LOCAL_API.md section 5). requests.cpp has the list of all
// of them, and who may use each; the parts of the agent do the work.
//
// While the initial sync is pending, the agent knows too few members, and a program would move its
// keys if it saw that view. So every request waits for the sync, unless the list exempts it.
#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "gossip/core/output.hpp"
#include "membership/addons/keys/invitations.hpp"
#include "membership/addons/keys/rotation/key_rotation.hpp"
#include "membership/addons/keys/rotation/keys_in_use.hpp"
#include "membership/addons/leases/lease_requests.hpp"
#include "membership/addons/services/maintenance_mode.hpp"
#include "membership/addons/services/offered_services.hpp"
#include "membership/addons/services/outcome_reports.hpp"
#include "membership/addons/status/connection_check.hpp"
#include "membership/addons/status/snapshot.hpp"
#include "membership/addons/status/status_keeper.hpp"
#include "membership/agent/api/long_requests.hpp"
#include "membership/agent/api/pings.hpp"
#include "membership/agent/api/why_requests.hpp"
#include "membership/agent/events/event_feed.hpp"
#include "membership/member/bootstrap/initial_sync.hpp"
#include "membership/member/cluster_member.hpp"
#include "membership/member/core/core.hpp"
#include "membership/os/inbox.hpp"

namespace memberd {

class Requests {
  public:
    // The parts that answer requests, a function that makes the answer of `info`, one that gives
    // what the status needs, and one that announces the status tags at once.
    struct Parts {
        ClusterMember& member;
        const InitialSync& initial_sync;
        KeysInUse& keys;
        KeyRotation& rotation;
        Invitations& invitations;
        OfferedServices& services;
        MaintenanceMode& maintenance;
        EventFeed& feed;
        StatusKeeper& status;
        ConnectionCheck& connections;
        std::function<Document()> info;
        std::function<ServiceLosses()> losses;
        std::function<void()> announce;
    };

    // `core` and the parts must outlive this object.
    Requests(AgentCore& core, std::shared_ptr<Inbox> inbox, const Parts& parts);

    void serve(const Requester& requester, const local::Request& request);

    void on_probe_result(const ProbeResult& result) { pings_.on_probe_result(result); }

    void on_evidence(EvidenceReply reply) { whys_.on_evidence(std::move(reply)); }

    void on_question(const HeardQuestion& question) { failover_.on_question(question); }

    void on_answer(const HeardAnswer& answer) { failover_.on_answer(answer); }

    [[nodiscard]] std::optional<Duration> store_silence() const {
        return failover_.store_silence();
    }

    [[nodiscard]] std::vector<std::string> services_as(std::string_view role) const {
        return failover_.services_as(role);
    }

    [[nodiscard]] std::map<std::string, std::string> supervised() const {
        return failover_.supervised();
    }

    [[nodiscard]] std::optional<Duration> wait_for_lock() const {
        return failover_.wait_for_lock();
    }

    LeaseStores& lease_stores() { return failover_.stores(); }

    // Answers the requests that have timed out, or have waited for the initial sync. Call this in
    // each iteration.
    void advance();
    [[nodiscard]] Instant next_deadline() const;

  private:
    enum class Who : std::uint8_t {
        Reader,  // any user of this machine; also while the agent is stopping
        User,    // any user of this machine
        Owner    // root and the agent's own user
    };

    enum class When : std::uint8_t {
        AfterSync,
        AtOnce  // for requests about this machine, and those of leases, whose time is limited
    };

    struct Op {
        Who who;
        std::function<void(const Requester&, const local::Request&)> serve;
        When when = When::AfterSync;
    };

    // The table of the last run is enough for a question, but not for a command.
    [[nodiscard]] bool must_wait(const Op& op) const {
        return op.when == When::AfterSync && initial_sync_.is_waiting() &&
               (op.who != Who::Reader || initial_sync_.state() == InitialSyncState::Pending);
    }

    void wait_for_sync(const Requester& requester, const local::Request& request);
    [[nodiscard]] std::vector<std::string> known_names() const;
    [[nodiscard]] local::Request with_known_names(local::Request request) const;
    void serve_leave(const Requester& requester, const local::Request& request);
    void end_drain(const local::Request& request);
    void serve_forget(const Requester& requester, const local::Request& request);

    AgentCore& core_;
    ClusterMember& member_;
    const InitialSync& initial_sync_;
    LongRequests long_requests_;
    Pings pings_;
    WhyRequests whys_;
    OutcomeReports answers_;
    LeaseRequests failover_;
    KeyRotation& rotation_;
    StatusKeeper& status_;
    std::function<void()> announce_;
    std::map<std::string, Op, std::less<>> ops_;
    std::vector<std::pair<Requester, local::Request>> after_sync_;
    std::size_t with_arguments_count_ = 0;  // of these
};

}  // namespace memberd
