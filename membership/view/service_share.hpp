// Shares a list of named work items, such as metrics targets, among the instances of a service, and
// says which belong to one machine.
//
//     const ServiceShare share(view, "prometheus", "ash");
//     if (share.has("birch/web/1")) ...
//
// An unhealthy instance gets no items, unless all instances are unhealthy.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "membership/ring/ring.hpp"
#include "membership/view.hpp"

namespace memberd {

class ServiceShare {
  public:
    // Each item belongs to `copies` instances, on different machines.
    ServiceShare(const View& view,
                 std::string_view service,
                 std::string member,
                 std::size_t copies = 1);

    // Whether the machine has an instance of the service. Without one, its share is unknown.
    [[nodiscard]] bool is_there() const;

    [[nodiscard]] bool has(std::string_view name) const;

  private:
    Ring ring_;    // of all instances
    Ring owners_;  // of the instances that get items
    std::string member_;
    std::size_t copies_;
};

}  // namespace memberd
