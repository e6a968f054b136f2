#include "chaos/sim/liveness.hpp"

#include <algorithm>
#include <bit>
#include <map>
#include <optional>
#include <tuple>

#include <fmt/core.h>

#include "chaos/sim/detection_checker.hpp"
#include "chaos/sim/load_checker.hpp"
#include "chaos/sim/program_views.hpp"
#include "detector/base/check.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

constexpr Duration kSampled = 100ms;
constexpr Duration kWrongMax = 2s;  // for L4: shorter errors are allowed
// L5 begins this long after convergence, and then nothing may happen for kQuiet.
constexpr Duration kRest = 60s;
constexpr Duration kQuiet = 10s;
// While a view keeps changing, a member starts a sync only this often (PROTOCOL.md, Dissemination).
constexpr Duration kRestlessSync = 10s;
// A member that was removed wrongly several times stays away for a while. Such holds end within
// this many times the longest one.
constexpr int kHeldMost = 2;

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
        const Duration begin = budget_.converged + kRest;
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
        const bool is_known =
            std::any_of(violations_.begin(), violations_.end(),
                        [&](const Violation& known) { return known.invariant == invariant; });
        if (!is_known) {
            violations_.push_back(
                {std::string(invariant),
                 fmt::format("{}, {:.1f} s after the faults ended", text, seconds(elapsed())),
                 cluster_.now()});
        }
    }

    void watch_until(Duration end) {
        const Duration longest_hold = cluster_.options().timing.membership.flapping.next;
        while (elapsed() < end && cluster_.violations().empty()) {
            const Duration step = std::min(kSampled, end - elapsed());
            cluster_.run_for(step);
            drop_those_who_lost_their_name();
            // A member that was at fault may stay away for a while, or own no keys. That time
            // doesn't count: something still changes when it ends.
            const bool is_held = std::any_of(core_.begin(), core_.end(), [this](Member member) {
                return cluster_.world().stays_away(member) || cluster_.world().is_keyless(member);
            });
            if (is_held && held_for_ < kHeldMost * longest_hold) {
                start_ += step;
                held_for_ += step;
                wrong_since_.clear();
                continue;
            }
            compare_footprints();
            if (core_.empty() || is_whole()) {
                wrong_since_.clear();
                continue;
            }
            look_outside_core();
            look_at_each_other();
            look_at_digests();
        }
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
                const bool is_shut_out = has_live_rival && elapsed() >= budget_.complete &&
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
        return std::all_of(core_.begin(), core_.end(), [&](Member member) {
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
        if (elapsed() < budget_.complete) {
            return;
        }
        const Duration grace = cluster_.options().timing.membership.restart_grace;
        for (const Member observer : core_) {
            for (const MemberView& view : cluster_.engine(observer).members()) {
                const ProfilePool::Entry& profile = cluster_.world().pool()[view.profile];
                const bool is_of_core = std::any_of(core_.begin(), core_.end(), [&](Member member) {
                    return cluster_.name(member) == profile.name();
                });
                // A member that announced its restart is shown as alive for a while.
                const bool is_awaited = profile.restarting && elapsed() < budget_.complete + grace;
                if (!is_gone(view.claim.state) && !is_of_core && !is_awaited) {
                    violated("L1", fmt::format("{} shows {} as {}", name_of(observer),
                                               profile.name(), to_string(view.claim.state)));
                }
            }
        }
    }

    void look_at_each_other() {
        for (const Member observer : core_) {
            for (const Member member : core_) {
                const std::pair pair{observer, member};
                const auto shown = cluster_.state(observer, member);
                if (shown == MemberState::Alive) {
                    wrong_since_.erase(pair);
                    continue;
                }
                const std::string text =
                    fmt::format("{} shows {} as {}", name_of(observer), name_of(member),
                                shown ? to_string(*shown) : "unknown");
                if (elapsed() >= budget_.converged) {
                    violated("L2", text);
                }
                // It may still show an earlier run as dead. That doesn't accuse the present run.
                if (!shown || elapsed() < budget_.settled || !is_of_present_run(pair)) {
                    continue;
                }
                const Instant since = wrong_since_.try_emplace(pair, cluster_.now()).first->second;
                if (cluster_.now() - since > kWrongMax) {
                    violated("L4", text + " for long");
                }
            }
        }
    }

    [[nodiscard]] bool is_of_present_run(const std::pair<Member, Member>& pair) const {
        const auto view = cluster_.engine(pair.first).find(cluster_.name(pair.second));
        return view && view->claim.instance == cluster_.engine(pair.second).self().claim.instance;
    }

    void look_at_digests() {
        if (elapsed() < budget_.converged) {
            return;
        }
        const EngineStatus first = cluster_.status(core_.front());
        for (const Member member : core_) {
            const EngineStatus each = cluster_.status(member);
            if (each.view_digest != first.view_digest || each.ring_digest != first.ring_digest) {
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
    Instant start_;
    Duration held_for_{};
    bool somebody_knocks_ = false;  // a process whose name is taken tries to join for ever
    std::map<std::pair<Member, Member>, Instant> wrong_since_;
    std::map<Member, Before> quiet_;
    std::vector<Violation> violations_;
};

}  // namespace

LivenessBudget liveness_budget(const ClusterOptions& options,
                               std::size_t core_count,
                               Aftermath aftermath) {
    const Timing& timing = options.timing;
    const bool is_loaded = aftermath == Aftermath::Load;
    LivenessBudget budget;
    budget.complete = (is_loaded ? 2 * timing.silence_ceiling : 3 * timing.silence_min) + 10s +
                      time_for_extra_hops(timing, options.n);
    if (core_count == 1 && options.n > 1) {
        const auto doublings = static_cast<Duration::rep>(std::bit_width(options.n - 1));
        budget.complete += timing.local_health.doubt_max * (doublings - 1);
    }
    budget.converged = std::max(2 * timing.silence_min + 2 * kRestlessSync, budget.complete);
    budget.settled = is_loaded ? timing.silence_ceiling : timing.silence_min;
    budget.idle_messages_per_second =
        kIdleMessages / seconds(timing.period) + 1.0 / seconds(timing.membership.contact_interval);
    return budget;
}

std::vector<Violation> check_liveness(Cluster& cluster,
                                      std::span<const Member> core,
                                      const LivenessBudget& budget) {
    return Liveness(cluster, core, budget).run();
}

}  // namespace memberd::sim
