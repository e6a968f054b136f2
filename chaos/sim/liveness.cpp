#include "chaos/sim/liveness.hpp"

#include <algorithm>
#include <map>
#include <optional>
#include <tuple>

#include <fmt/format.h>

#include "chaos/sim/contract_checker.hpp"
#include "chaos/sim/load_checker.hpp"
#include "chaos/sim/program_views.hpp"
#include "detector/base/check.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

constexpr Duration kSampled = 100ms;
// L5 begins this long after convergence, and then nothing may happen for kQuiet.
constexpr Duration kRest = 60s;
constexpr Duration kQuiet = 10s;
// While a view keeps changing, a member starts a sync only this often (PROTOCOL.md, Dissemination).
constexpr Duration kRestlessSync = 10s;

// Values of which at least one changes whenever anything happens at a member.
auto footprint(const EngineStatus& status, const EngineCounters& counters) {
    return std::tuple(status.view_digest, status.ring_digest, status.suspect, counters.suspicions,
                      counters.deaths, counters.refutations);
}

using Footprint = decltype(footprint({}, {}));

// One run of check_liveness().
class Liveness {
  public:
    Liveness(Cluster& cluster, std::span<const Member> core, const LivenessBudget& budget)
        : cluster_(cluster),
          budget_(budget),
          core_(core.begin(), core.end()),
          start_(cluster.now()) {
        MEMBERD_CHECK(!core.empty(), "the core is empty");
    }

    std::vector<Violation> run() {
        watch_until(budget_.converged);
        await_owners();
        await_holds();
        const Duration begin = elapsed() + kRest;
        watch_until(begin);
        for (const Member member : core_) {
            const EngineCounters& counters = cluster_.engine(member).counters();
            quiet_[member] = {footprint(cluster_.status(member), counters), counters.sent};
        }
        watch_until(begin + kQuiet);
        judge_rate(elapsed() - begin);
        look_at_programs();
        return cluster_.violations().empty() ? violations_ : cluster_.violations();
    }

  private:
    struct Before {
        Footprint footprint;
        std::uint64_t sent = 0;
    };

    [[nodiscard]] Duration elapsed() const { return cluster_.now() - start_; }

    void violated(std::string_view invariant, const std::string& text) {
        const bool is_known = std::ranges::any_of(
            violations_, [&](const Violation& known) { return known.invariant == invariant; });
        if (!is_known) {
            violations_.push_back(
                {std::string(invariant),
                 fmt::format("{}, {:.1f} s after the faults ended", text, seconds(elapsed())),
                 cluster_.now()});
        }
    }

    void watch_until(Duration end) {
        while (elapsed() < end && cluster_.violations().empty()) {
            cluster_.run_for(std::min(kSampled, end - elapsed()));
            drop_those_who_lost_their_name();
            compare_footprints();
            if (core_.empty() || elapsed() < budget_.converged || is_whole()) {
                differ_since_ = kNever;
                continue;
            }
            look_outside_core();
            look_at_each_other();
            look_at_digests();
        }
    }

    // Flap damping may outlast the faults, on the members' ring or only on that of a service.
    void await_owners() {
        const Duration limit = elapsed() + cluster_.options().timing.membership.flapping.next;
        const auto is_keyless = [this](Member member) {
            const Engine& engine = cluster_.engine(member);
            const std::vector<ServiceInstance> instances = engine.services(cluster_.name(member));
            return !cluster_.world().pool()[engine.self().metadata].has_weight ||
                   std::ranges::any_of(instances, [](const ServiceInstance& one) {
                       return one.weight_milli == 0 && one.request_weight() > 0;
                   });
        };
        while (cluster_.violations().empty()) {
            const auto keyless = std::ranges::find_if(core_, is_keyless);
            if (keyless == core_.end()) {
                return;
            }
            if (elapsed() >= limit) {
                violated("L2", name_of(*keyless) + " still owns no keys");
                return;
            }
            watch_until(elapsed() + 1s);
        }
    }

    // Holds may outlast the faults too. Members repeat them, and their end is a change.
    void await_holds() {
        const Duration begin = elapsed();
        while (cluster_.violations().empty() && !core_.empty()) {
            const Duration longest = longest_hold(cluster_.engine(core_.front()));
            if (longest == Duration::zero()) {
                return;
            }
            if (elapsed() > begin + longest + kRest) {
                violated("L5", name_of(core_.front()) + " shows a hold beyond its time");
                return;
            }
            watch_until(elapsed() + 1s);
        }
    }

    static Duration longest_hold(const Engine& engine) {
        std::uint32_t hold_ms = 0;
        for (const MemberView& member : engine.members()) {
            for (const auto& one :
                 engine.services(engine.metadata_pool()[member.metadata].name())) {
                hold_ms = std::max(hold_ms, one.state == ServiceState::Ended ? one.hold_ms : 0);
            }
        }
        return std::chrono::milliseconds(hold_ms);
    }

    // If two processes have the same name, one of them must end itself. Or it stays alone, if it
    // has forgotten the others. It leaves the core.
    void drop_those_who_lost_their_name() {
        std::erase_if(core_, [this](Member member) {
            bool has_rival = false;
            bool has_live_rival = false;
            for (Member other = 0; other < cluster_.size(); ++other) {
                if (other != member && cluster_.name(other) == cluster_.name(member)) {
                    has_rival = true;
                    has_live_rival = has_live_rival || cluster_.is_up(other);
                }
            }
            if (cluster_.is_up(member)) {
                const bool is_shut_out = has_live_rival && elapsed() >= budget_.converged &&
                                         core_.size() > 1 && cluster_.status(member).alive == 1;
                somebody_knocks_ = somebody_knocks_ || is_shut_out;
                return is_shut_out;
            }
            if (!has_rival) {
                violated("L2", name_of(member) + " of the core has ended");
            }
            return true;
        });
    }

