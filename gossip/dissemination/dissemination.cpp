#include "gossip/dissemination/dissemination.hpp"

#include <algorithm>
#include <utility>

namespace memberd {
namespace {

constexpr std::size_t kGossipBytes = kProbeBytesMax - 160;
constexpr int kGossipPagesMax = 16;
constexpr std::size_t kGossipUpdatesMax = 64;  // in one message
// With more queued updates than this, a member gossips in larger messages, and to only four of its
// ring successors, since each observer ring alone reaches all members. The fanout isn't reduced if
// a death, a refutation or a leave is queued.
constexpr std::size_t kFewChanges = 6;
constexpr std::size_t kLongGossipFanout = 4;
constexpr std::size_t kLongGossipBytes = 4096 - 160;
// If its last three gossip rounds began within this many gossip intervals, a member holds joins and
// metadata changes back until one interval after the last round, to batch them.
constexpr int kBusyGaps = 4;

}  // namespace

void Dissemination::schedule_round() {
    const MembershipTiming& timing = core_.timing.membership;
    // If a member has sent no round for `gossip_gap`, it sends joins and metadata changes at once.
    // Otherwise it collects updates for at least `gossip_delay`. It also does so whenever a death,
    // a refutation or a leave is queued, because these often come in bursts.
    const bool is_lone =
        rounds_.front() + timing.gossip_gap <= core_.now && !core_.queue.has_urgent_update();
    const Instant soon = is_lone ? core_.now : core_.now + timing.gossip_delay;
    if (core_.queue.empty() || next_round_at_ <= soon) {
        return;
    }
    // While many members join in a row, a member spaces its rounds out, so that each carries more
    // updates. Deaths, refutations and leaves wait less: a delayed death could arrive and be
    // believed after the accused has already returned (PROTOCOL.md, "Dissemination").
    Instant at = soon;
    if (core_.queue.has_urgent_update()) {
        at = std::max(soon, rounds_[kUrgentRoundsAtOnce - 1] + timing.gossip_gap);
    } else if (rounds_[kRoundsAtOnce - 1] + timing.gossip_gap * kBusyGaps > core_.now) {
        at = std::max(soon, rounds_.front() + timing.gossip_gap);
    }
    if (at < next_round_at_) {
        next_round_at_ = at;
        core_.timers.set(at, TimerKind::Flush);
    }
}

void Dissemination::keep_random(std::size_t count, std::vector<Row>& members) {
    for (std::size_t i = 0; i < count && i < members.size(); ++i) {
        std::swap(members[i], members[i + core_.random.below(members.size() - i)]);
    }
    members.resize(std::min(members.size(), count));
}

std::vector<Row> Dissemination::receivers() {
    const bool is_storm = rounds_[1] + core_.timing.membership.gossip_storm > core_.now;
    const bool is_long = core_.queue.size() > kFewChanges;
    const bool has_urgent_update = core_.queue.has_urgent_update();
    const bool is_first_hand = core_.queue.has_first_hand(core_.self);
    const bool both_ways =
        (is_first_hand && has_urgent_update) ||
        (!is_long && !is_storm && (is_first_hand || core_.timing.membership.gossips_both_ways));
    // Gossip goes to a member's ring successors; deaths, refutations and leaves also go to the
    // members behind a suspected successor. After a mass failure, they would otherwise not get past
    // the gaps in the rings (PROTOCOL.md, "Dissemination").
    std::vector<Row> members =
        has_urgent_update ? detection_.subjects().observed() : detection_.subjects().regular();
    if (both_ways) {
        members.insert(members.end(), detection_.subjects().observers().begin(),
                       detection_.subjects().observers().end());
        std::ranges::sort(members);
        members.erase(std::unique(members.begin(), members.end()), members.end());
    }
    if (has_urgent_update || is_long || is_storm) {
        std::erase_if(members, [&](Row row) { return detection_.is_unresponsive(row); });
    }
    // A member that may be cut off pings all peers to find those that it still reaches: a roll
    // call. Meanwhile it also gossips to up to four peers that have answered, because its
    // neighbours on the rings are probably unreachable.
    for (const Row responder : detection_.roll_call().pick_responders()) {
        if (!is_among(members, responder)) {
            members.push_back(responder);
        }
    }
    if (is_long && !has_urgent_update) {
        keep_random(kLongGossipFanout, members);
    }
    return members;
}

void Dissemination::on_timer(const Timer& timer) {
    if (timer.at != next_round_at_) {
        return;
    }
    next_round_at_ = kNever;
    if (core_.standing.defers_refutation()) {
        // A member that was declared dead and waits to rejoin gossips only joins, restarts, and the
        // deaths and leaves that it has declared itself. It may be the only member that knows
        // these, while the live members know the rest already (PROTOCOL.md, "Returning from the
        // dead").
        core_.queue.keep(UpdateClass::Arrival);
    }
    const std::vector<Row> neighbours = receivers();
    std::rotate(rounds_.rbegin(), rounds_.rbegin() + 1, rounds_.rend());
    rounds_.front() = core_.now;
    const std::size_t budget = core_.queue.size() > kFewChanges ? kLongGossipBytes : kGossipBytes;
    for (int page = 0; page < kGossipPagesMax && !core_.queue.empty(); ++page) {
        const EncodedUpdates updates = pop_updates(budget);
        for (const Row neighbour : neighbours) {
            core_.outbox.request_with(core_.endpoint_of(neighbour), Gossip{}, updates);
        }
    }
}

// Takes the next updates from the queue, at most `budget` bytes of them. If the first update is
// longer than that, it is taken alone. The result is valid until the next call.
EncodedUpdates Dissemination::pop_updates(std::size_t budget) {
    buffer_.clear();
    const std::vector<QueuedUpdate>& entries = core_.queue.front(kGossipUpdatesMax);
    std::uint32_t taken = 0;
    for (; taken < std::min(entries.size(), kGossipUpdatesMax); ++taken) {
        const std::size_t before = buffer_.size();
        Encoder(buffer_).update(core_.update_of(entries[taken].member, false));
        if (buffer_.size() > budget && taken > 0) {
            buffer_.resize(before);
            break;
        }
    }
    core_.queue.drop_first(taken);
    return {buffer_, taken};
}

}  // namespace memberd
