// How machines come into the store, and replace each other.
#include <algorithm>

#include <gtest/gtest.h>

#include "cli/commands/store_admin/commands.hpp"
#include "cli/commands/store_admin/plan.hpp"

namespace memberd::store {
namespace {

using Kind = Step::Kind;

StoreMachine machine(const std::string& name) {
    return {name, "10.0.0." + std::to_string(name.front() - 'a' + 1), true};
}

// Does what etcd and its machines do at each step. The machines are called a, b, c ...
struct FakeStore {
    std::vector<EtcdMember> etcd_members{{"id-a", "a", machine("a").peer_url(), "", false}};
    std::set<std::string> lost;
    std::vector<std::string> log;  // "remove a"

    // What `memberctl setup --store` does on this machine, if it is interrupted after `limit`
    // steps.
    Kind set_up(const std::string& name, bool has_data = false, int limit = 100) {
        for (; limit > 0; --limit) {
            const Step step = next_step({etcd_members, lost, machine(name), has_data});
            const auto member = std::ranges::find_if(
                etcd_members, [&](const EtcdMember& each) { return each.id == step.member.id; });
            switch (step.kind) {
                case Kind::Done:
                case Kind::Full:
                    return step.kind;
                case Kind::Add:
                    EXPECT_TRUE(std::ranges::none_of(etcd_members, [](const EtcdMember& each) {
                        return each.is_learner;
                    })) << "etcd allows one copy";
                    EXPECT_TRUE(std::ranges::none_of(etcd_members, [this](const EtcdMember& each) {
                        return lost.contains(each.id);
                    })) << "etcd refuses a new member while a voter is down";
                    etcd_members.push_back({"id-" + name, "", machine(name).peer_url(), "", true});
                    break;
                case Kind::Start:
                    member->name = name;
                    has_data = true;
                    break;
                case Kind::Move:
                    member->peer_url = machine(name).peer_url();
                    break;
                case Kind::Remove:
                    log.push_back("remove " + member->name);
                    etcd_members.erase(member);
                    break;
                case Kind::Promote:
                    EXPECT_FALSE(member->name.empty()) << "it has no data yet";
                    member->is_learner = false;
                    break;
            }
        }
        return Kind::Done;
    }

