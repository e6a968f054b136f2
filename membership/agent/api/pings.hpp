// The request `ping`: measures the round trip to a member, or between two others.
#pragma once

#include <string>

#include "gossip/core/output.hpp"
#include "membership/member/core/core.hpp"
#include "membership/member/core/pending.hpp"

namespace memberd {

class Pings {
  public:
    // `core` must outlive this object.
    explicit Pings(AgentCore& core);

    void serve(const Requester& requester, const local::Request& request);
    void on_probe_result(const ProbeResult& result);

    // Answers the pings that have timed out. Call this in each iteration.
    void advance();

    [[nodiscard]] Instant next_deadline() const { return pings_.next_deadline(); }

  private:
    struct Ping {
        Requester requester;
        std::string name;
        std::string address;
    };

    void answer(const Ping& ping, const Document& round_trip_ms, double way_ms = 0);

    AgentCore& core_;
    Pending<Ping> pings_;
};

}  // namespace memberd
