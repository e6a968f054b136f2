// What `memberctl why --service` says about the moves of a service.
#include <sstream>
#include <string>

#include <gtest/gtest.h>

#include "cli/commands/why_service.hpp"

namespace memberd::ctl {
namespace {

Document instance_of_db(const std::string& state, const std::string& reason) {
    return {{"service", "db"}, {"state", state}, {"reason", reason}};
}

Document member_with(const std::string& name, const Document& services) {
    return {{"name", name}, {"state", "alive"}, {"services", services}};
}

std::string at_second(int second) {
    return "2026-01-02T03:00:" + std::string(second < 10 ? "0" : "") + std::to_string(second) +
           ".000000Z";
}

// An event about the service `db` on a member.
Document service_event(int second,
                       const std::string& member,
                       const std::string& change,
                       const std::string& reason = "") {
    const Document instance = instance_of_db(reason.empty() ? "ready" : "draining", reason);
    return {
        {"time", at_second(second)},
        {"type", "service"},
        {"change", change},
        {"instance", instance},
        {"member",
         member_with(member, change == "ended" ? Document::array() : Document::array({instance}))},
    };
}

Document death(int second, const std::string& member) {
    return {{"time", at_second(second)},
            {"type", "dead"},
            {"member", {{"name", member}, {"cause", "process ended"}}}};
}

TEST(CtlWhyService, EachMoveHasItsReason) {
    const ServiceCase about{
        "db", Document::array({{{"member", "oak"}}}),
        read_events(
            {service_event(1, "ash", "started"), service_event(10, "ash", "changed", "it moves"),
             service_event(11, "ash", "ended", "it moves"), service_event(12, "elm", "started"),
             death(30, "elm"), service_event(35, "oak", "started")})};

    const std::string text =
        why_service_text(about, *parse_time("2026-01-02T03:01:00Z"), Look{false, 100});

    EXPECT_EQ(text.substr(0, text.find(" since")), "oak has db");
    EXPECT_NE(text.find("(25 s)"), std::string::npos) << text;
    EXPECT_NE(text.find("ash no longer has it: it moves\n"), std::string::npos) << text;
    EXPECT_NE(text.find("elm takes it, after 1 s\n"), std::string::npos) << text;
    EXPECT_NE(text.find("elm no longer has it: the member died (process ended)\n"),
              std::string::npos)
        << text;
    EXPECT_NE(text.find("oak takes it, after 5 s\n"), std::string::npos) << text;
}

TEST(CtlWhyService, AnAgentThatWasAwayIsNoMove) {
    const Document history{service_event(1, "ash", "started"), death(2, "ash"),
                           service_event(5, "ash", "started")};

    const auto terms = terms_of("db", read_events(history));

    ASSERT_EQ(terms.size(), 1U);
    EXPECT_FALSE(terms[0].end);
}

// What an agent sees when it starts again.
Document seen(int second, const std::string& member, bool has_db) {
    const Document services =
        has_db ? Document::array({instance_of_db("ready", "")}) : Document::array();
    return {
        {"time", at_second(second)}, {"type", "alive"}, {"member", member_with(member, services)}};
}

TEST(CtlWhyService, ARestartOfAnAgentIsNoMove) {
    Document again = seen(30, "elm", false);
    again["seq"] = 1;  // The agent that is asked has restarted.
    Document history{seen(1, "elm", true), again, service_event(31, "elm", "started")};
    EXPECT_EQ(terms_of("db", read_events(history)).size(), 1U);

    // Elm's agent has restarted, and its job says too late that it runs.
    Document updated = seen(30, "elm", true);
    updated["member"]["id"] = "2";
    Document ended = service_event(35, "elm", "ended");
    Document started = service_event(36, "elm", "started");
    ended["member"]["id"] = started["member"]["id"] = "2";
    history = {seen(1, "elm", true), updated, ended, started};
    history[0]["member"]["id"] = "1";
    EXPECT_EQ(terms_of("db", read_events(history)).size(), 1U);

    // But the job itself has restarted if the agent ran all the time.
    history = {seen(1, "elm", true), service_event(35, "elm", "ended"),
               service_event(36, "elm", "started")};
    EXPECT_EQ(terms_of("db", read_events(history)).size(), 2U);
}

TEST(CtlWhyService, OnlyOneHasItAtATimeThoughTheAgentWasAwayWhenItMoved) {
    const Document history{seen(1, "ash", true),  seen(1, "elm", false),  seen(30, "ash", false),
                           seen(30, "elm", true), seen(55, "elm", false), seen(55, "oak", true)};

    const auto terms = terms_of("db", read_events(history));

    ASSERT_EQ(terms.size(), 3U);
    EXPECT_FALSE(terms[0].begin);
    EXPECT_TRUE(terms[0].end);
    EXPECT_TRUE(terms[1].begin);
    EXPECT_TRUE(terms[1].end);
    EXPECT_TRUE(terms[2].begin);
    EXPECT_FALSE(terms[2].end);
}

TEST(CtlWhyService, WithoutALeaseAnEndAndADeathAreToldButNoRestartOfAnAgent) {
    Document history{seen(1, "ash", true),   seen(1, "elm", true),
                     seen(20, "ash", false), service_event(21, "ash", "started"),
                     death(40, "elm"),       service_event(50, "ash", "ended")};
    history[2]["seq"] = 1;

    const std::string text =
        why_service_text({"db", Document::array(), read_events(history)},
                         *parse_time("2026-01-02T03:01:00Z"), Look{false, 100});

    std::string words;
    std::istringstream lines(text);
    for (std::string line; std::getline(lines, line);) {
        words += line.substr(!line.contains("  ") ? 0 : line.find("  ") + 2) + '\n';
    }
    EXPECT_EQ(words,
              "db has no ready instance.\n\n"
              "ash/db/1 is ready\n"
              "elm/db/1 is ready\n"
              "elm/db/1 is no longer listed: the member died (process ended)\n"
              "ash/db/1 has ended\n");
}

Document tagged(Document event, const std::string& key, const std::string& value = "db") {
    event["member"]["tags"][key] = value;
    return event;
}

TEST(CtlWhyService, OnlyAHolderTakesIt) {
    const Document history{service_event(1, "ash", "started"), service_event(2, "elm", "started"),
                           tagged(seen(8, "ash", true), "memberd-turns"),
                           tagged(service_event(9, "elm", "ended"), "memberd-waits")};

    const auto terms = terms_of("db", read_events(history));

    ASSERT_EQ(terms.size(), 1U);
    EXPECT_EQ(terms[0].member, "ash");
    EXPECT_EQ(terms[0].begin, parse_time(at_second(8)));
}

TEST(CtlWhyService, ACandidatesTermMayEndBeforeItIsAnnounced) {
    const Document history{tagged(seen(1, "ash", false), "memberd-waits"),
                           service_event(20, "ash", "started"), service_event(21, "ash", "ended")};

    EXPECT_EQ(terms_of("db", read_events(history)).size(), 1U);
}

TEST(CtlWhyService, AReplacedHolderThatReturnsWithItsOldInstanceTakesNothing) {
    const Document history{tagged(service_event(1, "ash", "started"), "memberd-turns"),
                           death(20, "ash"), service_event(22, "elm", "started"),
                           tagged(seen(30, "ash", true), "memberd-turns"),
                           service_event(31, "ash", "ended")};

    const auto terms = terms_of("db", read_events(history));

    ASSERT_EQ(terms.size(), 2U);
    EXPECT_EQ(terms[1].member, "elm");
}

TEST(CtlWhyService, AnAnnouncedReasonBelongsToOneTermOfOneService) {
    const std::string failed = "T1 db/its check fails: status 404";
    const Document history{
        service_event(1, "ash", "started"), service_event(20, "ash", "ended"),
        tagged(service_event(21, "ash", "started"), "memberd-ended-1", failed),
        tagged(tagged(service_event(30, "ash", "ended"), "memberd-ended-2", failed),
               "memberd-ended-1", "T2 web/its unit has failed")};

    const auto terms = terms_of("db", read_events(history));

    ASSERT_EQ(terms.size(), 2U);
    EXPECT_EQ(terms[0].reason, "its check fails: status 404");
    EXPECT_EQ(terms[1].reason, "");
}

TEST(CtlWhyService, LateNewsOfAnEndShowsNoSecondHolder) {
    const ServiceCase about{"db", Document::array({{{"member", "elm"}}}),
                            read_events({service_event(1, "ash", "started"),
                                         service_event(10, "elm", "started"), death(11, "ash")})};

    const std::string text = why_service_text(about, *parse_time(at_second(59)), Look{false, 100});

    EXPECT_LT(text.find("ash no longer has it"), text.find("elm takes it")) << text;
}

// The lines of the timeline, without their times.
std::string timeline(const std::string& holder, const Document& history) {
    const ServiceCase about{"db", Document::array({{{"member", holder}}}), read_events(history)};
    std::istringstream lines(why_service_text(about, *parse_time(at_second(59)), Look{false, 100}));
    std::string words;
    for (std::string line; std::getline(lines, line);) {
        words += !line.contains("  ") ? "" : line.substr(line.find("  ") + 2) + '\n';
    }
    return words;
}

Document held(Document event) {
    return tagged(std::move(event), "memberd-turns");
}

TEST(CtlWhyService, ARestartOfTheProgramUnderOneLeaseIsNoMove) {
    Document history{held(service_event(1, "ash", "started")),
                     held(service_event(20, "ash", "ended")),
                     held(service_event(25, "ash", "started"))};
    EXPECT_EQ(timeline("ash", history), "ash takes it\n");

    history.insert(history.begin() + 2, seen(21, "ash", false));
    EXPECT_EQ(timeline("ash", history),
              "ash takes it\nash no longer has it: it ended\nash takes it, after 5 s\n");
}

TEST(CtlWhyService, AHolderThatRestartsWithItsAgentIsNoSecondHolder) {
    Document history{held(service_event(1, "ash", "started")),
                     held(service_event(20, "elm", "started")),
                     seen(21, "ash", true),
                     service_event(25, "ash", "ended"),
                     service_event(40, "elm", "ended", "it moves"),
                     held(service_event(40, "ash", "started"))};
    history[0]["member"]["id"] = "1";
    for (const std::size_t index : {2U, 3U, 5U}) {
        history[index]["member"]["id"] = "2";
    }

    EXPECT_EQ(timeline("ash", history),
              "ash takes it\nash no longer has it: it ended while an agent was restarting\n"
              "elm takes it\nelm no longer has it: it moves\nash takes it\n");
}

TEST(CtlWhyService, AHolderKeepsItsLeaseWhileItsAgentIsStopped) {
    Document left = held(seen(10, "ash", false));
    left["type"] = "left";
    Document history{held(service_event(1, "ash", "started")), left};
    const std::string stopped =
        "ash takes it\nthe agent of ash was stopped, which doesn't end a lease\n";
    EXPECT_EQ(timeline("ash", history), stopped);

    history.push_back(held(service_event(30, "elm", "started")));
    history.push_back(tagged(seen(40, "ash", false), "memberd-ended-1", "T1 db/it was moved"));
    EXPECT_EQ(timeline("elm", history),
              stopped + "ash no longer has it: it was moved\nelm takes it\n");
}

TEST(CtlWhyService, SaysIfNothingIsKnown) {
    const ServiceCase about{"db", Document::array(), {}};

    EXPECT_EQ(why_service_text(about, WallTime(), Look{false, 100}),
              "No member runs db now.\nThe agent has seen no move. It doesn't see locks.\n");
}

}  // namespace
}  // namespace memberd::ctl
