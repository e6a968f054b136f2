#include "membership/agent/api/member_writer.hpp"

#include "gossip/wire/msgpack.hpp"
#include "membership/local_api/member_fields.hpp"

namespace memberd {
namespace {

struct FieldFinder {
    void add(std::string_view key, const auto& /*value*/, const auto& /*form*/) {
        found |= key == wanted ? next : 0;
        next <<= 1U;
    }

    std::string_view wanted;
    local::OmittedFields found = 0;
    local::OmittedFields next = 1;
};

// `empty` has none of the sparse fields, which can't be omitted.
bool omit_field(std::string_view key,
                local::OmittedFields& omitted,
                const auto& empty,
                const auto&... context) {
    FieldFinder finder{key};
    local::FieldWriter finding(finder, 0);
    local::visit_fields(empty, finding, context...);
    omitted |= finder.found;
    return finder.found != 0;
}

}  // namespace

bool MemberWriter::omit(std::string_view key) {
    constexpr std::string_view kOfInstances = "services.";
    return key.starts_with(kOfInstances) ? omit_field(key.substr(kOfInstances.size()), of_instance_,
                                                      ServiceInstance(), local::OfferedBy())
                                         : omit_field(key, of_member_, MemberInfo());
}

void MemberWriter::write(const MemberInfo& member,
                         const MemberInfo& measured,
                         local::MessageBytes& bytes) const {
    bytes.clear();
    wire::Writer out(bytes);
    local::Described{of_member_}.write(member, out, measured,
                                       local::InstancesOfMember{{of_instance_}});
}

}  // namespace memberd
