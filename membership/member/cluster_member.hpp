// This member of the cluster: the engine in AgentCore, the parts that react to it, and their loop.
//
// These parts need no socket, file or thread. A host passes in its network and its add-ons: the
// agent, a program that has called join(), and the simulator are such hosts.
#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "gossip/core/output.hpp"
#include "gossip/wire/transport.hpp"
#include "membership/member/bootstrap/advertise_address.hpp"
#include "membership/member/bootstrap/bootstrap.hpp"
#include "membership/member/bootstrap/known_peers.hpp"
#include "membership/member/bootstrap/seed_watch.hpp"
#include "membership/member/cordons.hpp"
#include "membership/member/core/core.hpp"
#include "membership/member/core/own_metadata.hpp"
#include "membership/member/departure.hpp"
#include "membership/member/diagnosis/absent_members.hpp"
#include "membership/member/diagnosis/link_announcer.hpp"
#include "membership/member/diagnosis/peer_faults.hpp"
#include "membership/member/diagnosis/self_check.hpp"
#include "membership/member/diagnosis/silence_watch.hpp"
#include "membership/member/diagnosis/used_peers.hpp"
#include "membership/member/loop_hooks.hpp"
#include "membership/member/view_updater.hpp"
#include "membership/member/weights/weight_balancer.hpp"
#include "membership/os/inbox.hpp"

namespace memberd {

class ClusterMember {
  public:
    // One iteration reads at most this many messages, for at most this long. Further messages wait,
    // so that peers can't starve local programs.
    static constexpr std::size_t kMessagesPerIteration = 1000;
    static constexpr Duration kReceivingMax = std::chrono::milliseconds(30);
    static constexpr Duration kTickInterval = std::chrono::seconds(1);

    // The host sets this before the first step. What it points to must outlive the last step.
    struct Host {
        // Null if a hook sends the messages. The host then calls the steps of run_once() itself.
        Transport* transport = nullptr;
        Instant (*clock)() = nullptr;  // null: the time stands still during an iteration
        std::vector<LoopHooks*> hooks;
    };

    // `attributes` must be those with which the engine was created. A worker thread returns large
    // rings through `inbox`, which may be null. `agent_core` and `systemd` must outlive this
    // object.
    ClusterMember(AgentCore& agent_core,
                  Attributes attributes,
                  const ServiceNotifier& systemd,
                  std::shared_ptr<Inbox> inbox);

    // Starts to maintain the view and the events for programs. Only large simulations omit this
    // call, to save memory.
    void begin_view(Instant first_tick);

    [[nodiscard]] bool has_view() const { return next_tick_ != kNever; }

    // One iteration. Call this when something has arrived, and at next_deadline(). `late` is how
    // much later than planned it runs.
    void run_once(const Moment& now, Duration late);

    // The steps of run_once(), in their order. The simulator lets time pass between them.
    void set_time(const Moment& now);
    void resume(Duration gap);
    void receive(const Received& message);
    void learn(const LinkEvent& event);
    void fire_timers();
    void advance();
    void end_iteration();

    // Sends the engine's messages, applies its changes, and clears AgentCore::out. Each step does
    // this; a host does it after its own calls into the engine.
    void carry_out();
    // The part of carry_out() that applies the engine's changes of members to the programs' view.
    void apply_changes();
    // Applies pending changes to the view that programs see. Call this before answering a request.
    void settle();

    [[nodiscard]] Instant next_deadline() const;

    Host host;
    AgentCore& core;
    OwnMetadata metadata;
    AdvertiseAddress address;
    Bootstrap bootstrap;
    SeedWatch seed_watch;
    SilenceWatch silence;
    SelfCheck self_check;
    ViewUpdater view;
    UsedPeers used_peers;
    LinkAnnouncer links;
    PeerFaults peer_faults;
    Cordons cordons;
    KnownPeers peers;
    AbsentMembers absent;
    Departure departure;
    WeightBalancer shares;

  private:
    [[nodiscard]] Instant read_clock() const { return host.clock ? host.clock() : core.now; }

    void call_hooks(void (LoopHooks::*hook)()) const;
    [[nodiscard]] bool receive_messages();
    void on_notice(const Notice& notice);
    void tick();

    Instant next_tick_ = kNever;  // when tick() is next due; kNever until begin_view()
    // Counts the requests of peers, which show that they reach this member.
    std::uint64_t requests_received_ = 0;
};

}  // namespace memberd
