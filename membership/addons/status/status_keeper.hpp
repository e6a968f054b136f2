// Tracks the status's inputs that a single view lacks: what all members declare, what dead members
// offered, and since when a service has no ready instance. Also makes this member's status tags,
// from which the other agents compute their status.
//
// No clock, socket, thread or file, so the simulator runs it too.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "membership/addons/status/declaration_ledger.hpp"
#include "membership/addons/status/ephemeral_members.hpp"
#include "membership/addons/status/obstacle_watch.hpp"
#include "membership/addons/status/relays.hpp"
#include "membership/addons/status/snapshot.hpp"
#include "membership/addons/status/status_index.hpp"
#include "membership/addons/status/status_tags.hpp"

namespace memberd {

// What the agent observes on its own machine.
struct LocalFacts {
    // This member's declaration. Nothing: the service files have not been read in this run yet.
    std::optional<Declaration> declared = {};
    bool is_in_maintenance = false;
    StatusTags programs = {};
    // The services whose supervisor runs here, in any role. Each maps to the other member that the
    // supervisor has just seen renew the lease, or to an empty text.
    std::map<std::string, std::string> supervised = {};
    std::vector<MemberFinding> findings = {};
    std::uint32_t maintenance_ends = 0;      // as in Declaration
    std::optional<Duration> ephemeral = {};  // the setting
    bool is_vip_candidate = false;
    std::string address = {};                   // of this member
    std::vector<std::string> with_driver = {};  // the declared services that have one
    bool awaits_members = false;  // The agent starts, so an unlisted member needn't be absent.
    std::vector<CandidateReport> candidates = {};
    Duration silence_ceiling = {};  // of the timing profile
};

class StatusKeeper {
  public:
    // The limit for the names in a declaration: 256 services of 10 letters, or 52 of the longest.
    static constexpr std::size_t kDeclaredBytesMax = 3500;
    static constexpr std::size_t kFindingsBytesMax = 1500;
    static constexpr std::size_t kObstaclesMax = 8;

    StatusKeeper(const std::string& self, std::string cluster, Instant now);

    // See DeclarationLedger.
    void restore(const DeclarationLedger::Saved& saved,
                 const DeclarationLedger::IsOwnAddress& is_own_address);

    void account_for(const std::vector<Endpoint>& saved_peers) {
        ledger_.account_for(view_->members(), saved_peers);
    }

    [[nodiscard]] const std::set<Endpoint>& accounted() const { return ledger_.accounted(); }

    // What to save for restore(). Nothing if no declaration has changed since the last call.
    std::optional<DeclarationLedger::Saved> take_unsaved() { return ledger_.take_unsaved(); }

    [[nodiscard]] const DeclarationLedger& ledger() const { return ledger_; }

    // Call this with the present view before losses() and tags(). Its cost grows with the
    // changes since the last call, and with the absent members.
    void observe(const std::shared_ptr<const SharedView>& view, const Moment& now);

    [[nodiscard]] const ServiceLosses& losses() const { return losses_; }

    void set_key_mismatches(std::vector<KeyMismatch> mismatches);
    void set_cordoned(std::set<std::string> members);

    // Drops the declarations of forgotten ephemeral members, and returns the members that the agent
    // must forget now. Call this after observe(). O(absent members).
    std::vector<std::string> expire_ephemeral(const Moment& now);

    // This member's status tags: first the complete set, then smaller fallbacks in case the
    // metadata is too full. Call this once a second.
    std::vector<TagList> tags(LocalFacts facts, const Moment& now);

    // True if the holder of a lease for which this member is a candidate has left the ring since
    // the last tags(). The agent must then call tags() at once, or it may miss the death: a holder
    // that can still send refutes it within a second. O(failover services).
    [[nodiscard]] bool has_lost_holder(const SharedView& view) const;

    // The holders that are alive again, but still reported as unreachable. The agent pings them.
    [[nodiscard]] std::set<std::string> returned_holders() const;
    // An answer shows that the holder receives as well as sends, so the next tags() drop its
    // report.
    void on_holder_answered(const std::string& holder);

    // `memberctl forget`: ends an absent member's declaration. Returns false if there is none.
    bool forget(const std::string& member, const Moment& now);

    // Withdraws this member's declaration, because the member leaves for good.
    void retire() { is_retired_ = true; }

    [[nodiscard]] std::vector<std::string> declaring_members() const;

  private:
    void merge_relays(const SharedMembers& before, CrashedServices& crashes);
    void note_crashes(const SharedMembers& before, CrashedServices& crashes) const;
    void note_unserved(StatusIndex::Services touched, Instant now);
    void declare(const LocalFacts& facts, WallTime now, std::vector<MemberFinding>& findings);
    [[nodiscard]] bool decide_ephemeral(const LocalFacts& facts,
                                        const Declaration& own,
                                        std::vector<MemberFinding>& findings);
    void find_missing(const LocalFacts& facts, Instant now, std::vector<MemberFinding>& findings);
    void find_holders(const LocalFacts& facts, Instant now, std::vector<MemberFinding>& findings);
    void drop_outlived(std::vector<FailureTag>& failures, WallTime now);
    [[nodiscard]] Relays::Wanted wanted_relays(Instant now) const;

    const std::string self_;
    const Instant started_at_;
    DeclarationLedger ledger_;
    Relays relays_;
    std::shared_ptr<const SharedView> view_;
    StatusIndex index_;
    StatusIndex::Services served_;  // in `view_`
    bool has_quorum_ = true;
    ServiceLosses losses_;

    std::map<std::string, Document> relayed_;  // by carrier: the items in its tags
    Relays::Carriers carriers_;
    std::set<std::string> outdated_;  // members of which another agent relays an older declaration
    std::map<std::string, Instant> forgotten_;  // by member: when the operator removed it here

    std::uint64_t generation_ = 0;
    bool is_retired_ = false;
    bool is_ephemeral_ = false;
    // Stays set for this run, because at a shutdown the candidates stop before the agent.
    bool was_vip_candidate_ = false;
    EphemeralTimers ephemeral_timers_;
    ObstacleWatch obstacles_;
    std::map<std::string, Instant> missing_since_;  // by service that is declared here
    // By service and holder: when that member was last seen dead.
    std::map<std::pair<std::string, std::string>, Instant> unreached_at_;
    std::set<std::string> holders_on_ring_;
    std::set<std::string> outlived_;  // services whose failure here is no longer announced
};

}  // namespace memberd
