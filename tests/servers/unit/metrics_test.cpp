// The names, labels and values of /metrics.
#include "membership/servers/http/metrics.hpp"

#include <set>
#include <sstream>
#include <string>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "membership/addons/status/status_tags.hpp"

namespace memberd {
namespace {

std::string first_scrape(const Snapshot& snapshot, const ProcessUsage& usage) {
    StatusCounter counter;
    return metrics_text(snapshot, usage, counter);
}

using testing::HasSubstr;
using testing::Not;

Snapshot snapshot_of(const std::vector<MemberInfo>& list) {
    Members members;
    for (const MemberInfo& member : list) {
        members.emplace(member.name, member);
    }
    Snapshot snapshot;
    snapshot.view = std::make_shared<const SharedView>(View(1, 7, "", std::move(members)));
    snapshot.lost_services = std::make_shared<const LostServices>();
    snapshot.info = Document{{"name", "a\"b\\c\n"},
                             {"cluster", "prod"},
                             {"joined", true},
                             {"doubt", nullptr},
                             {"members", {{"alive", 3}, {"suspect", 0}, {"dead", 2}, {"left", 1}}},
                             {"counters", {{"sent_bytes", 12345678901.0}}},
                             {"data_dir", {{"path", "/x"}, {"error", "full"}}}};
    return snapshot;
}

TEST(Metrics, FollowTheDocumentOfInfo) {
    const std::string text = first_scrape(snapshot_of({}), {1.5, 2048, 12});

    EXPECT_THAT(text, HasSubstr("memberd_info{cluster=\"prod\",member=\"a\\\"b\\\\c\\n\",version"));
    EXPECT_THAT(text, HasSubstr("\nmemberd_members{state=\"dead\"} 2\n"));
    EXPECT_THAT(text, HasSubstr("\nmemberd_joined 1\n"));
    EXPECT_THAT(text, HasSubstr("\nmemberd_in_doubt 0\n"));
    EXPECT_THAT(text, HasSubstr("\nmemberd_data_dir_writable 0\n"));
    EXPECT_THAT(text, HasSubstr("\nmemberd_sent_bytes_total 12345678901\n"));
    EXPECT_THAT(text, HasSubstr("\nprocess_cpu_seconds_total 1.5\n"));
    EXPECT_THAT(text, Not(HasSubstr("memberd_probes_total")));  // Info didn't tell.
}

TEST(Metrics, EachNameIsDescribedOnce) {
    std::istringstream lines(first_scrape(snapshot_of({}), {}));
    std::set<std::string> described;
    for (std::string line; std::getline(lines, line);) {
        if (line.starts_with("# HELP ")) {
            EXPECT_TRUE(described.insert(line.substr(7, line.find(' ', 7) - 7)).second) << line;
        } else if (!line.starts_with('#')) {
            EXPECT_TRUE(described.contains(line.substr(0, line.find_first_of("{ ")))) << line;
        }
    }
    EXPECT_GT(described.size(), 5U);
}

TEST(Metrics, AServiceWithoutReadyInstancesIsZeroAndNotAbsent) {
    MemberInfo ash;
    ash.name = "ash";
    ServiceInstance instance;
    instance.service = "web";
    instance.state = ServiceState::Draining;
    ash.services.push_back(instance);
    MemberInfo dead;
    dead.name = "dead";
    dead.state = MemberState::Dead;
    Snapshot snapshot = snapshot_of({ash, dead});
    instance.service = "kv";
    snapshot.lost_services =
        std::make_shared<const LostServices>(LostServices{{"dead", {instance, instance}}});

    const std::string text = first_scrape(snapshot, {});

    EXPECT_THAT(text, HasSubstr("memberd_service_instances{service=\"web\",state=\"ready\"} 0\n"));
    EXPECT_THAT(text,
                HasSubstr("memberd_service_instances{service=\"web\",state=\"draining\"} 1\n"));
    EXPECT_THAT(text, HasSubstr("memberd_service_instances{service=\"kv\",state=\"ready\"} 0\n"));
    EXPECT_THAT(text, HasSubstr("memberd_service_instances{service=\"kv\",state=\"lost\"} 2\n"));
}

TEST(Metrics, ADeclaredServiceWithoutInstancesIsDownUnlessTheAgentCannotTell) {
    MemberInfo ash;
    ash.name = "ash";
    Snapshot snapshot = snapshot_of({ash});
    snapshot.expected = std::make_shared<const Expectations>(Expectations{
        std::make_shared<const Declarations>(Declarations{{"birch", {1, {"db"}, {}, "7"}}})});
    snapshot.unserved_services = std::make_shared<const MissingServices>(
        MissingServices{{"db", os_now() - std::chrono::minutes(1)}});

    const std::string text = first_scrape(snapshot, {});

    EXPECT_THAT(text, HasSubstr("memberd_service_instances{service=\"db\",state=\"ready\"} 0\n"));
    EXPECT_THAT(text, HasSubstr("memberd_service_instances{service=\"db\",state=\"lost\"} 1\n"));
    EXPECT_THAT(text, HasSubstr("\nmemberd_service_down{service=\"db\"} 1\n"));
    EXPECT_THAT(text, HasSubstr("\nmemberd_store_fault_level 2\n"));
    snapshot.info["problem_kind"] = "alone";
    EXPECT_THAT(first_scrape(snapshot, {}), Not(HasSubstr("memberd_service_down")));
}

TEST(Metrics, TellWhatFailsAndWhoTakesOver) {
    MemberInfo ash;
    ash.name = "ash";
    const StatusTags facts{
        {{"api", FailedProgram::Kind::Own, "its check fails", 1, "2026-12-24T15:02:03Z"}},
        {"single"},
        {"db"}};
    for (const auto& [key, value] : tags_of(facts)) {
        ash.tags[key] = value;
    }
    Snapshot snapshot = snapshot_of({ash});
    snapshot.service_starts = std::make_shared<const ServiceStarts>(ServiceStarts{{"db", 7}});
    snapshot.info["jobs"] = Document::array(
        {{{"name", "report"}, {"result", "done"}, {"ended_s", 1790000000}, {"period_s", 72000}}});

    const std::string text = first_scrape(snapshot, {});

    EXPECT_THAT(text,
                HasSubstr("memberd_service_instances{service=\"api\",state=\"unhealthy\"} 1\n"));
    EXPECT_THAT(text, HasSubstr("\nmemberd_turn_standbys{service=\"db\"} 1\n"));
    EXPECT_THAT(text, HasSubstr("\nmemberd_turn_standbys{service=\"single\"} 0\n"));
    EXPECT_THAT(text, HasSubstr("\nmemberd_turns_total{service=\"db\"} 7\n"));
    EXPECT_THAT(text, HasSubstr("\nmemberd_faults{level=\"unserved\"} 1\n"));
    EXPECT_THAT(text, HasSubstr("\nmemberd_job_end_seconds{name=\"report\",result=\"done\"} "
                                "1790000000\n"));
}

TEST(Metrics, EachServiceHasSeriesOfItsOwn) {
    std::vector<MemberInfo> members(30);
    for (std::size_t i = 0; i < members.size(); ++i) {
        members[i].name = "m" + std::to_string(i);
        for (std::size_t k = 0; k < 64; ++k) {
            ServiceInstance instance;
            instance.service = "s" + std::to_string(i * 64 + k);
            members[i].services.push_back(instance);
        }
    }
    const std::string text = first_scrape(snapshot_of(members), {});
    std::size_t series = 0;
    for (std::size_t at = 0;
         (at = text.find("\nmemberd_service_instances{", at)) != std::string::npos; ++at) {
        ++series;
    }
    EXPECT_EQ(series, 4U * 1920U);
    EXPECT_THAT(text, HasSubstr("\nmemberd_services 1920\n"));
}

}  // namespace
}  // namespace memberd
