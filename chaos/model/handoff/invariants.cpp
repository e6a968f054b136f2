// The client of the model, and what it may expect.
#include <algorithm>
#include <bit>

#include "chaos/model/handoff/world.hpp"

namespace memberd::handoff::model {

std::uint8_t Model::best_kept(std::size_t key, bool counts_replaced) const {
    std::uint8_t best = w_.database[key];
    for (std::size_t i = 0; i < kMachines; ++i) {
        const Machine& m = w_.machines[i];
        if (m.state != 0 && !m.is_absent && !has_bit(w_.left, i) && has_bit(process(i).has, key) &&
            (counts_replaced || !has_bit(w_.replaced[i], key))) {
            best = std::max(best, m.values[key]);
        }
    }
    return best;
}

// What only crashed or absent processes had is no longer owed. No guarded process counts as absent.
void Model::forgive_losses() {
    for (std::size_t key = 0; key < kKeys; ++key) {
        w_.owed[key] = std::min(w_.owed[key], best_kept(key, false));
    }
}

// A copy that a handoff has replaced is as good as evicted. A pinned key's copies aren't replaced.
void Model::note_agreement(std::size_t i) {
    for (std::size_t other = 0; other < kMachines && is_guarded(); ++other) {
        if (process(i).owners != 0 && !has_bit(process(i).owners, other)) {
            w_.replaced[other] |= w_.requester == 0 ? kAllKeys : kAllKeys & ~1U;
        }
    }
}

// A known loss: an instance with keys is out of sight, and is neither a silent seed nor known to
// this machine's agent. An outlived peer is no excuse.
bool Model::misses_unknown_peer(std::size_t i) const {
    for (std::size_t peer = 0; peer < kMachines && is_guarded(); ++peer) {
        const Machine& m = w_.machines[peer];
        if (peer != i && m.state != 0 && process(peer).has != 0 && !has_bit(w_.left, peer) &&
            w_.machines[i].view[peer] == 0 && !has_bit(w_.hosts[i], peer) &&
            !has_bit(w_.outlived, peer) &&
            (setup_.do_seeds_refuse || has_items() || m.agent == Agent::Down)) {
            return true;
        }
    }
    return false;
}

// Invariant 5, for a replica that stops: only its own trouble, or the stop of all peers that its
// agent knows, excuses a loss.
bool Model::may_end_with_keys(std::size_t i) const {
    const Machine& own = w_.machines[i];
    bool may_be_needed = false;
    for (std::size_t peer = 0; peer < kMachines; ++peer) {
        const Machine& m = w_.machines[peer];
        may_be_needed |=
            peer != i && m.state != 0 && m.phase != Phase::Stopping && own.view[peer] != 0;
        may_be_needed |= has_bit(w_.hosts[i], peer) && own.view[peer] == 0;
    }
    return !may_be_needed || own.pause != Pause::None || own.agent == Agent::Down ||
           w_.requester == i + 1;
}

void Model::check_guarded() {
    for (std::size_t key = 0; key < kKeys && is_guarded() && !w_.has_split_brain; ++key) {
        require(best_kept(key, true) >= w_.owed[key],
                "invariant 4 or 5: a process drops the last copy of a write");
    }
}

// A known loss: without a database, an old owner evicts although a new owner is late. But in a join
// with one fault, it must wait for a newcomer that is still fetching in the same round.
void Model::check_eviction(std::size_t i) {
    const bool is_plain_join = setup_.events - w_.events_left <= 2;
    for (std::size_t other = 0; other < kMachines; ++other) {
        if (other == i || !w_.machines[other].is_absent) {
            continue;
        }
        const ProcessState& late = process(other);
        require(!is_plain_join || other < setup_.running || late.work != Work::Kind::Take ||
                    late.outputs.wire.report.ring != process(i).outputs.wire.report.ring ||
                    w_.machines[i].is_absent || (process(i).work_keys & late.work_keys) == 0,
                "invariant 2: an old owner evicts the keys that a new owner is still fetching");
        forgive_losses();
    }
}

// The peers go on without an instance whose callback hangs. If that is the only fault, they may
// lose only what needs `give`, and only after they have waited for the callback. A stop ends at the
// limit in any case.
void Model::check_stuck_loss(std::size_t i) {
    if (is_guarded()) {
        return;
    }
    const Machine& m = w_.machines[i];
    const bool is_any_absent =
        std::ranges::any_of(w_.machines, [](const Machine& each) { return each.is_absent; });
    const bool is_excused = is_any_absent || m.phase == Phase::Stopping || w_.has_split_brain ||
                            setup_.events - w_.events_left > 2 ||
                            (has_database() && m.callback_ticks >= kAwaitedMax);
    forgive_losses();
    const Values owed = w_.owed;
    mark_absent(i);
    require(is_excused || w_.owed == owed,
            "invariant 2: a stuck callback costs state that its instance could keep or hand off");
}

// The write is acknowledged if each replica accepts it.
bool Model::write(std::size_t i, std::size_t key, Mask replicas, std::uint32_t fingerprint) {
    std::uint8_t value = std::max(w_.database[key], w_.owed[key]);
    for (std::size_t other = 0; other < kMachines; ++other) {
        value = std::max(value, w_.machines[other].values[key]);
        if (other != i && has_bit(replicas, other)) {
            Input in = input(other, Call::AdmitReplica);
            in.key = static_cast<std::uint8_t>(key);
            in.token = fingerprint;
            if (!runs(other) || !can_call(i, other) || processes.admit(in).keys == 0) {
                return false;
            }
        }
    }
    w_.owed[key] = ++value;
    for (std::size_t other = 0; other < kMachines; ++other) {
        w_.machines[other].values[key] =
            has_bit(replicas, other) ? value : w_.machines[other].values[key];
        w_.replaced[other] &= static_cast<Mask>(has_bit(replicas, other) ? ~bit(key) : ~0);
    }
    if (setup_.program == Program::WriteThrough) {
        w_.database[key] = value;
    }
    if (w_.machines[i].is_absent) {
        forgive_losses();
    }
    return true;
}

// Reads and writes each key wherever a process admits it. A further write only makes more values
// stale, so this is the worst case. Returns the keys that were written.
Mask Model::serve() {
    if (has_items()) {
        return run_items();
    }
    const auto away =
        std::ranges::count_if(w_.machines, [](const Machine& m) { return m.is_absent; });
    check_guarded();
    Mask read = 0;
    Mask written = 0;
    for (std::size_t i = 0; i < kMachines; ++i) {
        if (!runs(i)) {
            continue;
        }
        const Admissions admitted = processes.admit(input(i, Call::AdmitOwner));
        for (std::size_t key = 0; key < kKeys; ++key) {
            const std::size_t holder = key == 0 ? w_.requester : 0;
            if (!has_bit(admitted.keys, key) || holder == i + 1) {
                continue;
            }
            // A known loss: one instance goes on while all replicas are absent, as in a partition.
            w_.has_split_brain |=
                setup_.program >= Program::Replicas && away > 1 && !w_.machines[i].is_absent;
            w_.has_split_brain |= misses_unknown_peer(i);
            const std::uint8_t cached = w_.machines[i].values[key];
            const bool is_current = (cached != 0 ? cached : w_.database[key]) >= w_.owed[key];
            const bool is_written =
                write(i, key, admitted.replicas[key], admitted.fingerprints[key]);
            if (is_guarded() && !is_written) {
                continue;  // Its replicas confirm each read too.
            }
            if (!w_.has_split_brain) {
                require(!has_bit(read, key) &&
                            (holder == 0 || (is_guarded() && w_.has_had_fault) ||
                             w_.machines[holder - 1].is_absent || w_.request_ticks >= kLimit),
                        "invariant 1: two processes serve a key");
                require(is_current, "invariant 2: a process serves a stale value, or none");
            }
            read |= bit(key);
            written |= is_written ? bit(key) : Mask();
            normalize(key);
        }
    }
    return written;
}

// No timeout is pending. A callback that hangs for ever must not keep keys from the other owners.
void Model::check_at_rest(Mask served) {
    // A known wait: the history that prevails is stopping, and keeps its keys until an operator has
    // restarted the one that yields.
    const auto is_stopping = [](const Machine& m) { return m.phase == Phase::Stopping; };
    const auto is_off_ring = [this](const Machine& m) {
        return m.state != 0 && processes[m.state].outputs.is_off_ring;
    };
    if (is_guarded() && std::ranges::any_of(w_.machines, is_stopping) &&
        std::ranges::any_of(w_.machines, is_off_ring)) {
        return;
    }
    bool has_owner = false;
    bool is_only_stuck = w_.isolated == 0 && w_.requester == 0;
    for (std::size_t i = 0; i < kMachines; ++i) {
        const Machine& m = w_.machines[i];
        has_owner |= m.state != 0 && m.phase == Phase::Serving && m.pause == Pause::None &&
                     !(process(i).outputs.is_off_ring && has_open_fault());
        is_only_stuck &= m.pause < Pause::Process && m.agent == Agent::Up;
    }
    // A guarded service may wait while a fault lasts, but not if two of three instances are well.
    const bool is_one_of_three =
        setup_.running == kMachines && setup_.events - w_.events_left == 1 && w_.requester == 0 &&
        std::ranges::none_of(w_.machines,
                             [](const Machine& m) { return m.pause == Pause::Process; });
    if (has_owner && (!has_open_fault() || (is_guarded() ? is_one_of_three : is_only_stuck))) {
        require(served == kAllKeys, "invariant 3: a key is never served");
    }
    if (!has_open_fault()) {
        require(std::ranges::none_of(w_.machines, is_stopping), "invariant 3: a stop never ends");
        w_.has_split_brain = false;  // From here on, invariants 1 and 2 must hold again.
        w_.calm_ticks = 0;
    }
}

void Model::normalize(std::size_t key) {
    const std::array values{&w_.database[key], &w_.owed[key], &w_.machines[0].values[key],
                            &w_.machines[1].values[key], &w_.machines[2].values[key]};
    unsigned used = 1;
    for (const std::uint8_t* const value : values) {
        used |= 1U << *value;
    }
    if ((used & (used + 1)) == 0) {
        return;  // No rank is unused.
    }
    for (std::uint8_t* const value : values) {
        *value = static_cast<std::uint8_t>(std::popcount(used & ((1U << *value) - 1)));
    }
}

void Model::normalize() {
    for (std::size_t key = 0; key < kKeys; ++key) {
        normalize(key);
    }
}

void Model::require(bool holds, const char* violation) {
    if (!holds && violation_ == nullptr) {
        violation_ = violation;
    }
}

std::string Model::describe(const World& world) const {
    const auto digits = [](const Values& values) {
        std::string text;
        for (const std::uint8_t value : values) {
            text += std::to_string(value);
        }
        return text;
    };
    std::string text = "owed " + digits(world.owed) + ", database " + digits(world.database);
    for (std::size_t i = 0; i < kMachines; ++i) {
        if (const Machine& m = world.machines[i]; m.state != 0) {
            const State s = decode(processes[m.state].outputs.wire);
            text += std::string("; ") + static_cast<char>('a' + i) + ' ' + digits(m.values) +
                    (m.is_absent ? " absent" : "") + " session " + std::to_string(s.session % 997) +
                    " round " + std::to_string(s.round) + " step " +
                    std::to_string(static_cast<int>(s.step)) + " support " +
                    std::to_string(s.support);
        }
    }
    return text;
}

}  // namespace memberd::handoff::model
