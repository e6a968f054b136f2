// Services and checks that clients register through Consul's API: which fields are accepted, and
// the service files that they become.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include "membership/addons/services/consul_tags.hpp"
#include "membership/addons/services/files/service_file.hpp"
#include "membership/servers/consul/consul_checks.hpp"
#include "membership/servers/consul/consul_overdue.hpp"
#include "membership/servers/consul/consul_own_documents.hpp"
#include "membership/servers/consul/consul_service_file.hpp"

namespace memberd::consul {
namespace {

using namespace std::chrono_literals;
using testing::ElementsAre;
using testing::HasSubstr;

using Register = Result<Document> (*)(const Document&);

// What the helper reads when a client has registered this.
Result<services::ServiceFile> registered(const char* json, Register how = service_registration) {
    const Result<Document> registration = how(Document::parse(json));
    if (!registration) {
        return registration.error();
    }
    const Result<std::string> text = service_file_of(*registration);
    return text ? services::parse_service_file(*text, "x.toml") : text.error();
}

ServiceInstance instance_with(const services::ServiceFile& file) {
    ServiceInstance instance;
    instance.tags = file.offer.tags;
    return instance;
}

std::string refusal(const char* json) {
    const auto file = registered(json);
    return file ? "accepted" : file.error().text;
}

TEST(ConsulRegistrations, BecomeServiceFiles) {
    const auto file = registered(
        R"x({"ID": "app-1", "Name": "app", "Port": 8080, "Tags": ["v2", "rule=Host(`a`)"],)x"
        R"x( "Meta": {"secure": "false"},)x"
        R"x( "Check": {"HTTP": "http://127.0.0.1:8080/health", "Interval": "1m30s"}})x");
    ASSERT_TRUE(file) << file.error().text;
    EXPECT_EQ(file->offer.service, "app");
    EXPECT_EQ(file->offer.port, 8080);
    const std::vector<std::pair<std::string, std::string>> tags{
        {"consul-id", "app-1"},
        {"consul-meta", "secure"},
        {"consul-more", R"({"Checks":[{"Type":"http"}]})"},
        {"rule", "Host(`a`)"},
        {"secure", "false"},
        {"v2", ""}};
    EXPECT_EQ(file->offer.tags, tags);
    ASSERT_EQ(file->checks.size(), 1U);
    EXPECT_EQ(file->checks[0].target, "http://127.0.0.1:8080/health");
    EXPECT_EQ(file->checks[0].every, 90s);
    EXPECT_EQ(file->checks[0].unhealthy_after, 1U) << "one failure is enough for Consul";
}

TEST(ConsulRegistrations, ACheckHasTheLimitsThatItsAuthorWants) {
    const auto file =
        registered(R"({"Name": "a", "Port": 1, "Check": {"TCP": "127.0.0.1:1", "Interval": "10s",)"
                   R"( "Timeout": "1s", "FailuresBeforeCritical": 2}})");
    ASSERT_TRUE(file) << file.error().text;
    EXPECT_EQ(file->checks[0].timeout, 1s);
    EXPECT_EQ(file->checks[0].unhealthy_after, 3U);
    EXPECT_EQ(
        registered(R"({"Name": "a", "Check": {"TCP": ":1", "Interval": "1s"}})")->checks[0].timeout,
        10s);
    EXPECT_EQ(registered(R"({"Name": "a", "Check": {"TCP": ":5000"}})")->checks[0].target,
              "localhost:5000");
    EXPECT_THAT(refusal(R"({"Name": "a", "Check": {"TCP": "b:1", "Timeout": "soon"}})"),
                HasSubstr("the Timeout \"soon\" of a check is no time"));
}

TEST(ConsulRegistrations, AnHttpCheckMeansWhatConsulSays) {
    const auto file = registered(
        R"({"Name": "a", "Port": 1, "Check": {"HTTP": "https://b/", "DisableRedirects": true,)"
        R"( "TLSSkipVerify": true}})");
    ASSERT_TRUE(file) << file.error().text;
    EXPECT_FALSE(file->checks[0].follows_redirects);
    EXPECT_TRUE(file->checks[0].accepts_any_certificate);
    EXPECT_EQ(file->checks[0].warning, 429);
}

TEST(ConsulRegistrations, TagsAndMetadataComeBackAsTheyWere) {
    const std::string long_key = "traefik.http.middlewares." + std::string(60, 'x') + "=true";
    const Document tags{"a=",  "=b",          "",      "urlprefix-/x strip=/x", "a=1",
                        "v=1", "consul-id=x", long_key};
    const Document meta{{"v", "2"}, {"secure", "false"}};
    const auto file = registered(
        Document{{"Name", "app"}, {"Port", 1}, {"Tags", tags}, {"Meta", meta}}.dump().c_str());
    ASSERT_TRUE(file) << file.error().text;

    Document seen = tag_list(instance_with(*file));
    std::sort(seen.begin(), seen.end());
    Document wanted = tags;
    std::sort(wanted.begin(), wanted.end());
    EXPECT_EQ(seen, wanted);
    EXPECT_EQ(meta_of(instance_with(*file))["v"], "2");
    EXPECT_EQ(meta_of(instance_with(*file)).size(), 2U);
}

TEST(ConsulRegistrations, ACheckOfTheMachineIsAService) {
    const auto file =
        registered(R"({"Name": "Disk usage", "id": "disk", "TTL": "1h"})", check_registration);
    ASSERT_TRUE(file) << file.error().text;
    EXPECT_EQ(file->offer.service, "Disk-usage");
    EXPECT_EQ(tag_value(instance_with(*file), kCheckTag), "Disk usage");
    EXPECT_EQ(file->checks[0].kind, checks::Check::Kind::Reported);
}

TEST(ConsulRegistrations, EachCheckHasTheIdThatConsulGivesIt) {
    const auto ids = [](const char* json) {
        const auto registration = service_registration(Document::parse(json));
        std::vector<std::string> found;
        for (const Document& check : (*registration)["Checks"]) {
            found.push_back(check["CheckID"]);
        }
        return found;
    };
    EXPECT_THAT(ids(R"({"Name": "a", "ID": "x", "Check": {"TTL": "1s"}})"),
                ElementsAre("service:x"));
    EXPECT_THAT(ids(R"({"Name": "a", "Checks": [{"TTL": "1s"}, {"check_id": "b", "TTL": "1s"}]})"),
                ElementsAre("service:a:1", "b"));
}

TEST(ConsulRegistrations, LineBreaksInTagsDontHideAService) {
    const auto registration = service_registration(Document::parse(
        R"({"Name": "a", "Tags": ["primary\n", "a\tb"], "Meta": {"note": "one\r\ntwo\u007f"}})"));
    EXPECT_EQ((*registration)["Tags"], Document::parse(R"(["primary", "a b"])"));
    EXPECT_EQ((*registration)["Meta"]["note"], "one  two");
}

TEST(ConsulRegistrations, CanBeReadAgainFromTheirFiles) {
    const auto registration =
        service_registration(Document::parse(R"({"Name": "a", "Port": 1, "Tags": ["\"a\\ 'b"]})"));
    const auto text = service_file_of(*registration);
    EXPECT_EQ(registration_in(*text), *registration);
    EXPECT_TRUE(services::parse_service_file(*text, "x.toml"));
    EXPECT_TRUE(registration_in("service = \"a\"\n").is_null());
}

TEST(ConsulRegistrations, AreListedBeforeTheClusterKnowsThem) {
    const auto of = [](const char* json) { return *service_registration(Document::parse(json)); };
    const RegisteredByFile registrations{
        {"a.toml", of(R"({"Name": "a", "Port": 1, "Tags": ["z", "b"]})")},
        {"b.toml",
         of(R"({"Name": "b", "Checks": [{"TTL": "1s"}, {"CheckID": "c", "TTL": "1s"}]})")},
        {"c.toml", *check_registration(Document::parse(R"({"Name": "disk", "TTL": "1s"})"))}};
    const Document known{{"a", {{"Port", 1}, {"Tags", {"b", "z"}}}}};
    const Document services = with_registered_services(known, registrations);
    EXPECT_EQ(services.size(), 2U);
    EXPECT_EQ(services["a"]["Tags"][0], "z");
    EXPECT_EQ(services["b"]["Service"], "b");

    const Document reports = Document::parse(
        R"([{"source": "b.toml", "checks": [{"result": "passed"}, {"result": "failed", "reason": "why"}]}])");
    const Document checks =
        with_registered_checks({{"service:b", {}}, {"service:a", {}}}, registrations, reports,
                               {{"disk", {{"Status", "warning"}, {"Output", "80 %"}}}}, "n");
    EXPECT_EQ(checks.size(), 4U) << checks;
    EXPECT_EQ(checks["service:b:1"]["Status"], "passing");
    EXPECT_EQ(checks["c"]["Output"], "why");
    EXPECT_EQ(checks["c"]["ServiceID"], "b");
    EXPECT_EQ(checks["c"]["Type"], "ttl");
    EXPECT_EQ(checks["disk"]["Status"], "warning") << "what the client has said";
    EXPECT_EQ(checks["disk"]["ServiceID"], "");
}

TEST(ConsulRegistrations, EndWhenTheyAreCriticalForTooLong) {
    const RegisteredByFile registrations{
        {"a.toml",
         *service_registration(Document::parse(
             R"({"Name": "a", "Check": {"TTL": "1s", "DeregisterCriticalServiceAfter": "90m"}})"))},
        {"b.toml",
         *service_registration(Document::parse(R"({"Name": "b", "Check": {"TTL": "1s"}})"))}};
    const auto reports = [](const char* result) {
        const Document checks = Document::array({{{"result", result}}});
        return Document::array({{{"source", "a.toml"}, {"checks", checks}},
                                {{"source", "b.toml"}, {"checks", checks}}});
    };
    const Instant begin{1000s};
    Overdue overdue;
    EXPECT_THAT(overdue.find(begin, registrations, reports("failed")), ElementsAre());
    EXPECT_THAT(overdue.find(begin + 80min, registrations, reports("passed")), ElementsAre());
    EXPECT_THAT(overdue.find(begin + 81min, registrations, reports("failed")), ElementsAre());
    EXPECT_THAT(overdue.find(begin + 170min, registrations, reports("failed")), ElementsAre());
    EXPECT_THAT(overdue.find(begin + 171min, registrations, reports("failed")),
                ElementsAre("a.toml"));
}

TEST(ConsulRegistrations, MayBeOnAnotherMachine) {
    const auto file = registered(R"({"Name": "db", "Port": 5432, "Address": "2001:db8::7"})");
    ASSERT_TRUE(file) << file.error().text;
    EXPECT_EQ(to_string(*file->address), "[2001:db8::7]:5432");
    EXPECT_EQ(file->checks[0].target, "[2001:db8::7]:5432");
}

TEST(ConsulRegistrations, WithoutACheckThePortMustAnswer) {
    const auto file = registered(R"({"name": "db", "port": 5432, "check": null})");
    ASSERT_TRUE(file) << file.error().text;
    ASSERT_EQ(file->checks.size(), 1U);
    EXPECT_EQ(file->checks[0].target, "localhost:5432");
}

TEST(ConsulRegistrations, AServiceThatIsOnlyANamePasses) {
    const auto file = registered(R"({"Name": "worker"})");
    ASSERT_TRUE(file) << file.error().text;
    EXPECT_EQ(file->checks[0].kind, checks::Check::Kind::Reported);
}

TEST(ConsulRegistrations, SettingsForClientsOfConsulComeBackAsTheyWere) {
    const char* const more = R"({"TaggedAddresses":{"wan":{"Address":"198.51.100.7","Port":80}},)"
                             R"("EnableTagOverride":true,"Weights":{"Passing":10,"Warning":3}})";
    Document body = Document::parse(more);
    body["Name"] = "a";
    body["Port"] = 80;
    const auto file = registered(body.dump().c_str());
    ASSERT_TRUE(file) << file.error().text;
    Document seen = Document::object();
    add_more(instance_with(*file), "", seen);
    EXPECT_EQ(seen, Document::parse(more));
    EXPECT_EQ(meta_of(instance_with(*file)).size(), 0U);
    EXPECT_EQ(file->offer.weight_milli, 10'000U);
    EXPECT_EQ(tag_list(instance_with(*file)), Document::array());
}

TEST(ConsulRegistrations, ALargeWeightIsTheLargestThatAServiceHas) {
    for (const char* const weight : {"101", "9223372036854775808", "18446744073709551615"}) {
        const auto file = registered(
            (R"({"Name": "a", "Port": 80, "Weights": {"Passing": )" + std::string(weight) + "}}")
                .c_str());
        ASSERT_TRUE(file) << file.error().text;
        EXPECT_EQ(file->offer.weight_milli, 100'000U) << weight;
    }
}

TEST(ConsulRegistrations, LongSettingsNeedSeveralTags) {
    Document addresses = Document::object();
    for (int i = 0; i < 40; ++i) {
        addresses["address-" + std::to_string(i)] = {{"Address", "198.51.100.7"}, {"Port", i}};
    }
    const Document body{{"Name", "a"}, {"Port", 80}, {"TaggedAddresses", addresses}};
    const auto file = registered(body.dump().c_str());
    ASSERT_TRUE(file) << file.error().text;
    EXPECT_EQ(more_of(instance_with(*file))["TaggedAddresses"], addresses);
    EXPECT_EQ(tag_list(instance_with(*file)).size(), 0U);
}

TEST(ConsulRegistrations, NobodyRunsACheckWithATtl) {
    const char* const body = R"({"Name": "job", "Checks": [{"TCP": ":1"}, {"TTL": "30s"}]})";
    const auto file = registered(body);
    ASSERT_TRUE(file) << file.error().text;
    EXPECT_EQ(file->checks.at(1).kind, checks::Check::Kind::Reported);

    const auto id = [](const Document& check) { return check["CheckID"].get<std::string>(); };
    EXPECT_THAT(reported_problems(*service_registration(Document::parse(body)), id),
                ElementsAre("service:job:2"));
    // Nobody would report about a file that people have written.
    EXPECT_FALSE(
        services::parse_service_file("service = 'a'\ncheck = {reported = true}", "a.toml"));
}

TEST(ConsulRegistrations, NeverRunACommandAndNameWhatIsMissing) {
    EXPECT_EQ(refusal(R"({"Name": "a", "Port": 1, "Check": {"Args": ["rm"], "Interval": "1s"}})"),
              "memberd doesn't support a check with Args");
    EXPECT_THAT(refusal(R"({"Name": "a", "Connect": {"Native": true}})"), HasSubstr("Connect"));
    EXPECT_THAT(refusal(R"({"Name": "a", "Weights": {"Passing": 0}})"), HasSubstr("Weights"));
    EXPECT_THAT(refusal(R"({"Name": "a", "Check": {"TTL": "1s", "Status": "fluffy"}})"),
                HasSubstr("the Status of a check must be"));
    EXPECT_THAT(
        refusal(R"({"Name": "a", "Check": {"TTL": "1s", "DeregisterCriticalServiceAfter": "no"}})"),
        HasSubstr("invalid duration"));
    for (const char* nameless : {R"({"Port": 1})", R"({"Name": "a/b"})", R"({"Name": "a b"})"}) {
        EXPECT_THAT(refusal(nameless), HasSubstr("needs a Name"));
    }
    EXPECT_THAT(refusal(R"({"Name": "a", "Check": {"TCP": "here", "Interval": "1s"}})"),
                HasSubstr("an address such as"));
    EXPECT_THAT(refusal(R"({"Name": "a", "Check": {"HTTP": "a/b", "Interval": "1s"}})"),
                HasSubstr("no URL"));
    EXPECT_THAT(refusal(R"({"Name": "a", "Port": 1, "Tags": "b"})"), HasSubstr("list of strings"));
    Document large{{"Name", "a"}, {"Port", 1}, {"Tags", Document::array()}};
    for (char key = 'a'; key < 'a' + 9; ++key) {
        large["Tags"].push_back(std::string(500, key));
    }
    EXPECT_THAT(refusal(large.dump().c_str()), HasSubstr("fewer or shorter tags"));
    // A text can't become another setting of the file.
    const auto file = registered(R"({"Name": "a\"\ncheck = {command = \"x\"}\n#", "Port": 1})");
    EXPECT_TRUE(!file || file->checks[0].kind == checks::Check::Kind::Tcp);
}

}  // namespace
}  // namespace memberd::consul
