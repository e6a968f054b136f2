// The handoff rules of one process, as the model calls and compares them.
#pragma once

#include <cstdint>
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
    Wait::Kind stop_wait = Wait::Kind::None;
};

class Rules {
  public:
    Rules(const Config& config, std::uint32_t random) : handoff_(config, random) {}

    // As in Handoff.
    std::optional<Work> advance(Time now,
                                const ServiceView& view,
                                const std::vector<std::uint64_t>& held);
    void on_work_done();

    void begin_stop() { handoff_.set_phase(ReplicaPhase::Stopping); }

    void begin_absence() { handoff_.begin_absence(); }

    [[nodiscard]] bool is_outvoted(const ServiceView& view, const Names& doubted) const {
        return !handoff_.find_outvoting(view, doubted).empty();
    }

    void on_work_overdue(Time now, const ServiceView& view, const std::vector<std::uint64_t>& held);
    [[nodiscard]] std::optional<ReplicaSet> admit(Time now,
                                                  const ServiceView& view,
                                                  std::uint64_t key_hash,
                                                  std::uint32_t token) const;
    [[nodiscard]] bool has(std::uint64_t key_hash) const;
    Outputs take_outputs();

    // Equal for two objects that behave alike from now on. Times count as ages, and only up to the
    // longest timeout that reads them.
    [[nodiscard]] std::uint64_t hash(Time now) const;

    // The same, provided that they follow a view of the present before time passes. That overwrites
    // most of what they know of a peer whose timeout begins now anyway.
    [[nodiscard]] std::uint64_t hash_before_look(Time now) const;

  private:
    Handoff handoff_;
};

}  // namespace memberd::handoff::model
