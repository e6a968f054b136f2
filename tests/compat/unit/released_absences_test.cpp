// What released versions have recorded about silent, lost and rebooted members stays readable.
// released_test.cpp has the other formats.
#include <cstdint>
#include <string>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "gossip/core/flight_recorder.hpp"
#include "gossip/wire/codec.hpp"
#include "membership/addons/status/partition_status.hpp"
#include "membership/member/diagnosis/lost_members.hpp"
#include "tests/compat/unit/released_files.hpp"

namespace memberd::released {
namespace {

TEST(Released, EvidenceOf0120HasTheRequiredSilence) {
    const auto bytes = named_bytes(file_of("0.12.0", "messages.txt")).at("evidence-with-silence");
    Message message;

    ASSERT_EQ(decode(bytes, message), DecodeStatus::Ok);
    const Evidence& evidence = std::get<Evidence>(message.body);
    EXPECT_EQ(evidence.silence_ms, 6000U);
    EXPECT_EQ(evidence.gained_ms, 3200U);
    EXPECT_EQ(evidence.pause_ms, 4000U);
}

TEST(Released, EvidenceOf0120ShowsARebootAndThenOneAtAnotherAddress) {
    const auto bytes = named_bytes(file_of("0.12.0", "reboots.txt")).at("evidence");
    Message message;
    ASSERT_EQ(decode(bytes, message), DecodeStatus::Ok);

    std::vector<EvidenceKind> boots;
    ListCursor<EvidenceItem> cursor(std::get<Evidence>(message.body).items);
    for (EvidenceItem item; cursor.next(item);) {
        const auto kind = static_cast<EvidenceKind>(item.kind);
        if (kind == EvidenceKind::Rebooted || kind == EvidenceKind::Relocated) {
            boots.push_back(kind);
        }
    }
    EXPECT_EQ(boots, (std::vector{EvidenceKind::Rebooted, EvidenceKind::Relocated}));
}

TEST(Released, APostponedDeathOf0120IsASuspicionWithAccusers) {
    const auto bytes = named_bytes(file_of("0.12.0", "postponed-death.txt")).at("suspicion");
    Message message;
    ASSERT_EQ(decode(bytes, message), DecodeStatus::Ok);

    std::vector<std::string> suspects;
    ListCursor<Update> cursor(message.updates);
    for (Update update; cursor.next(update);) {
        if (update.claim.state == MemberState::Suspect && update.accuser_count >= 2) {
            suspects.emplace_back(update.name);
        }
    }
    EXPECT_THAT(suspects, testing::ElementsAre("m9"));
}

TEST(Released, TheLossThat0120AnnouncesIsReadFromTags) {
    MemberInfo ash;
    ash.name = "ash";
    ash.tags =
        Document::parse(text_of(file_of("0.12.0", "lost-members/tags.json"))).get<MemberTags>();
    const SharedView view(View(1, 1, "", {{ash.name, ash}}));

    EXPECT_EQ(announced_loss(view.members(), 1).value().count, 2U);
}

TEST(Released, SignsOfAPartitionInTheInfoOf0120AreUnderstood) {
    Document info = Document::parse(text_of(file_of("0.12.0", "lost-members/info.json")));
    // With these two, the status has faults instead of notes.
    info["problem"] = "";
    info.at("unmet_seeds").at("may_be_other_half") = false;
    std::vector<std::string> notes;

    note_partition_signs(info, notes);

    EXPECT_THAT(notes,
                testing::ElementsAre(testing::HasSubstr("died together"),
                                     testing::ContainsRegex(":7760 .silent.*:7761 .silent")));
}

}  // namespace
}  // namespace memberd::released
