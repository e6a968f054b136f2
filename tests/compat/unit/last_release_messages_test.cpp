// The messages that agents of the last release send each other are understood.
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "chaos/sim/reencode.hpp"
#include "gossip/core/flight_recorder.hpp"
#include "gossip/wire/codec.hpp"
#include "gossip/wire/metadata.hpp"
#include "gossip/wire/service.hpp"
#include "membership/client/handoff/handoff_state.hpp"
#include "membership/local_protocol.hpp"
#include "tests/compat/unit/released_files.hpp"

namespace memberd::released {
namespace {

// True if `now` has all that `saved` has. Arrays may have got more elements at their end.
bool is_extended(const Document& saved, const Document& now) {
    if (!saved.is_array()) {
        return saved == now;
    }
    for (std::size_t i = 0; i < saved.size(); ++i) {
        if (!now.is_array() || i >= now.size() || !is_extended(saved[i], now[i])) {
            return false;
        }
    }
    return true;
}

TEST(LastRelease, MessagesAreUnderstoodAndWrittenInTheSameWay) {
    for (const auto& [file, count] : {std::pair("messages.txt", 31U),
                                      {"traffic.txt", 6U},
                                      {"holds.txt", 1U},
                                      {"cut-off.txt", 1U},
                                      {"reboots.txt", 1U},
                                      {"stall.txt", 1U},
                                      {"postponed-death.txt", 1U}}) {
        const auto messages = named_bytes(file_of(kLastRelease, file));
        EXPECT_GE(messages.size(), count);
        for (const auto& [name, bytes] : messages) {
            Message message;
            ASSERT_EQ(decode(bytes, message), DecodeStatus::Ok) << name;
            const Document now = Document::from_msgpack(sim::reencode(message));
            EXPECT_TRUE(is_extended(Document::from_msgpack(bytes), now))
                << name << " is now " << now;
        }
    }
}

TEST(LastRelease, AHandoffReportIsReadFromAMessage) {
    const auto bytes = named_bytes(file_of(kLastRelease, "traffic.txt")).at("type-16");
    Message message;
    ASSERT_EQ(decode(bytes, message), DecodeStatus::Ok);
    ServiceNewsEntry entry;
    ListCursor<ServiceNewsEntry> cursor(std::get<ServiceNews>(message.body).entries);
    ASSERT_TRUE(cursor.next(entry));

    const KeyReport report = service_in(entry).instance.keys;
    EXPECT_NE(report.run, 0U);
    EXPECT_EQ(handoff::decode({report}).limit, std::chrono::seconds(9))
        << "7 s, and the margin for its peers";
}

TEST(LastRelease, HoldsThatItGossipsAreUnderstoodAndWrittenInTheSameWay) {
    const auto bytes = named_bytes(file_of(kLastRelease, "holds.txt")).at("sync");
    Message message;
    ASSERT_EQ(decode(bytes, message), DecodeStatus::Ok);
    Update birch;
    ListCursor<Update> cursor(message.updates);
    ASSERT_TRUE(cursor.next(birch));
    ASSERT_FALSE(birch.holds.empty());
    const HoldReport report = holds_in(birch);

    EXPECT_EQ(birch.claim.state, MemberState::Dead);
    EXPECT_THAT(decode_metadata(birch.metadata).value().version, testing::StartsWith(kLastRelease));
    ASSERT_EQ(report.instances.size(), 1U);
    const HeldInstance& held = report.instances.front();
    EXPECT_EQ(held.instance.service, "db");
    EXPECT_EQ(held.instance.hold_ms, 3'600'000U);
    EXPECT_NEAR(held.age_ms / 1000.0, birch.age_s, 2) << "the instance ended with its member";
    EXPECT_TRUE(is_extended(Document::from_msgpack(birch.holds.begin(), birch.holds.end()),
                            Document::from_msgpack(encode_holds(report))));
}

TEST(LastRelease, AnAckHasItsListing) {
    const auto bytes = named_bytes(file_of(kLastRelease, "messages.txt")).at("ack-with-listing");
    Message message;

    ASSERT_EQ(decode(bytes, message), DecodeStatus::Ok);
    EXPECT_EQ(std::get<Ack>(message.body).listed_ms, 60'000U);
}

std::vector<EvidenceKind> evidence_kinds_in(const std::string& file) {
    const auto bytes = named_bytes(file_of(kLastRelease, file)).at("evidence");
    Message message;
    EXPECT_EQ(decode(bytes, message), DecodeStatus::Ok);
    std::vector<EvidenceKind> kinds;
    ListCursor<EvidenceItem> cursor(std::get<Evidence>(message.body).items);
    for (EvidenceItem item; cursor.next(item);) {
        kinds.push_back(static_cast<EvidenceKind>(item.kind));
    }
    return kinds;
}

TEST(LastRelease, EvidenceShowsThatItsSenderWasCutOff) {
    EXPECT_THAT(evidence_kinds_in("cut-off.txt"), testing::Contains(EvidenceKind::CutOff));
    EXPECT_EQ(to_string(EvidenceKind::CutOff), "cut-off");
}

TEST(LastRelease, EvidenceShowsThatTheMachineOfAStalledAgentHasAnswered) {
    EXPECT_THAT(evidence_kinds_in("stall.txt"), testing::Contains(EvidenceKind::MachineAnswered));
}

TEST(LastRelease, EvidenceHasTheRequiredSilence) {
    const auto bytes =
        named_bytes(file_of(kLastRelease, "messages.txt")).at("evidence-with-silence");
    Message message;

    ASSERT_EQ(decode(bytes, message), DecodeStatus::Ok);
    const Evidence& evidence = std::get<Evidence>(message.body);
    EXPECT_EQ(evidence.silence_ms, 6000U);
    EXPECT_EQ(evidence.gained_ms, 3200U);
    EXPECT_EQ(evidence.pause_ms, 4000U);
}

TEST(LastRelease, EvidenceShowsARebootAndThenOneAtAnotherAddress) {
    std::vector<EvidenceKind> boots = evidence_kinds_in("reboots.txt");
    std::erase_if(boots, [](EvidenceKind kind) {
        return kind != EvidenceKind::Rebooted && kind != EvidenceKind::Relocated;
    });

    EXPECT_EQ(boots, (std::vector{EvidenceKind::Rebooted, EvidenceKind::Relocated}));
}

TEST(LastRelease, APostponedDeathIsASuspicionWithAccusers) {
    const auto bytes = named_bytes(file_of(kLastRelease, "postponed-death.txt")).at("suspicion");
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

}  // namespace
}  // namespace memberd::released
