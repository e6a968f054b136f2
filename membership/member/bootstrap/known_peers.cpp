#include "membership/member/bootstrap/known_peers.hpp"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include "gossip/joining/restart.hpp"

namespace memberd {
namespace {

constexpr Duration kFirstPeers = std::chrono::seconds(1);  // while there are none
constexpr Duration kPeersInterval = std::chrono::seconds(10);
constexpr Duration kAwaitedFor = std::chrono::hours(1);

}  // namespace

bool may_be_other_side(std::size_t unseen_count, std::size_t live_count) {
    return unseen_count >= std::max<std::size_t>(2, live_count);
}

KnownPeers::KnownPeers(AgentCore& core)
    : core_(core),
      next_check_(core.now + kFirstPeers),
      before_(core.saved.peers),
      awaited_(core.saved.peers),
      awaited_until_(core.now + kAwaitedFor) {}

std::vector<Endpoint> KnownPeers::missing() const {
    if (awaited_.empty() || (core_.now >= awaited_until_ && other_side().empty())) {
        return {};
    }
    std::size_t new_addresses = 0;
    for (const MemberView& member : core_.engine.members()) {
        const Endpoint& address = core_.pool[member.metadata].endpoint;
        if (is_gone(member.claim.state) || address == core_.address()) {
            continue;
        }
        // A peer that started before this agent last saved its peers has a complete member list, so
        // no saved peer counts as missing. A generation is a start time in seconds.
        if (core_.saved.saved_at_s > 0 &&
            member.claim.generation <= static_cast<std::uint64_t>(core_.saved.saved_at_s)) {
            return {};
        }
        const bool is_new = std::ranges::find(before_, address) == before_.end();
        new_addresses += is_new ? 1 : 0;
    }
    std::vector<Endpoint> missing = unseen();
    return new_addresses >= missing.size() ? std::vector<Endpoint>() : missing;
}

std::vector<Endpoint> KnownPeers::unseen() const {
    std::set<Endpoint> unseen(awaited_.begin(), awaited_.end());
    unseen.erase(core_.address());
    for (const MemberView& member : core_.engine.members()) {
        unseen.erase(core_.pool[member.metadata].endpoint);
    }
    return {unseen.begin(), unseen.end()};
}

// A machine that boots into a partition has seen no death, so only these saved addresses lead back
// to the other side. Without encryption keys, another cluster may have got them.
std::vector<Endpoint> KnownPeers::other_side() const {
    std::vector<Endpoint> addresses = core_.saved.peers;
    std::erase_if(addresses, [this](const Endpoint& address) {
        return std::ranges::find(awaited_, address) == awaited_.end();
    });
    const std::size_t live = core_.recorder.view().members().on_ring_count();
    return core_.config.keys && may_be_other_side(addresses.size(), live) ? addresses
                                                                          : std::vector<Endpoint>();
}

// Without a data directory, the addresses can't be saved.
bool KnownPeers::is_due() const {
    return core_.config.data_dir && !noted_.is_same(core_.recorder.view().members());
}

void KnownPeers::note(const MemberInfo* before, const MemberInfo* after) {
    if (const auto address = before == nullptr ? std::nullopt : parse_endpoint(before->address);
        address && before->state != MemberState::Left) {
        std::multiset<Endpoint>& addresses = before->is_on_ring() ? live_ : dead_;
        addresses.erase(addresses.find(*address));
    }
    if (const auto address = after == nullptr ? std::nullopt : parse_endpoint(after->address)) {
        std::erase(awaited_, *address);
        if (after->state != MemberState::Left) {
            (after->is_on_ring() ? live_ : dead_).insert(*address);
        }
    }
}

void KnownPeers::advance() {
    if (!is_due() || (core_.now < next_check_ && !core_.must_save)) {
        return;
    }
    const SharedMembers& members = core_.recorder.view().members();
    members.for_each_change(
        std::exchange(noted_, members),
        [this](const auto&, const auto* before, const auto* after) { note(before, after); });
    // Save live peers first: a restarted agent contacts them in order, and the list may be cut off.
    // Each member begins after its own address, or all would contact the same few after a power
    // cut.
    std::vector<Endpoint> peers;
    const auto add = [&](const std::multiset<Endpoint>& addresses) {
        auto each = addresses.upper_bound(core_.address());
        for (std::size_t i = 0; i < addresses.size() && peers.size() < kSavedPeersMax;
             ++i, ++each) {
            each = each == addresses.end() ? addresses.begin() : each;
            if (*each != core_.address()) {
                peers.push_back(*each);
            }
        }
    };
    add(live_);
    next_check_ = core_.now + (peers.empty() ? kFirstPeers : kPeersInterval);
    add(dead_);
    for (const Endpoint& address : other_side()) {
        peers.push_back(address);
    }
    core_.must_save = note_peers(core_.saved.peers, std::move(peers)) || core_.must_save;
}

Instant KnownPeers::next_deadline() const {
    return is_due() ? next_check_ : kNever;
}

}  // namespace memberd
