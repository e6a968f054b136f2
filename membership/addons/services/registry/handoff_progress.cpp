#include "membership/addons/services/registry/handoff_progress.hpp"

#include "membership/client/handoff/handoff_state.hpp"

namespace memberd {

void HandoffProgress::on_instance_changed(const ServiceInstance& instance) {
    const std::string name = instance_name("", instance);
    core_.unfinished_handoffs.erase(name);
    if (instance.state == ServiceState::Ended || instance.keys.run == 0) {
        rings_with_keys_.erase(name);
        core_.flushed_replicas.erase(name);
        return;
    }
    if (instance.weight_milli > 0) {
        rings_with_keys_[name] = instance.keys.ring;
        core_.flushed_replicas.erase(name);
    }
    const auto before = rings_with_keys_.find(name);
    const bool is_stale = before != rings_with_keys_.end() && before->second == instance.keys.ring;
    const handoff::State state = handoff::decode({instance.keys});
    if (!is_stale && state.is_idle()) {
        rings_with_keys_.erase(name);
        return;
    }
    core_.unfinished_handoffs.insert(name);
    if (before == rings_with_keys_.end()) {
        core_.flushed_replicas.erase(name);  // It has no keys, and only answers a round.
    } else if (is_guarded_replica(instance) && !is_stale && state.step != handoff::Step::Draining) {
        core_.flushed_replicas.insert(name);
    }
}

}  // namespace memberd
