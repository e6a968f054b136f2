// What clients of Consul ask about the cluster: each path with its document, and the parameters
// that choose entries of it.
#pragma once

#include <functional>
#include <string>
#include <variant>

#include "membership/addons/status/snapshot.hpp"
#include "membership/servers/consul/consul_catalog.hpp"
#include "membership/servers/consul/consul_lists.hpp"
#include "membership/servers/http/http_server.hpp"

namespace memberd::consul {

struct Question {
    std::string text;     // the key of its answer in the cache
    std::string subject;  // what the answer depends on (consul_answers.hpp); empty: everything
    std::function<AnswerText(const Snapshot&, Scope, const Revisions&, const AnswerText& earlier)>
        answer;
    // Applies the client's filter to a document that comes from another source.
    std::function<Document(Document)> choose;
    int status = 200;
};

// `self` is the name of this member. Returns an error response for an unsupported query.
std::variant<Question, HttpResponse> read_question(const HttpRequest& request,
                                                   const std::string& self);

// The first value of a parameter. Empty if there is none.
std::string query_text(const HttpRequest& request, const char* key);

}  // namespace memberd::consul
