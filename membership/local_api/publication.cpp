#include "membership/publication.hpp"

#include <utility>

#include "membership/local_api/event_fields.hpp"
#include "membership/local_api/msgpack_tree.hpp"

namespace memberd::local {

// The message is [version, kind, epoch, seq], and for an event also the event.
Result<Publication> decode_publication(MessageView bytes) {
    const auto invalid = [] {
        return Error{ErrorCode::BadInput, "not a publication of version 1 of the local API"};
    };
    const auto parts = is_acceptable(bytes) ? elements_in(PackedValue{bytes}) : std::nullopt;
    std::uint64_t version = 0;
    if (!parts || parts->size() < 2 || !Plain::read((*parts)[0], version) ||
        version != kApiVersion || !text_in((*parts)[1])) {
        return invalid();
    }
    Publication publication;
    const bool is_event = text_in((*parts)[1]) == "event";
    if (!is_event && text_in((*parts)[1]) != "heartbeat") {
        return publication;
    }
    publication.kind = is_event ? PublicationKind::Event : PublicationKind::Heartbeat;
    if (parts->size() < (is_event ? 5U : 4U) || !Plain::read((*parts)[2], publication.epoch) ||
        !Plain::read((*parts)[3], publication.seq) ||
        (is_event && !ValueReader((*parts)[4].bytes).is_map())) {
        return invalid();
    }
    if (is_event) {
        if (Result<Event> event = read_event((*parts)[4])) {
            publication.event = *std::move(event);
        }
    }
    return publication;
}

}  // namespace memberd::local
