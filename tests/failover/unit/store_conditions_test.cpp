// Each state of a machine of etcd, and each command that speaks to it: the gateway, the report of
// `memberctl store`, and `store check`.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "cli/commands/store_admin/admin.hpp"
#include "cli/commands/store_admin/commands.hpp"
#include "cli/commands/store_admin/report.hpp"
#include "membership/addons/failover/store/etcd_gateway.hpp"
#include "membership/addons/failover/store/store_client.hpp"
#include "tests/support/unit/made_up_store.hpp"

namespace memberd::store {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

constexpr Condition kAll[] = {Condition::Well,      Condition::Off,     Condition::CutOff,
                              Condition::Returning, Condition::Learner, Condition::New};
constexpr int kRounds = 20;  // Each client begins with a random machine.

std::string name_of(Condition condition) {
    switch (condition) {
        case Condition::Well:
            return "well";
        case Condition::Off:
            return "off";
        case Condition::CutOff:
            return "cut off";
        case Condition::Returning:
            return "returning";
        case Condition::Learner:
            return "copy";
        case Condition::New:
            return "new";
        case Condition::Speaking:
            return "speaking";
    }
    return "";
}

// Two machines are well, and the last one is in this condition.
MadeUpStore with(Condition condition, const std::string& version) {
    return {{Condition::Well, Condition::Well, condition}, version, false};
}

class StoreConditions : public ::testing::TestWithParam<const char*> {};

INSTANTIATE_TEST_SUITE_P(Versions,
                         StoreConditions,
                         ::testing::Values("3.4.23", "3.6.17"),
                         [](const auto& run) {
                             return run.index == 0 ? std::string("Old") : std::string("New");
                         });

// This is how `run`, `lock`, leases, `leader`, `move`, `why` and `maintenance` ask.
TEST_P(StoreConditions, ARequestFindsAMachineThatCanAnswer) {
    for (const Condition condition : kAll) {
        for (int round = 0; round < kRounds; ++round) {
            const auto etcd = failover::open_store(with(condition, GetParam()).address(), "x");
            const failover::Transaction write{{}, {{"slot", "held"}}, {}, ""};

            const bool first = etcd->run(write).is_answered;

            EXPECT_TRUE(first || etcd->run(write).is_answered) << name_of(condition);
            EXPECT_TRUE(first || condition != Condition::Learner) << "a copy costs no time";
        }
    }
}

TEST_P(StoreConditions, OneMachineAndACopyWorkLikeOneMachine) {
    for (int round = 0; round < kRounds; ++round) {
        const MadeUpStore two{{Condition::Well, Condition::Learner}, GetParam(), false};

        EXPECT_TRUE(failover::open_store(two.address(), "x")->run({}).is_answered);
    }
}

// Users must hear why the store doesn't work, not that a copy is a copy.
TEST_P(StoreConditions, ACopyDoesNotHideWhyTheOthersFail) {
    const MadeUpStore two{{Condition::Off, Condition::Learner}, GetParam(), false};
    const auto etcd = failover::open_store(two.address(), "x");
    for (int round = 0; round < kRounds; ++round) {
        EXPECT_THAT(etcd->run({{}, {{"slot", "held"}}, {}, ""}).problem,
                    HasSubstr("10.0.0.1:7749: it accepts no connection"));
    }
}

TEST_P(StoreConditions, StoreSaysWhoIsMissing) {
    const auto said = [](Condition condition) {
        const Report report = inspect_store(with(condition, GetParam()).facts());
        return state_sentence(report) + '|' + next_sentence(report);
    };
    EXPECT_EQ(said(Condition::Well), "The store works. 1 of its 3 machines may fail.|");
    for (const Condition away : {Condition::Off, Condition::CutOff, Condition::Returning}) {
        EXPECT_THAT(said(away), HasSubstr("works, but without cedar. If one more machine fails"))
            << name_of(away);
        EXPECT_THAT(said(away), Not(HasSubstr("restore"))) << name_of(away);
    }
    // Two votes are left.
    EXPECT_THAT(said(Condition::Learner), HasSubstr("The store works. If one more machine fails"));
    EXPECT_THAT(said(Condition::New), HasSubstr("The store works. If one more machine fails"));
}

TEST_P(StoreConditions, AMemberHasItsPresentNameThere) {
    ClusterFacts facts = with(Condition::Off, GetParam()).facts();
    Document members = Document::array();
    for (const MemberInfo& member : facts.members) {
        members.push_back(to_document(member));
    }
    members[2]["name"] = "larch";
    facts.members = members;
    facts.found.hosts[2].member = "larch";

    EXPECT_THAT(state_sentence(inspect_store(facts)), HasSubstr("but without larch"));
}

TEST_P(StoreConditions, TheCheckPassesWhereTheStoreCanBeUsed) {
    for (const Condition condition : kAll) {
        const MadeUpStore store{{condition, Condition::Well, Condition::Well}, GetParam(), false};
        const bool is_usable = condition == Condition::Well || condition == Condition::Learner;

        EXPECT_EQ(check_store(store.facts(), kQuotaBytes).has_value(), is_usable)
            << name_of(condition);
    }
}

// After a power cut, the cluster knows only the copy, until the check has passed somewhere.
TEST_P(StoreConditions, TheCheckPassesThoughOnlyACopyIsKnown) {
    const MadeUpStore store{
        {Condition::Well, Condition::Well, Condition::Well, Condition::Learner}, GetParam(), false};
    ClusterFacts facts = store.facts();
    facts.found.hosts.erase(facts.found.hosts.begin(), facts.found.hosts.begin() + 3);

    EXPECT_TRUE(check_store(facts, kQuotaBytes));
    EXPECT_EQ(state_sentence(inspect_store(facts)),
              "The store works. 1 of its 3 machines may fail.");
}

TEST_P(StoreConditions, ABackupComesFromAMachineThatHasAllData) {
    for (const Condition condition : kAll) {
        for (int round = 0; round < kRounds; ++round) {
            Admin admin(with(condition, GetParam()).address());
            std::string data;

            EXPECT_TRUE(admin.read_snapshot([&](std::string_view part) {
                data += part;
                return true;
            }));
            EXPECT_EQ(data, "new") << name_of(condition);
        }
    }
}

TEST_P(StoreConditions, ChangesOfItsMachinesWorkWhileThereIsACopy) {
    for (int round = 0; round < kRounds; ++round) {
        Admin admin(with(Condition::Learner, GetParam()).address());

        EXPECT_TRUE(admin.etcd_members());
        EXPECT_TRUE(admin.promote("3"));
    }
}

TEST_P(StoreConditions, AFullStoreSaysSo) {
    MadeUpStore store = with(Condition::Well, GetParam());
    store.is_full = true;

    EXPECT_THAT(state_sentence(inspect_store(store.facts())), HasSubstr("The store is full"));
    EXPECT_THAT(
        failover::open_store(store.address(), "x")->run({{}, {{"slot", "held"}}, {}, ""}).problem,
        HasSubstr("database space exceeded"));
}

TEST_P(StoreConditions, AStoreThatDoesNotTellItsAlarmsIsNotKnownToWork) {
    ClusterFacts facts = with(Condition::Well, GetParam()).facts();
    facts.ask = [ask = facts.ask](const std::string& endpoint, const std::string& path,
                                  const std::string& body) {
        return path == "/v3/maintenance/alarm"
                   ? failover::Reply{400, R"({"message":"etcdserver: user name is empty"})", ""}
                   : ask(endpoint, path, body);
    };

    const Report report = inspect_store(facts);

    EXPECT_FALSE(report.works());
    EXPECT_THAT(state_sentence(report), HasSubstr("etcd doesn't tell its alarms"));
}

// Another machine may have let the store go on just now. It stops at the next change.
TEST_P(StoreConditions, AFullFileShrinksAtOnce) {
    const MadeUpStore store = with(Condition::Well, GetParam());
    ClusterFacts facts = store.facts();
    int shrunk = 0;
    facts.ask = [&shrunk, ask = facts.ask](const std::string& endpoint, const std::string& path,
                                           const std::string& body) {
        shrunk += path == "/v3/maintenance/defragment" ? 1 : 0;
        return ask(endpoint, path, body);
    };
    constexpr std::uint64_t kQuota = 1'250'000;  // The file has 1.2 MB.

    EXPECT_TRUE(check_store(facts, kQuota));
    EXPECT_EQ(shrunk, 1);
}

TEST(StoreCheck, OnlyOneMachinePausesAtATime) {
    std::string latest;
    std::int64_t latest_at = 0;
    std::string order;
    for (std::int64_t now = 1'800'000'000; now < 1'800'000'000 + 840; ++now) {
        for (const std::string own : {"30", "4", "5"}) {
            if (may_defragment({"5", "30", "4"}, own, now)) {
                EXPECT_TRUE(own == latest || now >= latest_at + 60)
                    << "the other one may still pause";
                order += own == latest ? "" : own + ' ';
                latest = own;
                latest_at = now;
            }
        }
    }
    EXPECT_THAT(order, HasSubstr("30 4 5 30")) << "each has its turn";
    EXPECT_FALSE(may_defragment({}, "4", 0)) << "etcd has listed no members";
}

// The test of the table: membership/addons/failover/store/etcd_gateway.cpp.
TEST_P(StoreConditions, EachErrorOfEtcdHasARow) {
    const auto rows = failover::etcd_answers();
    for (const EtcdError& error : documented_errors()) {
        const failover::Reply reply = error.reply(GetParam());
        const failover::EtcdAnswer* const row = &failover::etcd_answer_of(reply.status, reply.text);
        EXPECT_TRUE(row >= &rows.front() && row <= &rows.back()) << error.text;
        EXPECT_NE(row->meaning, failover::EtcdMeaning::Done) << error.text;
        const bool is_general = *row->error == '\0';
        EXPECT_TRUE(!is_general || error.is_page) << "only another status: " << error.text;
    }
    EXPECT_EQ(failover::etcd_answer_of(418, R"({"message":"news"})").meaning,
              failover::EtcdMeaning::Refused);
}

// Whatever one machine says, the others can do the work.
TEST_P(StoreConditions, AnErrorOfOneMachineStopsNothing) {
    MadeUpStore store = with(Condition::Speaking, GetParam());
    for (const EtcdError& error : documented_errors()) {
        store.said = error.reply(GetParam());
        for (int round = 0; round < kRounds; ++round) {
            const auto etcd = failover::open_store(store.address(), "x");
            const failover::Transaction write{{}, {{"slot", "held"}}, {}, ""};

            EXPECT_TRUE(etcd->run(write).is_answered || etcd->run(write).is_answered) << error.text;
        }
        EXPECT_THAT(state_sentence(inspect_store(store.facts())), HasSubstr("The store works"))
            << error.text;
    }
}

// Then users read why, and never a page of a web server.
TEST_P(StoreConditions, AnErrorOfAllMachinesIsSaid) {
    MadeUpStore store{std::vector(3, Condition::Speaking), GetParam(), false, {}};
    for (const EtcdError& error : documented_errors()) {
        store.said = error.reply(GetParam());
        const failover::StoreReply reply = failover::open_store(store.address(), "x")->run({});
        const Status read = Admin(store.address()).check_quorum();

        EXPECT_FALSE(reply.is_answered) << error.text;
        EXPECT_THAT(reply.problem, HasSubstr("10.0.0.")) << error.text;
        EXPECT_THAT(reply.problem, Not(HasSubstr("<"))) << error.text;
        ASSERT_FALSE(read) << error.text;
        // What passes is tried again, also while a machine gets its place.
        const bool is_refused =
            failover::etcd_answer_of(store.said.status, store.said.text).meaning ==
            failover::EtcdMeaning::Refused;
        EXPECT_EQ(read.error().code, is_refused ? ErrorCode::Conflict : ErrorCode::Unavailable);
        EXPECT_FALSE(check_store(store.facts(), kQuotaBytes)) << error.text;
        EXPECT_THAT(state_sentence(inspect_store(store.facts())), HasSubstr("doesn't work"));
    }
}

// Somebody has set up the last machine anew. Its store is empty, so all would begin there again.
TEST_P(StoreConditions, AMachineOfAnotherStoreIsNeverBelieved) {
    MadeUpStore store = with(Condition::Speaking, GetParam());
    store.said = {200, R"({"header":{"cluster_id":"99"},"responses":[{"response_range":{}}]})", ""};
    for (int round = 0; round < kRounds; ++round) {
        const auto etcd = failover::open_store(store.address(), "x");
        std::string said;
        for (int asked = 0; asked < 6; ++asked) {
            said += etcd->run({{}, {{"slot", "held"}}, {}, ""}).problem;
        }
        EXPECT_THAT(said, HasSubstr("belong to different stores"));
        EXPECT_TRUE(etcd->run({{}, {{"slot", "held"}}, {}, ""}).is_answered)
            << "two of three agree";
    }
}

}  // namespace
}  // namespace memberd::store
