// Tests one engine without a network. The test plays all other members (peers) and the clock.
//
// Peers answer the engine's pings by themselves, unless the test turns that off. All other messages
// of peers are sent with the hear_ functions. Peers use the engine's own view digest, so that the
// engine doesn't start to sync with them.
#pragma once

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "gossip/engine.hpp"
#include "gossip/wire/codec.hpp"

namespace memberd::tests {

inline constexpr Instant kRigStart{std::chrono::seconds(1000)};

Endpoint endpoint_at(std::uint16_t port);
Metadata metadata_of(std::string_view name, std::uint16_t port, std::uint64_t instance);
std::vector<std::uint8_t> bytes_of(const Metadata& metadata);

// Throws if a peer would discard one of the messages. Each rig calls this before it clears `out`.
void require_readable(const Output& out);

// A decoded claim about a member, as in a message.
struct Said {
    std::string name;
    Claim claim;
    std::uint32_t age_s = 0;
    std::vector<std::string> accusers;
    std::vector<std::uint8_t> metadata;
};

struct Peer {
    Metadata metadata;
    std::uint64_t generation = 1;
    std::uint32_t incarnation = 0;
    bool answers = true;
    Duration delay = std::chrono::milliseconds(1);
    std::uint32_t next_ping_ms = 0;
    double loss = 0;               // the share of its answers that get lost
    bool knows_of_removal = true;  // see EngineRig::removed_at
    // Its acks say that it has listed the engine as live since then.
    Instant lists_since = kRigStart - std::chrono::minutes(10);
    std::uint32_t record_count = 1;  // in the summary of its joins

    [[nodiscard]] Claim claim(MemberState state = MemberState::Alive,
                              std::uint32_t raised_by = 0) const {
        return {metadata.instance, generation, incarnation + raised_by, state};
    }
};

Said alive(const Peer& peer, std::uint32_t raised_by = 0);
Said dead(const Peer& peer, std::vector<std::string> accusers, std::uint32_t age_s = 0);
Said suspect(const Peer& peer, const std::string& accuser);
Said left(const Peer& peer, std::uint32_t age_s = 0);

// A claim about the engine itself.
Said about_self(MemberState state, std::uint32_t incarnation, std::uint64_t generation = 10);

// The same claim with the member's metadata, as in a sync.
Said with_metadata(Said said, const Peer& peer);
Update update_of(const Said& said);

struct Sent {
    Instant at;
    Endpoint to;
    ReplyToken reply_to = 0;
    bool fresh = false;
    std::vector<std::uint8_t> bytes;

    // The decoded message. Valid as long as `bytes`.
    [[nodiscard]] Message message() const;

    template <typename Body>
    [[nodiscard]] bool is() const {
        return std::holds_alternative<Body>(message().body);
    }

    template <typename Body>
    [[nodiscard]] Body body() const {
        return std::get<Body>(message().body);
    }

    [[nodiscard]] std::vector<Said> updates() const;
};

struct SeenChange {
    Instant at;
    ChangeKind kind = ChangeKind::State;
    std::string name;
    MemberState previous = MemberState::Left;
    Claim claim;
    bool is_new = false;
};

struct RigOptions {
    std::uint64_t generation = 10;
    std::uint64_t seed = 1;
    std::string cluster = "blue";
    Timing timing = timing_of(TimingProfile::Lan);
    Metadata self = metadata_of("self", 7000, 0xabc);
};

class EngineRig {
  public:
    explicit EngineRig(const RigOptions& options = {});

    // Adds a peer that the engine knows and holds alive. The reference stays valid.
    Peer& add(const std::string& name);
    // Adds a peer that the engine doesn't know.
    Peer& add_stranger(const std::string& name);
    // Adds `count` known peers with the names p00, p01 and so on.
    void add_many(int count);
    [[nodiscard]] Peer& peer(std::string_view name);
    [[nodiscard]] Peer& peer_at(const Endpoint& endpoint);

    [[nodiscard]] Envelope envelope_of(const Peer& peer) const;

