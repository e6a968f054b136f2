#include "membership/servers/dns/dns_followers.hpp"

#include <cstddef>

namespace memberd {
namespace {

constexpr Duration kFollowsWithin = std::chrono::minutes(1);
constexpr std::size_t kFollowersMax = 1000;

}  // namespace

bool DnsFollowers::detect_follower(Instant now, const Endpoint& client, const DnsQuery& query) {
    if (!query.udp_length) {
        return false;
    }
    if (asked_.size() >= kFollowersMax) {
        std::erase_if(asked_,
                      [now](const auto& entry) { return now - entry.second > kFollowsWithin; });
    }
    if (asked_.size() >= kFollowersMax) {
        asked_.clear();
    }
    const auto [known, is_new] = asked_.try_emplace({client, query.question}, now);
    return !is_new && now - std::exchange(known->second, now) <= kFollowsWithin;
}

}  // namespace memberd
