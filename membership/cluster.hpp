// The cluster as an application sees it: register services, and discover those of other programs.
//
//     #include <membership/cluster.hpp>
//
//     auto cluster = memberd::connect();        // the agent of this machine
//     auto me = cluster.serve("cache", 7000);   // ends with this process, however that ends
//     auto caches = cluster.service("cache");   // keep these: each service() takes a lock
//     auto webs = cluster.service("web");
//
//     if (caches.owner("user:4711") == me) { ... }              // who owns a key
//     auto web = webs.pick();                                   // who should serve a request
//     send_request(web->address());
//
// Without services, the members themselves share the keys:
//
//     if (cluster.owner("user:4711") == cluster.local_member()) { ... }
//     auto watching = cluster.subscribe_members([](const memberd::MemberChange& change) { ... });
//
// One background thread follows the agent for ever, also when the agent restarts. So all answers
// come from memory. owner(), owners() and pick() never wait, from any number of threads. Only a
// program's first lookup of a key on a ring computes that ring.
//
// After fork(), the child has a connection of its own: its first call waits for it, 1 s at most.
// Instances, callbacks and leases stay with the process that created them.
//
// Functions that need the agent throw ClusterError if it refuses or is not there.
//
// A program can also be a member itself, without an agent: see join().
//
// To build with CMake: find_package(memberd), then link the target memberd::client. Client in
// client.hpp offers more control, and no threads or exceptions.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#ifndef MEMBERD_DOCUMENT_DECLARED  // See document.hpp.
#define MEMBERD_DOCUMENT_DECLARED
#define MEMBERD_DOCUMENT_DECLARED_HERE
#endif
#include "membership/base/abi.hpp"
#include "membership/instance.hpp"
#include "membership/keeping.hpp"
#include "membership/lease.hpp"
#include "membership/log_level.hpp"
#include "membership/member_ring.hpp"
#include "membership/moves.hpp"
#include "membership/registrar.hpp"
#include "membership/socket_paths.hpp"
#include "membership/subscription.hpp"
#include "membership/view.hpp"
#ifdef MEMBERD_DOCUMENT_DECLARED_HERE
#undef MEMBERD_DOCUMENT_DECLARED
#undef MEMBERD_DOCUMENT_DECLARED_HERE
#endif

namespace memberd {

// The text is one sentence that says what the agent refused, or which agent isn't there.
class ClusterError : public std::runtime_error {
  public:
    using std::runtime_error::runtime_error;
};

struct Batch;
struct ClusterCore;
struct FollowedService;
class UntypedShard;
template <class T>
class Shard;
template <class T>
struct ShardOptions;

// How Service::pick() chooses.
enum class By : std::uint8_t {
    Requests,    // two at random; the one with fewer requests in flight from this machine
    RoundRobin,  // each in turn
    Weight,      // at random; twice the weight gets twice the requests
};

// For example, pick({.near = true}).
struct PickOptions {
    By by = By::Requests;
    // The same instance for the same key, as pick(key) says. Overrides `by`.
    std::optional<std::string_view> key = std::nullopt;
    // Picks only instances in this machine's zone, as long as that zone has at least half of its
    // fair share of the ready instances. Fewer would be overloaded.
    bool near = false;
};

// An instance that this process has registered. It ends with stop(), with the Cluster, or with the
// process, but not with this object. Copies stand for the same instance.
class Registration {
  public:
    [[nodiscard]] std::string name() const;  // "ash/cache/1"
    [[nodiscard]] std::uint32_t number() const;

    // The instance wants no new requests, but keeps its keys until it ends. Becomes ready again
    // after `limit`, if there is one. Like the next four, this returns when the agent knows, after
    // 5 s at most. If the agent is down, the library tells it later.
    void drain(const std::string& reason = "",
               std::optional<std::chrono::seconds> limit = std::nullopt);
    // Ends drain() and unhealthy(), but not `memberctl drain`.
    void ready();
    void unhealthy(const std::string& reason);
    // Replaces the tags, such as a version or a load: 4 KiB at most. Other members see them within
    // milliseconds. While the agent is away, this returns at once. Throws ClusterError, and keeps
    // the former tags, if they are too large or have a control character. Bytes that aren't UTF-8
    // become U+FFFD, and ServeOptions::on_problem gets a warning.
    void set_tags(const std::map<std::string, std::string>& tags);
    // Sets this instance's share of keys and requests, relative to other instances.
    void set_weight(double weight);
    // Ends the instance, and waits at most 5 s until Service::subscribe_moves() has reported the
    // outgoing keys. A program that hands off its keys there must call this before it cancels that
    // subscription or exits.
    void stop();
    // Like stop(), but the instance retains its keys for `hold`, whatever ServeOptions::hold says.
    // With 0, other instances get them at once.
    void stop(std::chrono::milliseconds hold);