    // Checks L1 and L2 in O(core). With equal digests, the view of one member is the view of all.
    [[nodiscard]] bool is_whole() const {
        const std::uint64_t view = cluster_.status(core_.front()).view_digest;
        return std::ranges::all_of(core_, [&](Member member) {
            const EngineStatus each = cluster_.status(member);
            return each.view_digest == view && each.suspect == 0 && each.alive == core_.size() &&
                   !is_unwell(each) && cluster_.state(core_.front(), member) == MemberState::Alive;
        });
    }

    // A member that is alone always doubts itself, so that is no fault.
    [[nodiscard]] bool is_unwell(const EngineStatus& status) const {
        return !status.doubt.empty() && core_.size() > 1;
    }

    void look_outside_core() {
        const Duration grace = cluster_.options().timing.membership.restart_grace;
        for (const Member observer : core_) {
            for (const MemberView& view : cluster_.engine(observer).members()) {
                const MetadataPool::Entry& metadata = cluster_.world().pool()[view.metadata];
                const bool is_of_core = std::ranges::any_of(
                    core_, [&](Member member) { return cluster_.name(member) == metadata.name(); });
                // A member that announced its restart is shown as alive for a while.
                const bool is_awaited =
                    metadata.restarting && elapsed() < budget_.converged + grace;
                if (!is_gone(view.claim.state) && !is_of_core && !is_awaited) {
                    violated("L1", fmt::format("{} shows {} as {}", name_of(observer),
                                               metadata.name(), to_string(view.claim.state)));
                }
            }
        }
    }

    void look_at_each_other() {
        for (const Member observer : core_) {
            for (const Member member : core_) {
                if (const auto shown = cluster_.state(observer, member);
                    shown != MemberState::Alive) {
                    violated("L2",
                             fmt::format("{} shows {} as {}", name_of(observer), name_of(member),
                                         shown ? to_string(*shown) : "unknown"));
                }
            }
        }
    }

    // Digests differ for a moment when a member takes its keys back.
    void look_at_digests() {
        differ_since_ = std::min(differ_since_, cluster_.now());
        const EngineStatus first = cluster_.status(core_.front());
        for (const Member member : core_) {
            const EngineStatus each = cluster_.status(member);
            if ((each.view_digest != first.view_digest || each.ring_digest != first.ring_digest) &&
                cluster_.now() - differ_since_ > kRestlessSync) {
                violated("L2", fmt::format("{} and {} have different digests",
                                           name_of(core_.front()), name_of(member)));
            }
            if (is_unwell(each)) {
                violated("L2", fmt::format("{} doubts itself: {}", name_of(member), each.doubt));
            }
        }
    }

    void look_at_programs() {
        if (!cluster_.has_views() || core_.empty() || !cluster_.violations().empty()) {
            return;
        }
        if (const std::string wrong = find_wrong_view(cluster_, core_); !wrong.empty()) {
            violated("L3", wrong);
        }
    }

    // --- L5 ---

    void compare_footprints() {
        for (const auto& [member, before] : quiet_) {
            if (!cluster_.is_up(member)) {
                continue;
            }
            const Engine& engine = cluster_.engine(member);
            const EngineBacklog backlog = engine.backlog(cluster_.now());
            if (footprint(cluster_.status(member), engine.counters()) != before.footprint) {
                violated("L5", "something changes at " + name_of(member));
            }
            const std::size_t waiting = backlog.updates + backlog.pending_deaths +
                                        (somebody_knocks_ ? 0 : backlog.name_checks);
            if (waiting > 0 && core_.size() > 1) {
                violated(
                    "L5",
                    fmt::format("{} still has {} updates, {} deaths and {} name checks to handle",
                                name_of(member), backlog.updates, backlog.pending_deaths,
                                backlog.name_checks));
            }
        }
    }

    void judge_rate(Duration length) {
        if (core_.size() == 1 && !cluster_.status(core_.front()).joined) {
            return;  // It looks for the others at all their addresses.
        }
        double sent = 0;
        for (const auto& [member, before] : quiet_) {
            sent += cluster_.is_up(member)
                        ? static_cast<double>(cluster_.engine(member).counters().sent - before.sent)
                        : 0.0;
        }
        // Allows one extra message each, because a periodic message may fall on both ends of the
        // time.
        const double members = static_cast<double>(quiet_.size());
        if (sent > members * (budget_.idle_messages_per_second * seconds(length) + 1)) {
            violated("L5",
                     fmt::format("{:.2f} messages a second from each member while nothing happens",
                                 sent / members / seconds(length)));
        }
    }

    Cluster& cluster_;
    const LivenessBudget& budget_;
    std::vector<Member> core_;
    const Instant start_;
    Instant differ_since_ = kNever;
    bool somebody_knocks_ = false;  // a process whose name is taken tries to join for ever
    std::map<Member, Before> quiet_;
    std::vector<Violation> violations_;
};

}  // namespace

LivenessBudget liveness_budget(const Cluster& cluster, std::size_t core_count) {
    const Timing& timing = cluster.options().timing;
    const Contract contract(timing);
    LivenessBudget budget;
    budget.converged = contract.settled + (core_count == 1 ? contract.survivor_wait(cluster.size())
                                                           : Duration::zero());
    budget.idle_messages_per_second = idle_message_rate(timing);
    return budget;
}

std::vector<Violation> check_liveness(Cluster& cluster,
                                      std::span<const Member> core,
                                      const LivenessBudget& budget) {
    return Liveness(cluster, core, budget).run();
}

}  // namespace memberd::sim
