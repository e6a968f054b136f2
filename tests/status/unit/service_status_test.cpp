// What `memberctl` says without a command about a single service: when it has an outage or a lesser
// fault, and why.
#include <cstdint>
#include <string>

#include <gtest/gtest.h>

#include "cli/commands/status.hpp"
#include "membership/addons/status/status_tags.hpp"
#include "membership/local_api/reason_codes.hpp"
#include "tests/status/unit/status_rig.hpp"

namespace memberd::status_tests {
namespace {

TEST_F(StatusTest, WorkersOfKeepThatShareAnAddressAreAFault) {
    serve("api", {"elm"});
    ServiceInstance& first = instance("api", "elm");
    ServiceInstance& second = members["elm"].services.back();
    second.number = 2;
    first.keys.run = second.keys.run = 1;
    EXPECT_EQ(code(), 0) << "instances without a port";

    first.port = second.port = 7000;
    EXPECT_NE(code(), 0);
    EXPECT_NE(faults().find("elm/api/1 shares port 7000 with elm/api/2"), std::string::npos);

    second.host = "10.0.0.9";
    EXPECT_EQ(code(), 0) << "at two addresses";

    second.host = "";
    first.keys.run = second.keys.run = 0;
    EXPECT_EQ(code(), 0) << "workers of serve()";
}

TEST_F(StatusTest, AServiceInTurnsFailsWhereverItStarts) {
    stop("mail");
    fail("mail", "ash", 4);
    fail("mail", "cedar", 3);
    const std::string expected =
        "No member serves mail: exit code 3, 7 times, on ash and cedar.\n"
        "    memberctl why --service mail\n";
    EXPECT_EQ(faults(), expected);
    EXPECT_EQ(code(), 2);
    EXPECT_EQ(line("mail"), "mail  nobody");
    EXPECT_EQ(status()["services"][0]["service"], "mail") << "the worst comes first";

    serve("mail", {"cedar"});  // for a moment
    EXPECT_EQ(faults(), expected);
    members["cedar"].tags.clear();
    EXPECT_EQ(code(), 0) << "it works there, so the failure on ash is over";
}

TEST_F(StatusTest, ItsCheckFailsEverywhere) {
    for (const char* const name : {"elm", "fir"}) {
        instance("api", name).state = ServiceState::Unhealthy;
        instance("api", name).reason = "its check fails: exit code 1";
    }
    EXPECT_EQ(faults(),
              "No member serves api: its check fails on elm and fir: exit code 1.\n"
              "    memberctl services api\n");
    EXPECT_EQ(code(), 2);
}

TEST_F(StatusTest, AMachineThatCannotStartAServiceIsNamedThoughAnotherRunsIt) {
    serve("mail", {"cedar"});
    instance("mail", "cedar").state = ServiceState::Unhealthy;
    instance("mail", "cedar").reason = "it doesn't run: mail.service has failed: no disk";
    EXPECT_EQ(faults(),
              "mail doesn't run on cedar: mail.service has failed: no disk.\n"
              "    memberctl services mail\n");
    EXPECT_EQ(code(), 1);
}

// Then the cluster has never seen an instance.
TEST_F(StatusTest, ItsCheckHasNeverPassed) {
    fail("new", "elm", 1, "its check fails: exit code 1", FailedProgram::Kind::Own);
    EXPECT_EQ(faults(),
              "No member serves new: its check fails on elm: exit code 1.\n"
              "    on elm: memberctl checks new\n");
    EXPECT_EQ(code(), 2);
    serve("new", {"fir"});
    EXPECT_EQ(faults(),
              "new fails: its check fails on elm: exit code 1.\n"
              "    on elm: memberctl checks new\n");
    EXPECT_EQ(code(), 1);
}

TEST_F(StatusTest, WhatSomebodyHasStoppedIsNoFault) {
    instance("mail", "ash").state = ServiceState::Draining;
    EXPECT_EQ(code(), 0);
    EXPECT_EQ(line("mail"), "mail  ash (draining)");
    stop("api");  // properly, so nobody tells a failure
    EXPECT_EQ(code(), 0);
    EXPECT_EQ(line("api"), "");

    stop("web");
    lost.set("fir", members["fir"].services);
    members["fir"].state = MemberState::Left;
    EXPECT_EQ(code(), 0);
}

TEST_F(StatusTest, AnOldFailureIsOver) {
    tell("ash", {{{"api", FailedProgram::Kind::Leased, "exit code 3", 9, before(seconds(1800))}}});
    stop("api");
    EXPECT_EQ(code(), 0) << "it worked elsewhere since then, and was stopped there";
    unserved["api"] = now.at - seconds(1810);
    EXPECT_EQ(code(), 2);
}

TEST_F(StatusTest, ATurnThatNobodyTakesIsAFaultAfterAMoment) {
    stop("db");
    unserved["db"] = now.at - seconds(2);
    EXPECT_EQ(code(), 0) << "it moves";
    unserved["db"] = now.at - seconds(20);
    EXPECT_EQ(faults(),
              "No member serves db: it is starting on birch.\n"
              "    memberctl why --service db\n");
    members["birch"].tags.clear();
    EXPECT_EQ(faults(),
              "No member serves db: cedar waits for the lease.\n"
              "    memberctl why --service db\n");
}

TEST_F(StatusTest, AMoveHidesNoUnfitOrMissingStandby) {
    stop("db");
    unserved["db"] = now.at - seconds(2);
    StatusTags unfit;
    unfit.unfit = {"db"};
    tell("cedar", unfit);
    report("elm", {{finding::kNoCandidate, "db"}});
    EXPECT_EQ(code(), 1);
    EXPECT_NE(faults().find("its standby check fails on cedar"), std::string::npos) << faults();
    EXPECT_NE(faults().find("can't fail over to elm"), std::string::npos) << faults();

    unserved["db"] = now.at - seconds(20);
    EXPECT_EQ(status()["faults"].size(), 1U) << faults();
}

TEST_F(StatusTest, AProgramThatStartsIsNoFaultUnlessItServedBefore) {
    serve("new", {"elm"});
    instance("new", "elm").state = ServiceState::Unhealthy;
    instance("new", "elm").reason =
        wording_of(ReasonCode::Starting) + ": nothing listens on port 80 yet";
    EXPECT_EQ(code(), 0);
    EXPECT_EQ(line("new"), "new   elm (starting)");
    unserved["new"] = now.at - seconds(1);
    EXPECT_EQ(code(), 0) << "perhaps somebody has restarted it";
    unserved["new"] = now.at - seconds(6);
    EXPECT_EQ(faults(),
              "No member serves new: it is starting on elm.\n"
              "    memberctl why --service new\n");
}

TEST_F(StatusTest, ADeclaredServiceMayBeInTransitionForABoundedTime) {
    declare("elm", {1, {"api"}});
    declare("oak", {1, {"api"}});
    stop("api");
    unserved["api"] = now.at - seconds(9);
    EXPECT_EQ(code(), 1) << "oak is absent";
    unserved["api"] = now.at - seconds(11);
    EXPECT_TRUE(
        faults().starts_with("No member serves api: it doesn't run on elm, and oak is absent.\n    "
                             "on elm: memberctl checks api\n"))
        << faults();

    serve("api", {"elm"});
    instance("api", "elm").state = ServiceState::Draining;
    EXPECT_EQ(code(), 2);
    instance("api", "elm").state = ServiceState::Ready;
    EXPECT_EQ(code(), 1);
    declare("oak", {2, {"api"}, {}, "", true});
    EXPECT_EQ(faults(), "All is well: 5 members, 4 services. In maintenance: oak (absent).\n");

    const auto second = static_cast<std::uint32_t>(unix_seconds(now.wall));
    declare("oak", {3, {"api"}, {}, "", true, second + 1});
    EXPECT_EQ(code(), 0);
    declare("oak", {4, {"api"}, {}, "", true, second});
    EXPECT_EQ(code(), 1) << "its maintenance has expired";
}

TEST_F(StatusTest, AMissingInstanceIsReportedOnce) {
    declare("elm", {1, {"web"}});
    report("elm", {{finding::kMissing, "web"}});
    EXPECT_EQ(faults(),
              "web doesn't run on elm, although it has a service file there.\n    on elm: "
              "memberctl checks web\n");
    fail("web", "elm", 1, "its unit has failed", FailedProgram::Kind::Own);
    EXPECT_EQ(status()["faults"].size(), 1U);
}

TEST_F(StatusTest, AStopThatHangsNamesTheProcessAndTheDisk) {
    stop("db");
    serve("db", {"birch"});
    instance("db", "birch").state = ServiceState::Draining;
    instance("db", "birch").reason = "it moves, but redis (pid 7) has not ended";
    report("birch", {{finding::kFullDisk, "/data", "100 %"}});
    EXPECT_EQ(code(), 2);
    EXPECT_EQ(status()["faults"][0]["text"],
              "No member serves db: its stop hangs on birch: it moves, but redis (pid 7) has not "
              "ended. The disk /data is 100 % full there.");
}

TEST_F(StatusTest, AnUnreachableHolderThatRenewsItsLeaseIsNoOutage) {
    kill("birch", kCauseNoAnswer);
    EXPECT_EQ(code(), 2);
    report("cedar", {{finding::kHolder, "db", "birch"}});
    EXPECT_EQ(code(), 1);
    EXPECT_EQ(status()["title"], "db is unreachable on birch, which still holds its lease.");
    EXPECT_EQ(line("db"), "db    birch (unreachable)");
}

TEST_F(StatusTest, TwoHealthyInstancesOfThreeAreNotUnhealthy) {
    stop("api");
    serve("api", {"elm", "elm", "elm"});
    instance("api", "elm").state = ServiceState::Unhealthy;
    instance("api", "elm").reason = "its check fails: exit code 1";
    EXPECT_EQ(status()["title"], "api has 1 of 3 instances unhealthy.");
    const std::string screen = ctl::status_text(status(), {});
    EXPECT_NE(screen.find("\napi   elm (2 of 3 ready)\n"), std::string::npos) << screen;
}

}  // namespace
}  // namespace memberd::status_tests
