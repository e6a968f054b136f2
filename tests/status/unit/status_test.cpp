// What `memberctl` says without a command: the faults that the agent finds in what it knows, and
// how they are printed. Each situation is one that people on call meet. The faults of single
// services are in service_status_test.cpp.
#include "membership/addons/status/status.hpp"

#include <string>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "cli/commands/status.hpp"
#include "membership/instance.hpp"
#include "tests/status/unit/status_rig.hpp"
#include "tests/support/unit/service_samples.hpp"

namespace memberd::status_tests {
namespace {

TEST_F(StatusTest, AllIsWell) {
    EXPECT_EQ(ctl::status_text(status(), {}),
              "All is well: 5 members, 4 services.\n"
              "\n"
              "api   elm fir\n"
              "db    birch, then cedar\n"
              "mail  ash, then cedar\n"
              "web   ash birch cedar fir\n");
    EXPECT_EQ(code(), 0);
}

TEST_F(StatusTest, AMemberHasDied) {
    kill("fir");
    EXPECT_EQ(faults(),
              "fir died 6 s ago: its process ended. Others serve all that it did.\n"
              "    memberctl why fir\n");
    EXPECT_EQ(code(), 1);
    kill("elm", kCauseNoAnswer);
    EXPECT_EQ(faults(),
              "No member serves api: elm and fir died 6 s ago.\n"
              "    memberctl why fir\n"
              "elm died 6 s ago: it doesn't answer.\n"
              "    memberctl why elm\n"
              "fir died 6 s ago: its process ended.\n"
              "    memberctl why fir\n");
    EXPECT_EQ(code(), 2);
}

TEST_F(StatusTest, TheStoreIsAway) {
    for (const char* const name : {"ash", "birch", "cedar"}) {
        tell(name, {{}, {}, {}, before(seconds(40))});
    }
    EXPECT_EQ(faults(),
              "The lease store has not answered for 40 s. Failover and locks have stopped.\n"
              "    memberctl store\n");
    EXPECT_EQ(code(), 2);
    members["cedar"].tags.erase("memberd-store-silent-since");
    tell("cedar", {.renews_in_store = true});
    EXPECT_EQ(faults(),
              "The lease store has not answered ash and birch for 40 s, though it answers others.\n"
              "    on ash: memberctl store\n");
    EXPECT_EQ(code(), 1);
}

TEST_F(StatusTest, SeveralAtOnce) {
    kill("fir");
    stop("mail");
    fail("mail", "ash", 4);
    fail("mail", "cedar", 3);
    for (const char* const name : {"ash", "birch", "cedar"}) {
        tell(name, {{}, {}, {}, before(seconds(40))});
    }
    EXPECT_EQ(ctl::status_text(status(), {}),
              "No member serves mail: exit code 3, 7 times, on ash and cedar.\n"
              "    memberctl why --service mail\n"
              "The lease store has not answered for 40 s. Failover and locks have stopped.\n"
              "    memberctl store\n"
              "fir died 6 s ago: its process ended. Others serve all that it did.\n"
              "    memberctl why fir\n"
              "\n"
              "mail  nobody\n"
              "api   elm\n"
              "db    birch, then cedar\n"
              "web   ash birch cedar\n");
    EXPECT_EQ(code(), 2);
}

TEST_F(StatusTest, MaintenanceIsNoFault) {
    members["elm"].health = Health::Draining;
    members["elm"].tags["maintenance"] = "new disk";
    instance("api", "elm").state = ServiceState::Draining;
    EXPECT_EQ(faults(), "All is well: 5 members, 4 services. In maintenance: elm (new disk).\n");
    EXPECT_EQ(code(), 0);
    EXPECT_EQ(line("api"), "api   fir elm (draining)");
    kill("elm");  // It is switched off.
    EXPECT_EQ(code(), 0);
    instance("api", "fir").state = ServiceState::Unhealthy;
    EXPECT_EQ(faults(),
              "No member serves api: it is unhealthy on fir.\n"
              "    memberctl services api\n"
              "In maintenance: elm (new disk).\n");
    EXPECT_EQ(code(), 2);
}

TEST_F(StatusTest, ThisMachineCannotTell) {
    const auto ignorance = [this] { return ctl::headline_text(status(), {}); };
    info["problem_kind"] = "minority";
    for (const char* const name : {"cedar", "elm", "fir"}) {
        kill(name, kCauseNoAnswer);
    }
    EXPECT_EQ(ignorance(),
              "ash reaches 1 of 4 others, so it may be partitioned. Ask another member too.\n"
              "    on cedar: memberctl\n");
    EXPECT_EQ(code(), 3);

    info["problem_kind"] = "alone";
    kill("birch");
    EXPECT_TRUE(ignorance().starts_with("ash reaches no other member, so it may be partitioned."));
    for (auto& [name, member] : members) {
        member.cause = kCauseProcessEnded;
    }
    EXPECT_EQ(ignorance(),
              "All other agents have ended, or a firewall rejects the connections of ash.\n"
              "    on birch: systemctl status memberd\n");

    for (auto& [name, member] : members) {
        member.cause = kCauseOtherKey;
    }
    EXPECT_EQ(ignorance(),
              "The others refuse the key of ash, so it is alone.\n"
              "    on another member: memberctl invite; run here what it prints\n");
    EXPECT_EQ(code(), 3);

    members = {{"ash", members["ash"]}};
    info["problem"] = "ash knows no other member yet, because no seed answers.";
    EXPECT_EQ(ignorance(),
              "ash knows no other member yet, because no seed answers.\n"
              "    memberctl info\n");
    info["transport"] = {{"key_refused", 3}};
    EXPECT_EQ(
        ignorance(),
        "ash knows no other member yet, because no seed answers.\n"
        "    on another member: if its agent runs, memberctl invite; run here what it prints\n")
        << "a proxy may have closed the connections";
}

TEST_F(StatusTest, AMinorityListsTheOutagesThatItSeesAsItsOwnView) {
    info["problem_kind"] = "minority";
    for (const char* const name : {"cedar", "elm", "fir"}) {
        kill(name, kCauseNoAnswer);
    }
    members["fir"].tags["memberd-ephemeral"] = "300";
    EXPECT_THAT(
        ctl::status_text(status(), {}),
        testing::EndsWith("\nIn this machine's own view, which other members may not share:\n"
                          "No member serves api: elm and fir died 6 s ago.\n"
                          "    memberctl why fir\n"));
    EXPECT_THAT(faults(), testing::HasSubstr("dead for its set time"));
    EXPECT_EQ(code(), 3);
    EXPECT_EQ(status()["faults"].size(), 1U);

    info["problem_kind"] = "doubt";
    EXPECT_TRUE(status()["own_view"].empty());
}

TEST_F(StatusTest, MembersTellTheirTrouble) {
    members["fir"].cause = "loses many packets";
    EXPECT_EQ(faults(), "fir loses many packets.\n    memberctl why fir\n");
    members["fir"].cause = kCauseRestarting;
    EXPECT_EQ(faults(), "All is well: 5 members, 4 services. fir is restarting.\n");
    members["fir"].cause.clear();
    members["fir"].state = MemberState::Suspect;
    EXPECT_EQ(faults(), "fir may have failed. Others are asking it.\n    memberctl why fir\n");
    EXPECT_EQ(code(), 1);
}

TEST_F(StatusTest, ThisMachineTellsItsOwnTrouble) {
    info["broken_links"] = {"elm"};
    info["not_returned"] = {"10.0.0.8:7747"};
    report("ash", {{finding::kServer, "", "--dns 127.0.0.1:53 is taken"},
                   {finding::kDataDir, "/var/lib/my data", "disk full"}});
    EXPECT_EQ(faults(),
              "ash can't save its state: disk full. Repair that before you restart memberd, or it "
              "may forget what\n"
              "was set by command.\n"
              "    on ash: df '/var/lib/my data'\n"
              "A server of ash doesn't run: --dns 127.0.0.1:53 is taken. The agent keeps trying.\n"
              "    on ash: memberctl info\n"
              "elm answers others, but not ash.\n"
              "    memberctl ping elm\n"
              "No member has come back at 10.0.0.8:7747 since this agent's start. If it is gone "
              "for good: "
              "memberctl\nforget 10.0.0.8:7747\n"
              "    on that machine: systemctl status memberd\n");
    EXPECT_EQ(code(), 1);
}

TEST_F(StatusTest, ManyDeathsAreOneSentenceAndManyFaultsEndInACount) {
    for (int i = 0; i < 5; ++i) {
        const std::string name = "oak" + std::to_string(i);
        members[name] = sample_member(name, {});
        kill(name);
    }
    EXPECT_EQ(faults(),
              "5 members have died, the last one 6 s ago: oak0, oak1, oak2 and 2 others.\n"
              "    memberctl members --state dead\n");
    for (int i = 0; i < 9; ++i) {
        fail("s" + std::to_string(i), "ash", 1);
        members["ash"].tags["memberd-failed-" + std::to_string(i + 1)] =
            members["ash"].tags["memberd-failed-1"];
    }
    EXPECT_NE(faults().find("\nAnd 3 more: memberctl --json\n"), std::string::npos) << faults();
}

TEST_F(StatusTest, TheClustersOwnStoreIsNoServiceOfPeople) {
    for (const char* const name : {"ash", "birch", "cedar"}) {
        instance(std::string("none"), name).service = "memberd-store";
        members[name].services.back().tags = {{"id", "7"}};
    }
    EXPECT_EQ(faults(), "All is well: 5 members, 4 services.\n");
    members["birch"].services.back().state = ServiceState::Unhealthy;
    EXPECT_EQ(faults(),
              "The lease store works, but not on birch. It has no spare: the next failure may stop "
              "it.\n    memberctl store\n");
    members["ash"].services.back().problem = members["cedar"].services.back().problem = "no leader";
    EXPECT_EQ(faults(),
              "The lease store doesn't work. Failover and locks have stopped.\n"
              "    memberctl store\n");
}

TEST_F(StatusTest, TheStoreHasLostItsQuorumAndNoHealthyMachineIsBlamed) {
    for (const char* const name : {"ash", "birch", "cedar"}) {
        declare(name, {1, {}, {}, "7"});
    }
    const auto run = [this](const std::string& name) {
        serve("memberd-store", {name});
        members[name].services.back().tags = {{"id", "7"}};
    };
    members["cedar"].tags.clear();  // No candidate uses the store.
    run("ash");
    instance("memberd-store", "ash").state = ServiceState::Unhealthy;
    EXPECT_EQ(code(), 2);
    EXPECT_EQ(status()["faults"][0]["members"], Document::array({"birch", "cedar"}));

    run("birch");
    run("cedar");
    expectations.quorum_lost_at = now.at - seconds(30);
    EXPECT_EQ(code(), 0) << "the check on ash hasn't run again yet";
    expectations.quorum_lost_at = now.at - seconds(50);
    EXPECT_EQ(code(), 1);
}

TEST_F(StatusTest, ListsAbsentMembersAlsoInMaintenanceButNoEphemeralOnes) {
    declare("elm", {1, {"web"}});
    EXPECT_EQ(status()["absent"], Document::array());

    declare("oak", {.version = 1, .services = {"web"}});
    declare("pine", {.version = 1, .store = "1", .is_in_maintenance = true});
    declare("spot", {.version = 1, .services = {"web"}, .is_ephemeral = true});
    declare("retired", {.version = 1});
    EXPECT_EQ(status()["absent"], Document::array({"oak", "pine"}));
}

TEST_F(StatusTest, TheSameFileOnManyMembersIsOneFault) {
    for (const char* const name : {"ash", "elm"}) {
        report(name, {{finding::kIgnoredFile, "/etc/my db.conf"}});
    }
    EXPECT_EQ(faults(),
              "/etc/my db.conf on ash and elm is ignored: the name of a service file ends in "
              ".toml.\n    on ash: ls -l '/etc/my db.conf'\n");
    report("elm", {{"of a later version", "{}"}});
    EXPECT_EQ(status()["faults"].size(), 2U);
}

}  // namespace
}  // namespace memberd::status_tests
