// The cache behind Cluster::shard(), with the calls of `load` and `save`. Not for applications.
//
// Invariant: the cached value of a key is what `load` returned, or what the last acknowledged hold
// left, and it differs from the database's row at the cached row version only while the entry is
// dirty. Each step keeps that:
//
// * A cached value is never modified. A hold works on a copy, which replaces the value when the
//   hold is acknowledged.
// * One block at a time uses an entry, because each runs inside Keeping::hold(). So does each save,
//   unless it runs in `give`, for which the holds have ended, or belongs to a Group. Shard::read()
//   never changes the cached value.
// * A save that fails may have reached the database. A clean entry is then dropped, so the next
//   hold loads the row. A dirty entry keeps the row version that it proposed, by which it
//   recognises its own write: see write().
// * A dirty entry leaves only by a save, or with a warning: if the database refuses it, or if
//   another instance may have had the key.
//
// membership/python/memberd/shard/entries.py has the same rules, and groups.py beside it states the
// invariants G1 to G6 of group commit, and queries.py that of a read.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <future>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "membership/ring/ring.hpp"
#include "membership/shard.hpp"

namespace memberd {

// Any thread may call this.
class ShardEntries {
  public:
    using Clock = std::chrono::steady_clock;
    using Value = std::shared_ptr<const void>;

    struct Outcome {
        enum class Kind : std::uint8_t {
            Saved,
            Refused,  // It certainly isn't stored.
            Unknown,
        };

        Kind kind = Kind::Saved;
        std::string error = {};
    };

    // The changes of one key that one save covers. The hold that opens a group leads it.
    struct Group {
        Value value = nullptr;
        bool is_sent = false;  // From then on, the value is fixed.
        std::promise<Outcome> promise = {};
        std::shared_future<Outcome> outcome = promise.get_future().share();
    };

    // The value from which the key's next hold starts.
    struct Newest {
        Value value;
        std::shared_future<Outcome> unsaved = {};  // not valid if the value is saved
    };

    struct Joined {
        std::shared_future<Outcome> outcome = {};  // not valid if the entry has been dropped
        std::shared_ptr<Group> to_lead = nullptr;
        std::shared_future<Outcome> previous = {};  // of the group that `to_lead` must wait for
    };

    struct Entry {
        std::string key;
        std::uint64_t ring_number = 0;  // ring_number_ before the load, or the latest save
        Value value = nullptr;          // null until it is loaded
        std::int64_t version = 0;
        std::int64_t proposed = 0;  // the new row version of a save that runs, or that has failed
        std::thread::id user = {};
        std::shared_ptr<Group> newest = nullptr;  // until it has ended; shared with its leader
        std::uint64_t evictable_key = 0;          // in evictable_, or 0
        std::uint64_t dirty_key = 0;              // in dirty_, or 0
        Clock::time_point expires_at = {};        // if it is clean
        Clock::time_point due_at = {};            // if it is dirty
        Clock::time_point retry_at = {};
        Clock::time_point confirmed_at = {};  // The row had this version then, or later.
    };

    // A read accepts a value that the row had after `began_at` less `max_age`.
    struct Read {
        Clock::time_point began_at;
        std::chrono::milliseconds max_age;

        [[nodiscard]] bool accepts(Clock::time_point confirmed_at) const {
            return std::chrono::floor<std::chrono::milliseconds>(began_at - confirmed_at) < max_age;
        }
    };

    // Shared, because forget() may drop an entry that a late request still uses.
    using EntryPointer = std::shared_ptr<Entry>;

    ShardEntries(ShardOptions<Value> options, std::function<Clock::time_point()> now);

    // Call this before the first check_out(). `warn` gets the end of a sentence about the instance.
    void set_warn(std::function<void(const std::string&)> warn) { warn_ = std::move(warn); }

    // Pins the entry until check_in(). After a change of the ring, a clean entry is loaded again:
    // if a partition has healed, the other side may have written the row.
    EntryPointer check_out(const std::string& key, const Ring& ring);
    void check_in(const EntryPointer& entry);
    [[nodiscard]] bool is_used_by_this_thread(const std::string& key) const;
    [[nodiscard]] bool has(const EntryPointer& entry) const;

