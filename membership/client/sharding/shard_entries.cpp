#include "membership/client/sharding/shard_entries.hpp"

#include <algorithm>
#include <exception>
#include <utility>

#include "membership/client/subscription/cluster_core.hpp"
#include "membership/ring/table.hpp"

namespace memberd {
namespace {

// Row versions fit a double, for databases that have only those.
constexpr std::uint64_t kRowVersionEnd = std::uint64_t{1} << 53U;
constexpr std::chrono::seconds kSaveRetry{1};
// A handoff must save all dirty entries within its time limit. So the cache allows only as many as
// it can save in this share of the limit, at the speed of recent saves.
constexpr double kBacklogShare = 0.25;
constexpr double kFirstBacklog = 100;  // entries, until saves have been timed
// This many failed saves in a row are reported, until one succeeds or kSaveProblemTime has passed.
constexpr std::size_t kSaveFailuresForProblem = 3;
constexpr std::chrono::seconds kSaveProblemTime{60};

// Call this in a catch block.
std::string text_of_shard_failure() {
    try {
        throw;
    } catch (const std::exception& error) {
        return error.what();
    } catch (...) {
        return "it threw something";
    }
}

// Random, so that it identifies the writer.
std::int64_t new_row_version() {
    return static_cast<std::int64_t>(1 + picker_random() % (kRowVersionEnd - 1));
}

}  // namespace

ShardEntries::ShardEntries(ShardOptions<Value> options, std::function<Clock::time_point()> now)
    : options_(std::move(options)),
      now_(std::move(now)),
      save_share_(kBacklogShare / kFirstBacklog) {
    static_cast<void>(begin_read(options_.max_age));
}

ShardEntries::EntryPointer ShardEntries::check_out(const std::string& key, const Ring& ring) {
    const std::lock_guard lock(mutex_);
    note_ring(ring);
    EntryPointer& entry = all_[key];
    const bool was_evictable =
        entry != nullptr && evictable_.erase(std::exchange(entry->evictable_key, 0)) > 0;
    if (entry == nullptr || (was_evictable && !is_fresh(*entry))) {
        entry = std::make_shared<Entry>(Entry{.key = key, .ring_number = ring_number_});
    }
    entry->user = std::this_thread::get_id();
    return entry;
}

void ShardEntries::check_in(const EntryPointer& entry) {
    const std::lock_guard lock(mutex_);
    entry->user = {};
    unpin(entry);
}

void ShardEntries::unpin(const EntryPointer& entry) {
    if (entry->user != std::thread::id() || entry->newest != nullptr) {
        return;
    }
    if (is_cached(entry) && entry->value == nullptr) {
        drop(*entry);
    } else if (is_cached(entry) && entry->dirty_key == 0 && entry->evictable_key == 0) {
        entry->evictable_key = ++last_key_;
        evictable_.emplace(last_key_, entry);
    }
    evict();
}

bool ShardEntries::is_used_by_this_thread(const std::string& key) const {
    const std::lock_guard lock(mutex_);
    const auto found = all_.find(key);
    return found != all_.end() && found->second->user == std::this_thread::get_id();
}

bool ShardEntries::has(const EntryPointer& entry) const {
    const std::lock_guard lock(mutex_);
    return is_cached(entry);
}

ShardEntries::Value ShardEntries::peek(const std::string& key, const Ring& ring) {
    const std::lock_guard lock(mutex_);
    note_ring(ring);
    const auto found = all_.find(key);
    if (found == all_.end() || (found->second->dirty_key == 0 && !is_fresh(*found->second))) {
        return nullptr;
    }
    Entry& entry = *found->second;
    if (auto node = evictable_.extract(entry.evictable_key)) {
        node.key() = entry.evictable_key = ++last_key_;
        evictable_.insert(std::move(node));
    }
    return entry.value;
}

ShardEntries::Read ShardEntries::begin_read(
    std::optional<std::chrono::milliseconds> max_age) const {
    if (max_age && is_write_behind()) {
        throw ClusterError(
            "choose max_age or save_after: with save_after, memory has the latest value");
    }
    if (max_age && max_age->count() < 0) {
        throw ClusterError("max_age must not be negative");
    }
    return {now_(), max_age.value_or(options_.max_age.value_or(std::chrono::milliseconds(0)))};
}

ShardEntries::Value ShardEntries::confirmed(const std::string& key,
                                            const Read& read,
                                            std::chrono::milliseconds wait) {
    const auto deadline = Clock::now() + wait;
    std::unique_lock lock(mutex_);
    while (true) {
        const auto cached = all_.find(key);
        if (cached != all_.end() && is_fresh(*cached->second) &&
            read.accepts(cached->second->confirmed_at)) {
            return cached->second->value;
        }
        const auto running = queries_.find(key);
        if (running == queries_.end()) {
            break;
        }
        const Query query = running->second;
        lock.unlock();
        if (wait.count() <= 0) {
            return confirm(key);
        }
        if (query.value.wait_until(deadline) != std::future_status::ready) {
            return nullptr;
        }
        if (query.value.get() != nullptr && read.accepts(query.began_at)) {
            return query.value.get();
        }
        lock.lock();
    }
    std::promise<Value> promise;
    queries_.emplace(key, Query{now_(), promise.get_future().share()});
    lock.unlock();
    const auto end_query = [&](const Value& value) {
        const std::lock_guard relock(mutex_);
        queries_.erase(key);
        promise.set_value(value);
        return value;
    };
    try {
        return end_query(confirm(key));
    } catch (...) {
        end_query(nullptr);
        throw;
    }
}

// Loads the row, and renews or expires the cached value, which a hold may be using.
ShardEntries::Value ShardEntries::confirm(const std::string& key) {
    const auto began_at = now_();
    std::unique_lock lock(mutex_);
    const auto found = all_.find(key);
    const EntryPointer entry = found == all_.end() ? nullptr : found->second;
    const Value known = entry == nullptr ? nullptr : entry->value;
    lock.unlock();
    const auto [value, version] = load(key);
    lock.lock();
    if (known != nullptr && entry->value == known) {
        if (version == entry->version) {
            entry->confirmed_at = std::max(entry->confirmed_at, began_at);
        } else if (entry->proposed == 0 || version != entry->proposed) {
            entry->expires_at = {};
        }
    }
    return value;
}

bool ShardEntries::load_if_absent(const EntryPointer& entry) {
    if (newest(entry).value != nullptr) {
        return false;
    }
    const auto began_at = now_();
    auto [value, version] = load(entry->key);
    const std::lock_guard lock(mutex_);
    entry->value = std::move(value);
    entry->version = version;
    entry->expires_at = now_() + options_.idle;
    entry->confirmed_at = began_at;
    return true;
}

// A failed load prolongs a streak of failed saves: in an outage of the database, a failed save
// drops its entry, and later requests fail at the load. It begins no streak, because an application
// may refuse keys by throwing.
std::pair<ShardEntries::Value, std::int64_t> ShardEntries::load(const std::string& key) {
    try {
        return options_.load(key);
    } catch (...) {
        std::unique_lock lock(mutex_);
        const bool has_save_failed = streak() > 0;
        lock.unlock();
        if (has_save_failed) {
            extend_streak(text_of_shard_failure());
        }
        throw;
    }
}

ShardEntries::Newest ShardEntries::newest(const EntryPointer& entry) {
    const std::lock_guard lock(mutex_);
    return entry->newest ? Newest{entry->newest->value, entry->newest->outcome}
                         : Newest{entry->value};
}

ShardEntries::Joined ShardEntries::join_group(const EntryPointer& entry, const Value& value) {
    const std::lock_guard lock(mutex_);
    Joined joined;
    if (!is_cached(entry)) {
        return joined;
    }
    if (entry->newest == nullptr || entry->newest->is_sent) {
        if (entry->newest != nullptr) {
            joined.previous = entry->newest->outcome;
        }
        joined.to_lead = entry->newest = std::make_shared<Group>();
    }
    entry->newest->value = value;
    joined.outcome = entry->newest->outcome;
    return joined;
}

void ShardEntries::lead(const EntryPointer& entry, const Joined& joined) {
    if (joined.previous.valid()) {
        joined.previous.wait();
    }
    Outcome outcome = send(entry, *joined.to_lead);
    const std::lock_guard lock(mutex_);
    if (outcome.kind != Outcome::Kind::Saved && is_cached(entry)) {
        drop(*entry);
    }
    if (entry->newest == joined.to_lead) {
        entry->newest = nullptr;
        unpin(entry);
    }
    joined.to_lead->promise.set_value(std::move(outcome));
}

ShardEntries::Outcome ShardEntries::send(const EntryPointer& entry, Group& group) {
    try {
        std::unique_lock lock(mutex_);
        if (!is_cached(entry)) {
            return {Outcome::Kind::Refused, "the value that this hold began with isn't saved"};
        }
        group.is_sent = true;
        lock.unlock();
        write(entry, group.value);
        return {};
    } catch (const Stale& error) {
        return {Outcome::Kind::Refused, error.what()};
    } catch (const NotSaved& error) {
        return {Outcome::Kind::Refused, error.what()};
    } catch (...) {
        return {Outcome::Kind::Unknown, text_of_shard_failure()};
    }
}

bool ShardEntries::try_to_defer(const EntryPointer& entry, const Value& value) {
    const std::lock_guard lock(mutex_);
    const auto now = now_();
    const bool is_dirty = entry->dirty_key != 0;
    const bool is_full = dirty_.size() >= options_.max_entries ||
                         static_cast<double>(dirty_.size()) * save_share_ >= kBacklogShare;
    if (options_.save_after.count() == 0 || !is_cached(entry) ||
        (is_dirty ? entry->due_at <= now : is_full)) {
        return false;
    }
    if (!is_dirty) {
        entry->due_at = now + options_.save_after;
        entry->dirty_key = ++last_key_;
        dirty_.emplace(last_key_, entry);
    }
    entry->value = value;
    return true;
}

// A save whose outcome is unknown may have changed the row. So after a conflict, the save is
// retried against the row version that it proposed. That succeeds if the earlier save did, and
// fails if another owner has written.
void ShardEntries::write(const EntryPointer& entry, const Value& value) {
    while (true) {
        const auto began_at = now_();
        std::unique_lock lock(mutex_);
        const bool is_in_doubt = entry->proposed != 0;
        entry->proposed = is_in_doubt ? entry->proposed : new_row_version();
        const std::uint64_t ring_number = ring_number_;
        lock.unlock();
        try {
            save_once(*entry, value, is_in_doubt);
        } catch (const Stale&) {
            if (is_in_doubt) {
                lock.lock();
                entry->version = std::exchange(entry->proposed, 0);
                continue;
            }
            on_stale(entry);
            throw;
        } catch (...) {
            on_save_failed(entry, text_of_shard_failure());
            throw;
        }
        on_saved(entry, value, began_at, ring_number);
        return;
    }
}

// After a conflict, checks whether the row has the proposed version: a database driver that retries
// a write whose answer was lost conflicts with its own first attempt.
void ShardEntries::save_once(const Entry& entry, const Value& value, bool is_in_doubt) const {
    try {
        options_.save(entry.key, value, entry.version, entry.proposed);
    } catch (const Stale&) {
        if (is_in_doubt || options_.load(entry.key).second != entry.proposed) {
            throw;
        }
    }
}

void ShardEntries::on_saved(const EntryPointer& entry,
                            const Value& value,
                            Clock::time_point began_at,
                            std::uint64_t ring_number) {
    using Seconds = std::chrono::duration<double>;
    const std::lock_guard lock(mutex_);
    const auto now = now_();
    const double share =
        Seconds(now - began_at) / std::max(Seconds(options_.limit), Seconds(0.001));
    save_share_ += (share - save_share_) / 8;
    entry->version = std::exchange(entry->proposed, 0);
    entry->value = value;
    entry->expires_at = now + options_.idle;
    entry->ring_number = ring_number;
    entry->confirmed_at = began_at;
    streak_ = 0;
    if (is_cached(entry)) {
        mark_clean(*entry);
    }
}

void ShardEntries::on_stale(const EntryPointer& entry) {
    std::unique_lock lock(mutex_);
    const bool is_dirty = entry->dirty_key != 0;
    if (is_cached(entry)) {
        drop(*entry);
    }
    lock.unlock();
    if (is_dirty) {
        warn_("has lost the unsaved changes of '" + entry->key +
              "': another process has written its row");
    }
}

void ShardEntries::on_save_failed(const EntryPointer& entry, const std::string& error) {
    extend_streak(error);
    std::unique_lock lock(mutex_);
    if (entry->dirty_key == 0) {
        if (is_cached(entry)) {
            drop(*entry);
        }
        return;
    }
    const bool is_first = failures_.empty();
    entry->retry_at = now_() + kSaveRetry;
    failures_[entry->key] = error;
    lock.unlock();
    if (is_first) {
        warn_("can't save '" + entry->key + "', and keeps trying: " + error);
    }
}

void ShardEntries::extend_streak(const std::string& error) {
    std::unique_lock lock(mutex_);
    streak_ = streak() + 1;
    last_failed_at_ = now_();
    last_failure_ = error;
    // Write-behind warns at its first failure.
    const bool must_warn = streak_ == kSaveFailuresForProblem && options_.save_after.count() == 0;
    lock.unlock();
    if (must_warn) {
        warn_("can't save, again and again: " + error);
    }
}

void ShardEntries::flush(const EntryPointer& entry) {
    try {
        write(entry, Value(entry->value));
    } catch (...) {  // write() has warned.
    }
}

void ShardEntries::flush_if_due(const EntryPointer& entry) {
    std::unique_lock lock(mutex_);
    const bool is_due = entry->dirty_key != 0 && std::max(entry->due_at, entry->retry_at) <= now_();
    lock.unlock();
    if (is_due) {
        flush(entry);
    }
}

std::vector<std::string> ShardEntries::due_keys() {
    const std::lock_guard lock(mutex_);
    evict();
    const auto now = now_();
    std::vector<std::string> due;
    for (auto at = dirty_.begin(); at != dirty_.end() && at->second->due_at <= now; ++at) {
        if (at->second->retry_at <= now) {
            due.push_back(at->second->key);
        }
    }
    return due;
}

std::vector<ShardEntries::EntryPointer> ShardEntries::dirty_among(const Keys& keys) {
    const std::lock_guard lock(mutex_);
    std::vector<EntryPointer> found;
    for (const auto& [place, entry] : dirty_) {
        if (keys.contains(entry->key)) {
            found.push_back(entry);
        }
    }
    // Entries whose last save failed are saved last, so that their timeouts don't use up the
    // handoff's limit before the other entries are saved.
    std::ranges::stable_sort(found, [](const auto& left, const auto& right) {
        return left->retry_at < right->retry_at;
    });
    return found;
}

// Saves the dirty entries of outgoing keys, until failed saves have taken half the handoff's time
// limit. In a database outage, their timeouts would otherwise exceed the limit, and the instance
// would also lose the keys that don't move.
void ShardEntries::give(const Keys& keys) {
    Clock::duration failed_for{};
    for (const EntryPointer& entry : dirty_among(keys)) {
        const auto began_at = now_();
        flush(entry);
        check_in(entry);
        const std::lock_guard lock(mutex_);
        if (entry->dirty_key != 0) {
            failed_for += now_() - began_at;
        }
        if (std::chrono::floor<std::chrono::milliseconds>(failed_for) > options_.limit / 2) {
            break;
        }
    }
    if (!dirty_among(keys).empty()) {
        throw ClusterError("it " + problem());
    }
}

void ShardEntries::forget(const Keys& keys) {
    std::vector<std::string> lost;
    std::unique_lock lock(mutex_);
    for (auto at = all_.begin(); at != all_.end();) {
        const EntryPointer entry = (at++)->second;
        if (keys.contains(entry->key)) {
            if (entry->dirty_key != 0) {
                lost.push_back(entry->key);
            }
            drop(*entry);
        }
    }
    lock.unlock();
    if (!lost.empty()) {
        warn_("has lost the unsaved changes of " + std::to_string(lost.size()) +
              " keys, such as '" + lost.front() + "': another instance may have had them");
    }
}

std::string ShardEntries::problem() {
    const std::lock_guard lock(mutex_);
    if (failures_.empty()) {
        return streak() < kSaveFailuresForProblem ? ""
                                                  : "can't save: " + std::to_string(streak_) +
                                                        " calls of the database have failed since "
                                                        "the last save, the latest with: " +
                                                        last_failure_;
    }
    return "can't save " + std::to_string(failures_.size()) + " of its keys, such as '" +
           failures_.begin()->first + "': " + failures_.begin()->second;
}

bool ShardEntries::is_cached(const EntryPointer& entry) const {
    const auto found = all_.find(entry->key);
    return found != all_.end() && found->second == entry;
}

bool ShardEntries::is_fresh(const Entry& entry) const {
    return entry.ring_number == ring_number_ && entry.expires_at > now_();
}

std::size_t ShardEntries::streak() const {
    return now_() < last_failed_at_ + kSaveProblemTime ? streak_ : 0;
}

// Detects a ring change by the address of its table, which copies share. Comparing digests would
// miss a change that has been undone.
void ShardEntries::note_ring(const Ring& ring) {
    if (&table_of(ring) != &table_of(ring_)) {
        ring_ = ring;
        ++ring_number_;
    }
}

void ShardEntries::mark_clean(Entry& entry) {
    dirty_.erase(std::exchange(entry.dirty_key, 0));
    failures_.erase(entry.key);
    entry.retry_at = {};
}

// The caller has a pointer to the entry, which therefore outlives this call.
void ShardEntries::drop(Entry& entry) {
    mark_clean(entry);
    evictable_.erase(std::exchange(entry.evictable_key, 0));
    all_.erase(entry.key);
}

void ShardEntries::evict() {
    const auto now = now_();
    while (!evictable_.empty()) {
        const EntryPointer oldest = evictable_.begin()->second;
        if (all_.size() <= options_.max_entries && oldest->expires_at > now) {
            return;
        }
        drop(*oldest);
    }
}

}  // namespace memberd
