#include "gossip/unconfirmed_records.hpp"

#include <algorithm>
#include <utility>
#include <variant>

#include "gossip/anti_entropy/sync_watch.hpp"

namespace memberd {
namespace {

// A round takes a probe period. Syncs confirm most records, so a member asks about the remaining
// ones only after this many rounds without progress.
constexpr std::uint32_t kRoundsBeforeAsking = 2;
// After this many, it expects no further answers. With more rounds, a member that was paused shows
// departed members as alive for longer; with fewer, lost messages hide live ones.
constexpr std::uint32_t kRoundsUntilSettled = 8;
constexpr std::uint32_t kRoundsBetweenRetries = 60;
constexpr std::size_t kConfirmingPingsMax = 16;  // in one round

// True if the message compares two lists. A member that joins with only its own record has none.
bool compares_lists(const Message& message) {
    if (const auto* const join = std::get_if<Join>(&message.body)) {
        SyncItem summary;
        return ListCursor<SyncItem>(join->items).next(summary) && summary.count > 1;
    }
    return std::holds_alternative<Sync>(message.body) ||
           std::holds_alternative<Welcome>(message.body);
}

}  // namespace

UnconfirmedRecords::UnconfirmedRecords(Core& core,
                                       Claims& claims,
                                       Isolation& isolation,
                                       Detection& detection)
    : core_(core),
      claims_(claims),
      isolation_(isolation),
      detection_(detection),
      input_at_(core.now),
      answered_at_(core.now),
      backlog_until_(core.now),
      next_merge_check_(core.now) {}

bool UnconfirmedRecords::is_long_ago(Instant at) const {
    return at <= core_.now - long_absence(core_.timing);
}

bool UnconfirmedRecords::is_unconfirmed(Row row) const {
    return row != kNoRow && core_.table[row].is_unconfirmed;
}

bool UnconfirmedRecords::is_long_dead(Row row) const {
    return row != kNoRow && core_.table[row].state == MemberState::Dead &&
           is_long_ago(core_.table[row].since);
}

// Such a record stays unconfirmed until it is deleted. Otherwise members would take each other's
// expiry for a departure.
bool UnconfirmedRecords::is_expired_death(Row row) const {
    return core_.table[row].state == MemberState::Dead &&
           core_.table[row].since <= core_.now - core_.timing.membership.dead_window;
}

bool UnconfirmedRecords::is_settled() const {
    return review_.quiet_rounds >= kRoundsUntilSettled;
}

std::vector<Row> UnconfirmedRecords::all() const {
    std::vector<Row> rows;
    for (Row row = 0; row < core_.table.row_count(); ++row) {
        if (is_unconfirmed(row)) {
            rows.push_back(row);
        }
    }
    return rows;
}

bool UnconfirmedRecords::is_any_shown_live() const {
    return is_long_ago(input_at_) ||
           std::ranges::any_of(all(), [this](Row row) { return core_.table.is_in_rings(row); });
}

void UnconfirmedRecords::inherit(const std::vector<Row>& deaths, Instant answered_at) {
    answered_at_ = answered_at;
    for (const Row row : deaths) {
        mark(row, core_.table[row].since);
    }
}

void UnconfirmedRecords::begin_input() {
    if (is_long_ago(std::exchange(input_at_, core_.now))) {
        backlog_until_ = core_.now + core_.timing.period;
    }
    if (core_.table.live() == 1) {
        answered_at_ = core_.now;
    } else if (is_long_ago(answered_at_)) {
        for (Row row = 0; row < core_.table.row_count(); ++row) {
            mark(row, answered_at_);
        }
        answered_at_ = core_.now;
    }
    if (std::exchange(review_.count, core_.table.unconfirmed()) != core_.table.unconfirmed()) {
        review_.quiet_rounds = 0;
    }
}

// A small group has declared some deaths before it noticed that it is cut off. So its deaths become
// unconfirmed together with its missing members.
void UnconfirmedRecords::sweep() {
    const std::uint32_t before = core_.table.unconfirmed();
    for (Row row = 0; core_.table.missing() > 0 && row < core_.table.row_count(); ++row) {
        if (is_long_ago(isolation_.missing_since(row))) {
            mark(row, isolation_.missing_since(row));
        }
    }
    for (Row row = 0; core_.table.unconfirmed() > before && row < core_.table.row_count(); ++row) {
        if (is_long_dead(row)) {
            mark(row, core_.table[row].since);
        }
    }
}

void UnconfirmedRecords::mark(Row row, Instant lost_at) {
    MemberTable& table = core_.table;
    if (row == core_.self || !table[row].used || table[row].state == MemberState::Left ||
        is_unconfirmed(row)) {
        return;
    }
    if (review_.marks.empty()) {
        core_.timers.set(core_.now + core_.timing.period, TimerKind::Unconfirmed);
        for (Row peer = 0; peer < table.row_count(); ++peer) {
            if (table.is_live(peer)) {
                review_.informed.insert(table.metadata(peer).instance);
            }
        }
    }
    review_.marks[table.metadata(row).key] = {lost_at, table.is_live(row),
                                              is_gone(core_.view.shown_state(row))};
    review_.quiet_rounds = 0;
    table.set_unconfirmed(row, true);
    core_.neighbours.changed(row);
}

// A side that has declared the others dead can't tell a partition from a mass failure, of which its
// newcomers must hear. So it withholds its deaths only when a long dead member turns up. Much later
// deaths have happened on this side, and the other side may never have known those members.
void UnconfirmedRecords::mark_deaths_if_smaller_side(Instant parted_at) {
    const MemberTable& table = core_.table;
    if (table.count(MemberState::Dead) < table.in_rings() || core_.now < next_merge_check_) {
        return;
    }
    next_merge_check_ = core_.now + kRoundsBetweenRetries * core_.timing.period;
    const Duration margin = long_absence(core_.timing);
    for (Row row = 0; row < table.row_count(); ++row) {
        if (table[row].state == MemberState::Dead && table[row].since <= parted_at + margin) {
            mark(row, table[row].since);
            if (table[row].since >= parted_at - margin) {
                review_.informed.insert(table.metadata(row).instance);
            }
        }
    }
}

void UnconfirmedRecords::on_message(const Message& message) {
    if (may_read_backlog() ||
        core_.table.unconfirmed() + core_.table.count(MemberState::Dead) == 0) {
        return;
    }
    const Row sender = core_.table.find(message.envelope.name);
    if (is_long_dead(sender) && compares_lists(message)) {
        mark_deaths_if_smaller_side(core_.table[sender].since);
    }
    if (is_unconfirmed(sender) &&
        core_.table.metadata(sender).instance == message.envelope.instance) {
        review_.last_returned = core_.table.metadata(sender).key;
        confirm(sender);
    }
    const auto* const sync = std::get_if<Sync>(&message.body);
    if (sync != nullptr && review_.informed.contains(message.envelope.instance)) {
        on_listings(*sync, name_key(message.envelope.name));
    }
}

void UnconfirmedRecords::on_ack(Row peer) {
    answered_at_ = core_.now;
    answered_by_ = peer;
    backlog_until_ = core_.now;  // The waiting messages were ahead of this ack.
    if (is_unconfirmed(peer)) {
        confirm(peer);
    }
}

void UnconfirmedRecords::on_update(const Update& update, const Envelope& sender) {
    if (core_.table.unconfirmed() + core_.table.count(MemberState::Dead) == 0) {
        return;
    }
    const Row row = core_.table.find(update.name);
    if (row == core_.self && update.claim.state == MemberState::Dead) {
        on_own_death(update, sender);
    } else if (update.claim.state == MemberState::Alive && is_long_dead(row)) {
        mark_deaths_if_smaller_side(core_.table[row].since);
    }
    if (is_unconfirmed(row) && !update.metadata.empty()) {
        on_offer(row, update);
    }
}

// A peer that remembers this member's death is informed even if it has restarted, because it has
// its list from the cluster that went on. An outbid death has no age, so that one counts only from
// a lost peer that is just turning up.
void UnconfirmedRecords::on_own_death(const Update& death, const Envelope& sender) {
    const Instant died_at = core_.now - std::chrono::seconds(death.age_s);
    if (is_long_ago(died_at)) {
        mark_deaths_if_smaller_side(died_at);
    }
    const Row peer = core_.table.find(sender.name);
    const std::uint64_t key = name_key(sender.name);
    const bool turns_up = is_unconfirmed(peer) || (review_.marks.contains(key) && !is_settled());
    if (core_.table.unconfirmed() > 0 && (is_long_ago(died_at) || turns_up) &&
        review_.informed.size() < kRecordCountMax &&
        review_.informed.insert(sender.instance).second) {
        review_.last_returned = key;
        review_.quiet_rounds = 0;
    }
}

// A peer sends metadata only with a record that it takes for confirmed. But members that were away
// together mark their records at slightly different times, and must not confirm them to each other.
// So a small group ignores such offers, and a death counts only once the records have settled.
void UnconfirmedRecords::on_offer(Row row, const Update& update) {
    const Claim held = core_.table.claim(row);
    const Verdict verdict = compare(held, update.claim);
    if (update.claim.state == MemberState::Dead && update.claim.generation > held.generation &&
        core_.table[row].is_missing) {
        record_death(row);  // Claims would otherwise show the later run as alive at first.
        return;
    }
    if (core_.standing.is_cut_off()) {
        return;
    }
    if (held.state == MemberState::Dead) {
        if (update.claim.state == MemberState::Alive) {
            review_.last_returned = core_.table.metadata(row).key;
            confirm(row);
        } else if (is_settled()) {
            confirm(row);
        }
    } else if (verdict == Verdict::Same) {
        confirm(row);
    } else if (verdict == Verdict::Older && is_gone(update.claim.state) && is_settled()) {
        record_death(row);  // Only this member has heard the last claim, which would revive it.
    }
}

// A peer of this side may lack a death only because it has expired. But a retained death would
// outlast the partition, so a peer of the other side ends it.
void UnconfirmedRecords::on_listings(const Sync& sync, std::uint64_t sender_key) {
    const auto sender = review_.marks.find(sender_key);
    const bool is_other_side = sender != review_.marks.end() && sender->second.was_apart;
    SyncItem item;
    for (ListCursor<SyncItem> cursor(sync.items); cursor.next(item);) {
        const bool is_lacking =
            item.kind == SyncItemKind::Listing && item.low == item.high && item.entries.count == 0;
        const Row row = is_lacking ? core_.table.find_key(item.low) : kNoRow;
        if (is_unconfirmed(row) &&
            (!is_expired_death(row) || (is_other_side && core_.table[row].is_retained))) {
            forget(row);
        }
    }
}

void UnconfirmedRecords::confirm(Row row) {
    core_.table.set_unconfirmed(row, false);
    isolation_.show_again(row);
}

// Applies the correction that the peer would have sent while it still remembered the removal.
void UnconfirmedRecords::forget(Row row) {
    Update leave;
    leave.claim = core_.table.claim(row);
    leave.claim.state = MemberState::Left;
    core_.add_history(
        leave, core_.now - core_.timing.membership.tombstone_window - std::chrono::seconds(2), {});
    claims_.accept_left(row, leave);
    core_.table.set_forgettable(row);
}

// Records that a missing member has been dead since it was lost, and doesn't gossip that.
void UnconfirmedRecords::record_death(Row row) {
    Claim death = core_.table.claim(row);
    death.state = MemberState::Dead;
    const Instant since = std::max(review_.marks.at(core_.table.metadata(row).key).lost_at,
                                   core_.now - core_.timing.membership.dead_window);
    claims_.accept_death(row, death, since, {});
    core_.queue.remove(row);
}

void UnconfirmedRecords::on_timer() {
    if (core_.table.unconfirmed() == 0) {
        review_ = {};
        return;
    }
    core_.timers.set(core_.now + core_.timing.period, TimerKind::Unconfirmed);
    if (!core_.table.is_live(answered_by_) || core_.life.is_leaving()) {
        return;
    }
    const std::uint32_t round = ++review_.quiet_rounds;
    if (is_settled() ? round % kRoundsBetweenRetries == 0 : round >= kRoundsBeforeAsking) {
        ask_about(all());
    } else if (is_settled()) {
        settle(all());
    }
    answered_by_ = kNoRow;
}

// Asks two peers for their hash of each record, and pings the members that are still shown as live.
// Isolation pings the missing ones, and Joining the dead ones.
void UnconfirmedRecords::ask_about(std::vector<Row> rows) {
    const std::size_t first = review_.turn++ * kSyncItemCountMax % rows.size();
    std::rotate(rows.begin(), rows.begin() + static_cast<std::ptrdiff_t>(first), rows.end());
    rows.resize(std::min<std::size_t>(rows.size(), kSyncItemCountMax));
    std::vector<std::uint8_t> items;
    std::size_t ping_count = 0;
    for (const Row row : rows) {
        const std::uint64_t key = core_.table.metadata(row).key;
        Encoder(items).sync_summary(key, key, kCountThatAsksForListing, 0);
        if (core_.table.is_in_rings(row) && ping_count++ < kConfirmingPingsMax) {
            detection_.send_roll_call_ping(row);
        }
    }
    for (const Row peer : std::set{answered_by_, core_.table.find_key(review_.last_returned)}) {
        if (core_.table.is_live(peer)) {
            core_.outbox.request(core_.endpoint_of(peer),
                                 Sync{{items, static_cast<std::uint32_t>(rows.size())}});
        }
    }
}

// No peer has confirmed or denied these records. Peers that lack a member can't join a quorum for
// its death, so it stays missing for as long as a death would be kept. The deaths are offered again
// unless a larger side may still know better.
void UnconfirmedRecords::settle(const std::vector<Row>& rows) {
    const auto mark_of = [this](Row row) {
        return review_.marks.at(core_.table.metadata(row).key);
    };
    for (const Row row : rows) {
        if (core_.table.is_in_rings(row)) {
            detection_.show_missing(row);
        }
    }
    if (core_.standing.is_cut_off()) {
        return;
    }
    const auto lost = std::ranges::count_if(rows, [&](Row row) { return mark_of(row).was_live; });
    for (const Row row : rows) {
        if (!core_.table.is_live(row)) {
            core_.table.set_unconfirmed(
                row, is_expired_death(row) || std::cmp_greater_equal(lost, core_.table.in_rings()));
        } else if (mark_of(row).lost_at < core_.now - core_.timing.membership.dead_window) {
            record_death(row);
        }
    }
}

}  // namespace memberd
