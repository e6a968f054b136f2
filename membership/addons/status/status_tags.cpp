#include "membership/addons/status/status_tags.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "detector/base/number.hpp"
#include "gossip/wire/messages.hpp"
#include "gossip/wire/msgpack.hpp"
#include "membership/addons/status/declarations.hpp"

namespace memberd {
namespace {

constexpr std::string_view kFailureTag = "memberd-failed-";   // and a number from 1
constexpr std::string_view kEndedTermTag = "memberd-ended-";  // and a number from 1
constexpr std::string_view kHeldLeasesTag = "memberd-turns";
constexpr std::string_view kWaitsTag = "memberd-waits";
constexpr std::string_view kUnfitTag = "memberd-unfit";
constexpr std::string_view kStaleTag = "memberd-stale";
constexpr std::string_view kOffTag = "memberd-off";
constexpr std::string_view kNeedsForceTag = "memberd-needs-force";
constexpr std::string_view kVipsTag = "memberd-vips-";  // in pieces
constexpr std::string_view kStoreTag = "memberd-store-silent-since";
constexpr std::string_view kObstaclesTag = "memberd-obstacles-";  // in pieces
constexpr std::string_view kRenewsTag = "memberd-renews";
constexpr std::size_t kFailuresMax = 8;
constexpr std::size_t kReasonMax = 160;
constexpr std::array<std::string_view, 3> kKinds{"turn", "own", "gone"};  // by FailedProgram::Kind

// Removes and returns the text before `end`, and drops `end`. Takes all if there is no `end`.
std::string take_until(std::string_view& text, char end) {
    const std::size_t size = std::min(text.find(end), text.size());
    std::string result(text.substr(0, size));
    text.remove_prefix(std::min(size + 1, text.size()));
    return result;
}

// "turn 7 2026-12-24T15:02:03Z mail/exit code 3".
std::string text_of(const FailureTag& failure) {
    return fmt::format("{} {} {} {}/{}", kKinds.at(static_cast<std::size_t>(failure.kind)),
                       failure.count, failure.last_at, failure.service,
                       wire::plain_text(failure.reason, kReasonMax));
}

std::optional<FailureTag> failure_in(std::string_view text) {
    const auto* const kind = std::ranges::find(kKinds, take_until(text, ' '));
    const std::string count = take_until(text, ' ');
    FailureTag result;
    result.last_at = take_until(text, ' ');
    result.service = take_until(text, '/');
    result.reason = text;
    result.count = leading_number<std::uint64_t>(count).value_or(result.count);
    if (kind == kKinds.end() || result.service.empty()) {
        return std::nullopt;  // A format of a later version.
    }
    result.kind = static_cast<FailedProgram::Kind>(kind - kKinds.begin());
    return result;
}

// Joins the names with '/', which no service name contains.
void add_names(std::string_view key, const std::vector<std::string>& names, TagList& tags) {
    std::string text;
    for (const std::string& name : names) {
        if (text.size() + 1 + name.size() <= kTagValueBytesMax) {
            text += (text.empty() ? "" : "/") + name;
        }
    }
    if (!text.empty()) {
        tags.emplace_back(key, text);
    }
}

std::vector<std::string> names_in(std::string_view text) {
    std::vector<std::string> names;
    while (!text.empty()) {
        names.push_back(take_until(text, '/'));
    }
    return names;
}

}  // namespace

TagList tags_of(const StatusTags& facts) {
    TagList tags;
    for (std::size_t i = 0; i < std::min(facts.failures.size(), kFailuresMax); ++i) {
        tags.emplace_back(fmt::format("{}{}", kFailureTag, i + 1), text_of(facts.failures[i]));
    }
    if (!facts.store_silent_since.empty()) {
        tags.emplace_back(kStoreTag, facts.store_silent_since);
    }
    add_names(kHeldLeasesTag, facts.held_leases, tags);
    add_names(kWaitsTag, facts.waits, tags);
    add_names(kUnfitTag, facts.unfit, tags);
    add_names(kStaleTag, facts.stale, tags);
    add_names(kOffTag, facts.off, tags);
    add_names(kNeedsForceTag, facts.needs_force, tags);
    add_names(kFollowsTag, facts.follows, tags);
    if (!facts.vips.empty()) {
        Document list = Document::array();
        for (const auto& [address, service] : facts.vips) {
            list.push_back(Document::array({address, service}));
        }
        add_pieces(kVipsTag, list, tags);
    }
    if (!facts.obstacles.empty()) {
        Document list = Document::array();
        for (const MemberFinding& obstacle : facts.obstacles) {
            list.push_back(to_document(obstacle));
        }
        add_pieces(kObstaclesTag, list, tags);
    }
    if (facts.renews_in_store) {
        tags.emplace_back(kRenewsTag, "yes");
    }
    return tags;
}

std::vector<std::string> confirmed_leases(const MemberInfo& member, const StatusTags& facts) {
    const bool is_current = member.state == MemberState::Alive &&
                            member.cause != kCauseRestarting && facts.store_silent_since.empty();
    return is_current ? facts.held_leases : std::vector<std::string>();
}

std::vector<TagList> with_ended_terms(std::vector<TagList> choices,
                                      const std::vector<EndedTerm>& terms) {
    for (std::size_t i = 0; i < terms.size(); ++i) {
        TagList tags = choices.front();
        tags.emplace_back(
            fmt::format("{}{}", kEndedTermTag, i + 1),
            fmt::format("{} {}/{}", terms[i].began, terms[i].service, terms[i].reason));
        choices.insert(choices.begin(), std::move(tags));
    }
    return choices;
}

Vips vips_in(const Document& list) {
    Vips vips;
    for (std::size_t i = 0; list.is_array() && i < list.size(); ++i) {
        const Document& entry = list[i];
        if (entry.is_array() && entry.size() >= 2 && entry[0].is_string() && entry[1].is_string()) {
            vips.emplace(wire::plain_text(entry[0].get<std::string>(), kNameBytesMax),
                         wire::plain_text(entry[1].get<std::string>(), kServiceBytesMax));
        }
    }
    return vips;
}

Vips vips_in_tags(const std::map<std::string, std::string>& tags) {
    return vips_in(document_in_pieces(kVipsTag, tags));
}

StatusTags status_tags_in(const std::map<std::string, std::string>& tags) {
    StatusTags facts;
    for (auto tag = tags.lower_bound(std::string(kStatusTagPrefix));
         tag != tags.end() && tag->first.starts_with(kStatusTagPrefix); ++tag) {
        const auto& [key, value] = *tag;
        if (key.starts_with(kFailureTag)) {
            if (auto failure = failure_in(value)) {
                facts.failures.push_back(*std::move(failure));
            }
        } else if (key == kStoreTag) {
            facts.store_silent_since = value;
        } else if (key == kHeldLeasesTag) {
            facts.held_leases = names_in(value);
        } else if (key == kWaitsTag) {
            facts.waits = names_in(value);
        } else if (key == kUnfitTag) {
            facts.unfit = names_in(value);
        } else if (key == kStaleTag) {
            facts.stale = names_in(value);
        } else if (key == kOffTag) {
            facts.off = names_in(value);
        } else if (key == kNeedsForceTag) {
            facts.needs_force = names_in(value);
        } else if (key == kFollowsTag) {
            facts.follows = names_in(value);
        } else if (key == kRenewsTag) {
            facts.renews_in_store = true;
        }
    }
    facts.obstacles = findings_in(document_in_pieces(kObstaclesTag, tags));
    facts.vips = vips_in_tags(tags);
    return facts;
}

}  // namespace memberd