    // Why the instance isn't registered at present, or why it gets no requests or keys although it
    // is: for example, it listens only on localhost, or not yet. Empty if all is well.
    [[nodiscard]] std::string problem() const;

    // True if the instance is this one. Never waits.
    friend bool operator==(const Instance& instance, const Registration& mine) {
        return mine.is(instance);
    }

  private:
    friend class Cluster;
    friend class Keeping;

    Registration(std::shared_ptr<ClusterCore> core, std::shared_ptr<RegisteredInstance> registered);

    [[nodiscard]] MEMBERD_ABI bool is(const Instance& instance) const;

    std::shared_ptr<ClusterCore> core_;
    std::shared_ptr<RegisteredInstance> registered_;
};

// An instance that keeps state by key. Cluster::keep() gives it.
//
// Once hold() has been called, destroying the last copy of this handle does what stop() does, and
// waits for a callback that still runs. So declare the handle after the state that the callbacks
// use, and don't destroy it under a lock that they need. Without a call of hold(), or if the
// cluster is driven, the instance outlives its handles, as a Registration does.
class Keeping : public Registration {
  public:
    // The key is yours alone until the result is destroyed. Use it for each request, also for
    // reading:
    //
    //     if (const auto held = me.hold(player)) { ... }
    //
    // False if another instance owns the key. Waits at most `wait` while the key is being handed
    // off to this process, or another thread holds it. In a driven cluster, hold() never waits.
    [[nodiscard]] Held hold(std::string_view key,
                            std::chrono::milliseconds wait = std::chrono::seconds(5)) const {
        return hold(key, 0, wait);
    }

    // On a replica: admits a write that the key's owner has sent with this token. See Held.
    [[nodiscard]] MEMBERD_ABI Held
    hold(std::string_view key,
         std::uint32_t token,
         std::chrono::milliseconds wait = std::chrono::seconds(5)) const;

    // Whether this process has the latest value of the key. Answer with these keys when a new owner
    // fetches them in its KeepOptions::take.
    [[nodiscard]] bool has(std::string_view key) const;

    // Sets this instance's relative share of the keys. The keys that move are handed off.
    // NOLINTNEXTLINE(bugprone-derived-method-shadowing-base-method): a handle isn't polymorphic.
    void set_weight(double weight);

    // True if no keys are moving: all instances have all their keys. In a rolling restart, wait for
    // this before you stop the next instance.
    [[nodiscard]] bool is_settled() const;

    // Hands off all keys, then ends the instance. Waits KeepOptions::limit for the new owners. A
    // replica waits for as long as a peer could still fetch keys from it, and must keep answering.
    // If the cluster is driven, this returns at once, and turn() does the rest. Inside a hold or a
    // callback, this only begins the handoff, which runs when that has ended.
    // NOLINTNEXTLINE(bugprone-derived-method-shadowing-base-method): a handle isn't polymorphic.
    void stop();

  private:
    friend class Cluster;

    Keeping(const Registration& registration, std::shared_ptr<HandoffDriver> driver)
        : Registration(registration),
          driver_(std::move(driver)) {}

    std::shared_ptr<HandoffDriver> driver_;
};

// A service of the cluster. Cheap to copy. Any thread may use it.
class Service {
  public:
    // The running instances, sorted by name, whatever their state.
    [[nodiscard]] MEMBERD_ABI std::vector<Instance> instances() const;

    // The owner of a key; an empty Instance if the service has none. An owner that is draining
    // still has its keys. One in state Ended has just stopped, and is expected back.
    [[nodiscard]] MEMBERD_ABI Instance owner(std::string_view key) const;
    // The key's replica set, the owner first. No two are on one member, and they are in different
    // zones as far as possible. Fewer than `count` if there aren't more.
    [[nodiscard]] MEMBERD_ABI std::vector<Instance> owners(std::string_view key,
                                                           std::size_t count) const;

    // Shares a known list, such as the partitions of a queue: each item's instance. Empty if no
    // instance has a weight. Each instance gets its share by weight, rounded up or down. The same
    // items, in any order, give the same answer on every machine that sees the same instances.
    //
    // The assignment is no lock: while a change spreads, and in a network partition, two instances
    // can have the same item.
    [[nodiscard]] MEMBERD_ABI std::map<std::string, Instance> assign(
        const std::vector<std::string>& items) const;

