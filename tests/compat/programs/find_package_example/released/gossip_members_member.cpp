#include <gossip/members/member.hpp>

bool gossip_members_member() {
    return is_gone(memberd::MemberState::Left) &&
           to_string(memberd::Health::Draining) == "draining";
}
