#include <membership/member_info.hpp>

bool membership_member_info() {
    memberd::MemberInfo member;
    member.name = "ash";
    const auto again = memberd::member_from_document(to_document(member));
    return again && same_membership(*again, member) && again->is_on_ring() &&
           memberd::hex16(255) == "00000000000000ff";
}
