// Finds the cluster: contacts the seeds, keeps their addresses up to date, and serves `memberctl
// join`.
//
// The caller resolves the names of names_due(), and passes the results to on_resolved().
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "gossip/wire/endpoint.hpp"
#include "gossip/wire/transport.hpp"
#include "membership/member/bootstrap/advertise_address.hpp"
#include "membership/member/bootstrap/join_attempt.hpp"
#include "membership/member/bootstrap/refusals.hpp"
#include "membership/member/bootstrap/seeds.hpp"
#include "membership/member/bootstrap/unmet_seeds.hpp"
#include "membership/member/core/core.hpp"
#include "membership/member/core/pending.hpp"
#include "membership/os/resolver.hpp"

namespace memberd {

class Bootstrap {
  public:
    // Both must outlive this object.
    Bootstrap(AgentCore& core, AdvertiseAddress& address);

    // Asks all seeds to let this member in. The engine keeps trying.
    void contact();
    // Reloads the seeds: those of the configuration, and those that `memberctl join` has added.
    void renew();
    // Replaces the addresses that this member dials besides its seeds.
    void set_former_peers(std::vector<Endpoint> peers);

    [[nodiscard]] UnmetSeeds& unmet_seeds() { return unmet_; }

    [[nodiscard]] const UnmetSeeds& unmet_seeds() const { return unmet_; }

    [[nodiscard]] std::vector<HostPort> names_due() { return seeds_.due(core_.now); }

    void on_resolved(const Resolver::Answer& answer);

    // The notices Joined, JoinRefused and StrangerRefused.
    void on_notice(const Notice& notice);
    // Notes why the agent at `from` refuses this one, or that no process listens there.
    void note_refusal(const Endpoint& from, const std::string& reason);
    // A peer has closed a connection in the key handshake, which carries no reason. Guesses one.
    void note_key_refusal(const Endpoint& from);
    // True if the message is a refusal from a foreign cluster that only `memberctl join` has named.
    // The caller must drop it, or the engine would take it for its own cluster's refusal, and stop.
    [[nodiscard]] bool take_foreign_refusal(const Received& message);

    // The requests `join` and `join_forget`.
    void serve_join(const Requester& requester, const local::Request& request);
    void serve_join_forget(const Requester& requester, const local::Request& request);

    // Answers the joins that have ended. Call this in each iteration.
    void advance();
    // Warns now and then if no seed answers. Call this once a second.
    void warn_if_alone();
    // Makes this member ready once its only peer has been unreachable for 30 s. Kubernetes keeps
    // the pod of a lost node in the headless Service's name, so the replacement pod would otherwise
    // wait for that seed for ever. Call this once a second.
    void watch_lost_peer();
    [[nodiscard]] Instant next_deadline() const;

    // True if this member has seeds, but none has ever admitted it.
    [[nodiscard]] bool waits_for_seed() const;

    // What this member knows of its seeds and of the peers of its last run.
    enum class Contacts : std::uint8_t {
        AllMet,      // each is this member or in its table, in any state
        NoneSilent,  // the others have answered, refuse connections, or have no address
        SomeSilent,
    };
    [[nodiscard]] Contacts contacts() const;
    // The agent at this address has answered a request, or no agent listens there.
    void note_answer(const Endpoint& from);

    // True once this member has found its cluster, or has no seeds but itself and a lost peer. The
    // member stays ready, because otherwise a network partition would take every pod out of
    // service.
    [[nodiscard]] bool is_ready() const { return was_ready_ || !waits_for_seed(); }

    // Why a seed can't admit this agent, without a full stop. Empty if no reason is known.
    [[nodiscard]] std::string obstacle() const;

    // True if a live member has this address. The table of the last run alone doesn't show that.
    [[nodiscard]] bool is_member(const Endpoint& endpoint) const;
    // The seeds and former peers that are members, and that this member doesn't ping regularly.
    [[nodiscard]] std::vector<Endpoint> spent_seeds() const;
    [[nodiscard]] Document seeds_document() const;

    [[nodiscard]] const std::vector<Seed>& seeds() const { return seeds_.seeds(); }

    [[nodiscard]] bool has_seeds() const { return !seeds_.seeds().empty(); }

  private:
    struct Join {
        Requester requester;
        JoinAttempt attempt;
        std::uint32_t alive_before = 0;  // live members when it began
        bool has_worked = false;
    };

    struct Reason {
        std::string text;
        Instant at;
    };

    // Why a seed refuses this agent, or can't be reached. Empty unless that was seen lately.
    [[nodiscard]] std::string reason_of(const Endpoint& seed) const;
    [[nodiscard]] std::optional<Endpoint> sole_unreachable_peer() const;
    void note_reason(const Endpoint& from, const std::string& reason);
    void on_refusal(const Notice& notice);
    [[nodiscard]] bool detect_final_refusal(const Notice& refusal);
    void end_join(const Join& join);
    [[nodiscard]] std::vector<Endpoint> lasting_seeds() const;

    AgentCore& core_;
    AdvertiseAddress& address_;
    Seeds seeds_;
    UnmetSeeds unmet_;
    Refusals refusals_;
    std::map<Endpoint, Reason> reasons_;  // kept until this member has joined
    std::set<Endpoint> answered_;
    bool was_ready_ = false;
    std::optional<Endpoint> unreachable_peer_;
    Instant unreachable_since_;
    std::string obstacle_;
    std::string logged_refusal_;
    Instant next_refusal_log_ = Instant::min();
    Instant next_stranger_log_ = Instant::min();
    Instant next_key_log_ = Instant::min();
    Instant next_alone_log_;
    Pending<Join> joins_;
    std::vector<Endpoint> wrong_addresses_;  // those that failed joins have asked
};

}  // namespace memberd
