// A mailbox for the names of the services that programs on this machine use. The threads of DNS and
// HTTP, and that of an embedded member's library, put names in. The loop takes them out.
#pragma once

#include <cstddef>
#include <functional>
#include <mutex>
#include <set>
#include <string>
#include <string_view>
#include <utility>

namespace memberd {

class ServiceUses {
  public:
    using Names = std::set<std::string, std::less<>>;

    // More names are dropped until the loop has taken these.
    static constexpr std::size_t kNamesMax = 4096;

    // Any thread may call it.
    void note(std::string_view service) {
        const std::lock_guard lock(mutex_);
        if (names_.size() < kNamesMax && !names_.contains(service)) {
            names_.emplace(service);
        }
    }

    // Never waits: if another thread is just adding a name, all stay for the next call.
    Names take() {
        const std::unique_lock lock(mutex_, std::try_to_lock);
        return lock.owns_lock() ? std::exchange(names_, {}) : Names();
    }

  private:
    std::mutex mutex_;
    Names names_;
};

}  // namespace memberd
