// What one agent keeps and announces. status/sim/status_property_test.cpp has whole clusters.
#include "membership/addons/status/status_keeper.hpp"

#include <algorithm>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include "membership/config/config.hpp"
#include "membership/config/words.hpp"
#include "tests/support/unit/service_samples.hpp"

namespace memberd {
namespace {

bool is_address_of_ash(const Endpoint& address) {
    return to_string(address) == "10.0.0.1:7747";
}

class StatusKeeperTest : public ::testing::Test {
  protected:
    StatusKeeperTest() { members["ash"] = sample_member("ash", {}); }

    void add_declaring(const std::string& name, const Declaration& declaration) {
        TagList tags;
        add_pieces(kDeclaresTag, to_document(declaration), tags);
        members[name] = sample_member(name, {});
        members[name].tags = {tags.begin(), tags.end()};
    }

    void add_ephemeral(const std::string& name, std::uint64_t version, const std::string& service) {
        Declaration declaration{version, {service}};
        declaration.is_ephemeral = true;
        add_declaring(name, declaration);
        members[name].tags["memberd-ephemeral"] = "10";
    }

    void kill(const std::vector<std::string>& names) {
        for (const std::string& name : names) {
            members[name].state = MemberState::Dead;
            members[name].since = rfc3339(now.wall);
        }
    }

    // Lets time pass, and forgets members as the agent does.
    void pass_seconds(int count) {
        for (int i = 0; i < count; ++i) {
            choices();
            for (const std::string& name : keeper.expire_ephemeral(now)) {
                members.erase(name);
            }
        }
    }

    // A second later.
    std::vector<TagList> choices(const LocalFacts& facts = {}) {
        now.at += std::chrono::seconds(1);
        now.wall += std::chrono::seconds(1);
        keeper.observe(std::make_shared<const SharedView>(View(1, 1, "", members)), now);
        return keeper.tags(facts, now);
    }

    MemberTags announced(const LocalFacts& facts = {}) {
        const TagList tags = choices(facts).front();
        EXPECT_TRUE(check_tags(tags));
        return {tags.begin(), tags.end()};
    }

