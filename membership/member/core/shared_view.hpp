// The agent's form of a View: the same members, as shared immutable records (shared_map.hpp).
//
// A copy is O(1), so other threads get one after each change. A part of the agent that depends on
// all members keeps the copy that it has last read, and reads only what has changed since. View
// itself can't work that way, because programs rely on its members being a std::map.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "membership/base/wall_time.hpp"
#include "membership/member/core/shared_map.hpp"
#include "membership/ring/ring.hpp"
#include "membership/view.hpp"

namespace memberd {

class SharedMembers : private SharedMap<MemberInfo> {
  public:
    using SharedMap::begin;
    using SharedMap::const_iterator;
    using SharedMap::contains;
    using SharedMap::empty;
    using SharedMap::end;
    using SharedMap::find;
    using SharedMap::get;
    using SharedMap::size;
    using SharedMap::value_type;

    SharedMembers() = default;
    SharedMembers(const Members& members);  // NOLINT(google-explicit-constructor)

    void set(std::string name, MemberInfo member);
    void erase(std::string_view name);
    // See SharedMap::share().
    void share(const SharedMembers& whole, std::string_view name, bool is_wanted);

    [[nodiscard]] std::size_t count(MemberState state) const {
        return counts_.at(static_cast<std::size_t>(state));
    }

    [[nodiscard]] std::size_t on_ring_count() const {
        return count(MemberState::Alive) + count(MemberState::Suspect);
    }

    // The members that are suspect, dead or have left.
    [[nodiscard]] const SharedMap& not_alive() const { return not_alive_; }

    [[nodiscard]] bool is_same(const SharedMembers& other) const {
        return SharedMap::is_same(other);
    }

    // See SharedMap::for_each_change().
    template <typename Visit>
    void for_each_change(const SharedMembers& earlier, const Visit& visit) const {
        SharedMap::for_each_change(earlier, visit);
    }

  private:
    template <typename Edit>
    void edit(const std::string& name, const Edit& change);

    SharedMap not_alive_;
    std::array<std::size_t, 4> counts_{};  // by state
};

// Each function does what its namesake in View does.
class SharedView {
  public:
    SharedView() = default;
    SharedView(const View& view);  // NOLINT(google-explicit-constructor)

    // An event about a member ends the life of its record, unless a copy of the view has it.
    void apply(const Event& event);

    // Call this when the wall clock has been set by `change`. There is no event for it.
    void shift_times(Duration change);

    [[nodiscard]] const SharedMembers& members() const { return members_; }

    [[nodiscard]] const MemberInfo* find(std::string_view name) const { return members_.get(name); }

    [[nodiscard]] FoundInstance find_instance(std::string_view name) const;

    // When an event first showed the member as live. Null if none has, or if it has left since.
    [[nodiscard]] const WallTime* joined_at(std::string_view name) const {
        return joined_at_.get(name);
    }

    [[nodiscard]] std::uint64_t epoch() const { return rest_.epoch(); }

    [[nodiscard]] std::uint64_t seq() const { return rest_.seq(); }

    [[nodiscard]] const std::string& ring_digest() const { return rest_.ring_digest(); }

    [[nodiscard]] const std::string& agent() const { return rest_.agent(); }

    void set_agent(std::string name) { rest_.set_agent(std::move(name)); }

    [[nodiscard]] Majority majority() const { return rest_.majority(); }

    [[nodiscard]] const Problem& problem() const { return rest_.problem(); }

    [[nodiscard]] const Silence& silence() const { return rest_.silence(); }

    [[nodiscard]] Ring build_ring() const { return copy().build_ring(); }

    // The view that a program has after the same events. O(members).
    [[nodiscard]] View copy() const;
    // The same with only the members that have an instance of the service, and only those.
    [[nodiscard]] View copy_of_service(std::string_view service) const;

    [[nodiscard]] const View& without_members() const { return rest_; }

  private:
    View rest_;  // has no members
    SharedMembers members_;
    SharedMap<WallTime> joined_at_;
};

Ring service_ring(const SharedView& view, std::string_view service, const Ring& before = Ring());

// The members' ring. It shares with `before` what hasn't changed. O(members + changed points).
Ring members_ring(const SharedView& view, const Ring& before);

}  // namespace memberd