    [[nodiscard]] std::string text() const {
        std::string result;
        for (const EtcdMember& member : etcd_members) {
            result +=
                (result.empty() ? "" : " ") + member.name + (member.is_learner ? "(copy)" : "");
        }
        return result;
    }
};

// The machine at 10.0.0.2 got another name, and a new one has its old name.
TEST(StorePlan, ANewMachineWithAnOldNameThrowsNobodyOut) {
    FakeStore etcd;
    etcd.set_up("b");
    etcd.set_up("c");
    etcd.etcd_members[1].id = "id-of-an-older-b";
    etcd.etcd_members[1].peer_url = "https://10.0.0.99:2380";

    EXPECT_EQ(etcd.set_up("b"), Kind::Done);
    EXPECT_EQ(etcd.text(), "a b c b(copy)");
    EXPECT_TRUE(etcd.log.empty());
}

TEST(StorePlan, ACopyWithAnotherAddressIsMadeAnew) {
    FakeStore etcd;
    etcd.set_up("b");
    etcd.etcd_members[1].peer_url = "https://10.0.0.99:2380";

    EXPECT_EQ(etcd.set_up("b", true), Kind::Done);
    EXPECT_EQ(etcd.text(), "a b(copy)");
    EXPECT_EQ(etcd.log, std::vector<std::string>{"remove b"});
}

TEST(StorePlan, TheSecondMachineGetsAVoteWithTheThird) {
    FakeStore etcd;

    EXPECT_EQ(etcd.set_up("b"), Kind::Done);
    EXPECT_EQ(etcd.text(), "a b(copy)");
    EXPECT_EQ(etcd.set_up("c"), Kind::Done);
    EXPECT_EQ(etcd.text(), "a b c");
    EXPECT_EQ(etcd.set_up("c", true), Kind::Done);
    EXPECT_EQ(etcd.text(), "a b c");
}

TEST(StorePlan, AFourthMachineIsASpareAndASixthIsTooMany) {
    FakeStore etcd;
    for (const char* const name : {"b", "c", "d"}) {
        EXPECT_EQ(etcd.set_up(name), Kind::Done);
    }
    EXPECT_EQ(etcd.text(), "a b c d(copy)");
    EXPECT_EQ(etcd.set_up("e"), Kind::Done);
    EXPECT_EQ(etcd.text(), "a b c d e");
    EXPECT_EQ(etcd.set_up("f"), Kind::Full);
    EXPECT_EQ(etcd.text(), "a b c d e");
}

TEST(StorePlan, AnotherMachineTakesThePlaceOfALostOne) {
    FakeStore etcd;
    etcd.set_up("b");
    etcd.set_up("c");
    etcd.lost = {"id-c"};

    EXPECT_EQ(etcd.set_up("a", true), Kind::Done);
    EXPECT_EQ(etcd.text(), "a b c");
    EXPECT_EQ(etcd.set_up("d"), Kind::Done);

    EXPECT_EQ(etcd.text(), "a b d");
    EXPECT_EQ(etcd.log, std::vector<std::string>{"remove c"});
}

TEST(StorePlan, ASpareTakesThePlaceOfALostOne) {
    FakeStore etcd;
    for (const char* const name : {"b", "c", "d"}) {
        etcd.set_up(name);
    }
    etcd.lost = {"id-a"};

    EXPECT_EQ(etcd.set_up("d", true), Kind::Done);

    EXPECT_EQ(etcd.text(), "b c d");
}

TEST(StorePlan, AMachineWithoutItsDataComesBackAsANewOne) {
    FakeStore etcd;
    etcd.set_up("b");
    etcd.set_up("c");

    EXPECT_EQ(etcd.set_up("b", false), Kind::Done);

    EXPECT_EQ(etcd.text(), "a c b");
    EXPECT_EQ(etcd.log, std::vector<std::string>{"remove b"});
}

TEST(StorePlan, AMachineWithANewAddressKeepsItsPlace) {
    FakeStore etcd;
    etcd.etcd_members.front().peer_url = "https://10.9.9.9:7750";

    EXPECT_EQ(etcd.set_up("a", true), Kind::Done);

    EXPECT_EQ(etcd.etcd_members.front().peer_url, machine("a").peer_url());
    EXPECT_TRUE(etcd.log.empty());
}

TEST(StorePlan, GoesOnAfterEachInterruption) {
    for (int steps = 0; steps < 8; ++steps) {
        FakeStore etcd;
        etcd.set_up("b");
        etcd.set_up("c");
        etcd.lost = {"id-b"};
        etcd.set_up("d", false, steps);
        const bool has_data = etcd.text().contains('d');

        EXPECT_EQ(etcd.set_up("d", has_data), Kind::Done);

        EXPECT_EQ(etcd.text(), "a c d") << "after " << steps << " steps";
    }
}

// Another machine isn't kept waiting by one that has never come.
TEST(StorePlan, AnUnfinishedCopyGivesWay) {
    FakeStore etcd;
    etcd.set_up("b", false, 1);

    EXPECT_EQ(etcd.set_up("c"), Kind::Done);

    EXPECT_EQ(etcd.text(), "a c(copy)");
}

// 3.6 may take those that have joined under older versions for copies, and then doesn't start.
TEST(StoreVersion, AnEtcdThatLaterOnesMayRefuseIsNamed) {
    for (const char* const version : {"3.5.0", "3.5.16", "3.5.25"}) {
        EXPECT_NE(advice_on_version(version), "") << version;
    }
    for (const char* const version : {"", "3.4.23", "3.5.26", "3.5.30", "3.6.0", "3.50.1"}) {
        EXPECT_EQ(advice_on_version(version), "") << version;
    }
}

}  // namespace
}  // namespace memberd::store
