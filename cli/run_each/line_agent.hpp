// Follows the agent of this machine, which may start late, restart or die. Never waits.
#pragma once

#include <optional>
#include <string>
#include <utility>

#include "detector/base/time.hpp"
#include "membership/client.hpp"
#include "membership/client/handoff/service_view.hpp"
#include "membership/client/subscription/absences.hpp"
#include "membership/client/subscription/takeover.hpp"

namespace memberd::ctl {

class LineAgent {
  public:
    // `named_folder` is the option --runtime-dir; it may be empty.
    explicit LineAgent(std::string named_folder) : named_folder_(std::move(named_folder)) {}

    // Call this when descriptor() is readable, and at wake_at(). True if the view has changed.
    bool work(Instant now);

    // The latest one; empty until the agent has answered.
    [[nodiscard]] const View& view() const;

    [[nodiscard]] handoff::AgentLink link() const;

    // When the agent's present run gave its first view. kNever: no agent has answered yet.
    [[nodiscard]] Instant answered_at() const { return answered_at_; }

    // True if the agent has been away for so long that the peers run this machine's work items.
    [[nodiscard]] bool is_replaced(const std::string& service) const {
        return takeover_.has_service(service);
    }

    // How long the peers tolerate the silence of this machine at most.
    [[nodiscard]] Duration takeover_time() const;

    [[nodiscard]] int descriptor() const { return client_ ? client_->fd() : -1; }

    [[nodiscard]] Instant wake_at(Instant now) const;

  private:
    void find(Instant now);

    std::string named_folder_;
    std::string folder_;
    std::optional<Client> client_;
    Instant find_at_;
    Instant answered_at_ = kNever;
    Absences absences_;
    Takeover takeover_;
};

}  // namespace memberd::ctl
