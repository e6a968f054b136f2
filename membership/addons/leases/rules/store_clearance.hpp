// Whether a lease may begin, as far as other lease stores are concerned: see store_claims.hpp. The
// process asks its own agent, one question at a time, and only the latest question's answer counts.
//
// Failover must work without an agent, so silence clears a candidate too, unless the agent's last
// verdict has named a rival.
#pragma once

#include <optional>
#include <string>

#include "detector/base/time.hpp"
#include "membership/addons/leases/rules/store_claims.hpp"
#include "membership/addons/leases/rules/witness_messages.hpp"

namespace memberd::failover {

class StoreClearance {
  public:
    // `use` has neither store nor claim yet. Without an agent, no candidate waits for a verdict.
    StoreClearance(StoreUse use, bool has_agent);

    // StoreReply::identity. Until the store has told one, this class asks and restricts nothing.
    void set_store(const std::string& identity);

    // `need` is None, Wanted or Held. Call this before next_use() and allows().
    void update(Instant now, StoreClaim need);

    // What to tell the agent now, if anything. on_asked() must follow.
    [[nodiscard]] std::optional<StoreUse> next_use(Instant now) const;
    void on_asked(Instant now, const Question& question);
    void on_answer(Instant now, const Answer& answer);

    [[nodiscard]] bool is_cleared() const { return is_cleared_ || use_.store.empty(); }

    // A process that has stalled must ask again, because its agent may have dropped its claim.
    [[nodiscard]] bool allows(Instant now) const;

    // True while a candidate's wait must not end, because it waits only for its agent's verdict.
    [[nodiscard]] bool delays(Instant now) const { return now < delayed_until_; }

    // True until the agent knows that the claim has ended. It would block others for seconds.
    [[nodiscard]] bool is_busy() const;

    // The member whose claim in another store blocks this candidate. Empty: none.
    [[nodiscard]] const std::string& rival() const { return rival_; }

    [[nodiscard]] Instant wake_at() const;

  private:
    StoreUse use_;  // with the present claim
    StoreClaim told_ = StoreClaim::None;
    bool expects_answer_;
    bool is_agent_answering_ = false;
    bool is_cleared_ = false;
    std::string rival_;
    std::uint64_t question_ = 0;  // the number of the latest
    Instant asked_at_;
    Instant ask_at_;
    Instant unanswered_since_ = kNever;
    Instant pending_since_ = kNever;
    Instant delayed_until_;
};

}  // namespace memberd::failover
