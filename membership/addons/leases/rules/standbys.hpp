// Which standbys may take over: the in-sync set of each lease, as Kafka keeps one for each
// partition. README.md has the invariants, and chaos/model/supervisor/ checks them.
//
// Each standby writes a report on its fitness into the store. The holder reads the reports, and
// writes the set in the transactions that renew its lease, so a deposed holder can't change it.
//
// The holder drops a standby that shows no sign of life. In etcd, each standby repeats its report.
// A bucket allows only rare writes. There, the sign of life is that a witness (an agent that
// extends the holder's lease) lists the standby, which it does while the standby keeps asking it.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "detector/base/time.hpp"
#include "membership/addons/leases/rules/lease_record.hpp"
#include "membership/addons/leases/rules/store.hpp"

namespace memberd::failover {

// What a machine reports about itself.
enum class Fitness : std::uint8_t {
    Fit,       // Its standby checks pass, or it is stateless and has none.
    Unfit,     // A standby check fails, or has not passed yet.
    Failing,   // The holder runs the failing check too, so a move would cure nothing.
    Active,    // It has acquired a lease, and --on-standby hasn't demoted its program since.
    Ended,     // Its program doesn't run.
    Barred,    // It would be fit, but only `move --force` may promote it.
    Unchecked  // It has data, but no standby check that could show it to be fit.
};

// The member's last report. Nothing for a cold standby, which writes none.
std::optional<Fitness> fitness_in(const Entries& entries, const std::string& member);

// True if each hot standby that has ever reported says that it keeps no state.
bool are_all_stateless(const Entries& entries);

// What a holder says about its own program.
enum class HolderState : std::uint8_t {
    Changing,  // It is being promoted or stopped.
    Healthy,
    Sick,
    Promoting  // --on-active is at work. The store shows Changing.
};

struct InSyncSet {
    std::string run;  // of the holder that wrote it
    HolderState holder = HolderState::Changing;
    std::set<std::string> members;  // the standbys, as name_in_store() writes them

    bool operator==(const InSyncSet&) const = default;
};

// The last holder's in-sync set. Nothing if it kept none: an earlier holder's set may be outdated.
std::optional<InSyncSet> in_sync_set(const Entries& entries, const std::string& lease);

// Makes `member` the last holder of a vacant lease, with an empty in-sync set: no other machine
// may take over by itself.
void reserve_lease(const std::string& lease, const std::string& member, Transaction& transaction);

// Rewrites the in-sync set. A transaction that writes `free` must do so: such a record names no
// run, so in_sync_set() accepts only a set of the same revision.
void keep_in_sync_set(const Entries& entries, const std::string& lease, Transaction& transaction);

// `memberctl store restore` renames the runs in a lease's record and in its in-sync set. Otherwise
// a supervisor that found its own run there would resume the lease, with the old fencing token.
//
// The last holder of a restored record may be stale, so it has no right of its own to the lease. It
// becomes a member of the set instead, from which reserve_restored_lease() can remove it.
void mark_as_restored(const Entries& entries, const std::string& lease, Transaction& transaction);
bool is_restored(const std::string& run);
// True from a restore until the next acquisition, for a service with hot standbys.
bool has_restored_set(const Entries& entries, const std::string& lease);

// As reserve_lease(), if has_restored_set(). A record that isn't free stays as it is, so `member`
// still has to wait out its holder, or to fence it.
void reserve_restored_lease(const Entries& entries,
                            const std::string& lease,
                            const std::string& member,
                            Transaction& transaction);

struct StandbyRules {
    // Which candidates take over by themselves.
    enum class Takeover : std::uint8_t {
        Any,          // cold standbys and locks; they write no reports
        InSync,       // hot standbys: the last holder, and the members of its set
        InSyncOrFit,  // stateless hot standbys: also one that is fit now
        Fit           // a service that is only an address: only one that is fit now
    };
    Takeover takeover = Takeover::Any;
    // How long the holder may still count as healthy after its program has failed.
    Duration health_lag = std::chrono::seconds(3);
    bool is_unfit_normal = false;  // Only one machine can pass the checks, so unfit is no fault.
    bool needs_force = false;      // This machine never takes over by itself.
    // unfit_since() goes back to when the machine was last well, and so includes the time in which
    // its program or its supervisor didn't run.
    bool counts_downtime = false;
    // A hot standby that keeps state has no standby check. It may never have replicated, so it
    // never joins the in-sync set. It still becomes the first holder, and resumes as the last one.
    bool lacks_check = false;
};

// One machine's part, as a standby and as the holder. All `entries` are the latest known ones.
class Standbys {
  public:
    Standbys(StandbyRules rules, std::string member, std::string run, const StoreProperties& store);

    // Call it whenever the store has answered, or its watch has reported a change.
    void on_entries(Instant now, const Entries& entries);
    // The candidates that a witness lists. On a store with rare writes, only that shows them alive.
    void on_candidates(Instant now, const std::vector<std::string>& candidates);

    // Sets the fitness that this standby reports. Nothing: it leaves its report in the store as is.
    void set_fitness(Instant now, std::optional<Fitness> fitness);

    // The id of the agent's data directory. Empty: the agent has none.
    void set_data_id(const std::string& id) { data_id_ = id; }

