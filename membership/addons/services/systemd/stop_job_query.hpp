// Asks systemd for its stop jobs and their order, repeatedly and without blocking.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "detector/base/time.hpp"
#include "membership/addons/services/systemd/stop_order.hpp"

struct sd_bus;
struct sd_bus_slot;
struct sd_bus_message;

namespace memberd::units {

// Reads each unit's order only once, so an object should last for one stop.
class StopJobQuery {
  public:
    // `bus` must outlive the query. The caller processes its messages.
    explicit StopJobQuery(sd_bus* bus) : bus_(bus) {}

    ~StopJobQuery();
    StopJobQuery(const StopJobQuery&) = delete;
    StopJobQuery& operator=(const StopJobQuery&) = delete;

    // Returns each answer once, and only if it is complete: a missing order could hide a unit that
    // still uses a disk.
    std::optional<StopJobs> work(Instant now);

  private:
    struct Order {
        sd_bus_slot* slot = nullptr;  // null: not on its way
        std::optional<std::vector<std::string>> before;
    };

    void on_jobs(sd_bus_message* reply);
    void ask_order(const std::string& path, Order& order);

    sd_bus* bus_;
    sd_bus_slot* slot_ = nullptr;  // null: the question for the jobs isn't on its way
    Instant ask_at_;
    // The latest answer: each unit with its D-Bus path, or with none if its job runs already.
    std::optional<std::map<std::string, std::string>> listed_;
    std::map<std::string, Order> orders_;  // by unit
};

}  // namespace memberd::units
