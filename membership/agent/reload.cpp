#include "membership/agent/reload.hpp"

namespace memberd {

void Reload::begin(const std::function<void(const Result<AgentConfig>&)>& apply) {
    if (!worker_) {
        worker_ = std::make_unique<Worker>(1);
    }
    const bool is_begun = worker_->post([read = read_, inbox = inbox_, apply = apply] {
        inbox->put([apply, config = read()] { apply(config); });
    });
    // If a task waits already, it will read the latest configuration.
    if (!is_begun && !worker_->has_thread()) {
        apply(Error{ErrorCode::Unavailable, "no thread can be started"});
    }
}

}  // namespace memberd
