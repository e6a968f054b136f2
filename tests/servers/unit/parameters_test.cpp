// Which queries the agent's own HTTP API refuses.
#include "membership/servers/http/parameters.hpp"

#include <string>

#include <gtest/gtest.h>

namespace memberd {
namespace {

std::string problem_of_target(const std::string& target) {
    HttpRequest request;
    EXPECT_TRUE(read_target(target, request));
    return problem_of_query(request);
}

TEST(HttpParameters, AMistypedNameIsRefusedWithTheNearestOne) {
    EXPECT_EQ(problem_of_target("/readyz?servce=web"),
              "/readyz has no parameter \"servce\"; did you mean service?");
    EXPECT_EQ(problem_of_target("/v1/owners?key=a&replicas=2"),
              "/v1/owners has no parameter \"replicas\"; it has key, service, copies");
    EXPECT_EQ(problem_of_target("/v1/targets/agents?copies=2&shar=a"),
              "/v1/targets/agents has no parameter \"shar\"; did you mean share?");
    EXPECT_EQ(problem_of_target("/v1/events?lats=5"),
              "/v1/events has no parameter \"lats\"; did you mean last?");
    EXPECT_EQ(problem_of_target("/v1/why/ash?last=1"), "/v1/why/ has no parameter \"last\"");
}

TEST(HttpParameters, AValueThatWouldBeIgnoredIsRefused) {
    for (const char* const target :
         {"/v1/owners?key=a&copies=0", "/v1/owners?key=a&copies=x",
          "/v1/owners?key=a&service=a&service=b", "/v1/targets/services?share=a&copies=two",
          "/v1/targets/services?copies=2", "/v1/ring?detail=all", "/v1/events?last=-1",
          "/v1/events?since_s=", "/v1/events?follow=false", "/v1/events?service=web",
          "/v1/events?follow&last=5", "/readyz?service=a&service=b", "/v1/members?state=dead",
          "/readyz?service=", "/v1/owners?key=a&service=", "/v1/events?follow&service="}) {
        EXPECT_NE(problem_of_target(target), "") << target;
    }
}

TEST(HttpParameters, DocumentedQueriesAndLenientPathsPass) {
    for (const char* const target :
         {"/?x=1", "/metrics?x=1", "/healthz?x=1", "/nowhere?x=1", "/readyz?_=1",
          "/readyz?service=web&x=1", "/v1/status?&_=1&", "/v1/overview?detail=0",
          "/v1/owners?service=kv&key=a&key=b&copies=2", "/v1/events?last=5&since_s=60",
          "/v1/events?follow&service=web", "/v1/events?follow=true",
          "/v1/targets/services?share=prometheus&copies=1"}) {
        EXPECT_EQ(problem_of_target(target), "") << target;
    }
}

}  // namespace
}  // namespace memberd
