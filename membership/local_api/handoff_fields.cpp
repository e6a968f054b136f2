#include "membership/local_api/handoff_fields.hpp"

#include <algorithm>

#include <xxhash.h>

#include "detector/base/number.hpp"
#include "membership/local_api/items_tag.hpp"

namespace memberd {
namespace {

constexpr std::string_view kStartingWord = " starting";
constexpr std::string_view kStoppingWord = " stopping";

}  // namespace

// To 0.14.0, any word after the number means "new". Its newcomers then merely don't rely on the
// instance.
std::string history_tag_text(const HistoryTag& tag) {
    std::string text = std::to_string(tag.founded_ms) + (tag.knows_ring ? "" : " new");
    if (tag.phase != ReplicaPhase::Serving) {
        text += tag.phase == ReplicaPhase::Starting ? kStartingWord : kStoppingWord;
    }
    return text;
}

std::optional<HistoryTag> parse_history_tag(std::string_view text) {
    HistoryTag tag;
    if (text.ends_with(kStartingWord) || text.ends_with(kStoppingWord)) {
        tag.phase = text.ends_with(kStartingWord) ? ReplicaPhase::Starting : ReplicaPhase::Stopping;
        text = text.substr(0, text.rfind(' '));
    }
    const std::size_t blank = text.find(' ');
    const auto founded_ms = parse_number<std::uint64_t>(text.substr(0, blank));
    if (!founded_ms) {
        return std::nullopt;
    }
    tag.founded_ms = *founded_ms;
    tag.knows_ring = blank == std::string_view::npos;
    return tag;
}

std::optional<HistoryTag> history_tag_of(const ServiceInstance& instance) {
    if (instance.keys.run == 0 || instance.state == ServiceState::Ended) {
        return std::nullopt;
    }
    const auto tag = std::ranges::find_if(
        instance.tags, [](const auto& each) { return each.first == kHistoryTag; });
    return tag == instance.tags.end() ? std::nullopt : parse_history_tag(tag->second);
}

bool is_guarded_replica(const ServiceInstance& instance) {
    return history_tag_of(instance) && !has_work_items(instance);
}

std::uint32_t short_hash(const std::string& text) {
    const auto hash = static_cast<std::uint32_t>(XXH3_64bits(text.data(), text.size()));
    return std::max<std::uint32_t>(hash, 1);
}

std::string ring_line(const std::string& instance,
                      std::uint32_t weight_milli,
                      const std::string& zone,
                      std::uint32_t session) {
    return instance + ' ' + std::to_string(weight_milli) + ' ' + zone + ' ' +
           std::to_string(session) + '\n';
}

std::uint32_t ring_version(const std::string& ring_text, std::uint32_t round) {
    return short_hash(ring_text + std::to_string(round));
}

}  // namespace memberd
