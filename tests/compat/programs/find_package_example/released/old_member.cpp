#include <gossip/member.hpp>

bool old_member() {
    const memberd::Claim held{1, 2, 3, memberd::MemberState::Alive};
    const memberd::Claim heard{1, 2, 4, memberd::MemberState::Dead};
    return compare(held, heard) == memberd::Verdict::Newer && to_string(heard.state) == "dead";
}
