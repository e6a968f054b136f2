// Work that follows the view, such as a handoff. ClusterCore runs it after each change, and at the
// times that it asks for.
#pragma once

#include <chrono>
#include <optional>

#include "membership/registrar.hpp"

namespace memberd {

class ViewTask {
  public:
    virtual ~ViewTask() = default;

    // One iteration. Returns the longest wait before the next, or nothing if this was the last.
    virtual std::optional<std::chrono::milliseconds> run_once() = 0;
    // The view is still updated during this call, so the task can finish its work.
    virtual void on_cluster_destroyed() = 0;
    // True if this task is the HandoffDriver of the instance. A dynamic_cast can't tell, because
    // programs may compile the library with -fno-rtti.
    [[nodiscard]] virtual bool drives(const RegisteredInstance& registered) const = 0;
};

}  // namespace memberd
