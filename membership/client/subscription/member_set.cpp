#include "membership/client/subscription/member_set.hpp"

#include <utility>

#include "membership/ring/table.hpp"
#include "membership/view/member_lookup.hpp"

namespace memberd {
namespace {

RingMember placed_on_ring(const MemberSet::Record& record) {
    return {record->name, "", MemberSet::weight_on_ring(record), record->zone};
}

}  // namespace

MemberSet::Record MemberSet::record_of(const MemberInfo& member) {
    return std::make_shared<const MemberRecord>(MemberRecord{
        member.name, member.id, member.address, host_in_address(member.address), member.zone,
        member.weight_milli, member.tags, member.state, member.cause, member.health});
}

bool MemberSet::is_same(const Record& a, const Record& b) {
    return a == b || (a != nullptr && b != nullptr && *a == *b);
}

std::uint32_t MemberSet::weight_on_ring(const Record& record) {
    return record == nullptr || is_gone(record->state) ? 0 : record->weight_milli;
}

std::shared_ptr<const MemberSet> MemberSet::changed(const Edits& edits) const {
    std::vector<Record> put;
    std::vector<std::string> removed;
    for (const auto& [name, record] : edits) {
        if (record != nullptr) {
            put.push_back(record);
        } else {
            removed.push_back(name);
        }
    }
    auto next = std::make_shared<MemberSet>();
    next->is_ring_used_ = is_ring_used_;
    next->records_ = records_;
    const auto changes = next->records_.change(std::move(put), removed);
    if (!*is_ring_used_) {
        return next;
    }
    std::vector<RingMember> placed;
    for (const auto& [slot, before, after] : changes) {
        if (after && (!before || placed_on_ring(before) != placed_on_ring(after))) {
            placed.push_back(placed_on_ring(after));
        }
    }
    next->ring_.value([&] {
        return placed.empty() && removed.empty() ? ring() : ring().change(placed, removed);
    });
    return next;
}

MemberSet::Record MemberSet::find(std::string_view name) const {
    const std::uint32_t slot = records_.slot_of(name);
    return slot == kNoRecord ? nullptr : records_.in_slot(slot);
}

MemberSet::Record MemberSet::find_after(const Edits& edits, const std::string& name) const {
    const auto edit = edits.find(name);
    return edit == edits.end() ? find(name) : edit->second;
}

std::vector<ListedMember> MemberSet::members() const {
    std::vector<ListedMember> all;
    all.reserve(records_.size());
    for (const std::uint32_t slot : records_.slots()) {
        all.emplace_back(records_.in_slot(slot));
    }
    return all;
}

const Ring& MemberSet::ring() const {
    return ring_.value([this] {
        *is_ring_used_ = true;
        std::vector<RingMember> placed;
        for (const std::uint32_t slot : records_.slots()) {
            placed.push_back(placed_on_ring(records_.in_slot(slot)));
        }
        return Ring::build(placed);
    });
}

ListedMember MemberSet::owner(std::uint64_t key_hash) const {
    const RingTable& table = table_of(ring());
    const std::uint32_t slot = table.owner(key_hash);
    return slot == kNoRecord ? ListedMember()
                             : ListedMember(records_.at(table.members.index_of(slot)));
}

std::vector<ListedMember> MemberSet::owners(std::uint64_t key_hash, std::size_t count) const {
    const RingTable& table = table_of(ring());
    std::vector<ListedMember> found;
    for (const std::uint32_t slot : table.preference(key_hash, count)) {
        found.emplace_back(records_.at(table.members.index_of(slot)));
    }
    return found;
}

}  // namespace memberd
