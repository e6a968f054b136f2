#include "membership/shard.hpp"

#include <algorithm>
#include <atomic>
#include <condition_variable>
#include <future>
#include <mutex>
#include <optional>
#include <unistd.h>

#include "membership/base/thread.hpp"
#include "membership/client/sharding/handoff_driver.hpp"
#include "membership/client/sharding/shard_entries.hpp"
#include "membership/client/subscription/cluster_core.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

constexpr std::chrono::milliseconds kSaveTick = 100ms;
constexpr std::chrono::milliseconds kEvictTick = 1s;

using GroupOutcome = std::shared_future<ShardEntries::Outcome>;

// While the application's code runs in a hold, records the pending save of the value that it got. A
// nested hold, also of another shard, first waits for that save. So only the innermost is pending.
class ShardDependency {
  public:
    // `unsaved` must outlive this.
    explicit ShardDependency(const GroupOutcome& unsaved)
        : outer_(std::exchange(innermost(), &unsaved)) {}

    ShardDependency(const ShardDependency&) = delete;
    ShardDependency& operator=(const ShardDependency&) = delete;

    ~ShardDependency() { innermost() = outer_; }

    static const GroupOutcome*& innermost() {
        thread_local const GroupOutcome* unsaved = nullptr;
        return unsaved;
    }

  private:
    const GroupOutcome* outer_;
};

class ShardTicker {
  public:
    ShardTicker(std::chrono::milliseconds period, std::function<void()> tick) {
        Result<Thread> thread = Thread::start([this, period, tick = std::move(tick)] {
            std::unique_lock lock(mutex_);
            while (!stopped_.wait_for(lock, period, [this] { return is_stopped_; })) {
                lock.unlock();
                tick();
                lock.lock();
            }
        });
        if (!thread) {
            throw ClusterError(thread.error().text);
        }
        thread_ = *std::move(thread);
    }

    ShardTicker(const ShardTicker&) = delete;
    ShardTicker& operator=(const ShardTicker&) = delete;

    ~ShardTicker() {
        {
            const std::lock_guard lock(mutex_);
            is_stopped_ = true;
        }
        stopped_.notify_all();
        thread_.join();
    }

  private:
    std::mutex mutex_;
    std::condition_variable stopped_;
    bool is_stopped_ = false;
    Thread thread_;
};

}  // namespace

// The state that all handles of a shard share. The handoff callbacks own only the cache, not this
// object, so that destroying the last handle ends the service instance.
class ShardCore {
  public:
    using Value = ShardEntries::Value;
    using EntryPointer = ShardEntries::EntryPointer;

    // `driver` is that of `keeping`.
    ShardCore(Keeping keeping,
              HandoffDriver& driver,
              std::shared_ptr<FollowedService> service,
              std::shared_ptr<ShardEntries> entries)
        : keeping_(std::move(keeping)),
          driver_(driver),
          service_(std::move(service)),
          entries_(std::move(entries)) {
        // A dummy hold(): without one, destroying the last handle wouldn't stop the instance.
        static_cast<void>(keeping_.hold("", 0ms));
    }

    ShardCore(const ShardCore&) = delete;
    ShardCore& operator=(const ShardCore&) = delete;

    ~ShardCore() {
        if (is_inherited()) {
            // Leak the ticker: a forked child lacks its thread, and so can't join it.
            new (&ticker_) std::shared_ptr<void>;
        }
    }

    void start_thread(std::chrono::milliseconds period) {
        ticker_ = std::make_shared<ShardTicker>(period, [this] { save_due_entries(); });
    }

    void save_due_entries() {
        const std::vector<std::string> keys = entries_->due_keys();
        if (keys.empty()) {
            return;
        }
        call_application([&] {
            for (const std::string& key : keys) {
                try {
                    Use use(*this, key, hold(key, 0ms));
                    entries_->flush_if_due(use.entry);
                } catch (const ClusterError&) {  // A request or a handoff has the key.
                }
            }
        });
    }

    void enable_group_commit() {
        if (entries_->is_write_behind()) {
            throw ClusterError(
                "choose group commit or save_after: with save_after, a hold waits for no save");
        }
        has_group_commit_ = true;
    }

    Value current(const std::string& key,
                  std::chrono::milliseconds wait,
                  std::optional<std::chrono::milliseconds> max_age) {
        const ShardEntries::Read read = entries_->begin_read(max_age);
        const auto deadline = deadline_after(wait);
        const Acknowledged known = acknowledged(key, wait);
        if (known.is_own_load || entries_->is_write_behind()) {
            return known.value;
        }
        Value value = entries_->confirmed(
            key, read, std::chrono::ceil<std::chrono::milliseconds>(deadline - Clock::now()));
        if (value == nullptr) {
            throw elsewhere(key, "the database hasn't answered an earlier read in time");
        }
        return value;
    }

