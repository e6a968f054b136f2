#include "chaos/plan/faults.hpp"

#include <algorithm>
#include <cmath>

#include "chaos/plan/values.hpp"
#include "detector/base/check.hpp"

namespace memberd::sim {
namespace {

Blocking blocking_of(Direction direction) {
    return direction == Direction::Both      ? Blocking::Both
           : direction == Direction::Ingress ? Blocking::Receives
                                             : Blocking::Sends;
}

void worsen(Conditions& conditions, const Operation& of) {
    if (of.kind == OperationKind::Lose) {
        conditions.loss = either(conditions.loss, of.loss);
    } else if (of.kind == OperationKind::Delay) {
        conditions.delay = std::max(conditions.delay, of.delay);
        conditions.jitter = std::max(conditions.jitter, of.jitter);
    } else if (of.kind == OperationKind::Burst) {
        conditions.burst_good_mean = of.off;
        conditions.burst_bad_mean = of.on;
        conditions.burst_loss = of.loss;
    } else if (of.kind == OperationKind::Mangle) {
        conditions.duplicate = std::max(conditions.duplicate, of.duplicate);
        conditions.reorder = std::max(conditions.reorder, of.reorder);
        conditions.corrupt = std::max(conditions.corrupt, of.corrupt);
    }
}

// The number of the member's group in a partition; 0 if it is in no group.
std::uint32_t group_of(const Operation& partition, Member member) {
    for (std::uint32_t i = 0; i < partition.groups.size(); ++i) {
        const std::vector<Member>& group = partition.groups[i];
        if (std::ranges::contains(group, member)) {
            return i + 1;
        }
    }
    return 0;
}

}  // namespace

Faults::Faults(const Plan& plan, Cluster& cluster) : plan_(plan), cluster_(cluster) {
    std::map<Member, const Operation*> adding;
    for (const Operation& of : plan_.operations) {
        if (adds_member(of.kind)) {
            adding[of.member] = &of;
        }
    }
    for (auto member = static_cast<Member>(plan_.n); member < member_count(plan_); ++member) {
        NewMember wanted;
        wanted.seeds.clear();
        for (Member seed = 0; seed < plan_.seed_count; ++seed) {
            wanted.seeds.push_back(seed);
        }
        const auto found = adding.find(member);
        if (found != adding.end() && found->second->kind == OperationKind::Clone) {
            wanted.name = cluster_.name(found->second->other);
        }
        MEMBERD_CHECK(cluster_.reserve(wanted) == member,
                      "the cluster numbers its members differently");
    }
    set_network();
}

// --- Processes ---

bool Faults::runs(Member member) const {
    return cluster_.world().life(member) != Life::Absent;
}

bool Faults::begin(std::size_t operation) {
    const Operation& of = plan_.operations[operation];
    if (is_of_network(of.kind)) {
        on_network_.push_back(operation);
        set_network();
        return true;
    }
    if (adds_member(of.kind) || of.kind == OperationKind::Restart) {
        return start(of);
    }
    if (of.kind == OperationKind::JumpClock) {
        cluster_.jump_wall_clock(of.member, std::llround(of.jump_seconds));
        return true;
    }
    if (!runs(of.member)) {
        return false;
    }
    if (of.kind == OperationKind::Kill) {
        cluster_.kill(of.member);
        return true;
    }
    if (of.kind == OperationKind::PowerOff) {
        cluster_.power_off(of.member);
        return true;
    }
    if (of.kind == OperationKind::Pause || of.kind == OperationKind::Block ||
        of.kind == OperationKind::Slow) {
        return hold(operation);
    }
    // The other operations need a process that can act and isn't leaving.
    if (!cluster_.is_up(of.member) || leaving_.count(of.member) != 0 ||
        cluster_.engine(of.member).stopped()) {
        return false;
    }
    if (of.kind == OperationKind::SetTag) {
        cluster_.set_tag(of.member, of.key, of.value);
        return true;
    }
    if (of.kind == OperationKind::PadTags || of.kind == OperationKind::Offer) {
        return announce_value(of, cluster_);
    }
    if (of.kind == OperationKind::Forget) {
        return cluster_.forget(of.member, of.other);
    }
    leaving_.insert(of.member);
    if (of.kind == OperationKind::Leave) {
        cluster_.leave(of.member);
    } else {
        announced_.insert(of.member);
        cluster_.announce_restart(of.member);
    }
    return true;
}

// If a fault of the same kind is already active for the process, the second one does nothing.
bool Faults::hold(std::size_t operation) {
    const Operation& of = plan_.operations[operation];
    const std::uint64_t generation = cluster_.world().generation(of.member);
    const bool is_held = std::ranges::any_of(held_, [&](const auto& each) {
        const Operation& other = plan_.operations[each.first];
        return other.kind == of.kind && other.member == of.member && each.second == generation;
    });
    if (is_held || (of.kind == OperationKind::Slow && of.cpu == CpuLimits{})) {
        return false;
    }
    held_[operation] = generation;
    if (of.kind == OperationKind::Pause) {
        cluster_.pause(of.member);
        paused_at_[of.member] = cluster_.now();
    } else if (of.kind == OperationKind::Block) {
        cluster_.block(of.member, blocking_of(of.direction));
    } else {
        cluster_.slow(of.member, of.cpu);
    }
    return true;
}

void Faults::release(std::size_t operation) {
    const Operation& of = plan_.operations[operation];
    const auto held = held_.find(operation);
    // If the process ended meanwhile, its fault ended with it.
    if (held == held_.end() || !runs(of.member)) {
        held_.erase(operation);
        return;
    }
    held_.erase(held);
    if (of.kind == OperationKind::Pause) {
        cluster_.resume(of.member);
    } else if (of.kind == OperationKind::Block) {
        cluster_.unblock(of.member);
    } else {
        cluster_.end_slowness(of.member);
    }
}

void Faults::end(std::size_t operation) {
    if (!is_of_network(plan_.operations[operation].kind)) {
        release(operation);
    } else if (std::erase(on_network_, operation) > 0) {
        set_network();
    }
}

void Faults::end_all() {
    on_network_.clear();
    set_network();
    while (!held_.empty()) {
        release(held_.begin()->first);
    }
    start_awaited();
}

void Faults::restart(Member member, DataDirectory state, Address address) {
    std::erase_if(held_,
                  [&](const auto& each) { return plan_.operations[each.first].member == member; });
    leaving_.erase(member);
    announced_.erase(member);
    cluster_.restart(member, state, address);
}

bool Faults::start(const Operation& of) {
    const bool has_run = cluster_.world().generation(of.member) != 0;
    // Only a member that has run before can restart, and only a new one can join.
    if (runs(of.member) || has_run != (of.kind == OperationKind::Restart)) {
        return false;
    }
    restart(of.member, of.state, of.address);
    return true;
}

void Faults::start_awaited() {
    std::set<Member> awaited = announced_;
    for (Member seed = 0; seed < plan_.seed_count; ++seed) {
        awaited.insert(seed);
    }
    for (const Member member : awaited) {
        if (!runs(member)) {
            restart(member, DataDirectory::Kept, Address::Same);
        }
    }
}

std::vector<Member> Faults::core() const {
    std::vector<Member> members = cluster_.up();
    std::erase_if(members, [this](Member member) { return leaving_.count(member) != 0; });
    return members;
}

bool Faults::is_promised_to_live(const Death& death) const {
    if (!death.is_of_present_run || death.victim == kNone) {
        return false;
    }
    const auto paused = paused_at_.find(death.victim);
    return cluster_.world().life(death.victim) == Life::Paused && paused != paused_at_.end() &&
           death.at - paused->second <= tolerated_pause(plan_.profile);
}

// --- The network ---

void Faults::set_network() {
    Topology& topology = cluster_.world().topology();
    topology.clear();
    Conditions everywhere = cluster_.options().network;
    std::map<Member, Override> egress;
    std::map<Member, Override> ingress;
    std::vector<const Operation*> partitions;
    Override cut;
    cut.cut = true;
    for (const std::size_t each : on_network_) {
        const Operation& of = plan_.operations[each];
        worsen(everywhere, of);
        if (of.kind == OperationKind::Cut || of.kind == OperationKind::CutOneWay) {
            topology.set_pair(of.member, of.other, cut);
        }
        if (of.kind == OperationKind::Cut) {
            topology.set_pair(of.other, of.member, cut);
        }
        if (of.kind == OperationKind::Partition) {
            partitions.push_back(&of);
        }
        if (of.kind == OperationKind::Reject) {
            egress[of.member].rejects |= of.direction != Direction::Ingress;
            ingress[of.member].rejects |= of.direction != Direction::Egress;
        }
        if (of.kind == OperationKind::Degrade || of.kind == OperationKind::FlipFlop) {
            const double loss = of.kind == OperationKind::FlipFlop ? 1.0 : of.loss;
            for (auto* const layers : {&egress, &ingress}) {
                const bool is_spared =
                    of.direction == (layers == &egress ? Direction::Ingress : Direction::Egress);
                Override& layer = (*layers)[of.member];
                layer.cut = layer.cut || (loss >= 1.0 && !is_spared);
                layer.loss = either(layer.loss, is_spared || loss >= 1.0 ? 0.0 : loss);
            }
        }
    }
    topology.set_default(everywhere);
    for (const ZoneLink& link : plan_.zone_links) {
        Override layer;
        layer.delay = std::max(link.delay, everywhere.delay);
        topology.set_zone_pair(link.from, link.to, layer);
    }
    for (const auto& [member, layer] : egress) {
        topology.set_egress(member, layer);
    }
    for (const auto& [member, layer] : ingress) {
        topology.set_ingress(member, layer);
    }
    // Two members can talk only if they are in the same group in every active partition.
    std::map<std::vector<std::uint32_t>, std::uint32_t> numbers;
    numbers[std::vector<std::uint32_t>(partitions.size(), 0)] = 0;
    for (Member member = 0; !partitions.empty() && member < cluster_.size(); ++member) {
        std::vector<std::uint32_t> groups;
        for (const Operation* const each : partitions) {
            groups.push_back(group_of(*each, member));
        }
        const auto next = static_cast<std::uint32_t>(numbers.size());
        topology.set_group(member, numbers.try_emplace(groups, next).first->second);
    }
}

}  // namespace memberd::sim
