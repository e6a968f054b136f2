// What the watchdog runs for a service that is only an address: nothing, until it is told to stop.
#pragma once

#include <optional>
#include <utility>
#include <vector>

#include "cli/failover/process/outside_command.hpp"

namespace memberd::units {

class NoUnits final : public failover::OutsideCommand {
  public:
    void start(Instant /*now*/) override { status_.reset(); }

    void stop(Instant /*now*/) override { status_ = 0; }

    void set_active(bool /*is_active*/) override {}

    std::optional<int> work(Instant /*now*/) override {
        return std::exchange(status_, std::nullopt);
    }

    [[nodiscard]] int descriptor() const override { return -1; }

    bool kill(Instant /*now*/) override { return true; }

    [[nodiscard]] std::vector<pid_t> processes() const override { return {}; }

  private:
    std::optional<int> status_;
};

}  // namespace memberd::units