    void replace(const std::string& key,
                 const std::function<Value(const Value&)>& next,
                 std::chrono::milliseconds wait) {
        refuse_reentry(key);
        if (const GroupOutcome* outer = ShardDependency::innermost();
            outer != nullptr && outer->valid()) {
            const auto deadline = deadline_after(wait);
            await_saved(key, *outer, deadline);
            wait = std::chrono::ceil<std::chrono::milliseconds>(deadline - Clock::now());
        }
        Use use(*this, key, hold(key, wait));
        // A request saves an overdue entry itself: the timer may never find a busy key unlocked.
        entries_->flush_if_due(use.entry);
        const ShardEntries::Newest newest = loaded(use.entry);
        Value value;
        try {
            const ShardDependency dependency(newest.unsaved);
            value = next(newest.value);
        } catch (...) {
            use.end();
            if (newest.unsaved.valid()) {
                await_saved(key, newest.unsaved, deadline_after(HandoffDriver::kWaitMax));
            }
            throw;
        }
        if (has_group_commit_) {
            commit(use, value);
        } else {
            write_or_defer(use.entry, value);
        }
    }

    [[nodiscard]] Instance owner(std::string_view key) const {
        return service_->table.read(
            [&](const ServiceTable& table) { return Instance(table.owner(ring_key_hash(key))); });
    }

    [[nodiscard]] std::string problem() const {
        const std::string text = is_inherited() ? "" : entries_->problem();
        return text.empty() ? keeping_.problem() : keeping_.name() + ' ' + text;
    }

  private:
    using Clock = std::chrono::steady_clock;
    using Kind = ShardEntries::Outcome::Kind;

    // A key's lock, and its entry.
    class Use {
      public:
        Use(const ShardCore& shard, const std::string& key, Held held)
            : entry(shard.entries_->check_out(key, shard.ring())),
              entries_(*shard.entries_),
              held_(std::move(held)) {}

        Use(const Use&) = delete;
        Use& operator=(const Use&) = delete;

        ~Use() { end(); }

        void end() {
            if (held_) {
                entries_.check_in(entry);
                held_ = Held();
            }
        }

        const EntryPointer entry;

      private:
        ShardEntries& entries_;
        Held held_;
    };

    struct Acknowledged {
        Value value;
        bool is_own_load = false;
    };

    // The last value that this process has acknowledged or loaded.
    Acknowledged acknowledged(const std::string& key, std::chrono::milliseconds wait) {
        const auto deadline = deadline_after(wait);
        Value value;
        const auto try_to_read = [&] {
            value = entries_->peek(key, ring());
            return value != nullptr;
        };
        refuse_reentry(key);
        Held held = driver_.hold(key, 0, wait, try_to_read);
        if (value != nullptr) {
            return {value};
        }
        Use use(*this, key, checked(key, std::move(held)));
        const bool must_load = entries_->newest(use.entry).value == nullptr;
        const ShardEntries::Newest newest = loaded(use.entry);
        use.end();
        if (newest.unsaved.valid() && !try_to_read()) {
            // The cached value may be stale, and can't be reloaded while its save is pending. So
            // wait for that save, whose check of the row version shows whether it is current.
            await_saved(key, newest.unsaved, deadline);
        }
        return {value != nullptr ? value : newest.value, must_load};
    }

    // A forked child must not take the entries' mutex, which a thread of its parent may have had.
    [[nodiscard]] bool is_inherited() const { return process_ != ::getpid(); }

    static Clock::time_point deadline_after(std::chrono::milliseconds wait) {
        return Clock::now() + std::clamp(wait, 0ms, HandoffDriver::kWaitMax);
    }

    [[nodiscard]] Ring ring() const {
        return service_->table.read([](const ServiceTable& all) { return all.ring(); });
    }

    void refuse_reentry(const std::string& key) {
        if (!is_inherited() && entries_->is_used_by_this_thread(key)) {
            throw ClusterError("this request holds '" + key +
                               "' already, and would wait for itself: use the value of the outer "
                               "hold()");
        }
    }

    Held hold(const std::string& key, std::chrono::milliseconds wait) {
        return checked(key, keeping_.hold(key, wait));
    }

    [[nodiscard]] Held checked(const std::string& key, Held held) const {
        if (!held) {
            throw elsewhere(key, is_inherited() ? keeping_.problem()
                                                : "it is moving, or other requests hold it");
        }
        return held;
    }

