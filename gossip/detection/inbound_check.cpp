#include "gossip/detection/inbound_check.hpp"

#include <algorithm>
#include <utility>

#include "detector/base/random.hpp"

namespace memberd {
namespace {

// A member that most peers can't reach gives up its shard keys. It tests for that only when the
// pings of this many observers are missing, so that a single broken link moves no keys.
constexpr std::size_t kMissingObserversMin = 2;
constexpr std::size_t kCensusSampleMax = 64;

// Each observer pings this member once in this time.
Duration observer_cycle(const Core& core) {
    return core.timing.period * static_cast<int>(core.neighbours.observers().size());
}

// If an observer's last request arrived before this time, this member assumes that the observer
// can't reach it. The margin includes `silence_max`, so that a partitioned observer is declared
// dead before this member spends handshakes on counting the peers that reach it.
Instant missing_before(const Core& core) {
    return core.now - observer_cycle(core) - core.timeouts.observer_lateness -
           at_threshold(core.timing, core.timing.silence_max);
}

}  // namespace

void InboundCheck::on_request(Row member) {
    for (Heard& observer : observers_) {
        observer.at = observer.member == member ? core_.now : observer.at;
    }
    std::erase(unheard_, member);
}

void InboundCheck::forget(Row member) {
    std::erase_if(observers_, [member](const Heard& one) { return one.member == member; });
    sample_count_ -= std::erase(unheard_, member);
}

bool InboundCheck::may_ask(Row member) const {
    return member != core_.self && core_.table.is_live(member) &&
           !core_.table.metadata(member).restarting;
}

void InboundCheck::follow_observers() {
    const std::vector<Row>& rows = core_.neighbours.observers();
    std::erase_if(observers_, [&](const Heard& one) {
        return !may_ask(one.member) || !is_among(rows, one.member);
    });
    for (const Row row : rows) {
        const auto is_it = [row](const Heard& one) { return one.member == row; };
        if (may_ask(row) && std::ranges::none_of(observers_, is_it)) {
            observers_.push_back({row, core_.now});
        }
    }
    const auto missing = static_cast<std::size_t>(std::ranges::count_if(
        observers_, [this](const Heard& one) { return one.at < missing_before(core_); }));
    missing_count_ = missing >= kMissingObserversMin ? missing : 0;
}

std::vector<Row> InboundCheck::advance(DoubtReason doubt) {
    const Duration period = core_.timing.period;
    if (doubt != DoubtReason::None && doubt != DoubtReason::Silence) {
        quiet_until_ =
            core_.now + period * core_.timing.ring_count + core_.timeouts.observer_lateness;
    }
    if (core_.now < next_check_) {
        return {};
    }
    next_check_ = core_.now + period;
    follow_observers();
    if (missing_count_ == 0) {
        is_poorly_reached_ = false;
        judged_at_ = Instant::min();
    }
    if (missing_count_ == 0 || doubt != DoubtReason::None || core_.now < quiet_until_) {
        census_since_ = kNever;
        unheard_.clear();
        return {};
    }
    if (census_since_ == kNever) {
        if (is_census_due()) {
            begin_census();
        }
        return unheard_;
    }
    // To count the peers that can reach it, a member asks each up to twice for a ping, with time
    // for a new connection in each direction. The count lasts until every observer was due to ping,
    // so that all links that broke together are noticed (PROTOCOL.md, "Members that few can
    // reach").
    const Duration passed = core_.now - census_since_;
    if (passed >= std::max(core_.timing.silence_max, observer_cycle(core_))) {
        end_census();
    } else if (passed >= core_.timing.silence_max / 2 && !std::exchange(has_repeated_, true)) {
        return unheard_;
    }
    return {};
}

bool InboundCheck::is_census_due() const {
    const LinkTiming& timing = core_.timing.links;
    const bool has_changed = missing_count_ != judged_missing_count_;
    return core_.now >=
           judged_at_ + (has_changed ? timing.census_after_change : timing.census_interval);
}

// To count the peers that can reach it, a member always asks the same sample. With a new random
// sample each time, one would sooner or later consist mostly of broken links by chance
// (PROTOCOL.md, "Members that few can reach").
void InboundCheck::begin_census() {
    for (Row row = 0; row < core_.table.row_count(); ++row) {
        if (may_ask(row)) {
            unheard_.push_back(row);
        }
    }
    const std::uint64_t own_key = core_.table.metadata(core_.self).key;
    std::ranges::sort(unheard_, [&](Row a, Row b) {
        return mix64(core_.table.metadata(a).key ^ own_key) <
               mix64(core_.table.metadata(b).key ^ own_key);
    });
    is_complete_ = unheard_.size() <= kCensusSampleMax;
    unheard_.resize(std::min(unheard_.size(), kCensusSampleMax));
    sample_count_ = unheard_.size();
    census_since_ = core_.now;
    has_repeated_ = false;
}

// A member is poorly reached if more than half of its peers don't reach it, or more than two thirds
// if it asked only a sample. The margin covers sampling error: if exactly half of a large cluster
// can't reach it, a sample of 64 exceeds two thirds with a chance of 0.4 % (PROTOCOL.md, "Members
// that few can reach").
void InboundCheck::end_census() {
    // An observer whose regular pings arrive counts as able to reach this member, even if it never
    // got this member's request for an extra ping.
    for (const Heard& observer : observers_) {
        if (observer.at >= missing_before(core_)) {
            std::erase(unheard_, observer.member);
        }
    }
    const std::size_t unheard = unheard_.size();
    is_poorly_reached_ =
        is_complete_ ? 2 * unheard > sample_count_ : 3 * unheard > 2 * sample_count_;
    judged_at_ = core_.now;
    judged_missing_count_ = missing_count_;
    census_since_ = kNever;
    unheard_.clear();
}

}  // namespace memberd
