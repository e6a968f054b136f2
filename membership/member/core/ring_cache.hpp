// The rings that programs have asked about, on the local socket or over HTTP. Building a ring costs
// far more than a lookup in it.
//
// All functions may be called from any thread. The first call for a ring after a change of the view
// passes over all members.
#pragma once

#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "membership/member/core/shared_view.hpp"
#include "membership/ring/ring.hpp"

namespace memberd {

class RingCache {
  public:
    Ring of_service(const std::shared_ptr<const SharedView>& view, const std::string& service);

    // For the time in which the loop puts off the update of its own ring, which is `older`.
    Ring of_members(const std::shared_ptr<const SharedView>& view, const Ring& older);
    void forget_members();

  private:
    struct KnownRing {
        std::weak_ptr<const SharedView> view;  // from which the ring was made
        Ring ring;
    };

    Ring ring_of(const std::shared_ptr<const SharedView>& view,
                 const std::optional<std::string>& service,
                 const Ring& older);

    std::mutex mutex_;
    // The ring at the latest request: by service, or without one that of the members.
    std::map<std::optional<std::string>, KnownRing> rings_;
};

}  // namespace memberd
