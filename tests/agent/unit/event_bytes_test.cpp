// The direct encoder of events writes the same bytes as a Document does.
#include "membership/agent/events/event_bytes.hpp"

#include <gtest/gtest.h>

#include "membership/publication.hpp"
#include "tests/support/unit/filled.hpp"

namespace memberd {
namespace {

local::MessageBytes usual_bytes(std::uint64_t epoch, const Event& event) {
    return local::encode_event(epoch, event.seq, to_document(event));
}

// The lengths at which MessagePack writes a text or an array in another way.
TEST(EventBytes, AreTheSameAsThoseOfADocument) {
    Event event;
    event.seq = 70'000;
    event.time = "2026-01-02T03:04:05.000006Z";
    event.type = EventType::Ring;
    event.ring_digest = hex16(0xfedcba9876543210);
    event.part = 2;
    event.parts = 300;
    for (const std::size_t count : {0U, 1U, 15U, 16U, 1000U}) {
        event.moved.clear();
        for (std::size_t i = 0; i < count; ++i) {
            const std::size_t lengths[] = {0, 1, 31, 32, 64, 255, 256};
            event.moved.push_back({i * 0x0123456789abcdef, ~i, std::string(lengths[i % 7], 'a'),
                                   std::string(lengths[(i + 3) % 7], 'b')});
        }
        EXPECT_EQ(event_bytes(5, event), usual_bytes(5, event)) << count << " ranges";
    }
    event.moved.clear();
    event.truncated = true;
    EXPECT_EQ(event_bytes(5, event), usual_bytes(5, event));

    event.type = EventType::Alive;
    event.member = MemberInfo{};
    EXPECT_EQ(event_bytes(5, event), usual_bytes(5, event));
}

TEST(EventBytes, OfEachTypeAreThoseOfADocumentThatIsReadBack) {
    auto event = tests::filled<Event>();
    event.ring_digest = hex16(1);
    for (std::uint8_t type = 0; !to_string(EventType{type}).empty(); ++type) {
        event.type = EventType{type};
        SCOPED_TRACE(to_string(event.type));
        EXPECT_EQ(event_bytes(5, event), usual_bytes(5, event));

        // The reader drops the member of a type that has none.
        const Result<Event> read = event_from_document(to_document(event));
        ASSERT_TRUE(read) << read.error().text;
        Event expected = event;
        expected.member = read->member ? event.member : std::nullopt;
        EXPECT_EQ(to_document(*read).dump(), to_document(expected).dump());
    }
}

TEST(EventBytes, AreReadableThoughATextIsNotUtf8) {
    Event event;
    event.time = "2026-01-02T03:04:05.000006Z";
    event.type = EventType::Problem;
    event.problem = {ProblemKind::Doubt, "/var/\xff"};

    const auto publication = local::decode_publication(event_bytes(5, event));

    ASSERT_TRUE(publication && publication->event);
    EXPECT_EQ(publication->event->problem.text, "/var/\uFFFD");
}

}  // namespace
}  // namespace memberd