    // The last acknowledged value, also while a hold or a save uses the entry. Null if it must be
    // loaded.
    [[nodiscard]] Value peek(const std::string& key, const Ring& ring);

    // Throws ClusterError if `max_age` is negative, or is given with write-behind.
    [[nodiscard]] Read begin_read(std::optional<std::chrono::milliseconds> max_age) const;
    // A value that the read accepts: the cached one, or that of a `load`, which concurrent reads
    // share. Null if the loads of other reads last beyond `wait`. Needs no lock of the key, and
    // throws what `load` throws.
    [[nodiscard]] Value confirmed(const std::string& key,
                                  const Read& read,
                                  std::chrono::milliseconds wait);

    // These are for an entry that is checked out. They throw what `load` and `save` throw.
    // Returns true if it has loaded the entry.
    bool load_if_absent(const EntryPointer& entry);
    [[nodiscard]] Newest newest(const EntryPointer& entry);
    // If the result has a group to lead, the caller must call lead().
    [[nodiscard]] Joined join_group(const EntryPointer& entry, const Value& value);
    // Acknowledges a change without a save, if write-behind allows that now.
    bool try_to_defer(const EntryPointer& entry, const Value& value);
    void write(const EntryPointer& entry, const Value& value);
    // If the save fails, this warns instead of throwing.
    void flush_if_due(const EntryPointer& entry);

    // Waits for the previous group, saves, and sets the outcome. Needs no lock of the key.
    void lead(const EntryPointer& entry, const Joined& joined);

    [[nodiscard]] bool is_write_behind() const { return options_.save_after.count() > 0; }

    // The keys of the dirty entries that are due for a save. Also evicts idle entries.
    std::vector<std::string> due_keys();
    // Saves the dirty entries among these keys. Throws ClusterError if one stays dirty.
    void give(const Keys& keys);
    void forget(const Keys& keys);
    // Why saves keep failing, worded to follow the instance's name. Empty if they don't.
    [[nodiscard]] std::string problem();

  private:
    struct Query {
        Clock::time_point began_at;
        std::shared_future<Value> value;  // null if `load` has thrown
    };

    Value confirm(const std::string& key);
    std::pair<Value, std::int64_t> load(const std::string& key);
    Outcome send(const EntryPointer& entry, Group& group);
    void flush(const EntryPointer& entry);
    void extend_streak(const std::string& error);
    void save_once(const Entry& entry, const Value& value, bool is_in_doubt) const;
    void on_saved(const EntryPointer& entry,
                  const Value& value,
                  Clock::time_point began_at,
                  std::uint64_t ring_number);
    void on_stale(const EntryPointer& entry);
    void on_save_failed(const EntryPointer& entry, const std::string& error);
    std::vector<EntryPointer> dirty_among(const Keys& keys);
    // These need the mutex locked.
    [[nodiscard]] bool is_cached(const EntryPointer& entry) const;
    [[nodiscard]] bool is_fresh(const Entry& entry) const;
    [[nodiscard]] std::size_t streak() const;
    void note_ring(const Ring& ring);
    void unpin(const EntryPointer& entry);
    void mark_clean(Entry& entry);
    void drop(Entry& entry);
    void evict();

    const ShardOptions<Value> options_;
    const std::function<Clock::time_point()> now_;
    std::function<void(const std::string&)> warn_;

    mutable std::mutex mutex_;
    // Protected by the mutex.
    std::map<std::string, EntryPointer> all_;
    std::map<std::uint64_t, EntryPointer> evictable_;  // clean and unused; least recent first
    std::map<std::uint64_t, EntryPointer> dirty_;      // in the order in which they are due
    std::map<std::string, std::string> failures_;      // why the last save of a dirty entry failed
    std::map<std::string, Query> queries_;             // in flight
    std::size_t streak_ = 0;                           // failures since the last successful save
    Clock::time_point last_failed_at_;
    std::string last_failure_;
    std::uint64_t last_key_ = 0;
    Ring ring_;
    std::uint64_t ring_number_ = 0;
    double save_share_;  // the moving average of a save's duration, as a share of the limit
};

}  // namespace memberd
