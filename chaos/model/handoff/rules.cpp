#include "chaos/model/handoff/rules.hpp"

#include <algorithm>
#include <functional>
#include <utility>

#include "detector/base/random.hpp"

namespace memberd::handoff {
namespace {

class Hasher {
  public:
    explicit Hasher(Time now) : now_(now) {}

    template <typename... Numbers>
    void add(Numbers... numbers) {
        ((value = mix64(value + 1) ^ static_cast<std::uint64_t>(numbers)), ...);
    }

    void text(const std::string& text) { add(std::hash<std::string>()(text)); }

    void texts(const Pins& texts) {
        add(texts.size());
        for (const std::string& each : texts) {
            text(each);
        }
    }

    void age(Time time, Milliseconds most) {
        add(std::min<Time::duration>(now_ - time, most + Milliseconds(1)).count());
    }

    void ring(const std::shared_ptr<const RingEpoch>& ring) {
        add(ring != nullptr);
        if (ring != nullptr) {
            text(ring->text());
        }
    }

    void members(const RingEpoch& ring) {
        for (const RingMember& member : ring.table().ring().members()) {
            text(member.name);
        }
    }

    std::uint64_t value = 0;

  private:
    Time now_;
};

}  // namespace

struct HandoffInspector {
    enum class Peers : std::uint8_t {
        Exact,
        BeforeLook
    };

    static void hash_peers(const SessionState& s, Time now, Peers detail, Hasher& h) {
        for (const auto& [name, peer] : s.peers) {
            const Time since = std::max(peer.changed_at, s.waiting_since);
            h.add(peer.session, peer.is_late, peer.is_unverified, peer.phase);
            if (detail == Peers::BeforeLook && since == now && !peer.is_late &&
                !peer.is_unverified && !s.absence) {
                continue;
            }
            h.add(peer.version, peer.round, peer.step, peer.agreed, peer.support,
                  peer.limit.count(), peer.knows_ring, peer.founded_ms);
            h.texts(peer.pins);
            if (!peer.is_late && (peer.version != s.version || peer.step != Step::Evicted)) {
                h.age(since, std::max(peer.limit, kAnswerTimeout));
            }
        }
    }

    static void hash_guard(const Handoff& rules, Time now, Hasher& h) {
        h.add(rules.wait_.kind, rules.agreements_.founded_ms_, rules.quorum_.agreed_.size(),
              rules.quorum_.was_out_of_contact_, rules.quorum_.knows_ring_);
        h.texts(rules.wait_.names);
        if (rules.phase_ == ReplicaPhase::Stopping) {  // Only stop_wait() reads these.
            h.add(rules.is_held_up_, rules.silent_hosts_.empty());
        }
        if (const Time at = rules.quorum_.takeover_at_; !rules.quorum_.outvoted_.empty()) {
            h.texts({rules.quorum_.outvoted_.begin(), rules.quorum_.outvoted_.end()});
            h.add(rules.takeover_wait_.count(), std::max(at - now, Time::duration()).count());
        }
        for (const std::uint32_t source : rules.s_.sources) {
            h.add(source);
        }
        for (const auto& ring : rules.quorum_.agreed_) {
            h.ring(ring);
        }
        for (const Quorum::Round& round : rules.quorum_.later_) {
            h.add(round.version, round.are_all_guarded, round.is_confirmed, round.has_pins);
        }
    }

    static bool is_absent(const Handoff& rules) { return rules.s_.absence.has_value(); }

    static std::uint64_t returns(const Handoff& rules) { return rules.detector_.link_.returns; }

