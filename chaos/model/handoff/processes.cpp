#include "chaos/model/handoff/processes.hpp"

#include <algorithm>
#include <stdexcept>
#include <utility>

#include "detector/base/random.hpp"

namespace memberd::handoff::model {
namespace {

constexpr std::uint32_t kWeightMilli = 19;  // three points on the ring

std::string member_name(std::size_t machine, bool is_renamed) {
    return std::string(1, static_cast<char>('a' + machine)) + (is_renamed ? "2" : "");
}

std::string name_on(std::size_t machine, bool is_renamed) {
    return member_name(machine, is_renamed) + "/kv/1";
}

std::size_t machine_of(const std::string& name) {
    return static_cast<std::size_t>(name.front() - 'a');
}

}  // namespace

Processes::Processes() : states_(1), wires_(1) {
    const Ring ring = table_of({5, 5, 5}).ring();
    const std::array<std::string, kKeys> orders{"cab", "cba", "abc", "bca"};
    for (int i = 0; i < 1000; ++i) {
        const std::string key = "key" + std::to_string(i);
        std::string order;
        for (const std::string& name : replica_names(ring, ring_key_hash(key), kMachines)) {
            order += name.front();
        }
        if (const auto* const at = std::ranges::find(orders, order); at != orders.end()) {
            keys_.at(static_cast<std::size_t>(at - orders.begin())) = key;
        }
    }
    if (std::ranges::contains(keys_, "")) {
        throw std::logic_error("the ring lacks one of the preference lists");
    }
}

const ServiceTable& Processes::table_of(const std::array<Shown, kMachines>& view) {
    std::array<Shown, kMachines> shape{};
    std::ranges::transform(view, shape.begin(), place_on_ring);
    const auto [found, is_new] = tables_.try_emplace(shape);
    if (is_new) {
        Members members;
        for (std::size_t i = 0; i < kMachines; ++i) {
            if (view[i] != 0) {
                MemberInfo member;
                member.name = member_name(i, (view[i] & kIsRenamed) != 0);
                ServiceInstance& instance = member.services.emplace_back();
                instance.service = "kv";
                instance.weight_milli = (view[i] & kHasWeight) != 0 ? kWeightMilli : 0;
                members.emplace(member.name, member);
            }
        }
        found->second = ServiceTable().updated(View(1, 1, "", std::move(members)), "kv");
    }
    return found->second;
}

ServiceView Processes::view_of(const Input& input) {
    const ProcessState& state = states_[input.state];
    ServiceView view;
    view.name = name_on(state.machine, input.is_renamed);
    Sessions sessions;
    for (std::size_t i = 0; i < kMachines; ++i) {
        if (const Shown shown = input.view[i]; shown != 0) {
            const std::string name = name_on(i, (shown & kIsRenamed) != 0);
            view.states[name] = wires_[shown / 4];
            sessions[name] = wires_[shown / 4].report.run;
        }
    }
    view.ring = std::make_shared<const RingEpoch>(table_of(input.view), std::move(sessions),
                                                  state.config.copies);
    view.link = {input.contact, input.returns, input.epoch};
    view.is_cut_off = input.is_cut_off;
    for (std::size_t i = 0; i < kMachines; ++i) {
        if (has_bit(input.silent, i)) {
            view.silent_members.insert(member_name(i, false));
        }
        if (has_bit(input.voters, i)) {
            view.voters.insert(name_on(i, false));
        }
    }
    view.silent_hosts = view.silent_members;
    view.silent_seeds.assign(input.seeds == Seeds::Silent ? 1 : 0, "seed");
    view.seeks_cluster = input.seeds == Seeds::SeeksCluster;
    view.takeover_time = kTakeoverTime;
    view.unix_ms = state.unix_ms;
    return view;
}

std::uint32_t Processes::start(std::size_t machine, std::uint32_t life, const Config& config) {
    ProcessState state;
    state.random = static_cast<std::uint32_t>(mix64(100 * (machine + 1) + life));
    state.rules = std::make_unique<Rules>(config, state.random);
    state.config = config;
    state.machine = machine;
    state.unix_ms = 1 + machine + (kMachines * life);
    state.now = kStart;
    state.outputs = state.rules->take_outputs();
    return intern(std::move(state));
}

std::optional<Work> Processes::apply(const Input& input, ProcessState& state) {
    std::optional<Work> work;
    const std::vector<std::uint64_t> held(input.is_holding ? 1 : 0, ring_key_hash(keys_[0]));
    if (input.is_stopping) {
        state.rules->begin_stop();
    }
    if (input.call == Call::Tick) {
        state.now += kTick;
    } else if (input.call == Call::Resume) {
        state.rules->begin_absence();
    } else if (input.call == Call::WorkOverdue) {
        state.rules->on_work_overdue(state.now, view_of(input), held);
    } else if (input.call == Call::WorkDone) {
        state.rules->on_work_done();
    } else {
        work = state.rules->advance(state.now, view_of(input), held);
    }
    state.outputs = state.rules->take_outputs();
    return work;
}

std::uint32_t Processes::step(const Input& input) {
    return steps_.result_of(input, [&] { return intern(state_after(input)); });
}

ProcessState Processes::state_after(const Input& input) {
    const ProcessState& before = states_[input.state];
    ProcessState state;
    state.rules = std::make_unique<Rules>(*before.rules);
    state.config = before.config;
    state.random = before.random;
    state.machine = before.machine;
    state.unix_ms = before.unix_ms;
    state.now = before.now;
    state.cause = input;
    if (const std::optional<Work> work = apply(input, state)) {
        state.work = work->kind;
        for (const auto& [source, keys] : work->keys.sources()) {
            state.sources |= bit(machine_of(source.name()));
        }
        for (std::size_t key = 0; key < kKeys; ++key) {
            state.work_keys |= work->keys.contains(keys_[key]) ? bit(key) : Mask();
            for (const auto& [source, keys] : work->keys.sources()) {
                state.fetches[machine_of(source.name())] |=
                    keys.contains(keys_[key]) ? bit(key) : Mask();
            }
        }
    } else if (input.call != Call::Advance && input.call != Call::WorkDone) {
        state.work = before.work;
        state.work_keys = before.work_keys;
        state.fetches = before.fetches;
        state.sources = before.sources;
    }
    for (const Notice& notice : state.outputs.notices) {
        state.blamed |= notice.peer.empty() ? Mask() : bit(machine_of(notice.peer));
    }
    return state;
}

std::uint32_t Processes::intern(ProcessState state) {
    std::uint64_t work = state.work ? 1U + static_cast<unsigned>(*state.work) : 0U;
    for (const Mask part :
         {state.work_keys, state.sources, state.fetches[0], state.fetches[1], state.fetches[2]}) {
        work = work << 8U | part;
    }
    const auto [found, is_new] = numbers_.try_emplace(
        mix64(state.rules->hash(state.now)) ^ (work << 8U | state.blamed), count());
    if (!is_new) {
        return found->second;
    }
    for (std::size_t key = 0; key < kKeys; ++key) {
        state.has |= state.rules->has(ring_key_hash(keys_[key])) ? bit(key) : Mask();
    }
    for (const RingMember& member : state.outputs.ring.members()) {
        state.known |= bit(machine_of(member.name));
        state.owners |= member.weight_milli > 0 ? bit(machine_of(member.name)) : Mask();
    }
    state.class_before_look =
        classes_.try_emplace(mix64(state.rules->hash_before_look(state.now)) ^ work, count())
            .first->second;
    const WireState& wire = state.outputs.wire;
    const KeyReport& r = wire.report;
    const State shown = decode(wire);
    state.has_settled_report = shown.knows_ring && shown.is_idle() && shown.agreed == shown.version;
    const auto [number, is_new_wire] =
        wire_numbers_.try_emplace({{r.run, r.ring, r.step, r.agreed, r.support, r.limit_ms},
                                   wire.pins_tag + '|' + wire.history_tag},
                                  static_cast<Shown>(4 * wires_.size()));
    if (is_new_wire) {
        wires_.push_back(wire);
    }
    state.wire = number->second;
    states_.push_back(std::move(state));
    return found->second;
}

// Admission reads only the ring of a view.
Admissions Processes::admit(Input input) {
    std::ranges::transform(input.view, input.view.begin(), place_on_ring);
    return admissions_.result_of(input, [&] { return admissions_of(input); });
}

bool Processes::lose_vote(const Input& input) {
    return votes_.result_of(input, [&] {
        Names doubted;
        for (std::size_t i = 0; i < kMachines; ++i) {
            if (has_bit(input.key, i)) {
                doubted.insert(member_name(i, false));
            }
        }
        return states_[input.state].rules->is_outvoted(view_of(input), doubted);
    });
}

Admissions Processes::admissions_of(const Input& input) {
    const ProcessState& state = states_[input.state];
    const ServiceView view = view_of(input);
    Admissions result;
    for (std::size_t key = 0; key < kKeys; ++key) {
        if (input.call == Call::AdmitReplica && key != input.key) {
            continue;
        }
        const RingMember* const owner = view.ring->table().ring().owner(ring_key_hash(keys_[key]));
        result.owned |= owner != nullptr && owner->name == view.name ? bit(key) : Mask();
        const auto replicas =
            state.rules->admit(state.now, view, ring_key_hash(keys_[key]), input.token);
        if (replicas && !replicas->empty()) {
            result.keys |= bit(key);
            result.fingerprints[key] = fingerprint_of(*replicas);
            for (const auto& [name, session] : *replicas) {
                result.replicas[key] |= bit(machine_of(name));
            }
        }
    }
    return result;
}

}  // namespace memberd::handoff::model
