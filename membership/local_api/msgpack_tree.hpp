// Decodes the MessagePack of the local API, with the SAX parser of nlohmann-json.
//
// That is faster than Document::from_msgpack(), which lets each map grow entry by entry: an ordered
// map that grows copies all that it holds, such as a member's instances. An integer that isn't
// negative becomes unsigned, in whichever form the sender's library has written it.
#pragma once

#include <optional>

#include "membership/document.hpp"
#include "membership/msgpack_scan.hpp"

namespace memberd::local {

// Checks as is_acceptable() does, and decodes in the same pass. Safe on any input.
std::optional<Document> tree_if_acceptable(MessageView bytes);

// For bytes that have passed that check. Joined pages may exceed the limits of one message.
Document tree_of_acceptable(MessageView bytes);

}  // namespace memberd::local
