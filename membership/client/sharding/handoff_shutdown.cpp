#include "membership/client/sharding/handoff_shutdown.hpp"

#include <algorithm>
#include <csignal>
#include <cstdio>
#include <future>
#include <new>
#include <set>
#include <sys/eventfd.h>
#include <unistd.h>

#include "membership/client/sharding/handoff_driver.hpp"

namespace memberd {
namespace {

constexpr int kExitCodeOfSigterm = 128 + SIGTERM;  // as a shell reports a death by this signal
// Beyond KeepOptions::limit, for the report that a handoff was late.
constexpr auto kExitGrace = 3 * kUpdateTimeout;
// When the last handle of keep() is destroyed, main() may be returning. Callbacks then pause for
// this long, so that main() can destroy the Cluster before they touch destroyed state.
constexpr std::chrono::seconds kUnwindMax{1};
// If the handle of keep() dies younger than this, the program probably discarded it and runs on.
constexpr std::chrono::seconds kDiscardedAgeMax{1};
// How long callbacks pause after keep()'s result was discarded. Short: it delays the first keys.
constexpr std::chrono::milliseconds kDiscardedUnwindMax{250};

// The keep() instances of this process, which must hand off their keys before the process ends.
struct LivingDrivers {
    // The list of instances is never destroyed, because a signal may come late in exit(). It is in
    // static storage, because exit() may run when no memory is left.
    static LivingDrivers& living() {
        alignas(LivingDrivers) static char storage[sizeof(LivingDrivers)];
        static auto* const living = new (storage) LivingDrivers;
        return *living;
    }

