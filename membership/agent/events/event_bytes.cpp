#include "membership/agent/events/event_bytes.hpp"

#include <algorithm>
#include <array>
#include <string_view>
#include <vector>

#include <fmt/format.h>

#include "detector/base/check.hpp"
#include "gossip/wire/msgpack.hpp"

namespace memberd {
namespace {

void write_moved(wire::Writer& writer, const std::vector<MovedRange>& moved) {
    constexpr std::uint8_t kMapOfFour[] = {0x84};
    std::array<char, 16> digits{};
    const auto hex = [&digits](std::uint64_t number) {
        fmt::format_to_n(digits.data(), digits.size(), "{:016x}", number);
        return std::string_view(digits.data(), digits.size());
    };
    writer.array(moved.size());
    for (const MovedRange& range : moved) {
        writer.raw(kMapOfFour);
        writer.text("start");
        writer.text(hex(range.start));
        writer.text("end");
        writer.text(hex(range.end));
        writer.text("from");
        writer.text(range.from);
        writer.text("to");
        writer.text(range.to);
    }
}

}  // namespace

local::MessageBytes event_bytes(std::uint64_t epoch, const Event& event) {
    if (event.moved.empty()) {
        return local::encode_event(epoch, event.seq, to_document(event));
    }
    Event rest;
    rest.seq = event.seq;
    rest.time = event.time;
    rest.type = event.type;
    rest.ring_digest = event.ring_digest;
    rest.part = event.part;
    rest.parts = event.parts;
    rest.truncated = event.truncated;
    rest.evens_shares = event.evens_shares;
    const local::MessageBytes frame = local::encode_event(epoch, rest.seq, to_document(rest));
    // The key "moved" and an empty array, which the ranges replace.
    constexpr std::array<std::uint8_t, 7> kNoneMoved{0xa5, 'm', 'o', 'v', 'e', 'd', 0x90};
    const auto found =
        std::search(frame.begin(), frame.end(), kNoneMoved.begin(), kNoneMoved.end());
    MEMBERD_CHECK(found != frame.end(), "a ring event has the key moved");
    const auto array = found + kNoneMoved.size() - 1;

    constexpr std::size_t kUsualRangeBytes = 100;
    local::MessageBytes bytes;
    bytes.reserve(frame.size() + event.moved.size() * kUsualRangeBytes);
    bytes.assign(frame.begin(), array);
    wire::Writer writer(bytes);
    write_moved(writer, event.moved);
    bytes.insert(bytes.end(), array + 1, frame.end());
    return bytes;
}

}  // namespace memberd
