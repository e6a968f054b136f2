// Warns when the way in which a program runs makes the keys of its Cluster::keep() unreachable:
// several workers on one port, a forked child, a server that closes before the handoff.
#pragma once

#include <atomic>
#include <string>
#include <sys/types.h>

#include "membership/client/subscription/cluster_core.hpp"
#include "membership/keeping.hpp"

namespace memberd {

class HostingWarnings {
  public:
    // Both must outlive this object.
    HostingWarnings(ClusterCore& core, RegisteredInstance& registered)
        : core_(core),
          registered_(registered) {}

    [[nodiscard]] std::string name() const;
    // Warns that another worker has the same port, or that this process is a forked child; or "".
    [[nodiscard]] std::string problem() const;
    // For start-up: the error if another worker has registered this instance's port first, even if
    // neither worker listens yet.
    [[nodiscard]] std::string port_conflict() const;

    // True if the program is known to have no socket at its port. Reads /proc.
    [[nodiscard]] bool is_port_closed(const KeepOptions& options) const;

    void report_shared_port();
    void report_hold_in_child();
    void report_closed_port(const KeepOptions& options, const Ring& ring);

  private:
    [[nodiscard]] std::string shared_port() const;

    ClusterCore& core_;
    RegisteredInstance& registered_;
    std::atomic<pid_t> warned_child_ = 0;
    bool has_reported_shared_port_ = false;
};

}  // namespace memberd
