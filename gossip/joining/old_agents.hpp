// Keeps agents from before 0.1.0 out of the cluster (PROTOCOL.md, "Older agents").
//
// Old agents have the same protocol version, but ignore today's pings, so they would be declared
// dead again and again. Their own pings have one element more, which identifies them.
//
// A join or welcome whose field `edition` is 0 may come from an old agent. Unless its sender is
// already a live member, this member defers the message and sends two pings, one in today's form
// and one in the old form. An old agent answers only the second.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "gossip/claims/claims.hpp"
#include "gossip/core/core.hpp"

namespace memberd {

class OldAgents {
  public:
    // A join or welcome that is deferred until its sender's version is known.
    struct Waiting {
        std::uint64_t sender = 0;  // boot id
        ReplyToken token = kNoReplyToken;
        std::vector<std::uint8_t> bytes;
        Endpoint endpoint;
        int asked = 0;        // how often this member has sent the pair of pings
        int old_answers = 0;  // how many pings in the old form the sender has answered
        Instant until;        // when the deferred message is dropped
    };

    OldAgents(Core& core, Claims& claims) : core_(core), claims_(claims) {}

    // True if the message must not be handled: its sender is an old agent, or may be one.
    bool intercept(const Message& message, ReplyToken token, Bytes bytes);

    // Handles the ack to a ping that tests whether its receiver predates 0.1.0.
    void on_ack(const OpenPing& ping, const Envelope& sender);

    // A deferred message whose sender has proved to be no old agent. The caller handles it now.
    std::optional<Waiting> take_cleared();

    // True for the boot id of an old agent.
    [[nodiscard]] bool is_old(std::uint64_t instance) const;

  private:
    std::vector<Waiting>::iterator find(const Envelope& sender);
    bool defer(const Message& message, ReplyToken token, Bytes bytes);
    void send_version_pings(Waiting& waiting);
    void refuse(const Envelope& sender, ReplyToken token);
    void leave_old_cluster(const Endpoint& from);

    Core& core_;
    Claims& claims_;
    std::vector<std::uint64_t> known_;  // boot ids of old agents, the latest last
    std::vector<Waiting> waiting_;      // at most one for each sender
    // Messages whose senders have passed the check; see take_cleared().
    std::vector<Waiting> cleared_;
};

}  // namespace memberd
