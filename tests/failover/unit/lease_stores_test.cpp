// One name in two lease stores: the agents' LeaseStores, with the candidates' own rules.
#include "membership/addons/leases/lease_stores.hpp"

#include <list>
#include <map>
#include <optional>
#include <string>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "chaos/model/memory_store.hpp"
#include "membership/addons/failover/store/store_address.hpp"
#include "membership/addons/leases/rules/lease_machine.hpp"

namespace memberd::failover {
namespace {

using namespace std::chrono_literals;

constexpr const char* kOldEtcd = "aaaaaa111111";
constexpr const char* kNewPrefix = "bbbbbb111111";
constexpr const char* kOtherEtcd = "aaaaaa222222";

// Three agents, whose tags reach the others once a second. All leases are free at first.
class TwoStores : public testing::Test {
  protected:
    struct Program {
        std::string member;
        std::string name;
        LeaseStores::AgentStore store;
        LeaseMachine lease;
        bool is_cut_off = false;  // from its store
        bool runs = false;

        void end() {
            runs = false;
            lease.set_wanted(false);
            lease.release();
        }
    };

    TwoStores() {
        for (const char* const name : {"ash", "birch", "cedar"}) {
            settings_[name] = {"01", kOldEtcd};
            restart_agent(name);
        }
        pass(7s);
    }

    void restart_agent(const std::string& member) {
        agents.erase(member);
        agents.try_emplace(member, member, now);
        ids_[member] += 'x';
        configure(member, settings_[member]);
    }

    void configure(const std::string& member, const LeaseStores::AgentStore& store) {
        settings_[member] = store;
        agents.at(member).set_setting({store.address, store.store.substr(0, kDigestDigits)});
    }

    Program& start(const std::string& member, const std::string& name = "db") {
        const LeaseStores::AgentStore& store = settings_[member];
        if (MemoryStore& records = stores[store.store + name]; records.entries.empty()) {
            records.write("count", "1");
            records.write("slot/000", "free x");
        }
        LeaseMachineOptions options{.member = member, .run = std::to_string(programs_.size())};
        options.store_address = store.address;
        programs_.push_back({member, name, store, LeaseMachine(options)});
        programs_.back().lease.set_wanted(true);
        return programs_.back();
    }

    void pass(Duration time) {
        for (const Instant end = now + time; now < end; now += 50ms) {
            if (now.time_since_epoch() % 1s == 0s) {
                gossip();
            }
            std::map<std::string, int> running;
            for (Program& program : programs_) {
                step(program);
                ASSERT_LE(running[program.name] += program.runs ? 1 : 0, 1) << "two holders";
            }
        }
    }

    [[nodiscard]] std::vector<LeaseStores::Mismatch::Kind> mismatches(const char* member) const {
        std::vector<LeaseStores::Mismatch::Kind> kinds;
        for (const LeaseStores::Mismatch& mismatch : agents.at(member).mismatches()) {
            kinds.push_back(mismatch.kind);
        }
        return kinds;
    }

    Instant now{1000s};
    std::map<std::string, LeaseStores> agents;  // One that is missing is dead.
    std::map<std::string, MemoryStore> stores;
    int tag_change_count = 0;

  private:
    void gossip() {
        for (const auto& [name, id] : ids_) {
            MemberInfo member = members_.contains(name) ? *members_.get(name) : MemberInfo();
            member.name = name;
            member.id = id;
            member.state = agents.contains(name) ? MemberState::Alive : MemberState::Dead;
            if (agents.contains(name)) {
                const TagList list = agents.at(name).tags(now);
                const std::map<std::string, std::string> tags(list.begin(), list.end());
                tag_change_count += std::exchange(member.tags, tags) == tags ? 0 : 1;
            }
            members_.set(name, member);
        }
        for (auto& [name, agent] : agents) {
            agent.observe(now, members_, true);
        }
    }

