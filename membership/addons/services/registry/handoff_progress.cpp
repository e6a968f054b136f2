#include "membership/addons/services/registry/handoff_progress.hpp"

#include "membership/client/handoff/handoff_state.hpp"

namespace memberd {

void HandoffProgress::on_instance_changed(const ServiceInstance& instance) {
    const std::string name = instance_name("", instance);
    core_.unfinished_handoffs.erase(name);
    if (instance.state == ServiceState::Ended || instance.keys.run == 0) {
        rings_with_keys_.erase(name);
        return;
    }
    if (instance.weight_milli > 0) {
        rings_with_keys_[name] = instance.keys.ring;
    }
    const auto before = rings_with_keys_.find(name);
    const bool is_stale = before != rings_with_keys_.end() && before->second == instance.keys.ring;
    if (is_stale || !handoff::decode({instance.keys}).is_idle()) {
        core_.unfinished_handoffs.insert(name);
    }
}

}  // namespace memberd
