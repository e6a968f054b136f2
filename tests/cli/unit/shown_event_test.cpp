#include "cli/commands/shown_event.hpp"

#include <gtest/gtest.h>

namespace memberd::ctl {
namespace {

TEST(ReadEvent, KeepsTheWordsOfALaterVersion) {
    const Document history = Document::parse(R"([
        {"type": "paused", "seq": 7, "change": "moved", "member": {"name": "ash", "mood": "idle"}},
        {"type": "link", "state": "slow"}])");

    const ShownEvents events = read_events(history);

    ASSERT_EQ(events.size(), 2U);
    EXPECT_EQ(events[0].document(), history[0]);
    EXPECT_EQ(events[0].type, EventType::Other);
    EXPECT_EQ(events[0].type_word, "paused");
    EXPECT_EQ(events[0].seq, 7U);
    EXPECT_EQ(events[0].subject().name, "ash");
    EXPECT_EQ(events[1].state_word, "slow");
}

TEST(ReadEvent, CountsAMissingOrWronglyTypedFieldAsAbsent) {
    const Document history = Document::parse(R"([{}, null, 5, {"type": 1}, {"type": "ring"},
        {"type": "ring", "seq": -1, "time": 3, "snapshot": "true", "member": "ash", "instance": [],
         "moved": {}, "moved_share": "1", "transfers": 2, "parts": 1.5}])");

    const ShownEvents events = read_events(history);

    ASSERT_EQ(events.size(), history.size());
    for (const ShownEvent& event : events) {
        SCOPED_TRACE(event.document().dump());
        EXPECT_FALSE(event.seq != 0 || event.at || event.is_snapshot || event.instance);
        EXPECT_EQ(event.subject().name, "");
        EXPECT_FALSE(event.moved_keys.share);
        EXPECT_TRUE(event.moved.empty() && event.moved_keys.transfers.empty());
        EXPECT_EQ(event.parts, 1U);
    }
}

}  // namespace
}  // namespace memberd::ctl
