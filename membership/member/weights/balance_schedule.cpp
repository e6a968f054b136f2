#include "membership/member/weights/balance_schedule.hpp"

#include <algorithm>
#include <chrono>

#include "detector/base/random.hpp"
#include "gossip/wire/metadata.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

// Members start to rebalance their ring weights this long after a join, as more joins may follow.
constexpr Duration kFirstRoundAfter = 10s;
// In each round of rebalancing, each member checks its share of the keys once, and corrects its
// weight. The first round removes most imbalance; later ones repair its effect on third members.
constexpr std::chrono::milliseconds kRoundLength = 30s;
constexpr int kBalanceRounds = 3;

// True if a name in `a` is missing in `b`, or has a smaller weight there.
bool outweighs(const RingWeights& a, const RingWeights& b) {
    return std::ranges::any_of(a, [&b](const auto& entry) {
        const auto other = b.find(entry.first);
        return other == b.end() || other->second < entry.second;
    });
}

}  // namespace

BalanceSchedule::BalanceSchedule(std::string_view name) : order_(name_key(name)) {}

void BalanceSchedule::follow(Instant now, const RingWeights& before, const RingWeights& after) {
    if (outweighs(after, before)) {
        rounds_left_ = kBalanceRounds;
        round_begins_ = now + kFirstRoundAfter;
    } else if (outweighs(before, after)) {
        rounds_left_ = 0;
    }
}

bool BalanceSchedule::take_due(Instant now) {
    if (rounds_left_ == 0) {
        return false;
    }
    // A member corrects its weight at a different offset in each round. Otherwise two members that
    // once correct at the same moment would always do so.
    const std::uint64_t place = mix64(order_ + static_cast<std::uint64_t>(rounds_left_));
    const auto wait =
        std::chrono::milliseconds(place % static_cast<std::uint64_t>(kRoundLength.count()));
    if (now < round_begins_ + wait) {
        return false;
    }
    --rounds_left_;
    round_begins_ += kRoundLength;
    return true;
}

}  // namespace memberd
