// The keys of a member and of its service instances, in their order (LOCAL_API.md section 3).
// fields.hpp explains the notation.
//
// A new field is optional, because stored events and the agents of the last release lack it.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "membership/local_api/fields.hpp"
#include "membership/member_info.hpp"
#include "membership/service_document.hpp"

namespace memberd::local {

using MemberStates =
    OneOf<MemberState::Alive, MemberState::Suspect, MemberState::Dead, MemberState::Left>;
using Healths = OneOf<Health::Ready, Health::Draining, Health::Unhealthy>;
using InstanceStates = OneOf<ServiceState::Ready,
                             ServiceState::Draining,
                             ServiceState::Unhealthy,
                             ServiceState::Ended>;

inline constexpr Thousandths kWeightForm{kRingWeightMilliMax};

// Reads a weight that the struct has as 0 while it equals `first`.
inline bool read_second_weight(const auto& value, std::uint32_t first, std::uint32_t& second) {
    const bool is_valid = kWeightForm.read(value, second);
    second = second == first ? 0 : second;
    return is_valid;
}

struct RequestWeight {
    static void write(const ServiceInstance& instance, auto& out) {
        Thousandths::write(instance.request_weight(), out);
    }

    static bool read(const auto& value, ServiceInstance& instance) {
        return read_second_weight(value, instance.weight_milli, instance.requests_milli);
    }
};

struct SetWeight {
    static void write(const MemberInfo& member, auto& out) {
        Thousandths::write(ring_member(member).fair_weight(), out);
    }

    static bool read(const auto& value, MemberInfo& member) {
        return read_second_weight(value, member.weight_milli, member.set_weight_milli);
    }
};

struct BrokenOrEmpty {
    static void write(bool is_broken, auto& out) { out.text(is_broken ? "broken" : ""); }

    static bool read(const auto& value, bool& is_broken) {
        const auto word = text_in(value);
        is_broken = word == "broken";
        return word.has_value();
    }
};

void visit_fields(Is<KeyReport> auto& keys, auto& field) {
    constexpr CountUpTo kUint32(UINT32_MAX);
    field.lenient("run", keys.run, kUint32);
    field.lenient("ring", keys.ring, kUint32);
    field.lenient("step", keys.step, kUint32);
    field.lenient("agreed", keys.agreed, kUint32);
    field.lenient("support", keys.support, kUint32);
    field.lenient("limit_ms", keys.limit_ms, kUint32);
}

// What the document of an instance takes from its member.
struct OfferedBy {
    std::string_view name;
    std::string_view address;
    bool has_ejected = false;
};

inline OfferedBy offered_by(const MemberInfo& member, const ServiceInstance& instance) {
    return {member.name, member.address, member.rests(instance)};
}

void visit_fields(Is<ServiceInstance> auto& instance, auto& field, Is<OfferedBy> auto& member) {
    field.required("service", instance.service, NonEmpty());
    field.required("number", instance.number);
    field.derived("name", [&] { return instance_name(member.name, instance); });
    field.derived("address", [&] { return service_address(member.address, instance); });
    field.lenient("host", instance.host);
    field.required("port", instance.port, CountUpTo(UINT16_MAX));
    field.required("state", instance.state, InstanceStates());
    field.required("weight", instance.weight_milli, kWeightForm);
    field.required("hold_s", instance.hold_ms, Thousandths{4e9});
    field.lenient("reason", instance.reason);
    field.lenient("problem", instance.problem);
    field.required("tags", instance.tags, MapOf<Plain>());
    field.lenient("request_weight", instance, RequestWeight());
    field.sparse("keys", instance.keys, instance.keys.run != 0, Described());
    field.sparse("rests", member.has_ejected, member.has_ejected);
}

// An array of the member's `services`, which also tell its `resting`.
struct InstancesOfMember {
    void write(const MemberInfo& member, auto& out) const {
        out.array(member.services.size());
        for (const ServiceInstance& instance : member.services) {
            each.write(instance, out, offered_by(member, instance));
        }
    }

    bool read(const auto& array, Is<MemberInfo> auto& member) const {
        const auto found = elements_in(array);
        if (!found) {
            return false;
        }
        bool are_all_valid = true;
        member.services.reserve(found->size());
        for (const auto& entry : *found) {
            auto& instance = member.services.emplace_back();
            OfferedBy by;
            are_all_valid = each.read_fields(entry, instance, by) && are_all_valid;
            if (by.has_ejected) {
                member.resting.insert(instance_name(member.name, instance));
            }
        }
        return are_all_valid;
    }

    Described each;
};

// A list of members takes `phi` and `rtt_ms` from `measured`, so that it copies no member.
void visit_fields(Is<MemberInfo> auto& member,
                  auto& field,
                  Is<MemberInfo> auto& measured,
                  const InstancesOfMember& instances) {
    field.required("name", member.name);
    field.required("id", member.id);
    field.required("address", member.address);
    field.required("state", member.state, MemberStates());
    field.required("generation", member.generation);
    field.required("incarnation", member.incarnation, CountUpTo(kIncarnationMax));
    field.required("zone", member.zone);
    field.required("weight", member.weight_milli, kWeightForm);
    field.optional("set_weight", member, SetWeight());
    field.required("tags", member.tags, MapOf<Plain>());
    field.required("health", member.health, Healths());
    field.optional("services", member, instances);
    field.optional("cause", member.cause);
    field.optional("restarts", member.restarts);
    field.optional("phi", measured.phi);
    field.optional("rtt_ms", measured.rtt_ms);
    field.required("since", member.since);
    field.optional("link", member.has_broken_link, BrokenOrEmpty());
}

void visit_fields(Is<MemberInfo> auto& member, auto& field) {
    visit_fields(member, field, member, InstancesOfMember());
}

}  // namespace memberd::local
