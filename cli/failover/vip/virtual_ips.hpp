// The virtual IPs of one service, which move together. There may be none. Each function does for
// all of them what FloatingAddress does for one, and reports the first problem.
#pragma once

#include <string>
#include <vector>

#include "cli/failover/vip/floating_address.hpp"

namespace memberd::failover {

class VirtualIps {
  public:
    static Result<VirtualIps> open(const std::vector<std::string>& texts);
    static void drop_of_other(const std::vector<std::string>& texts);

    [[nodiscard]] Status check() const;
    [[nodiscard]] std::string weakness() const;
    std::string take_message();
    // Holds the others even if one fails: the supervisor decides when that ends the term.
    Status hold(Instant now, Instant deadline);
    void end_idle_connections() const;
    void drop();

  private:
    std::vector<FloatingAddress> addresses_;
};

}  // namespace memberd::failover
