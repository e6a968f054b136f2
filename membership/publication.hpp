// What an agent publishes to its subscribers (LOCAL_API.md section 4). Part of the client package.
#pragma once

#include <cstdint>
#include <optional>

#include "detector/base/result.hpp"
#include "membership/local_protocol.hpp"
#include "membership/view.hpp"

namespace memberd::local {

enum class PublicationKind : std::uint8_t {
    Event,
    Heartbeat,
    Unknown,  // from a later version of the API; ignore it
};

struct Publication {
    PublicationKind kind = PublicationKind::Unknown;
    std::uint64_t epoch = 0;
    std::uint64_t seq = 0;
    std::optional<Event> event;  // only if kind is Event, and the event is valid
};

// Safe on any input.
Result<Publication> decode_publication(MessageView bytes);

}  // namespace memberd::local
