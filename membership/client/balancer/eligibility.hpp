// Which ready instances of a service get requests from this machine. DNS, HTTP and memberctl use
// this rule, and ServiceTable applies the same one. Part of the client package.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "membership/member_info.hpp"

namespace memberd {

// From the best to the worst.
enum class Eligibility : std::uint8_t {
    Good,
    Ejected,  // requests from this machine fail
    Broken,   // the member answers its other peers, but not this machine
    Suspect,  // the member may have failed
};

inline Eligibility eligibility_of(const MemberInfo& member, const ServiceInstance& instance) {
    return member.state != MemberState::Alive ? Eligibility::Suspect
           : member.has_broken_link           ? Eligibility::Broken
           : member.rests(instance)           ? Eligibility::Ejected
                                              : Eligibility::Good;
}

// Leaves out instances that this machine can't reach. `reach` is a function that gives the
// Eligibility of an instance.
template <typename T, typename Function>
void leave_out_ineligible(std::vector<T>& ready, const Function& reach) {
    // Drop the instances on suspected members, unless all are: then this agent is more likely at
    // fault than they are. The same holds for instances behind broken links.
    for (const Eligibility worst : {Eligibility::Suspect, Eligibility::Broken}) {
        const auto is_worst = [&](const T& each) { return reach(each) == worst; };
        if (!std::ranges::all_of(ready, is_worst)) {
            std::erase_if(ready, is_worst);
        }
    }
    // Eject at most half of the instances, so that the remaining ones aren't overloaded.
    std::size_t left = ready.size() / 2;
    std::erase_if(ready, [&](const T& each) {
        const bool is_out = left > 0 && reach(each) == Eligibility::Ejected;
        left -= is_out ? 1 : 0;
        return is_out;
    });
}

// By zone: the weights of a service's ready instances, added up.
using ZoneWeights = std::map<std::string, std::uint64_t, std::less<>>;

// True if the zone has at least half of its fair share of the ready instances. With fewer, local
// requests would overload them. False for the empty zone.
inline bool can_serve_itself(const ZoneWeights& ready, std::string_view zone) {
    const auto own = ready.find(zone);
    if (zone.empty() || own == ready.end()) {
        return false;
    }
    std::uint64_t all = 0;
    for (const auto& [name, weight] : ready) {
        all += weight;
    }
    return 2 * own->second * ready.size() >= all;
}

}  // namespace memberd
