#include "chaos/sim/conditions.hpp"

#include <algorithm>

namespace memberd::sim {
namespace {

template <typename Map, typename Key>
void apply(const Map& layers, const Key& key, Conditions& conditions) {
    const auto found = layers.find(key);
    if (found == layers.end()) {
        return;
    }
    const Override& layer = found->second;
    conditions.delay = layer.delay.value_or(conditions.delay);
    conditions.jitter = layer.jitter.value_or(conditions.jitter);
    conditions.burst_good_mean = layer.burst_good_mean.value_or(conditions.burst_good_mean);
    conditions.burst_bad_mean = layer.burst_bad_mean.value_or(conditions.burst_bad_mean);
    conditions.loss = either(conditions.loss, layer.loss);
    conditions.cut = conditions.cut || layer.cut;
    conditions.rejects = conditions.rejects || layer.rejects;
    conditions.filters = conditions.filters || layer.filters;
}

}  // namespace

void Topology::set_default(const Conditions& conditions) {
    default_ = conditions;
    ++version_;
}

Topology::Location& Topology::location(ProcessId process) {
    if (process >= locations_.size()) {
        locations_.resize(process + 1);
    }
    return locations_[process];
}

void Topology::set_zone(ProcessId process, std::uint32_t zone) {
    location(process).zone = zone;
    ++version_;
}

void Topology::set_zone_pair(std::uint32_t from, std::uint32_t to, const Override& layer) {
    zone_pairs_[{from, to}] = layer;
    ++version_;
}

void Topology::set_egress(ProcessId process, const Override& layer) {
    egress_[process] = layer;
    ++version_;
}

void Topology::set_ingress(ProcessId process, const Override& layer) {
    ingress_[process] = layer;
    ++version_;
}

void Topology::set_pair(ProcessId from, ProcessId to, const Override& layer) {
    pairs_[{from, to}] = layer;
    ++version_;
}

void Topology::set_group(ProcessId process, std::uint32_t group) {
    location(process).group = group;
    has_groups_ =
        std::ranges::any_of(locations_, [](const Location& each) { return each.group != 0; });
    ++version_;
}

void Topology::clear() {
    for (Location& each : locations_) {
        each.group = 0;
    }
    has_groups_ = false;
    egress_.clear();
    ingress_.clear();
    pairs_.clear();
    ++version_;
}

bool Topology::is_uniform() const {
    return !has_groups_ && zone_pairs_.empty() && egress_.empty() && ingress_.empty() &&
           pairs_.empty();
}

Conditions Topology::resolve(ProcessId from, ProcessId to) const {
    Conditions conditions = default_;
    if (is_uniform()) {
        return conditions;
    }
    const auto location_of = [this](ProcessId process) {
        return process < locations_.size() ? locations_[process] : Location{};
    };
    const Location here = location_of(from);
    const Location there = to == kNone ? here : location_of(to);
    apply(zone_pairs_, std::pair(here.zone, there.zone), conditions);
    apply(egress_, from, conditions);
    apply(ingress_, to, conditions);
    apply(pairs_, std::pair(from, to), conditions);
    conditions.cut = conditions.cut || here.group != there.group;
    return conditions;
}

}  // namespace memberd::sim
