// Tracks one `memberctl join`, so that the agent can answer as soon as all its seeds have refused.
#pragma once

#include <string>
#include <vector>

#include "gossip/wire/endpoint.hpp"
#include "membership/member/bootstrap/seeds.hpp"

namespace memberd {

class JoinAttempt {
  public:
    // The addresses must be among the agent's seeds.
    explicit JoinAttempt(std::vector<HostPort> asked);

    // Notes that `from` refused this agent, or that nothing listens there. Ignores addresses that
    // this attempt did not ask.
    void note_refusal(const Seeds& seeds, const Endpoint& from, const std::string& reason);

    // True if each seed of this attempt has refused, or has a name that doesn't resolve.
    [[nodiscard]] bool is_refused(const Seeds& seeds) const;

    // The addresses to which the asked names resolve.
    [[nodiscard]] std::vector<Endpoint> addresses(const Seeds& seeds) const;

    [[nodiscard]] const std::vector<HostPort>& asked() const { return asked_; }

    // Why members have refused, without repetitions: several members may give the same reason.
    [[nodiscard]] const std::vector<std::string>& reasons() const { return reasons_; }

    // The reasons of refusals, and why names can't be resolved.
    [[nodiscard]] std::vector<std::string> reasons(const Seeds& seeds) const;

  private:
    std::vector<HostPort> asked_;
    std::vector<Endpoint> refused_by_;
    std::vector<std::string> reasons_;
};

}  // namespace memberd
