// The reads of Consul's API: routes, documents and blocking queries.
#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include "membership/addons/services/consul_tags.hpp"
#include "membership/os/os_clock.hpp"
#include "membership/servers/consul/consul_api.hpp"
#include "membership/servers/consul/consul_documents.hpp"
#include "tests/support/unit/service_samples.hpp"

namespace memberd::consul {
namespace {

using namespace std::chrono_literals;
using enum ServiceState;

Scope prod() {
    return {"prod", "a", "2026-01-01"};
}

Snapshot snapshot_of(const std::vector<MemberInfo>& members, LostServices lost = {}) {
    Snapshot snapshot;
    snapshot.taken = os_now();
    snapshot.view = std::make_shared<const SharedView>(sample_view(members));
    snapshot.lost_services = std::make_shared<const LostServices>(std::move(lost));
    snapshot.info = Document::object();
    return snapshot;
}

MemberInfo dead_member(const std::string& name, const std::string& since) {
    MemberInfo member = sample_member(name, {}, MemberState::Dead);
    member.since = since;
    return member;
}

std::string ids(const Document& entries) {
    std::string text;
    for (const Document& entry : entries) {
        text += entry["Node"]["Node"].get<std::string>() + "/" +
                entry["Service"]["ID"].get<std::string>() + " ";
    }
    return text;
}

TEST(ConsulDocuments, OnlyReadyInstancesPass) {
    const Snapshot snapshot =
        snapshot_of({sample_member("a", {sample_instance(1), sample_instance(2, Draining),
                                         sample_instance(3, Unhealthy), sample_instance(4, Ended)}),
                     dead_member("b", "2026-06-01"), dead_member("c", "2025-06-01")},
                    {{"b", {sample_instance(1)}}, {"c", {sample_instance(1)}}});
    Choice choice{"web", {}, false, ""};
    EXPECT_EQ(ids(whole_list(service_health, snapshot, prod(), choice)),
              "a/web-1 a/web-2 a/web-3 b/web-1 ");
    choice.only_passing = true;
    EXPECT_EQ(ids(whole_list(service_health, snapshot, prod(), choice)), "a/web-1 ");
    EXPECT_EQ(whole_list(checks_in_state, snapshot, prod(), {"critical"}).size(), 3U);
    EXPECT_EQ(whole_list(checks_in_state, snapshot, prod(), {"any"}).size(), 7U);
}

TEST(ConsulDocuments, OnlyAQueryForPassingInstancesMarksTheServiceAsUsed) {
    const Snapshot snapshot = snapshot_of({sample_member("a", {sample_instance(1)})});

    EXPECT_EQ(whole_list(service_health, snapshot, prod(), {"web", {}, false, ""}).size(), 1U);
    EXPECT_TRUE(snapshot.service_uses->take().empty());
    EXPECT_EQ(whole_list(service_health, snapshot, prod(), {"WEB", {}, true, ""}).size(), 1U);
    EXPECT_EQ(snapshot.service_uses->take(), ServiceUses::Names{"web"});
}

TEST(ConsulDocuments, MaintenanceIsACheckOfItsOwn) {
    ServiceInstance instance = sample_instance(1, Draining);
    instance.reason = "deploy";
    const auto checks = [&instance] {
        return whole_list(service_checks, snapshot_of({sample_member("a", {instance})}), prod(),
                          {"web"});
    };
    ASSERT_EQ(checks().size(), 2U);
    EXPECT_EQ(checks()[0]["CheckID"], "_service_maintenance:web-1");
    EXPECT_EQ(checks()[0]["Notes"], "deploy");
    EXPECT_EQ(checks()[1]["Status"], "passing");
    instance.problem = "its check fails";
    EXPECT_EQ(checks()[1]["Status"], "critical");
}

TEST(ConsulDocuments, ACheckIsAsItWasRegistered) {
    ServiceInstance instance = sample_instance(1, Unhealthy);
    instance.reason = "its check fails: status 503: disk full";
    const auto checks = [&instance](const char* more) {
        instance.tags = {{"consul-more", more}};
        return whole_list(service_checks, snapshot_of({sample_member("a", {instance})}), prod(),
                          {"web"});
    };
    const Document found = checks(R"({"Checks": [{"CheckID": "x", "Type": "ttl"}]})");
    ASSERT_EQ(found.size(), 1U);
    EXPECT_EQ(found[0]["CheckID"], "x");
    EXPECT_EQ(found[0]["Output"], "disk full");
    EXPECT_EQ(checks(R"({"Checks": []})").size(), 1U) << "something is wrong";
    instance.state = Ready;
    EXPECT_EQ(checks(R"({"Checks": []})").size(), 0U) << "it was registered without one";
    EXPECT_EQ(checks(R"({"Checks": 5})").size(), 1U);
    EXPECT_EQ(checks(R"({"Checks": [{"CheckID": 5}]})")[0], checks("")[0]);
    EXPECT_EQ(checks("[").size(), 1U);
}

TEST(ConsulDocuments, NamesAndTagsAreTheSameInUpperAndLowerCase) {
    ServiceInstance instance = sample_instance(1);
    instance.tags = {{"Primary", ""}};
    const Snapshot snapshot = snapshot_of({sample_member("a", {instance})});
    EXPECT_EQ(whole_list(service, snapshot, prod(), {"WEB", {"primary"}}).size(), 1U);
    EXPECT_EQ(whole_list(service, snapshot, prod(), {"web", {"primar"}}).size(), 0U);
    EXPECT_EQ(whole_list(service_checks, snapshot, prod(), {"Web"}).size(), 1U);
    EXPECT_FALSE(node(snapshot, prod(), {"A"}).is_null());
}

TEST(ConsulDocuments, TagsAreAListAndAMap) {
    ServiceInstance instance = sample_instance(1);
    instance.tags = {{"traefik.enable", "true"}, {"v2", ""}};
    const Snapshot snapshot = snapshot_of({sample_member("a", {instance, sample_instance(2)})});

    const Document found =
        whole_list(service, snapshot, prod(), {"web", {"traefik.enable=true", "v2"}, {}, {}});
    ASSERT_EQ(found.size(), 1U);
    EXPECT_EQ(found[0]["ServiceTags"], Document::parse(R"(["traefik.enable=true","v2"])"));
    EXPECT_EQ(found[0]["ServiceMeta"]["traefik.enable"], "true");
    EXPECT_EQ(services(snapshot, prod(), {})["web"].size(), 2U);
}

TEST(ConsulDocuments, ACriticalCheckOfTheMachineConcernsItsServices) {
    ServiceInstance disk = sample_instance(1);
    disk.service = "disk";
    disk.tags = {{"consul-check", "Disk usage"}, {"consul-id", "disk"}};
    const auto passing = [&disk] {
        const Snapshot snapshot = snapshot_of({sample_member("a", {disk, sample_instance(1)})});
        EXPECT_EQ(services(snapshot, prod(), {}).size(), 1U) << "the check itself is no service";
        EXPECT_EQ(whole_list(service_health, snapshot, prod(), {"web", {}, false, ""})[0]["Checks"]
                      .size(),
                  3U);
        EXPECT_EQ(node_checks(snapshot, prod(), {"a"})[1]["Name"], "Disk usage");
        return whole_list(service_health, snapshot, prod(), {"web", {}, true, ""}).size();
    };
    EXPECT_EQ(passing(), 1U);
    disk.state = Unhealthy;
    EXPECT_EQ(passing(), 0U);
}

TEST(ConsulDocuments, NodesHaveIdsThatDiffer) {
    const Document found =
        whole_list(nodes, snapshot_of({sample_member("a", {}), sample_member("b", {})}), prod(),
                   {"", {}, false, ""});
    EXPECT_EQ(found[0]["ID"].get<std::string>().size(), 36U);
    EXPECT_NE(found[0]["ID"], found[1]["ID"]);
}

TEST(ConsulDocuments, NearOnesComeFirst) {
    const auto in_zone = [](const char* name, const char* zone) {
        MemberInfo member = sample_member(name, {sample_instance(1)});
        member.zone = zone;
        return member;
    };
    const Snapshot snapshot =
        snapshot_of({in_zone("a", "1"), in_zone("b", "2"), in_zone("c", "2")});
    EXPECT_EQ(ids(whole_list(service_health, snapshot, prod(), {"web", {}, false, "c"})),
              "c/web-1 b/web-1 a/web-1 ");
}

class ConsulApi : public testing::Test {
  protected:
    // Asks, and returns what the request is waiting for.
    HttpWait ask(const std::string& target) {
        HttpRequest request;
        request.method = "GET";
        EXPECT_TRUE(read_target(target, request));
        HttpReply reply = api_.answer(request);
        if (const auto* refusal = std::get_if<HttpResponse>(&reply)) {
            refusal_ = *refusal;
            return {};
        }
        return std::get<HttpWait>(reply);
    }

