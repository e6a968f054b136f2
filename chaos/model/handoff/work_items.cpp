// The program `items` of the model: what `memberctl run --each` does around the rules.
#include <algorithm>

#include "chaos/model/handoff/world.hpp"

namespace memberd::handoff::model {

// A machine that is cut off doubts its peers at once, long before they are missing from its view.
bool Model::lose_vote(std::size_t i) {
    Input in = input(i, Call::Advance);
    for (std::size_t peer = 0; peer < kMachines; ++peer) {
        in.key |= !can_reach(i, peer) && in.view[peer] != 0 ? bit(peer) : Mask();
    }
    return w_.machines[i].agent == Agent::Down || processes.lose_vote(in);
}

void Model::tick_items(std::size_t i) {
    Machine& m = w_.machines[i];
    std::uint8_t& ticks = w_.outvoted_ticks[i];
    if (!lose_vote(i)) {
        m.state = ticks == kItemsKilled ? processes.step(input(i, Call::Resume)) : m.state;
        ticks = 0;
    } else if (ticks = std::min<std::uint8_t>(ticks + 1, kItemsKilled); ticks == kItemsKilled) {
        m.values = {};
        if (w_.requester == i + 1) {
            w_.requester = w_.request_ticks = w_.request_replicas = 0;
            w_.request_fingerprint = 0;
        }
    }
}

// An item runs on for as long as the ring gives it to its machine. A slow request stands for a
// process that is slow to stop. Returns the items that run.
Mask Model::run_items() {
    Mask running = 0;
    for (std::size_t i = 0; i < kMachines; ++i) {
        Machine& m = w_.machines[i];
        if (m.state == 0) {
            continue;
        }
        // A known overlap: a paused memberctl stops nothing, and only a listed owner is awaited.
        w_.has_split_brain |=
            m.pause == Pause::Machine ||
            (m.pause == Pause::Process && (w_.isolated != 0 || (published(i) & kHasWeight) == 0));
        const Admissions admitted = processes.admit(input(i, Call::AdmitOwner));
        const bool may_start = w_.outvoted_ticks[i] == 0 && m.phase == Phase::Serving;
        for (std::size_t key = 0; key < kKeys; ++key) {
            if (runs(i)) {
                const bool starts = may_start && has_bit(admitted.keys, key);
                w_.has_split_brain |= starts && misses_unknown_peer(i);
                m.values[key] = starts || (m.values[key] != 0 && has_bit(admitted.owned, key));
            }
            if (m.values[key] != 0 || (key == 0 && w_.requester == i + 1)) {
                require(w_.has_split_brain || !has_bit(running, key),
                        "invariant 1: two machines run a work item");
                running |= bit(key);
            }
        }
    }
    return running;
}

}  // namespace memberd::handoff::model
