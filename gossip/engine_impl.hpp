// For engine.cpp and engine_impl.cpp only.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "gossip/anti_entropy.hpp"
#include "gossip/claims.hpp"
#include "gossip/clocks.hpp"
#include "gossip/core.hpp"
#include "gossip/detection.hpp"
#include "gossip/engine.hpp"
#include "gossip/evidence_exchange.hpp"
#include "gossip/isolation.hpp"
#include "gossip/joining.hpp"
#include "gossip/lease_exchange.hpp"
#include "gossip/old_agents.hpp"
#include "gossip/removal.hpp"
#include "gossip/services.hpp"
#include "gossip/table/recently_sent.hpp"

namespace memberd {

// A ring digest counts for the agreement this long after it was heard.
inline constexpr Duration kDigestsHeardFor = std::chrono::seconds(15);

// So many floods need not keep the gap to one another: of deaths and leaves, and of other news.
inline constexpr std::size_t kDepartureFloodsAtOnce = 5;
inline constexpr std::size_t kFloodsAtOnce = 3;

// The parts and the order in which they are asked.
class EngineImpl {
  public:
    EngineImpl(EngineConfig config,
               const Profile& self,
               std::uint64_t generation,
               ProfilePool& pool,
               std::uint64_t seed,
               Instant now);

    ~EngineImpl() { core.release_retired(); }

    EngineImpl(const EngineImpl&) = delete;
    EngineImpl& operator=(const EngineImpl&) = delete;

    // Every input begins and ends with these.
    void begin(Instant now, Output& out);
    void end();

    // Does the work of an input, unless the engine has stopped.
    template <typename Work>
    void run(Instant now, Output& out, const Work& work) {
        if (!core.has_stopped) {
            begin(now, out);
            work();
            end();
        }
    }

    // Announces them, if they change the profile. Requires that it stays valid.
    void announce(const Attributes& attributes);
    void receive(ReplyToken token, Bytes bytes);
    void handle(const Message& message, ReplyToken token);
    void dispatch(const Message& message, ReplyToken token, Row sender);
    void probing(const Message& message, ReplyToken token, Row sender);
    void on_complaint(const Complaint& complaint, Row sender);
    void on_key(const NewKey& key, Row sender);
    void apply_updates(const Message& message, Row sender);
    [[nodiscard]] bool is_doubtful(const Update& update, Row teller);
    void enlighten(const Message& message, ReplyToken token, Row sender);
    void tell(const std::vector<Row>& members,
              const Message& message,
              ReplyToken token,
              Row sender,
              bool same_run);
    [[nodiscard]] bool others_will_tell(Row dead) const;
    void choose(std::size_t count, std::vector<Row>& members);
    [[nodiscard]] std::vector<Row> listeners();
    [[nodiscard]] bool was_told(Row listener, const std::vector<Row>& news);
    void fire(Instant now);
    void fire(const Timer& timer);
    void flush();
    void set_flush();
    void pass_events();
    void complete_changes();
    void note_digest(Row sender, std::uint64_t ring_digest);
    void compare_clocks(const Ack& ack, Duration round_trip, Row sender);
    void on_ack(const Ack& ack, const Message& message, Row sender);
    [[nodiscard]] bool says_we_are_dead(const Message& message) const;
    void on_caller_timeout(std::uint32_t sequence);
    [[nodiscard]] bool is_unasked(const Message& message, ReplyToken token) const;
    Row find_sender(const Envelope& envelope);

    struct DigestHeard {
        Row member = kNoRow;
        std::uint64_t ring_digest = 0;
        Instant at;
    };

    Core core;
    Removal removal;
    Isolation isolation;
    Claims claims;
    AntiEntropy anti_entropy;
    Services services;
    OldAgents old_agents;
    Joining joining;
    EvidenceExchange evidence;
    LeaseExchange failover;
    Detection detection;
    std::vector<DigestHeard> digests;
    RecentlySent told;
    Clocks clocks;
    // A new profile would end the wait to be reached, so it follows the return.
    std::optional<Attributes> deferred_attributes;
    std::size_t known_changes = 0;  // in Output::changes, from earlier inputs
    Instant flush_at = kNever;
    // When the last floods began, the latest first.
    std::array<Instant, kDepartureFloodsAtOnce> floods = {
        Instant::min(), Instant::min(), Instant::min(), Instant::min(), Instant::min()};
};

}  // namespace memberd
