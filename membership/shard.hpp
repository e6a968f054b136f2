// Sharded state that the library loads, saves and hands off by key. See docs/HANDOFF.md.
//
//     #include <membership/shard.hpp>
//
//     auto rooms = cluster.shard<Room>("chat", 7000, {.load = read_room, .save = write_room});
//     rooms.hold("lobby", [&](Room& room) { room.push_back(text); });  // saved when this returns
//
// Invariant: a request sees only what `load` returned or what an acknowledged hold() left, and with
// write-through, hold() returns only after `save` has. So a half-changed value is never saved or
// served, and no crash loses an acknowledged change. If `save` checks the row version, that also
// holds when two processes own a key, as in a network partition.
//
// Part of the client package. It is built on Cluster::keep().
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "membership/base/abi.hpp"
#include "membership/base/borrowed.hpp"
#include "membership/cluster.hpp"

namespace memberd {

// Thrown if this process can't serve the key now. The request has changed nothing.
class Elsewhere : public ClusterError {
  public:
    MEMBERD_ABI Elsewhere(const std::string& text, Instance owner);

    // Where to send the request. False if no other instance owns the key: try again soon.
    [[nodiscard]] const Instance& owner() const MEMBERD_BORROWED { return owner_; }

  private:
    Instance owner_;
};

// Thrown if the database may or may not have this hold's change. A retry may apply it twice.
class UnknownOutcome : public ClusterError {
  public:
    using ClusterError::ClusterError;
};

// ShardOptions::save throws this if the write has failed and can never commit, as when it got no
// connection. The holds get Elsewhere.
class NotSaved : public ClusterError {
  public:
    using ClusterError::ClusterError;
};

// ShardOptions::save throws this if the database has refused the write, because the row no longer
// has the old row version. Throw it only if no attempt of this call has committed: the holds get
// Elsewhere, which tells their callers that a retry is safe.
class Stale : public ClusterError {
  public:
    Stale() : ClusterError("the row has another version") {}
};

// `load` and `save` run on the threads of requests and of the library, for several keys at once.
// A key has one save at a time, but the `load` of a read() may run beside it.
template <class T>
struct ShardOptions {
    // Returns the value and its row version. For a key without a row, a first value and 0.
    std::function<std::pair<T, std::int64_t>(const std::string& key)> load = {};
    // Writes the value and `new_version` if the row has `old_version` or doesn't exist. Otherwise
    // throws Stale. Row versions are random numbers below 2^53, and have no order.
    std::function<void(
        const std::string& key, const T& value, std::int64_t old_version, std::int64_t new_version)>
        save = {};
    // 0 is write-through. Otherwise write-behind: a change is saved after this time, or at a
    // handoff, and a crash loses the unsaved changes.
    std::chrono::milliseconds save_after = {};
    // An entry is evicted this long after it was last loaded or saved.
    std::chrono::milliseconds idle = std::chrono::seconds(60);
    std::size_t max_entries = 10'000;  // Beyond this, the least recently used entries are evicted.
    // As in KeepOptions.
    std::chrono::milliseconds limit = KeepOptions().limit;
    double weight = 1.0;
    std::map<std::string, std::string> tags = {};
    std::function<void(const std::string&)> on_problem = {};
    std::string check = {};
    std::vector<std::string> listens = {};
    // The default of Shard::read(). It excludes `save_after`.
    std::optional<std::chrono::milliseconds> max_age = {};
};

class ShardCore;
class ShardEntries;

// The part of Shard that doesn't depend on the type of the values.
class UntypedShard : public Keeping {
  public:
    // The owner of a key, as Service::owner() gives it.
    [[nodiscard]] MEMBERD_ABI Instance owner(std::string_view key) const;

    // From now on, the next holds of a key run while its save is in flight, and one save covers
    // them all. `save` then runs on the thread of any of these holds, and they get UnknownOutcome
    // in place of its exception. See docs/reference/SHARD.md. Throws ClusterError with
    // write-behind.
    void enable_group_commit() const;

    // Why saves keep failing, or else Registration::problem(). Empty if all is well.
    // NOLINTNEXTLINE(bugprone-derived-method-shadowing-base-method): a handle isn't polymorphic.
    [[nodiscard]] std::string problem() const;

  protected:
    // Shared, so that a request can copy a value while the cache evicts it.
    using Value = std::shared_ptr<const void>;

