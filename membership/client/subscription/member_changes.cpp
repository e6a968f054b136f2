#include "membership/client/subscription/member_changes.hpp"

#include <cstddef>

#include "membership/ring/table.hpp"

namespace memberd {
namespace {

MemberChange::Kind kind_of_member_change(const ListedMember& before, const ListedMember& after) {
    using Kind = MemberChange::Kind;
    if (!after) {
        return Kind::Forgotten;
    }
    if (before && before.state() == after.state() && before.id() == after.id()) {
        return Kind::Updated;
    }
    switch (after.state()) {
        case MemberState::Alive:
            return Kind::Alive;
        case MemberState::Suspect:
            return Kind::Suspect;
        case MemberState::Dead:
            return Kind::Dead;
        case MemberState::Left:
            break;
    }
    return Kind::Left;
}

// Narrows a range around the hash to the hashes that have the same owner on this ring.
void narrow_to_one_owner(MovedRange& range, const Ring& ring, std::uint64_t hash) {
    const Circle& circle = table_of(ring).circle;
    if (circle.empty()) {
        return;
    }
    const Circle::Iterator owning = circle.successor(hash);
    Circle::Iterator behind = circle.previous(owning);
    for (; behind->slot() == owning->slot(); behind = circle.previous(behind)) {
        if (behind == owning) {
            return;  // One member has all keys.
        }
    }
    std::uint64_t end = 0;
    for (auto ahead = owning; ahead->slot() == owning->slot(); circle.step_clockwise(ahead)) {
        end = ahead->hash();
    }
    // Unsigned subtraction wraps around, as the circle does.
    const bool is_whole = range.start == range.end;
    if (is_whole || hash - behind->hash() < hash - range.start) {
        range.start = behind->hash();
    }
    if (is_whole || end - hash < range.end - hash) {
        range.end = end;
    }
}

}  // namespace

std::vector<MemberMove> MemberRingStep::moves(const std::string& cause) const {
    const auto& by_cause = moves_.value([this] {
        std::map<std::string, std::vector<MemberMove>> all;
        for (const MovedRange& range : moved_ranges(before_->ring(), after_->ring())) {
            all[cause_of(range)].push_back(move_for(range));
        }
        return all;
    });
    const auto found = by_cause.find(cause);
    return found == by_cause.end() ? std::vector<MemberMove>() : found->second;
}

// This doesn't search moves(), because a callback's first step has a range for each point.
std::optional<MemberMove> MemberRingStep::move_of(std::uint64_t key_hash,
                                                  const std::string& cause) const {
    const ListedMember from = before_->owner(key_hash);
    const ListedMember to = after_->owner(key_hash);
    if (from == to || (from.name() != cause && to.name() != cause)) {
        return std::nullopt;
    }
    MovedRange range{0, 0, from.name(), to.name()};
    if (cause_of(range) != cause) {
        return std::nullopt;
    }
    narrow_to_one_owner(range, before_->ring(), key_hash);
    narrow_to_one_owner(range, after_->ring(), key_hash);
    return move_for(range);
}

// Keys move because their old owner has lost points, or else because their new owner has gained
// some.
const std::string& MemberRingStep::cause_of(const MovedRange& range) const {
    const bool has_lost = MemberSet::weight_on_ring(after_->find(range.from)) <
                          MemberSet::weight_on_ring(before_->find(range.from));
    return has_lost ? range.from : range.to;
}

MemberMove MemberRingStep::move_for(const MovedRange& range) const {
    const MemberSet::Record from = after_->find(range.from);
    MemberMove move;
    move.from = ListedMember(from != nullptr ? from : before_->find(range.from));
    move.to = ListedMember(after_->find(range.to));
    if (range.start != range.end) {  // The whole circle has one form.
        move.start_ = range.start;
        move.end_ = range.end;
    }
    return move;
}

bool MemberChangeReader::refill(MemberBacklog& backlog) {
    if (unread_.result == nullptr && backlog.result != nullptr) {
        unread_ = std::exchange(backlog, {});
    }
    return unread_.result != nullptr || !ready_.empty();
}

std::optional<MemberChange> MemberChangeReader::next() {
    if (std::exchange(unread_.is_behind, false)) {
        catch_up();
    }
    if (ready_.empty() && unread_.result != nullptr) {
        read_step();
    }
    if (ready_.empty()) {
        return std::nullopt;
    }
    MemberChange change = std::move(ready_.front());
    ready_.pop_front();
    return change;
}

// Makes one update for each member that differs, in the order of names.
void MemberChangeReader::catch_up() {
    MemberSet::Edits edits;
    for (const auto& set : {known_, unread_.result}) {
        for (const ListedMember& member : set->members()) {
            const MemberSet::Record record = unread_.result->find(member.name());
            if (!MemberSet::is_same(known_->find(member.name()), record)) {
                edits.emplace(member.name(), record);
            }
        }
    }
    unread_.updates.assign(edits.begin(), edits.end());
}

// Reads the updates up to the second change of one member's weight on the ring.
void MemberChangeReader::read_step() {
    MemberSet::Edits edits;
    std::map<std::string, std::size_t> reweighted;  // the index of each such change in `ready_`
    for (auto& updates = unread_.updates; !updates.empty(); updates.pop_front()) {
        const auto& [name, after] = updates.front();
        const MemberSet::Record before = known_->find_after(edits, name);
        if (MemberSet::weight_on_ring(before) != MemberSet::weight_on_ring(after) &&
            !reweighted.emplace(name, ready_.size()).second) {
            break;
        }
        edits[name] = after;
        MemberChange& change = ready_.emplace_back();
        change.name = name;
        change.before = ListedMember(before);
        change.after = ListedMember(after);
        change.kind = kind_of_member_change(change.before, change.after);
    }
    // The last step ends at the set that lookups use, so both share one ring.
    auto reached =
        unread_.updates.empty() ? std::exchange(unread_.result, nullptr) : known_->changed(edits);
    const auto step = std::make_shared<const MemberRingStep>(known_, reached);
    for (const auto& [name, index] : reweighted) {
        ready_[index].step_ = step;
    }
    known_ = std::move(reached);
}

}  // namespace memberd
