// Looks up the owners of keys, among the members or a service's instances, for programs that have
// no ring of their own: see /v1/owners in HTTP_API.md.
//
// All functions may be called from any thread.
#pragma once

#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "membership/addons/status/snapshot.hpp"
#include "membership/document.hpp"
#include "membership/member/core/shared_view.hpp"
#include "membership/ring/ring.hpp"
#include "membership/servers/http/http_message.hpp"

namespace memberd {

class KeyOwners {
  public:
    // The first request for a ring after a change of the view may pass over all members.
    HttpResponse answer(const Snapshot& snapshot, const HttpRequest& request);

  private:
    struct KnownRing {
        std::weak_ptr<const SharedView> view;  // from which the ring was made
        Ring ring;
    };

    Ring ring_of(const Snapshot& snapshot, const std::optional<std::string>& service);

    std::mutex mutex_;
    // The ring at the latest request: by service, or without one that of the members.
    std::map<std::optional<std::string>, KnownRing> rings_;
};

}  // namespace memberd