    // To hand off state by key, use Cluster::keep() instead: these calls may come after the new
    // owner has begun to serve the keys.
    //
    // Calls the function for each range of keys that comes to this process or leaves it. The first
    // calls report all keys that this process has at that time. Fetch all keys that come: what this
    // process still has of them may be old. See Move.
    //
    // If each key is kept by several instances, give their number: the calls then report the keys
    // that this process has to keep a copy of, or no longer has to.
    //
    // A busy function gets the moves of each ring. If it falls more than 64 rings behind, or this
    // process has lost events, it gets the keys that have left, and then all its keys as incoming.
    //
    // The calls come one by one from a thread of their own, so the function may take its time. If
    // it throws, the program ends. The thread takes no signals from your application. The calls end
    // with the result, so declare that after the variables that the function uses.
    MEMBERD_ABI Subscription subscribe_moves(std::function<void(const Move&)> function,
                                             std::size_t copies = 1) const;

    // Calls the function for each instance that starts, changes or ends. The first calls report all
    // that run at that time. A busy function gets only the net changes. Otherwise as
    // subscribe_moves().
    MEMBERD_ABI Subscription
    subscribe_instances(std::function<void(const InstanceChange&)> function) const;

    // Calls the function after each change of the ring, also when a hold ends. `before` and `after`
    // never change: ask them for owner(), owners() or assign(). `before` is empty in the first
    // call, and whenever subscribe_moves() would report all keys as incoming. So a cached value may
    // be stale unless this process owns its key in both. Otherwise as subscribe_moves().
    MEMBERD_ABI Subscription
    subscribe_ring(std::function<void(const Service& before, const Service& after)> function) const;

    // Chooses an instance that is ready; the result is false if there is none. Ejects an instance
    // for a while when requests to it fail; see Picked.
    [[nodiscard]] MEMBERD_ABI Picked pick(By by = By::Requests) const;
    // The same instance for the same key, unless that instance is overloaded: no instance gets more
    // than 1.25 times its fair share of the requests in flight.
    [[nodiscard]] MEMBERD_ABI Picked pick(std::string_view key) const;
    [[nodiscard]] MEMBERD_ABI Picked pick(const PickOptions& options) const;

    // A service that never changes and needs no agent, for tests of your application.
    MEMBERD_ABI static Service fixed(const std::string& name, const View& view);

  private:
    friend class Cluster;

    Service(std::shared_ptr<ClusterCore> core, std::shared_ptr<FollowedService> followed);

    [[nodiscard]] FollowedService& followed() const;

    std::shared_ptr<ClusterCore> core_;
    std::shared_ptr<FollowedService> followed_;
};

// The connection to the agent, or a member of the cluster in this process. When the Cluster is
// destroyed, the instances of this process end and the answers no longer change. An embedded member
// leaves, which its peers learn within milliseconds. To return, join() again.
class Cluster {
  public:
    // See connect().
    Cluster(const std::string& runtime_dir, std::chrono::milliseconds patience);
    // See join().
    explicit Cluster(std::shared_ptr<ClusterCore> core);
    Cluster(Cluster&&) noexcept = default;
    Cluster& operator=(Cluster&&) = delete;
    // Waits for the callbacks that are running. A callback may itself destroy the Cluster.
    ~Cluster();  // NOLINT(bugprone-exception-escape)

    // Registers this process as an instance of a service, and waits for the agent's confirmation.
    // For state by key, use shard() or keep() instead, which hand it off. Throws ClusterError if
    // the agent refuses or doesn't answer for 10 s. After a restart of the agent, the library
    // registers the instance again.
    [[nodiscard]] MEMBERD_ABI Registration serve(const std::string& service,
                                                 std::uint16_t port,
                                                 const ServeOptions& options = {});

    // As serve(), for a program that keeps state by key in a database. The library loads, caches,
    // saves and hands off the values. Include <membership/shard.hpp>, which has the details.
    //
    //     auto rooms = cluster.shard<Room>("chat", 7000, {.load = read_room, .save = write_room});
    //     rooms.hold("lobby", [&](Room& room) { room.push_back(text); });  // or throws Elsewhere
    //
    // Throws ClusterError if an option is out of range, or if another instance of the service on
    // this machine has the same port.
    template <class T>
    [[nodiscard]] Shard<T> shard(const std::string& service,
                                 std::uint16_t port,
                                 const ShardOptions<T>& options);

