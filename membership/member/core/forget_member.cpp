#include "membership/member/core/forget_member.hpp"

#include <algorithm>
#include <vector>

namespace memberd {

bool forget_member(AgentCore& core, const MemberInfo& member) {
    if (!core.engine.forget(core.now, member.name, core.out)) {
        return false;
    }
    const SharedMembers& members = core.recorder.view().members();
    const auto reuses_address = [&member](const auto& entry) {
        return entry.second.address == member.address && entry.second.is_on_ring();
    };
    std::vector<Endpoint>& peers = core.saved.peers;
    const auto address = parse_endpoint(member.address);
    if (address && std::ranges::count(peers, *address) > 0 &&
        std::ranges::none_of(members, reuses_address)) {
        std::erase(peers, *address);
        core.must_save = true;
    }
    return true;
}

}  // namespace memberd
