#include "chaos/scenarios/scenario.hpp"

#include <algorithm>
#include <bit>

#include <fmt/format.h>

#include "detector/base/check.hpp"
#include "detector/base/number.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

constexpr Duration kStep = 1s;

std::vector<Scenario> all_scenarios() {
    std::vector<Scenario> all;
    for (const auto some : {key_scenarios(), link_scenarios(), load_scenarios(), member_scenarios(),
                            network_scenarios(), rapid_scenarios()}) {
        all.append_range(some);
    }
    std::ranges::sort(all, [](const Scenario& a, const Scenario& b) { return a.name < b.name; });
    return all;
}

ClusterOptions cluster_of(const ScenarioOptions& options) {
    ClusterOptions cluster = options.cluster;
    if (const Duration memory = options.scenario->memory; memory > 0s) {
        cluster.timing.membership.dead_window = memory;
        cluster.timing.membership.tombstone_window = memory;
    }
    return cluster;
}

// Sets the base silence, and scales the times that must fit into it.
void set_silence(Timing& timing, Duration silence) {
    const double factor = seconds(silence) / seconds(timing.silence_min);
    for (Duration* scaled :
         {&timing.suspicion_resend, &timing.suspicion_validity, &timing.local_health.silence,
          &timing.reconnect_after, &timing.membership.bridged_silence}) {
        *scaled = from_seconds(seconds(*scaled) * factor);
    }
    timing.silence_min = silence;
    timing.silence_max = std::max(timing.silence_max, silence);
}

}  // namespace

const std::vector<Scenario>& scenarios() {
    static const std::vector<Scenario> all = all_scenarios();
    return all;
}

const Scenario* find_scenario(std::string_view name) {
    const auto found = std::ranges::find_if(
        scenarios(), [&](const Scenario& scenario) { return scenario.name == name; });
    return found == scenarios().end() ? nullptr : &*found;
}

// --- Settings ---

ScenarioOptions::ScenarioOptions(const Scenario& wanted) : scenario(&wanted) {
    cluster.n = wanted.n;
    for (const Setting& setting : wanted.settings) {
        numbers.emplace(setting.key, setting.standard);
    }
}

Status ScenarioOptions::set(std::string_view setting) {
    const std::size_t equals = std::min(setting.find('='), setting.size());
    const std::string_view key = setting.substr(0, equals);
    const std::string_view value = setting.substr(std::min(equals + 1, setting.size()));
    const auto wrong = [&](std::string_view wanted) {
        return Error{ErrorCode::BadInput, fmt::format("{}: expected {}", setting, wanted)};
    };
    if (key == "transport" && (value == "stream" || value == "datagram")) {
        cluster.transport = value == "stream" ? TransportKind::Stream : TransportKind::Datagram;
        return {};
    }
    if (key == "checks" && (value == "on" || value == "off")) {
        cluster.checks = value == "on" ? Checks::On : Checks::Off;
        return {};
    }
    const double number = parse_number<double>(value).value_or(-1.0);
    std::string known;
    for (const Setting& own : scenario->settings) {
        known += fmt::format("{}, ", own.key);
        if (own.key == key) {
            if (!(number >= 0.0 && number <= own.most)) {
                return wrong(fmt::format("a number from 0 to {:.6g}", own.most));
            }
            numbers[std::string(key)] = number;
            return {};
        }
    }
    if (key == "loss" && number >= 0.0 && number <= 1.0) {
        cluster.network.loss = number;
        return {};
    }
    if (key == "phi_threshold" && number >= kPhiThresholdDefault && number <= kPhiThresholdMax) {
        cluster.timing.phi_threshold = number;
        return {};
    }
    if (key == "silence_ms" && number >= 1000.0 && number <= 10'000.0) {
        set_silence(cluster.timing, from_seconds(number / 1000.0));
        return {};
    }
    if ((key == "delay_ms" || key == "jitter_ms") && number >= 0.0 && number <= 6e4) {
        (key == "delay_ms" ? cluster.network.delay : cluster.network.jitter) =
            from_seconds(number / 1000.0);
        return {};
    }
    return wrong(fmt::format("KEY=VALUE with one of {}{}", known, kCommonSettings));
}

// --- Trials ---

Trial::Trial(const ScenarioOptions& options) : options_(options), cluster_(cluster_of(options)) {}

