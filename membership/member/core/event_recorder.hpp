// Turns the changes that the engine reports into numbered events for applications. Keeps the
// resulting view and ring.
//
// Each change gives one event, in order. The ring is expensive, so one update covers many changes;
// ViewUpdater decides when. Use from one thread.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "gossip/core/output.hpp"
#include "gossip/engine.hpp"
#include "gossip/members/ring_digest.hpp"
#include "gossip/table/metadata_pool.hpp"
#include "gossip/wire/cordon.hpp"
#include "membership/local_protocol.hpp"
#include "membership/member/core/ring_change.hpp"
#include "membership/member/core/shared_view.hpp"
#include "membership/os/os_clock.hpp"
#include "membership/ring/ring.hpp"

namespace memberd {

// Events that are published together. Other threads read them too.
using EventBatch = std::shared_ptr<const std::vector<Event>>;

// A change of the ring. Computing it takes long if the members have large weights, so it can be
// done on another thread.
struct RingUpdate {
    Ring before;
    std::vector<RingMember> put;
    std::vector<std::string> removed;

    // Filled in by compute().
    Ring after;
    std::vector<MovedRange> moved;  // empty if `truncated`
    bool truncated = false;         // more than kMovedRangesTotalMax ranges have moved

    void compute();
    // How many virtual nodes the update adds or removes. The time of compute() grows with them.
    [[nodiscard]] std::size_t point_count() const;
    // True if members have only adjusted their weights to even out their shares of the keys: none
    // has come or gone, and no configured weight has changed.
    [[nodiscard]] bool only_evens_shares() const;
};

// Invariant: each event has the next sequence number, and is applied to `view_` as it is made. So a
// subscriber that applies the events to a snapshot has the same members as the agent.
class EventRecorder {
  public:
    // `epoch` is a random number that identifies this run of the agent, from 1 to local::kEpochMax.
    // `agent` is the name of its member.
    explicit EventRecorder(std::uint64_t epoch, std::string agent = {});

    // Appends the event for a change. `cause` is why the member is suspected or dead, if that is
    // known. If only the services have changed, there is one event for each instance that differs.
    void record(const Change& change,
                const MetadataPool& pool,
                const Moment& now,
                std::vector<Event>& events,
                std::string_view cause = {});

    // Clears the condition of the link to a member that this agent no longer probes.
    void forget_link(std::string_view name, WallTime wall, std::vector<Event>& events);

    // Appends an event about the link to a member. Does nothing if the member is not listed.
    void record_link(std::string_view name,
                     LinkCondition condition,
                     WallTime wall,
                     std::vector<Event>& events);

    // Appends an event that says whether an instance is ejected; see MemberInfo::resting. Does
    // nothing if the instance is unknown, or if the view says so already.
    void record_ejection(std::string_view instance,
                         bool rests,
                         WallTime wall,
                         std::vector<Event>& events);

    void record_majority(Majority majority, WallTime wall, std::vector<Event>& events);

    // Appends an event that says why the view may be stale.
    void record_problem(const Problem& problem, WallTime wall, std::vector<Event>& events);

    // Appends an event about silent seeds and members; see Event::silence.
    void record_silence(Silence change, WallTime wall, std::vector<Event>& events);

    // Brings the ring up to date with the changes since the last call. Appends ring events if its
    // digest has changed.
    void renew_ring(WallTime wall, std::vector<Event>& events);

    // True if the members have changed since the last update of the ring.
    [[nodiscard]] bool is_ring_old() const { return ring_change_ != RingChange::None; }

    // True if those changes are only arrivals and leaves of ephemeral members, and so few that the
    // event loop can apply them whenever the ring is needed.
    [[nodiscard]] bool has_only_churn() const {
        return ring_change_ == RingChange::Churn && changed_point_count_ <= kChurnPointsMax;
    }

    // The digest that the ring has once it is up to date. O(1).
    [[nodiscard]] std::uint64_t members_digest() const { return members_digest_.value(); }

    // renew_ring() in steps, so that another thread can compute the ring. Returns nothing if there
    // are no changes. Each update must be finished before the next is taken.
    std::optional<RingUpdate> take_ring_update();
    void finish_ring_update(RingUpdate update, WallTime wall, std::vector<Event>& events);

    // Sets the cordons in force. They apply to a member from its next record() on.
    void set_cordons(std::vector<Cordon> cordons) { cordons_ = std::move(cordons); }

    // The wall clock was stepped forward by `change`. Shifts the times at which the members
    // entered their states, without an event.
    void shift_times(Duration change);

    [[nodiscard]] const SharedView& view() const { return view_; }

    // A copy of the view for other threads. It is the same object until the view changes. O(1).
    [[nodiscard]] std::shared_ptr<const SharedView> shared_view();

    [[nodiscard]] const Ring& ring() const { return ring_; }

  private:
    // The virtual nodes of 200 members. Applying them holds up the event loop for about 50 ms.
    static constexpr std::size_t kChurnPointsMax = 32'000;

    void announce(Event event, WallTime wall, std::vector<Event>& events);
    void record_services(MemberInfo member,
                         const std::vector<ServiceInstance>& changed,
                         WallTime wall,
                         std::vector<Event>& events);
    void note_ring(const Event& event, WallTime wall, std::vector<Event>& events);

    SharedView view_;
    std::shared_ptr<const SharedView> shared_view_;  // the copy that shared_view() last made
    Ring ring_;  // lags behind `view_` until the next ring update
    // The members that the next ring update adds or replaces, and those that it removes. No name is
    // in both.
    std::map<std::string, RingMember> ring_put_;
    std::set<std::string> ring_removed_;
    RingChange ring_change_ = RingChange::None;  // what kind of changes those are
    std::size_t changed_point_count_ = 0;        // the virtual nodes of those changes
    bool is_ring_update_taken_ = false;          // and not yet finished
    RingDigest members_digest_;                  // of the members in `view_` that are on the ring
    std::vector<Cordon> cordons_;
};

// Converts a member to the form that applications see. Leaves `since` and the measurements empty.
MemberInfo member_info(const Claim& claim, const Metadata& metadata);

void add_observation(MemberInfo& member, const std::optional<Observation>& observation);

}  // namespace memberd