    ShardEntries::Newest loaded(const EntryPointer& entry) {
        if (entries_->load_if_absent(entry)) {
            driver_.wake_readers(entry->key);
        }
        ShardEntries::Newest newest = entries_->newest(entry);
        check_still_cached(entry);
        return newest;
    }

    // A request that has only read a value whose group commit is pending waits for that commit, and
    // fails unless the value is saved in time.
    void await_saved(const std::string& key,
                     const GroupOutcome& unsaved,
                     Clock::time_point deadline) const {
        if (unsaved.wait_until(deadline) != std::future_status::ready ||
            unsaved.get().kind != Kind::Saved) {
            throw elsewhere(key, "the request depends on a value that isn't saved");
        }
    }

    void commit(Use& use, const Value& value) {
        const std::string& key = use.entry->key;
        const std::shared_ptr<void> pin = driver_.pin(key);
        const ShardEntries::Joined joined = entries_->join_group(use.entry, value);
        if (!joined.outcome.valid()) {
            throw elsewhere(key,
                            "the value that this hold began with isn't saved, or is out of date");
        }
        use.end();
        if (joined.to_lead != nullptr) {
            entries_->lead(use.entry, joined);
        }
        const ShardEntries::Outcome& outcome = joined.outcome.get();
        if (outcome.kind == Kind::Refused) {
            throw elsewhere(key, outcome.error);
        }
        if (outcome.kind == Kind::Unknown) {
            throw unknown_outcome(key, outcome.error);
        }
    }

    void write_or_defer(const EntryPointer& entry, const Value& value) {
        check_still_cached(entry);
        // A key that is leaving is written through: `give` may come too late for this hold.
        if (entries_->is_write_behind() && owner(entry->key) == keeping_ &&
            entries_->try_to_defer(entry, value)) {
            return;
        }
        try {
            entries_->write(entry, value);
        } catch (const Stale&) {
            throw elsewhere(entry->key, "another process has written its row");
        } catch (const NotSaved& error) {
            throw elsewhere(entry->key, error.what());
        } catch (
            const Elsewhere& error) {  // of another key, which `save` may have used after its write
            throw unknown_outcome(entry->key, error.what());
        }
    }

    static UnknownOutcome unknown_outcome(const std::string& key, const std::string& error) {
        return UnknownOutcome{"the database may have this change of '" + key +
                              "' or not: " + error};
    }

    void check_still_cached(const EntryPointer& entry) {
        if (!entries_->has(entry)) {
            throw elsewhere(entry->key, "another process may have changed it");
        }
    }

    [[nodiscard]] Elsewhere elsewhere(const std::string& key, const std::string& reason) const {
        const Instance other = owner(key);
        if (!other || other == keeping_ || other.state() == ServiceState::Ended) {
            return {"try '" + key + "' again: " + reason, Instance()};
        }
        return {other.name() + " owns '" + key + "'", other};
    }

    const pid_t process_ = ::getpid();
    const Keeping keeping_;
    HandoffDriver& driver_;
    const std::shared_ptr<FollowedService> service_;
    const std::shared_ptr<ShardEntries> entries_;
    std::atomic<bool> has_group_commit_ = false;
    std::shared_ptr<void> ticker_;  // last, so that its thread ends first
};

Elsewhere::Elsewhere(const std::string& text, Instance owner)
    : ClusterError(text),
      owner_(std::move(owner)) {}

UntypedShard::UntypedShard(const Keeping& keeping,
                           ClusterCore& cluster,
                           HandoffDriver& driver,
                           std::shared_ptr<FollowedService> service,
                           const std::shared_ptr<ShardEntries>& entries)
    : Keeping(keeping),
      shard_(std::make_shared<ShardCore>(keeping, driver, std::move(service), entries)) {
    if (cluster.source->is_driven()) {
        cluster.call_each_iteration([weak = std::weak_ptr(shard_)] {
            if (const auto living = weak.lock()) {
                living->save_due_entries();
            }
        });
    } else {
        shard_->start_thread(entries->is_write_behind() ? kSaveTick : kEvictTick);
    }
}

Instance UntypedShard::owner(std::string_view key) const {
    return shard_->owner(key);
}

void UntypedShard::enable_group_commit() const {
    shard_->enable_group_commit();
}

std::string UntypedShard::problem() const {
    return shard_->problem();
}

UntypedShard::Value UntypedShard::current(std::string_view key,
                                          std::chrono::milliseconds wait,
                                          std::optional<std::chrono::milliseconds> max_age) const {
    return shard_->current(std::string(key), wait, max_age);
}

void UntypedShard::replace(std::string_view key,
                           const std::function<Value(const Value&)>& next,
                           std::chrono::milliseconds wait) const {
    shard_->replace(std::string(key), next, wait);
}

}  // namespace memberd