double Trial::number(std::string_view key) const {
    const auto found = options_.numbers.find(key);
    MEMBERD_CHECK(found != options_.numbers.end(), "the scenario doesn't declare this setting");
    return found->second;
}

Duration Trial::duration(std::string_view key) const {
    return from_seconds(number(key) * (key.ends_with("_ms") ? 0.001 : 1.0));
}

void Trial::run_for(Duration length) {
    const Instant end = cluster_.now() + length;
    while (cluster_.now() < end && cluster_.violations().empty()) {
        const Duration step = std::min(kStep, end - cluster_.now());
        member_seconds_ += seconds(step) * static_cast<double>(cluster_.up().size());
        cluster_.run_for(step);
        if (options_.progress) {
            options_.progress(cluster_.elapsed());
        }
    }
}

void Trial::settle() {
    run_for(15s);
    before_ = cluster_.history();
    member_seconds_ = 0.0;
}

void Trial::expect_whole(std::string_view name, Duration limit) {
    Duration taken{};
    while (!cluster_.all_see_all() && taken < limit && cluster_.violations().empty()) {
        run_for(10ms);
        taken += 10ms;
    }
    add(name, seconds(taken));
    expect(cluster_.all_see_all(),
           fmt::format("members still disagree after {} s", seconds(limit)));
}

void Trial::expect(bool holds, std::string_view what) {
    if (!holds) {
        report_.failures.emplace_back(what);
    }
}

void Trial::add_deaths(std::span<const Member> victims, Instant since) {
    std::optional<Instant> first;
    std::optional<Instant> last;
    for (const Death& death : cluster_.deaths()) {
        if (death.at >= since && std::ranges::contains(victims, death.victim)) {
            first = first.value_or(death.at);
            last = death.at;
        }
    }
    if (first) {
        add("first_death_s", seconds(*first - since));
        add("last_death_s", seconds(*last - since));
    }
}

void Trial::add_traffic() {
    const History& now = cluster_.history();
    const double spent = std::max(member_seconds_, 1.0);
    add("messages_per_member_second", static_cast<double>(now.messages - before_.messages) / spent);
    add("bytes_per_member_second", static_cast<double>(now.bytes - before_.bytes) / spent);
    before_ = now;
    member_seconds_ = 0.0;
}

Report Trial::finish() {
    const History& history = cluster_.history();
    add("false_deaths", static_cast<double>(history.false_deaths()));
    add("false_deaths_at_healthy", static_cast<double>(history.false_deaths_at_healthy()));
    add("deaths_of_slow_members", static_cast<double>(history.deaths_of_slow_members()));
    add("suspicions", static_cast<double>(history.suspicions));
    add("returns", static_cast<double>(history.returns));
    if (options_.cluster.checks == Checks::On) {
        add("needless_returns", static_cast<double>(history.needless_returns));
    }
    const std::string idle = cluster_.idle_faults();
    expect(idle.empty(), "these faults had no effect: " + idle);
    expect(cluster_.fault_count() > 0 || !options_.scenario->has_fault || !needs_fault_,
           "the scenario had no fault");
    report_.needless_returns = history.needless_returns;
    report_.trace_hash = cluster_.world().trace_hash();
    const std::string explanation = cluster_.explain();
    cluster_.world().close();
    expect(cluster_.violations().empty(), "an invariant is broken");
    if (!report_.passed()) {
        report_.explanation = cluster_.violations().empty() ? explanation : cluster_.explain();
    }
    return report_;
}

Report run_scenario(const ScenarioOptions& options) {
    Trial trial(options);
    options.scenario->run(trial);
    return trial.finish();
}

std::vector<Member> first_members(std::size_t count) {
    std::vector<Member> members;
    while (members.size() < count) {
        members.push_back(static_cast<Member>(members.size() + 1));
    }
    return members;
}

Duration detection_limit(const ClusterOptions& options, std::size_t victim_count) {
    // A sole survivor has no third member to ask. It first doubts itself, and the longer, the more
    // members it has lost (DETECTION.md, "A sole survivor").
    const Timing& timing = options.timing;
    const auto doublings = std::bit_width(options.n - 1);
    const bool is_alone = victim_count + 1 >= options.n;
    return at_threshold(timing, timing.silence_max) + 2 * timing.period +
           (is_alone ? timing.local_health.doubt_max * doublings : 0s);
}

}  // namespace memberd::sim