    int status_of(const std::string& target) {
        refusal_.status = 200;
        ask(target);
        return refusal_.status;
    }

    static std::string index_of(const HttpResponse& response) { return response.headers[0].second; }

    SnapshotBoard board_;
    Api api_{board_, "prod", "a", false};
    HttpResponse refusal_;
};

TEST_F(ConsulApi, AnswersAgainOnlyWhenItsOwnAnswerHasChanged) {
    const MemberInfo web = sample_member("a", {sample_instance(1)});
    const auto first = ask("/v1/health/service/web").next(snapshot_of({web}));
    ASSERT_TRUE(first);
    const std::string index = index_of(*first);
    EXPECT_GT(std::stoull(index), 1'700'000'000'000U) << "it must grow over restarts";

    const HttpWait wait = ask("/v1/health/service/web?index=" + index);
    EXPECT_FALSE(wait.next(snapshot_of({web})));
    ServiceInstance other = sample_instance(1);
    other.service = "db";
    EXPECT_FALSE(wait.next(snapshot_of({sample_member("a", {sample_instance(1), other})})));

    const auto second = wait.next(snapshot_of({sample_member("a", {sample_instance(2)})}));
    ASSERT_TRUE(second);
    EXPECT_GT(std::stoull(index_of(*second)), std::stoull(index));
}

// How often an answer is made anew.
class ConsulAnswers : public testing::Test {
  protected:
    Question about(const std::string& subject) {
        return {subject, subject,
                [this, subject](const Snapshot& snapshot, const auto&...) {
                    ++made_[subject];
                    return AnswerText(snapshot.view->members().size());
                },
                nullptr};
    }

