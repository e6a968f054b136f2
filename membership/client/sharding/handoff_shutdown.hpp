// How the keys of a HandoffDriver are handed off when the program doesn't call stop(): with its
// last handle, with its Cluster, at SIGTERM, and at exit().
//
// The callbacks use the program's state, so the library runs a handoff only while that state
// exists. If the library must skip a handoff, it warns on stderr.
#pragma once

#include <atomic>
#include <chrono>
#include <memory>
#include <thread>

namespace memberd {

class HandoffDriver;

class HandoffShutdown {
  public:
    // `driver` owns this object.
    explicit HandoffShutdown(HandoffDriver& driver) : driver_(driver) {}

    // Includes the instance in the handoffs at SIGTERM and at exit().
    void add_to_living();

    void on_hold() { was_hold_called_ = true; }

    // False in a forked child and in a driven cluster, where no thread would run the handoff.
    [[nodiscard]] bool can_wait_for_handoff() const;

    // The pointer that all copies of a Keeping share. If hold() has been called, destroying the
    // last copy hands off the keys, ends the instance, and waits until no callback runs.
    std::shared_ptr<HandoffDriver> new_handle();
    void on_cluster_destroyed();
    void on_exit();
    void stop_at_sigterm();
    // Says on stderr that state is lost, unless the instance has ended already.
    void report_missed_handoff(const char* advice = "call stop() first") const;

    // From now on, the process hands off its keys at SIGTERM, unless the program handles that
    // signal. If called on the main thread, it also does so when that thread calls exit().
    static void hand_off_at_end_of_process();

  private:
    using Clock = std::chrono::steady_clock;

    void on_last_handle_destroyed();
    void suspend_callbacks();
    void hand_off_and_end();
    void hand_off_at_exit_of(std::thread::id thread);

    HandoffDriver& driver_;
    std::atomic<bool> has_handle_ = false;
    std::atomic<bool> was_hold_called_ = false;
    Clock::time_point handle_created_at_;
};

}  // namespace memberd