    static std::uint64_t hash(const Handoff& rules, Time now, Peers detail) {
        const SessionState& s = rules.s_;
        const bool has_replicas = rules.config_.copies > 1;
        Hasher h(now);
        h.text(rules.name_);
        h.text(rules.refused_by());
        h.add(rules.detector_.link_.returns, rules.detector_.link_.epoch,
              rules.limit_.limit_.count(), rules.limit_.stage(), s.has_had_keys,
              rules.conflict_.is_with_owner(), rules.detector_.advanced_at_.has_value(),
              rules.detector_.returned_at_.has_value(), s.id, s.published_session, s.was_settled,
              s.first_round, s.round, s.version, s.step, s.passed, s.is_round_agreed,
              rules.agreements_.agreed_, rules.agreements_.support_,
              rules.agreements_.inherited_support_, s.is_ring_agreed, s.absence.has_value());
        h.age(rules.detector_.advanced_at_.value_or(now), rules.own_limit() + kLimitMargin / 2);
        h.age(rules.detector_.returned_at_.value_or(now), kRejoinTimeout);
        if (!rules.planner_.work_ranges_.empty() ||
            std::ranges::any_of(s.moving.ranges, [&](const MovingRange& r) {
                return (r.is_outgoing && r.has) ||
                       (r.is_fetched && !r.must_refetch && has_replicas);
            })) {
            h.age(s.progress_at, rules.own_limit() + kLimitMargin / 2);
        }
        if (has_replicas && !rules.config_.is_guarded) {
            h.age(s.cut_off_at, kPartitionTimeout);
        }
        if (!s.own_pins.empty() || rules.limit_.stage() == Stuck::Fetchable ||
            (!s.moving.ranges.empty() && s.step == Step::Draining)) {
            h.age(s.ring_changed_at, rules.own_limit());
        }
        if (!s.is_round_agreed || !s.round_pins.empty()) {
            h.age(s.waiting_since,
                  rules.config_.is_guarded ? rules.own_limit() : kPartitionTimeout);
        }
        h.ring(s.ring);
        h.members(*s.ring);
        h.ring(s.settled_ring);
        h.texts(s.own_pins);
        h.texts(s.round_pins);
        for (const MovingRange& r : s.moving.ranges) {
            h.add(r.first, r.last, r.is_outgoing, r.has, r.is_flushed, r.is_fetched, r.must_refetch,
                  r.source, r.is_pinned);
        }
        hash_peers(s, now, detail, h);
        hash_guard(rules, now, h);
        if (const auto& absence = s.absence) {
            h.add(absence->is_long, absence->may_be_declared_dead, absence->has_asked_peers,
                  absence->may_flush_alone);
            for (const auto& [name, known] : absence->known) {
                h.add(known.first, known.second);
            }
        }
        for (const std::uint32_t version : rules.agreements_.flushed_versions_) {
            h.add(version);
        }
        for (const auto& [name, zone] : rules.agreements_.agreed_owners_) {
            h.text(name);
        }
        return h.value;
    }
};

namespace model {

std::optional<Work> Rules::advance(Time now,
                                   const ServiceView& view,
                                   const std::vector<std::uint64_t>& held) {
    return handoff_.advance(now, view, held);
}

void Rules::on_work_done() {
    handoff_.on_work_done();
}

void Rules::on_work_overdue(Time now,
                            const ServiceView& view,
                            const std::vector<std::uint64_t>& held) {
    handoff_.on_work_overdue(now, view, held);
}

std::optional<ReplicaSet> Rules::admit(Time now,
                                       const ServiceView& view,
                                       std::uint64_t key_hash,
                                       std::uint32_t token) const {
    return handoff_.admit(now, view.ring->table().ring(), view.link, key_hash, token);
}

bool Rules::has(std::uint64_t key_hash) const {
    return handoff_.has(key_hash);
}

Outputs Rules::take_outputs() {
    return {handoff_.wire_state(),
            handoff_.take_notices(),
            handoff_.is_off_ring(),
            handoff_.is_settled(),
            handoff_.has_handed_off(),
            handoff_.is_stuck() && HandoffInspector::is_absent(handoff_),
            HandoffInspector::returns(handoff_),
            handoff_.ring().table().ring(),
            handoff_.has_only_copy(),
            handoff_.stop_wait().kind};
}

std::uint64_t Rules::hash(Time now) const {
    return HandoffInspector::hash(handoff_, now, HandoffInspector::Peers::Exact);
}

std::uint64_t Rules::hash_before_look(Time now) const {
    return HandoffInspector::hash(handoff_, now, HandoffInspector::Peers::BeforeLook);
}

}  // namespace model
}  // namespace memberd::handoff