    void step(Program& program) {
        LeaseMachine& lease = program.lease;
        if (const auto transaction = lease.next_transaction(now)) {
            StoreReply reply;
            if (!program.is_cut_off) {
                reply = stores[program.store.store + program.name].run(*transaction);
                reply.identity = program.store.store;
            }
            lease.on_store_reply(now, reply);
        }
        program.runs = lease.is_held() && !lease.is_releasing() &&
                       (program.runs ? now < lease.kill_at(now) : lease.may_start(now));
        for (const Question& question : lease.questions(now)) {
            if (question.use && agents.contains(program.member)) {
                const auto ruling =
                    agents.at(program.member).on_use(now, program.name, *question.use);
                Answer answer;
                answer.number = question.number;
                answer.verdict = ruling.verdict;
                answer.rival = ruling.rival;
                lease.on_answer(now, answer);
            }
        }
    }

    std::map<std::string, LeaseStores::AgentStore> settings_;
    std::map<std::string, std::string> ids_;
    SharedMembers members_;
    std::list<Program> programs_;
};

using MismatchKind = LeaseStores::Mismatch::Kind;
using testing::ElementsAre;
using testing::IsEmpty;

TEST_F(TwoStores, OneStoreCostsALockNoWaitAndLittleGossip) {
    tag_change_count = 0;
    for (int i = 0; i < 5; ++i) {
        Program& job = start("ash");
        pass(200ms);
        EXPECT_TRUE(job.runs);
        job.end();
        pass(1min);
    }

    EXPECT_EQ(tag_change_count, 1);
}

TEST_F(TwoStores, AStrayWaitsForTheHolderAndLeavesTheTakeoverToItsStandby) {
    Program& holder = start("ash");
    pass(1s);
    const Program& standby = start("cedar");
    configure("birch", {"02", kNewPrefix});
    const Program& stray = start("birch");
    pass(30s);
    EXPECT_THAT(stray.lease.obstacle(), testing::StartsWith("ash uses this name in another"));
    EXPECT_THAT(mismatches("birch"), ElementsAre(MismatchKind::Agent, MismatchKind::Lease));
    EXPECT_THAT(mismatches("cedar"), IsEmpty());
    tag_change_count = 0;
    pass(30s);
    EXPECT_EQ(tag_change_count, 0);

    holder.is_cut_off = true;
    agents.erase("ash");
    pass(7s);

    EXPECT_TRUE(standby.runs);
    pass(30s);
}

TEST_F(TwoStores, AHolderKeepsItsStoreWhenAllAgentsChangeTheirsAndRestart) {
    Program& holder = start("ash");
    pass(1s);
    for (const char* const member : {"ash", "birch", "cedar"}) {
        configure(member, {"02", kNewPrefix});
    }
    pass(2s);
    const Program& remote = start("birch");
    const Program& local = start("ash");
    for (Duration offset = 0ms; offset < 1s; offset += 250ms) {
        pass(10s + offset);
        restart_agent("ash");
        pass(10s);
        restart_agent("birch");
    }
    EXPECT_THAT(mismatches("ash"), testing::Contains(MismatchKind::Program));

    holder.end();
    pass(4s);

    EXPECT_TRUE(remote.runs || local.runs);
}

TEST_F(TwoStores, OfJobsThatStartTogetherTheUsualStoreRunsFirst) {
    configure("birch", {"02", "000000111111"});
    for (Duration lead = 0ms; lead < 2s; lead += 250ms) {
        pass(5s);
        Program& stray = start("birch");
        pass(lead);
        Program& usual = start("ash");
        const Instant end = now;
        while (!usual.runs) {
            pass(50ms);
            ASSERT_FALSE(!usual.runs && usual.lease.is_wait_over(now, end, 0s));
        }
        pass(5s);
        usual.end();
        pass(6s);
        EXPECT_TRUE(stray.runs);
        stray.end();
    }
}

TEST_F(TwoStores, OneOfTwoUnusualStoresGoesFirst) {
    configure("ash", {"02", kNewPrefix});
    configure("birch", {"03", kOtherEtcd});
    pass(2s);
    const Program& ash = start("ash");
    const Program& birch = start("birch");

    pass(5s);

    EXPECT_TRUE(ash.runs || birch.runs);
}

TEST_F(TwoStores, OtherNamesMayLiveInAnotherStore) {
    const Program& db = start("ash");
    configure("birch", {"02", kNewPrefix});
    const Program& mail = start("birch", "mail");

    pass(5s);

    EXPECT_TRUE(db.runs && mail.runs);
}

TEST_F(TwoStores, AStrayWithMoreClaimsThanItsTagHoldsBlocksOnlyTheseNames) {
    configure("birch", {"02", kNewPrefix});
    for (int i = 0; i < 80; ++i) {
        start("birch", "shard-" + std::to_string(i));
    }
    pass(10s);
    const Program& free = start("ash");
    const Program& taken = start("ash", "shard-79");

    pass(4s);

    EXPECT_TRUE(free.runs);
    EXPECT_THAT(taken.lease.obstacle(), testing::StartsWith("birch uses this name in another"));
}

TEST_F(TwoStores, AStrayWithMoreWithdrawnClaimsThanItsTagHoldsBlocksNoNewName) {
    configure("birch", {"02", kNewPrefix});
    for (const char* const member : {"ash", "birch"}) {
        for (int i = 0; i < 80; ++i) {
            start(member, "shard-" + std::to_string(i));
        }
        pass(10s);
    }

    for (int i = 0; i < 12; ++i) {
        const Program& job = start("cedar", "job-" + std::to_string(i));
        pass(4s);
        EXPECT_TRUE(job.runs) << i;
    }
}

TEST_F(TwoStores, ProgramsWhoseStoreIsGoneOrSwitchedOffBlockNoOther) {
    Program& holder = start("ash");
    pass(1s);
    start("cedar");
    configure("birch", {"02", kNewPrefix});
    const Program& successor = start("birch");
    pass(10s);

    stores[std::string(kOldEtcd) + "db"].write("off", "by root");
    holder.is_cut_off = true;
    pass(12s);

    EXPECT_TRUE(successor.runs);
}

TEST_F(TwoStores, AnotherAddressIsAFaultOnlyIfItsEtcdIsAnother) {
    configure("birch", {"02", kOldEtcd});
    pass(2s);
    EXPECT_FALSE(agents.at("cedar").pop_identification(now)) << "ash asks for both";
    for (const auto& [member, address] : {std::pair("ash", "01"), std::pair("birch", "02")}) {
        EXPECT_TRUE(agents.at(member).pop_identification(now));
        agents.at(member).on_identified({address, kOldEtcd});
    }
    pass(1min);
    EXPECT_FALSE(agents.at("birch").pop_identification(now));
    EXPECT_THAT(mismatches("birch"), IsEmpty());
    const Program& job = start("birch");
    pass(200ms);
    EXPECT_TRUE(job.runs);

    configure("cedar", {"03", kOtherEtcd});
    EXPECT_THAT(mismatches("cedar"), IsEmpty());
    agents.at("cedar").on_identified({"03", kOtherEtcd});
    EXPECT_THAT(mismatches("cedar"), ElementsAre(MismatchKind::Agent));
}

TEST_F(TwoStores, ASilentAgentClearsACandidateUnlessItHasNamedARival) {
    agents.erase("ash");
    const Program& alone = start("ash", "mail");
    pass(1200ms);
    EXPECT_TRUE(alone.runs);

    start("cedar");
    configure("birch", {"02", kNewPrefix});
    const Program& stray = start("birch");
    pass(10s);
    agents.erase("birch");
    pass(1min);
    EXPECT_FALSE(stray.runs);
}

TEST(StoreIdentity, FollowsThePrefixAndTheBucketButNotTheEndpoints) {
    const auto differ = [](const std::string& one, const std::string& other) {
        return are_different_stores(identity_in(*parse_store_address(one)),
                                    identity_in(*parse_store_address(other)));
    };

    EXPECT_FALSE(differ("etcd://a:1", "etcd://b:2,a:1?prefix=memberd/failover"));
    EXPECT_TRUE(differ("etcd://a:1", "etcd://a:1?prefix=prod"));
    EXPECT_FALSE(differ("s3://b/x/y", "s3://b/x?prefix=y&endpoint=https://nas"));
    EXPECT_TRUE(differ("s3://b/x", "s3://b/x?prefix=y"));
    EXPECT_TRUE(differ("s3://b", "etcd://b"));
}

}  // namespace
}  // namespace memberd::failover
