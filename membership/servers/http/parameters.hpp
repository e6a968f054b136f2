// The query parameters of each path of the agent's own HTTP API (HTTP_API.md, "Parameters").
//
// An ignored parameter would give the answer to another question: /readyz?servce=web would say 200
// for a drained instance. Pure functions, safe on any input.
#pragma once

#include <string>

#include "membership/servers/http/http_message.hpp"

namespace memberd {

// Why the request's query is wrong, as a sentence for status 400. Empty if it is right, or if the
// path takes any query.
std::string problem_of_query(const HttpRequest& request);

}  // namespace memberd
