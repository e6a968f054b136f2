// Serves questions about leases, from local programs and from other members. witness.hpp decides
// what this agent answers.
//
//     memberctl run  --->  this agent  --->  the agent that it asks about a lease
//                    <---              <---  or no answer within kWitnessTimeout
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "gossip/core/output.hpp"
#include "membership/addons/leases/lease_stores.hpp"
#include "membership/addons/leases/rules/witness.hpp"
#include "membership/member/core/core.hpp"
#include "membership/member/core/pending.hpp"

namespace memberd {

class LeaseRequests {
  public:
    // The witness needs the current time: from AgentCore::now, an extension would end too early.
    using Clock = Instant (*)();

    // `core` must outlive this object. Create it only when no earlier run of this agent can still
    // extend a lease.
    LeaseRequests(AgentCore& core, Clock clock);

    // The requests `failover_question` and `promises`.
    void serve(const Requester& requester, const local::Request& request);
    void serve_extensions(const Requester& requester, const local::Request& request);

    void on_question(const HeardQuestion& question);
    void on_answer(const HeardAnswer& answer);

    // Times out unanswered questions. Call this in each iteration.
    void advance();

    [[nodiscard]] Instant next_deadline() const { return open_.next_deadline(); }

    // The longest time for which the lease store hasn't answered a local program. Nothing if no
    // local program uses a store.
    [[nodiscard]] std::optional<Duration> store_silence() const;

    // The services under a lease that run on this machine ("active"), or wait here ("standby").
    // With "overdue": the jobs that run here, and are due again.
    [[nodiscard]] std::vector<std::string> services_as(std::string_view role) const;

    // The services whose supervisor runs here, each with the holder that it sees renew the lease.
    [[nodiscard]] std::map<std::string, std::string> supervised() const;

    // The longest time that a local candidate has been waiting for a lock. Nothing: none waits.
    [[nodiscard]] std::optional<Duration> wait_for_lock() const;

    // With the present setting and members.
    LeaseStores& stores();

  private:
    struct Open {
        Requester requester;
        std::string member;  // the witness that is asked
    };

    // A program of this machine that uses the store.
    struct StoreUser {
        Instant answered_at;  // when the store last answered it
        Instant told_at;
        std::string role;  // "active", "standby" or "lock"
        Instant role_since;
        Instant role_until;
        std::string holder;  // see Question::holder
        // Separate from `role`, because the job's next runs may wait on the same machine.
        Instant overdue_until;
    };

    void serve_claim(const Requester& requester, const local::Request& request);
    void note_user(const std::string& service, std::uint64_t silent_s, const std::string& role);
    [[nodiscard]] LeaseAnswer answer_to(const LeaseQuestion& question, const std::string& asker);
    void reply(const Requester& requester, const std::string& member, const LeaseAnswer& answer);

    AgentCore& core_;
    Clock clock_;
    const std::uint64_t clock_begin_;  // of LeaseAnswer::clock_ms; 0: unknown
    LeaseWitness witness_;
    Pending<Open> open_;
    LeaseStores stores_;
    std::map<std::string, StoreUser> store_users_;  // by service or lock
};

}  // namespace memberd
