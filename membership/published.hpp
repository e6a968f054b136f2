// A value that one thread replaces, while any number of threads read it without ever waiting.
//
//     Published<Table> table(std::make_unique<Table>());
//     const int size = table.read([](const Table& present) { return present.size(); });
//     table.publish(std::make_unique<Table>(...));  // readers see the new table from now on
//
// This is read-copy-update (RCU). A reader first counts itself in one of several counters. An old
// value is deleted once each counter has been 0 since the value was replaced, because no thread can
// still read it then. std::atomic<std::shared_ptr> would be shorter, but it takes a lock.
#pragma once

#include <array>
#include <atomic>
#include <bitset>
#include <cstddef>
#include <memory>
#include <utility>
#include <vector>

namespace memberd {

// A number for each thread, which selects its counter, so that readers rarely share a cache line.
inline std::size_t reader_slot() {
    static std::atomic<std::size_t> next = 0;
    static thread_local const std::size_t slot = next.fetch_add(1, std::memory_order_relaxed);
    return slot;
}

template <typename T>
class Published {
  public:
    explicit Published(std::unique_ptr<const T> first) : present_(first.release()) {}

    Published(const Published&) = delete;
    Published& operator=(const Published&) = delete;

    // Requires that no thread reads any more.
    ~Published() { delete present_.load(); }

    // Returns use(value). The reference is valid only until `use` returns, so keep that short.
    template <typename Use>
    auto read(Use&& use) const {
        const Reading reading(counters_[reader_slot() % kCounters].readers);
        return std::forward<Use>(use)(*present_.load(std::memory_order_seq_cst));
    }

    // Replaces the value. Never waits for readers: what is still being read is deleted by a later
    // call. Call it from one thread at a time.
    void publish(std::unique_ptr<const T> next) {
        Old old;
        old.value.reset(present_.exchange(next.release(), std::memory_order_seq_cst));
        old_.push_back(std::move(old));
        delete_unread();
    }

    // Deletes old values that no thread reads any more. Returns how many are left. Same thread as
    // publish().
    std::size_t delete_unread() {
        for (std::size_t i = 0; i < kCounters; ++i) {
            if (counters_[i].readers.load(std::memory_order_seq_cst) == 0) {
                for (Old& old : old_) {
                    old.unread.set(i);
                }
            }
        }
        std::erase_if(old_, [](const Old& old) { return old.unread.all(); });
        return old_.size();
    }

    // A forked child must call this: the parent's reading threads don't exist there to finish.
    void forget_readers() {
        for (Counter& counter : counters_) {
            counter.readers = 0;
        }
    }

  private:
    static constexpr std::size_t kCounters = 32;

    struct alignas(64) Counter {  // one cache line each
        std::atomic<std::size_t> readers = 0;
    };

    class Reading {
      public:
        explicit Reading(std::atomic<std::size_t>& readers) : readers_(readers) {
            readers_.fetch_add(1, std::memory_order_seq_cst);
        }

        Reading(const Reading&) = delete;
        Reading& operator=(const Reading&) = delete;

        ~Reading() { readers_.fetch_sub(1, std::memory_order_release); }

      private:
        std::atomic<std::size_t>& readers_;
    };

    struct Old {
        std::unique_ptr<const T> value;
        std::bitset<kCounters> unread;  // counters that have been 0 since the value was replaced
    };

    mutable std::array<Counter, kCounters> counters_;
    std::atomic<const T*> present_;
    std::vector<Old> old_;
};

}  // namespace memberd