    std::mutex mutex;
    std::set<std::weak_ptr<HandoffDriver>, std::owner_less<>> drivers;
    pid_t process = 0;
    int asked = -1;  // readable once SIGTERM has come
    std::atomic<bool> has_had_sigterm = false;
};

// Gives up on the mutex after 1 s: it may stay locked after fork(), or exit() in a signal handler.
void for_each_living_driver(
    const std::function<void(const std::shared_ptr<HandoffDriver>&)>& function) {
    LivingDrivers& living = LivingDrivers::living();
    std::unique_lock lock(living.mutex, std::defer_lock);
    const auto deadline = HandoffDriver::Clock::now() + std::chrono::seconds(1);
    while (!lock.try_lock()) {
        if (HandoffDriver::Clock::now() > deadline) {
            return;
        }
        std::this_thread::sleep_for(std::chrono::milliseconds(1));
    }
    const auto drivers = living.drivers;
    lock.unlock();
    // The replicas come last: their stop must not keep a shard from saving its changes.
    for (const bool is_replica : {false, true}) {
        for (const auto& each : drivers) {
            if (const auto driver = each.lock(); driver && driver->is_replica() == is_replica) {
                function(driver);
            }
        }
    }
}

// The kernel drops a signal to process 1 of a container unless the process handles it.
bool is_process_1() {
    return ::getpid() == 1;
}

// Does only what a signal handler may. The process goes on until the new owners have its keys. A
// second signal ends it at once.
void on_sigterm(int signal) {
    LivingDrivers& living = LivingDrivers::living();
    if (living.process != ::getpid()) {
        std::signal(signal, SIG_DFL);  // a forked child, which owns no keys
        ::raise(signal);
    } else if (is_process_1() && living.has_had_sigterm.exchange(true)) {
        ::_exit(kExitCodeOfSigterm);
    } else {
        ::eventfd_write(living.asked, 1);
    }
}

void end_after_sigterm() {
    eventfd_t count = 0;
    while (::eventfd_read(LivingDrivers::living().asked, &count) != 0) {
    }
    for_each_living_driver([](const auto& driver) { driver->shutdown().stop_at_sigterm(); });
    if (is_process_1()) {
        ::_exit(kExitCodeOfSigterm);
    }
    ::kill(::getpid(), SIGTERM);
}

void handle_sigterm() {
    LivingDrivers& living = LivingDrivers::living();
    const std::lock_guard lock(living.mutex);

    struct sigaction action{};

    sigset_t blocked;
    sigemptyset(&blocked);
    ::sigaction(SIGTERM, nullptr, &action);
    ::pthread_sigmask(SIG_SETMASK, nullptr, &blocked);
    // After a fork, the child has the handler of its parent.
    const bool has_handler = action.sa_handler != SIG_DFL && action.sa_handler != on_sigterm;
    if (living.process == ::getpid() || has_handler || ::sigismember(&blocked, SIGTERM) == 1) {
        return;
    }
    living.asked = ::eventfd(0, EFD_CLOEXEC);
    Result<Thread> waiting = Thread::start(end_after_sigterm);
    if (!waiting) {
        return;
    }
    waiting->detach();
    living.process = ::getpid();
    action.sa_handler = on_sigterm;
    action.sa_flags = static_cast<int>(is_process_1() ? SA_RESTART : SA_RESTART | SA_RESETHAND);
    ::sigaction(SIGTERM, &action, nullptr);
}

// A thread_local of the main thread. exit() destroys it before any static object, whereas a
// function given to atexit() would run after those that were constructed later than keep().
struct HandoffAtExit {
    ~HandoffAtExit() {
        for_each_living_driver([](const auto& driver) { driver->shutdown().on_exit(); });
    }
};

// Reports missed handoffs only after static destructors, in which a Cluster may still hand off.
[[gnu::destructor]] void report_missed_handoffs() {
    for_each_living_driver([](const auto& driver) { driver->shutdown().report_missed_handoff(); });
}

}  // namespace

void HandoffShutdown::hand_off_at_end_of_process() {
    handle_sigterm();
    if (::gettid() == ::getpid()) {
        static thread_local const HandoffAtExit at_exit;
    }
}

void HandoffShutdown::add_to_living() {
    LivingDrivers& living = LivingDrivers::living();
    const std::lock_guard lock(living.mutex);
    std::erase_if(living.drivers, [](const auto& known) { return known.expired(); });
    living.drivers.insert(driver_.weak_from_this());
}

std::shared_ptr<HandoffDriver> HandoffShutdown::new_handle() {
    has_handle_ = true;
    handle_created_at_ = Clock::now();
    return {&driver_, [self = driver_.shared_from_this()](HandoffDriver* /*driver*/) mutable {
                std::exchange(self, nullptr)->shutdown().on_last_handle_destroyed();
            }};
}

// An instance hands off its keys when its last handle is destroyed: the program can't call hold()
// any more, and is about to destroy the state that its callbacks capture, which predates the
// handle.
void HandoffShutdown::on_last_handle_destroyed() {
    has_handle_ = false;
    if (!can_wait_for_handoff()) {
        return;
    }
    if (!was_hold_called_) {
        suspend_callbacks();
        return;
    }
    hand_off_and_end();
    std::unique_lock lock(driver_.mutex_);
    // Wait for an overdue callback, so that it doesn't outlive the program's state.
    driver_.changed_.wait(lock, [this] {
        return driver_.caller_ == std::thread::id() ||
               driver_.caller_ == std::this_thread::get_id();
    });
}

// A program that drops its last handle and never called hold() may run on, or be leaving main(). So
// the instance hands off while the program's state exists, and rejoins if the Cluster lives on. An
// instance that has just begun has no changes, so it hands off only keys that it has fetched.
void HandoffShutdown::suspend_callbacks() {
    std::unique_lock lock(driver_.mutex_);
    if (driver_.caller_ == std::this_thread::get_id() || driver_.is_stopping_) {
        return;
    }
    const bool may_have_fetched = driver_.options_.take && !driver_.waits_for_keys_ &&
                                  driver_.handoff_.ring().owners().size() > 1;
    const bool must_hand_off =
        may_have_fetched || Clock::now() >= handle_created_at_ + kDiscardedAgeMax;
    if (must_hand_off) {
        const std::uint32_t weight_milli = driver_.weight_milli_;
        lock.unlock();
        driver_.give_up_keys();
        lock.lock();
        driver_.is_stopping_ = false;
        driver_.handoff_.set_phase(ReplicaPhase::Starting);
        driver_.weight_milli_ = weight_milli;
        driver_.waits_for_keys_ = true;
    }
    driver_.suspended_until_ = Clock::time_point::max();
    driver_.changed_.wait_for(lock, driver_.options_.limit,
                              [this] { return driver_.caller_ == std::thread::id(); });
    driver_.suspended_until_ = Clock::now() + (must_hand_off ? kUnwindMax : kDiscardedUnwindMax);
}

void HandoffShutdown::on_cluster_destroyed() {
    if (can_wait_for_handoff()) {
        const std::lock_guard lock(driver_.mutex_);
        driver_.has_ended_ = driver_.has_ended_ || Clock::now() < driver_.suspended_until_;
    }
    if (driver_.core_->source->is_driven()) {
        report_missed_handoff();
    }
    driver_.give_up_keys();
    driver_.end();
}

// Hands off the keys at exit(), unless no handle is left: then main() may have destroyed the state.
// A new thread does so, because exit() in a signal handler may have interrupted a mutex's holder.
void HandoffShutdown::on_exit() {
    if (!has_handle_ || driver_.has_ended_ || !can_wait_for_handoff()) {
        return;
    }
    const auto done = std::make_shared<std::promise<void>>();
    const std::future<void> future = done->get_future();
    const auto exiting = std::this_thread::get_id();
    Result<Thread> thread = Thread::start([self = driver_.shared_from_this(), done, exiting] {
        self->shutdown().hand_off_at_exit_of(exiting);
        done->set_value();
    });
    if (!thread) {
        return;
    }
    const auto patience = driver_.options_.limit + kExitGrace;
    for (auto since = Clock::now(); Clock::now() < since + patience;
         since = std::max(since, driver_.needed_at_.load())) {
        if (future.wait_until(since + patience) == std::future_status::ready) {
            thread->join();
            return;
        }
    }
    thread->detach();
}

// exit() doesn't unwind the stack, so a hold of the exiting thread never ends. Its request may have
// left the state half changed, and `give` must not save that. The exit code is unknown here, so the
// agent gets no `stop`, and counts the end of the process as a crash.
void HandoffShutdown::hand_off_at_exit_of(std::thread::id thread) {
    std::unique_lock lock(driver_.mutex_);
    const bool is_blocked = driver_.detect_hold(thread, lock);
    lock.unlock();
    if (is_blocked) {
        report_missed_handoff("end the hold before exit()");
    } else {
        driver_.give_up_keys();
    }
    driver_.end();
}

// Hands off the keys, and tells the agent of the orderly stop before SIGTERM ends the process.
void HandoffShutdown::stop_at_sigterm() {
    driver_.give_up_keys();
    if (can_wait_for_handoff()) {
        driver_.core_->registrar->stop(*driver_.registered_, kUpdateTimeout);
        driver_.end();
    }
}

bool HandoffShutdown::can_wait_for_handoff() const {
    return driver_.registered_->process == ::getpid() && !driver_.core_->source->is_driven();
}

void HandoffShutdown::hand_off_and_end() {
    driver_.give_up_keys();
    driver_.core_->registrar->stop(*driver_.registered_, HandoffDriver::Milliseconds(0));
    driver_.end();
}

// Bypasses on_problem, because the program may have destroyed what that callback captures.
void HandoffShutdown::report_missed_handoff(const char* advice) const {
    const bool loses_state =
        driver_.options_.give || (driver_.options_.take && driver_.options_.copies == 1);
    if (loses_state && !driver_.has_ended_ && driver_.registered_->process == ::getpid()) {
        std::fprintf(
            stderr,
            "memberd: %s ends without a handoff, so its latest changes may be lost: "
            "%s%s\n",
            driver_.name().c_str(), advice,
            driver_.core_->source->is_driven() ? ", and turn() until the instance has ended" : "");
    }
}

}  // namespace memberd
