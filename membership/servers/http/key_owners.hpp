// Looks up the owners of a service's keys for programs that have no ring of their own: see
// /v1/owners in HTTP_API.md.
//
// All functions may be called from any thread.
#pragma once

#include <map>
#include <mutex>
#include <string>

#include "membership/addons/status/snapshot.hpp"
#include "membership/document.hpp"
#include "membership/member/core/shared_view.hpp"
#include "membership/ring/ring.hpp"
#include "membership/servers/http/http_message.hpp"

namespace memberd {

class KeyOwners {
  public:
    // Rebuilds the service's ring if the service has changed, which takes a while.
    HttpResponse answer(const Snapshot& snapshot, const HttpRequest& request);

  private:
    Ring ring_of(const SharedView& view, const std::string& service);

    std::mutex mutex_;
    std::map<std::string, Ring> rings_;  // by service: its ring at the latest request
};

}  // namespace memberd
