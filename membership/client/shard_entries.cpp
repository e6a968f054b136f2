#include "membership/client/shard_entries.hpp"

#include <algorithm>
#include <exception>
#include <utility>

#include "membership/client/cluster_core.hpp"

namespace memberd {
namespace {

// Row versions fit a double, for databases that have only those.
constexpr std::uint64_t kRowVersionEnd = std::uint64_t{1} << 53U;
constexpr std::chrono::seconds kSaveRetry{1};
// A handoff must save all dirty entries within the limit. So they may take this share of it, at the
// speed of recent saves.
constexpr double kBacklogShare = 0.25;
constexpr double kFirstBacklog = 100;  // entries, until saves have been timed

// Random, so that it identifies the writer.
std::int64_t new_row_version() {
    return static_cast<std::int64_t>(1 + picker_random() % (kRowVersionEnd - 1));
}

}  // namespace

ShardEntries::ShardEntries(ShardOptions<Value> options, std::function<Clock::time_point()> now)
    : options_(std::move(options)),
      now_(std::move(now)),
      save_share_(kBacklogShare / kFirstBacklog) {}

ShardEntries::EntryPointer ShardEntries::check_out(const std::string& key, const Ring& ring) {
    const std::lock_guard lock(mutex_);
    // Copies of a ring share their table. The digest would miss a change that has been undone.
    if (ring.points().data() != ring_.points().data()) {
        ring_ = ring;
        ++ring_number_;
    }
    EntryPointer& entry = all_[key];
    const bool was_evictable =
        entry != nullptr && evictable_.erase(std::exchange(entry->evictable_place, 0)) > 0;
    if (entry == nullptr ||
        (was_evictable && (entry->ring_number != ring_number_ || entry->expires_at <= now_()))) {
        entry = std::make_shared<Entry>(Entry{.key = key, .ring_number = ring_number_});
    }
    entry->user = std::this_thread::get_id();
    return entry;
}

void ShardEntries::check_in(const EntryPointer& entry) {
    const std::lock_guard lock(mutex_);
    entry->user = {};
    if (is_cached(entry) && entry->value == nullptr) {
        drop(*entry);
    } else if (is_cached(entry) && entry->dirty_place == 0 && entry->evictable_place == 0) {
        entry->evictable_place = ++places_;
        evictable_.emplace(places_, entry);
    }
    evict();
}

bool ShardEntries::is_used_by_this_thread(const std::string& key) {
    const std::lock_guard lock(mutex_);
    const auto found = all_.find(key);
    return found != all_.end() && found->second->user == std::this_thread::get_id();
}

bool ShardEntries::has(const EntryPointer& entry) {
    const std::lock_guard lock(mutex_);
    return is_cached(entry);
}

void ShardEntries::load_if_absent(const EntryPointer& entry) {
    if (entry->value == nullptr) {
        auto [value, version] = options_.load(entry->key);
        entry->value = std::move(value);
        entry->version = version;
        entry->expires_at = now_() + options_.idle;
    }
}

bool ShardEntries::try_to_defer(const EntryPointer& entry, const Value& value) {
    const std::lock_guard lock(mutex_);
    const auto now = now_();
    const bool is_dirty = entry->dirty_place != 0;
    const bool is_full = dirty_.size() >= options_.max_entries ||
                         static_cast<double>(dirty_.size()) * save_share_ >= kBacklogShare;
    if (options_.save_after.count() == 0 || !is_cached(entry) ||
        (is_dirty ? entry->due_at <= now : is_full)) {
        return false;
    }
    if (!is_dirty) {
        entry->due_at = now + options_.save_after;
        entry->dirty_place = ++places_;
        dirty_.emplace(places_, entry);
    }
    entry->value = value;
    return true;
}

// If the row has changed after a save in doubt, that save may have changed it. Then the row has the
// proposed version, and the next save succeeds. If another owner did, the next save is refused too.
void ShardEntries::write(const EntryPointer& entry, const Value& value) {
    while (true) {
        const bool is_in_doubt = entry->proposed != 0;
        entry->proposed = is_in_doubt ? entry->proposed : new_row_version();
        const auto began_at = now_();
        try {
            save_once(*entry, value, is_in_doubt);
        } catch (const Stale&) {
            if (is_in_doubt) {
                entry->version = std::exchange(entry->proposed, 0);
                continue;
            }
            on_stale(entry);
            throw;
        } catch (const std::exception& error) {
            on_save_failed(entry, error.what());
            throw;
        } catch (...) {
            on_save_failed(entry, "it threw something");
            throw;
        }
        on_saved(entry, value, began_at);
        return;
    }
}

// A database driver that repeats a write whose answer was lost is refused by its own first attempt.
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
                            Clock::time_point began_at) {
    using Seconds = std::chrono::duration<double>;
    const std::lock_guard lock(mutex_);
    const auto now = now_();
    const double share =
        Seconds(now - began_at) / std::max(Seconds(options_.limit), Seconds(0.001));
    save_share_ += (share - save_share_) / 8;
    entry->version = std::exchange(entry->proposed, 0);
    entry->value = value;
    entry->expires_at = now + options_.idle;
    if (is_cached(entry)) {
        mark_clean(*entry);
    }
}

void ShardEntries::on_stale(const EntryPointer& entry) {
    std::unique_lock lock(mutex_);
    const bool is_dirty = entry->dirty_place != 0;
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
    std::unique_lock lock(mutex_);
    if (entry->dirty_place == 0) {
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

void ShardEntries::flush(const EntryPointer& entry) {
    try {
        write(entry, Value(entry->value));
    } catch (...) {  // write() has warned.
    }
}

void ShardEntries::flush_if_due(const EntryPointer& entry) {
    std::unique_lock lock(mutex_);
    const bool is_due =
        entry->dirty_place != 0 && std::max(entry->due_at, entry->retry_at) <= now_();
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
    // Those whose last save has failed come last, so that their timeouts don't use up a handoff's
    // limit first.
    std::stable_sort(found.begin(), found.end(), [](const auto& left, const auto& right) {
        return left->retry_at < right->retry_at;
    });
    return found;
}

// Gives up when failed saves have taken half the limit. In an outage of the database, their
// timeouts would add up to a stuck callback, which also costs the keys that stay.
void ShardEntries::give(const Keys& keys) {
    Clock::duration failed_for{};
    for (const EntryPointer& entry : dirty_among(keys)) {
        const auto began_at = now_();
        flush(entry);
        check_in(entry);
        const std::lock_guard lock(mutex_);
        if (entry->dirty_place != 0) {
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
            if (entry->dirty_place != 0) {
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
        return "";
    }
    return "can't save " + std::to_string(failures_.size()) + " of its keys, such as '" +
           failures_.begin()->first + "': " + failures_.begin()->second;
}

bool ShardEntries::is_cached(const EntryPointer& entry) const {
    const auto found = all_.find(entry->key);
    return found != all_.end() && found->second == entry;
}

void ShardEntries::mark_clean(Entry& entry) {
    dirty_.erase(std::exchange(entry.dirty_place, 0));
    failures_.erase(entry.key);
    entry.retry_at = {};
}

// The caller has a pointer to the entry, which therefore outlives this call.
void ShardEntries::drop(Entry& entry) {
    mark_clean(entry);
    evictable_.erase(std::exchange(entry.evictable_place, 0));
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