    // As serve(), for a program that keeps state by key. A new owner serves a key only after the
    // old owner has flushed it. With `take` and replicas, an acknowledged write is lost only if
    // every process that stored it ends: see docs/HANDOFF.md.
    //
    //     auto me = cluster.keep("game", 7000, {.take = fetch, .forget = evict, .copies = 2});
    //     if (const auto held = me.hold(player)) { ... }  // for each request; false: ask the owner
    //
    // The instance gets its keys once the program listens on its port. It hands them off at
    // stop(), or when the last handle or the Cluster ends. So it does at a SIGTERM that is neither
    // handled nor blocked, and at exit() if the main thread calls both keep() and exit().
    // Throws ClusterError if an option is out of range, or if KeepOptions::may_lose_writes is
    // needed.
    [[nodiscard]] MEMBERD_ABI Keeping keep(const std::string& service,
                                           std::uint16_t port,
                                           const KeepOptions& options);

    // The library follows the service while the program has a handle or a callback for it, and for
    // up to 10 minutes after this call.
    [[nodiscard]] Service service(const std::string& name);

    // Waits until no other process of the cluster has the lease of this name, then holds it until
    // the result is destroyed, or until this process ends. Needs a store; see lease.hpp. Throws
    // ClusterError if there is no lease store, or if options.wait passes first.
    [[nodiscard]] MEMBERD_ABI Lease lease(const std::string& name,
                                          const LeaseOptions& options = {});
    // As lease(), but the lease expires if this process is frozen for `freeze_timeout`, which is at
    // least 1 s. The process may then resume beside the next holder, so use the fencing token.
    [[nodiscard]] MEMBERD_ABI Lease
    lease_with_freeze_timeout(const std::string& name,
                              std::optional<std::chrono::milliseconds> freeze_timeout,
                              const LeaseOptions& options = {});

    // The listed members, sorted by name; also those that are dead or have left.
    [[nodiscard]] MEMBERD_ABI std::vector<ListedMember> members() const;
    // The member of this machine's agent, or the one of join(). Empty until the agent has answered,
    // as is each owner() then.
    [[nodiscard]] MEMBERD_ABI ListedMember local_member() const;
    // The members' ring at this moment, for several lookups that must fit together. O(1).
    [[nodiscard]] MEMBERD_ABI MemberRing ring() const;
    // As the functions of ring(). After a program's first lookup, they take no lock.
    [[nodiscard]] MEMBERD_ABI ListedMember owner(std::string_view key) const;
    [[nodiscard]] MEMBERD_ABI std::vector<ListedMember> owners(std::string_view key,
                                                               std::size_t count) const;
    // Calls the function for each listed member, and then for each change of a member, in order. In
    // the first calls, all keys move from no member to their owners.
    //
    // After a restart of the agent or lost events, or if the function is more than 16,384 changes
    // behind, it gets one change for each member that differs. Its thread, its exceptions and its
    // end are as with Service::subscribe_moves().
    MEMBERD_ABI Subscription subscribe_members(std::function<void(const MemberChange&)> function);

    // As `memberctl forget`: declares that a silent member or seed is lost for good, so that no
    // handoff waits for it. If it still runs, writes may be lost. Throws ClusterError if the member
    // is live or unknown, or if this user is neither root nor the agent's.
    MEMBERD_ABI void forget(const std::string& name);

    // The members and all that they offer. O(members): it copies them.
    [[nodiscard]] MEMBERD_ABI View view() const;
    // Calls the function with the agent's events, in order: which member joins, leaves or fails,
    // and why; and changes of problem(). If the function is too slow, Batch::resynced tells it to
    // read view(), as it does in the first call. Otherwise as Service::subscribe_moves().
    // follow.hpp has Batch. Only `resynced` means a loss: `seq` skips the events of type Keys and
    // Silence, which the library consumes. A problem event that the library adds, as for a silent
    // agent, repeats the latest `seq`.
    MEMBERD_ABI Subscription subscribe_events(std::function<void(const Batch&)> function);
    // False if the agent has been silent for 5 s. Queries then answer from the last view.
    [[nodiscard]] bool is_current() const;
    // Why the answers may be stale: `kind` for programs, `text` for logs and users. False if there
    // is no reason to doubt them.
    [[nodiscard]] Problem problem() const;

