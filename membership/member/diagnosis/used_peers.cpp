#include "membership/member/diagnosis/used_peers.hpp"

#include <algorithm>
#include <string_view>
#include <utility>
#include <vector>

namespace memberd {

void UsedPeers::tick() {
    bool has_changed = std::erase_if(used_at_, [this](const auto& entry) {
                           return entry.second + kUseLasts < core_.now;
                       }) > 0;
    for (const std::string& service : core_.service_uses->take()) {
        if (used_at_.size() < ServiceUses::kNamesMax || used_at_.contains(service)) {
            has_changed = used_at_.insert_or_assign(service, core_.now).second || has_changed;
        }
    }
    const View& view = core_.recorder.view();
    const bool is_other_view = seq_ != view.seq() && core_.now >= next_scan_;
    if (!has_changed && (used_at_.empty() || !is_other_view)) {
        return;
    }
    seq_ = view.seq();
    next_scan_ = core_.now + core_.scan_pause();
    const auto is_used = [this](const ServiceInstance& instance) {
        return instance.state != ServiceState::Ended && used_at_.contains(instance.service);
    };
    std::vector<std::string_view> names;
    for (const auto& [name, member] : view.members()) {
        if (std::any_of(member.services.begin(), member.services.end(), is_used)) {
            names.push_back(name);
        }
    }
    core_.engine.set_used_members(core_.now, names, core_.out);
}

}  // namespace memberd
