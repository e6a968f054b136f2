// How the HTTP server reads a request's path, query and host, and writes a document.
#include "membership/servers/http/http_message.hpp"

#include <map>
#include <string>

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

namespace memberd {
namespace {

std::string path_of(const std::string& target) {
    HttpRequest request;
    return read_target(target, request) ? request.path : "refused";
}

TEST(HttpMessage, ReadsPathAndQuery) {
    HttpRequest request;
    ASSERT_TRUE(read_target("/v1/why/a%20b%2fc?last=5&x=%41+b&empty", request));
    EXPECT_EQ(request.path, "/v1/why/a b/c");
    EXPECT_EQ(request.query, (std::multimap<std::string, std::string>{
                                 {"last", "5"}, {"x", "A b"}, {"empty", ""}}));
    EXPECT_EQ(path_of("/a+b"), "/a+b");
}

TEST(HttpMessage, TheWebPageOpensWithAnyQuery) {
    EXPECT_EQ(path_of("/?key=100%"), "/");
}

TEST(HttpMessage, RefusesWhatIsNoPath) {
    for (const char* target : {"", "x", "*", "/%", "/%4", "/%zz", "/x?a=%", "http://host/"}) {
        EXPECT_EQ(path_of(target), "refused") << target;
    }
}

TEST(HttpMessage, ReadsTheHostWithoutItsPort) {
    EXPECT_EQ(host_name("Example.org:80"), "example.org");
    EXPECT_EQ(host_name("\t127.0.0.1 "), "127.0.0.1");
    EXPECT_EQ(host_name("[::1]:80"), "::1");
    EXPECT_EQ(host_name(""), "");
}

TEST(HttpMessage, OnlyAddressesAndLocalhostAreLocalNames) {
    for (const char* host : {"", "localhost", "a.localhost", "127.0.0.1", "192.0.2.1", "::1"}) {
        EXPECT_TRUE(is_local_host_name(host)) << host;
    }
    for (const char* host : {"example.org", "127.0.0.1.example.org", "notlocalhost", "1.2.3"}) {
        EXPECT_FALSE(is_local_host_name(host)) << host;
    }
}

TEST(HttpMessage, ADocumentIsOneLineOfValidText) {
    EXPECT_EQ(json_line(Document{{"name", "a\n\xff"}}), "{\"name\":\"a\\n\xef\xbf\xbd\"}\n");
}

}  // namespace
}  // namespace memberd
