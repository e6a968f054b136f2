#include "membership/agent/events/history_pages.hpp"

#include <cstdint>
#include <utility>

#include <nlohmann/json.hpp>

#include "membership/local_api/page_writer.hpp"
#include "membership/member/core/replies.hpp"

namespace memberd {

HistoryPages::HistoryPages(std::vector<PackedEvent> events) : events_(std::move(events)) {
    constexpr std::size_t kHeadBytesMax = 32;  // version, request id, status and array headers
    constexpr std::size_t kRoomBytes = local::kMessageBytesMax - kHeadBytesMax;
    std::size_t used = 0;
    for (std::size_t i = 0; i < events_.size(); ++i) {
        if (events_[i].size() > kRoomBytes) {
            is_too_large_ = true;
            bounds_.resize(1);
            break;
        }
        if (used + events_[i].size() > kRoomBytes) {
            bounds_.push_back(i);
            used = 0;
        }
        used += events_[i].size();
    }
    bounds_.push_back(events_.size());
}

local::MessageBytes HistoryPages::operator[](std::size_t index) const {
    constexpr std::uint8_t kArray32 = 0xdd;
    if (is_too_large_) {
        return encode_refusal("limit", "a part of the answer is too large to send").front();
    }
    const auto status = index + 1 < size() ? local::ReplyStatus::More : local::ReplyStatus::Ok;
    local::MessageBytes page = local::encode(local::Reply{0, status, {}});
    page.pop_back();  // the nil, which stands for the payload
    page.reserve(local::kMessageBytesMax);
    local::append_header(page, kArray32, bounds_[index + 1] - bounds_[index], 4);
    for (std::size_t i = bounds_[index]; i < bounds_[index + 1]; ++i) {
        const local::MessageBytes event = events_[i].bytes();
        page.append_range(event);
    }
    return page;
}

}  // namespace memberd
