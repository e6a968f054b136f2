// Joins a cluster through seeds, admits newcomers, and decides between two members with one name. A
// member also keeps contacting missing seeds and dead members, so that a partitioned cluster merges
// again (PROTOCOL.md, "Joining" and "Two members with one name").
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "gossip/anti_entropy/anti_entropy.hpp"
#include "gossip/anti_entropy/list_check.hpp"
#include "gossip/claims/claims.hpp"
#include "gossip/core/core.hpp"
#include "gossip/dissemination/services.hpp"
#include "gossip/joining/callbacks.hpp"

namespace memberd {

// Invariants:
// * A seed gives a live member's name to a newcomer at another address only after a name check: the
//   seed has pinged that member, and has got no ack from it.
// * A welcome or a refuse counts only while a join is unanswered.
class Joining {
  public:
    Joining(Core& core,
            Claims& claims,
            OwnClaim& own_claim,
            AntiEntropy& anti_entropy,
            const ListCheck& list_check,
            Services& services)
        : core_(core),
          claims_(claims),
          own_claim_(own_claim),
          anti_entropy_(anti_entropy),
          list_check_(list_check),
          services_(services),
          callbacks_(core) {}

    void start();
    void set_seeds(std::span<const Endpoint> seeds);

    void on_join(const Message& message, const Join& join, ReplyToken token);
    void on_welcome(const Welcome& welcome, ReplyToken token, Row sender);
    void on_refuse(const Refuse& refuse, ReplyToken token);
    // Handles the ack to a name check.
    void on_check_ack(const Ack& ack, const Envelope& sender);
    // Answers a message from another cluster or protocol version.
    void refuse_incompatible(RefuseCode code, ReplyToken token);
    // Pings another agent that claims this member's name, to learn whether that agent is alive.
    void check_own_name(const ContestedName& contested);

    // A message from a live member shows that this member is part of a cluster.
    void heard_from_member() { joined_ = joined_ || core_.table.live() > 1; }

    // Call this after loading the last run's member table. This member then sends joins even to
    // seeds that the table lists as alive, until a peer answers.
    void await_peer() { has_inherited_peers_ = true; }

    [[nodiscard]] bool awaits_peer() const { return has_inherited_peers_ && !joined_; }

    // Call this for each incoming request. The first one proves that peers can connect to this
    // member. If a seed has deferred the join for lack of that proof, this member joins again.
    void on_request();

    void on_contact();
    void on_join_retry();
    void on_name_check(const Timer& timer);

    // A member that resumes from a pause drops its checks of contested names. It may have missed
    // the ack of the live member that has the name, and would give that name to a newcomer.
    void on_resume() { checks_.clear(); }

    [[nodiscard]] bool joined() const { return joined_; }

    // True once a seed has admitted this member, and so has checked that its name is free.
    [[nodiscard]] bool welcomed() const { return welcomed_; }

    [[nodiscard]] bool awaits_answer() const { return unanswered_joins_ > 0; }

    // The name checks that are running, or whose result is still valid.
    [[nodiscard]] std::size_t check_count(Instant now) const;

  private:
    // Pings the member that has a contested name. A newcomer gets the name only if no ack arrives.
    struct NameCheck {
        std::uint64_t key = 0;  // the hash of the contested name
        Claim claim;            // the claim of the process that is pinged
        // The boot id of the process that wants the name. That is this member if its own name is
        // contested.
        std::uint64_t newcomer = 0;
        Endpoint endpoint;           // where the pings go
        std::uint32_t sequence = 0;  // shared by all pings of the check
        int pings_left = 4;          // 0 once the check has its result
        bool approved = false;       // the result: the pinged process is gone, so the name is free
        Instant until{};             // when the check and its result expire
    };

    void send_join(const Endpoint& seed);
    [[nodiscard]] bool must_refuse_version(const Join& join, const Update& newcomer) const;
    void refuse_version(const Update& newcomer, ReplyToken token);
    // Returns true if the newcomer may use its name. Otherwise this seed answers with a refuse,
    // unless the join is its own.
    bool admit(const Update& newcomer, ReplyToken token);
    void refuse_name(const Update& newcomer, Row holder, ReplyToken token);
    // Records that a seed has deferred this member's join until a peer has connected back to it.
    // Returns false if no peer has done so within kCallbackLate; the caller then warns the
    // operator.
    bool await_callback();
    void begin_check(Row name, const Claim& holder, std::uint64_t newcomer, Endpoint at);
    void send_check(NameCheck& check);
    void holder_answered(std::size_t index, const Envelope& sender);
    void holder_is_silent(std::size_t index);
    [[nodiscard]] bool is_member(const Endpoint& endpoint) const;

    [[nodiscard]] bool needs_seeds() const { return !joined_ || list_check_.needs_seeds(); }

    void ask_seeds();
    void contact_seed();
    void contact_dead();
    void ping_dead(Row member);

    Core& core_;
    Claims& claims_;
    OwnClaim& own_claim_;
    AntiEntropy& anti_entropy_;
    const ListCheck& list_check_;
    Services& services_;
    std::vector<Endpoint> seeds_;
    std::vector<NameCheck> checks_;
    Callbacks callbacks_;
    Instant awaits_callback_since_ = kNever;  // when a seed first deferred this member's join
    Duration join_delay_{};  // the pause before the next join, which doubles up to a limit
    std::uint32_t unanswered_joins_ = 0;
    std::size_t next_seed_ = 0;  // the index in `seeds_` at which the round robin continues
    // Where the latest batch of joins began, so that it can be repeated.
    std::size_t last_seed_ = 0;
    Row next_dead_ = 0;                 // where the round robin over the dead members continues
    bool is_reached_ = false;           // a request of any peer has arrived
    bool has_inherited_peers_ = false;  // see await_peer()
    bool joined_ = false;               // this run has been in contact with another live member
    bool welcomed_ = false;             // a seed has admitted this run
    bool retry_is_set_ = false;         // a JoinRetry timer is set
    // The periodic contact alternates between seeds and dead members.
    bool contact_seeds_now_ = true;
};

}  // namespace memberd
