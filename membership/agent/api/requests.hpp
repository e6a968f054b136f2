// Answers the requests of local programs (LOCAL_API.md section 5). requests.cpp has the list of all
// of them, and who may use each; the parts of the agent do the work.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "gossip/core/output.hpp"
#include "membership/agent/api/event_feed.hpp"
#include "membership/agent/api/invitations.hpp"
#include "membership/agent/api/lease_requests.hpp"
#include "membership/agent/api/long_requests.hpp"
#include "membership/agent/api/maintenance_mode.hpp"
#include "membership/agent/api/outcome_reports.hpp"
#include "membership/agent/api/pings.hpp"
#include "membership/agent/api/why_requests.hpp"
#include "membership/agent/services/offered_services.hpp"
#include "membership/agent/state/snapshot.hpp"
#include "membership/agent/status/status_keeper.hpp"
#include "membership/member/cluster_member.hpp"
#include "membership/member/core/core.hpp"
#include "membership/member/keyring/key_rotation.hpp"
#include "membership/member/keyring/keys_in_use.hpp"
#include "membership/os/inbox.hpp"

namespace memberd {

class Requests {
  public:
    // The parts that answer requests, a function that makes the answer of `info`, one that gives
    // what the status needs, and one that announces the status tags at once.
    struct Parts {
        ClusterMember& member;
        KeysInUse& keys;
        KeyRotation& rotation;
        Invitations& invitations;
        OfferedServices& services;
        MaintenanceMode& maintenance;
        EventFeed& feed;
        StatusKeeper& status;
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

    // Answers the requests that have timed out. Call this in each iteration.
    void advance();
    [[nodiscard]] Instant next_deadline() const;

  private:
    enum class Who : std::uint8_t {
        Reader,  // any user of this machine; also while the agent is stopping
        User,    // any user of this machine
        Owner    // root and the agent's own user
    };

    struct Op {
        Who who;
        std::function<void(const Requester&, const local::Request&)> serve;
    };

    [[nodiscard]] std::vector<std::string> known_names() const;
    [[nodiscard]] local::Request with_known_names(local::Request request) const;
    void serve_leave(const Requester& requester, const local::Request& request);
    void end_drain(const local::Request& request);
    void serve_forget(const Requester& requester, const local::Request& request);

    AgentCore& core_;
    LongRequests long_requests_;
    Pings pings_;
    WhyRequests whys_;
    OutcomeReports answers_;
    LeaseRequests failover_;
    Cordons& cordons_;
    KeyRotation& rotation_;
    Departure& departure_;
    StatusKeeper& status_;
    std::function<void()> announce_;
    std::map<std::string, Op, std::less<>> ops_;
};

}  // namespace memberd