    Moment now{Instant(std::chrono::seconds(1000)), WallTime{std::chrono::seconds(1'790'000'000)}};
    Members members;
    StatusKeeper keeper{"ash", "prod", now.at};
};

TEST_F(StatusKeeperTest, AMemberWithoutServiceFilesHasNoTagsAndNoFile) {
    members["old"] = sample_member("old", {});
    EXPECT_TRUE(announced({Declaration()}).empty());
    EXPECT_FALSE(keeper.take_unsaved());
}

TEST_F(StatusKeeperTest, OnlyChangesOfEphemeralMembersMayWaitLongToBeSaved) {
    const auto waits = [this] {
        pass_seconds(1);
        const bool is_churn = keeper.ledger().has_only_churn_unsaved();
        EXPECT_TRUE(keeper.take_unsaved());
        return is_churn;
    };
    add_ephemeral("e1", 1, "web");
    EXPECT_TRUE(waits());

    add_declaring("birch", {7, {"web"}});
    add_ephemeral("e2", 2, "web");
    EXPECT_FALSE(waits());

    add_ephemeral("e2", 3, "db");
    EXPECT_FALSE(waits()) << "an operator has changed its service files";

    members["e1"].state = MemberState::Left;
    pass_seconds(5);
    EXPECT_FALSE(members.contains("e1"));
    EXPECT_TRUE(waits());

    kill({"e2"});
    pass_seconds(1);
    ASSERT_TRUE(keeper.forget("e2", now));
    EXPECT_FALSE(waits()) << "an operator has forgotten it";
}

DeclarationLedger::Saved parsed(const std::string& text) {
    return DeclarationLedger::Saved::parse(text).value();
}

TEST_F(StatusKeeperTest, TheNextRunKnowsAllDeclarationsAndAnnouncesItsOwnAtOnce) {
    add_declaring("birch", {7, {"d\xc3\xa4 \"b\""}, {"mail"}, "store-1", true});
    announced({Declaration{0, {"web"}}});
    const std::string saved = keeper.take_unsaved().value().text();
    EXPECT_FALSE(keeper.take_unsaved());
    members.erase("birch");

    StatusKeeper next("ash", "prod", now.at);
    next.restore(parsed(saved), is_address_of_ash);
    next.observe(std::make_shared<const SharedView>(View(1, 1, "", members)), now);
    const TagList tags = next.tags({}, now).front();

    EXPECT_EQ(next.losses().expected->declared->find("birch")->second,
              (Declaration{7, {"d\xc3\xa4 \"b\""}, {"mail"}, "store-1", true}));
    EXPECT_EQ(declaration_in(document_in_pieces(kDeclaresTag, {tags.begin(), tags.end()})).services,
              std::vector<std::string>{"web"});

    StatusKeeper moved("ash", "test", now.at);
    moved.restore(parsed(saved), is_address_of_ash);
    EXPECT_TRUE(moved.declaring_members().empty());
    EXPECT_FALSE(DeclarationLedger::Saved::parse(saved.substr(0, 40)));
}

TEST(DeclarationLedger, KeepsTheDeclarationsOfThousandsOfMembersAndOnlyTheNewestTombstones) {
    constexpr std::uint64_t kCount = DeclarationLedger::kTombstonesMax + 10;
    DeclarationLedger ledger("ash", "prod");
    for (std::uint64_t i = 1; i <= kCount; ++i) {
        ledger.adopt("web-" + std::to_string(i), {1, {"web"}});
        ledger.adopt("gone-" + std::to_string(i), {i});
    }

    EXPECT_EQ(ledger.all().size(), kCount + DeclarationLedger::kTombstonesMax);
    EXPECT_EQ(ledger.find("gone-10"), nullptr);
    EXPECT_NE(ledger.find("gone-11"), nullptr);
}

TEST(DeclarationLedger, AnOldDiskCannotBringBackAMemberWhoseNameAnEphemeralOneHasTaken) {
    const Declaration permanent{10, {"job"}};
    Declaration ephemeral{5000, {"web"}};
    ephemeral.is_ephemeral = true;
    for (const bool was_forgotten : {false, true}) {
        DeclarationLedger first("ash", "prod");
        first.adopt("elm", permanent);
        if (was_forgotten) {
            first.forget("elm", WallTime{std::chrono::seconds(1)});
        }
        first.adopt("elm", ephemeral);
        DeclarationLedger next("ash", "prod");
        next.restore(parsed(first.take_unsaved().value().text()), is_address_of_ash);

        next.drop("elm");

        next.adopt("elm", permanent);
        EXPECT_TRUE(next.find("elm")->is_empty());
        next.adopt("elm", ephemeral);  // Another agent keeps it as the last of its service.
        EXPECT_EQ(*next.find("elm"), ephemeral);
    }
}

TEST_F(StatusKeeperTest, ARenameEndsOnlyTheSavedDeclarationAndACloneEndsNone) {
    LocalFacts facts{Declaration{0, {"web"}}};
    facts.address = "10.0.0.1:7747";
    announced(facts);
    const std::string saved = keeper.take_unsaved().value().text();

    StatusKeeper clone("oak", "prod", now.at);
    clone.restore(parsed(saved), [](const Endpoint&) { return false; });
    EXPECT_EQ(clone.declaring_members(), std::vector<std::string>{"ash"});

    StatusKeeper renamed("elm", "prod", now.at);
    renamed.restore(parsed(saved), is_address_of_ash);
    EXPECT_TRUE(renamed.declaring_members().empty());

    facts.declared->services = {"db"};
    members["ash"].tags = announced(facts);
    members["ash"].state = MemberState::Left;
    renamed.observe(std::make_shared<const SharedView>(View(1, 1, "", members)), now);
    EXPECT_EQ(renamed.declaring_members(), std::vector<std::string>{"ash"});
}

TEST_F(StatusKeeperTest, AfterAPartitionEphemeralMembersHaveTimeToReturn) {
    add_declaring("birch", {1, {"web"}});
    add_ephemeral("web-1", 2, "web");
    kill({"birch", "web-1"});
    pass_seconds(60);

    members["birch"].state = MemberState::Alive;
    pass_seconds(10);
    EXPECT_TRUE(members.contains("web-1"));
    pass_seconds(1);
    EXPECT_FALSE(members.contains("web-1"));
}

TEST_F(StatusKeeperTest, AMajorityForgetsAnEphemeralMemberAfterItsSetTime) {
    add_declaring("birch", {1, {"web"}});
    add_ephemeral("web-1", 2, "web");
    members["web-1"].tags["memberd-ephemeral"] = "300";
    kill({"web-1"});
    pass_seconds(299);
    EXPECT_TRUE(members.contains("web-1"));
    pass_seconds(1);
    EXPECT_FALSE(members.contains("web-1"));
}

TEST_F(StatusKeeperTest, AThousandTerminatedMembersAreForgottenUnlessNoMemberIsPermanent) {
    for (const bool has_permanent : {false, true}) {
        members = {};
        add_ephemeral("ash", 1, "web");
        members["ash"].tags.erase(has_permanent ? "memberd-ephemeral" : "");
        for (std::uint64_t i = 0; i < 1000; ++i) {
            add_ephemeral("web-" + std::to_string(i), 1, "web");
            kill({"web-" + std::to_string(i)});
        }
        const View view(1, 1, "", members);
        EXPECT_FALSE(may_forget_members(view, now.wall + std::chrono::seconds(9)));
        EXPECT_EQ(may_forget_members(view, now.wall + std::chrono::seconds(10)), has_permanent);
    }
}

TEST_F(StatusKeeperTest, TheLossOfTheOnlyPermanentMemberMakesNoMinority) {
    add_ephemeral("ash", 1, "web");
    add_declaring("seed", {1, {}});
    for (const char* const name : {"web-1", "web-2", "web-3"}) {
        add_ephemeral(name, 1, "web");
    }
    kill({"seed", "web-2", "web-3"});
    pass_seconds(21);  // The dead count as members for 10 s. Then they have 10 s more to return.

    EXPECT_EQ(members.size(), 3U);
    EXPECT_TRUE(members.contains("seed"));
}

TEST_F(StatusKeeperTest, OfThousandsOfEphemeralMembersOnlyTheLastOfEachServiceStays) {
    std::uint64_t version = 1000;
    for (int round = 0; round < 100; ++round) {
        for (int i = 0; i < 20; ++i) {
            ++version;
            add_ephemeral("vm-" + std::to_string(version), version, i % 2 == 0 ? "web" : "mail");
        }
        pass_seconds(1);
        for (auto& [name, member] : members) {
            member.state = name == "ash" ? MemberState::Alive : MemberState::Left;
        }
        pass_seconds(5);
    }

    EXPECT_EQ(keeper.declaring_members(), (std::vector<std::string>{"vm-2999", "vm-3000"}));
    EXPECT_EQ(members.size(), 3U);
    EXPECT_LT(keeper.take_unsaved().value().text().size(), 300U);
}

TEST_F(StatusKeeperTest, AVirtualIpCandidateStaysPermanentAfterItsSupervisorHasStopped) {
    LocalFacts facts{Declaration()};
    facts.ephemeral = std::chrono::minutes(5);
    EXPECT_EQ(announced(facts), (MemberTags{{"memberd-ephemeral", "300"}}));

    for (const bool is_running : {true, false}) {
        facts.is_vip_candidate = is_running;
        const MemberTags tags = announced(facts);
        EXPECT_FALSE(tags.contains("memberd-ephemeral"));
        EXPECT_EQ(findings_in_tags(tags).at(0).kind, finding::kPermanent);
    }
}

TEST_F(StatusKeeperTest, AMissingCandidateIsAFindingSoonerIfItHasADriver) {
    LocalFacts facts{Declaration{1, {}, {"db", "redis"}}};
    facts.with_driver = {"redis"};
    for (int second = 0; second <= 10; ++second) {
        const std::vector<MemberFinding> found = findings_in_tags(announced(facts));
        ASSERT_EQ(found.size(), second < 2 ? 0U : second < 10 ? 1U : 2U) << second;
        EXPECT_TRUE(found.empty() || found.back().subject == "redis");
    }
}

TEST_F(StatusKeeperTest, AMemberWithoutTheTagDeclaresNothing) {
    add_declaring("birch", {7, {"db"}});
    announced();
    members["birch"].tags.clear();
    announced();
    EXPECT_TRUE(keeper.declaring_members().empty());
}

TEST_F(StatusKeeperTest, TagsOfAnotherFormAreIgnored) {
    for (const char* const text :
         {"", "{", "7", "[[1],{\"member\":3}]", "{\"version\":-1,\"services\":[1]}"}) {
        members["birch"] = sample_member("birch", {});
        members["birch"].tags = {
            {"memberd-declares-1", text}, {"memberd-relays-1", text}, {"memberd-findings-1", text}};
        announced();
        EXPECT_TRUE(keeper.declaring_members().empty()) << text;
        EXPECT_TRUE(findings_in_tags(members["birch"].tags).empty()) << text;
    }
}

TEST_F(StatusKeeperTest, WhatHasNoRoomInTheTagsIsReported) {
    const auto files = [](std::size_t length) {
        LocalFacts facts{Declaration()};
        for (int i = 100; i < 356; ++i) {
            facts.declared->services.push_back(std::to_string(i) + std::string(length - 3, 'x'));
        }
        return facts;
    };
    const auto is_crowded = [](const MemberTags& tags) {
        const auto findings = findings_in_tags(tags);
        return !findings.empty() && (findings.front().kind == finding::kCrowded ||
                                     findings.back().kind == finding::kCrowded);
    };
    const MemberTags all = announced(files(10));
    EXPECT_EQ(declaration_in(document_in_pieces(kDeclaresTag, all)).services.size(), 256U);
    EXPECT_FALSE(is_crowded(all));
    EXPECT_TRUE(is_crowded(announced(files(64))));

    for (int i = 0; i < 11; ++i) {
        announced(files(10));
    }
    EXPECT_TRUE(is_crowded(announced(files(10)))) << "none of them runs";
    EXPECT_TRUE(choices(files(10)).back().empty()) << "the last choice always fits";
}

TEST_F(StatusKeeperTest, OfManyAbsentMembersItRelaysWhatFitsAndOfDeadOnesNothing) {
    for (int i = 0; i < 200; ++i) {
        add_declaring("oak" + std::to_string(i), {7, {"web"}});
        members["oak" + std::to_string(i)].state = MemberState::Dead;
    }
    // Anti-entropy still carries a dead member's declaration, so only unlisted ones need a relay.
    // Each loop lets 12 s pass, well over Relays::kFirstWait.
    for (int i = 0; i < 12; ++i) {
        EXPECT_TRUE(announced().empty());
    }
    std::erase_if(members, [](const auto& entry) { return entry.first != "ash"; });
    for (int i = 0; i < 12; ++i) {
        announced();
    }
    const Document relayed = document_in_pieces(kRelaysTag, announced());
    EXPECT_GT(relayed.size(), 50U);
    EXPECT_LE(compact_text(relayed).size(), Relays::kBytesMax + 1);
    EXPECT_EQ(keeper.declaring_members().size(), 200U);
}

TEST_F(StatusKeeperTest, ACandidateNamesTheHolderOnlyIfGossipDoesNotReachIt) {
    members["birch"] = sample_member("birch", {});
    LocalFacts facts;
    facts.supervised = {{"db", "birch"}};
    EXPECT_TRUE(announced(facts).empty());
    members["birch"].state = MemberState::Dead;
    EXPECT_EQ(findings_in_tags(announced(facts)),
              (std::vector<MemberFinding>{{finding::kHolder, "db", "birch"}}));
    facts.supervised = {{"db", ""}};
    EXPECT_TRUE(announced(facts).empty()) << "it no longer renews the lease";
}

TEST_F(StatusKeeperTest, AHolderThatWasDeadForAMomentStaysNamed) {
    const auto is_due = [this] { return keeper.has_lost_holder(View(1, 1, "", members)); };
    members["birch"] = sample_member("birch", {});
    LocalFacts facts;
    facts.supervised = {{"db", "birch"}};
    announced(facts);
    EXPECT_FALSE(is_due());

    members["birch"].state = MemberState::Dead;
    EXPECT_TRUE(is_due());
    announced(facts);
    EXPECT_FALSE(is_due()) << "once for each death";

    members["birch"].state = MemberState::Alive;
    EXPECT_EQ(findings_in_tags(announced(facts)).size(), 1U);
}

TEST_F(StatusKeeperTest, AReturnedHolderIsNamedOnlyUntilItAnswers) {
    members["birch"] = sample_member("birch", {}, MemberState::Dead);
    members["cedar"] = sample_member("cedar", {}, MemberState::Dead);
    LocalFacts facts;
    facts.supervised = {{"db", "birch"}, {"mail", "cedar"}, {"web", "birch"}};
    announced(facts);
    EXPECT_TRUE(keeper.returned_holders().empty());

    members["birch"].state = members["cedar"].state = MemberState::Alive;
    EXPECT_EQ(findings_in_tags(announced(facts)).size(), 3U);
    EXPECT_EQ(keeper.returned_holders(), (std::set<std::string>{"birch", "cedar"}));

    keeper.on_holder_answered("birch");
    EXPECT_EQ(findings_in_tags(announced(facts)),
              (std::vector<MemberFinding>{{finding::kHolder, "mail", "cedar"}}));
    EXPECT_EQ(keeper.returned_holders(), std::set<std::string>{"cedar"});
}

TEST_F(StatusKeeperTest, TheSuccessorOfADeadHolderIsNotNamed) {
    members["birch"] = sample_member("birch", {}, MemberState::Dead);
    members["cedar"] = sample_member("cedar", {});
    LocalFacts facts;
    facts.supervised = {{"db", "birch"}};
    ASSERT_EQ(findings_in_tags(announced(facts)).size(), 1U);

    facts.supervised = {{"db", "cedar"}};

    EXPECT_TRUE(findings_in_tags(announced(facts)).empty());
}

TEST_F(StatusKeeperTest, AHolderIsNoLongerNamedOnceARestartedAgentHasFoundIt) {
    LocalFacts facts;
    facts.supervised = {{"db", "birch"}};
    ASSERT_EQ(findings_in_tags(announced(facts)).size(), 1U);

    members["birch"] = sample_member("birch", {});

    EXPECT_TRUE(findings_in_tags(announced(facts)).empty());
}

TEST(Words, AreQuotedForTheShellAndNamesAreFoundInAnyCase) {
    EXPECT_EQ(shell_word("Web-1.example.org"), "Web-1.example.org");
    EXPECT_EQ(shell_word("web;touch x"), "'web;touch x'");
    EXPECT_EQ(shell_word("it's $HOME"), "'it'\\''s $HOME'");
    EXPECT_EQ(shell_word(""), "''");

    const std::vector<std::string> known{"Birch", "ash", "ASH"};
    EXPECT_EQ(known_spelling("bIRCH", known), "Birch");
    EXPECT_EQ(known_spelling("ASH", known), "ASH");
    EXPECT_EQ(known_spelling("Ash", known), "Ash") << "two members could be meant";
    EXPECT_EQ(suggestion_for("BIRH", known), "; did you mean Birch?");
    EXPECT_EQ(suggestion_for("cedar", known), "");
}

}  // namespace
}  // namespace memberd
