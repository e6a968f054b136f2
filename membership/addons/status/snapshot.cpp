#include "membership/addons/status/snapshot.hpp"

#include <optional>

namespace memberd {

Observations observations_of(const Engine& engine, Instant now) {
    Observations observations;
    for (const std::string_view name : engine.subjects()) {
        if (const auto observation = engine.observation(now, name)) {
            observations.emplace(name, *observation);
        }
    }
    return observations;
}

void note_lost_services(const SharedView& before, const SharedView& after, LostServices& lost) {
    after.members().for_each_change(
        before.members(),
        [&lost](const std::string& name, const MemberInfo* known, const MemberInfo* member) {
            if (member == nullptr || member->is_on_ring()) {
                lost.erase(name);
            } else if (known != nullptr && known->is_on_ring() && !known->services.empty()) {
                lost.set(name, known->services);
            }
        });
}

bool SnapshotBoard::post(std::shared_ptr<const Snapshot> snapshot) {
    const std::unique_lock lock(mutex_, std::try_to_lock);
    if (!lock) {
        return false;
    }
    latest_.swap(snapshot);  // The old snapshot is freed after the unlock, so no reader waits.
    return true;
}

std::shared_ptr<const Snapshot> SnapshotBoard::latest() const {
    const std::lock_guard lock(mutex_);
    return latest_;
}

bool SnapshotBoard::is_sync_pending() const {
    const std::lock_guard lock(mutex_);
    return latest_ && latest_->initial_sync == InitialSyncState::Pending;
}

Document measured_document(MemberInfo member, const Observations& observations) {
    const auto seen = observations.find(member.name);
    add_observation(member,
                    seen == observations.end() ? std::nullopt : std::optional(seen->second));
    return to_document(member);
}

}  // namespace memberd
