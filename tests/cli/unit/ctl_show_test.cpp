// What memberctl prints for each document: fixed expected texts, hostile documents, and a width of
// at most a hundred columns.
#include <cstdlib>
#include <string>
#include <vector>

#include <fmt/format.h>
#include <gtest/gtest.h>

#include "cli/commands/checks.hpp"
#include "cli/commands/event_text.hpp"
#include "cli/commands/events.hpp"
#include "cli/commands/info.hpp"
#include "cli/commands/keys.hpp"
#include "cli/commands/leave.hpp"
#include "cli/commands/members.hpp"
#include "cli/commands/ping.hpp"
#include "cli/commands/ring.hpp"
#include "cli/commands/services.hpp"
#include "cli/commands/shown_event.hpp"
#include "cli/commands/status.hpp"
#include "cli/commands/tags.hpp"
#include "cli/commands/version.hpp"
#include "cli/commands/why.hpp"
#include "membership/config/version.hpp"
#include "tests/support/unit/ctl_documents.hpp"

namespace memberd::ctl {
namespace {

// Times are printed in the local time zone, so the tests set UTC.
class CtlShow : public testing::Test {
  protected:
    CtlShow() {
        ::setenv("TZ", "UTC", 1);  // NOLINT(concurrency-mt-unsafe)
        ::tzset();                 // NOLINT(concurrency-mt-unsafe)
    }
};

std::string event_text(const Document& event, const Look& look) {
    return event_line(read_event(event), look);
}

Document five_members() {
    Document unwell = member_document("cedar", "alive");
    unwell["health"] = "unhealthy";
    unwell["since"] = "2026-01-01T00:00:00.000000Z";
    Document suspect = member_document("elm", "suspect");
    suspect["phi"] = 5.25;
    suspect["rtt_ms"] = 0.3126;
    suspect["zone"] = "b";
    suspect["since"] = "2026-01-02T02:59:58.700000Z";
    Document tagged = member_document("ash", "alive");
    tagged["tags"] = {{"role", "store"}, {"version", "7"}};
    tagged["weight"] = 2.5;
    return Document::array({tagged, member_document("birch", "left"), unwell,
                            member_document("dogwood", "dead"), suspect});
}

TEST_F(CtlShow, WhoSetsUpTheStoreOffersNoServiceForPeople) {
    Document ash = member_document("ash", "alive");
    ash["services"] = Document::array({instance_document("ash", "memberd-store-setup", 0)});
    const Document members = Document::array({ash});
    EXPECT_EQ(members_text(members, {}, test_now(), {}).find("memberd-store-setup"),
              std::string::npos);
    EXPECT_EQ(services_text(shown_instances(members, ""), std::nullopt, {}),
              "No service is registered.\n");
    EXPECT_EQ(instances_of(members, "").size(), 1U) << "programs still see it";
}

TEST_F(CtlShow, AMachineThatIsOffDoesNotAcceptANewKey) {
    const Document answer{
        {"in_use", "11111111"},
        {"accepted", Document::array({"11111111", "22222222"})},
        {"members", Document::array({{{"name", "ash"},
                                      {"state", "alive"},
                                      {"key", "11111111"},
                                      {"accepts", Document::array({"11111111", "22222222"})}},
                                     {{"name", "elm"},
                                      {"state", "dead"},
                                      {"key", "11111111"},
                                      {"accepts", Document::array({"11111111"})}}})}};
    const std::string text = keys_text(answer, {});
    EXPECT_NE(text.find("all but elm (dead)"), std::string::npos) << text;
}

TEST_F(CtlShow, AServiceCanBeUnhealthyAlthoughItsChecksPass) {
    const Document reports = Document::array(
        {{{"service", "web"},
          {"source", "web.toml"},
          {"unhealthy", "it listens only on localhost"},
          {"checks", Document::array({{{"name", "port 80"}, {"result", "passed"}}})}}});
    EXPECT_NE(checks_text(reports, {})
                  .find("web is unhealthy all the same: it listens only on localhost.\n"),
              std::string::npos);
}

TEST_F(CtlShow, AFailedCommandOfAServiceFilePointsToTheSandbox) {
    const auto has_hint = [](const char* source, const char* result, const char* reason) {
        const Document check{{"name", "/home/alice/check"}, {"result", result}, {"reason", reason}};
        const Document report{
            {"service", "web"}, {"source", source}, {"checks", Document::array({check})}};
        const std::string text = checks_text(Document::array({report}), {});
        return text.contains("sandbox") && text.contains("SERVICES.md");
    };
    EXPECT_TRUE(has_hint("web.toml", "failed", "exit code 126: Permission denied"));
    EXPECT_TRUE(has_hint("web.toml", "failed", "signal 31"));
    EXPECT_FALSE(has_hint("web.toml", "passed", ""));
    EXPECT_FALSE(has_hint("web.toml", "failed", "status 503"));
    EXPECT_FALSE(has_hint("memberctl run", "failed", "exit code 1"));
}

TEST_F(CtlShow, AnAgentThatStartsLearnsWhoOwnsTheKeys) {
    StartFinder starts;
    const auto event = [](std::uint64_t seq, const std::string& second) {
        return Document{{"seq", seq}, {"time", "2026-01-02T03:04:" + second + ".000000Z"}};
    };
    EXPECT_FALSE(starts.detect_learning(read_event(event(70, "01"))));
    EXPECT_TRUE(starts.detect_learning(read_event(event(2, "02"))));
    EXPECT_TRUE(starts.detect_learning(read_event(event(3, "03"))));
    EXPECT_FALSE(starts.detect_learning(read_event(event(4, "30"))));

    Document ring = event(2, "02");
    ring["type"] = "ring";
    ring["transfers"] = Document::array({{{"from", ""}, {"to", "oak"}, {"share", 1.0}}});
    ShownEvent shown = read_event(ring);
    shown.is_learning = true;
    EXPECT_EQ(event_line(shown, {}).find("nobody"), std::string::npos) << event_line(shown, {});
}

TEST_F(CtlShow, MembersBeginsWithTheProblems) {
    const Document status{{"faults", Document::array({{{"text", "dogwood died."},
                                                       {"next", "memberctl why dogwood"}}})}};
    EXPECT_EQ(members_text(five_members(), {}, test_now(), {}, status),
              "dogwood died.\n"
              "    memberctl why dogwood\n"
              "\n"
              "NAME     STATE    FOR    ADDRESS         ZONE  HEALTH\n"
              "elm      suspect  1 s    127.0.0.1:7751  b     ready\n"
              "dogwood  dead     3 min  127.0.0.1:7751        ready\n"
              "cedar    alive    1 d    127.0.0.1:7751        unhealthy\n"
              "ash      alive    3 min  127.0.0.1:7751        ready\n"
              "birch    left     3 min  127.0.0.1:7751        ready\n");
    Options wide;
    wide.members.wide = true;
    const std::string all = members_text(five_members(), wide, test_now(), {false, 60});
    EXPECT_NE(all.find("5.25  0.313 ms"), std::string::npos) << all;
    EXPECT_NE(all.find("unknown  role=store version=7"), std::string::npos) << all;
}

TEST_F(CtlShow, AServiceOnManyMembersNamesTheUnhealthyOnesFirst) {
    const Document web{{"service", "web"},
                       {"runs", {"a", "b", "c", "d", "e", "f", "g", "h", "i"}},
                       {"unhealthy", Document::array({"z"})}};

    EXPECT_EQ(status_text({{"services", Document::array({web})}}, {}),
              "\nweb  z (unhealthy) a b c d e f g and 2 more\n");
}

TEST_F(CtlShow, MembersShowsServicesAndCauses) {
    Document ash = member_document("ash", "alive");
    ash["services"] = Document::array(
        {instance_document("ash", "web", 8080), instance_document("ash", "store", 5432)});
    ash["services"][1]["state"] = "draining";
    Document elm = member_document("elm", "dead");
    elm["cause"] = "process ended";
    elm["restarts"] = 2;
    EXPECT_EQ(members_text(Document::array({ash, elm}), {}, test_now(), {}),
              "NAME  STATE  FOR    SERVICES                        RESTARTS  CAUSE\n"
              "elm   dead   3 min  -                               2         process ended\n"
              "ash   alive  3 min  web:8080 store:5432 (draining)  0\n");
}

TEST_F(CtlShow, MembersLeavesOutColumnsWithoutInformation) {
    EXPECT_EQ(members_text(Document::array({member_document("ash", "alive")}), {}, test_now(), {}),
              "NAME  STATE  FOR    ADDRESS\n"
              "ash   alive  3 min  127.0.0.1:7751\n");
}

TEST_F(CtlShow, MembersShowsOnlyWhatWasAskedFor) {
    Options options;
    options.members.states = {"dead", "suspect"};
    EXPECT_EQ(asked_for(five_members(), options).size(), 2U);
    options.members.zone = "b";
    EXPECT_EQ(asked_for(five_members(), options)[0]->name, "elm");
    options.members.zone = "nowhere";
    EXPECT_TRUE(members_text(five_members(), options, test_now(), {})
                    .ends_with("No member is like that.\n"));

    Options tags;
    tags.members.tags = {{"role", "store"}, {"version", "7"}};
    EXPECT_EQ(asked_for(five_members(), tags).size(), 1U);
    tags.members.tags.back().second = "8";
    EXPECT_EQ(asked_for(five_members(), tags).size(), 0U);
}

Document info_document() {
    return {{"name", "ash"},
            {"id", "00000000000000aa"},
            {"address", "127.0.0.1:7751"},
            {"bind", "0.0.0.0:7751"},
            {"cluster", "quickstart"},
            {"generation", 7},
            {"incarnation", 2},
            {"zone", "a"},
            {"weight", 1.0},
            {"tags", {{"role", "store"}}},
            {"health", "ready"},
            {"uptime_s", 192.4},
            {"started", "2026-01-02T02:56:48.000000Z"},
            {"joined", true},
            {"members", {{"alive", 4}, {"suspect", 0}, {"dead", 1}, {"left", 0}}},
            {"local_health", 0},
            {"doubt", nullptr},
            {"ring_digest", "0123456789abcdef"},
            {"view_digest", "fedcba9876543210"},
            {"agreement", 0.75},
            {"digests_heard", 4},
            {"digests_equal", 3},
            {"epoch", 4711},
            {"seq", 12},
            {"profile", "lan"},
            {"versions", {{"memberd", "0.1.0"}, {"protocol", 1}, {"local_api", 1}, {"ring", 1}}},
            {"runtime_dir", "/run/memberd"},
            {"data_dir", {{"path", "/var/lib/memberd"}, {"error", nullptr}}},
            {"seeds", Document::array({{{"address", "seed.example:7747"},
                                        {"resolved", Document::array({"10.0.0.7:7747"})},
                                        {"error", nullptr}},
                                       {{"address", "gone.example:7747"},
                                        {"resolved", Document::array()},
                                        {"error", "no such host"}}})}};
}

TEST_F(CtlShow, InfoFitsOnOneScreen) {
    EXPECT_EQ(info_text(info_document(), {}),
              "name          ash\n"
              "id            00000000000000aa, generation 7, incarnation 2\n"
              "address       127.0.0.1:7751 (bound to 0.0.0.0:7751)\n"
              "cluster       quickstart\n"
              "zone          a\n"
              "weight        1\n"
              "tags          role=store\n"
              "up for        3 min, since 2026-01-02 02:56:48\n"
              "members       4 alive, 0 suspect, 1 dead, 0 left\n"
              "joined        yes\n"
              "seed          seed.example:7747 = 10.0.0.7:7747\n"
              "seed          gone.example:7747: no such host\n"
              "health        ready\n"
              "local health  0 (well)\n"
              "ring digest   0123456789abcdef\n"
              "agreement     75.0% (3 of the 4 members heard from lately)\n"
              "view digest   fedcba9876543210\n"
              "profile       lan\n"
              "events        12, epoch 4711\n"
              "runtime dir   /run/memberd\n"
              "data dir      /var/lib/memberd\n"
              "versions      memberd 0.1.0, protocol 1, local api 1, ring 1\n");
}

TEST_F(CtlShow, InfoShowsProblems) {
    Document info = info_document();
    info["joined"] = false;
    info["local_health"] = 1;
    info["doubt"] = "no answers for 2.5 s";
    info["data_dir"]["error"] = "disk full";
    const std::string text = info_text(info, {});
    EXPECT_NE(text.find("joined        no: alone until a seed answers\n"), std::string::npos);
    EXPECT_NE(text.find("local health  1 (may be at fault: no answers for 2.5 s)\n"),
              std::string::npos);
    EXPECT_NE(text.find("problem       ash can't save its state: disk full."), std::string::npos);
    info["data_dir"] = nullptr;
    EXPECT_NE(info_text(info, {}).find("data dir      none: nothing survives a restart\n"),
              std::string::npos);
}

TEST_F(CtlShow, InfoSaysWhichServersAreMissing) {
    Document info = info_document();
    info["missing_servers"] = {"--dns 127.0.0.1:53 can't be used: it is taken"};
    const std::string said =
        "--dns 127.0.0.1:53 can't be used: it is taken. The agent keeps trying.";
    EXPECT_NE(info_text(info, {}).find("missing       " + said), std::string::npos);
}

TEST_F(CtlShow, VersionShowsThatOfBothPrograms) {
    EXPECT_EQ(version_text(Document{{"memberd", "0.1.0"}, {"protocol", 1}}),
              fmt::format("memberctl {}\nagent: memberd 0.1.0, protocol 1\n", kProgramVersion));
    EXPECT_EQ(version_text(Document()),
              fmt::format("memberctl {}\nagent: no answer\n", kProgramVersion));
    EXPECT_EQ(json_line(version_document(Document())),
              fmt::format("{{\"memberctl\":\"{}\",\"agent\":null}}\n", kProgramVersion));
}

TEST_F(CtlShow, RingListsTheLargestShareFirst) {
    const Document ring{
        {"digest", "0123456789abcdef"},
        {"agreement", 1.0},
        {"balance", 1.0312},
        {"members",
         Document::array(
             {{{"name", "ash"}, {"weight", 1.0}, {"zone", ""}, {"vnodes", 160}, {"share", 0.3}},
              {{"name", "elm"}, {"weight", 2.0}, {"zone", ""}, {"vnodes", 320}, {"share", 0.7}}})}};
    EXPECT_EQ(ring_text(ring, {}),
              "digest 0123456789abcdef, agreement 100.0%, balance 1.031\n"
              "NAME  VNODES  WEIGHT  SHARE\n"
              "elm      320       2  70.0%\n"
              "ash      160       1  30.0%\n");
    EXPECT_EQ(ring_text({{"digest", "0"}, {"members", Document::array()}}, {}),
              "digest 0, agreement -, balance -\nThe ring is empty.\n");
}

TEST_F(CtlShow, LookupShowsTheOwnerAndThePreferenceList) {
    const Document lookup = Document::array({{{"key", "user:1"},
                                              {"hash", "00000000000000ff"},
                                              {"owner", "ash"},
                                              {"preference", Document::array({"ash", "elm"})}},
                                             {{"key", "user:2"},
                                              {"hash", "0000000000000100"},
                                              {"owner", nullptr},
                                              {"preference", Document::array()}}});
    EXPECT_EQ(lookup_text(lookup, {}),
              "KEY     HASH              OWNER   PREFERENCE\n"
              "user:1  00000000000000ff  ash     ash, elm\n"
              "user:2  0000000000000100  nobody\n");
    EXPECT_EQ(keys_of_lines("a\n\nb c\r\nd\re"), (std::vector<std::string>{"a", "b c", "d", "e"}));
    EXPECT_TRUE(keys_of_lines("").empty());
}

TEST_F(CtlShow, PlanShowsWhatMovesBetweenWhom) {
    const Document plan{
        {"moved_share", 0.25},
        {"balance_before", 1.02},
        {"balance_after", 1.04},
        {"transfers", Document::array({{{"from", "ash"}, {"to", "elm"}, {"share", 0.05}},
                                       {{"from", "birch"}, {"to", "elm"}, {"share", 0.2}}})}};
    EXPECT_EQ(plan_text(plan, {}),
              "25.0% of the keys would move; balance 1.020 before, 1.040 after\n"
              "FROM   TO   SHARE\n"
              "birch  elm  20.0%\n"
              "ash    elm   5.0%\n");
    EXPECT_EQ(plan_text({{"moved_share", 0.1}, {"evened_share", 0.004}}, {}),
              "10.0% of the keys would move; balance - before, - after\n"
              "0.4% of the keys would move within two minutes, to even out shares\n");
}

TEST_F(CtlShow, TablesHaveTheWeightThatPeopleHaveSet) {
    EXPECT_EQ(weight_of(read_member({{"weight", 1.043}, {"set_weight", 1.0}})), "1");
    EXPECT_EQ(weight_of(read_member({{"weight", 2.0}})), "2") << "as in an early stored event";
    ServiceInstance instance;
    instance.weight_milli = 460;
    instance.requests_milli = 500;
    EXPECT_EQ(weight_of(instance), "0.5");
    instance.weight_milli = 0;
    EXPECT_EQ(weight_of(instance), "0") << "it owns no keys";
}

TEST_F(CtlShow, EachEventIsOneLine) {
    Document member = member_document("ash", "alive");
    member["zone"] = "a";
    member["tags"] = {{"role", "store"}};
    const Document dead{
        {"seq", 3}, {"time", "2026-01-02T03:04:05.678901Z"}, {"type", "dead"}, {"member", member}};
    // The agent has heard of this death only now.
    EXPECT_EQ(event_text(dead, {}),
              "03:04:05.678  dead       ash  127.0.0.1:7751, zone a, since 2026-01-02 02:56:48");
    Document updated = dead;
    updated["type"] = "updated";
    EXPECT_EQ(event_text(updated, {}),
              "03:04:05.678  updated    ash  127.0.0.1:7751, zone a, ready, weight 1, role=store");
    EXPECT_EQ(event_line(snapshot_event(read_member(member), 9), {}),
              "02:56:48.000  alive      ash  127.0.0.1:7751, zone a  (present)");
    EXPECT_EQ(json_line(snapshot_event(read_member(member), 9).document()),
              json_line({{"seq", 9},
                         {"time", member["since"]},
                         {"type", "alive"},
                         {"snapshot", true},
                         {"member", to_document(read_member(member))}}));
    EXPECT_EQ(
        event_text(gap_event({false, true, false, 12}, 20, test_now()), {}),
        "03:00:00.000  gap        events 13 to 20 were missed; a list of all members follows");
    EXPECT_EQ(event_text({{"seq", 1}, {"type", "of-a-later-version"}}, {}), "-  of-a-lat…  ");
}

TEST_F(CtlShow, ARingEventShowsHowMuchMoved) {
    const Document event{{"seq", 4},
                         {"time", "2026-01-02T03:04:05.678901Z"},
                         {"type", "ring"},
                         {"digest", "0123456789abcdef"},
                         {"part", 1},
                         {"parts", 1},
                         {"truncated", false},
                         {"moved", Document::array({{{"start", "f000000000000000"},
                                                     {"end", "1000000000000000"},
                                                     {"from", "ash"},
                                                     {"to", "elm"}},
                                                    {{"start", "2000000000000000"},
                                                     {"end", "6000000000000000"},
                                                     {"from", "ash"},
                                                     {"to", ""}}})}};
    EXPECT_EQ(event_text(event, {}),
              "03:04:05.678  ring       37.5% of the keys moved: 25.0% ash to nobody, 12.5% "
              "ash to elm; digest 012…");
    Document whole = event;
    whole["moved"] = Document::array(
        {{{"start", "0000000000000007"}, {"end", "0000000000000007"}, {"from", "a"}, {"to", "b"}}});
    EXPECT_NE(event_text(whole, {}).find("100.0% of the keys moved"), std::string::npos);
    whole["truncated"] = true;
    EXPECT_NE(event_text(whole, {}).find("any key may have moved"), std::string::npos);
}

TEST_F(CtlShow, ALinkEventShowsWhoDoesNotAnswer) {
    Document link{{"seq", 3},
                  {"time", "2026-01-02T03:04:05.678901Z"},
                  {"type", "link"},
                  {"state", "broken"},
                  {"member", member_document("ash", "alive")}};
    EXPECT_EQ(event_text(link, {}),
              "03:04:05.678  link       ash  broken: it answers others, but not this agent");
    link["state"] = "mended";
    EXPECT_EQ(event_text(link, {}),
              "03:04:05.678  link       ash  mended: it answers this agent again");
}

TEST_F(CtlShow, ARoundTripIsSummarised) {
    EXPECT_EQ(summary_text(summary_of({0.4, std::nullopt, 0.2, 9.0})),
              "3 of 4 pings answered; round trip min 0.200 ms, median 0.400 ms, max 9.00 ms\n");
    EXPECT_EQ(*summary_of({1.0, 2.0}).median_ms, 1.5);
    EXPECT_EQ(summary_text(summary_of({std::nullopt})), "0 of 1 ping answered\n");
    EXPECT_EQ(leave_text(4, 4), "Left; 4 of 4 other members acknowledged it.\n");
    EXPECT_EQ(leave_text(0, 0), "Left; there was no other member to acknowledge it.\n");
    EXPECT_EQ(tags_answer_text({{"tags", {{"a", "b"}}}}, {}), "tags: a=b\n");
    EXPECT_EQ(tags_answer_text({{"tags", Document::object()}}, {}), "no tags\n");
}

// Everything that memberctl can print for one document.
std::vector<std::string> all_texts(const Document& document, const Look& look) {
    const Document list = Document::array({document, document});
    return {members_text(list, {}, test_now(), look),
            info_text(document, look),
            ring_text(document, look),
            lookup_text(list, look),
            plan_text(document, look),
            why_text({document, document, read_events(list)}, false, test_now(), look),
            why_text({document, document, read_events(list)}, true, test_now(), look),
            services_text(shown_instances(list, ""), read_events(list), look),
            instances_text(shown_instances(list, ""), look),
            event_text(document, look) + '\n',
            event_line(snapshot_event(read_member(document), 1), look) + '\n',
            tags_answer_text(document, look)};
}

TEST_F(CtlShow, NothingIsWiderThanAHundredColumnsEvenWithLongNames) {
    for (const std::string& piece : {std::string("x"), std::string("\xE6\x9D\xB1"),
                                     std::string("\xC3\xBC"), std::string("x \x1b\n")}) {
        std::string name;
        for (int i = 0; i < 400; ++i) {
            name += piece;
        }
        Document hostile = info_document();
        const Document suspect = member_document(name, "suspect");
        for (const auto& [key, value] : suspect.items()) {
            hostile[key] = value;
        }
        for (const char* key :
             {"name", "state", "address", "zone", "health", "doubt", "cluster", "id", "digest",
              "ring_digest", "key", "owner", "bind", "runtime_dir"}) {
            hostile[key] = name;
        }
        hostile["type"] = name;
        hostile["tags"] = {{name, name}, {"k", name}};
        hostile["preference"] = Document::array({name, name});
        hostile["seeds"] = Document::array({{{"address", name}, {"error", name}}});
        hostile["evidence"] = Document::array({{{"kind", "suspected"}, {"text", name}},
                                               {{"kind", "helper-nack"}, {"source", name}},
                                               {{"kind", "helper-nack"}, {"other", name}},
                                               {{"kind", "declared-dead"}, {"other", name}}});
        hostile["asked"] = Document::array({name, "b"});
        hostile["weight"] = 1e300;
        hostile["phi"] = 1e300;
        hostile["rtt_ms"] = 1e300;
        hostile["moved"] =
            Document::array({{{"start", "1"}, {"end", "2"}, {"from", name}, {"to", name}}});
        Document row = member_document(name, "alive");
        row["share"] = 1e300;
        row["from"] = name;
        row["to"] = name;
        hostile["members"] = Document::array({row});
        hostile["services"] = Document::array({instance_document(name, name, 80)});
        hostile["transfers"] = Document::array({row});
        for (const std::size_t columns : {100U, 40U}) {
            for (const std::string& text : all_texts(hostile, {false, columns})) {
                EXPECT_LE(widest_line(text), columns == 100 ? 100U : 90U) << text;
                EXPECT_EQ(text.find('\x1b'), std::string::npos) << text;
            }
        }
    }
}

TEST_F(CtlShow, DocumentsOfAWrongFormCauseNoCrash) {
    const std::vector<Document> shapes{Document(),
                                       Document(true),
                                       Document(-1),
                                       Document(1.5),
                                       Document("text"),
                                       Document::array(),
                                       Document::array({Document(), 1, "x", Document::object()}),
                                       Document::object()};
    for (const Document& shape : shapes) {
        for (const std::string& text : all_texts(shape, {})) {
            EXPECT_FALSE(text.empty());
        }
        // The right keys with values of the wrong type.
        Document wrong = info_document();
        const Document alive = member_document("a", "alive");
        for (const auto& [key, value] : alive.items()) {
            wrong[key] = value;
        }
        for (const char* key : {"digest", "moved", "members", "transfers", "evidence", "preference",
                                "type", "time"}) {
            wrong[key] = nullptr;
        }
        for (auto& [key, value] : wrong.items()) {
            value = shape;
        }
        for (const std::string& text : all_texts(wrong, {})) {
            EXPECT_FALSE(text.empty());
        }
    }
}

TEST_F(CtlShow, AListMayLackFieldsButAnUnknownStateIsNotTakenForAlive) {
    Document members = five_members();
    members[0]["services"] = Document::array({instance_document("ash", "web", 80)});
    members[0].erase("id");
    members[0]["services"][0].erase("number");
    EXPECT_TRUE(MemberList(members).is_understood());

    members[0]["state"] = "idle";
    EXPECT_FALSE(MemberList(members).is_understood());
}

TEST_F(CtlShow, MembersAsJsonHaveAllThatALaterAgentSends) {
    Document members = five_members();
    members[0]["later"] = {1.0, 0.1, -3, UINT64_MAX, true, nullptr, "\n", Document::object()};
    Options watching;
    watching.members.watch = true;
    for (const Document& list : {members, Document::array({members[0]}), Document::array()}) {
        EXPECT_EQ(members_json(list, {}, {}), pretty_json(list));
        EXPECT_EQ(members_json(list, watching, {}), json_line(list));
    }
}

TEST_F(CtlShow, JsonIsValidEvenWithInvalidBytes) {
    const Document broken{{"name", "\xFF\xFE"}};
    EXPECT_EQ(json_line(broken), "{\"name\":\"\xEF\xBF\xBD\xEF\xBF\xBD\"}\n");
    EXPECT_EQ(pretty_json(Document::array()), "[]\n");
}

}  // namespace
}  // namespace memberd::ctl
