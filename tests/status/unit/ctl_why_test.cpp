// What `memberctl why` says about a member, for the evidence that several members have recorded.
#include <algorithm>
#include <cstdlib>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "cli/commands/why.hpp"
#include "membership/view.hpp"
#include "tests/support/unit/ctl_documents.hpp"

namespace memberd::ctl {
namespace {

struct EventRow {
    const char* time;  // seconds after 02:59
    const char* source;
    const char* kind;
    const char* other = "";
    double age_ms = 0;
};

// A Case, as the agent sends it.
struct Answers {  // NOLINT(bugprone-exception-escape): moving a Document doesn't throw
    Document why;
    Document overview;
    Document history;
};

class CtlWhy : public testing::Test {
  protected:
    CtlWhy() {
        ::setenv("TZ", "UTC", 1);  // NOLINT(concurrency-mt-unsafe)
        ::tzset();                 // NOLINT(concurrency-mt-unsafe)
    }

    // The question is about oak, and ash is asked.
    static Answers oak(const std::string& state, const std::vector<EventRow>& rows) {
        Document evidence = Document::array();
        for (const EventRow& row : rows) {
            evidence.push_back({{"time", std::string("2026-01-02T02:59:") + row.time + "000Z"},
                                {"source", row.source},
                                {"kind", row.kind},
                                {"other", row.other},
                                {"age_ms", row.age_ms},
                                {"text", std::string(row.source) + ' ' + row.kind}});
        }
        Document member = member_document("oak", state);
        member["address"] = "192.0.2.13:7747";
        member["since"] = "2026-01-02T02:59:20.000000Z";
        Members members;
        for (const char* name : {"ash", "elm"}) {
            members[name] = *member_from_document(member_document(name, "alive"));
            members[name].services = {{.service = "store", .port = 5432, .reason = "", .tags = {}}};
        }
        members["oak"] = *member_from_document(member);
        Answers about;
        about.why = {{"name", "oak"},
                     {"agent", "ash"},
                     {"state", state},
                     {"asked", Document::array({"elm", "oak"})},
                     {"answered", Document::array({"elm"})},
                     {"evidence", std::move(evidence)}};
        about.overview = to_snapshot(View(1, 1, "0123456789abcdef", std::move(members)));
        about.history = Document::array();
        return about;
    }

    static std::string text(const Answers& about, bool is_verbose = false) {
        return why_text({about.why, about.overview, read_events(about.history)}, is_verbose,
                        test_now(), {});
    }