    static MemberInfo offers(const std::string& member, const std::string& service) {
        ServiceInstance instance = sample_instance(1);
        instance.service = service;
        return sample_member(member, {instance});
    }

    void ask_all(const Snapshot& snapshot) {
        made_.clear();
        for (const Question& question :
             {about(subject_of_service("Web")), about(subject_of_service("db")),
              about(subject_of_node("a")), about(subject_of_node("b")), about("")}) {
            answers_.latest(question, snapshot, 1, false);
        }
    }

    Answers answers_{"prod", "a"};
    std::map<std::string, int> made_;  // by subject
};

TEST_F(ConsulAnswers, AChangeConcernsOnlyWhoAsksAboutIt) {
    using Made = std::map<std::string, int>;
    ask_all(snapshot_of({offers("a", "web"), offers("b", "db")}));
    EXPECT_EQ(made_.size(), 5U);
    ask_all(snapshot_of({offers("a", "web"), offers("b", "db")}));
    EXPECT_EQ(made_, (Made{{"", 1}}));

    MemberInfo suspected = offers("b", "db");
    suspected.state = MemberState::Suspect;
    ask_all(snapshot_of({offers("a", "web"), suspected}));
    EXPECT_EQ(made_, (Made{{"", 1}, {"node b", 1}, {"service db", 1}}));
    ask_all(snapshot_of({offers("a", "other"), suspected}));
    EXPECT_EQ(made_, (Made{{"", 1}, {"node a", 1}, {"service web", 1}})) << "it is gone there";
    ask_all(snapshot_of({offers("a", "other")}));
    EXPECT_EQ(made_, (Made{{"", 1}, {"node b", 1}, {"service db", 1}}));
}

TEST_F(ConsulAnswers, AChangeOfAnInstanceLeavesTheOtherServicesOfItsMemberAlone) {
    MemberInfo member = offers("a", "db");
    member.services.push_back(sample_instance(1));
    ask_all(snapshot_of({member}));

    member.services.front().state = Draining;
    ask_all(snapshot_of({member}));

    EXPECT_EQ(made_, (std::map<std::string, int>{{"", 1}, {"node a", 1}, {"service db", 1}}));
}

TEST_F(ConsulAnswers, AChangeOfANodesCheckConcernsAllItsServices) {
    MemberInfo member = offers("a", "disk");
    member.services.front().tags = {{std::string(kCheckTag), "disk"}};
    member.services.push_back(sample_instance(1));
    ask_all(snapshot_of({member}));

    member.services.front().state = Unhealthy;
    ask_all(snapshot_of({member}));

    EXPECT_EQ(made_.count("service web"), 1U);
}

TEST(ConsulLists, EncodeOnlyThePartsOfChangedNodes) {
    int made = 0;
    const auto list = [&made](const AddPart& add) {
        for (const Node& node : {Node{"a", nullptr}, Node{"b", nullptr}, Node{"c", nullptr}}) {
            add({&node, nullptr},
                [&] { return node.name == "a" ? Document::array() : Document::array({++made}); });
        }
    };

    const AnswerText first(list, {{"a", 1}, {"b", 2}, {"c", 3}}, {});
    const AnswerText second(list, {{"a", 1}, {"b", 4}, {"c", 3}}, first);

    EXPECT_EQ(*first.body(), "[1,2]\n");
    EXPECT_EQ(*second.body(), "[3,2]\n");
}

TEST_F(ConsulAnswers, WhatSeveralMembersTellAboutIsAlwaysLookedAt) {
    MemberInfo keeper = offers("c", "db");
    keeper.services[0].tags = {{std::string(kNodeTag), "B"}};
    ask_all(snapshot_of({keeper}));
    ask_all(snapshot_of({keeper, offers("a", "x")}));
    EXPECT_EQ(made_.count("node b") + made_.count("service db"), 2U);
    EXPECT_EQ(made_.count("service web"), 0U);
}

TEST_F(ConsulAnswers, KeepNothingOfAnOldCluster) {
    std::weak_ptr<const SharedView> old;
    for (int i = 0; i < 20; ++i) {
        const Snapshot snapshot = snapshot_of({offers("m" + std::to_string(i), "web")});
        answers_.latest(about("question " + std::to_string(i)), snapshot, 0, true);
        EXPECT_TRUE(i == 0 || old.expired());
        old = snapshot.view;
    }
}

// Takes 1 s.
TEST_F(ConsulAnswers, KeepOnlySoManyBytesOfThem) {
    const Snapshot snapshot = snapshot_of({offers("a", "web")});
    for (int i = 0; i < 40; ++i) {
        Question question = about("question " + std::to_string(i));
        question.answer = [](const auto&...) { return AnswerText(std::string(1 << 20U, 'x')); };
        EXPECT_TRUE(answers_.latest(question, snapshot, 0, true).body);
        EXPECT_LE(answers_.body_bytes(), std::size_t{16} << 20U);
    }
}

TEST_F(ConsulApi, TheIndexGrowsEvenIfTheClockWasSetBack) {
    const std::uint64_t future = 1000 * std::uint64_t{4'000'000'000};
    const HttpWait wait = ask("/v1/catalog/services?index=" + std::to_string(future));
    const auto answer = wait.next(snapshot_of({}));
    ASSERT_TRUE(answer) << "it may have changed since";
    EXPECT_GT(std::stoull(index_of(*answer)), future);
    EXPECT_FALSE(ask("/v1/catalog/services?index=" + index_of(*answer)).next(snapshot_of({})));
}

TEST_F(ConsulApi, EachPathHasItsDocument) {
    ServiceInstance tagged = sample_instance(2, Draining);
    tagged.tags = {{"a", "b"}};
    const Snapshot snapshot =
        snapshot_of({sample_member("a", {sample_instance(1), tagged}),
                     dead_member("b", "2126-06-01"), sample_member("c", {}, MemberState::Left)},
                    {{"b", {sample_instance(1)}}});
    const std::pair<const char*, std::size_t> sizes[] = {
        {"catalog/nodes", 2},        {"catalog/services", 1},    {"catalog/datacenters", 1},
        {"catalog/node/a", 2},       {"catalog/service/web", 3}, {"catalog/service/none", 0},
        {"health/service/web", 3},   {"health/checks/web", 4},   {"health/node/a", 4},
        {"health/state/passing", 4}, {"agent/self", 3},          {"agent/members", 3},
        {"agent/services", 2},       {"agent/checks", 3},        {"status/leader", 1},
        {"status/peers", 1}};
    for (const auto& [path, size] : sizes) {
        const auto answer = ask(std::string("/v1/") + path).next(snapshot);
        ASSERT_TRUE(answer) << path;
        EXPECT_EQ(Document::parse(*answer->body).size(), size) << path << ": " << *answer->body;
    }
    EXPECT_EQ(*ask("/v1/catalog/node/none").next(snapshot)->body, "null\n");
}

TEST_F(ConsulApi, AFilterChoosesEntries) {
    ServiceInstance tagged = sample_instance(2);
    tagged.tags = {{"v2", ""}};
    MemberInfo linux = sample_member("a", {sample_instance(1), tagged});
    linux.tags = {{"os", "linux"}};
    const Snapshot snapshot = snapshot_of({linux, sample_member("b", {sample_instance(1)})});
    const std::pair<const char*, std::size_t> sizes[] = {
        {"catalog/nodes?filter=Meta.os==linux", 1},
        {"catalog/nodes?node-meta=os:linux", 1},
        {"catalog/nodes?node-meta=os:linu", 0},
        {"catalog/services?filter=v3+in+ServiceTags", 0},
        {"catalog/services?filter=v2+in+ServiceTags", 1},
        {"catalog/service/web?filter=v2+in+ServiceTags+or+Node==b", 2},
        {"catalog/service/web?filter=v2+in+ServiceTags&node-meta=os:linux", 1},
        {"health/service/web?filter=Node.Meta.os!=linux", 1},
        {"health/service/web?filter=Service.Locality.Region==x", 0},
        {"health/checks/web?filter=Node==b", 1},
        {"health/node/a?filter=ServiceID==%60%60", 1},
        {"health/state/any?filter=CheckID==serfHealth", 2},
        {"agent/members?filter=Name==b", 1},
        {"agent/members?filter=Tags.os==linux", 1},
        {"catalog/service/web?filter=ServiceTaggedAddresses.wan.Port==80", 0},
        {"agent/services?filter=v2+in+Tags", 1},
        {"agent/checks?filter=ServiceName==x", 0}};
    for (const auto& [path, size] : sizes) {
        const auto answer = ask(std::string("/v1/") + path).next(snapshot);
        ASSERT_TRUE(answer) << path;
        EXPECT_EQ(Document::parse(*answer->body).size(), size) << path << ": " << *answer->body;
    }
    const auto node = ask("/v1/catalog/node/a?filter=v2+in+Tags").next(snapshot);
    EXPECT_EQ(Document::parse(*node->body)["Services"].size(), 1U) << *node->body;
}

TEST_F(ConsulApi, GivesUpWaitingInTime) {
    Snapshot snapshot = snapshot_of({});
    const std::string index = index_of(*ask("/v1/catalog/services").next(snapshot));
    const HttpWait wait = ask("/v1/catalog/services?wait=1m30s&index=" + index);
    snapshot.taken = os_now() + 80s;
    EXPECT_FALSE(wait.next(snapshot));
    snapshot.taken = os_now() + 100s;
    const auto answer = wait.next(snapshot);
    ASSERT_TRUE(answer);
    EXPECT_EQ(index_of(*answer), index);
}

TEST_F(ConsulApi, WhoWaitsForAKeyDoesNotAskAllTheTime) {
    const auto answer = ask("/v1/kv/x?recurse=true").next(snapshot_of({}));
    ASSERT_TRUE(answer);
    EXPECT_EQ(answer->status, 404);
    EXPECT_EQ(*answer->body, "");
    EXPECT_FALSE(ask("/v1/kv/x?recurse=true&index=" + index_of(*answer)).next(snapshot_of({})));
}

TEST_F(ConsulApi, SaysWhatItDoesNotSupport) {
    EXPECT_EQ(status_of("/v1/session/list"), 501);
    EXPECT_EQ(*refusal_.body, "memberd doesn't support GET /v1/session/list\n");
    EXPECT_EQ(status_of("/v1/health/service/web?filter=x"), 400);
    EXPECT_EQ(status_of("/v1/health/service/web?filter=x==1"), 400);
    EXPECT_EQ(*refusal_.body,
              "the filter is wrong: there is no field \"x\" among Node, Service, Checks\n");
    EXPECT_EQ(status_of("/v1/health/service/web?sort=x"), 400);
    EXPECT_EQ(*refusal_.body,
              "memberd doesn't support the parameter `sort` of /v1/health/service/web\n");
    EXPECT_EQ(status_of("/v1/catalog/nodes?dc=other"), 500);
    EXPECT_EQ(status_of("/v1/catalog/nodes?wait=soon"), 400);
    EXPECT_EQ(status_of("/v1/catalog/nodes?index=-1"), 400);
    EXPECT_EQ(status_of("/v1/catalog/nodes?stale&dc=prod&wait=5s"), 200);
}

}  // namespace
}  // namespace memberd::consul
