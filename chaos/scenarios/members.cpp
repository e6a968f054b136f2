// Scenarios with faults of members: crashes, pauses, restarts, joins and leaves.
#include <algorithm>
#include <array>
#include <cmath>
#include <string>

#include "chaos/scenarios/scenario.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

constexpr std::array kSteadySettings{Setting{"duration_s", 60, 1e6, "how long it runs"}};

void steady(Trial& trial) {
    trial.settle();
    trial.run_for(trial.duration("duration_s"));
    trial.add_traffic();
    trial.expect(trial->all_see_all(), "not all members show each other as alive");
    trial.expect(trial->deaths().empty(), "somebody was declared dead");
}

constexpr std::array kCrashSettings{
    Setting{"power", 0, 1, "1: the machines are switched off too, so nothing refuses connections"},
    Setting{"frozen", 0, 1, "1: the processes are only stopped, so their machines still answer"},
    Setting{"victims", 1, 10'000, "number of members killed at the same time"},
    Setting{"share", 0, 0.9, "share of members killed instead, 0 to 0.9"},
};

void crash(Trial& trial) {
    trial.settle();
    const double share = trial.number("share") * static_cast<double>(trial->size());
    const auto victims = first_members(
        std::max(share > 0 ? static_cast<std::size_t>(std::lround(share)) : trial.count("victims"),
                 std::size_t{1}));
    const Instant ended = trial->now();
    for (const Member victim : victims) {
        if (trial.number("frozen") > 0) {
            trial->pause(victim);
        } else {
            trial.number("power") > 0 ? trial->power_off(victim) : trial->kill(victim);
        }
    }
    trial.expect_whole("all_know_s", detection_limit(trial->options(), victims.size()));
    trial.add_deaths(victims, ended);
    trial.run_for(10s);
    trial.expect(trial->deaths_except(victims) == 0, "somebody else was declared dead");
    trial.expect(trial->deaths().size() == victims.size() * trial->up().size(),
                 "not every observer declared each victim dead exactly once");
}

constexpr std::array kPauseSettings{
    Setting{"pause_s", 2, 3600, "how long each pause lasts"},
    Setting{"repeats", 20, 100'000, "number of pauses, each of another member"},
};

void pauses(Trial& trial) {
    trial.settle();
    const Duration length = trial.duration("pause_s");
    const Timing& timing = trial->options().timing;
    std::size_t late_news_count = 0;
    for (std::size_t i = 0; i < trial.count("repeats"); ++i) {
        const auto victim = static_cast<Member>((i + 1) % trial->size());
        trial->pause(victim);
        trial.run_for(length);
        trial->resume(victim);
        const Instant resumed = trial->now();
        trial.run_for(5300ms);  // not a multiple of the probe period
        // A death from the pause's last moment is still spreading when the member runs again.
        for (const Death& death : trial->deaths()) {
            const bool is_prompt =
                death.at >= resumed && death.at < resumed + timing.probe_timeout_min;
            late_news_count += death.is_false && death.victim == victim && is_prompt ? 1 : 0;
        }
    }
    trial.expect_whole("whole_again_s", 5s);
    // The longest pause that must never count as a failure.
    trial.expect(
        length > at_threshold(timing, timing.silence_min) * 4 / 5 || trial->deaths().empty(),
        "a member was declared dead after a short pause");
    trial.expect(trial->history().false_deaths() == late_news_count,
                 "a healthy member was declared dead");
}

constexpr std::array kErraticSettings{
    Setting{"pause_s", 4, 3600, "how long each pause lasts"},
    Setting{"gap_s", 20, 3600, "the time between two pauses"},
    Setting{"repeats", 10, 100'000, "number of pauses, all of the same member"},
};

// No fixed timeout passes this: it would have to be longer than the pauses of the erratic member,
// and shorter for the steady one.
void erratic(Trial& trial) {
    constexpr std::array<Member, 1> kSteady{0};
    trial.settle();
    int fatal_count = 0;
    for (std::size_t i = 0; i < trial.count("repeats"); ++i) {
        const std::size_t before = trial->deaths().size();
        trial->pause_machine(1);
        trial.run_for(trial.duration("pause_s"));
        trial->resume_machine(1);
        trial.run_for(trial.duration("gap_s") + 370ms);  // not a multiple of the probe period
        fatal_count += trial->deaths().size() > before ? 1 : 0;
    }
    trial.add("fatal_pauses", fatal_count);
    trial.expect(fatal_count <= 1, "the erratic member was declared dead in several pauses");

    const Timing& timing = trial->options().timing;
    const Duration limit = trial->size() == 2 && !timing.pair_skips_wait
                               ? detection_limit(trial->options())
                               : at_threshold(timing, timing.silence_min) + timing.period * 17 / 10;
    const Instant lost = trial->now();
    trial->power_off(kSteady[0]);
    trial.expect(trial->run_until([&] { return trial->death_count(kSteady[0]) > 0; }, limit),
                 "the steady member was found late");
    trial.expect_whole("whole_again_s", 5s);
    trial.add_deaths(kSteady, lost);
}

constexpr std::array kRestartSettings{
    Setting{"down_s", 0.5, 3600, "how long they are down"},
    Setting{"victims", 1, 10'000, "number of members restarted at the same time"},
    Setting{"lost", 0, 1, "1: their data directories are lost"},
    Setting{"moved", 0, 1, "1: they come back at new addresses"},
    Setting{"announced", 0, 1, "1: they announce the restart, and need `down_s` of 3 or more"},
};

void restart(Trial& trial) {
    trial.settle();
    const std::size_t count = trial.count("victims");
    const auto victims = count < trial->size() ? first_members(count) : trial->up();
    for (const Member victim : victims) {
        if (trial.number("announced") > 0) {
            trial->announce_restart(victim);
            trial.expect_no_fault();
        } else {
            trial->kill(victim);
        }
    }
    trial.run_for(trial.duration("down_s"));
    for (const Member victim : victims) {
        trial->restart(victim, trial.number("lost") > 0 ? DataDirectory::Lost : DataDirectory::Kept,
                       trial.number("moved") > 0 ? Address::New : Address::Same);
    }
    const auto all_know = [&] {
        const std::vector<Member> up = trial->up();
        return trial->all_see_all() && std::ranges::all_of(victims, [&](Member victim) {
                   const std::uint64_t run = trial->engine(victim).self().claim.instance;
                   return std::ranges::all_of(up, [&](Member observer) {
                       const auto view = trial->engine(observer).find(trial->name(victim));
                       return view && view->claim.instance == run;
                   });
               });
    };
    const Instant started = trial->now();
    trial.expect(trial->run_until(all_know, 10s),
                 "not all members know about the restarts after 10 s");
    trial.add("all_know_s", seconds(trial->now() - started));
    // Wait, in case the old runs are still about to be declared dead.
    trial.run_for(20s);
    trial.expect(trial->deaths_except(victims) == 0, "somebody else was declared dead");
    trial.expect(trial.duration("down_s") >= trial->options().timing.refused_for ||
                     trial.number("moved") > 0 || trial->deaths().empty(),
                 "a member was declared dead because of a quick restart");
}

constexpr std::array kChurnSettings{
    Setting{"duration_s", 21'600, 1e7, "how long it runs"},
    Setting{"rate_per_s", 0.1, 100, "events a second; in turn a join, a leave, a join and a kill"},
};

// The average memory use of a member.
struct Kept {
    double records = 0.0;
    double bytes = 0.0;
};

Kept kept_by_each(Cluster& cluster) {
    Kept kept;
    const std::vector<Member> up = cluster.up();
    for (const Member member : up) {
        kept.records += static_cast<double>(cluster.engine(member).backlog(cluster.now()).records);
        kept.bytes += static_cast<double>(cluster.engine(member).table_bytes());
    }
    const auto count = static_cast<double>(up.size());
    return {kept.records / count, kept.bytes / count};
}

// Each new member has a new name. Dead and left members are forgotten after 10 min, so from half of
// the time on nothing may grow.
void churn(Trial& trial) {
    trial.settle();
    const Duration length = trial.duration("duration_s");
    const Duration gap = from_seconds(1.0 / std::max(trial.number("rate_per_s"), 1e-6));
    const Instant begin = trial->now();
    Member oldest = 1;
    std::array<Kept, 2> most;  // in the third quarter and in the last
    for (int i = 0; trial->now() < begin + length && trial->violations().empty(); ++i) {
        if (i % 2 == 0) {
            trial->add();
        } else {
            while (!trial->is_up(oldest)) {
                ++oldest;
            }
            i % 4 == 1 ? trial->leave(oldest) : trial->kill(oldest);
            ++oldest;
        }
        trial.run_for(gap);
        if (trial->now() >= begin + length / 2) {
            const Kept kept = kept_by_each(*trial);
            Kept& until_now = most[trial->now() >= begin + length * 3 / 4 ? 1 : 0];
            until_now = {std::max(until_now.records, kept.records),
                         std::max(until_now.bytes, kept.bytes)};
        }
    }
    trial.add_traffic();
    trial.add("records_most", most[1].records);
    trial.add("table_bytes_most", most[1].bytes);
    trial.expect(most[1].records <= 1.1 * most[0].records, "the number of records keeps growing");
    trial.expect(most[1].bytes <= 1.1 * most[0].bytes, "the size of tables keeps growing");
    trial.expect(trial->history().false_deaths() == 0, "a healthy member was declared dead");
    trial.expect_whole("whole_again_s", 15s);
}

constexpr std::array kServiceSettings{
    Setting{"each", 5, 64, "number of services that each member offers"},
    Setting{"changes", 1, 1000, "instances that change in a second, in the whole cluster"},
    Setting{"duration_s", 60, 1e6, "how long it runs"},
};

void offer_all(Trial& trial, std::size_t each) {
    for (std::size_t i = 0; i < each; ++i) {
        ServiceInstance instance;
        instance.service = "service-" + std::to_string(i);
        instance.port = 8080;
        for (const Member member : trial->up()) {
            trial->offer(member, instance);
        }
        trial.run_for(1s);
    }
}

// Whether all members know this state of the instance.
bool all_know(Trial& trial, Member of, const ServiceInstance& instance) {
    const std::vector<Member> up = trial->up();
    return std::ranges::all_of(up, [&](Member member) {
        const auto known = trial->engine(member).services(trial->name(of));
        return std::ranges::contains(known, instance);
    });
}

void services(Trial& trial) {
    trial.settle();
    offer_all(trial, trial.count("each"));
    trial.run_for(10s);
    trial.add_traffic();
    const Duration pause =
        std::chrono::duration_cast<Duration>(1s) /
        static_cast<Duration::rep>(std::max<std::size_t>(1, trial.count("changes")));
    const Instant end = trial->now() + trial.duration("duration_s");
    Duration slowest{};
    ServiceInstance instance;
    instance.port = 8080;
    for (std::size_t i = 0; trial->now() < end; ++i) {
        const auto member = static_cast<Member>(i * 7 % trial->size());
        instance.service = "service-" + std::to_string(i % trial.count("each"));
        instance.reason = std::to_string(i);
        instance.state = i % 2 == 0 ? ServiceState::Draining : ServiceState::Ready;
        const Instant changed = trial->now();
        trial->offer(member, instance);
        trial->run_until([&] { return all_know(trial, member, instance); }, pause, 1ms);
        slowest = std::max(slowest, trial->now() - changed);
        trial.run_for(changed + pause - trial->now());
    }
    trial.add("all_know_ms", milliseconds(slowest));
    trial.add_traffic();
    trial.run_for(5s);
    trial.expect(all_know(trial, 0, trial->engine(0).services(trial->name(0)).front()),
                 "not all members know what member 0 offers");
    trial.expect(trial->views_equal(), "members disagree about services");
    trial.expect(trial->deaths().empty(), "somebody was declared dead");
}

constexpr std::array kCordonSettings{
    Setting{"lasts_s", 120, 3600, "how long the first cordon lasts"},
};

// No failure of another member may end a cordon, or bring one back.
void cordons(Trial& trial) {
    trial.settle();
    // The steps below name members 0 to 4, and need a running one in the second half. They read
    // the programs' views, which only a small cluster keeps, and only while it is checked.
    if (trial->size() < 6 || !trial->has_views()) {
        trial.expect(false, "needs --n from 6 to 64, with the checks switched on");
        return;
    }
    const auto half = static_cast<Member>(trial->size() / 2);
    const Instant given = trial->now();
    const Instant ends = given + trial.duration("lasts_s");
    const auto expect_soon = [&trial](std::string_view figure, Member member, bool is_out) {
        const Instant begin = trial->now();
        const bool is_done =
            trial->run_until([&] { return trial->is_out_everywhere(member, is_out); }, 20s, 1ms);
        trial.add(figure, milliseconds(trial->now() - begin));
        trial.expect(is_done, "not all members obey a cordon");
        return trial->now() - begin;
    };
    trial.expect(trial->take_out(2, 1, ends - given), "a cordon is refused");
    trial.expect(expect_soon("all_know_ms", 1, true) <= 1s, "a cordon takes more than a second");

    trial->kill(2);
    std::vector<Member> others;
    for (Member member = half; member < trial->size(); ++member) {
        others.push_back(member);
    }
    trial->partition({others});
    trial.run_for(10s);
    trial.expect(trial->is_out_everywhere(1), "a cordon ends with the member where it was given");
    trial->take_out(0, 3, 1h);  // Each side knows only one of these.
    trial->take_out(half, 4, 1h);
    trial.run_for(10s);
    trial->heal();
    expect_soon("after_cut_ms", 3, true);
    expect_soon("after_cut_too_ms", 4, true);
    trial.expect(trial->bring_back(half, 3), "a cordon can't be taken back elsewhere");
    trial.expect(expect_soon("back_ms", 3, false) <= 1s, "a member comes back too late");

    const std::vector<Member> all = trial->up();
    for (const Member member : all) {
        trial->kill(member);
    }
    trial.run_for(2s);
    for (const Member member : all) {
        trial->restart(member);
    }
    trial.run_for(20s);
    trial.expect(trial->is_out_everywhere(1) && trial->is_out_everywhere(4),
                 "a cordon doesn't survive a restart of all members");
    trial.expect(trial->is_out_everywhere(3, false), "a cordon returns that was taken back");
    trial.run_for(ends - trial->now() + 2s);
    trial.expect(trial->is_out_everywhere(1, false), "a cordon doesn't end by itself");
}

constexpr std::array kMemberScenarios{
    Scenario{"churn", "members join and leave for hours under new names: memory must not grow", 30,
             kChurnSettings, churn, true, 10min},
    Scenario{"crash", "members are killed: how soon does everybody know?", 100, kCrashSettings,
             crash},
    Scenario{"orders", "members are taken out of service, and others fail: how soon do all obey?",
             50, kCordonSettings, cordons},
    Scenario{"erratic",
             "one member pauses again and again: it dies once, and a steady one as soon as ever",
             100, kErraticSettings, erratic},
    Scenario{"pauses", "one member after the other is paused for 2 s: nobody is declared dead", 100,
             kPauseSettings, pauses},
    Scenario{"restart", "members restart within half a second: nobody is declared dead", 100,
             kRestartSettings, restart},
    Scenario{"services", "members offer services: how soon do all know of a change?", 100,
             kServiceSettings, services, false},
    Scenario{"steady", "no fault: how much traffic does an idle member cause?", 100,
             kSteadySettings, steady, false},
};

}  // namespace

std::span<const Scenario> member_scenarios() {
    return kMemberScenarios;
}

}  // namespace memberd::sim
