#include "chaos/model/supervisor/world.hpp"

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <functional>
#include <utility>

namespace memberd::failover::model {
namespace {

using Kind = WatchdogReport::Kind;
using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr Duration kHookTakes = milliseconds(100);
constexpr Duration kTick = milliseconds(500);
constexpr Duration kFailoverAfter = seconds(5);
constexpr int kExitCode1 = 1 << 8;

void mix(std::uint64_t& hash, std::uint64_t value) {
    hash = (hash ^ value) * 0x9E3779B97F4A7C15ULL;
    hash ^= hash >> 29U;
}

// Without revisions, sequence numbers and the ids of runs, which never repeat.
std::uint64_t signature_of(const Entries& entries) {
    std::string text;
    for (const auto& [key, entry] : entries) {
        if (is_lease_key(key)) {
            const LeaseRecord record = parse_record(entry.value);
            text +=
                std::to_string(static_cast<int>(record.state)) + record.member + record.witnesses;
        } else if (key.starts_with(keys::kInSyncPrefix)) {
            text += entry.value.substr(entry.value.find(' '));
        } else if (!key.starts_with(keys::kPriorityPrefix)) {
            text += key + entry.value;
        }
    }
    return std::hash<std::string>()(text);
}

}  // namespace

World::World(const Scenario& chosen) : scenario(&chosen) {
    for (std::size_t i = 0; i < machines.size(); ++i) {
        Machine& machine = machines.at(i);
        machine.name = kNames.at(i);
        machine.agent.emplace(machine.name, now - kTakeoverDelay);
        machine.starts_at = now + static_cast<int>(i) * milliseconds(300);
    }
    machines.front().data.has_original = true;
    start_supervisor(machines.front());
    while (run_one_supervisor()) {  // It has applied before the first fault.
    }
}

std::uint64_t World::signature() const {
    std::uint64_t hash = store_signature_;
    for (const Machine& machine : machines) {
        std::uint64_t bits = 0;
        const auto add = [&bits](std::initializer_list<bool> facts) {
            for (const bool fact : facts) {
                bits = bits << 1U | (fact ? 1U : 0U);
            }
        };
        const Run run = machine.run.value_or(Run());
        const auto& supervisor = machine.supervisor;
        add({machine.agent.has_value(), machine.starts_at == kNever, has_address(machine),
             supervisor.has_value(), supervisor && supervisor->is_waiting(),
             supervisor && supervisor->is_active(), machine.is_ending, machine.run.has_value(),
             run.answers, run.fails_to_start, run.is_demoted, run.is_promoted, run.is_paused,
             run.is_astray, run.restarts_at != kNever, machine.data.is_stale,
             machine.data.is_entitled, machine.has_disk});
        for (const Instant until : machine.troubled_until) {
            add({now < until});
        }
        mix(hash, bits);
        for (const Hook& hook : machine.hooks) {
            mix(hash, 4 * hook.program + (hook.fails ? 2 : 0) + (hook.is_faulty ? 1 : 0));
        }
    }
    return hash;
}

int World::age() const {
    return (now >= changed_at_ + seconds(2) ? 1 : 0) + (now >= changed_at_ + seconds(5) ? 1 : 0);
}

void World::step() {
    const std::uint64_t before = signature();
    const int age_before = age();
    while (violation.empty()) {
        if (!run_one_supervisor()) {
            check();
            pass_time();
        }
        if (signature() != before) {
            changed_at_ = now;
            return;
        }
        if (age() != age_before || is_at_rest()) {
            return;
        }
    }
}

bool World::run_one_supervisor() {
    for (Machine& machine : machines) {
        const bool has_news = (!machine.reports.empty() && !has(machine, Trouble::LateShell)) ||
                              !machine.news.empty() || !machine.answers.empty();
        if (machine.supervisor && !has(machine, Trouble::Frozen) &&
            (has_news || now >= machine.wake_at)) {
            work(machine);
            return true;
        }
    }
    return false;
}

void World::work(Machine& machine) {
    Supervisor& supervisor = *machine.supervisor;
    if (!has(machine, Trouble::LateShell)) {
        for (const WatchdogReport& report : std::exchange(machine.reports, {})) {
            supervisor.on_report(now, report);
        }
    }
    for (const StoreNews& news : std::exchange(machine.news, {})) {
        supervisor.on_store_news(now, news);
    }
    for (const Answer& answer : std::exchange(machine.answers, {})) {
        supervisor.on_answer(now, answer);
    }
    if (!has(machine, Trouble::LateChecks)) {
        machine.seen_fit = replicates(machine);
        if (machine.seen_fit) {  // A standby check passes only once the replica has caught up.
            machine.data.has_original = primary()->data.has_original;
            machine.data.is_stale = false;
            machine.data.missed = Duration();
        }
        machine.seen_sick_since =
            has(machine, Trouble::Hangs) ? std::min(machine.seen_sick_since, now) : kNever;
    }
    machine.seen_fit = machine.seen_fit && supervisor.is_hot_standby();
    Health health{"", &machine == machines.data() ? 9 : &machine - machines.data()};
    health.measured_at = now;
    health.shares_disk = scenario->shares_disk;
    health.has_stop_command = scenario->has_stop_command;
    health.unfit = machine.seen_fit || scenario->lacks_check ? "" : "its link is down";
    health.is_healthy = machine.seen_sick_since == kNever;
    health.failure = now - kFailoverAfter >= machine.seen_sick_since ? "its check fails" : "";
    for (const Action& action : supervisor.work(now, health)) {
        perform(machine, action);
    }
    machine.wake_at = supervisor.wake_at();
    if (supervisor.outcome()) {
        end_supervisor(machine, seconds(2));
    }
}

void World::perform(Machine& machine, const Action& action) {
    if (const auto* const transaction = std::get_if<Transaction>(&action)) {
        send(machine, *transaction);
    } else if (const auto* const question = std::get_if<Question>(&action)) {
        for (Machine& asked : machines) {
            const bool is_reached = &asked == &machine || (!has(asked, Trouble::NoWitnesses) &&
                                                           !has(machine, Trouble::NoWitnesses));
            if (asked.name == (question->member.empty() ? machine.name : question->member) &&
                asked.agent && is_reached) {
                machine.answers.push_back(asked.agent->answer(now, machine.name, *question));
            }
        }
    } else if (const auto* const start = std::get_if<action::Start>(&action)) {
        start->program == kCommand ? start_run(machine) : start_hook(machine, *start);
    } else if (const auto* const deadline = std::get_if<action::SetDeadline>(&action)) {
        machine.deadline = deadline->at;
    } else if (const auto* const hold = std::get_if<action::HoldAddress>(&action)) {
        if (!has_address(machine)) {
            machine.address_run = machine.run ? machine.run->number : 0;
        }
        machine.address_until = hold->until;
        machine.supervisor->on_address(now, Status());
    } else if (std::holds_alternative<action::DropAddress>(action)) {
        machine.address_until = Instant();
    } else if (const auto* const kill = std::get_if<action::KillAll>(&action)) {
        kill_all(machine, kill->number);
    } else if (const auto* const one = std::get_if<action::KillHook>(&action)) {
        kill_hook(machine, one->program);
    } else if (const auto* const force = std::get_if<action::Force>(&action)) {
        end_watchdog(machine);
        machine.supervisor->on_report(now, {Kind::Gone, 0, force->number});
    } else if (const auto* const fencing = std::get_if<action::Fence>(&action)) {
        if (Machine& lost = *std::ranges::find(machines, fencing->lost, &Machine::name);
            lost.agent) {
            cut_power(lost, seconds(8));
        }
        machine.supervisor->on_fence(now, "");
    } else if (machine.run && (std::holds_alternative<action::AskToEnd>(action) ||
                               std::holds_alternative<action::PassOn>(action))) {
        machine.run.reset();
        machine.reports.push_back({Kind::Ended, 0, 0});
    }
}

void World::send(Machine& machine, const Transaction& transaction) {
    const bool has_report = transaction.writes.contains(keys::kStandbyPrefix + machine.name);
    if (has(machine, Trouble::NoStore) || (has_report && has(machine, Trouble::NoReports))) {
        machine.store_timeout_at = now + seconds(1);
        return;
    }
    machine.news.push_back({true, apply(transaction), "", {}, ""});
    const bool has_released = value_in(store.entries, lease_key(0)) == free_record(machine.name);
    machine.has_disk =
        machine.has_disk && !(has_released && transaction.writes.contains(lease_key(0)));
    if (machine.has_drained && has_released) {
        was_drained_ = std::exchange(machine.has_drained, false);
    }
}

StoreReply World::apply(const Transaction& transaction) {
    const std::uint64_t before = store.revision;
    StoreReply reply = store.run(transaction);
    if (store.revision == before) {
        return reply;
    }
    store_signature_ = signature_of(store.entries);
    for (Machine& machine : machines) {
        for (const auto& [key, value] : transaction.writes) {
            if (scenario->store.has_watch && machine.supervisor && !key.empty() &&
                !has(machine, Trouble::NoStore)) {
                machine.news.push_back({false, {}, key, {value, store.revision}, ""});
            }
        }
    }
    return reply;
}

// memberctl tells the agents of its write, for a store that has no watch.
void World::operate(const Transaction& transaction) {
    apply(transaction);
    for (Machine& machine : machines) {
        if (machine.agent) {
            machine.agent->answer(now, "",
                                  {Question::Kind::Notify, 0, "", lease_key(0), store.revision});
        }
    }
}

void World::begin_fault() {
    changed_at_ = now;
    calm_at = std::max(calm_at, now + kTick);
    for (Machine& machine : machines) {
        machine.will_hang_for = Duration();
        machine.yields_by = kNever;
    }
}

void World::trouble(Machine& machine, Trouble trouble, Duration lasts) {
    Instant& until = machine.troubled_until.at(static_cast<std::size_t>(trouble));
    until = std::max(until, now + lasts);
    calm_at = std::max(calm_at, until);
}

void World::start_supervisor(Machine& machine) {
    if (!machine.agent) {
        machine.agent.emplace(machine.name, now);
        machine.agent->clock_begin = static_cast<std::uint64_t>(++run_count_) << 40U;
    }
    SupervisorOptions options;
    options.lease.member = machine.name;
    options.lease.run = "run" + std::to_string(++run_count_) + kRunMark;
    options.lease.store = scenario->store;
    options.lease.has_priority = true;
    options.lease.fences = scenario->has_fence;
    options.lease.standbys = {StandbyRules::Takeover::InSync, seconds(3) + kCheckDelay};
    options.lease.standbys.lacks_check = scenario->lacks_check;
    options.is_hot = true;
    options.has_driver = options.lease.measures_priority = scenario->has_driver;
    machine.supervisor.emplace(options, now);
    machine.wake_at = now;
}

// A spared unit runs on. A spared command gets an orderly stop.
void World::end_watchdog(Machine& machine) {
    const Fencing fencing = scenario->has_driver ? Fencing::Address
                            : scenario->is_unit  ? Fencing::KillHolder
                                                 : Fencing::Kill;
    if (!is_spared(fencing, machine.deadline)) {
        kill_all(machine, 0);
    } else if (!scenario->is_unit) {
        machine.run.reset();
    }
    machine.hooks.clear();
}

// What the watchdog does at the lease's deadline.
void World::fence(Machine& machine) {
    machine.address_until = Instant();
    machine.reports.push_back({Kind::Late});
    if (scenario->has_driver) {
        kill_hook(machine, kOnActive);
        kill_hook(machine, kPrepareMove);
    } else {
        kill_all(machine, 0);
    }
    machine.deadline = kNever;
}

void World::cut_power(Machine& machine, Duration lasts) {
    machine.run.reset();
    machine.has_disk = false;
    end_supervisor(machine, lasts);
    machine.agent.reset();
}

void World::end_supervisor(Machine& machine, Duration returns_in) {
    end_watchdog(machine);
    machine.supervisor.reset();
    machine.reports.clear();
    machine.news.clear();
    machine.answers.clear();
    machine.store_timeout_at = machine.deadline = kNever;
    machine.address_until = Instant();
    machine.is_ending = machine.has_drained = false;
    machine.failed_demotions = 0;
    machine.starts_at = now + returns_in;
    trouble(machine, Trouble::Slow, returns_in);
}

void World::start_run(Machine& machine) {
    if (machine.run) {  // The supervisor adopts a spared unit.
        if (machine.run->answers) {
            machine.reports.push_back({Kind::Started});
        }
        return;
    }
    machine.run = {++run_count_, now + kStartTakes};
    if (!scenario->is_unit) {
        machine.reports.push_back({Kind::Started});
    }
}

void World::end_run(Machine& machine) {
    const bool has_started = machine.run->answers;
    if (!scenario->is_unit || machine.run->fails_to_start) {
        machine.run.reset();
        machine.reports.push_back({Kind::Ended, 0, kExitCode1});
        return;
    }
    machine.run.reset();
    start_run(machine);
    if (scenario->has_driver && has(machine, Trouble::LateShell) && machine.supervisor &&
        machine.supervisor->is_running()) {  // The new run has announced itself in a file.
        machine.supervisor->on_report(now, {Kind::Restarting});
        machine.supervisor->on_report(now, {Kind::Started});
    }
    if (has_started) {
        machine.reports.push_back({Kind::Restarting});
    }
}

void World::start_hook(Machine& machine, const action::Start& start) {
    if (now >= start.deadline) {
        machine.reports.push_back(
            {Kind::Failed, static_cast<std::int32_t>(start.program), ECANCELED});
        return;
    }
    machine.hooks.push_back(
        {start.program, now + kHookTakes, start.variable, machine.run ? machine.run->number : 0});
    const bool is_primary = machine.run && machine.run->is_promoted;
    if (start.program == kOnActive) {
        if (start.variable == "MEMBERD_FORCED=1") {
            expect(std::exchange(machine.is_forced, false), "3: a promotion is forced", &machine);
            machine.data = {true};  // The operator has chosen this data.
        }
        check_promotion(machine);
        machine.has_disk = scenario->shares_disk || scenario->has_stop_command;
        was_drained_ = machine.has_drained = false;
        machine.failed_demotions = 0;
        follow_run(machine);
    } else if (start.program == kPrepareMove && is_primary) {
        machine.run->is_paused = true;
    } else if (is_primary && machine.run->has_served && scenario->has_driver &&
               now >= untroubled_at(machine) + kTick) {
        machine.has_drained = true;  // Without a fault, each end of a term is a planned one.
    }
}

void World::end_hook(Machine& machine, const Hook& hook) {
    bool has_passed = !hook.fails && machine.run && machine.run->answers;
    if (hook.program == kOnStandby) {
        const bool has_demoted = has_passed && hook.run == machine.run->number;
        machine.failed_demotions = has_demoted ? 0 : machine.failed_demotions + 1;
        if (has_demoted) {
            machine.run->is_demoted = true;
            machine.run->is_promoted = machine.run->is_paused = false;
            machine.run->has_served = machine.run->is_astray = false;
        }
    } else if (hook.program == kOnActive && has_passed) {
        machine.run->has_served = true;
    } else if (hook.program == kPrepareMove && machine.run) {
        auto* const successor = std::ranges::find_if(machines, [&hook](const auto& other) {
            return hook.variable == "MEMBERD_SUCCESSOR=" + other.name;
        });
        has_passed = has_passed && successor != machines.end() && replicates(*successor);
        machine.run->is_paused = has_passed;
        if (has_passed) {
            successor->data.has_last_write = true;
        }
    }
    machine.reports.push_back(
        {Kind::Ended, static_cast<std::int32_t>(hook.program), has_passed ? 0 : kExitCode1});
}

void World::kill_hook(Machine& machine, std::size_t program) {
    if (std::erase_if(machine.hooks,
                      [program](const Hook& one) { return one.program == program; }) > 0) {
        end_hook(machine, {program, now, "", 0, true});
    }
}

void World::kill_all(Machine& machine, std::int32_t number) {
    if (machine.run && machine.run->answers) {
        expect(!scenario->has_driver, "6: a kill destroys the data of a driver's program",
               &machine);
        expect(!scenario->is_unit || machine.deadline != kNever, "6: a standby's unit is killed",
               &machine);
    }
    if (std::exchange(machine.run, std::nullopt)) {
        machine.reports.push_back({Kind::Ended, 0, SIGKILL});
    }
    for (const Hook& hook : std::exchange(machine.hooks, {})) {
        end_hook(machine, hook);
    }
    machine.reports.push_back({Kind::Gone, 0, number});
}

void World::pass_time() {
    Instant next = now + kTick;
    for (const Machine& machine : machines) {
        const Run run = machine.run.value_or(Run());
        for (const Instant at : {machine.starts_at, machine.wake_at, machine.store_timeout_at,
                                 machine.deadline, run.answers_at, run.restarts_at}) {
            next = at > now ? std::min(next, at) : next;
        }
        for (const Hook& hook : machine.hooks) {
            next = std::min(next, hook.ends_at);
        }
    }
    replicate(next - now);
    now = next;
    for (Machine& machine : machines) {
        fire_timers(machine);
    }
    if (now >= switch_on_at) {
        switch_on_at = kNever;
        operate({{}, {}, {keys::kOff}, ""});
    }
}

void World::fire_timers(Machine& machine) {
    if (!machine.supervisor && now >= machine.starts_at) {
        start_supervisor(machine);
    }
    if (machine.will_hang_for > Duration() && primary() == &machine && is_settled()) {
        machine.yields_by = now + machine.will_hang_for - kTick;
        trouble(machine, Trouble::Hangs, std::exchange(machine.will_hang_for, Duration()));
    }
    machine.yields_by = has_address(machine) ? machine.yields_by : kNever;
    if (now >= machine.store_timeout_at) {
        machine.store_timeout_at = kNever;
        machine.news.push_back({true, {}, "", {}, ""});
    }
    if (now >= machine.deadline && !has(machine, Trouble::LateShell)) {
        fence(machine);
    }
    follow_run(machine);
    for (const Hook& hook : std::exchange(machine.hooks, {})) {
        now >= hook.ends_at ? end_hook(machine, hook) : machine.hooks.push_back(hook);
    }
}

void World::follow_run(Machine& machine) {
    if (!machine.run) {
        return;
    }
    Run& run = *machine.run;
    const bool may_restart = !scenario->has_driver || !has_address(machine);
    if ((now >= run.restarts_at && may_restart) || (now >= run.answers_at && run.fails_to_start)) {
        end_run(machine);
        return;
    }
    if (now >= run.answers_at && (may_restart || !scenario->is_unit) &&
        !std::exchange(run.answers, true) && scenario->is_unit) {
        machine.reports.push_back({Kind::Started});
    }
    // --on-active promotes whichever run answers while it is at work.
    if (run.answers && std::ranges::any_of(machine.hooks, [](const Hook& hook) {
            return hook.program == kOnActive;
        })) {
        run.is_promoted = true;
        run.is_demoted = false;
    }
}

std::string World::describe() const {
    std::string text = std::to_string((now - Instant(seconds(1000))) / milliseconds(1)) +
                       " ms: " + value_in(store.entries, lease_key(0)) + "; set " +
                       value_in(store.entries, keys::kInSyncPrefix + lease_number(lease_key(0)));
    for (const Machine& machine : machines) {
        const Run run = machine.run.value_or(Run());
        text += " | " + machine.name;
        for (const auto& [is_so, word] : {std::pair(!machine.supervisor, " down"),
                                          {machine.run && !run.answers, " starting"},
                                          {run.is_promoted, " primary"},
                                          {run.is_demoted, " replica"},
                                          {has_address(machine), " address"},
                                          {machine.has_disk, " disk"},
                                          {machine.data.is_stale, " stale"}}) {
            text += is_so ? word : "";
        }
        for (const Hook& hook : machine.hooks) {
            text += std::array{"", " on_active", " on_standby", " prepare_move"}.at(hook.program);
        }
    }
    return text;
}

}  // namespace memberd::failover::model
