// The membership as an application sees it, and the numbered events that change it.
//
// The agent and every client use this same code, so the same events on the same snapshot give the
// same view everywhere. LOCAL_API.md sections 3 and 4 describe both. Part of the client package.
// Plain values, without locks.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "membership/base/abi.hpp"
#include "membership/base/borrowed.hpp"
#include "membership/majority_state.hpp"
#include "membership/member_info.hpp"
#include "membership/problem.hpp"
#include "membership/ring/change.hpp"
#include "membership/ring/ring.hpp"
#include "membership/silence.hpp"

namespace memberd {

enum class EventType : std::uint8_t {
    Alive,
    Suspect,
    Dead,
    Left,
    Updated,
    Forgotten,
    Majority,  // the agent now sees the majority of the cluster, or not
    Ring,
    Service,  // an instance of a service has started, changed or ended
    Link,     // the agent's link to a live member has broken, or works again
    Other,    // from a later version of the API; the view stays the same
    Problem,  // the reason why the view may be stale has changed or ended
    Keys,     // an instance's handoff state has changed
    Silence,  // a seed or a member has fallen silent, or no longer is
};

std::string_view to_string(EventType type);

// Whether a member that other members can reach also answers this agent.
enum class LinkCondition : std::uint8_t {
    Broken,  // it does not answer
    Mended,  // it answers again
};

std::string_view to_string(LinkCondition condition);

enum class ServiceChange : std::uint8_t {
    Started,
    Changed,
    Ended,
};

std::string_view to_string(ServiceChange change);

// The type of event that announces this state.
EventType event_type(MemberState state);

// One ring event lists at most this many ranges. Longer lists are spread over several events.
inline constexpr std::size_t kMovedRangesMax = 1000;
// If more ranges than this have moved, none are listed, and the event says `truncated`.
inline constexpr std::size_t kMovedRangesTotalMax = 16'000;

struct Event {
    std::uint64_t seq = 0;
    std::string time;  // RFC 3339, microseconds, UTC
    EventType type = EventType::Other;
    Majority majority = Majority::NotSet;  // only for type Majority
    memberd::Problem problem;              // only for type Problem
    // The member that the event is about. Not set for the types Majority, Problem, Ring
    // and Other.
    std::optional<MemberInfo> member;

    // Only for type Ring.
    std::string ring_digest;
    std::vector<MovedRange> moved;
    std::uint32_t part = 1;
    std::uint32_t parts = 1;
    bool truncated = false;  // too many ranges moved to list them; `moved` is empty

    LinkCondition link = LinkCondition::Broken;  // only for type Link

    // Only for type Service. `member` has the services as they are after the change.
    std::optional<ServiceInstance> instance;
    ServiceChange service_change = ServiceChange::Changed;

    // Only for type Ring: keys have moved only because members even out their shares.
    bool evens_shares = false;

    // Only for type Keys, which has no `member`: the name of the instance, and its handoff state.
    std::string keeper{};
    KeyReport keys{};

    // Only for type Silence, which has no `member`. Its `members` are only those that have changed,
    // without a service if they are no longer silent.
    memberd::Silence silence{};
};

MEMBERD_ABI Document to_document(const Event& event);
MEMBERD_ABI Result<Event> event_from_document(const Document& document);

// An instance of a service and its member. Both are nullptr if there is no such instance.
struct FoundInstance {
    const MemberInfo* member = nullptr;
    const ServiceInstance* instance = nullptr;
};

using Members = std::map<std::string, MemberInfo, std::less<>>;

class View {
  public:
    View() = default;
    // The view after event `seq` of the agent's run `epoch`.
    MEMBERD_ABI View(std::uint64_t epoch, std::uint64_t seq, std::string ring_digest, Members list);

    // Applies the next event. Requires event.seq == seq() + 1. A Problem may also repeat seq(), as
    // one does with which the library reports a silent agent.
    MEMBERD_ABI void apply(const Event& event);

    // By name. Includes members that are dead or have left, until they are forgotten.
    [[nodiscard]] const Members& members() const& { return members_; }

    // A temporary view returns them by value, so that this loop is safe:
    //
    //     for (const auto& [name, member] : cluster.view().members()) {  // The view is gone here.
    [[nodiscard]] Members members() && { return std::move(members_); }

    [[nodiscard]] Members members() const&& { return members_; }

    // For code that assembles a view. Changes neither seq() nor ring_digest().
    [[nodiscard]] Members& mutable_members() MEMBERD_BORROWED { return members_; }

    // Nullptr if no member has this name. Valid as long as this view.
    [[nodiscard]] MEMBERD_ABI const MemberInfo* find(std::string_view name) const MEMBERD_BORROWED;

    // The instance with this name, such as "ash/web/1".
    [[nodiscard]] MEMBERD_ABI FoundInstance
    find_instance(std::string_view name) const MEMBERD_BORROWED;

    // A random number that identifies the agent's run; 0 before the first snapshot.
    [[nodiscard]] std::uint64_t epoch() const { return epoch_; }

    // The number of the last event that was applied.
    [[nodiscard]] std::uint64_t seq() const { return seq_; }

    [[nodiscard]] const std::string& ring_digest() const MEMBERD_BORROWED { return ring_digest_; }

    // The name of the member whose agent this view comes from. Empty before the first snapshot.
    [[nodiscard]] const std::string& agent() const MEMBERD_BORROWED { return agent_; }

    void set_agent(std::string name) { agent_ = std::move(name); }

    // In a network partition, this tells whether the agent is on the larger side. NotSet if its
    // configuration has neither `expected` nor `roster`.
    [[nodiscard]] Majority majority() const { return majority_; }

    void set_majority(Majority majority) { majority_ = majority; }

    // Why this view may be stale, as far as the agent knows.
    [[nodiscard]] const Problem& problem() const MEMBERD_BORROWED { return problem_; }

    void set_problem(Problem problem) { problem_ = std::move(problem); }

    // The seeds and members that may be running beyond a network partition.
    [[nodiscard]] const Silence& silence() const MEMBERD_BORROWED { return silence_; }

    void set_silence(Silence silence) { silence_ = std::move(silence); }

    // Builds the ring of all members that are alive or suspect. O(m log m + p log p) for m members
    // with p points: build it once after each change, not for each key.
    [[nodiscard]] MEMBERD_ABI Ring build_ring() const;

  private:
    Members members_;
    std::uint64_t epoch_ = 0;
    std::uint64_t seq_ = 0;
    std::string ring_digest_;
    std::string agent_;
    Majority majority_ = Majority::NotSet;
    Problem problem_;
    Silence silence_;
};

// Convert a view to the answer of the op `snapshot`, and back.
MEMBERD_ABI Document to_snapshot(const View& view);
MEMBERD_ABI Result<View> view_from_snapshot(const Document& document);

}  // namespace memberd
