#include "membership/client/subscription/callbacks.hpp"

#include <algorithm>
#include <new>
#include <utility>

namespace memberd {

Status ClusterCallbacks::start(const std::shared_ptr<ClusterCallback>& callback) {
    Lock lock(mutex_);
    if (is_stopped_) {
        release(*callback, lock);
        return Status();
    }
    if (!is_driven_) {
        Result<Thread> thread = Thread::start([this, callback] { run_thread(*callback); });
        if (!thread) {
            release(*callback, lock);
            return thread.error();
        }
        callback->thread_ = *std::move(thread);
        callback->runner_ = callback->thread_.id();
    }
    callback->number_ = ++started_count_;
    listed_.emplace(callback->number_, callback);
    return Status();
}

void ClusterCallbacks::run_thread(ClusterCallback& callback) {
    Lock lock(mutex_);
    while (!is_stopped_ && !callback.is_cancelled) {
        if (ClusterCallback::Calls calls = callback.next()) {
            lock.unlock();
            call_application(std::exchange(calls, nullptr));
            lock.lock();
        } else {
            changed_.wait(lock);
        }
    }
    release(callback, lock);
    const auto kept = std::move(callback.kept_);
    Thread previous = std::exchange(last_ended_, std::move(callback.thread_));
    lock.unlock();
    if (previous.is_joinable()) {
        previous.join();
    }
}

// Guards against reentry: a callback that stops an instance calls this again.
void ClusterCallbacks::call_all() {
    Lock lock(mutex_);
    std::uint64_t number = 0;
    while (is_driven_ && !is_calling_ && listed_.upper_bound(number) != listed_.end()) {
        const std::shared_ptr<ClusterCallback> callback = listed_.upper_bound(number)->second;
        number = callback->number_;
        if (!callback->is_cancelled && !is_stopped_) {
            call_in_loop(*callback, lock);
        }
    }
}

void ClusterCallbacks::call_in_loop(ClusterCallback& callback, Lock& lock) {
    ClusterCallback::Calls calls = callback.next();
    if (!calls) {
        return;
    }
    const auto finish = [&] {
        lock.lock();
        is_calling_ = false;
        callback.runner_ = {};
        if (callback.is_cancelled || is_stopped_) {
            release(callback, lock);
        }
    };
    is_calling_ = true;
    callback.runner_ = std::this_thread::get_id();
    lock.unlock();
    try {
        std::exchange(calls, nullptr)();
    } catch (...) {
        finish();
        throw;
    }
    finish();
}

// Destroys the application's function, and takes the callback off the list.
void ClusterCallbacks::release(ClusterCallback& callback, Lock& lock) {
    callback.is_cancelled = true;
    callback.runner_ = std::this_thread::get_id();
    std::exchange(callback.drop_backlog, nullptr)();
    lock.unlock();
    callback.next = nullptr;
    lock.lock();
    listed_.erase(std::exchange(callback.number_, 0));
    changed_.notify_all();
}

void ClusterCallbacks::cancel(ClusterCallback& callback) {
    Lock lock(mutex_);
    callback.is_cancelled = true;
    await_end(callback, lock);
}

void ClusterCallbacks::await_end(ClusterCallback& callback, Lock& lock) {
    if (callback.number_ == 0) {
        return;
    }
    if (callback.runner_ == std::thread::id()) {
        release(callback, lock);
    } else if (callback.process_ == ::getpid()) {  // A forked child lacks its parent's threads.
        awaited_by_[std::this_thread::get_id()] = &callback;
        changed_.notify_all();
        changed_.wait(lock, [&] { return callback.number_ == 0 || would_deadlock(callback); });
        awaited_by_.erase(std::this_thread::get_id());
    }
}

// True if the callback's runner is the calling thread, or waits for it through other callbacks.
// The thread that would close such a cycle doesn't wait, so the chain has none.
bool ClusterCallbacks::would_deadlock(const ClusterCallback& awaited) const {
    for (const ClusterCallback* link = &awaited; link->number_ != 0;) {
        if (link->runner_ == std::this_thread::get_id()) {
            return true;
        }
        const auto further = awaited_by_.find(link->runner_);
        if (further == awaited_by_.end()) {
            break;
        }
        link = further->second;
    }
    return false;
}

void ClusterCallbacks::stop(const std::shared_ptr<const void>& owner) {
    Lock lock(mutex_);
    is_stopped_ = true;
    const auto callbacks = listed_;
    for (const auto& [number, callback] : callbacks) {
        await_end(*callback, lock);
    }
    // What is left is the caller itself, or waits for the caller.
    for (const auto& [number, callback] : listed_) {
        callback->is_cancelled = true;
        if (callback->thread_.is_joinable()) {
            callback->thread_.detach();
            callback->kept_ = owner;
        }
    }
    Thread last = std::move(last_ended_);
    lock.unlock();
    if (last.is_joinable()) {
        last.join();
    }
}

bool ClusterCallbacks::can_await_moves() const {
    bool is_any_moving = false;
    for (const auto& [number, callback] : listed_) {
        if (callback->handled_changes && callback->runner_ == std::this_thread::get_id()) {
            return false;
        }
        is_any_moving = is_any_moving || callback->handled_changes;
    }
    return is_any_moving;
}

bool ClusterCallbacks::have_handled(std::uint64_t changes) const {
    return std::ranges::all_of(listed_, [changes](const auto& each) {
        return each.second->handled_changes.value_or(changes) >= changes;
    });
}

// A forked child can neither join nor detach its parent's threads, so it leaks their handles. The
// parent's threads own a share of their callbacks, which the child therefore never destroys.
void ClusterCallbacks::leave_to_parent() {
    new (&last_ended_) Thread;
    awaited_by_.clear();
    if (!is_driven_) {
        listed_.clear();
    }
}

}  // namespace memberd
