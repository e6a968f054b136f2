// Which service holds which virtual IP, in the whole cluster. Each holder's agent announces its
// addresses in a tag. Each agent writes all announced addresses to a file, which supervisors check
// before they add an address. No clock, socket, thread or file.
#pragma once

#include <array>
#include <map>
#include <optional>
#include <string>

#include "detector/base/time.hpp"
#include "membership/member/core/shared_view.hpp"

namespace memberd {

class HeldVips {
  public:
    explicit HeldVips(Instant now);

    // Call this once a second. Returns the file's text after each change: a JSON array of [ADDRESS,
    // SERVICE, MEMBER], or an empty text if no service holds an address.
    std::optional<std::string> observe(Instant now, const SharedMembers& members);

  private:
    SharedMembers seen_;     // at the last call
    SharedMembers holders_;  // those of `seen_` that announce an address or a lease
    std::map<std::array<std::string, 3>, Instant> seen_at_;
    Instant informed_at_;  // Until then, keep the previous run's file, which may know more.
    std::optional<std::string> text_;
};

}  // namespace memberd
