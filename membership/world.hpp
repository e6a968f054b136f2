// A simulated cluster, to test programs that join() one: no ports, no threads and no waiting.
//
//     memberd::World world;
//     auto first = memberd::join({.name = "m0", .world = &world});
//     auto second = memberd::join({.name = "m1", .seeds = {"m0:7748"}, .world = &world});
//     world.run_for(1s);
//     world.kill("m0");
//     assert(world.run_until([&] { return !second.view().find("m0")->is_on_ring(); }, 3s));
//
// Time passes only in run_for() and run_until(), so join() doesn't wait for a seed. All callbacks
// run inside these two functions, so a test needs no locks. The same random seed gives the same
// run. Link the target memberd::testing.
//
// A simulated member's services have an unreachable address, such as 10.0.0.7. If the program under
// test must really connect to its peers, join with {.advertise = "127.0.0.1:7748"}, which puts the
// services on loopback.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "membership/cluster.hpp"

namespace memberd {

class World {
  public:
    explicit World(std::uint64_t seed = 1);
    World(const World&) = delete;
    World& operator=(const World&) = delete;
    // Destroy all members before their World.
    virtual ~World();

    void run_for(std::chrono::nanoseconds time);
    // Runs until `condition`, checked after each event, is true. Returns false after `limit`.
    bool run_until(const std::function<bool()>& condition, std::chrono::nanoseconds limit);

    // These throw ClusterError if there has never been a member of that name.
    //
    // Like kill -9: the member sends nothing any more. Its Cluster keeps the last view.
    void kill(const std::string& member);
    // Like SIGSTOP, until heal(). The member's Cluster keeps the last view, and can't register.
    void freeze(const std::string& member);
    // No message passes between these two, until heal().
    void cut(const std::string& a, const std::string& b);
    // Delays each message to and from the member by `delay`, until heal().
    void slow(const std::string& member, std::chrono::nanoseconds delay);
    // This share of the packets to and from the member is lost, such as 0.2, until heal(). TCP
    // sends them again, so messages come late, or not at all.
    void lose(const std::string& member, double share);
    void heal();

  private:
    friend class JoinBuilder;

    struct Network;

    // Virtual, so that programs which only join() needn't link this.
    virtual Cluster add(const JoinOptions& options,
                        const std::string& profile,
                        double phi_threshold,
                        const std::map<std::string, std::string>& tags);

    std::unique_ptr<Network> network_;
};

}  // namespace memberd