    [[nodiscard]] bool awaits_data_id() const {
        return rules_.takeover == StandbyRules::Takeover::InSync && !data_id_;
    }

    // True if the records vouch for this member's data, but its last report came with another data
    // directory than its agent has now. So the machine may have been reinstalled.
    [[nodiscard]] bool has_lost_data() const { return data_id_ && is_stranger(); }

    [[nodiscard]] bool is_fit() const { return fitness_ == Fitness::Fit; }

    [[nodiscard]] bool is_unchecked() const { return fitness_ == Fitness::Unchecked; }

    // For the status screen. kNever unless a standby check fails now.
    [[nodiscard]] Instant unfit_since() const {
        if (is_unchecked()) {
            return kNever;
        }
        return rules_.counts_downtime && unfit_since_ != kNever ? well_at_ : unfit_since_;
    }

    // When this standby must write its report next.
    [[nodiscard]] Instant report_at(const Entries& entries) const;
    // True if an unfit standby can't correct its report `fit`, and so must stop asking witnesses.
    // On a store with rare writes, its questions would make the holder keep it in the in-sync set.
    [[nodiscard]] bool is_report_overdue(Instant now, const Entries& entries) const;
    void add_report(Instant now, Transaction& transaction);

    // Whether this candidate may acquire the lease without an operator's decision.
    [[nodiscard]] bool may_take(const Entries& entries, const std::string& lease) const;
    // Whether a live holder may be stopped so that this standby takes over.
    [[nodiscard]] bool may_replace(const Entries& entries, const std::string& lease) const;

    // True if a service with state has no record yet, so that no machine is known to have its data.
    // The operator starts the machine with the data first, and that machine reserves the first
    // lease.
    [[nodiscard]] bool is_first_applicant() const {
        return rules_.takeover == StandbyRules::Takeover::InSync && !has_seen_record_;
    }

    // Each add_to_...() adds the in-sync set to the transaction of its name. This one creates the
    // first records of a service.
    void add_to_creation(Transaction& to) const;

    void set_holder_state(Instant now, HolderState state);

    // The holder ends its term as planned, and only these standbys have confirmed its last write.
    void set_confirmed(std::set<std::string> members) { confirmed_ = std::move(members); }

    // This machine no longer holds the lease. What it knew as the holder must not outlive that.
    void on_lease_lost();

    void add_to_release(const Entries& entries, const std::string& lease, Transaction& to) const;
    void add_to_acquisition(const Entries& entries,
                            const std::string& lease,
                            Transaction& to) const;
    void add_to_renewal(const Entries& entries, const std::string& lease, Transaction& to) const;
    [[nodiscard]] bool has_set_changed(const Entries& entries, const std::string& lease) const;

    // The fitness of candidate `member`, or nothing if it wouldn't take over from this holder. A
    // candidate that writes no reports would take over, but counts as Unfit: its state is unknown.
    [[nodiscard]] std::optional<Fitness> successor_fitness(const Entries& entries,
                                                           const std::string& lease,
                                                           const std::string& member) const;

  private:
    struct Report {
        Fitness fitness = Fitness::Ended;
        std::uint64_t revision = 0;
        Instant heard_at;
        Instant unfit_since = kNever;
        bool was_listed = false;  // by a witness
    };

    [[nodiscard]] std::optional<InSyncSet> set_to_write(const Entries& entries,
                                                        const std::string& lease) const;
    [[nodiscard]] std::optional<InSyncSet> without_silent(const Entries& entries,
                                                          const std::string& lease) const;
    // True if the standby has shown no life for too long after `since`. `token` is the holder's.
    [[nodiscard]] bool is_silent(const Report& report, std::uint64_t token, Instant since) const;
    void note_holder_without_set(Instant now, const Entries& entries);
    [[nodiscard]] bool is_named_in(const Entries& entries) const;
    [[nodiscard]] bool is_stranger() const;
    [[nodiscard]] std::string own_data_id() const;
    [[nodiscard]] std::string data_id_to_report() const;

    StandbyRules rules_;
    std::string member_;
    std::string run_;
    bool has_frequent_writes_;
    std::map<std::string, Report> reports_;  // by member
    Instant observed_at_;      // The holder counts a standby's silence only up to this time.
    Instant observing_since_;  // without a gap
    std::uint64_t newest_revision_ = 0;
    Instant changed_at_;  // of `newest_revision_`
    std::optional<Fitness> fitness_;
    Instant unfit_since_ = kNever;
    Instant well_at_;  // when this machine last was a fit standby, or active
    Instant reported_at_;
    std::uint64_t setless_revision_ = 0;  // the newest renewal of a holder that keeps no set
    bool has_fallen_behind_ = false;      // behind a holder that keeps no in-sync set
    HolderState holder_state_ = HolderState::Changing;
    Instant healthy_since_ = kNever;
    Instant promoting_since_ = kNever;
    std::optional<std::set<std::string>> confirmed_;  // until the lease ends, or serves again
    bool has_seen_record_ = false;
    std::optional<std::string> data_id_;  // Nothing: the agent hasn't answered yet.
    std::string stored_data_id_;          // in this member's report
    bool is_named_ = false;               // as a last holder, or in an in-sync set
};

}  // namespace memberd::failover
