// The services that the application has asked for, and how long the library follows them.
#pragma once

#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "membership/client/subscription/backlogs.hpp"
#include "membership/published.hpp"
#include "membership/service_table.hpp"

namespace memberd {

// A fast random number for the pickers. Each thread and process has its own sequence.
std::uint64_t picker_random();

// The members that the events are about, each once. Nothing if any member may have changed.
std::optional<std::vector<std::string>> changed_members(const Batch& news);

struct FollowedService {
    FollowedService(std::string service, const ServiceTable& first)
        : table(std::make_unique<const ServiceTable>(first)),
          name(std::move(service)) {}

    [[nodiscard]] ServiceTable present() const {
        return table.read([](const ServiceTable& now) { return now; });
    }

    // Returns true if the table has changed. `members` are those that have changed since the last
    // update; without them, it compares all. Needs ClusterCore::mutex.
    bool update(const View& view, const std::optional<std::vector<std::string>>& members);
    // Offers the ring after each event, beginning at `ownership`. One batch may say how keys have
    // left and returned, as after a pause of this process. Needs ClusterCore::mutex.
    void offer_each(Ownership ownership, const std::vector<Event>& events);

    Published<ServiceTable> table;  // replaced only under ClusterCore::mutex
    const std::string name;
    std::atomic<std::uint64_t> turns = picker_random();
    // Under ClusterCore::mutex.
    std::chrono::steady_clock::time_point report_use_at;
    std::chrono::steady_clock::time_point asked_at;
    std::vector<std::shared_ptr<RingBacklog>> backlogs;  // each shared with its callback
};

using FollowedServices = std::map<std::string, std::shared_ptr<FollowedService>>;

constexpr std::size_t kEmptyServicesMax = 100;

// Removes the services without a handle or callback, a while after the program has last asked for
// them. Without that while, `cluster.service("web").pick()` would forget its ejections and its ring
// with each request. Requests may name any number of services that don't exist, so only the latest
// kEmptyServicesMax of those stay.
void release_unused(std::chrono::steady_clock::time_point now, FollowedServices& services);

}  // namespace memberd
