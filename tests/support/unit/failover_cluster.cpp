#include "tests/support/unit/failover_cluster.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <utility>

#include <gtest/gtest.h>

namespace memberd::failover {
namespace {

constexpr Duration kStep = std::chrono::milliseconds(10);
constexpr Duration kAnswerLimit = std::chrono::seconds(1);

// Takes them out first: hearing of one may add others.
template <typename Item, typename Hear>
void hear_all(std::deque<Item>& queue, const Hear& hear) {
    for (const Item& item : std::exchange(queue, {})) {
        hear(item);
    }
}

}  // namespace

FakeMachine::FakeMachine(FailoverCluster& cluster, const SupervisorOptions& options)
    : name(options.lease.member),
      // It has run for long.
      agent(FakeAgent(name, cluster.now - kTakeoverDelay)),
      cluster_(cluster),
      machine_id_(std::to_string(cluster.run_count)),
      options_(options),
      created_at_(cluster.now) {
    options_.lease.have_ended = [this](const std::string& processes) {
        return have_ended_at(pid_space(), processes).value_or(can_be_killed);
    };
    start_again();
}

void FakeMachine::start_again() {
    options_.lease.run =
        "run-" + name + '-' + std::to_string(++cluster_.run_count) + kMachineMark + machine_id_;
    if (can_be_killed) {
        ends_at_.clear();
    }
    kill_.reset();
    deadline_ = kNever;
    is_promoted_ = false;
    reports_.clear();
    news_.clear();
    answers_.clear();
    signals_.clear();
    awaited_.reset();
    seen_revision_ = 0;
    fenced_member.clear();
    outcome_.reset();
    is_fencing_ = false;
    supervisor_.emplace(options_, now());
    wake_at_ = supervisor_->wake_at();
}

void FakeMachine::boot_again() {
    ends_at_.clear();
    must_boot_ = true;
}

void FakeMachine::power_off() {
    ends_at_.clear();
    agent.reset();
    is_powered_off = true;
}

bool FakeMachine::serves() const {
    return ends_at_.contains(kCommand) && (!options_.is_hot || is_promoted_) &&
           (!options_.has_driver || has_address);
}

bool FakeMachine::serves_beside_others() const {
    return serves() && !is_paused && cluster_.now >= paused_until_ + kLeaseTtl;
}

void FakeMachine::command_ends(int status) {
    end(kCommand, status);
}

void FakeMachine::unit_restarts() {
    is_promoted_ = false;
    reports_.push_back({WatchdogReport::Kind::Restarting});
    reports_.push_back({WatchdogReport::Kind::Started});
}

void FakeMachine::end(std::size_t program, int status) {
    if (ends_at_.erase(program) > 0) {
        reports_.push_back(
            {WatchdogReport::Kind::Ended, static_cast<std::int32_t>(program), status});
    }
}

void FakeMachine::step() {
    if (must_boot_ && !is_busy_) {
        must_boot_ = false;
        ++boot_;
        is_paused = is_frozen = is_powered_off = false;
        can_be_killed = true;
        agent.emplace(name, now());
        agent->id = next_data_id.value_or(agent->id);
        agent->clock_begin = static_cast<std::uint64_t>(boot_) << 40U;
        start_again();
    }
    if (is_powered_off) {
        return;
    }
    if (is_paused) {
        stood_still_ += kStep;
        paused_until_ = cluster_.now;
        return;
    }
    carry_out_kill();
    if (now() >= deadline_) {
        deadline_ = kNever;
        reports_.push_back({WatchdogReport::Kind::Late, 0, 0});
        has_address = false;
        if (!options_.has_driver) {
            kill_all(0);
        }
    }
    for (const std::size_t hook : {kOnActive, kOnStandby}) {
        const auto running = ends_at_.find(hook);
        if (running != ends_at_.end() && cluster_.now >= running->second) {
            const bool fails = hook == kOnActive ? promotion_fails : demotion_fails;
            is_promoted_ = fails ? is_promoted_ : hook == kOnActive;
            is_switched_on = is_switched_on && (hook == kOnActive || fails);
            end(hook, fails ? 1 << 8 : 0);
            if (hook == kOnStandby && demotion_restarts_unit) {
                unit_restarts();
            }
        }
    }
    if (is_frozen || is_busy_ || outcome_) {
        return;
    }
    watch();
    if (!reports_.empty() || !news_.empty() || !signals_.empty() || is_fencing_ ||
        (!answers_.empty() && cluster_.now >= answers_.front().at) || now() >= wake_at_) {
        is_busy_ = true;
        work();
        is_busy_ = false;
    }
}

void FakeMachine::work() {
    constexpr int kRoundsMax = 5;
    const Instant begin = now();
    for (int round = 0; round < kRoundsMax; ++round) {
        hear();
        const std::string obstacle = has_interface ? "" : "no interface";
        Health health{obstacle,          lag,          weakness,
                      failure,           is_healthy,   unfit,
                      is_failure_shared, is_withdrawn, std::min(now(), measured_until)};
        health.shares_disk = shares_disk;
        health.takeover_obstacle = takeover_obstacle;
        for (const Action& action : supervisor_->work(now(), health)) {
            std::visit([this](const auto& one) { carry_out(one); }, action);
        }
        outcome_ = supervisor_->outcome();
        wake_at_ = supervisor_->wake_at();
        if (outcome_ || wake_at_ > begin) {
            return;
        }
    }
    ADD_FAILURE() << "it would never sleep";
}

void FakeMachine::hear() {
    hear_all(signals_, [this](const auto& signal) { supervisor_->on_signal(now(), signal); });
    hear_all(reports_, [this](const auto& report) { supervisor_->on_report(now(), report); });
    watch();
    hear_all(news_, [this](const auto& news) { supervisor_->on_store_news(now(), news); });
    while (!answers_.empty() && cluster_.now >= answers_.front().at) {
        supervisor_->on_answer(now(), answers_.front().answer);
        answers_.pop_front();
    }
    if (std::exchange(is_fencing_, false)) {
        supervisor_->on_fence(now(), fence_problem);
    }
}

// Everything that has changed in the store since the last look.
void FakeMachine::watch() {
    if (awaited_ && cluster_.now >= awaited_->at) {
        news_.push_back({true, *awaited_->reply, "", {}, ""});
        awaited_.reset();
    }
    if (is_cut_off || is_deaf || !cluster_.properties.has_watch) {
        return;
    }
    for (const auto& [key, entry] : cluster_.store.entries) {
        if (entry.revision > seen_revision_ && !key.empty()) {
            news_.push_back({false, {}, key, entry, ""});
        }
    }
    seen_revision_ = cluster_.store.revision;
}

Instant FakeMachine::now() const {
    return created_at_ + (cluster_.now - created_at_ - stood_still_) * clock_percent / 100;
}

void FakeMachine::carry_out(const Transaction& transaction) {
    ++cluster_.request_count;
    const Fate fate = choose_fate ? choose_fate(transaction) : usual_fate();
    awaited_ = {cluster_.now + fate.takes, std::make_shared<StoreReply>()};
    if (fate.happens_in) {
        cluster_.write(*fate.happens_in, transaction, fate.is_answered ? awaited_->reply : nullptr);
    }
}

FakeMachine::Fate FakeMachine::usual_fate() {
    Random& random = cluster_.random;
    if (has_bad_connection && !is_cut_off && random.chance(0.7)) {
        const Duration late = std::chrono::milliseconds(random.below(3000));
        const bool is_lost = random.chance(0.3);
        return {is_lost              ? std::nullopt
                : random.chance(0.5) ? std::optional(late)
                                     : std::optional(Duration::zero()),
                false, std::chrono::milliseconds(10 + random.below(1000))};
    }
    const bool is_lost = random.chance(loses);
    if (is_cut_off || (is_lost && random.chance(0.5))) {
        return {std::nullopt, false, kAnswerLimit};
    }
    return is_lost ? Fate{Duration::zero(), false, kAnswerLimit} : Fate();
}

void FakeMachine::carry_out(const Question& question) {
    FakeMachine* const asked = question.member.empty() ? this : cluster_.find(question.member);
    const bool is_heard = asked == this || (asked != nullptr && !asked->is_alone && !is_alone);
    if (is_heard && asked->agent && !asked->agent->is_frozen && !asked->is_paused) {
        answers_.push_back({cluster_.now + asked->agent->takes,
                            asked->agent->answer(asked->now(), name, question)});
    }
}

void FakeMachine::carry_out(const action::Start& start) {
    if (must_boot_) {
        return;
    }
    const auto number = static_cast<std::int32_t>(start.program);
    if (now() >= start.deadline) {
        reports_.push_back({WatchdogReport::Kind::Failed, number, ECANCELED});
        return;
    }
    if (start_fails && start.program == kCommand) {
        reports_.push_back({WatchdogReport::Kind::Ended, number, 1 << 8});
        return;
    }
    hooks.push_back(std::array{"start ", "promote ", "demote ", "prepare "}.at(start.program) +
                    start.variable);
    if (start.program == kPrepareMove) {
        const bool lags = lagging.contains(start.variable.substr(start.variable.find('=') + 1));
        reports_.push_back({WatchdogReport::Kind::Ended, number, lags ? 1 << 8 : 0});
        return;
    }
    if (start.deadline != kNever) {
        deadline_ = start.deadline;
    }
    ends_at_[start.program] = start.program == kCommand    ? kNever
                              : start.program == kOnActive ? cluster_.now + promotion_takes
                                                           : cluster_.now + demotion_takes;
    is_switched_on = is_switched_on || start.program == kOnActive;
    demotion_count += start.program == kOnStandby ? 1 : 0;
    reports_.push_back({WatchdogReport::Kind::Started, number, 0});
}

void FakeMachine::carry_out(const action::SetDeadline& deadline) {
    deadline_ = deadline.at;
}

void FakeMachine::carry_out(const action::AskToEnd& /*action*/) {
    ++stop_count;
    if (stops_when_asked) {
        end(kCommand, SIGTERM);
    }
}

void FakeMachine::carry_out(const action::PassOn& pass_on) {
    if (stops_when_asked) {
        end(kCommand, pass_on.signal.number);
    }
}

void FakeMachine::carry_out(const action::KillHook& kill) {
    end(kill.program, SIGKILL);
}

void FakeMachine::carry_out(const action::KillAll& kill) {
    kill_all(kill.number);
}

void FakeMachine::kill_all(std::int32_t number) {
    kill_ = number;
    carry_out_kill();
}

void FakeMachine::carry_out_kill() {
    if (!kill_ || !can_be_killed) {
        return;
    }
    kill_count += runs_program() ? 1 : 0;
    for (const std::size_t program : {kCommand, kOnActive, kOnStandby}) {
        end(program, SIGKILL);
    }
    is_promoted_ = false;
    reports_.push_back({WatchdogReport::Kind::Gone, 0, *std::exchange(kill_, std::nullopt)});
}

void FakeMachine::carry_out(const action::EndIdleConnections& /*action*/) {
    if (has_idle_client) {
        end(kCommand, SIGTERM);
    }
}

void FakeMachine::carry_out(const action::FindSurvivors& /*action*/) {
    if (!can_be_killed || has_busy_disk) {
        const std::string wait = "db" + std::to_string(has_busy_disk ? ++disk_waits_ : 0);
        supervisor_->on_survivors(now(), {"db can't be killed", true, ids_at(pid_space()), {wait}});
    } else if (!stops_when_asked && serves()) {
        supervisor_->on_survivors(now(), {"", false, "", {}, "db (pid 7)"});
    }
}

void FakeMachine::carry_out(const action::LeaveSurvivors& /*action*/) {}

void FakeMachine::carry_out(const action::Force& force) {
    ++forced_count;
    if (can_be_killed) {
        ends_at_.clear();
        supervisor_->on_report(now(), {WatchdogReport::Kind::Gone, 0, force.number});
    }
}

void FakeMachine::carry_out(const action::Show& show) {
    shown_reason = show.reason;
}

void FakeMachine::carry_out(const action::HoldAddress& /*hold*/) {
    has_address = has_interface;
    supervisor_->on_address(now(),
                            has_interface ? Status() : Error{ErrorCode::NotFound, "no interface"});
}

void FakeMachine::carry_out(const action::DropAddress& /*action*/) {
    has_address = has_address && !can_drop_address;
    if (has_address) {
        supervisor_->on_address_stuck(now());
    }
}

void FakeMachine::carry_out(const action::Fence& fence) {
    fenced_member = fence.lost;
    is_fencing_ = true;
    if (FakeMachine* const lost = cluster_.find(fence.lost);
        fence_problem.empty() && lost != nullptr) {
        lost->boot_again();
    }
}

void FakeMachine::carry_out(const action::Say& say) {
    said.push_back(say.sentence);
    cluster_.pass(std::exchange(saying_takes, Duration::zero()));
}

FailoverCluster::FailoverCluster(const StoreProperties& store_properties)
    : properties(store_properties) {
    store.write("count", "1");
    store.write("slot/000", "free x");
}

FakeMachine& FailoverCluster::add(const std::string& name, SupervisorOptions options) {
    options.lease.member = name;
    options.lease.store = properties;
    machines_.push_back(std::make_unique<FakeMachine>(*this, options));
    return *machines_.back();
}

FakeMachine* FailoverCluster::find(const std::string& name) const {
    const auto found = std::ranges::find_if(
        machines_, [&name](const auto& machine) { return machine->name == name; });
    return found == machines_.end() ? nullptr : found->get();
}

void FailoverCluster::write(Duration in,
                            const Transaction& transaction,
                            std::shared_ptr<StoreReply> reply) {
    if (in > Duration::zero()) {
        late_writes_.push_back({now + in, transaction, std::move(reply)});
        return;
    }
    const StoreReply answer = store.run(transaction);
    if (reply) {
        *reply = answer;
    }
}

void FailoverCluster::pass(Duration time) {
    for (const Instant end = now + time; now < end;) {
        now += kStep;
        for (auto late = late_writes_.begin(); late != late_writes_.end();) {
            if (now < late->at) {
                ++late;
                continue;
            }
            write(Duration::zero(), late->transaction, late->reply);
            late = late_writes_.erase(late);
        }
        for (const auto& machine : machines_) {
            machine->step();
        }
        const auto serving = std::ranges::count_if(
            machines_, [](const auto& machine) { return machine->serves_beside_others(); });
        ASSERT_LE(serving, count) << "too many at once";
    }
}

}  // namespace memberd::failover
