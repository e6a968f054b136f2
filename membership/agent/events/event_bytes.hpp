// Encodes events for subscribers (LOCAL_API.md section 4). Pure functions; any thread may call
// them.
#pragma once

#include <cstdint>

#include "membership/local_protocol.hpp"
#include "membership/view.hpp"

namespace memberd {

// Returns the same bytes as local::encode_event() for to_document(event), without making that
// document, which takes several times as long.
local::MessageBytes event_bytes(std::uint64_t epoch, const Event& event);

}  // namespace memberd
