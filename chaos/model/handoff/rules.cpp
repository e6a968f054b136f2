#include "chaos/model/handoff/rules.hpp"

#include <algorithm>
#include <functional>
#include <utility>

#include "chaos/model/handoff/rules_0_4_0.hpp"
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

    void report(const KeyReport& of) {
        add(of.run, of.ring, of.step, of.agreed, of.support, of.limit_ms);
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
            h.add(peer.session, peer.is_late, peer.is_unverified);
            if (detail == Peers::BeforeLook && since == now && !peer.is_late &&
                !peer.is_unverified && !s.absence) {
                continue;
            }
            h.add(peer.version, peer.round, peer.step, peer.agreed, peer.support,
                  peer.limit.count());
            h.texts(peer.pins);
            if (!peer.is_late && (peer.version != s.version || peer.step != Step::Evicted)) {
                h.age(since, std::max(peer.limit, kAnswerTimeout));
            }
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
            std::any_of(s.moving.ranges.begin(), s.moving.ranges.end(), [&](const MovingRange& r) {
                return (r.is_outgoing && r.has) ||
                       (r.is_fetched && !r.must_refetch && has_replicas);
            })) {
            h.age(s.progress_at, rules.own_limit() + kLimitMargin / 2);
        }
        if (has_replicas) {
            h.age(s.cut_off_at, kPartitionTimeout);
        }
        if (!s.own_pins.empty() || rules.limit_.stage() == Stuck::Fetchable ||
            (!s.moving.ranges.empty() && s.step == Step::Draining)) {
            h.age(s.ring_changed_at, rules.own_limit());
        }
        if (!s.is_round_agreed || !s.round_pins.empty()) {
            h.age(s.waiting_since, kPartitionTimeout);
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
namespace {

bool is_off_ring_in(const RingEpoch& ring, const std::string& name) {
    const RingMember* const member = ring.table().ring().find(name);
    return member != nullptr && member->weight_milli == 0;
}

class TodaysRules final : public Rules {
  public:
    TodaysRules(const Config& config, std::uint32_t random) : handoff_(config, random) {}

    [[nodiscard]] std::unique_ptr<Rules> clone() const override {
        return std::make_unique<TodaysRules>(*this);
    }

    std::optional<Work> advance(Time now,
                                const ServiceView& view,
                                const std::vector<std::uint64_t>& held) override {
        return handoff_.advance(now, view, held);
    }

    void on_work_done() override { handoff_.on_work_done(); }

    void on_work_overdue(Time now,
                         const ServiceView& view,
                         const std::vector<std::uint64_t>& held) override {
        handoff_.on_work_overdue(now, view, held);
    }

    [[nodiscard]] std::optional<ReplicaSet> admit(Time now,
                                                  const ServiceView& view,
                                                  std::uint64_t key_hash,
                                                  std::uint32_t token) const override {
        return handoff_.admit(now, view.ring->table().ring(), view.link, key_hash, token);
    }

    [[nodiscard]] bool has(std::uint64_t key_hash) const override { return handoff_.has(key_hash); }

    Outputs take_outputs() override {
        return {handoff_.wire_state(),
                handoff_.take_notices(),
                handoff_.is_stuck() || !handoff_.refused_by().empty(),
                handoff_.is_settled(),
                handoff_.has_handed_off(),
                handoff_.is_stuck() && HandoffInspector::is_absent(handoff_),
                HandoffInspector::returns(handoff_),
                handoff_.ring().table().ring(),
                handoff_.has_only_copy()};
    }

    [[nodiscard]] std::uint64_t hash(Time now) const override {
        return HandoffInspector::hash(handoff_, now, HandoffInspector::Peers::Exact);
    }

    [[nodiscard]] std::uint64_t hash_before_look(Time now) const override {
        return HandoffInspector::hash(handoff_, now, HandoffInspector::Peers::BeforeLook);
    }

  private:
    Handoff handoff_;
};

// The frozen class, and the decisions that the driver of 0.4.0 made around it.
class ReleasedRules final : public Rules {
    using Old = release_0_4_0::Handoff;

  public:
    ReleasedRules(const Config& config, std::uint32_t random)
        : old_({"", random | 1U, config.copies, config.limit, config.has_give}) {}

    [[nodiscard]] std::unique_ptr<Rules> clone() const override {
        return std::make_unique<ReleasedRules>(*this);
    }

    std::optional<Work> advance(Time now,
                                const ServiceView& view,
                                const std::vector<std::uint64_t>& held) override {
        if (old_.who_.name.empty()) {
            old_.who_.name = view.name;
            link_ = view.link;
        }
        advanced_at_ = now;
        const auto is_moving = [this](std::uint64_t hash) { return old_.is_moving(hash); };
        const auto own = view.states.find(old_.who_.name);
        if (std::any_of(held.begin(), held.end(), is_moving) || !await_rejoin(now, view) ||
            own == view.states.end() || own->second.report.run != old_.who_.run) {
            return std::nullopt;
        }
        release_0_4_0::KeyReports reports;
        for (const auto& [name, state] : view.states) {
            reports.emplace(name, state.report);
        }
        old_.see(view.ring, reports, now);
        if (std::any_of(held.begin(), held.end(), is_moving)) {
            return std::nullopt;
        }
        link_ = view.link;
        returned_at_.reset();
        if (old_.has_missed()) {
            Old::Who who = old_.who_;
            who.run = short_hash(std::to_string(who.run)) | 1U;
            old_ = Old(std::move(who));
            old_.doubt_all();
            return std::nullopt;
        }
        auto work = old_.next_work(now, view.is_cut_off);
        if (!work) {
            return std::nullopt;
        }
        return Work{work->first == Old::Work::Give   ? Work::Kind::Give
                    : work->first == Old::Work::Take ? Work::Kind::Take
                                                     : Work::Kind::Forget,
                    std::move(work->second)};
    }

    void on_work_done() override { old_.done(); }

    void on_work_overdue(Time /*now*/,
                         const ServiceView& /*view*/,
                         const std::vector<std::uint64_t>& /*held*/) override {}

    // After a stall, the driver refused requests until it had advanced.
    [[nodiscard]] std::optional<ReplicaSet> admit(Time now,
                                                  const ServiceView& view,
                                                  std::uint64_t key_hash,
                                                  std::uint32_t token) const override {
        const auto names = replica_names(view.ring->table().ring(), key_hash, old_.who_.copies);
        const auto self = std::find(names.begin(), names.end(), old_.who_.name);
        const ReplicaSet replicas = old_.ring().with_sessions(names);
        const bool is_here =
            self != names.end() &&
            (token == 0 ? self == names.begin() : token == fingerprint_of(replicas)) &&
            !old_.is_moving(key_hash) && old_.ring().replicas(key_hash) == replicas &&
            view.link.contact == Contact::Current && view.link.returns == link_.returns &&
            view.link.epoch == link_.epoch && now < advanced_at_ + kStallMin;
        return is_here ? replicas : ReplicaSet();
    }

    [[nodiscard]] bool has(std::uint64_t key_hash) const override { return old_.has(key_hash); }

    Outputs take_outputs() override {
        return {.wire = {old_.report()},
                .is_settled = old_.may_join(),
                .has_handed_off = old_.is_done() && is_off_ring_in(old_.ring(), old_.who_.name),
                .ring = old_.ring().table().ring()};
    }

    [[nodiscard]] std::uint64_t hash(Time now) const override {
        Hasher h(now);
        h.text(old_.who_.name);
        h.report(old_.report());
        h.add(link_.returns, link_.epoch, returned_at_.has_value(), old_.is_settled_);
        h.age(advanced_at_, kStallMin);
        h.age(returned_at_.value_or(now), kRejoinTimeout);
        h.age(old_.cut_off_at_, kPartitionTimeout);
        if (old_.agreed_ != old_.version_) {
            h.age(old_.since_, kPartitionTimeout);
        }
        h.ring(old_.ring_);
        h.members(old_.ring());
        h.ring(old_.before_);
        for (const Old::Part& part : old_.moving_) {
            h.add(part.first, part.last, part.has, part.leaves);
        }
        for (const auto& [name, report] : old_.reports_) {
            h.report(report);
            if (!old_.has_reached(report, Old::kLeft)) {
                h.age(std::max(old_.since_, old_.said_at_.at(name)), 2 * Config().limit);
            }
        }
        for (const auto& [name, report] : old_.late_) {
            h.report(report);
        }
        for (const std::uint32_t version : old_.seen_) {
            h.add(version);
        }
        for (const auto& [name, zone] : old_.agreeing_) {
            h.text(name);
        }
        return h.value;
    }

    [[nodiscard]] std::uint64_t hash_before_look(Time now) const override { return hash(now); }

  private:
    bool await_rejoin(Time now, const ServiceView& view) {
        if (view.link.returns == link_.returns && view.link.epoch == link_.epoch) {
            return true;
        }
        returned_at_ = returned_at_.value_or(now);
        const auto known = old_.ring().table().ring().members();
        return std::all_of(known.begin(), known.end(),
                           [&](const auto& one) { return view.states.contains(one.name); }) ||
               now >= *returned_at_ + kRejoinTimeout;
    }

    Old old_;
    AgentLink link_;
    Time advanced_at_;
    std::optional<Time> returned_at_;
};

}  // namespace

std::unique_ptr<Rules> todays_rules(const Config& config, std::uint32_t random) {
    return std::make_unique<TodaysRules>(config, random);
}

std::unique_ptr<Rules> released_rules(const Config& config, std::uint32_t random) {
    return std::make_unique<ReleasedRules>(config, random);
}

}  // namespace model
}  // namespace memberd::handoff
