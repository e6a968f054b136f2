// The answers, events and status tags of the last release's agent are understood.
#include <filesystem>
#include <map>
#include <sstream>
#include <string>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "cli/commands/info.hpp"
#include "cli/commands/members.hpp"
#include "cli/commands/ring.hpp"
#include "cli/commands/version.hpp"
#include "cli/commands/why.hpp"
#include "membership/addons/status/declaration_ledger.hpp"
#include "membership/addons/status/failed_jobs.hpp"
#include "membership/addons/status/gossip_status.hpp"
#include "membership/addons/status/partition_status.hpp"
#include "membership/addons/status/status_tags.hpp"
#include "membership/client/handoff/handoff_state.hpp"
#include "membership/member/core/owner_floor.hpp"
#include "membership/member/diagnosis/ephemeral.hpp"
#include "membership/member/diagnosis/lost_members.hpp"
#include "membership/member/diagnosis/peer_faults.hpp"
#include "membership/member/diagnosis/silence_watch.hpp"
#include "membership/publication.hpp"
#include "membership/view.hpp"
#include "tests/compat/unit/released_files.hpp"

namespace memberd::released {
namespace {

using testing::HasSubstr;

// The documents that the agent answered, by operation.
std::map<std::string, Document> answers() {
    std::istringstream text(text_of(file_of(kLastRelease, "replies.jsonl")));
    std::map<std::string, Document> result;
    for (std::string line; std::getline(text, line);) {
        const Document saved = Document::parse(line);
        const auto reply = local::decode_reply(from_hex(saved["reply"].get<std::string>()));
        EXPECT_TRUE(reply) << line;
        result.emplace(saved["op"].get<std::string>(), reply->payload);
    }
    return result;
}

MemberTags tags_in(const std::string& file) {
    return Document::parse(text_of(file_of(kLastRelease, file))).get<MemberTags>();
}

TEST(LastRelease, LibrariesReadItsMembersAndEvents) {
    const auto answer = answers();
    const auto view = view_from_snapshot(answer.at("snapshot"));
    ASSERT_TRUE(view) << view.error().text;
    EXPECT_EQ(view->members().size(), 3U);
    EXPECT_EQ(view->find("ash")->tags.at("role"), "store");
    for (const Document& member : answer.at("members")) {
        EXPECT_TRUE(member_from_document(member));
    }
    for (const auto& [name, bytes] : named_bytes(file_of(kLastRelease, "events.txt"))) {
        const auto publication = local::decode_publication(bytes);
        ASSERT_TRUE(publication) << name;
        EXPECT_EQ(name == "heartbeat", publication->kind == local::PublicationKind::Heartbeat);
        const auto& event = publication->event;
        EXPECT_TRUE(name == "heartbeat" ||
                    (event && name == "event-" + std::string(to_string(event->type))))
            << name;
    }
}

TEST(LastRelease, MemberctlShowsItsDocuments) {
    const auto answer = answers();
    EXPECT_THAT(ctl::info_text(answer.at("info"), {}), HasSubstr("ash"));
    EXPECT_THAT(ctl::version_text(answer.at("version")), HasSubstr(kLastRelease));
    EXPECT_THAT(ctl::ring_text(answer.at("ring"), {}), HasSubstr("birch"));
    EXPECT_THAT(ctl::lookup_text(answer.at("ring_lookup"), {}), HasSubstr("user:4711"));
    EXPECT_THAT(ctl::members_text(answer.at("members"), {}, {}, {}), HasSubstr("birch"));
    const ctl::Case about{answer.at("why"), answer.at("snapshot"),
                          ctl::read_events(answer.at("history"))};
    EXPECT_THAT(ctl::why_text(about, true, {}, {}), HasSubstr("birch"));
    EXPECT_THAT(ctl::plan_text(answer.at("ring_plan"), {}), HasSubstr("birch"));
}

TEST(LastRelease, AHandoffStateIsReadFromASnapshot) {
    const auto view = view_from_snapshot(answers().at("snapshot"));
    ASSERT_TRUE(view);
    const ServiceInstance* const keeper = view->find_instance("birch/game/1").instance;
    ASSERT_NE(keeper, nullptr);

    const handoff::State state = handoff::decode({keeper->keys});
    EXPECT_EQ(state.limit, std::chrono::seconds(9)) << "7 s, and the margin for its peers";
    EXPECT_EQ(state.copies, 1U);
    EXPECT_TRUE(state.is_idle());
}

TEST(LastRelease, DeclarationsAndVirtualIpsAreReadFromTags) {
    const MemberTags tags = tags_in("tags.json");

    EXPECT_THAT(declaration_in(document_in_pieces(kDeclaresTag, tags)).services,
                testing::ElementsAre("web"));
    EXPECT_EQ(findings_in_tags(tags), (std::vector<MemberFinding>{{finding::kMissing, "web"}}));
    EXPECT_THAT(vips_in_tags(tags), testing::ElementsAre(testing::Pair("10.0.0.9", "db")));
}

TEST(LastRelease, AnEphemeralMemberIsReadFromTags) {
    MemberInfo birch;
    birch.tags = tags_in("ephemeral/tags.json");

    EXPECT_EQ(ephemeral_time(birch), Duration(std::chrono::minutes(5)));
    EXPECT_TRUE(declaration_in(document_in_pieces(kDeclaresTag, birch.tags)).is_ephemeral);
}

TEST(LastRelease, ADampedMemberCountsAmongThoseThatHaveGivenUpTheirKeys) {
    Document snapshot = Document::parse(text_of(file_of(kLastRelease, "damped.json")));
    const auto may_give_up_keys = [&snapshot] {
        return rings_with_enough_owners(view_from_snapshot(snapshot).value(), "ash", {})
            .has_members;
    };

    EXPECT_FALSE(may_give_up_keys());
    snapshot["members"].back()["tags"].clear();
    EXPECT_TRUE(may_give_up_keys());
}

// A real answer of this form has more than 256 KiB, so none is saved.
TEST(LastRelease, AValueThatItSendsInPiecesArrivesWhole) {
    Document answer;
    local::append_page(answer,
                       Document::parse(R"({"status": [1], "whole": [["status", "[1,", false]]})"));
    local::append_page(answer, Document::parse(R"({"whole": [["status", "2]", true]]})"));

    EXPECT_EQ(answer, Document::parse(R"({"status": [1, 2]})"));
}

TEST(LastRelease, FollowedServicesAndFrozenHoldersAreReadFromTags) {
    const auto tags = tags_in("failover-tags.json");

    EXPECT_THAT(status_tags_in(tags).follows, testing::ElementsAre("primary"));
    EXPECT_THAT(findings_in_tags(tags),
                testing::Contains(MemberFinding{finding::kFrozenHolder, "job", "4711"}));
}

TEST(LastRelease, FindingsAboutSavedFilesAreReadFromTags) {
    const auto tags = tags_in("saved-file-tags.json");

    std::map<std::string, std::string> kinds;
    for (const MemberFinding& found : findings_in_tags(tags)) {
        kinds[std::filesystem::path(found.subject).filename()] = found.kind;
    }
    EXPECT_EQ(kinds["maintenance"], finding::kDamagedSave);
    EXPECT_EQ(kinds["orders"], finding::kUnreadableSave);
}

TEST(LastRelease, AMemberWithAStoppedProgramCountsAmongThoseThatHaveGivenUpTheirKeys) {
    Document snapshot = Document::parse(text_of(file_of(kLastRelease, "stopped.json")));
    const auto may_give_up_keys = [&snapshot] {
        return rings_with_enough_owners(view_from_snapshot(snapshot).value(), "ash", {})
            .has_members;
    };

    EXPECT_FALSE(may_give_up_keys());
    snapshot["members"].back()["cause"] = "";
    EXPECT_TRUE(may_give_up_keys());
}

TEST(LastRelease, ANameThatItHasRefusedIsReadFromTags) {
    const auto findings = findings_in_tags(tags_in("incident-tags.json"));

    ASSERT_EQ(findings.size(), 1U);
    EXPECT_EQ(findings[0].kind, kNameTakenFinding);
    EXPECT_THAT(name_taken_fault(findings[0], {"ash"}).text,
                testing::ContainsRegex("birch.*:7749 was refused.*:7748 was the member"));
}

TEST(LastRelease, ObstaclesAreReadFromTags) {
    const StatusTags facts = status_tags_in(tags_in("obstacle-tags.json"));

    EXPECT_THAT(
        facts.obstacles,
        testing::UnorderedElementsAre(
            MemberFinding{obstacle_kind::kBlocked, "db", "there is no network interface ens3"},
            MemberFinding{obstacle_kind::kRefusedWrite, "db", "permission denied"},
            MemberFinding{obstacle_kind::kSilentSystemd, "db"},
            MemberFinding{obstacle_kind::kSlowWrites, "db"}));
    EXPECT_TRUE(facts.renews_in_store);
    EXPECT_THAT(facts.needs_force, testing::ElementsAre("db"));
}

TEST(LastRelease, AFailedJobAndItsDismissalAreReadFromTags) {
    const auto findings = findings_in_tags(tags_in("failed-job/tags.json"));
    ASSERT_EQ(findings.size(), 1U);
    EXPECT_EQ(findings[0].kind, finding::kFailedJob);
    EXPECT_EQ(findings[0].subject, "backup");
    MemberInfo ash;
    ash.name = "ash";
    ash.tags = tags_in("failed-job/settled-tags.json");
    ReportedJobs reported;
    for (const char* name : {"backup", "mail"}) {
        reported[name].failure = findings[0].detail;
        reported[name].ended_s = 1;
        reported[name].expires_at = kNever;
    }
    FailedJobs jobs;

    jobs.observe(Instant(), reported, SharedView(View(1, 1, "", {{ash.name, ash}})).members());

    EXPECT_THAT(jobs.findings(), testing::ElementsAre(MemberFinding{finding::kFailedJob, "mail",
                                                                    findings[0].detail}));
}

TEST(LastRelease, SilentMembersAndSeedsAreReadFromASnapshot) {
    const Document snapshot =
        Document::parse(text_of(file_of(kLastRelease, "silent-members/silent.json")));

    const View view = view_from_snapshot(snapshot).value();

    EXPECT_EQ(view.silence(), (Silence{{"127.0.0.1:7761"}, false, {{"birch", {"game"}}}}));
    EXPECT_EQ(view.find("ash")->tags.at(kForgottenTag), "127.0.0.1:7760");
}

TEST(LastRelease, TheLossThatItAnnouncesIsReadFromTags) {
    MemberInfo ash;
    ash.name = "ash";
    ash.tags = tags_in("lost-members/tags.json");
    const SharedView view(View(1, 1, "", {{ash.name, ash}}));

    EXPECT_EQ(announced_loss(view.members(), 1).value().count, 2U);
}

TEST(LastRelease, SignsOfAPartitionInTheInfoAreUnderstood) {
    Document info = Document::parse(text_of(file_of(kLastRelease, "lost-members/info.json")));
    // With these two, the status has faults instead of notes.
    info["problem"] = "";
    info.at("unmet_seeds").at("may_be_other_half") = false;
    std::vector<std::string> notes;

    note_partition_signs(info, notes);

    EXPECT_THAT(notes,
                testing::ElementsAre(HasSubstr("died together"),
                                     testing::ContainsRegex(":7760 .silent.*:7761 .silent")));
}

// Its agents cause no split among themselves, so the saved `info` has only empty arrays.
TEST(LastRelease, ASplitThatItReportsIsUnderstood) {
    const Document info = Document::parse(R"({"name": "ash",
        "unreadable_peers": [{"peer": "birch", "address": "192.0.2.2:7747"}],
        "unsynced_records": [{"peer": "cedar", "member": "elm"}]})");
    std::vector<Fault> faults;

    find_gossip_faults(info, faults);

    ASSERT_EQ(faults.size(), 2U);
    EXPECT_THAT(faults[0].text, HasSubstr("birch at 192.0.2.2:7747"));
    EXPECT_THAT(faults[1].text, HasSubstr("cedar about elm"));
}

}  // namespace
}  // namespace memberd::released
