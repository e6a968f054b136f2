// Finds the configured seeds that have never been members, and are silent or refuse the encryption
// key. They may be another half of the cluster, which owns all shard keys too (PARTITIONS.md,
// "Seeds that have never answered").
#pragma once

#include <map>
#include <span>
#include <string_view>
#include <vector>

#include "membership/member/bootstrap/advertise_address.hpp"
#include "membership/member/bootstrap/seeds.hpp"
#include "membership/member/core/core.hpp"

namespace memberd {

class UnmetSeeds {
  public:
    // All must outlive this object.
    UnmetSeeds(AgentCore& core, const Seeds& seeds, const AdvertiseAddress& address)
        : core_(core),
          seeds_(seeds),
          address_(address) {}

    // Call this when the seeds or their addresses have changed.
    void renew();

    [[nodiscard]] bool awaits(const Endpoint& address) const { return unmet_.contains(address); }

    void on_sent(std::span<const Send> sends);
    // The address is that of the listed member `name`, or that member has answered there.
    void on_met(const Endpoint& address, std::string_view name);
    // The machine has refused the connection, or its agent the join. So it isn't silent.
    void on_refusal(const Endpoint& address);
    void on_key_refusal(const Endpoint& address);

    // Call this in each iteration.
    void advance();
    // Call this once a second.
    void tick();

    // Adds to the answer of the op `info`.
    void add_to(Document& info) const;

  private:
    struct Unmet {
        Instant asked_at = kNever;  // the first request since the last refusal
        bool refuses_key = false;
        bool is_logged = false;
        Instant warned_at = Instant::min();  // when it was last one of a possible other half
    };

    void excuse(const Endpoint& address);
    [[nodiscard]] std::vector<Endpoint> overdue() const;
    [[nodiscard]] bool may_be_other_half(std::size_t count) const;

    AgentCore& core_;
    const Seeds& seeds_;
    const AdvertiseAddress& address_;
    std::map<Endpoint, Unmet> unmet_;
    SharedMembers seen_;  // the members that advance() has compared with `unmet_`
};

}  // namespace memberd
