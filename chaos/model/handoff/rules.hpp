// The handoff rules of one process, today's or those of 0.4.0, behind one interface.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "membership/client/handoff/handoff.hpp"

namespace memberd::handoff::model {

// What the driver reads after each call.
struct Outputs {
    WireState wire;
    std::vector<Notice> notices = {};
    bool is_off_ring = false;
    bool is_settled = false;
    bool has_handed_off = false;
    bool is_stuck_and_absent = false;  // Its peers may have gone on during its callback.
    std::uint64_t returns = 0;         // of the latest AgentLink that the rules have accepted
    Ring ring = {};                    // the latest that the rules have seen
    bool has_only_copy = false;
};

class Rules {
  public:
    Rules() = default;
    Rules(const Rules&) = default;
    Rules& operator=(const Rules&) = delete;
    virtual ~Rules() = default;

    [[nodiscard]] virtual std::unique_ptr<Rules> clone() const = 0;

    // As in Handoff.
    virtual std::optional<Work> advance(Time now,
                                        const ServiceView& view,
                                        const std::vector<std::uint64_t>& held) = 0;
    virtual void on_work_done() = 0;
    virtual void on_work_overdue(Time now,
                                 const ServiceView& view,
                                 const std::vector<std::uint64_t>& held) = 0;
    [[nodiscard]] virtual std::optional<ReplicaSet> admit(Time now,
                                                          const ServiceView& view,
                                                          std::uint64_t key_hash,
                                                          std::uint32_t token) const = 0;
    [[nodiscard]] virtual bool has(std::uint64_t key_hash) const = 0;
    virtual Outputs take_outputs() = 0;

    // Equal for two objects that behave alike from now on. Times count as ages, and only up to the
    // longest timeout that reads them.
    [[nodiscard]] virtual std::uint64_t hash(Time now) const = 0;

    // The same, provided that they follow a view of the present before time passes. That overwrites
    // most of what they know of a peer whose timeout begins now anyway.
    [[nodiscard]] virtual std::uint64_t hash_before_look(Time now) const = 0;
};

std::unique_ptr<Rules> todays_rules(const Config& config, std::uint32_t random);
std::unique_ptr<Rules> released_rules(const Config& config, std::uint32_t random);

}  // namespace memberd::handoff::model
