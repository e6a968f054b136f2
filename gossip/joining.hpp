// Coming, going, and finding one another again: joins and refusals, names that two claim, leaving
// with acknowledgement, and the endless contact with seeds and with the dead.
// Rules: PROTOCOL.md, "Joining", "Two members with one name" and "Leaving".
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "gossip/anti_entropy.hpp"
#include "gossip/claims.hpp"
#include "gossip/core.hpp"
#include "gossip/services.hpp"

namespace memberd {

class Joining {
  public:
    Joining(Core& core, Claims& claims, AntiEntropy& anti_entropy, Services& services)
        : core_(core),
          claims_(claims),
          anti_entropy_(anti_entropy),
          services_(services) {}

    void start();
    void set_seeds(std::span<const Endpoint> seeds);
    void leave(bool for_restart);
    // Ends this run without telling anybody.
    void end_quietly();

    void on_join(const Message& message, const Join& join, ReplyToken token);
    void on_welcome(const Message& message, const Welcome& welcome, ReplyToken token, Row sender);
    // Believed only as the answer to a join: anybody can send one, and it can end this agent.
    void on_refuse(const Refuse& refuse, ReplyToken token);
    void on_leave(const Leave& leave, ReplyToken token);
    void on_leave_ack(const LeaveAck& ack, Row sender);
    // An answer to the check of a name.
    void on_check_ack(const Ack& ack, const Envelope& sender);
    // Somebody of another cluster or version spoke to us on `token`.
    void refuse_stranger(RefuseCode code, ReplyToken token);
    // Our own name is claimed by another run: finds out whether that one lives.
    void check_own_name(const ContestedName& contested);

    // A living member spoke to us: we are part of a cluster.
    void heard_from_member() { joined_ = joined_ || core_.table.live() > 1; }

    // A request has arrived. The first one ends the wait for a callback.
    void on_request();

    void on_contact();
    void on_join_retry();
    void on_leave_retry();
    void on_name_check(const Timer& timer);

    // This process stood still: silence during a check of a name means nothing.
    void resumed() { checks_.clear(); }

    [[nodiscard]] bool joined() const { return joined_; }

    // A seed has let us in, and so has made sure that nobody else has our name.
    [[nodiscard]] bool welcomed() const { return welcomed_; }

    // True if a join of ours is unanswered.
    [[nodiscard]] bool awaits_answer() const { return unanswered_joins_ > 0; }

    // Checks of names whose outcome still stands.
    [[nodiscard]] std::size_t check_count(Instant now) const;

  private:
    // A ping to whoever holds a name, to see whether that run lives.
    struct NameCheck {
        std::uint64_t key = 0;       // of the name
        std::uint64_t holder = 0;    // instance that holds the name
        std::uint64_t newcomer = 0;  // instance that wants it; our own when our name is contested
        Claim claim;                 // of the holder
        Endpoint endpoint;
        std::uint32_t sequence = 0;
        int pings_left = 0;
        bool approved = false;
        Instant until;
    };

    // Values of Join::wants_callback.
    static constexpr std::uint64_t kCallbackToSender = 1;
    static constexpr std::uint64_t kCallbackForSeed = 2;  // to the member in the update

    // A newcomer that this member has connected to.
    struct Callback {
        std::uint64_t instance = 0;
        Instant at;
    };

    void send_join(const Endpoint& seed);
    void refuse(RefuseCode code, std::uint64_t number, std::string_view reason, ReplyToken token);
    // Whether the newcomer may carry its name; answers it if not.
    bool admit(const Update& newcomer, ReplyToken token);
    // True if the newcomer must show first that this member can connect to it.
    bool calls_back(const Update& newcomer, ReplyToken token);
    void ask_helpers_to_call_back(const Update& newcomer);
    void call_back_for(Row seed, const Update& newcomer);
    void send_callback(const Endpoint& newcomer, bool is_fresh);
    // A seed has announced a callback. False if that is late, and the operator should be told.
    bool awaits_callback();
    void check_holder(Row holder, const Update& newcomer);
    void send_check(NameCheck& check);
    void holder_answered(std::size_t index, const Envelope& sender);
    void holder_is_silent(std::size_t index);
    void send_leave();
    void finish_leave();
    [[nodiscard]] bool is_member(const Endpoint& endpoint) const;
    void ask_seeds();
    void contact_seed();
    void contact_dead();

    Core& core_;
    Claims& claims_;
    AntiEntropy& anti_entropy_;
    Services& services_;
    std::vector<Endpoint> seeds_;
    std::vector<NameCheck> checks_;
    std::vector<Callback> callbacks_;
    Instant awaits_callback_since_ = kNever;
    std::vector<Row> leave_asked_;
    std::vector<std::uint64_t> leave_acked_;  // keys of the names
    Duration join_delay_{};
    Instant leave_until_;
    std::uint32_t leave_sequence_ = 0;
    std::uint32_t unanswered_joins_ = 0;
    std::size_t next_seed_ = 0;
    std::size_t last_seed_ = 0;  // that was asked, or the first of those that were asked together
    Row next_dead_ = 0;
    bool joined_ = false;
    bool welcomed_ = false;
    bool retry_is_set_ = false;
    bool for_restart_ = false;
    bool contact_seeds_now_ = true;
};

}  // namespace memberd
