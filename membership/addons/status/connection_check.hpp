// Finds members that answer on their established connections, but accept no new one, as after a
// firewall was switched on. Such a cluster looks healthy until its agents restart, and then splits.
//
// Each observer opens a TCP connection to one of its subjects now and then, and repeats an attempt
// that has failed. This is a diagnosis only: no result reaches the failure detector. The class also
// serves the request `connect`, and keeps and logs AgentCore::connect_errors.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "gossip/zmq/connect_probe.hpp"
#include "membership/addons/status/declarations.hpp"
#include "membership/member/core/core.hpp"
#include "membership/member/core/pending.hpp"

namespace memberd {

class ConnectionCheck {
  public:
    // Both must outlive this object.
    ConnectionCheck(AgentCore& core, ConnectProbe& probe);

    void serve(const Requester& requester, const local::Request& request);

    // Reads the probe's outcomes. Call this in each iteration.
    void advance();
    // Begins the attempts that are due. Call this once a second.
    void tick();

    // What this member should announce.
    [[nodiscard]] const std::vector<MemberFinding>& findings() const { return findings_; }

  private:
    // The attempts to connect to one run of a subject that have failed in a row.
    struct Streak {
        std::string name;
        std::string id;
        std::uint64_t answers_before = 0;  // to this member's pings, at the first failure
        int error = 0;
        int retries = 0;
        bool has_answered = false;  // between the first failure and the latest attempt
        bool is_confirmed = false;
        Instant retry_at = {};
    };

    struct Request {
        Requester requester;
        Endpoint peer;
    };

    void try_next_subject();
    void on_diagnosis(const Endpoint& peer, int error);
    void choose_findings();
    [[nodiscard]] const MemberInfo* healthy_subject_at(const Endpoint& peer) const;
    [[nodiscard]] std::uint64_t answers_of(const std::string& name) const;

    AgentCore& core_;
    ConnectProbe& probe_;
    Pending<Request> requests_;
    std::map<Endpoint, Streak> streaks_;
    std::vector<MemberFinding> findings_;
    std::size_t round_ = 0;
    Instant next_round_;
    Instant next_log_ = Instant::min();
};

}  // namespace memberd
