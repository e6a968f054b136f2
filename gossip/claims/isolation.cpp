#include "gossip/claims/isolation.hpp"

#include <algorithm>
#include <utility>
#include <vector>

namespace memberd {
namespace {

// While this member is cut off, it shows the unreachable members as dead, and calls them missing.
// For each one that answers, it quickly pings this many further ones. So the pings multiply after a
// partition has healed, but not when a single machine returns.
constexpr std::size_t kQuickCallsForAnswer = 4;
constexpr std::size_t kQuickCallsMax = 64;
// The members of a cut-off group together ping about one missing member in each probe period. But
// each must notice a healed partition itself, so it waits at most this many periods between pings.
constexpr std::uint32_t kPeriodsBetweenCallsMax = 4;
// A member queues at most this many returned members to tell its group about. More return at once
// only if the whole partition heals, which each member notices itself.
constexpr std::size_t kReturnedMax = 32;

}  // namespace

void Isolation::begin(std::span<const Row> members) {
    core_.standing.contact = standing::CutOff{.next_report = core_.now};
    quick_calls_ = 0;
    next_call_ = core_.now;
    called_ = static_cast<Row>(core_.random.below(core_.table.row_count()));
    for (const Row row : members) {
        add(row);
    }
    core_.table.set_rings_skip_missing(true);
    core_.neighbours.invalidate();
}

void Isolation::add(Row member) {
    core_.note_evidence(EvidenceKind::DeclaredDead, member, core_.self);
    show_missing(member, true);
    missing_since_[member] = core_.now;
    core_.neighbours.changed(member);
}

void Isolation::show_again(Row member) {
    if (!core_.table[member].is_missing) {
        return;
    }
    if (auto* const cut_off = in<standing::CutOff>()) {
        cut_off->may_have_healed = true;
        if (cut_off->returned.size() < kReturnedMax) {
            cut_off->returned.push_back(member);
        }
    } else if (auto* const regrown = in<standing::Regrown>()) {
        regrown->may_have_healed = true;
    }
    show_restarted(member);
}

// After a partition has healed, a subject stays missing until it answers a ping. If this member
// stops pinging it, it shows it as alive, and leaves the judgement to its new observers.
void Isolation::on_unobserved(Row member) {
    if (core_.standing.is_connected() && !core_.table[member].is_unconfirmed) {
        show_again(member);
    }
}

void Isolation::show_restarted(Row member) {
    if (!core_.table[member].is_missing) {
        return;
    }
    core_.note_evidence(EvidenceKind::Returned, member);
    core_.table.set_unconfirmed(member, false);
    show_missing(member, false);
    missing_until_[member] = core_.now;
    core_.neighbours.changed(member);
    if (auto* const cut_off = in<standing::CutOff>()) {
        cut_off->has_grown = true;
    }
    quick_calls_ =
        std::max(quick_calls_, std::min(quick_calls_ + kQuickCallsForAnswer, kQuickCallsMax));
    next_call_ = std::min(next_call_, core_.now + core_.timing.period / kQuickCallsInPeriod);
}

// The transitions out of CutOff and Regrown. One message may cause both.
bool Isolation::on_message(Row sender) {
    const bool was_alone = core_.standing.is_alone(core_.table);
    if (sender != kNoRow) {
        show_again(sender);
    }
    const bool is_none_missing = core_.table.missing() == 0;
    bool is_large = false;
    if (auto* const cut_off = in<standing::CutOff>()) {
        const bool is_news =
            std::exchange(cut_off->has_grown, false) || was_alone || sender == kNoRow;
        const std::size_t group = std::max(core_.table.in_rings(), 2U);
        is_large = is_none_missing || (is_news && group * kSmallGroupPart >= core_.table.live());
        if (is_large) {
            enter_regrown({cut_off->may_have_healed});
        }
    }
    const auto* const regrown = in<standing::Regrown>();
    if (regrown != nullptr && (regrown->may_have_healed || is_none_missing)) {
        enter_connected();
    }
    return is_large;
}

// Puts the missing members back on the observer rings, and pings each of them once, to learn
// whether a partition has healed.
void Isolation::enter_regrown(standing::Regrown regrown) {
    core_.standing.contact = regrown;
    core_.table.set_rings_skip_missing(false);
    core_.neighbours.invalidate();
    quick_calls_ = core_.table.missing();
    next_call_ = core_.now;
}

// This member shows the missing peers as alive again, except those that it observes, which must
// first answer a ping. The other peers have their own observers to report a death.
void Isolation::enter_connected() {
    core_.standing.contact = standing::Connected();
    std::vector<Row> subjects;
    find_subjects(core_.table, core_.self, static_cast<int>(core_.timing.ring_count), subjects);
    for (Row row = 0; row < core_.table.row_count(); ++row) {
        if (!is_among(subjects, row) && !core_.table[row].is_unconfirmed) {
            show_again(row);
        }
    }
}

Row Isolation::advance() {
    if (core_.now < deadline()) {
        return kNoRow;
    }
    const Duration period = core_.timing.period;
    quick_calls_ -= std::min<std::size_t>(quick_calls_, 1);
    next_call_ = core_.now + (quick_calls_ > 0 ? period / kQuickCallsInPeriod
                                               : period * std::min(core_.table.in_rings(),
                                                                   kPeriodsBetweenCallsMax));
    if (core_.table.missing() == 0) {
        return kNoRow;
    }
    do {
        called_ = (called_ + 1) % core_.table.row_count();
    } while (!core_.table[called_].is_missing);
    return called_;
}

// No claim changes when a missing member returns, so gossip doesn't tell the group of it.
Row Isolation::take_returned() {
    auto* const cut_off = in<standing::CutOff>();
    if (cut_off == nullptr || cut_off->returned.empty() || core_.now < cut_off->next_report) {
        return kNoRow;
    }
    cut_off->next_report = core_.now + core_.timing.period;
    const Row member = cut_off->returned.back();
    cut_off->returned.pop_back();
    return core_.table.is_in_rings(member) ? member : kNoRow;
}

Instant Isolation::listed_since(Row member) const {
    if (!core_.table.is_live(member) || core_.table[member].is_missing) {
        return kNever;
    }
    const auto missing = missing_until_.find(member);
    const Instant since = core_.table[member].since;
    return missing == missing_until_.end() ? since : std::max(since, missing->second);
}

void Isolation::show_missing(Row row, bool is_missing) {
    const MemberState previous = core_.view.shown_state(row);
    core_.table.set_suspected(row, false);
    core_.table.set_missing(row, is_missing);
    core_.holds.on_record_changed(row);
    core_.view.note_change(ChangeKind::State, row, previous).was_missing = !is_missing;
}

}  // namespace memberd
