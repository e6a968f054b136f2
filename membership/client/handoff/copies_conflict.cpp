#include "membership/client/handoff/copies_conflict.hpp"

namespace memberd::handoff {

void CopiesConflict::update(const SessionState& session, const std::string& self) {
    const bool is_owner = session.has_weight(self);
    is_with_owner_ = false;
    refused_by_.clear();
    for (const auto& [name, peer] : session.peers) {
        if (peer.copies == published_copies(copies_)) {
            continue;
        }
        const bool is_peer_owner = session.has_weight(name);
        is_with_owner_ = is_with_owner_ || is_peer_owner;
        if (is_peer_owner ? !is_owner || name < self : !session.ring->has_owners() && name < self) {
            refused_by_ = name;
        }
    }
}

}  // namespace memberd::handoff
