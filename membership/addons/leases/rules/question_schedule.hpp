// Which questions a holder or a candidate asks which agents, and when. Three timers run side by
// side: for the report to the local agent, for fast extensions and grants, and for all others.
//
// Each question is numbered and remembered with its time, from which its answer counts. A question
// that comes late or is lost can cost a holder its lease, or delay a takeover, but never cause two
// holders: LeaseValidity and LeaseCandidate decide what the answers allow.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "detector/base/time.hpp"
#include "membership/addons/leases/rules/lease_holder.hpp"
#include "membership/addons/leases/rules/lease_view.hpp"
#include "membership/addons/leases/rules/store_sync.hpp"
#include "membership/addons/leases/rules/witness_messages.hpp"
#include "membership/addons/leases/rules/witnesses.hpp"

namespace memberd::failover {

class QuestionSchedule {
  public:
    // The state of the asking process, for the length of one call.
    struct Asker {
        const LeaseView& view;
        const StoreSync& store;
        const LeaseHolder& holder;
        bool is_wanted = false;  // It wants a lease.
    };

    explicit QuestionSchedule(std::uint64_t first_number) : questions_(first_number) {}

    [[nodiscard]] bool is_report_due(Instant now, const Asker& asker) const {
        return now >= report_at(asker);
    }

    // Tells the local agent, which gossips both, this process's Question::role and for how long the
    // lease store has not answered.
    Question report(Instant now, const Asker& asker, const std::string& role);

    // Asks the local agent for a verdict; see StoreClearance.
    Question ask_verdict(Instant now, const StoreUse& use);

    // Each appends the questions that are due.
    void add_fast_questions(Instant now, const Asker& asker, std::vector<Question>& out);
    void add_questions(Instant now, const Asker& asker, std::vector<Question>& out);

    // Removes and returns the question that this answers. Nothing if it is unknown or too old.
    std::optional<Questions::Asked> on_answer(const Answer& answer);

    [[nodiscard]] Instant wake_at(const Asker& asker) const;

    // Makes the next add_questions() due.
    void ask_at_once(Instant now) { ask_at_ = now; }

    // A changed record may have become fast, or this process its holder.
    void on_entries_changed(Instant now);

    // Tells the agents of these members that this process no longer holds the lease `key`. The
    // notice is repeated until each has answered, or a timeout has passed.
    void notify_of_end(Instant now,
                       const std::string& key,
                       const std::vector<std::string>& members);

    [[nodiscard]] bool is_notifying() const { return !unnotified_.empty(); }

  private:
    using Ask =
        std::function<void(Question::Kind kind, const std::string& member, const std::string& key)>;

    [[nodiscard]] Instant report_at(const Asker& asker) const {
        return asker.holder.is_held() || asker.is_wanted ? report_at_
               : asker.view.standbys.awaits_data_id()    ? ask_id_at_
                                                         : kNever;
    }

    void ask_for_grants(Instant now, const LeaseView& view, const Ask& ask);

    Questions questions_;
    Instant report_at_;
    Instant ask_id_at_;  // of a report without a role, whose answer has the agent's id
    Instant ask_fast_at_;
    Instant ask_at_;
    std::set<std::string> unnotified_;  // members that don't know yet that `lost_key_` has ended
    std::string lost_key_;
    Instant notify_until_;
};

}  // namespace memberd::failover
