#include "membership/client/sharding/key_locks.hpp"

namespace memberd {

bool KeyLocks::try_lock(std::uint64_t key_hash) {
    return queues_.try_emplace(key_hash).second;
}

bool KeyLocks::lock(std::uint64_t key_hash,
                    std::unique_lock<std::mutex>& mutex,
                    std::chrono::steady_clock::time_point deadline,
                    const std::function<bool()>& try_to_read) {
    if (try_lock(key_hash)) {
        return true;
    }
    Waiter waiter;
    waiter.is_reader = try_to_read != nullptr;
    // The reference stays valid: a queue is erased only when it has no waiter.
    std::list<Waiter*>& queue = queues_[key_hash];
    const auto place = queue.insert(queue.end(), &waiter);
    waiter.woken.wait_until(mutex, deadline,
                            [&] { return waiter.has_lock || (waiter.is_reader && try_to_read()); });
    if (!waiter.has_lock) {
        queue.erase(place);
    }
    return waiter.has_lock;
}

void KeyLocks::unlock(std::uint64_t key_hash) {
    std::list<Waiter*>& queue = queues_[key_hash];
    if (queue.empty()) {
        queues_.erase(key_hash);
        return;
    }
    queue.front()->has_lock = true;
    queue.front()->woken.notify_one();
    queue.pop_front();
}

void KeyLocks::wake_readers(std::uint64_t key_hash) {
    if (const auto found = queues_.find(key_hash); found != queues_.end()) {
        for (Waiter* const waiter : found->second) {
            if (waiter->is_reader) {
                waiter->woken.notify_one();
            }
        }
    }
}

}  // namespace memberd