    [[nodiscard]] Value current(std::string_view key,
                                std::chrono::milliseconds wait,
                                std::optional<std::chrono::milliseconds> max_age) const;
    void replace(std::string_view key,
                 const std::function<Value(const Value&)>& next,
                 std::chrono::milliseconds wait) const;

  private:
    friend class Cluster;

    UntypedShard(const Keeping& keeping,
                 ClusterCore& cluster,
                 HandoffDriver& driver,
                 std::shared_ptr<FollowedService> service,
                 const std::shared_ptr<ShardEntries>& entries);

    std::shared_ptr<ShardCore> shard_;
};

// The result of Cluster::shard(). Any thread may use it, and copies stand for the same instance.
//
// Destroying the last copy does what stop() does, unless the cluster is driven. So declare the
// Shard after everything that `load` and `save` use.
template <class T>
class Shard : public UntypedShard {
    static_assert(std::is_copy_constructible_v<T>,
                  "a hold works on a copy of the value, so that a failed request changes nothing");

  public:
    // Calls change(T&) with a copy of the key's value, saves the result, and returns what `change`
    // has returned. One request holds a key at a time.
    //
    // If `change` throws, nothing has changed. If `save` throws, so does this, and the database may
    // have the change or not. Throws Elsewhere, before or after `change`, if this process can't
    // serve the key. Waits at most `wait` for a handoff and for earlier requests; if the cluster is
    // driven, it never waits.
    template <class Change>
    auto hold(std::string_view key,
              Change&& change,
              std::chrono::milliseconds wait = std::chrono::seconds(5)) const {
        using Returned = std::decay_t<std::invoke_result_t<Change&, T&>>;
        if constexpr (std::is_void_v<Returned>) {
            const auto next = [&](const Value& value) -> Value {
                const auto copy = std::make_shared<T>(*static_cast<const T*>(value.get()));
                change(*copy);
                return copy;
            };
            replace(key, next, wait);
        } else {
            std::optional<Returned> returned;
            const auto change_and_note = [&](T& value) { returned.emplace(change(value)); };
            hold(key, change_and_note, wait);
            return *std::move(returned);
        }
    }

    // A copy of the key's current value, for which this calls `load`. With `max_age`, here or in
    // the options, a value that was loaded or saved within that time comes from memory, and may
    // miss what another process has written in a network partition. With write-behind, memory
    // always counts.
    //
    // If the key is in the cache, this waits for no hold and no save. Waits for a handoff and
    // throws as hold() does.
    [[nodiscard]] T read(std::string_view key,
                         std::chrono::milliseconds wait = std::chrono::seconds(5),
                         std::optional<std::chrono::milliseconds> max_age = {}) const {
        const Value value = current(key, wait, max_age);
        if (value.use_count() == 1) {  // `load` has made it for this read alone.
            // use_count() orders nothing. Releasing a copy does: other threads have finished
            // reading.
            Value{value}.reset();
            return std::move(*static_cast<T*>(const_cast<void*>(value.get())));
        }
        return *static_cast<const T*>(value.get());
    }

  private:
    friend class Cluster;

    explicit Shard(UntypedShard untyped) : UntypedShard(std::move(untyped)) {}
};

template <class T>
Shard<T> Cluster::shard(const std::string& service,
                        std::uint16_t port,
                        const ShardOptions<T>& options) {
    using Value = std::shared_ptr<const void>;
    ShardOptions<Value> untyped{.save_after = options.save_after,
                                .idle = options.idle,
                                .max_entries = options.max_entries,
                                .limit = options.limit,
                                .weight = options.weight,
                                .tags = options.tags,
                                .on_problem = options.on_problem,
                                .check = options.check,
                                .listens = options.listens,
                                .max_age = options.max_age};
    if (options.load && options.save) {
        untyped.load = [load = options.load](const std::string& key) {
            std::pair<T, std::int64_t> row = load(key);
            return std::pair(Value(std::make_shared<T>(std::move(row.first))), row.second);
        };
        untyped.save = [save = options.save](const std::string& key, const Value& value,
                                             std::int64_t old_version, std::int64_t new_version) {
            save(key, *static_cast<const T*>(value.get()), old_version, new_version);
        };
    }
    return Shard<T>(untyped_shard(service, port, untyped));
}

}  // namespace memberd
