// What the handles of cluster.hpp share: the view, the tables of the services, and the thread that
// keeps them up to date. Only for cluster.cpp.
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "detector/result.hpp"
#include "membership/base/thread.hpp"
#include "membership/client/source.hpp"
#include "membership/follow.hpp"
#include "membership/published.hpp"
#include "membership/registrar.hpp"
#include "membership/service_table.hpp"

namespace memberd {

class Keeper;
class MachineRequests;

constexpr std::chrono::seconds kNewsTimeout{1};

// A fast random number for the pickers. Each thread and process has its own sequence.
std::uint64_t picker_random();
// For simulations: this thread draws the same numbers again.
void seed_pickers(std::uint64_t seed);

// A service that somebody has asked for.
struct FollowedService {
    FollowedService(std::string service,
                    const std::shared_ptr<const Bell>& bell,
                    const std::shared_ptr<MachineRequests>& machine)
        : table(std::make_unique<const ServiceTable>(bell, machine)),
          name(std::move(service)) {}

    Published<ServiceTable> table;  // replaced only under ClusterCore::mutex
    const std::string name;
    std::atomic<std::uint64_t> turns = picker_random();
    std::chrono::steady_clock::time_point tell_use_at;  // under ClusterCore::mutex
};

// Handles may outlive the Cluster; the answers then stay as they are.
//
// fork() copies no threads. So a child begins anew when it first asks for something. Instances and
// functions to call stay those of its parent.
struct ClusterCore {
    // Looks at the table after each change. `mine` names the instances of this process. `returns`
    // is another number than before if others may have had their keys meanwhile.
    using Look = std::function<void(
        const ServiceTable&, const std::set<std::string>& mine, std::uint64_t returns)>;

    // Where `directory` has the agent's sockets. Empty: there is no agent.
    ClusterCore(std::unique_ptr<Source> opened, std::string directory);
    ClusterCore(const ClusterCore&) = delete;
    ClusterCore& operator=(const ClusterCore&) = delete;
    ~ClusterCore();

    // Starts the thread, and waits until the source has said who is there.
    Status start(std::chrono::milliseconds timeout);
    void stop();
    // If the source is driven, there is no thread. Then the application calls this, and its own
    // functions are called only here and in hand_over().
    void run_once();
    // Readable when run_once() has something to do.
    [[nodiscard]] int fd() const;

    // Every function that answers calls this first.
    void begin() {
        if (is_inherited.load(std::memory_order_acquire)) {
            begin_in_child();
        }
    }

    // Both with the mutex locked.
    void update(FollowedService& service);
    void leave_to_parent();

    // Calls `look` from a thread of its own. hand_over() waits for those that take care of keys.
    Status report(const std::shared_ptr<FollowedService>& service, Look look, bool takes_keys);
    // Calls the function with all that happens to members.
    Status report(std::function<void(const Batch&)> function);

    // The keeper gets a turn after all news, and when it wants one.
    Status keep(const std::shared_ptr<Keeper>& keeper);

    // Only if the source is driven: run_once() calls the function.
    void call_at_each_turn(std::function<void()> function);

    // As std::condition_variable::wait_for(), for `changed`.
    bool wait(std::unique_lock<std::mutex>& lock,
              std::chrono::milliseconds timeout,
              const std::function<bool()>& is_done);

    // Waits until the thread has delivered what Registrar::complain() was given, 2 s at most.
    void wait_until_reported();

    // Waits until they have looked at the end of an instance of this process, 5 s at most.
    void hand_over(const Place& place);

    std::atomic<bool> is_inherited = false;  // from the parent of this process, and not yet begun
    const std::string runtime_dir;
    const std::shared_ptr<Bell> bell;  // wakes the thread

    std::mutex mutex;
    std::condition_variable changed;
    // Protected by the mutex.
    const std::unique_ptr<Source> source;
    std::map<std::string, std::shared_ptr<FollowedService>> services;
    std::shared_ptr<MachineRequests> machine;  // shared with the services; nullptr without an agent
    std::uint64_t changes = 0;                 // of any table, or of this process's own instances
    std::uint64_t turns = 0;                   // of taking in news
    std::vector<std::weak_ptr<Keeper>> keepers;
    // Any thread may read these: how often others may have had the keys of this machine, the run of
    // its agent, and until when others surely don't have the keys.
    std::atomic<std::uint64_t> returns = 0;
    std::atomic<std::uint64_t> epoch = 0;
    std::atomic<std::chrono::steady_clock::time_point> trusted_until{};
    std::atomic<bool> has_agent_died = false;  // without announcing a restart
    bool is_stopping = false;
    std::map<std::thread::id, std::uint64_t> looked;  // what each that takes care of keys has seen
    std::vector<Thread> threads;

    // Has a lock of its own.
    const std::unique_ptr<Registrar> registrar;

    // The instance as the view has it, or null if it doesn't run there. With the mutex locked.
    [[nodiscard]] const ServiceInstance* shown(const Place& place) const;

  private:
    // Returns what to call next, or nothing if there is no news. Called with the mutex locked.
    using NextCall = std::function<std::function<void()>()>;

    // Takes in all news. Waits for them, at most for `timeout`, if the source is driven.
    void take_in(std::chrono::milliseconds timeout);
    // What whoever waits for something does meanwhile. Empty if a thread takes in the news.
    std::function<bool()> work();
    Status call(NextCall next);
    void call_all();
    void begin_in_child();
    void follow();
    void note_return();
    void renew_trust();
    void wait_for_news();
    // How the requests of this process went. So all programs of the machine learn together.
    void tell_answers();

    std::vector<std::shared_ptr<Batch>> batches_;  // what each on_events() has not heard yet
    std::vector<NextCall> calls_;                  // if the source is driven
    bool is_calling_ = false;
    std::chrono::steady_clock::time_point tell_at_;
    // What note_return() saw last: MemberInfo::restarts of the agent's member, and since when that
    // is about to restart.
    std::uint32_t came_back_ = 0;
    // What renew_trust() saw last.
    std::chrono::steady_clock::time_point heard_at_;
    std::chrono::steady_clock::time_point trusted_from_;
    bool is_connected_ = false;  // to the agent
    // When the agent died, if no new one has spoken since.
    std::optional<std::chrono::steady_clock::time_point> lost_agent_at_;
    std::optional<std::chrono::steady_clock::time_point> restarts_since_;
};

}  // namespace memberd
