// Answers clients made for Consul, on the address of --consul.
//
// Clients follow a list with blocking queries: they pass the index of the answer that they have,
// and get the next answer when it differs. The agent refuses an unsupported feature by name,
// because a client that got a wrong answer would fail later, and obscurely.
#pragma once

#include <memory>
#include <string>

#include "membership/addons/status/snapshot.hpp"
#include "membership/servers/consul/consul_answers.hpp"
#include "membership/servers/consul/consul_registrations.hpp"
#include "membership/servers/http/http_server.hpp"

namespace memberd::consul {

class Api {
  public:
    // `board` must outlive this object. `is_public`: other machines may read everything.
    // `registrations` is nullptr if clients may only read.
    Api(const SnapshotBoard& board,
        std::string datacenter,
        std::string self,
        bool is_public,
        std::shared_ptr<Registrations> registrations = nullptr);

    HttpReply answer(const HttpRequest& request);

  private:
    const SnapshotBoard& board_;
    std::string datacenter_;
    std::string self_;
    bool is_public_;
    std::shared_ptr<Registrations> registrations_;  // shared with the threads that write files
    std::shared_ptr<Answers> answers_;              // shared with the requests that wait
};

}  // namespace memberd::consul
