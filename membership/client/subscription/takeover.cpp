#include "membership/client/subscription/takeover.hpp"

#include <algorithm>
#include <map>
#include <vector>

#include "membership/client/subscription/client_internals.hpp"
#include "membership/local_api/json_fields.hpp"

namespace memberd {
namespace {

constexpr std::chrono::seconds kAgentProbeInterval{1};
// So many other owners of a ring are probed in one round, however large the cluster is.
constexpr std::size_t kProbedOwnersMax = 4;
// After this time between two updates, the process was paused, and may only have missed its agent.
constexpr std::chrono::seconds kUpdateGapMax{3};
constexpr double kTakeoverMsMax = 1e9;

// The addresses of the other owners' agents on each ring of this machine, by service. The members'
// ring has the empty name.
std::map<std::string, std::vector<std::string>> other_owners(const View& view,
                                                             const MemberInfo& own) {
    std::map<std::string, std::vector<std::string>> rings{{"", {}}};
    for (const ServiceInstance& instance : own.services) {
        rings[instance.service];
    }
    for (const auto& [name, member] : view.members()) {
        if (name == own.name || !member.is_on_ring()) {
            continue;
        }
        if (member.weight_milli > 0) {
            rings[""].push_back(member.address);
        }
        for (const ServiceInstance& instance : member.services) {
            const auto ring = rings.find(instance.service);
            if (ring != rings.end() && instance.weight_milli > 0 &&
                (ring->second.empty() || ring->second.back() != member.address)) {
                ring->second.push_back(member.address);
            }
        }
    }
    return rings;
}

}  // namespace

TakeoverTimes TakeoverTimes::from_snapshot(const Document& fields) {
    TakeoverTimes times;
    for (const auto& [key, time] : {std::pair("ended_s", &times.ended),
                                    {"hung_s", &times.hung},
                                    {"hung_in_pair_s", &times.hung_in_pair}}) {
        if (const auto ms = milli_at(at(fields, "takeover"), key, kTakeoverMsMax)) {
            *time = std::chrono::milliseconds(*ms);
        }
    }
    return times;
}

bool Takeover::update(Time now, const View& view, const Client& client) {
    return update(now, view,
                  Agent{client.is_current(), client.heard_at(), client.restart_grace(),
                        ClientInternals::takeover_times(client)});
}

bool Takeover::update(Time now, const View& view, const Agent& agent) {
    if (now > std::exchange(updated_at_, now) + kUpdateGapMax && lost_.empty()) {
        resumed_at_ = now;
    }
    const MemberInfo* const own = view.find(view.agent());
    if (agent.is_current || own == nullptr) {
        probe_.reset();
        accepting_.clear();
        return !std::exchange(lost_, {}).empty();
    }
    // The peers ignore the silence of an agent that has announced a restart, for its grace.
    const auto silent_since =
        agent.heard_at +
        (own->cause == kCauseRestarting ? agent.restart_grace : std::chrono::milliseconds(0));
    const auto silence = now - silent_since;
    if (!probe_ && now >= std::max(probe_at_, resumed_at_ + kUpdateGapMax) &&
        silence >= agent.times.ended) {
        probe_at_ = now + kAgentProbeInterval;
        probe_.emplace(now, choose_addresses(view, *own));
    }
    if (!probe_ || !probe_->advance(now)) {
        return false;
    }
    accepting_ = probe_->accepting();
    probe_.reset();
    const Lost before = std::exchange(lost_, find_lost(view, *own, silence, agent.times));
    return lost_ != before;
}

// Those that accepted last time come first. The others take turns.
std::set<std::string> Takeover::choose_addresses(const View& view, const MemberInfo& own) {
    std::set<std::string> chosen = accepting_;
    chosen.insert(own.address);
    for (const auto& [service, owners] : other_owners(view, own)) {
        auto count = static_cast<std::size_t>(std::ranges::count_if(
            owners, [&](const std::string& address) { return chosen.contains(address); }));
        for (std::size_t i = 0; i < owners.size() && count < kProbedOwnersMax; ++i) {
            const std::string& next = owners[(round_ * kProbedOwnersMax + i) % owners.size()];
            count += chosen.insert(next).second ? 1U : 0U;
        }
    }
    ++round_;
    return chosen;
}

Takeover::Lost Takeover::find_lost(const View& view,
                                   const MemberInfo& own,
                                   std::chrono::nanoseconds silence,
                                   const TakeoverTimes& times) const {
    const auto live_count = std::ranges::count_if(
        view.members(), [](const auto& each) { return each.second.is_on_ring(); });
    const auto dead_for = silence - (!accepting_.contains(own.address) ? times.ended
                                     : live_count == 2                 ? times.hung_in_pair
                                                                       : times.hung);
    const auto rings = other_owners(view, own);
    Lost lost;
    const auto judge = [&](const std::string& service, std::uint32_t number, std::uint32_t hold) {
        // What is lost stays lost if a new agent opens the port, but doesn't answer yet.
        const bool is_due =
            dead_for >= std::chrono::milliseconds(hold) || lost_.contains({service, number});
        const auto accepts = [this](const std::string& one) { return accepting_.contains(one); };
        if (is_due && std::ranges::any_of(rings.at(service), accepts)) {
            lost.emplace(service, number);
        }
    };
    judge("", 0, 0);
    for (const ServiceInstance& instance : own.services) {
        judge(instance.service, instance.number, instance.hold_ms);
    }
    return lost;
}

bool Takeover::has_service(const std::string& service) const {
    return std::ranges::any_of(lost_, [&](const auto& one) { return one.first == service; });
}

View Takeover::without_lost_keys(View view) const {
    MemberInfo& own = view.mutable_members().at(view.agent());
    if (lost_.contains({"", 0}) && own.weight_milli > 0) {
        own.set_weight_milli = ring_member(own).fair_weight();
        own.weight_milli = 0;
    }
    for (ServiceInstance& instance : own.services) {
        const auto has_handoff = [&instance](const ServiceInstance& other) {
            return other.service == instance.service && other.keys.run != 0;
        };
        if (lost_.contains({instance.service, instance.number}) &&
            std::ranges::none_of(own.services, has_handoff)) {
            instance.requests_milli = instance.request_weight();
            instance.weight_milli = 0;
        }
    }
    return view;
}

}  // namespace memberd
