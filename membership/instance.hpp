// An instance of a service as applications see it: a process that serves requests.
//
// Part of the client package. Any thread may use any of these values.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "gossip/members/service_instance.hpp"
#include "membership/base/abi.hpp"
#include "membership/base/borrowed.hpp"
#include "membership/member_info.hpp"

namespace memberd {

class Bell;
class RequestsTold;

// What this process remembers of its requests to a service. Any thread may call this.
class ServiceLoad {
  public:
    using Clock = std::chrono::steady_clock;

    // Call this for each successful request. Returns true if it took much longer than usual.
    bool record_latency(Clock::duration took);

    // Reports request outcomes to the agent for a while from now on. Call it when a request fails.
    void tell_agent(Clock::time_point now);

    [[nodiscard]] bool tells_agent(Clock::time_point now) const {
        return now.time_since_epoch() < told_until_.load(std::memory_order_relaxed);
    }

    // Call this when this process ejects an instance of the service.
    void note_ejection(Clock::time_point until);

    // False if all ejections by this process have ended.
    [[nodiscard]] bool may_be_ejecting(Clock::time_point now) const {
        return now.time_since_epoch() < ejecting_until_.load();
    }

    // True for one thread if it is time to read the requests that other programs have in flight.
    // That thread then calls end_look().
    bool try_begin_look(Clock::time_point now);
    void end_look(Clock::time_point began);

    std::atomic<std::uint64_t> in_flight = 0;
    std::atomic<std::uint64_t> of_others = 0;  // of other programs of this machine

  private:
    std::atomic<Clock::duration> look_at_{Clock::duration::min()};
    std::atomic<Clock::duration> told_until_{Clock::duration::min()};
    std::atomic<Clock::duration> usual_{Clock::duration::zero()};  // what a quick answer takes
    std::atomic<Clock::duration> ejecting_until_{Clock::duration::min()};
};

// What this process remembers of its requests to an instance. Any thread may call this.
//
// After three failed requests in a row, an instance is ejected for 5 s: pickers avoid it. If it
// then fails again, it is ejected for twice as long, up to 60 s.
class InstanceLoad {
  public:
    using Clock = std::chrono::steady_clock;

    // `bell` wakes the thread that must learn of an ejection; may be nullptr.
    explicit InstanceLoad(std::shared_ptr<std::atomic<std::uint64_t>> service,
                          std::shared_ptr<const Bell> bell = nullptr)
        : of_service(std::move(service)),
          bell_(std::move(bell)) {}

    // `told` publishes the requests in flight to other programs; may be nullptr.
    explicit InstanceLoad(const std::shared_ptr<ServiceLoad>& service,
                          std::shared_ptr<const Bell> bell = nullptr,
                          std::shared_ptr<RequestsTold> told = nullptr)
        : of_service(service, &service->in_flight),
          bell_(std::move(bell)),
          service_(service),
          told_(std::move(told)) {}

    void begin();
    void end();

    // Records a request's outcome. `key` is the hash of the request's shard key, or 0.
    void answered(bool is_good, Clock::duration took, Clock::time_point now, std::uint64_t key);

    // The numbers of successes and failures since the last call, for the agent.
    std::pair<std::uint32_t, std::uint32_t> take_answers() {
        return {good_.exchange(0, std::memory_order_relaxed),
                bad_.exchange(0, std::memory_order_relaxed)};
    }

    void succeeded(Clock::time_point now);
    void failed(Clock::time_point now);

    [[nodiscard]] bool has_failed() const { return failures_.load(std::memory_order_relaxed) != 0; }

    [[nodiscard]] Clock::time_point rests_until() const {
        return Clock::time_point(rests_until_.load(std::memory_order_relaxed));
    }

    // The requests that all programs of this machine have in flight, as far as is known.
    [[nodiscard]] std::uint64_t requests() const {
        return of_instance.load(std::memory_order_relaxed) +
               of_others_.load(std::memory_order_relaxed);
    }

    // `counts` has the requests of other programs, by instance id. Returns those to this instance.
    std::uint64_t take_others(const std::vector<std::pair<std::uint64_t, std::uint64_t>>& counts);

    // Requests in flight of this process.
    std::atomic<std::uint64_t> of_instance = 0;
    // This process's requests in flight to the whole service. All its instances share the counter.
    const std::shared_ptr<std::atomic<std::uint64_t>> of_service;

