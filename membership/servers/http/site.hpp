// What the agent serves over HTTP: metrics, the documents of memberctl as JSON, a stream of events,
// and a web page. HTTP_API.md describes it.
//
// The site is read-only, and answers from the latest snapshot. Only /v1/why and past events need
// the agent's loop, which the site asks through the local socket as any other program does.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "gossip/wire/endpoint.hpp"
#include "membership/addons/status/snapshot.hpp"
#include "membership/addons/status/status_counter.hpp"
#include "membership/agent/api/loopback_client.hpp"
#include "membership/servers/http/event_stream.hpp"
#include "membership/servers/http/http_server.hpp"

namespace memberd {

// The web page. Made from the files in page/ by CMake.
std::string_view page_html();

class Site {
  public:
    struct Settings {
        std::string runtime_dir;
        Endpoint address;        // of this server
        bool is_public = false;  // other machines may read everything
    };

    // `board` must outlive this object.
    Site(const SnapshotBoard& board, const Settings& settings);

    HttpReply answer(const HttpRequest& request);

  private:
    HttpReply ask(std::string op, Document arguments);
    HttpReply answer_events(const HttpRequest& request);
    HttpReply answer_document(const HttpRequest& request,
                              const std::shared_ptr<const Snapshot>& snapshot);

    const SnapshotBoard& board_;
    std::shared_ptr<LoopbackClient> questions_;  // shared with the threads that wait for answers
    std::shared_ptr<EventStream> stream_;        // shared with the requests that follow it
    std::shared_ptr<StatusCounter> counter_;     // shared with the threads that write metrics
    Endpoint address_;
    bool is_public_;
};

}  // namespace memberd
