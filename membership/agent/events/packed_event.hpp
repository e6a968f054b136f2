// Delta compression for the events that the history has in memory.
//
// Each event carries its whole member, 1.7 KiB with six instances, but differs from that member's
// earlier events in a few fields. So most events are stored as edits of an earlier one, their base:
// LZ4 compresses them with the base as its dictionary. A base is always a whole event, so unpacking
// follows no chain, and the history may drop events in any order. This form never leaves the
// process.
#pragma once

#include <array>
#include <cstddef>
#include <memory>
#include <string_view>

#include "membership/local_protocol.hpp"

namespace memberd {

// Immutable. Copies share their data, so an answer can keep events that the history drops.
class PackedEvent {
  public:
    // The event in MessagePack, and the size of that.
    [[nodiscard]] local::MessageBytes bytes() const;

    [[nodiscard]] std::size_t size() const { return data_->size; }

    // The bytes that this event adds to those of its base.
    [[nodiscard]] std::size_t packed_size() const { return data_->content.size(); }

  private:
    friend class EventPacker;

    struct Data {
        std::shared_ptr<const Data> base;  // null if `content` is the whole event
        local::MessageBytes content;
        std::size_t size = 0;
    };

    std::shared_ptr<const Data> data_;
};

// Use from one thread.
class EventPacker {
  public:
    // `member` is the name of the event's member, or empty. O(size of the event).
    PackedEvent pack(std::string_view member, const local::MessageBytes& event);

  private:
    // The latest bases, by a hash of the member's name. A collision only costs a further base.
    std::array<std::weak_ptr<const PackedEvent::Data>, 1024> bases_;
};

}  // namespace memberd
