#include "membership/os/worker.hpp"

#include <atomic>
#include <condition_variable>
#include <cstdio>
#include <cstdlib>
#include <deque>
#include <mutex>
#include <utility>
#include <vector>

namespace memberd {
namespace {

constexpr std::chrono::milliseconds kEndTimeout{200};

// The number of abandoned threads. A global, because it decides how the whole process must exit.
std::atomic<int> left_behind = 0;

}  // namespace

struct Worker::State {
    std::mutex mutex;
    std::condition_variable changed;
    std::deque<Task> tasks;
    std::size_t waiting_max = 0;
    bool is_busy = false;
    bool must_end = false;
    bool has_thread = false;
};

Worker::Worker(std::size_t waiting_max) : state_(std::make_shared<State>()) {
    state_->waiting_max = waiting_max;
    const std::lock_guard lock(state_->mutex);
    start();
}

// Requires the lock.
void Worker::start() {
    if (!state_->has_thread) {
        if (auto thread = Thread::start([state = state_] { run(state); })) {
            thread->detach();
            state_->has_thread = true;
        }
    }
}

void Worker::run(const std::shared_ptr<State>& state) {
    std::unique_lock lock(state->mutex);
    while (true) {
        state->changed.wait(lock, [&] { return state->must_end || !state->tasks.empty(); });
        if (state->must_end) {
            break;
        }
        Task task = std::move(state->tasks.front());
        state->tasks.pop_front();
        state->is_busy = true;
        lock.unlock();
        task();
        task = nullptr;  // What the task owns is freed here, without the lock.
        lock.lock();
        state->is_busy = false;
        state->changed.notify_all();
    }
    state->has_thread = false;
    state->changed.notify_all();
}

Worker::~Worker() {
    std::deque<Task> dropped;
    std::unique_lock lock(state_->mutex);
    state_->must_end = true;
    dropped.swap(state_->tasks);
    state_->changed.notify_all();
    if (!state_->changed.wait_for(lock, kEndTimeout, [this] { return !state_->has_thread; })) {
        ++left_behind;
    }
}

bool Worker::post(Task task) {
    const std::lock_guard lock(state_->mutex);
    start();
    if (!state_->has_thread || state_->tasks.size() >= state_->waiting_max) {
        return false;
    }
    state_->tasks.push_back(std::move(task));
    state_->changed.notify_all();
    return true;
}

bool Worker::has_thread() const {
    const std::lock_guard lock(state_->mutex);
    return state_->has_thread;
}

bool Worker::finish(std::chrono::milliseconds timeout) {
    std::unique_lock lock(state_->mutex);
    return state_->changed.wait_for(lock, timeout,
                                    [this] { return state_->tasks.empty() && !state_->is_busy; });
}

bool Worker::do_apart(Task task) {
    ++left_behind;
    auto thread = Thread::start([task = std::move(task)] {
        task();
        --left_behind;
    });
    if (!thread) {
        --left_behind;
        return false;
    }
    thread->detach();
    return true;
}

bool Worker::is_one_left_behind() {
    return left_behind > 0;
}

Status check_free_threads(std::size_t count) {
    // Not a std::latch: its waiters yield before they sleep, which is slow on a busy machine.
    std::mutex end;
    std::unique_lock held(end);
    std::vector<Thread> threads;
    Status result;
    while (result && threads.size() < count) {
        if (auto thread = Thread::start([&end] { const std::lock_guard ended(end); })) {
            threads.push_back(*std::move(thread));
        } else {
            result = thread.error();
        }
    }
    held.unlock();
    for (Thread& thread : threads) {
        thread.join();
    }
    return result;
}

Thread start_or_exit(std::function<void()> run) {
    Result<Thread> thread = Thread::start(std::move(run));
    if (!thread) {
        std::fprintf(stderr, "%s: %s\n", program_invocation_short_name,
                     thread.error().text.c_str());
        std::_Exit(EXIT_FAILURE);
    }
    return *std::move(thread);
}

}  // namespace memberd
