#include "membership/member/weights/weight_balancer.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

#include "membership/ring/evenness.hpp"
#include "membership/ring/weight.hpp"
#include "membership/service_ring.hpp"

namespace memberd {
namespace {

// Members that a restarted agent finds within this time aren't new, so they cause no rebalancing.
constexpr Duration kReturnTime = std::chrono::seconds(10);
// A service with a larger total weight isn't balanced: its ring would stall the agent's loop.
constexpr std::uint64_t kServiceWeightMax = std::uint64_t{1000} * kRingWeightMilliOne;
// Beyond this many corrections, those of ended instances are dropped.
constexpr std::size_t kCorrectionsMax = 4 * kServiceInstancesMax;

// Adds a member's weights on the ring of a service; with an empty name, on the ring of the members.
void add_weights(const MemberInfo* member, std::string_view service, RingWeights& weights) {
    if (member == nullptr) {
        return;
    }
    if (service.empty() && member->is_on_ring() && member->weight_milli > 0) {
        weights.emplace(member->name, ring_member(*member).fair_weight());
    }
    for (const ServiceInstance& instance : member->services) {
        if (instance.service == service && instance.weight_milli > 0) {
            weights.emplace(instance_name(member->name, instance), instance.request_weight());
        }
    }
}

}  // namespace

bool WeightBalancer::advance() {
    if (!core_.config.has_even_shares) {
        return forget_all();
    }
    const SharedView& view = core_.recorder.view();
    const bool is_waiting =
        std::ranges::any_of(schedule_, [](const auto& entry) { return entry.second.is_waiting(); });
    const SharedMembers earlier = std::exchange(seen_, view.members());
    if (earlier.is_same(seen_) && !is_waiting) {
        return false;
    }
    // This member's instance names, by service. Its own name, for the ring of members, is under "".
    std::map<std::string, std::vector<std::string>> own{{"", {core_.config.name}}};
    if (const MemberInfo* const self = view.find(core_.config.name)) {
        for (const ServiceInstance& instance : self->services) {
            own[instance.service].push_back(instance_name(self->name, instance));
        }
    }
    std::erase_if(schedule_, [&own](const auto& entry) { return !own.contains(entry.first); });
    bool is_corrected = false;
    for (const auto& [service, names] : own) {
        if (!take_due(service, earlier)) {
            continue;
        }
        if (service.empty()) {
            renew_ring_();
            is_corrected |= correct(core_.recorder.ring(), names);
        } else if (check_size(service)) {
            is_corrected |= correct(service_ring(view, service), names);
        }
    }
    if (is_corrected && core_.saved.corrections.size() > kCorrectionsMax) {
        std::erase_if(core_.saved.corrections, [&own](const auto& entry) {
            return std::ranges::none_of(own, [&entry](const auto& service) {
                const auto& names = service.second;
                return std::ranges::find(names, entry.first) != names.end();
            });
        });
    }
    core_.must_save = core_.must_save || is_corrected;
    return is_corrected;
}

// Drops all corrections, so that the configured weights apply again.
bool WeightBalancer::forget_all() {
    schedule_.clear();
    seen_ = {};
    const bool had_any = !std::exchange(core_.saved.corrections, {}).empty();
    core_.must_save = core_.must_save || had_any;
    return had_any;
}

bool WeightBalancer::take_due(const std::string& service, const SharedMembers& earlier) {
    const auto [entry, is_new] = schedule_.try_emplace(service, core_.config.name + '/' + service);
    const bool has_run_before = core_.saved.saved_at_s != 0;
    if (has_run_before && core_.now - core_.started.at < kReturnTime) {
        return false;
    }
    RingWeights before;
    RingWeights after;
    seen_.for_each_change(is_new ? SharedMembers() : earlier,
                          [&](const auto&, const MemberInfo* known, const MemberInfo* member) {
                              add_weights(known, service, before);
                              add_weights(member, service, after);
                          });
    entry->second.follow(core_.now, before, after);
    return entry->second.take_due(core_.now);
}

bool WeightBalancer::check_size(const std::string& service) {
    std::uint64_t sum = 0;
    for (const auto& [name, member] : seen_) {
        for (const ServiceInstance& instance : member.services) {
            sum += instance.service == service && instance.weight_milli > 0
                       ? instance.request_weight()
                       : 0;
        }
    }
    if (sum <= kServiceWeightMax) {
        too_large_.erase(service);
    } else if (too_large_.insert(service).second) {
        core_.log->warn(
            "even_shares doesn't apply to {}, whose instances have a total weight above {}",
            service, kServiceWeightMax / kRingWeightMilliOne);
    }
    return sum <= kServiceWeightMax;
}

bool WeightBalancer::correct(Ring ring, const std::vector<std::string>& names) {
    bool is_corrected = false;
    for (const std::string& name : names) {
        const RingMember* const known = ring.find(name);
        const std::uint32_t weight = even_weight(ring, name);
        if (known == nullptr || weight == known->weight_milli) {
            continue;
        }
        RingMember member = *known;
        member.set_weight_milli = known->fair_weight();
        member.weight_milli = weight;
        core_.log->info("{} had too {} keys, so its weight counts as {} instead of {}", name,
                        weight < known->weight_milli ? "many" : "few", weight_text(weight),
                        weight_text(member.set_weight_milli));
        core_.saved.corrections[name] = {member.set_weight_milli, weight};
        ring = ring.with(member);
        is_corrected = true;
    }
    return is_corrected;
}

}  // namespace memberd
