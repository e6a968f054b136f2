// What a member's profile says about its links. Released agents pass both on, and show the trouble.
// Rules: PROTOCOL.md, "Broken links".
#pragma once

#include <cstddef>
#include <string_view>

namespace memberd {

// The keys of the tags begin so. KEY-count has the number of members that the member can't reach,
// and KEY-1, KEY-2, ... have the first of their names.
inline constexpr std::string_view kBrokenLinkTag = "memberd-broken-link-";
inline constexpr std::string_view kBrokenLinkCountTag = "memberd-broken-link-count";
inline constexpr std::size_t kBrokenLinksNamedMax = 3;

// The trouble of a member that most members can't connect to.
inline constexpr std::string_view kTroublePoorlyReached = "isn't reached by most members";

}  // namespace memberd
