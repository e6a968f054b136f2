#include "gossip/claims/record_retention.hpp"

#include <algorithm>
#include <chrono>

namespace memberd {
namespace {

// The expired record of a dead or left member is kept this much longer, but hidden from
// anti-entropy. Members expire it at slightly different times, and would otherwise copy it back to
// each other (PROTOCOL.md, "How long to keep a record").
constexpr Duration kForgettableFor = std::chrono::minutes(2);

// True if the record says "left" because an operator has run `memberctl forget` on the dead member.
// Such a record names the member as its own only accuser.
bool is_forgotten(const MemberTable& table, Row left) {
    const std::span<const std::uint64_t> accusers = table.accusers(left);
    return accusers.size() == 1 && accusers.front() == table.metadata(left).key;
}

}  // namespace

// Keeps a stale update from reviving a member that has left, and whose record was deleted. Unless
// the update is newer than the leave, this restores the record until the next sweep. The update
// then loses against it, and its sender gets a correction. Returns the row, or kNoRow.
Row RecordRetention::recall_removal(const Update& update) {
    if (update.metadata.empty() || !has_room_for(MemberState::Left)) {
        return kNoRow;  // Claims::add_member() ignores such an update.
    }
    const auto removal = removed_.take(name_key(update.name));
    if (!removal || compare(removal->claim, update.claim) == Verdict::Newer) {
        return kNoRow;
    }
    Metadata metadata;
    metadata.name = update.name;
    metadata.instance = removal->claim.instance;
    metadata.endpoint = decode_metadata(update.metadata).value_or(Metadata()).endpoint;
    const Row row =
        core_.table.insert(core_.pool.acquire(metadata), removal->claim, removal->since, false);
    core_.table.set_forgettable(row);
    return row;
}

void RecordRetention::unlist(Row row, MemberState previous) {
    if (core_.table[row].is_listed) {
        core_.view.note_change(ChangeKind::Forgotten, row, previous);
        core_.table.unlist(row);
    }
}

Duration RecordRetention::retention_of(MemberState state) const {
    return state == MemberState::Dead ? core_.timing.membership.dead_window
                                      : core_.timing.membership.tombstone_window;
}

void RecordRetention::sweep() {
    removed_.drop_before(core_.now - retention_of(MemberState::Dead));
    if (core_.table.count(MemberState::Dead) + core_.table.count(MemberState::Left) == 0) {
        return;
    }
    std::vector<Row> expired;
    std::vector<Row> dead;
    for (Row row = 0; row < core_.table.row_count(); ++row) {
        const Record& record = core_.table[row];
        if (!record.used || row == core_.self || !is_gone(record.state)) {
            continue;
        }
        const Duration window = retention_of(record.state);
        const Duration age = core_.now - record.since;
        if (age > window + kForgettableFor && !record.is_retained) {
            expired.push_back(row);
            continue;
        }
        if (age > window && !record.is_forgettable) {
            core_.table.set_forgettable(row);
            core_.view.note_digest_changed();
        }
        if (record.state == MemberState::Dead) {
            dead.push_back(row);
        } else if (is_forgotten(core_.table, row) && !core_.holds.has_holds(row)) {
            // An operator has forgotten this dead member, and none of its service instances is
            // retained. It is listed only if this member took the `forget` for an ordinary leave.
            unlist(row, MemberState::Left);
        }
    }
    add_surplus(dead, expired);
    erase(expired);
}

// Adds the dead members beyond kDeadCountMax to `expired`, except deaths that are still spreading.
// All members must delete the same records, or syncs would bring them back for ever. They disagree
// on the time of a death, so they keep the members that have started last (PROTOCOL.md, "How long
// to keep a record").
void RecordRetention::add_surplus(std::vector<Row>& dead, std::vector<Row>& expired) {
    lowest_kept_ = {};
    if (dead.size() < kDeadCountMax) {
        return;
    }
    const auto rank = [this](Row row) {
        return DeadRank(core_.table[row].generation, core_.table.metadata(row).key);
    };
    const auto lowest = dead.end() - kDeadCountMax;
    std::nth_element(dead.begin(), lowest, dead.end(),
                     [&](Row a, Row b) { return rank(a) < rank(b); });
    lowest_kept_ = rank(*lowest);
    for (auto row = dead.begin(); row != lowest; ++row) {
        if (core_.now - core_.table[*row].since > kForgettableFor) {
            expired.push_back(*row);
            core_.view.note_digest_changed();
        }
    }
}

bool RecordRetention::has_room_for(MemberState state) const {
    return core_.table.size() < kRecordCountMax &&
           (state != MemberState::Dead || core_.table.count(MemberState::Dead) < 2 * kDeadCountMax);
}

bool RecordRetention::is_surplus(const Update& update) const {
    return update.claim.state == MemberState::Dead &&
           core_.table.count(MemberState::Dead) >= kDeadCountMax &&
           DeadRank(update.claim.generation, name_key(update.name)) < lowest_kept_;
}

void RecordRetention::erase(std::span<const Row> rows) {
    core_.queue.remove(rows);
    for (const Row row : rows) {
        unlist(row, core_.table[row].state);
        if (core_.table[row].state == MemberState::Left) {
            removed_.add(core_.table.metadata(row).key,
                         {core_.table.claim(row), core_.table[row].since});
        }
        core_.holds.erase(row);
        core_.table.erase(row);
    }
}

}  // namespace memberd
