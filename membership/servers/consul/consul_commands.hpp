// The requests of Consul's API that write: they register services, and report their health.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "membership/servers/consul/consul_registrations.hpp"
#include "membership/servers/http/http_server.hpp"

namespace memberd::consul {

// Queries of the current view. Each takes the name of a node, or nothing for this machine.
struct OwnDocuments {
    using Query = std::function<Document(const std::string&)>;

    std::string self;   // the name of this member
    Query services;     // of /v1/agent/services
    Query checks;       // of /v1/agent/checks
    Query node;         // of /v1/catalog/node
    Query node_checks;  // of /v1/health/node
    Query keeper;       // the member that has registered the node
};

// Nothing if the request is none of these commands. `registrations` is nullptr if clients may not
// register.
std::optional<HttpReply> answer_command(const HttpRequest& request,
                                        const OwnDocuments& own,
                                        const std::shared_ptr<Registrations>& registrations);

// Answers the lists of /v1/agent, including registrations that the cluster doesn't show yet.
// `choose` filters the entries.
std::optional<HttpReply> answer_own(const HttpRequest& request,
                                    const OwnDocuments& own,
                                    const std::function<Document(Document)>& choose,
                                    const std::shared_ptr<Registrations>& registrations);

}  // namespace memberd::consul
