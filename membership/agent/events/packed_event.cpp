#include "membership/agent/events/packed_event.hpp"

#include <functional>
#include <lz4.h>
#include <optional>
#include <utility>
#include <vector>

#include "detector/base/check.hpp"

namespace memberd {
namespace {

const char* chars_of(const local::MessageBytes& bytes) {
    return reinterpret_cast<const char*>(bytes.data());
}

int length_of(const local::MessageBytes& bytes) {
    return static_cast<int>(bytes.size());
}

// Nothing if the edits need more than an eighth of the event's size. Then the member has changed,
// and a new base serves its later events better.
std::optional<local::MessageBytes> short_edits(const local::MessageBytes& base,
                                               const local::MessageBytes& event) {
    LZ4_stream_t stream;
    LZ4_initStream(&stream, sizeof stream);
    LZ4_loadDict(&stream, chars_of(base), length_of(base));
    std::vector<char> edits(static_cast<std::size_t>(LZ4_compressBound(length_of(event))));
    const int size =
        LZ4_compress_fast_continue(&stream, chars_of(event), edits.data(), length_of(event),
                                   static_cast<int>(edits.size()), 1);
    return size > 0 && size <= length_of(event) / 8
               ? std::optional(local::MessageBytes(edits.begin(), edits.begin() + size))
               : std::nullopt;
}

}  // namespace

local::MessageBytes PackedEvent::bytes() const {
    const local::MessageBytes& content = data_->content;
    if (!data_->base) {
        return content;
    }
    const local::MessageBytes& base = data_->base->content;
    local::MessageBytes event(size());
    const int size = LZ4_decompress_safe_usingDict(
        chars_of(content), reinterpret_cast<char*>(event.data()), length_of(content),
        length_of(event), chars_of(base), length_of(base));
    MEMBERD_CHECK(size == length_of(event), "an event unpacks to its size");
    return event;
}

PackedEvent EventPacker::pack(std::string_view member, const local::MessageBytes& event) {
    using Data = PackedEvent::Data;
    auto& latest = bases_[std::hash<std::string_view>()(member) % bases_.size()];
    PackedEvent packed;
    // A small event must not keep a large base alive, which the history's limit doesn't count.
    if (auto base = latest.lock(); base && base->size <= event.size() + event.size() / 2) {
        if (auto edits = short_edits(base->content, event)) {
            packed.data_ =
                std::make_shared<Data>(Data{std::move(base), *std::move(edits), event.size()});
            return packed;
        }
    }
    latest = packed.data_ = std::make_shared<Data>(Data{nullptr, event, event.size()});
    return packed;
}

}  // namespace memberd
