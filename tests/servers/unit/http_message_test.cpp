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

TEST(HttpMessage, ReadsTheAbsoluteForm) {
    EXPECT_EQ(path_of("http://localhost:7780/v1/info?x"), "/v1/info");
}

TEST(HttpMessage, DecodesEveryByteAndKeepsAStrayPercentSign) {
    EXPECT_EQ(path_of("/a%00%ffb"), std::string("/a\0\377b", 5));
    for (const char* target : {"/%", "/%4", "/%zz"}) {
        EXPECT_EQ(path_of(target), target);
    }
}

TEST(HttpMessage, RefusesWhatIsNoPath) {
    for (const char* target : {"", "x", "*", "//localhost/v1/info", "x:/v1/info", "/x?key=a#b"}) {
        EXPECT_EQ(path_of(target), "refused") << target;
    }
}

bool is_local(const std::string& host, const std::string& target = "/") {
    HttpRequest request;
    request.host = host;
    EXPECT_TRUE(read_target(target, request)) << target;
    return names_local_host(request);
}

TEST(HttpMessage, OnlyAddressesAndLocalhostAreLocalNames) {
    for (const std::string host :
         {"", "LocalHost:80", "a.localhost", "127.0.0.1", "192.0.2.1:80", "[::1]", "[::1]:80"}) {
        EXPECT_TRUE(is_local(host)) << host;
        EXPECT_TRUE(is_local(host, "http://" + host + "/")) << host;
    }
    EXPECT_TRUE(is_local("\tlocalhost "));
    for (const std::string host :
         {"example.org:80", "127.0.0.1.example.org", "notlocalhost", "1.2.3"}) {
        EXPECT_FALSE(is_local(host)) << host;
        EXPECT_FALSE(is_local(host, "http://localhost/")) << host;
        EXPECT_FALSE(is_local("localhost", "http://" + host + "/")) << host;
    }
}

TEST(HttpMessage, ADocumentIsOneLineOfValidText) {
    EXPECT_EQ(json_line(Document{{"name", "a\n\xff"}}), "{\"name\":\"a\\n\xef\xbf\xbd\"}\n");
}

}  // namespace
}  // namespace memberd
