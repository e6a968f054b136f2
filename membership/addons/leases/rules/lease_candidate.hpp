// When a candidate may acquire a lease. The safety rule is holder_stopped_at(); priorities, backoff
// and `move` only add delays to it. lease_machine.hpp documents the forwarded functions.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "membership/addons/leases/rules/fast_takeover.hpp"
#include "membership/addons/leases/rules/lease_view.hpp"
#include "membership/addons/leases/rules/witnesses.hpp"

namespace memberd::failover {

// What a candidate of a service would do if the holder failed now.
enum class Standing : std::uint8_t {
    Standby,   // It would take over.
    Starting,  // It has just become a hot standby, and isn't in the in-sync set yet.
    Unfit,     // Its standby check fails.
    Stale,     // The holder is gone already, but this candidate may lack its data.
    Off        // An operator has switched the service off.
};

// How long after its latest write a holder may still run, unless a witness grants the takeover.
constexpr Duration takeover_delay_alone(const StoreProperties& store) {
    return takeover_delay(kLeaseTtl + store.extra_ttl_alone);
}

class LeaseCandidate {
  public:
    [[nodiscard]] Instant acquirable_at(const LeaseView& view, const std::string& key) const;
    Transaction acquire(Instant now,
                        const LeaseView& view,
                        const std::string& key,
                        Transaction result);
    [[nodiscard]] std::optional<Transaction> create_leases(Instant now,
                                                           const LeaseView& view) const;
    [[nodiscard]] std::optional<Transaction> request_failback(Instant now,
                                                              const LeaseView& view) const;
    [[nodiscard]] std::optional<Transaction> free_abandoned_lease(Instant now,
                                                                  const LeaseView& view) const;
    std::string find_fence_target(Instant now, const LeaseView& view);
    void track_vacancy(Instant now, const LeaseView& view, Instant measured_at);
    void rank_candidates(Instant now, const LeaseView& view);
    Priority own_priority(Instant now, const LeaseView& view);
    void track_running_job(const LeaseView& view);
    [[nodiscard]] bool is_job_done(Instant now, const LeaseView& view) const;
    [[nodiscard]] bool may_acquire_soon(Instant now, const LeaseView& view) const;
    [[nodiscard]] bool has_live_holder(Instant now, const LeaseView& view) const;
    [[nodiscard]] Standing standing(Instant now, const LeaseView& view) const;
    [[nodiscard]] std::string problem(const LeaseView& view, Instant replied_at) const;
    void set_priority(std::optional<std::int64_t> number);
    void increase_backoff();

    void set_failback(bool is_due) { is_failback_due_ = is_due; }

    void on_fenced() { fenced_.insert(fence_target_); }

    // True once for each vacancy, when the priority for that vacancy is ready to be written.
    bool pop_priority_write() { return std::exchange(must_write_priority_, false); }

    // True once after acquire(). The caller asks when the store has replied.
    bool pop_acquisition() { return std::exchange(is_acquiring_, false); }

    TakeoverGrants& grants() { return grants_; }

    FastGrants& fast_grants() { return fast_grants_; }

    [[nodiscard]] Instant vacant_since() const { return vacant_since_; }

    void forget_acquisition() { was_forced_ = was_moved_ = was_new_ = false; }

    [[nodiscard]] bool was_forced() const { return was_forced_; }

    [[nodiscard]] bool was_moved() const { return was_moved_; }

    [[nodiscard]] bool was_new() const { return was_new_; }

  private:
    [[nodiscard]] Instant holder_stopped_at(const LeaseView& view, const std::string& key) const;
    [[nodiscard]] bool needs_fence(const LeaseView& view, const std::string& key) const;
    [[nodiscard]] Instant vacant_at(const LeaseView& view, const std::string& key) const;
    [[nodiscard]] Duration random_backoff(const LeaseView& view, std::uint64_t revision) const;

    TakeoverGrants grants_;
    FastGrants fast_grants_;
    bool is_failback_due_ = false;
    bool is_acquiring_ = false;
    bool was_forced_ = false;
    bool was_moved_ = false;
    bool was_new_ = false;
    std::optional<std::int64_t> priority_;
    bool is_priority_known_ = false;  // at present
    Instant priority_known_at_;
    std::uint64_t vacancy_ = 0;           // revision of the latest record whose holder has stopped
    Instant vacant_since_;                // when this candidate learned that
    std::uint64_t measured_vacancy_ = 0;  // the vacancy for which `priority_` was measured
    bool must_write_priority_ = false;
    bool is_ranked_first_ = false;  // and all rivals have measured for the present vacancy
    Duration priority_delay_ = Duration::zero();  // the head start of better candidates
    Duration backoff_ = Duration::zero();         // limit of the random wait after a lost race
    std::int64_t awaited_job_ = 0;    // begin of the job that another holder was seen to run
    std::uint64_t fence_target_ = 0;  // revision of the record that find_fence_target() found
    Instant fence_target_since_;
    std::set<std::uint64_t> fenced_;  // revisions of records whose holders are fenced
};

}  // namespace memberd::failover
