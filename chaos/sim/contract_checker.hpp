// Checks rules 1 to 6 of GUARANTEES.md, "Failure detection", as G1 to G6. It knows only the
// injected faults and what programs see. With the profile `lan`:
//
// G1 Of two members that have been well for 10 s, neither declares the other dead.
// G2 After 30 s, each lists the other, and neither as dead nor as left.
// G3 A well member never shows a stopped or cut-off member as alive for 30 s. If most members
//    vanish at once, or are gone when it joins, it may need a sole survivor's wait longer. After
//    an announced restart, the 30 s begin when `restart_grace` ends. So they do for a member
//    that stops while another restarts, which may have missed an announcement.
// G4 A well member never sees for 30 s that more well members are without keys than members own
//    keys, or that a service with a ready instance on a well member has no owner.
// G5 A member of a cut-off side never shows a member outside it as alive for 30 s more than a sole
//    survivor's wait. (That it shows the others again after the healing is G2.)
// G6 Two members that have been well for 30 s never disagree for 30 s on whether a member or an
//    instance owns keys. Where G3 allows a longer wait, so does G6.
//
// G2 and G6 are about members of one cluster: one has the other as a seed or lists its present run,
// or well members connect the two in this way.
//
// Thread rule: one thread. Complexity: O(members^2) for a poll.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "chaos/sim/engine_call.hpp"
#include "chaos/sim/history.hpp"
#include "chaos/sim/true_health.hpp"
#include "detector/timing.hpp"

namespace memberd::sim {

// The times that GUARANTEES.md promises for a timing profile.
struct Contract {
    explicit Contract(const Timing& timing);

    // What a sole survivor of so many members needs in addition to `settled`.
    [[nodiscard]] Duration survivor_wait(std::size_t member_count) const;

    Duration trusted{};  // G1
    Duration settled{};  // G2 to G6
    Duration survivor_step;
    Duration restart_grace;
};

// What the injected faults have made of one process.
struct Condition {
    TrueHealth health = TrueHealth::Stopped;
    std::uint64_t instance = 0;         // of its latest run
    bool has_clone = false;             // the rules promise nothing about such a name
    std::uint64_t side = 0;             // see sides_of()
    bool is_leaving = false;            // its latest run was told to leave
    std::vector<ProcessId> seeds = {};  // those to which it has a good link
};

// What programs on one machine see of the cluster.
struct ObservedView {
    enum class Keys : std::uint8_t {
        Owned,
        Withheld,
        Cordoned,
    };

    struct Listed {
        ProcessId process = kNone;
        std::uint64_t instance = 0;
        MemberState state = MemberState::Alive;
        Keys keys = Keys::Owned;
    };

    // A member or an instance that owns keys, also by a hold.
    struct Owner {
        ProcessId process = kNone;
        std::uint32_t instance = 0;  // a hash of its name; 0: the member itself

        auto operator<=>(const Owner&) const = default;
    };

    std::vector<Listed> members;
    std::vector<Owner> owners;  // sorted
    // The ready instances of services whose ring is empty: the service, and the instance's member.
    std::vector<std::pair<std::string, ProcessId>> unowned;
};

class ContractChecker {
  public:
    explicit ContractChecker(const Timing& timing) : contract_(timing) {}

    // Call this whenever a fault has begun or ended. `all` has one entry for each process.
    void on_conditions(Instant now, const std::vector<Condition>& all);
    // This run of a member announces a restart.
    void on_restart(Instant now, std::uint64_t instance);
    void on_death(const Death& death, Violations& violations) const;

    // Is asked only about members that run. The reference is used until poll() returns.
    using ObservedViews = std::function<const ObservedView&(ProcessId observer)>;
    void poll(Instant now, const ObservedViews& observed_views, Violations& violations);

  private:
    struct Member {
        Condition condition;
        Instant well_since = kNever;
        Instant gone_since = kNever;  // stopped or cut off
        // While it is well: by process, since when it lists that member at all.
        std::vector<Instant> lists_since;
        // While it is well: by process, since when both are well and in one cluster.
        std::vector<Instant> united_since;
        // While it is well: by process, since when it shows a gone member as alive.
        std::vector<Instant> misses_since;
        std::size_t missed_most = 0;  // of such members at once, since it last had none
        Instant lacks_owners_since = kNever;
        // While it is on one side: by process, since when it shows a member outside it as alive.
        std::vector<Instant> shows_outsider_since;
    };

    // Whether one member shows a certain owner.
    struct Opinion {
        bool is_owner = false;
        Instant since = kNever;
    };

    using Opinions = std::vector<Opinion>;  // by process

    // For how long both have been well; zero unless they are.
    [[nodiscard]] Duration well_for(Instant now, ProcessId a, ProcessId b) const;
    [[nodiscard]] Duration time_to_detect(Instant since, std::size_t missed) const;
    [[nodiscard]] bool is_in_grace(Instant now, const ObservedView::Listed& listed) const;
    void find_clusters(Instant now, const ObservedViews& observed_views);
    void check_well(Instant now,
                    ProcessId observer,
                    const ObservedView& observed,
                    Violations& violations);
    void check_owners(Instant now, const ObservedViews& observed_views, Violations& violations);
    void check_dispute(Instant now,
                       ObservedView::Owner owner,
                       const Opinions& opinions,
                       Violations& violations) const;
    void check_gone(Instant now,
                    ProcessId observer,
                    const ObservedView& observed,
                    Violations& violations);
    void check_side(Instant now,
                    ProcessId observer,
                    const ObservedView& observed,
                    Violations& violations);
    // Empty if the rings have enough owners.
    [[nodiscard]] std::string lack_of_owners(const ObservedView& observed) const;

    const Contract contract_;
    std::vector<Member> members_;
    std::map<std::uint64_t, Instant> grace_ends_;  // by the run that has announced a restart
    // Each announced restart that has ended within its grace: the announcement, and the next start.
    std::vector<std::pair<Instant, Instant>> absences_;
    std::map<ObservedView::Owner, Opinions> disputes_;
};

}  // namespace memberd::sim
