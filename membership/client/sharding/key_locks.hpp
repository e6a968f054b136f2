// The locks behind Keeping::hold(): one for each key, first come, first served. unlock() hands the
// lock to the next waiter and wakes no other. Any thread may unlock a key.
//
// The caller's mutex protects all of this. A key that isn't locked costs no memory.
#pragma once

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <mutex>

namespace memberd {

class KeyLocks {
  public:
    [[nodiscard]] bool try_lock(std::uint64_t key_hash);
    // Locks the key; releases `mutex` while waiting. Returns false, without the key's lock, at the
    // deadline or if `try_to_read` returns true after wake_readers().
    [[nodiscard]] bool lock(std::uint64_t key_hash,
                            std::unique_lock<std::mutex>& mutex,
                            std::chrono::steady_clock::time_point deadline,
                            const std::function<bool()>& try_to_read);
    void unlock(std::uint64_t key_hash);
    // Wakes the waiters that have given `try_to_read`.
    void wake_readers(std::uint64_t key_hash);

  private:
    struct Waiter {
        std::condition_variable woken;
        bool has_lock = false;
        bool is_reader = false;
    };

    // An entry for each locked key. The waiters are on the stacks of their threads.
    std::map<std::uint64_t, std::list<Waiter*>> queues_;
};

}  // namespace memberd