    // Only with JoinOptions::driven. When this descriptor is readable, call turn(), from the thread
    // that makes all other calls. turn() never waits, runs your callbacks, and propagates their
    // exceptions. Callbacks also run in Registration::stop(), for the outgoing keys, and in the
    // destructor, for the last lines of the log.
    //
    // Call turn() within about a second, or the other members declare this one dead.
    [[nodiscard]] int fd() const;
    void turn();

  private:
    Registration register_instance(const std::shared_ptr<RegisteredInstance>& registered);
    MEMBERD_ABI UntypedShard
    untyped_shard(const std::string& service,
                  std::uint16_t port,
                  const ShardOptions<std::shared_ptr<const void>>& options);

    std::shared_ptr<ClusterCore> core_;
};

// Connects to the agent with this runtime directory. By default, that is $MEMBERD_RUNTIME_DIR, the
// agent of this user, or else that of this machine. Waits for the agent's first view. Throws
// ClusterError if that hasn't come after `patience`; with 0, it returns at once and connects when
// there is an agent. The time in which the agent says that it is starting doesn't count.
Cluster connect(const std::string& runtime_dir = "",
                std::chrono::milliseconds patience = std::chrono::seconds(10));

class World;

struct JoinOptions {
    std::string name = {};  // unique in the cluster; empty: HOST-PORT, such as ash-7748
    // Members or agents, as "HOST:PORT". A name may have many addresses. Empty: a new cluster.
    // A seed without a port gets that of `listen`, by default 7748, unless that is 0. One string
    // may have several seeds, as "ash,birch" from an environment variable does.
    std::vector<std::string> seeds = {};
    // For other members, as "ADDRESS:PORT". Empty: port 7748 of all addresses, or the next free one
    // from 7800 on. The agent of this machine has port 7747. With port 0 the system chooses one,
    // which Cluster::local_member().address() then has.
    std::string listen = {};
    std::string advertise = {};       // where peers reach it, if not `listen`, as in a container
    std::string cluster = "default";  // clusters with other names never merge with this one
    // A copy of the cluster's folder /etc/memberd/keys, from `memberctl keys generate DIR`. It is
    // required, unless `listen` is a loopback address, or `insecure` or `world` is set.
    std::string keys = {};
    std::string zone = {};
    // Called with the lines of the log. Empty: nothing is written anywhere.
    std::function<void(LogLevel level, std::string_view line)> on_log = {};
    bool driven = false;     // by your own loop, without a thread: see Cluster::turn()
    World* world = nullptr;  // a simulated network, for tests: see world.hpp
    bool insecure = false;   // does without `keys`: any host that reaches the port can join
};

// Makes this process a member of the cluster, without an agent; see MEMBER.md. It may join several
// times, with other names. Returns when a seed has admitted it, or after 3 s: then it keeps trying,
// and problem() says so. Throws ClusterError for what a retry can't fix: a wrong option, or a port
// or name that is in use. Link the target memberd::member.
//
// The library answers probes on its own thread. So peers consider a hung application alive, unless
// the member is `driven`.
Cluster join(const JoinOptions& options = {});

// As join(), with a timing profile, a threshold for phi, or tags.
//
//     auto cluster = memberd::JoinBuilder({.seeds = {"ash"}, .cluster = "prod", .keys = "keys"})
//                        .profile("wan")
//                        .tags({{"port", "7000"}})
//                        .join();
class JoinBuilder {
  public:
    explicit JoinBuilder(JoinOptions options = {}) : options_(std::move(options)) {}

    // The timing profile "lan", "local", "wan" or "pair": see DETECTION.md. All members of a
    // cluster need the same. The default is "lan", and so is an empty string.
    MEMBERD_ABI JoinBuilder& profile(std::string name);
    // From 8, the default, to 32: a higher threshold tolerates longer pauses of other members, but
    // delays deaths. All members of a cluster need the same.
    MEMBERD_ABI JoinBuilder& phi_threshold(double threshold);
    // The member's tags, which other programs read with ListedMember::tags(). They are part of the
    // request to join, so the seed never lists this member without them.
    MEMBERD_ABI JoinBuilder& tags(std::map<std::string, std::string> values);

    // Checks the settings, and does what memberd::join() does. Each call makes another member.
    [[nodiscard]] MEMBERD_ABI Cluster join() const;

  private:
    JoinOptions options_;
    std::string profile_;
    double phi_threshold_ = 8;
    std::map<std::string, std::string> tags_;
};

}  // namespace memberd
