// How a member reports broken links in its metadata: by tags and the field `trouble` (PROTOCOL.md,
// "Broken links").
#pragma once

#include <cstddef>
#include <string_view>

namespace memberd {

// The prefix of the tags' names. PREFIX-count has the number of peers that the member can't reach;
// PREFIX-1, PREFIX-2, ... name the first of those peers.
inline constexpr std::string_view kBrokenLinkTag = "memberd-broken-link-";
inline constexpr std::string_view kBrokenLinkCountTag = "memberd-broken-link-count";
inline constexpr std::size_t kBrokenLinksNamedMax = 3;

// The text in Metadata::trouble of a member that most members can't connect to.
inline constexpr std::string_view kTroublePoorlyReached = "isn't reached by most members";

}  // namespace memberd
