#include "membership/agent/events/event_bytes.hpp"

#include "gossip/wire/msgpack.hpp"
#include "membership/local_api/event_fields.hpp"

namespace memberd {

local::MessageBytes event_bytes(std::uint64_t epoch, const Event& event) {
    constexpr std::size_t kUsualEventBytes = 512;
    constexpr std::size_t kUsualRangeBytes = 100;
    local::MessageBytes bytes;
    bytes.reserve(kUsualEventBytes + event.moved.size() * kUsualRangeBytes);
    wire::Writer out(bytes);
    out.array(5);
    out.unsigned_integer(local::kApiVersion);
    out.text("event");
    out.unsigned_integer(epoch);
    out.unsigned_integer(event.seq);
    local::Described().write(event, out);
    // encode_event() repairs a text that isn't UTF-8, such as a path in a problem. A ring event has
    // only digits and the checked names of members.
    if (event.type != EventType::Ring && !local::is_acceptable(bytes)) {
        return local::encode_event(epoch, event.seq, to_document(event));
    }
    return bytes;
}

}  // namespace memberd
