#include "membership/addons/services/files/offer.hpp"

#include <algorithm>
#include <string>
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "gossip/wire/messages.hpp"
#include "gossip/wire/msgpack.hpp"
#include "gossip/wire/service.hpp"
#include "membership/service_document.hpp"

namespace memberd::services {
namespace {

constexpr std::uint32_t kWeightMax = 100;
constexpr std::uint32_t kHoldDaysMax = 46;
constexpr std::uint64_t kDayMs = std::uint64_t{24} * 3600 * 1000;

Error wrong_offer(std::string text) {
    return {ErrorCode::BadInput, std::move(text)};
}

// Applies the agent's own validation.
bool would_agent_take(const ServiceInstance& offer) {
    const auto taken = instance_from_offer(offer_document(offer));
    return taken && is_valid(*taken);
}

}  // namespace

Status check_offer(const ServiceInstance& offer) {
    const auto is_bad = [](unsigned char c) { return c <= ' ' || c == '/' || c == 127; };
    if (offer.service.empty() || offer.service.size() > kServiceBytesMax ||
        std::ranges::any_of(offer.service, is_bad)) {
        return wrong_offer(
            fmt::format("a name has 1 to {} characters without spaces and '/', not '{}'",
                        kServiceBytesMax, offer.service));
    }
    if (offer.weight_milli > 1000 * kWeightMax) {
        return wrong_offer(fmt::format("the weight must be a number from 0 to {}", kWeightMax));
    }
    if (offer.hold_ms > kHoldDaysMax * kDayMs) {
        return wrong_offer(fmt::format("hold is at most {} days", kHoldDaysMax));
    }
    std::size_t bytes = 0;
    for (const auto& [key, value] : offer.tags) {
        bytes += key.size() + value.size();
        if (key.empty() || !wire::is_plain_text(key) || !wire::is_plain_text(value)) {
            return wrong_offer(fmt::format(
                "the tag \"{}\" must have a key, and be one line without tabs and line breaks",
                wire::plain_text(key, kTagKeyBytesMax)));
        }
        if (key.size() > kTagKeyBytesMax || value.size() > kTagValueBytesMax) {
            return wrong_offer(
                fmt::format("the key of a tag has at most {} bytes, and its value {}",
                            kTagKeyBytesMax, kTagValueBytesMax));
        }
    }
    if (bytes > kServiceTagBytesMax || offer.tags.size() > kTagCountMax) {
        return wrong_offer(
            fmt::format("an instance has at most {} tags with {} bytes together, not {} with {}",
                        kTagCountMax, kServiceTagBytesMax, offer.tags.size(), bytes));
    }
    if (!would_agent_take(offer)) {
        return wrong_offer(
            "its name, or the key of a tag, can't be used: memberd needs it itself, or can't "
            "write it");
    }
    return {};
}

}  // namespace memberd::services
