// The holder's side of a lease: which record it holds, what it writes there, and by when its
// command must stop. lease_machine.hpp documents the forwarded functions.
//
// A process is the holder exactly while the view shows a `held` or `stuck` record of its run. Each
// write of that record is conditional on the revision last read. LeaseValidity learns of the write
// before it is sent, so the deadlines hold whether or not the store applies it.
//
// While the store is away, witnesses keep the lease valid: they are agents that extend it, by
// keeping candidates waiting. A fast lease also needs fast extensions from two of three agents, and
// in return candidates may take it over sooner. README.md has both rules.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "detector/base/time.hpp"
#include "membership/addons/leases/rules/job_failure.hpp"
#include "membership/addons/leases/rules/lease_record.hpp"
#include "membership/addons/leases/rules/lease_validity.hpp"
#include "membership/addons/leases/rules/lease_view.hpp"
#include "membership/addons/leases/rules/store.hpp"
#include "membership/addons/leases/rules/store_sync.hpp"
#include "membership/addons/leases/rules/witness_messages.hpp"
#include "membership/addons/leases/rules/witnesses.hpp"

namespace memberd::failover {

class LeaseHolder {
  public:
    explicit LeaseHolder(const StoreProperties& store) : validity_(store) {}

    // The write of the record that acquires the lease `key`.
    Transaction write_acquisition(Instant now, const LeaseView& view, const std::string& key);

    // Makes this process the holder of `key` if its run wrote that record, even if the reply to the
    // write was lost. False if the record is another run's, is free, or is missing.
    bool adopt_own_record(Instant now, const LeaseView& view, const std::string& key);

    // The process is no longer the holder.
    void on_lease_lost();

    [[nodiscard]] bool is_held() const { return held_.has_value(); }

    // These three require is_held().
    [[nodiscard]] const std::string& key() const { return held_->key; }

    // Nothing if no request to the store is due. An empty transaction only reads.
    std::optional<Transaction> next_transaction(Instant now, LeaseView& view, StoreSync& store);
    [[nodiscard]] Instant next_transaction_at(const LeaseView& view, const StoreSync& store) const;

    // Cancels a release while the holder relies on extensions, since no candidate would see it.
    void on_store_failure(Instant now, const StoreSync& store);

    // Whether the holder still wants to keep candidates out. After a job, it does until the store
    // says `done`, or a candidate would run the job again.
    [[nodiscard]] bool must_keep() const { return !is_releasing_ || has_done_job_; }

    [[nodiscard]] bool needs_extensions(Instant now) const;
    [[nodiscard]] bool needs_fast_extensions(Instant now) const;

    [[nodiscard]] std::vector<std::string> members_to_ask() const {
        return validity_.members_to_ask();
    }

    // Both ignore an answer about a lease that this process doesn't hold.
    void on_extension(Instant now, const Questions::Asked& asked, const Answer& answer);
    void on_fast_extension(Instant now, const Questions::Asked& asked, const Answer& answer);

    [[nodiscard]] Instant ttl_start(Instant now) const;
    [[nodiscard]] Instant stop_at(Instant now) const;
    [[nodiscard]] Instant kill_at(Instant now) const;
    [[nodiscard]] bool may_start(Instant now) const;
    [[nodiscard]] std::string stop_reason(Instant now) const;
    [[nodiscard]] bool relies_on_extensions(Instant now, const StoreSync& store) const;

    [[nodiscard]] std::uint64_t token() const { return held_ ? held_->token : 0; }

    void release() { is_releasing_ = held_.has_value(); }

    [[nodiscard]] bool is_releasing() const { return is_releasing_; }

    void set_stuck(std::optional<Stuck> stuck) { stuck_ = std::move(stuck); }

    [[nodiscard]] bool is_stuck() const { return stuck_.has_value(); }

    [[nodiscard]] bool has_written_stuck(const LeaseView& view) const;

    void on_job_ended(Instant now, const LeaseView& view, const std::string& failure);

    [[nodiscard]] bool has_done_job() const { return has_done_job_; }

    [[nodiscard]] std::optional<MoveRequest> requested_move(const LeaseView& view) const;
    void refuse_move(const LeaseView& view, const std::string& member);

  private:
    struct Held {
        std::string key;
        std::uint64_t revision = 0;
        std::uint64_t token = 0;
    };

    Transaction write_held(Instant now,
                           const LeaseView& view,
                           const Held& record,
                           const Witnesses& witnesses);
    Transaction write_renewal(Instant now, const LeaseView& view);
    Transaction write_free(Instant now, LeaseView& view);
    Transaction write_stuck(const LeaseView& view);
    [[nodiscard]] Instant renew_at(const LeaseView& view, const StoreSync& store) const;

    std::optional<Held> held_;
    LeaseValidity validity_;
    bool is_releasing_ = false;  // only while `held_`
    bool has_done_job_ = false;  // also if it has failed
    std::optional<JobFailure> failure_;
    std::optional<Stuck> stuck_;
    std::uint64_t refused_move_ = 0;  // the revision of the move request that was refused
};

}  // namespace memberd::failover
