#include "cli/commands/store_admin/plan.hpp"

#include <algorithm>

namespace memberd::store {

std::size_t voter_count(const std::vector<EtcdMember>& etcd_members) {
    return static_cast<std::size_t>(std::ranges::count_if(
        etcd_members, [](const EtcdMember& member) { return !member.is_learner; }));
}

std::size_t quorum(const std::vector<EtcdMember>& etcd_members) {
    return voter_count(etcd_members) / 2 + 1;
}

Step next_step(const SetupState& now) {
    const auto find = [&now](const auto& is_wanted) {
        const auto found = std::ranges::find_if(now.etcd_members, is_wanted);
        return found == now.etcd_members.end() ? nullptr : &*found;
    };
    const auto is_lost = [&now](const EtcdMember& member) { return now.lost.contains(member.id); };
    // This machine's member is found by its URL, else by its name, since its address may have
    // changed. The name counts only if this machine has the data or the member is lost: another
    // machine may have taken that name.
    const EtcdMember* const present =
        find([&now](const EtcdMember& member) { return member.peer_url == now.self.peer_url(); });
    const EtcdMember* const own =
        present != nullptr ? present : find([&](const EtcdMember& member) {
            return member.name == now.self.name && (now.has_data || is_lost(member));
        });
    if (own != nullptr) {
        if (!own->name.empty() && !now.has_data) {
            // A member that has lost its data must get a new id: Raft relies on its earlier votes
            // and acknowledgements.
            return {Step::Kind::Remove, *own};
        }
        if (own->peer_url != now.self.peer_url()) {
            // Changing a learner's URL makes etcd count it as a voter, which costs the quorum. So a
            // learner is removed instead.
            return {own->is_learner ? Step::Kind::Remove : Step::Kind::Move, *own};
        }
        if (own->name.empty()) {
            return {Step::Kind::Start, *own};
        }
    }
    const EtcdMember* const learner =
        find([](const EtcdMember& member) { return member.is_learner; });
    if (own == nullptr || own == learner) {
        // etcd refuses a new member while a voter is unreachable, so a lost member is removed
        // first.
        if (const EtcdMember* const lost = find(is_lost)) {
            return {Step::Kind::Remove, *lost};
        }
    }
    const bool is_even = voter_count(now.etcd_members) % 2 == 0;
    const bool is_full = voter_count(now.etcd_members) >= kVotersMax;
    if (learner != nullptr && learner != own && learner->name.empty()) {
        return {Step::Kind::Remove, *learner};  // etcd allows one learner; this one never started.
    }
    if (learner != nullptr && (is_even || (own == nullptr && !is_full))) {
        return {Step::Kind::Promote, *learner};
    }
    if (own != nullptr) {
        return {Step::Kind::Done, *own};
    }
    return {is_full ? Step::Kind::Full : Step::Kind::Add, {}};
}

}  // namespace memberd::store
