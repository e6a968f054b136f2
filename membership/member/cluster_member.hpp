// This member of the cluster: the engine in AgentCore, and the parts of the agent that react to it.
//
// These parts need no socket, file or thread. The agent's loop passes them its input, and carries
// out what they leave in AgentCore. The simulator does the same with a simulated network.
//
// Each iteration of the loop calls receive() and learn() for what has arrived, then
// Engine::advance(), advance() and end_iteration(). After each of these steps but the last, the
// caller empties AgentCore::out: it sends the messages, and calls on_change() or on_notice().
#pragma once

#include <cstdint>
#include <memory>

#include "gossip/core/output.hpp"
#include "gossip/wire/transport.hpp"
#include "membership/member/bootstrap/advertise_address.hpp"
#include "membership/member/bootstrap/bootstrap.hpp"
#include "membership/member/bootstrap/known_peers.hpp"
#include "membership/member/cordons.hpp"
#include "membership/member/core/core.hpp"
#include "membership/member/core/own_profile.hpp"
#include "membership/member/departure.hpp"
#include "membership/member/diagnosis/link_announcer.hpp"
#include "membership/member/diagnosis/self_check.hpp"
#include "membership/member/diagnosis/used_peers.hpp"
#include "membership/member/view_updater.hpp"
#include "membership/member/weights/weight_balancer.hpp"
#include "membership/os/inbox.hpp"

namespace memberd {

struct ClusterMember {
    // `attributes` are those that the engine has. `inbox` as for ViewUpdater. The others must
    // outlive this object.
    ClusterMember(AgentCore& agent_core,
                  Attributes attributes,
                  const ServiceNotifier& systemd,
                  std::shared_ptr<Inbox> inbox);

    void receive(const Received& message);
    void learn(const LinkEvent& event);

    void on_change(const Change& change) {
        address.on_change(change);
        view.on_change(change);
        cordons.on_change(change);
    }

    void on_notice(const Notice& notice);

    void advance();
    // Call this once a second. `requests_received` counts the requests from other members so far.
    void tick(std::uint64_t requests_received);
    void end_iteration();
    // Applies pending changes to the view that programs see. Call this before answering a request.
    void settle();

    [[nodiscard]] Instant next_deadline() const;

    AgentCore& core;
    OwnProfile profile;
    AdvertiseAddress address;
    Bootstrap bootstrap;
    SelfCheck self_check;
    ViewUpdater view;
    UsedPeers used_peers;
    LinkAnnouncer links;
    Cordons cordons;
    KnownPeers peers;
    Departure departure;
    WeightBalancer shares;
};

}  // namespace memberd
