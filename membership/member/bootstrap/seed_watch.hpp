// Finds the configured seeds that are silent now, and so may be running beyond a network partition.
//
// A seed is silent unless the agent has evidence against it: the seed is a live member, refuses
// connections, belongs to another cluster, doesn't resolve, or is gone: it has left, was
// forgotten, or a service has gone on without it. So each seed is silent at first. UnmetSeeds
// answers another question: which seeds have never been members.
#pragma once

#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "membership/member/bootstrap/advertise_address.hpp"
#include "membership/member/bootstrap/bootstrap.hpp"
#include "membership/member/core/core.hpp"

namespace memberd {

class SeedWatch {
  public:
    // All must outlive this object.
    SeedWatch(AgentCore& core, const Bootstrap& bootstrap, const AdvertiseAddress& address)
        : core_(core),
          bootstrap_(bootstrap),
          address_(address) {}

    void on_sent(std::span<const Send> sends);
    // No agent of this cluster listens at the address.
    void on_refusal(const Endpoint& address);
    // The member has this address, or has answered there.
    void on_member(const Endpoint& address, std::string_view name);

    // True for a seed's address that belongs to no live member.
    [[nodiscard]] bool awaits(const Endpoint& address) const;

    // The member's seeds don't count as silent until they are live members again.
    void release_member(std::string_view name);
    // The same for all seeds that are silent now.
    void release_silent();
    // The same for a seed, given with or without its port. Returns the addresses that it has.
    std::vector<Endpoint> forget(std::string_view seed);

    // One address for each silent machine.
    std::vector<std::string> find_silent();

  private:
    struct Contact {
        std::string member;
        bool is_own = false;
        bool has_refused = false;
        Instant asked_at = kNever;  // the first request since the last refusal
    };

    void renew();
    void release(const Endpoint& address);
    [[nodiscard]] bool is_live(const Contact& contact) const;
    [[nodiscard]] bool is_silent(const Endpoint& address) const;

    AgentCore& core_;
    const Bootstrap& bootstrap_;
    const AdvertiseAddress& address_;
    std::map<Endpoint, Contact> contacts_;
};

}  // namespace memberd