    const std::vector<EventRow> killed_{
        {"18.644", "ash", "link-lost"},
        {"18.644", "elm", "link-lost"},
        {"18.944", "ash", "ping-unanswered"},
        {"19.145", "elm", "suspected"},
        {"19.150", "ash", "suspected-by", "elm"},
        {"19.200", "ash", "suspected"},
        {"19.644", "elm", "declared-dead", "ash"},
        {"19.644", "elm", "declared-dead", "elm"},
        {"19.650", "ash", "heard-dead", "elm"},
    };
};

TEST_F(CtlWhy, BeginsWithTheAnswer) {
    Answers about = oak("dead", killed_);
    about.history = Document::array(
        {{{"type", "alive"}, {"member", member_document("oak", "alive")}},
         {{"type", "dead"}, {"member", member_document("oak", "dead")}},
         {{"type", "ring"},
          {"moved_share", 0.31},
          {"transfers", Document::array({{{"from", "oak"}, {"to", "ash"}, {"share", 0.15}},
                                         {{"from", "oak"}, {"to", "elm"}, {"share", 0.16}}})}}});
    EXPECT_EQ(text(about),
              "oak has been dead since 02:59:20 (40 s).\n"
              "  Cause   its connections to both members closed at once: the process ended\n"
              "  Agreed  2 of 2 members\n"
              "  Impact  31 % of the keys moved: elm 16 %, ash 15 %\n"
              "  Next    on 192.0.2.13: systemctl status memberd; journalctl -u memberd\n"
              "\n"
              "02:59:18.644  connections closed, seen by ash and elm\n"
              "02:59:19.145  suspected by ash and elm\n"
              "02:59:19.644  declared dead by elm\n");
    EXPECT_NE(text(about, true).find("\n02:59:19.150  ash suspected-by\n"), std::string::npos);
}

TEST_F(CtlWhy, NamesTheSameCauseAsTheListOfMembers) {
    Answers about = oak("dead", {{"18.644", "ash", "link-lost"},
                                 {"18.944", "elm", "ping-unanswered"},
                                 {"19.200", "yew", "suspected"}});
    EXPECT_NE(text(about).find("no connection closed"), std::string::npos) << text(about);

    about.overview["members"][2]["cause"] = kCauseProcessEnded;
    EXPECT_NE(text(about).find("1 of 3 members closed at once: the process ended"),
              std::string::npos)
        << text(about);
}

TEST_F(CtlWhy, NamesAPartitionUnlessTheMemberStoodStill) {
    std::vector<EventRow> rows{{"11.000", "ash", "suspected"},
                               {"12.000", "oak", "cut-off"},
                               {"13.000", "ash", "declared-dead", "ash"}};
    EXPECT_NE(text(oak("alive", rows)).find("Cause   a network partition"), std::string::npos);

    rows.push_back({"19.000", "oak", "stood-still", "", 6000});
    EXPECT_NE(text(oak("alive", rows)).find("Cause   it stood still"), std::string::npos);
}

TEST_F(CtlWhy, TakesFromTheHistoryEachDeathThatHasNoEvidence) {
    const auto event = [](const std::string& time, const char* type) {
        return Document{{"time", "2026-01-02T02:" + time + ".000000Z"},
                        {"type", type},
                        {"member", {{"name", "oak"}, {"cause", "no answer"}}}};
    };
    const std::string earlier =
        "\nEarlier\n2026-01-02 02:10:00  it was declared dead (no answer), and was back after 20 "
        "s\n";
    Answers restarted = oak("alive", {});
    restarted.history = {event("10:00", "dead"), event("10:10", "dead"), event("10:20", "alive")};
    Answers dead_again = oak("dead", killed_);
    dead_again.history = restarted.history;
    dead_again.history.push_back(event("59:20", "dead"));

    EXPECT_TRUE(text(restarted).ends_with(earlier)) << text(restarted);
    EXPECT_TRUE(text(dead_again).ends_with(earlier)) << text(dead_again);

    restarted.history[2]["seq"] = 1;  // The agent was away when oak returned.
    EXPECT_TRUE(text(restarted).ends_with("dead (no answer)\n")) << text(restarted);
}

TEST_F(CtlWhy, TakesTheCauseFromTheHistoryIfAPeerHasSentOnlyAPartOfTheEvidence) {
    std::vector<EventRow> rows{{"01.000", "ash", "link-lost"},
                               {"01.500", "elm", "suspected"},
                               {"02.000", "elm", "declared-dead", "elm"},
                               {"02.000", "ash", "heard-dead", "elm"},
                               {"05.000", "ash", "returned"},
                               {"05.000", "elm", "returned"}};
    rows.insert(rows.end(), 61, {"10.000", "elm", "ping-unanswered"});
    rows.push_back({"10.500", "ash", "answered"});
    const Document history{{{"time", "2026-01-02T02:59:02.000000Z"},
                            {"type", "dead"},
                            {"member", {{"name", "oak"}, {"cause", kCauseProcessEnded}}}}};
    Answers latest = oak("alive", rows);
    Answers earlier = oak("left", rows);
    EXPECT_NE(text(latest).find("Cause   unknown: the peers have sent only a part"),
              std::string::npos)
        << text(latest);
    EXPECT_NE(text(earlier).find("02:59:01  cause unknown: the peers"), std::string::npos)
        << text(earlier);

    latest.history = earlier.history = history;
    EXPECT_NE(text(latest).find("Cause   the process ended"), std::string::npos) << text(latest);
    EXPECT_EQ(text(latest).find("Agreed"), std::string::npos) << text(latest);
    EXPECT_EQ(text(latest).find("Earlier"), std::string::npos) << text(latest);
    EXPECT_TRUE(text(earlier).ends_with(
        "\nEarlier\n2026-01-02 02:59:02  it was declared dead (process ended)\n"))
        << text(earlier);
}

TEST_F(CtlWhy, AssumesNeitherSystemdNorANetworkForALoopbackAddress) {
    const auto next = [](const char* address, const std::vector<EventRow>& rows) {
        Answers about = oak("dead", rows);
        about.overview["members"][2]["address"] = address;
        const std::string said = text(about);
        const std::size_t begin = said.find("  Next    ") + 10;
        return said.substr(begin, said.find('\n', begin) - begin);
    };

    for (const char* const address : {"127.0.0.1:7747", "[::1]:7747"}) {
        EXPECT_EQ(next(address, killed_),
                  "read its agent's output; if systemd runs it: systemctl status memberd");
        EXPECT_TRUE(next(address, {{"17.000", "ash", "suspected"}})
                        .starts_with("see whether its agent is stopped"));
        EXPECT_TRUE(next(address, {{"22.000", "oak", "held-back"}}).ends_with("restart its agent"));
    }
}

TEST_F(CtlWhy, SaysByHowMuchLoadHasDelayedADeath) {
    std::vector<EventRow> rows = killed_;
    rows.push_back({"19.700", "ash", "timeouts-stretched", "", 1200});
    rows.push_back({"19.800", "elm", "timeouts-stretched", "", 2400});

    EXPECT_NE(text(oak("dead", rows)).find("  Load    the accusers waited up to 2.4 s longer"),
              std::string::npos);
}

TEST_F(CtlWhy, NamesTheThresholdThatWouldHaveToleratedAShortSilence) {
    const auto advice = [&](const char* own_report, double age_ms) {
        Answers about = oak("alive", {{"10.300", "ash", "ping-unanswered", "", 300},
                                      {"12.800", "ash", "declared-dead", "elm", 2800},
                                      {"15.000", "oak", own_report, "", age_ms},
                                      {"17.000", "ash", "returned"}});
        about.overview["info"] = {{"profile", "lan"}, {"phi", {{"threshold", 8}}}};
        const std::string all = text(about);
        return all.substr(std::min(all.find("phi_threshold"), all.size()), 18);
    };

    EXPECT_EQ(advice("stood-still", 4000), "phi_threshold = 16");
    EXPECT_EQ(advice("stood-still", 10'000), "phi_threshold = 32");
    EXPECT_EQ(advice("stood-still", 11'000), "");
    EXPECT_EQ(advice("cut-off", 0), "phi_threshold = 24");
    EXPECT_EQ(advice("link-lost", 0), "");
}

TEST_F(CtlWhy, TellsAStalledAgentFromALostMachineAndNamesALowerThresholdForIt) {
    Answers about = oak("dead", {{"10.300", "ash", "ping-unanswered", "", 300},
                                 {"11.700", "ash", "machine-answered", "", 1700},
                                 {"16.000", "ash", "declared-dead", "elm", 6000}});
    EXPECT_NE(text(about).find("Cause   its machine answered, but its agent didn't"),
              std::string::npos)
        << text(about);

    about = oak("alive", {{"10.300", "ash", "ping-unanswered", "", 300},
                          {"11.700", "ash", "machine-answered", "", 1700},
                          {"16.000", "ash", "declared-dead", "elm", 6000},
                          {"17.500", "oak", "stood-still", "", 7500},
                          {"18.000", "ash", "returned"}});
    about.overview["info"] = {{"profile", "lan"}, {"phi", {{"threshold", 8}}}};
    EXPECT_NE(text(about).find("phi_threshold = 12"), std::string::npos) << text(about);
}

TEST_F(CtlWhy, NamesTheObserversThatWereLeftAtALowerThreshold) {
    Answers about = oak("alive", {{"10.300", "ash", "ping-unanswered", "", 300},
                                  {"12.800", "ash", "declared-dead", "elm", 2800},
                                  {"15.000", "oak", "stood-still", "", 4000},
                                  {"17.000", "ash", "returned"}});
    const auto says = [&](double own_threshold, const char* words) {
        about.overview["info"] = {{"profile", "lan"}, {"phi", {{"threshold", own_threshold}}}};
        std::string all = text(about);
        std::ranges::replace(all, '\n', ' ');
        const auto are_blanks = [](char a, char b) { return a == ' ' && b == ' '; };
        all.erase(std::unique(all.begin(), all.end(), are_blanks), all.end());
        return all.contains(words);
    };
    EXPECT_FALSE(says(32, "lower threshold")) << "no observer has answered";

    Document& observers = about.why["observers"];
    observers.push_back({{"source", "ash"}, {"steady_silence_ms", 11'199}});
    observers.push_back({{"source", "fir"}, {"steady_silence_ms", 15'000}});  // under load
    observers.push_back({{"source", "oak"}, {"steady_silence_ms", 1250}});    // the profile local
    EXPECT_FALSE(says(32, "lower threshold"));

    observers.push_back({{"source", "elm"}, {"steady_silence_ms", 2800}});
    EXPECT_TRUE(says(32, "Its observer elm has a lower threshold than this agent's"));

    observers.push_back({{"source", "yew"}, {"steady_silence_ms", 2800}});
    EXPECT_TRUE(says(8, "this silence; observers elm and yew have a lower threshold"));
    EXPECT_FALSE(says(8, "than this agent's"));
}

TEST_F(CtlWhy, SaysHowMuchMoreTimeTheLeastPatientObserverGivesAndWhy) {
    Answers about = oak("alive", {});
    Document& observers = about.why["more_time"];
    observers.push_back({{"silence_ms", 6000}, {"gained_ms", 3200}, {"pause_ms", 4100}});
    EXPECT_NE(text(about).find("more time from 1 observer: 6.0 s"), std::string::npos);
    EXPECT_NE(text(about).find("4.1"), std::string::npos);

    observers.push_back({{"silence_ms", 3500}, {"gained_ms", 700}, {"pause_ms", 0}});
    EXPECT_NE(text(about).find("more time from 2 observers: 3.5 s"), std::string::npos);
    EXPECT_NE(text(about).find("slow."), std::string::npos);
    EXPECT_EQ(text(about).find("decides."), std::string::npos);

    about.why["no_more_time"].push_back("elm");
    EXPECT_NE(text(about).find("decides."), std::string::npos);
}

TEST_F(CtlWhy, SaysHowAMemberThatStaysAwayReturnsAtOnce) {
    std::vector<EventRow> rows = killed_;
    rows.push_back({"22.000", "oak", "held-back", "", 60'000});
    EXPECT_NE(text(oak("dead", rows)).find("to return at once, there: systemctl restart memberd"),
              std::string::npos);
}

TEST_F(CtlWhy, TellsWhatTheLossOfAMemberMeansForItsServices) {
    Answers about = oak("dead", killed_);
    Document alive = member_document("oak", "alive");
    alive["services"] = Document::array(
        {instance_document("oak", "mail", 25), instance_document("oak", "store", 5432)});
    about.history =
        Document::array({{{"type", "service"}, {"member", alive}},
                         {{"type", "dead"}, {"member", member_document("oak", "dead")}}});
    const std::string answer = text(about);
    EXPECT_NE(answer.find("  Impact  no member offers mail any more\n"), std::string::npos)
        << answer;
    EXPECT_NE(answer.find(" % of the keys of store moved: "), std::string::npos) << answer;
}

Document store_event(const char* name, const std::string& state) {
    Document member = member_document(name, state);
    if (state == "alive") {
        member["services"] = Document::array({instance_document(name, "store", 5432)});
    }
    return {{"type", state}, {"time", "2026-01-02T02:59:10.000000Z"}, {"member", member}};
}

TEST_F(CtlWhy, ShowsNoShareIfTheHistoryNoLongerTellsWhoWasThere) {
    Answers about = oak("dead", killed_);
    about.history = Document::array({store_event("oak", "alive"), store_event("ash", "alive"),
                                     store_event("oak", "dead"), store_event("elm", "alive")});
    EXPECT_EQ(text(about).find("Impact"), std::string::npos) << text(about);

    about.history[0]["seq"] = 1U;
    EXPECT_NE(text(about).find("of store moved: ash "), std::string::npos) << text(about);
    EXPECT_EQ(text(about).find("%, elm"), std::string::npos) << text(about);
}

TEST_F(CtlWhy, MovesNoKeysToAMemberThatDiedInTheSameFault) {
    Answers about = oak("dead", killed_);
    about.history = Document::array({store_event("oak", "alive"), store_event("yew", "alive"),
                                     store_event("oak", "dead"), store_event("yew", "dead")});
    about.history[0]["seq"] = 1U;
    EXPECT_NE(text(about).find("Impact  store now runs on ash and elm"), std::string::npos)
        << text(about);
}

TEST_F(CtlWhy, CountsTheTransfersThatTheHistoryHasLeftOut) {
    Answers about = oak("dead", killed_);
    about.history = Document::array(
        {{{"type", "alive"}, {"member", member_document("oak", "alive")}},
         {{"type", "dead"}, {"member", member_document("oak", "dead")}},
         {{"type", "ring"},
          {"moved_share", 0.31},
          {"transfers", Document::array({{{"from", "oak"}, {"to", "ash"}, {"share", 0.15}}})}}});
    EXPECT_NE(text(about).find("Impact  3"), std::string::npos) << text(about);
}

TEST_F(CtlWhy, NamesWhoHasTakenOverAService) {
    Answers about = oak("dead", killed_);
    const auto event = [](const char* second, const char* name, const char* change) {
        Document member = member_document(name, "alive");
        member["services"] = Document::array({instance_document(name, "store", 5432)});
        return Document{{"type", "service"},
                        {"time", std::string("2026-01-02T02:59:") + second + "000000Z"},
                        {"change", change},
                        {"instance", member["services"][0]},
                        {"member", member}};
    };
    about.history = Document::array({event("01.", "oak", "started"), event("20.", "elm", "started"),
                                     event("30.", "ash", "started")});
    about.history.push_back({{"type", "dead"}, {"member", member_document("oak", "dead")}});
    EXPECT_NE(text(about).find("  Impact  store now runs on ash and elm\n"), std::string::npos)
        << text(about);

    about.history[2]["time"] = "2026-01-02T02:59:02.000000Z";  // It had keys of its own.
    EXPECT_NE(text(about).find(" % of the keys of store moved: elm "), std::string::npos)
        << text(about);
}

TEST_F(CtlWhy, ListsEarlierIncidentsApartFromTheLatest) {
    // Elm was restarted meanwhile, so it has never seen oak return.
    std::vector<EventRow> rows{{"01.000", "ash", "link-lost"},
                               {"01.000", "elm", "link-lost"},
                               {"02.000", "elm", "suspected"},
                               {"02.000", "ash", "declared-dead", "elm"},
                               {"05.000", "ash", "returned"}};
    rows.append_range(killed_);

    const std::string said = text(oak("dead", rows));

    EXPECT_NE(said.find("\nEarlier\n2026-01-02 02:59:01  its connections to both members closed at "
                        "once: the process ended\n"),
              std::string::npos)
        << said;
    EXPECT_EQ(said.find("02:59:01."), std::string::npos) << said;
    EXPECT_EQ(said.find("02:59:05"), std::string::npos) << said;
    EXPECT_EQ(text(oak("dead", killed_)).find("Earlier"), std::string::npos);
}

TEST_F(CtlWhy, CallsARestartWhatItIs) {
    std::vector<EventRow> rows{{"01.000", "ash", "restart-announced"},
                               {"01.000", "elm", "restart-announced"},
                               {"01.100", "ash", "link-lost"},
                               {"01.100", "elm", "link-lost"}};
    const std::string under_way = text(oak("alive", rows));
    EXPECT_NE(under_way.find("\nIt went down on 2026-01-02 02:59:01.\n"
                             "  Cause   it announced a restart, and is not back yet\n"
                             "  Next    on 192.0.2.13: systemctl status memberd"),
              std::string::npos)
        << under_way;

    std::vector<EventRow> lost = rows;
    lost.push_back({"31.000", "ash", "suspected"});
    lost.push_back({"31.500", "ash", "declared-dead", "elm"});
    const std::string dead = text(oak("dead", lost));
    EXPECT_NE(dead.find("  Cause   it announced a restart, and is not back yet\n"),
              std::string::npos)
        << dead;

    rows.push_back({"02.000", "ash", "returned"});
    rows.push_back({"02.000", "elm", "returned"});
    EXPECT_EQ(text(oak("alive", rows)),
              "oak has been alive since 02:59:20 (40 s).\n"
              "It was restarted on 2026-01-02 02:59:01.\n"
              "  Cause   it announced a restart, as an upgrade or `systemctl restart` does\n"
              "\n"
              "02:59:01.000  announced a restart\n"
              "02:59:02.000  alive again\n");
}

TEST_F(CtlWhy, TellsOfARestartThatWasTooQuickForASuspicion) {
    const std::vector<EventRow> suspected{{"01.000", "elm", "suspected"},
                                          {"02.000", "elm", "answered"}};
    std::vector<EventRow> crashed = suspected;
    crashed.push_back({"21.000", "ash", "link-lost"});
    crashed.push_back({"21.000", "elm", "link-lost"});
    crashed.push_back({"21.500", "ash", "returned"});
    crashed.push_back({"21.500", "elm", "returned"});
    const std::string after_crash = text(oak("alive", crashed));
    EXPECT_NE(after_crash.find("It was in trouble on 2026-01-02 02:59:21.\n  Cause   its "
                               "connections to both members closed at once: the process ended"),
              std::string::npos)
        << after_crash;

    // It left, so nobody has seen its connections close.
    std::vector<EventRow> stopped = suspected;
    stopped.push_back({"21.500", "ash", "returned"});
    const std::string after_stop = text(oak("alive", stopped));
    EXPECT_NE(after_stop.find("It was restarted on 2026-01-02 02:59:21.\n"
                              "  Cause   it was stopped and started again\n"),
              std::string::npos)
        << after_stop;

    // Soon after another restart.
    stopped = {{"15.000", "ash", "restart-announced"}, {"16.000", "ash", "returned"}};
    stopped.push_back({"21.500", "ash", "returned"});
    EXPECT_EQ(text(oak("alive", stopped)).find("It was restarted on 2026-01-02 02:59:15"),
              std::string::npos);

    // Only those have answered that were told of its death.
    const std::string told =
        text(oak("alive", {{"01.000", "ash", "heard-dead"}, {"09.000", "ash", "returned"}}));
    EXPECT_NE(told.find("It was in trouble on "), std::string::npos) << told;
    EXPECT_EQ(told.find("Cause"), std::string::npos) << told;
}

TEST_F(CtlWhy, DoesNotExplainADeathByAConnectionThatClosedLongBefore) {
    const std::vector<EventRow> rows{
        {"01.000", "ash", "link-lost"},       {"01.000", "elm", "link-lost"},
        {"31.000", "ash", "ping-unanswered"}, {"31.000", "elm", "ping-unanswered"},
        {"32.000", "ash", "suspected"},       {"32.500", "ash", "declared-dead", "elm"}};
    const std::string said = text(oak("dead", rows));
    EXPECT_NE(said.find("no connection closed: frozen, overloaded or partitioned"),
              std::string::npos)
        << said;
}

TEST_F(CtlWhy, KeepsOldTroubleApartFromADeparture) {
    std::vector<EventRow> rows = killed_;
    rows.push_back({"21.000", "ash", "returned"});
    rows.push_back({"21.000", "elm", "returned"});
    EXPECT_EQ(text(oak("left", rows)),
              "oak left at 02:59:20 (40 s ago).\n"
              "  Cause   its agent was stopped or, with join(), its program ended or was killed\n"
              "\n"
              "Earlier\n"
              "2026-01-02 02:59:18  its connections to both members closed at once: the process "
              "ended\n");
}

TEST_F(CtlWhy, DoesNotCallItPurposeIfAnotherMemberHasItsAddress) {
    Answers about = oak("left", {});
    Document& members = about.overview["members"];
    members[0]["address"] = members[2]["address"];
    members[0]["state"] = "alive";
    EXPECT_NE(text(about).find("its agent has ended, and ash has its address now"),
              std::string::npos)
        << text(about);
}

TEST_F(CtlWhy, NamesTheCauseOfASilence) {
    const std::vector<EventRow> frozen{{"16.000", "ash", "ping-unanswered"},
                                       {"16.100", "elm", "ping-unanswered"},
                                       {"18.000", "elm", "suspected"}};
    const std::string suspected = text(oak("suspect", frozen));
    EXPECT_NE(suspected.find("oak has been suspected since 02:59:20 (40 s).\n"), std::string::npos)
        << suspected;
    EXPECT_NE(suspected.find("it answered neither member, but no connection closed: frozen, "
                             "overloaded or partitioned"),
              std::string::npos);
    EXPECT_NE(suspected.find("  Next    ping 192.0.2.13"), std::string::npos) << suspected;

    // It is back, and says what happened.
    std::vector<EventRow> paused = frozen;
    paused.push_back({"26.400", "oak", "stood-still", "", 10400});
    paused.push_back({"26.500", "elm", "returned"});
    const std::string back = text(oak("alive", paused));
    EXPECT_NE(back.find("  Cause   it stood still for 10.4 s, by its own account"),
              std::string::npos)
        << back;
    EXPECT_EQ(back.find("  Next "), std::string::npos);
    EXPECT_TRUE(back.ends_with("alive again\n")) << back;
}

TEST_F(CtlWhy, SaysWhoDisagreed) {
    const std::vector<EventRow> rows{{"16.000", "ash", "ping-unanswered"},
                                     {"17.000", "ash", "suspected"},
                                     {"17.100", "ash", "helper-alive", "elm"},
                                     {"17.100", "ash", "withdrawn"}};
    const std::string said = text(oak("alive", rows));
    EXPECT_NE(said.find("It was suspected on 2026-01-02 02:59:16, but not declared dead.\n"),
              std::string::npos)
        << said;
    EXPECT_NE(said.find("  Agreed  1 of 2 members; it answered elm\n"), std::string::npos) << said;
}

TEST_F(CtlWhy, BlamesNobodyForTheSilenceThatTheAccuserCaused) {
    const std::string said = text(oak("alive", {{"16.000", "ash", "ping-unanswered"},
                                                {"17.000", "ash", "suspected"},
                                                {"18.000", "ash", "withdrawn", "ash"}}));
    EXPECT_NE(said.find("  Cause   nothing was wrong with it: ash had no answer from any member"),
              std::string::npos)
        << said;
}

// Ash itself may have been cut off. Then it accuses everybody.
TEST_F(CtlWhy, LeavesOpenWhoWasAtFaultIfOnlyOneHadNoAnswer) {
    const std::string said = text(oak("alive", {{"16.000", "ash", "ping-unanswered"},
                                                {"17.000", "ash", "suspected"},
                                                {"18.000", "ash", "returned"}}));
    EXPECT_NE(
        said.find("  Cause   ash had no answer from it, but no connection closed: one of the two "
                  "was frozen, overloaded\n"),
        std::string::npos)
        << said;
    EXPECT_EQ(said.find("Agreed"), std::string::npos) << said;
}

TEST_F(CtlWhy, AlsoListsEarlierIncidentsWithoutAKnownCause) {
    std::vector<EventRow> rows{{"01.000", "ash", "heard-dead"}, {"05.000", "ash", "returned"}};
    rows.append_range(killed_);
    EXPECT_NE(text(oak("dead", rows)).find("\nEarlier\n2026-01-02 02:59:01  cause unknown\n"),
              std::string::npos);
}

TEST_F(CtlWhy, SaysWhatAMemberSaysIsWrongWithIt) {
    Answers about =
        oak("alive", {{"16.000", "ash", "link-broken"}, {"19.000", "ash", "link-mended"}});
    EXPECT_NE(text(about).find("only the link between them failed"), std::string::npos);

    about.overview["members"][2]["cause"] = kCauseLosesPackets;
    const std::string said = text(about);
    EXPECT_TRUE(
        said.starts_with("oak has been alive since 02:59:20 (40 s).\n"
                         "It loses many packets.\n"))
        << said;
    EXPECT_NE(said.find("ash had no answer, but others had: oak loses many packets\n"),
              std::string::npos)
        << said;
    EXPECT_NE(said.find("  Next    on 192.0.2.13: ip -s link;"), std::string::npos) << said;

    about.overview["members"][2]["cause"] = "has a clock 5 s behind the others";
    EXPECT_NE(text(about).find("It has a clock 5 s behind the others.\n"), std::string::npos);
}

TEST_F(CtlWhy, NamesThePortOfAMemberThatNobodyReaches) {
    Answers about =
        oak("dead", {{"16.000", "ash", "ping-unanswered"}, {"17.000", "elm", "suspected"}});
    EXPECT_NE(text(about).find("TCP port 7747"), std::string::npos) << text(about);

    about.overview["members"][2]["cause"] = kCauseUnreached;
    const std::string said = text(about);
    EXPECT_NE(said.find("  Cause   it reaches others, but none of them reaches it"),
              std::string::npos)
        << said;
    EXPECT_NE(said.find("  Next    on 192.0.2.13: let TCP port 7747 in"), std::string::npos)
        << said;
}

TEST_F(CtlWhy, SaysThatThereIsNothingToExplain) {
    EXPECT_EQ(text(oak("alive", {})),
              "oak has been alive since 02:59:20 (40 s).\nNo member has suspected it lately.\n");
    EXPECT_TRUE(text(oak("left", {})).starts_with("oak left at 02:59:20 (40 s ago).\n"));
    Answers gone = oak("alive", {});
    gone.why["state"] = nullptr;
    gone.why["answered"] = Document::array();
    EXPECT_EQ(text(gone),
              "oak is no longer listed.\nNo member has suspected it lately.\n"
              "No evidence came from elm.\n");
}

}  // namespace
}  // namespace memberd::ctl