    // --- Messages of peers ---
    void hear(std::vector<std::uint8_t> bytes, ReplyToken token = 0);
    void hear_ping(const Peer& from,
                   std::uint32_t sequence,
                   ReplyToken token,
                   const std::vector<Said>& updates = {});
    void hear_ack(const Peer& from, std::uint32_t sequence, std::uint32_t next_ping_ms = 0);
    void hear_gossip(const Peer& from, const std::vector<Said>& updates, ReplyToken token = 77);
    void hear_sync(const Peer& from, const std::vector<Said>& updates, ReplyToken token = 78);
    void hear_ping_req(const Peer& from, const PingReq& ping_req, ReplyToken token);
    void hear_nack(const Peer& from, std::uint32_t sequence);
    void hear_alive(const Peer& from, const Alive& alive);
    void hear_suspicion(const Peer& from,
                        const std::vector<const Peer*>& subjects,
                        Duration age,
                        ReplyToken token = 79);
    void hear_join(const Peer& from, ReplyToken token, const std::string& cluster = "blue");
    void hear_evidence_request(const Peer& from,
                               std::string_view subject,
                               std::uint64_t cookie,
                               ReplyToken token);
    void hear_evidence(const Peer& from,
                       std::uint64_t cookie,
                       const std::vector<EvidenceItem>& items);
    void hear_leave_ack(const Peer& from, std::uint32_t sequence);
    void hear_refuse(const Refuse& refuse);
    // Reports to the engine that the peer has refused a connection.
    void refuse(const Peer& peer);

    // --- Time ---
    void run_for(Duration length);

    // The same, but the peer connects 3 s before the end. The engine then believes the deaths that
    // it sends with hear_gossip().
    void run_until_connected(const Peer& peer, Duration length);

    // Runs until the engine sends a message of this type. Returns null if it doesn't within
    // `limit`.
    template <typename Body>
    const Sent* run_until_sent(Duration limit) {
        const std::size_t first = sent.size();
        const Instant end = now + limit;
        while (step(end)) {
            for (std::size_t i = first; i < sent.size(); ++i) {
                if (sent[i].is<Body>()) {
                    return &sent[i];
                }
            }
        }
        return nullptr;
    }

    // Runs until the next timer or answer. If there is none before `end`, sets the time to `end`
    // and returns false.
    bool step(Instant end);
    // Collects the engine's output. Call this after calling the engine directly.
    void collect();

    // --- What the engine did ---
    template <typename Body>
    [[nodiscard]] std::vector<const Sent*> all_sent(const Peer* to = nullptr) const {
        std::vector<const Sent*> found;
        for (const Sent& each : sent) {
            if (each.is<Body>() && (to == nullptr || each.to == to->metadata.endpoint)) {
                found.push_back(&each);
            }
        }
        return found;
    }

    template <typename Body>
    [[nodiscard]] std::size_t count(const Peer* to = nullptr) const {
        return all_sent<Body>(to).size();
    }

    // All claims about `name` that the engine has sent since forget_past(), in order.
    [[nodiscard]] std::vector<Said> said_of(std::string_view name, const Peer* to = nullptr) const;
    // Clears everything that was collected so far.
    void forget_past();
    [[nodiscard]] MemberState state_of(std::string_view name) const;
    [[nodiscard]] bool knows(std::string_view name) const;
    [[nodiscard]] const Notice* noticed(NoticeKind kind) const;
    // When the member entered this state, or kNever.
    [[nodiscard]] Instant time_of(std::string_view name, MemberState state) const;

    // If set, all peers hold the engine dead at this incarnation, and say so in each ack.
    std::optional<std::uint32_t> removed_at;
    MetadataPool pool;
    Instant now = kRigStart;
    Engine engine;
    Output out;
    std::vector<Sent> sent;
    std::vector<SeenChange> changes;
    std::vector<Notice> notices;
    std::vector<ProbeResult> probe_results;
    std::vector<EvidenceReply> evidence_replies;
    std::vector<HeardQuestion> failover_questions;
    std::vector<HeardAnswer> failover_answers;
    std::vector<HeardComplaint> complaints;
    std::vector<HeardKey> keys;

  private:
    struct Delivery {
        Instant at;
        std::vector<std::uint8_t> bytes;
    };

    void answer(const Sent& message);

    std::uint32_t cluster_hash_;
    Random random_{99};
    std::vector<std::unique_ptr<Peer>> peers_;
    std::vector<Delivery> deliveries_;  // by time
};

}  // namespace memberd::tests
