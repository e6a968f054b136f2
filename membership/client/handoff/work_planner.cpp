#include "membership/client/handoff/work_planner.hpp"

#include <algorithm>
#include <set>
#include <tuple>

namespace memberd::handoff {
namespace {

bool is_due(Work::Kind kind, const MovingRange& range) {
    if (range.is_pinned) {
        return false;
    }
    switch (kind) {
        case Work::Kind::Give:
            return range.is_outgoing && range.has && !range.is_flushed;
        case Work::Kind::Take:
            return !range.is_outgoing && !range.has;
        case Work::Kind::Retake:
            return !range.is_outgoing && range.has && (range.is_flushed || range.must_refetch);
        case Work::Kind::Forget:
            break;
    }
    return range.is_outgoing;
}

}  // namespace

bool is_any_due(const SessionState& session, Work::Kind kind) {
    return std::ranges::any_of(session.moving.ranges,
                               [&](const MovingRange& range) { return is_due(kind, range); });
}

std::optional<Work> WorkPlanner::begin_work(SessionState& session,
                                            Work::Kind kind,
                                            const std::vector<std::uint64_t>& held) {
    if (!is_any_due(session, kind)) {
        return std::nullopt;
    }
    for (const std::uint64_t hash : held) {
        session.moving.split_at({hash, hash});
    }
    const std::set<std::uint64_t> excluded(held.begin(), held.end());
    std::vector<Keys::Range> ranges;
    for (std::size_t i = 0; i < session.moving.ranges.size(); ++i) {
        MovingRange& range = session.moving.ranges[i];
        if (is_due(kind, range) && !excluded.contains(range.first)) {
            range.has = range.has && kind != Work::Kind::Forget;
            ranges.push_back(range);
            work_ranges_.push_back(i);
        }
    }
    if (ranges.empty()) {
        return std::nullopt;
    }
    work_kind_ = kind;
    const bool fetches = kind == Work::Kind::Take || kind == Work::Kind::Retake;
    return Work{kind, Keys(std::move(ranges), fetches ? choose_sources(session) : Keys::Sources())};
}

void WorkPlanner::on_work_done(SessionState& session) {
    for (const std::size_t i : work_ranges_) {
        MovingRange& range = session.moving.ranges[i];
        if (work_kind_ == Work::Kind::Give) {
            // Flushed keys stay valid here only if new owners fetch them with `take`. Without that
            // callback, the program reloads a key that comes back.
            range.is_flushed = true;
            range.has = range.has && config_.has_take;
        } else if (work_kind_ != Work::Kind::Forget) {
            range.is_fetched = range.is_fetched || !range.has;
            range.has = session.has_had_keys = true;
            range.is_flushed = range.must_refetch = false;
        }
    }
    if (work_kind_ == Work::Kind::Forget) {
        for (auto i = work_ranges_.rbegin(); i != work_ranges_.rend(); ++i) {
            session.moving.ranges.erase(session.moving.ranges.begin() +
                                        static_cast<std::ptrdiff_t>(*i));
        }
    }
    work_ranges_.clear();
}

// Chooses the peers to fetch keys from. If the previous handoff was completed, one is enough: the
// old owner, or a replica that stays in the set. Otherwise any peer may be the one that has a key.
Keys::Sources WorkPlanner::choose_sources(SessionState& session) {
    std::vector<ServiceTable::Entry> candidates;
    for (const ServiceTable::Entry& entry : session.ring->table().entries()) {
        if (const auto peer = session.peers.find(entry->name);
            peer != session.peers.end() && !peer->second.is_late) {
            candidates.push_back(entry);
        }
    }
    // Ranks the sources. An instance that is stopping may not answer.
    const auto doubts = [&session](const ServiceTable::Entry& entry) {
        return std::tuple(!entry->is_reachable || entry->has_broken_link || entry->rests,
                          !session.has_weight(entry->name));
    };
    std::ranges::stable_sort(candidates,
                             [&](const auto& a, const auto& b) { return doubts(a) < doubts(b); });
    std::vector<std::vector<Keys::Range>> asked(candidates.size());
    for (const std::size_t i : work_ranges_) {
        MovingRange& range = session.moving.ranges[i];
        if (range.has && !range.must_refetch) {
            continue;
        }
        const bool knows_holders = session.settled_ring != nullptr && !range.must_refetch;
        const ReplicaSet old_set =
            knows_holders ? session.settled_ring->replicas(range.last) : ReplicaSet();
        const ReplicaSet new_set = session.ring->replicas(range.last);
        const auto sole = std::ranges::find_if(candidates, [&](const auto& entry) {
            const std::pair replica(entry->name, session.peers.at(entry->name).session);
            return std::ranges::count(old_set, replica) != 0 &&
                   (config_.copies == 1 || std::ranges::count(new_set, replica) != 0);
        });
        const bool has_sole = sole != candidates.end();
        range.source = has_sole && config_.copies > 1 ? session.peers.at((*sole)->name).session : 0;
        for (std::size_t at = 0; at < candidates.size(); ++at) {
            if (has_sole ? candidates[at] == *sole : !knows_holders || config_.copies > 1) {
                asked[at].push_back(range);
            }
        }
    }
    Keys::Sources sources;
    for (std::size_t at = 0; at < candidates.size(); ++at) {
        if (!asked[at].empty()) {
            sources.emplace_back(Instance(candidates[at]), Keys(std::move(asked[at])));
        }
    }
    return sources;
}

// Ignores the result of a stuck callback, whose keys may move on before it returns. The callback
// may still change the program's memory, so those of its keys that stay must be fetched again.
void WorkPlanner::abandon(SessionState& session) const {
    for (const std::size_t i : work_ranges_) {
        session.moving.ranges[i].must_refetch = true;
    }
}

}  // namespace memberd::handoff
