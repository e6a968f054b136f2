#include "membership/member/diagnosis/used_peers.hpp"

#include <algorithm>
#include <cstdlib>
#include <string_view>
#include <utility>
#include <vector>

namespace memberd {
namespace {

// The engine spaces its probes by the number of live members that it had when it was last told.
// Telling it reads all used members, so that waits until the number has changed by this part.
constexpr int kLiveDriftPart = 16;

bool is_live(const MemberInfo* member) {
    return member != nullptr && member->is_on_ring();
}

// A member can die and return between two ticks. Then only the time of its state shows it.
bool has_returned(const MemberInfo* known, const MemberInfo& member) {
    return member.state == MemberState::Alive &&
           (known == nullptr || known->id != member.id || known->since != member.since);
}

}  // namespace

void UsedPeers::tick() {
    bool has_changed = std::erase_if(used_at_, [this](const auto& entry) {
                           return entry.second + kUseLasts < core_.now;
                       }) > 0;
    for (const std::string& service : core_.service_uses->take()) {
        if (used_at_.size() < ServiceUses::kNamesMax || used_at_.contains(service)) {
            const bool is_new = used_at_.insert_or_assign(service, core_.now).second;
            has_changed = has_changed || is_new;
            if (is_new && used_at_.size() == ServiceUses::kNamesMax) {
                core_.log->warn(
                    "programs here use {} services, so the links to the members of further ones "
                    "aren't probed",
                    used_at_.size());
            }
        }
    }
    if (has_changed) {
        seen_ = {};
        names_.clear();
        live_ = 0;
    } else if (used_at_.empty()) {
        return;
    }
    const auto is_used = [this](const ServiceInstance& instance) {
        return instance.state != ServiceState::Ended && used_at_.contains(instance.service);
    };
    const SharedMembers members =
        used_at_.empty() ? SharedMembers() : core_.recorder.view().members();
    const auto note = [&](const std::string& name, const MemberInfo* known,
                          const MemberInfo* member) {
        const bool offers = member != nullptr && std::ranges::any_of(member->services, is_used);
        const bool is_news = offers ? names_.insert(name).second : names_.erase(name) > 0;
        live_ += (is_live(member) ? 1 : 0) - (is_live(known) ? 1 : 0);
        // The engine itself drops a member that is gone, and must be told of it again.
        has_changed =
            has_changed || (is_news && is_live(member)) || (offers && has_returned(known, *member));
    };
    members.for_each_change(std::exchange(seen_, members), note);
    has_news_ =
        has_news_ || has_changed || std::abs(live_ - told_live_) * kLiveDriftPart > told_live_;
    if (has_news_ && (used_at_.empty() || pace_.allows(core_.now))) {
        has_news_ = false;
        pace_.spend(core_.now, names_.size());
        told_live_ = live_;
        const std::vector<std::string_view> names(names_.begin(), names_.end());
        core_.engine.set_used_members(core_.now, names, core_.out);
    }
}

}  // namespace memberd
