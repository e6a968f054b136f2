// Drives the handoff of one instance of Cluster::keep(): runs the program's callbacks, and
// publishes the instance's progress to its peers. Only for cluster.cpp and cluster_core.cpp.
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

#include "membership/client/handoff/handoff.hpp"
#include "membership/client/handoff/write_order.hpp"
#include "membership/client/sharding/handoff_shutdown.hpp"
#include "membership/client/sharding/hosting_warnings.hpp"
#include "membership/client/sharding/key_locks.hpp"
#include "membership/client/subscription/cluster_core.hpp"
#include "membership/keeping.hpp"

namespace memberd {

class HandoffDriver final : public ViewTask, public std::enable_shared_from_this<HandoffDriver> {
  public:
    using Clock = std::chrono::steady_clock;
    using Milliseconds = std::chrono::milliseconds;

    // The longest wait, because a much longer one would overflow the clock.
    static constexpr Milliseconds kWaitMax{0xffffffff};

    // Registers the instance with weight 0, so that it owns no keys yet.
    HandoffDriver(std::shared_ptr<ClusterCore> core,
                  std::shared_ptr<FollowedService> service,
                  std::shared_ptr<RegisteredInstance> registered,
                  KeepOptions options);

    // Call this once the instance is registered. If the service has no owner yet, this waits until
    // this instance has its keys.
    Status start();

    std::optional<Milliseconds> run_once() override;

    void on_cluster_destroyed() override { shutdown().on_cluster_destroyed(); }

    // Locks the key. Shard::read() passes `try_to_read` to read a cached value without the lock:
    // once that returns true, hold() returns an empty Held. `try_to_read` runs under the mutex, and
    // only while this process serves the key: at the start, and after wake_readers().
    Held hold(std::string_view key,
              std::uint32_t token,
              Milliseconds wait,
              const std::function<bool()>& try_to_read = {});
    void wake_readers(std::string_view key);
    // Call this inside a hold of the key. A handoff then waits until the result is destroyed, but
    // other holds don't.
    [[nodiscard]] std::shared_ptr<void> pin(std::string_view key);
    void release(std::uint64_t key_hash, bool is_owner);
    std::uint32_t token_of(const Held& held);
    [[nodiscard]] bool has(std::string_view key) const;
    [[nodiscard]] bool is_settled() const;

    [[nodiscard]] bool drives(const RegisteredInstance& registered) const override {
        return registered_.get() == &registered;
    }

    // True if the instance's stop has no time limit: see Handoff::stop_wait().
    [[nodiscard]] bool is_replica() const;

    HostingWarnings& warnings() { return warnings_; }

    HandoffShutdown& shutdown() { return shutdown_; }

    // Returns true if the weight is deferred until the instance gets its keys. Otherwise the caller
    // must announce it now.
    bool defer_weight(std::uint32_t weight_milli);
    // Hands off all keys. Waits for that, unless the cluster is driven.
    void give_up_keys();
    // A handoff waits for holds and callbacks, so a thread inside one can't wait for the handoff.
    // For such a thread, this begins the handoff and returns true: run_once() then ends the
    // instance.
    bool defer_stop();
    // Call this when the instance has ended, or when its Cluster is ending.
    void end();

  private:
    friend class HandoffShutdown;

    Milliseconds advance(Clock::time_point now);
    // The second value is true if the agent has found no other member.
    std::pair<handoff::ServiceView, bool> poll();
    [[nodiscard]] handoff::AgentLink agent_link() const;
    [[nodiscard]] std::vector<std::uint64_t> held_hashes() const;
    Milliseconds run(const handoff::Work& work);
    void watch_callback();
    std::optional<std::string> call(const char* name,
                                    const std::function<void(const Keys&)>& callback,
                                    const Keys& keys);
    void publish();
    [[nodiscard]] std::string text_of(const handoff::Wait& wait, std::size_t bytes_max) const;
    [[nodiscard]] bool has_all_keys() const;
    void report(const handoff::Notice& notice);
    void ask_for_keys(const RingEpoch& ring, bool is_alone, Clock::time_point now);
    void begin_stop();
    bool review_stop();
    void remove_hold(std::uint64_t key_hash);
    bool detect_hold(std::thread::id thread, std::unique_lock<std::mutex>& lock);
    void end_if_done();
    void report_late_handoff();

    [[nodiscard]] std::string name() const { return warnings_.name(); }

    // As Handoff::admit(). If a replica admits a write, this also begins it in `write_order_`.
    [[nodiscard]] std::optional<ReplicaSet> admit(std::uint64_t key_hash, std::uint32_t token);

    const std::shared_ptr<ClusterCore> core_;
    const std::shared_ptr<FollowedService> service_;
    const std::shared_ptr<RegisteredInstance> registered_;
    const KeepOptions options_;
    const Clock::time_point begun_at_;

    mutable std::mutex mutex_;
    std::condition_variable changed_;
    std::condition_variable arrived_;  // for requests whose key is on its way to this process
    // Protected by the mutex.
    handoff::Handoff handoff_;
    handoff::WriteOrder write_order_;
    const char* callback_name_ = "";     // of the latest one
    std::size_t failure_count_ = 0;      // of callbacks, in a row
    Clock::time_point suspended_until_;  // No callback begins before.
    // For each hold: the hash of its key, and the thread that called hold().
    std::multimap<std::uint64_t, std::thread::id> holds_;
    KeyLocks locks_;              // of the requests that want a key as its owner
    std::uint32_t weight_milli_;  // that the program wants
    bool waits_for_keys_ = true;  // The instance announces weight 0 meanwhile.
    handoff::Wait logged_wait_;
    bool is_stopping_ = false;
    Clock::time_point report_stop_at_;
    Clock::time_point check_port_at_;  // during a stop
    bool has_server_ended_ = false;
    mutable bool was_asked_ = false;  // by has() or hold(), since the last check of the port
    // Another process has its port. Known once something listens there.
    std::optional<bool> is_proxied_;
    std::thread::id caller_;  // of the callback that is running

    std::atomic<bool> has_ended_ = false;  // changes only under the mutex
    std::atomic<bool> is_stop_deferred_ = false;
    // A stop ends `limit` after this time: its start, or when a peer last needed a key.
    std::atomic<Clock::time_point> needed_at_{};
    // Only run_once() uses these.
    Clock::time_point next_iteration_;  // at the latest
    Clock::time_point catch_up_until_;
    Clock::time_point retry_at_;

    HostingWarnings warnings_{*core_, *registered_};
    HandoffShutdown shutdown_{*this};
};

}  // namespace memberd
