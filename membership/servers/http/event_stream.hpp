// The streams for clients that follow the cluster over HTTP: lines of JSON, as in HTTP_API.md.
//
// Each text is made once, and all clients share it. Use from one thread.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "gossip/members/ring_digest.hpp"
#include "membership/addons/status/snapshot.hpp"
#include "membership/client/balancer/eligibility.hpp"
#include "membership/document.hpp"
#include "membership/servers/http/http_server.hpp"

namespace memberd {

class EventStream {
  public:
    // For a client that knows everything up to event `seen`: the events since then, or a heartbeat
    // if there are none. If some are no longer kept, or `seen` is 0, the client gets the whole
    // membership.
    SharedText events_after(std::uint64_t seen, const Snapshot& snapshot);

    // The instances of a service, and where clients find those that are ready.
    SharedText ready(const std::string& service, const Snapshot& snapshot);

  private:
    struct Offered {
        std::vector<std::pair<std::string, Eligibility>> ready;  // each with its address
        Document instances = Document::array();
        RingDigest digest;
    };

    void follow_services(const SharedView& view);
    [[nodiscard]] Offered find_offered(const std::string& service) const;

    std::uint64_t seq_ = 0;
    std::map<std::uint64_t, SharedText> news_;  // up to event `seq_`, by `seen`

    SharedMembers members_;  // the rest is about these
    std::string problem_;
    // By service: the members with an instance. Some clients open a stream for each service.
    std::map<std::string, std::set<std::string>> offering_;
    std::map<std::string, SharedText> ready_;  // by service
};

// Sends each event, and a line at least every second.
HttpWait follow_events(std::shared_ptr<EventStream> stream);
// Sends the service's instances after each change, and every second.
HttpWait follow_service(std::shared_ptr<EventStream> stream, std::string service);

}  // namespace memberd
