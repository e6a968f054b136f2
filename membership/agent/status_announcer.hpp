// Gathers what the agent observes on its own machine, and announces StatusKeeper's summary of it in
// the member's tags. So every agent can report the cluster's faults without asking another. Also
// saves the declarations of all members in the data directory, and forgets ephemeral members.
#pragma once

#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "membership/addons/keys/rotation/key_rotation.hpp"
#include "membership/addons/services/offered_services.hpp"
#include "membership/addons/status/failed_jobs.hpp"
#include "membership/addons/status/held_vips.hpp"
#include "membership/addons/status/key_groups.hpp"
#include "membership/addons/status/status_keeper.hpp"
#include "membership/addons/status/status_tags.hpp"
#include "membership/agent/api/requests.hpp"
#include "membership/agent/events/history.hpp"
#include "membership/agent/snapshot_maker.hpp"
#include "membership/agent/state/saving.hpp"
#include "membership/member/core/core.hpp"
#include "membership/member/core/own_metadata.hpp"
#include "membership/member/core/pending.hpp"
#include "membership/member/diagnosis/peer_faults.hpp"
#include "membership/os/inbox.hpp"
#include "membership/os/pace.hpp"

namespace memberd {

class StatusAnnouncer {
  public:
    // The agent reports a silent lease store only after this time, as the store may just be slow.
    static constexpr Duration kStoreSilence = std::chrono::seconds(5);

    struct Parts {
        StatusKeeper& keeper;
        OwnMetadata& metadata;
        Saving& saving;
        const OfferedServices& services;
        Requests& requests;
        const SnapshotMaker& snapshots;
        const ConnectionCheck& connections;
        const PeerFaults& peer_faults;
        const KeysInUse& keys;
        const KeyRotation& rotation;
        const History& history;
        std::shared_ptr<SavedFiles> files;  // shared with the threads that use the disk
    };

    // `core` and the parts must outlive this object.
    StatusAnnouncer(AgentCore& core,
                    const Parts& parts,
                    std::shared_ptr<Inbox> inbox,
                    const std::string& runtime_dir)
        : core_(core),
          parts_(parts),
          inbox_(std::move(inbox)),
          runtime_dir_(runtime_dir),
          jobs_file_{core.config.data_dir.value_or(runtime_dir) + "/jobs"},
          vips_path_(runtime_dir + "/vips"),
          held_vips_(core.now) {}

    // Loads what an earlier run has saved. Call this before the first tick().
    void restore(const DeclarationLedger::Saved& declarations);

    // True if the earlier run knew an ephemeral member at this address, or one with a declaration.
    [[nodiscard]] bool was_accounted(const Endpoint& peer) const {
        return accounted_before_.contains(peer);
    }

    // Call this once a second, and when other members must hear a change at once.
    void tick();

    // Ignores the results of pings that this object hasn't sent.
    void on_probe_result(const ProbeResult& result);

    // Saves the declarations now, which tick() paces by the size of their file, and job results.
    void save_at_exit() {
        observe_jobs();
        save();
    }

    // Call this in each iteration. Five things can't wait for the next tick: changed service
    // files and the end of a term, since the member may stop right afterwards; a failed save, which
    // a command has just reported; a holder's death, which may be over within a second; and a claim
    // to a lease, for which a candidate of another store may be waiting.
    void advance() {
        if (parts_.services.declared() != announced_files_ ||
            parts_.services.ended_terms() != announced_terms_ ||
            parts_.saving.error() != announced_error_ ||
            parts_.keeper.has_lost_holder(core_.recorder.view()) || detect_new_claims()) {
            tick();
        }
    }

    // Why the configuration file differs from what the agent uses. Empty if they agree.
    void set_config_problem(std::string problem) {
        config_problem_ = std::move(problem);
        configured_at_ = config_problem_.empty() ? core_.wall : configured_at_;
    }

    // Why the agent can't create its removed runtime directory again, or empty. Logs a new error.
    void set_runtime_dir_error(const std::string& error);

    // When the agent last applied its whole configuration: at its start, or at a reload.
    [[nodiscard]] WallTime configured_at() const { return configured_at_; }

  private:
    [[nodiscard]] StatusTags facts() const;
    [[nodiscard]] LocalFacts local_facts() const;
    void add_saving_findings(std::vector<MemberFinding>& findings) const;
    void announce(const std::vector<TagList>& choices);
    bool detect_new_claims();
    void identify_store();
    void observe_jobs();
    void compare_keys();
    void log_limits();
    void check_disks();
    void forget_ephemeral_members();
    void ping_returned_holders();
    void write_held_vips();
    void save();

    AgentCore& core_;
    const Parts parts_;
    std::shared_ptr<Inbox> inbox_;               // shared with the thread that looks at the disks
    const Document* announced_files_ = nullptr;  // only compared
    std::string announced_error_;                // of the state file
    std::vector<EndedTerm> announced_terms_;
    std::set<Endpoint> accounted_before_;
    StatusTags told_;
    Instant count_at_;  // the earliest next announcement of a higher failure count
    std::string config_problem_;
    std::string runtime_dir_problem_;
    WallTime configured_at_ = core_.started.wall;
    Pace save_pace_ = file_pace();
    Pace churn_pace_ = churn_file_pace();
    SharedMembers keys_compared_;
    KeyGroups key_groups_;  // of those members
    bool was_ledger_full_ = false;
    bool has_dropped_tombstones_ = false;
    Instant next_disk_check_;  // kNever while a thread checks the disks
    std::vector<MemberFinding> on_disks_;
    TagList announced_stores_;
    Instant compare_claims_at_;
    const std::string runtime_dir_;
    const SavedFile jobs_file_;
    const std::string vips_path_;
    HeldVips held_vips_;
    FailedJobs failed_jobs_;
    static constexpr std::size_t kHolderPingsMax = 32;
    Pending<std::string> pinged_holders_{kHolderPingsMax};
};

}  // namespace memberd