  private:
    std::atomic<std::uint32_t> failures_ = 0;  // in a row
    std::atomic<Clock::duration> rests_until_{Clock::duration::zero()};
    std::atomic<Clock::duration> rest_{Clock::duration::zero()};  // length of the last ejection
    const std::shared_ptr<const Bell> bell_;
    const std::shared_ptr<ServiceLoad> service_;  // shared by its instances; may be nullptr
    const std::shared_ptr<RequestsTold> told_;    // shared only because its type is incomplete here
    std::atomic<std::uint64_t> of_others_ = 0;
    std::atomic<std::uint32_t> good_ = 0;
    std::atomic<std::uint32_t> bad_ = 0;
    std::atomic<std::uint64_t> failed_key_ = 0;  // of the latest bad answer
};

// What is known about an instance. Immutable: an update makes a new one.
struct InstanceInfo {
    std::string name;  // "ash/web/1": member, service, number
    std::string member;
    std::string service;
    std::uint32_t number = 0;
    std::string address;  // "10.0.0.1:8080"; empty if it has no port
    std::string host;     // "10.0.0.1"; an IPv6 address has no brackets here
    std::uint16_t port = 0;
    std::string zone;
    std::uint32_t weight_milli = 0;  // for requests
    std::map<std::string, std::string> tags;
    ServiceState state = ServiceState::Ended;
    std::string reason;                  // why it is draining or unhealthy
    bool is_reachable = false;           // its member is alive, and not suspected
    std::shared_ptr<InstanceLoad> load;  // survives updates of the instance
    bool has_broken_link = false;        // its member answers other peers, but not this machine
    bool rests = false;                  // ejected as an outlier on this machine

    // Compares all but the load.
    [[nodiscard]] bool is_same(const InstanceInfo& other) const;
};

MEMBERD_ABI InstanceInfo instance_info(const MemberInfo& member, const ServiceInstance& instance);

// An instance, or none. Cheap to copy. An Instance is a snapshot, and never updates. The strings
// that it returns are valid as long as any copy of the Instance exists.
class Instance {
  public:
    Instance() = default;  // no instance

    explicit Instance(std::shared_ptr<const InstanceInfo> info) : info_(std::move(info)) {}

    // False for no instance, whose texts are empty and whose numbers are 0.
    explicit operator bool() const { return info_ != nullptr; }

    [[nodiscard]] const std::string& name() const MEMBERD_BORROWED { return info().name; }

    [[nodiscard]] const std::string& member() const MEMBERD_BORROWED { return info().member; }

    [[nodiscard]] const std::string& service() const MEMBERD_BORROWED { return info().service; }

    [[nodiscard]] std::uint32_t number() const { return info().number; }

    [[nodiscard]] const std::string& address() const MEMBERD_BORROWED { return info().address; }

    [[nodiscard]] const std::string& host() const MEMBERD_BORROWED { return info().host; }

    [[nodiscard]] std::uint16_t port() const { return info().port; }

    [[nodiscard]] const std::string& zone() const MEMBERD_BORROWED { return info().zone; }

    [[nodiscard]] double weight() const { return info().weight_milli / 1000.0; }

    [[nodiscard]] const std::map<std::string, std::string>& tags() const MEMBERD_BORROWED {
        return info().tags;
    }

    [[nodiscard]] ServiceState state() const { return info().state; }

    [[nodiscard]] const std::string& reason() const MEMBERD_BORROWED { return info().reason; }

    // Compares only the names, so two snapshots of one instance are equal.
    bool operator==(const Instance& other) const { return name() == other.name(); }

  private:
    [[nodiscard]] const InstanceInfo& info() const { return info_ ? *info_ : nobody(); }

    MEMBERD_ABI static const InstanceInfo& nobody();

    std::shared_ptr<const InstanceInfo> info_;
};

// An instance that has started, changed or ended.
struct InstanceChange {
    Instance before;  // empty: it has started
    Instance after;   // empty: it has ended
};

// The instance that a picker has chosen. It counts as one request in flight until this object is
// destroyed, so keep it as long as the request takes.
//
// If an exception destroys this object, the request counts as failed. Report other failures with
// failed(), including errors such as HTTP's 500. Pickers eject an instance for a while after three
// failed requests in a row, or when it fails for other programs of this machine.
class Picked {
  public:
    Picked() = default;  // no instance is ready

    // `key` is the hash of the request's shard key, if the picker chose the instance by key.
    MEMBERD_ABI explicit Picked(std::shared_ptr<const InstanceInfo> info, std::uint64_t key = 0);
    Picked(Picked&& other) noexcept;
    Picked& operator=(Picked&& other) noexcept;

    ~Picked();

    explicit operator bool() const { return static_cast<bool>(instance_); }

    const Instance& operator*() const MEMBERD_BORROWED { return instance_; }

    const Instance* operator->() const MEMBERD_BORROWED { return &instance_; }

    // Ends the request as a success, unless failed() was called.
    void finish();
    // Ends the request as a failure. Also call this after a timeout.
    void failed();

  private:
    void end(bool is_good);

    Instance instance_;
    InstanceLoad* counted_ = nullptr;  // belongs to the instance; nullptr if the request is done
    int exceptions_ = 0;               // uncaught exceptions at the time of the pick
    std::uint64_t key_ = 0;
    InstanceLoad::Clock::time_point began_;
};

}  // namespace memberd
