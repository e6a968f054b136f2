// The expressions of `?filter=` in Consul's API.
#include "membership/servers/consul/consul_filter.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

namespace memberd::consul {
namespace {

constexpr const char* kEntry = R"({
    "Node": "ash", "Port": 443, "IsOwn": true, "Name": "",
    "Tags": ["v1", "a b"], "Meta": {"version": "2", "a.b": "x"},
    "Checks": [{"Status": "passing"}, {"Status": "critical"}]})";

// "yes" or "no" if the filter can be used.
std::string result(const std::string& text) {
    const Document entry = Document::parse(kEntry);
    const Result<Filter> filter = Filter::parse(text);
    if (!filter) {
        return filter.error().text;
    }
    const auto problem = filter->problem_with(entry);
    return problem ? *problem : filter->accepts(entry) ? "yes" : "no";
}

TEST(ConsulFilter, ComparesFields) {
    for (const char* text :
         {"Node == ash", "Node==\"ash\"", "Node == `ash`", "Node != elm", "Port==443",
          "IsOwn == true", "Meta.version == 2", "Meta[\"a.b\"] == x", "\"/Meta/version\" == 2",
          "v1 in Tags", "\"a b\" in Tags", "v2 not in Tags", "Tags contains v1",
          "Tags not contains v2", "version in Meta", "as in Node", "Name is empty",
          "Tags is not empty"}) {
        EXPECT_EQ(result(text), "yes") << text;
        EXPECT_EQ(result("not " + std::string(text)), "no") << text;
    }
}

TEST(ConsulFilter, JoinsComparisons) {
    EXPECT_EQ(result("Node == elm and Node == elm or Node == ash"), "yes");
    EXPECT_EQ(result("Node == elm and (Node == elm or Node == ash)"), "no");
    EXPECT_EQ(result("not (Node == elm or Port != 443)"), "yes");
    EXPECT_EQ(result("not Node == elm and not not Port == 443"), "yes");
}

TEST(ConsulFilter, AMissingKeyDiffersFromEveryValue) {
    EXPECT_EQ(result("Meta.os == linux"), "no");
    EXPECT_EQ(result("Meta.os != linux"), "yes");
    EXPECT_EQ(result("Meta.os is empty"), "yes");
}

TEST(ConsulFilter, OneOfSeveralIsEnough) {
    EXPECT_EQ(result("Checks.Status == critical"), "yes");
    EXPECT_EQ(result("Checks.Status != passing"), "yes");
    EXPECT_EQ(result("Checks.Status == warning"), "no");
}

TEST(ConsulFilter, SaysWhatIsWrong) {
    const std::pair<const char*, const char*> cases[] = {
        {"Node matches \"a.*\"",
         "memberd knows ==, !=, in, contains and `is empty`, but not \"mat"},
        {"Node = ash", "but not \"= ash\""},
        {"Node == ash AND Port == 443", "\"AND Port == 443\" has no meaning there"},
        {"Node ==", "a name or a value is missing"},
        {"", "a name or a value is missing"},
        {"(Node == ash", "a closing parenthesis is missing"},
        {"Node == \"ash", "a text must begin and end with"},
        {"Node == \"\\x\"", "is no text"},
        {"Meta[version] == 2", "a text must begin and end with"},
        {"Node is full", "`empty` or `not empty`"},
        {"\"x\" == 1", "\"x\" is no field"},
        {"Nod == ash", "there is no field \"Nod\" among Node, Port, "},
        {"Node == ash or Checks.State == passing", "there is no field \"State\" among Status"},
        {"Tags == v1", "\"Tags\" has several values, so use `in`"}};
    for (const auto& [text, problem] : cases) {
        EXPECT_THAT(result(text), testing::HasSubstr(problem)) << text;
    }
    EXPECT_THAT(result(std::string(16'000, '(')), testing::HasSubstr("too many parentheses"));
}

}  // namespace
}  // namespace memberd::consul
