#include "membership/addons/services/registry/handoff_progress.hpp"

#include "membership/client/handoff/handoff_state.hpp"

namespace memberd {

void HandoffProgress::on_instance_changed(const ServiceInstance& instance) {
    const std::string name = instance_name("", instance);
    const auto earlier = core_.unfinished_handoffs.extract(name);
    if (instance.state == ServiceState::Ended || instance.keys.run == 0) {
        rings_with_keys_.erase(name);
        return;
    }
    if (instance.weight_milli > 0) {
        rings_with_keys_[name] = instance.keys.ring;
    }
    const auto before = rings_with_keys_.find(name);
    const handoff::State state = handoff::decode({instance.keys});
    if (before != rings_with_keys_.end() && before->second == instance.keys.ring) {
        core_.unfinished_handoffs[name] = false;
    } else if (!state.is_idle()) {
        // A peer's death begins a new round, which takes the instance back to Draining.
        core_.unfinished_handoffs[name] =
            state.step != handoff::Step::Draining || (earlier && earlier.mapped());
    }
}

}  // namespace memberd
