#include "chaos/plan/execution.hpp"

#include <algorithm>
#include <vector>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "chaos/plan/faults.hpp"
#include "chaos/sim/liveness.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

// How often the run is checked, also for processes that have ended by themselves.
constexpr Duration kLook = 1s;
// When a name conflict is decided, the information about the other process can be this old.
constexpr Duration kNameConflictWindow = 15s;

// An operation begins or ends.
struct Step {
    Duration at{};
    std::size_t operation = 0;
    bool begins = true;
};

// A flip-flop begins and ends many times.
std::vector<Step> steps_of(const Plan& plan) {
    std::vector<Step> steps;
    for (std::size_t i = 0; i < plan.operations.size(); ++i) {
        const Operation& of = plan.operations[i];
        const bool flips = of.kind == OperationKind::FlipFlop;
        const Duration end = std::min(of.at + of.length.value_or(plan.faults_end), plan.faults_end);
        Duration at = of.at;
        do {
            steps.push_back({at, i, true});
            if (of.length) {
                steps.push_back({flips ? std::min(at + of.on, end) : end, i, false});
            }
            at += of.on + of.off;
        } while (flips && at < end);
    }
    std::ranges::stable_sort(steps, [](const Step& a, const Step& b) { return a.at < b.at; });
    return steps;
}

class Execution {
  public:
    Execution(const Plan& plan, ClusterOptions options)
        : plan_(plan),
          cluster_(std::move(options)),
          faults_(plan, cluster_),
          last_ran_(cluster_.size()),
          notices_seen_(cluster_.size()) {}

    Outcome run() {
        for (const Step& step : steps_of(plan_)) {
            run_to(step.at);
            if (failure_) {
                break;
            }
            if (!step.begins) {
                faults_.end(step.operation);
            } else if (faults_.begin(step.operation)) {
                ++took_hold_[std::string(shape_of(plan_.operations[step.operation].kind).name)];
            }
        }
        run_to(plan_.faults_end);
        faults_.end_all();
        // Members that were leaving have left by then.
        run_to(plan_.faults_end + cluster_.options().timing.membership.leave_timeout + kLook);
        faults_.start_awaited();
        expect_whole();
        if (!failure_) {
            cluster_.world().close();
            poll();
        }
        return {failure_, cluster_.world().trace_hash(), took_hold_,
                cluster_.history().needless_returns};
    }

  private:
    void fail(std::string_view invariant, std::string text, Instant at) {
        if (!failure_) {
            failure_ = {std::string(invariant), std::move(text), at - kBeginning};
        }
    }

    void run_to(Duration at) {
        while (cluster_.elapsed() < at && !failure_) {
            cluster_.run_for(std::min(kLook, at - cluster_.elapsed()));
            poll();
            look_at_names();
        }
    }

    void expect_whole() {
        if (failure_) {
            return;
        }
        const std::vector<Member> core = faults_.core();
        const LivenessBudget budget = liveness_budget(cluster_, core.size());
        for (const Violation& violation : check_liveness(cluster_, core, budget)) {
            fail(violation.invariant, violation.text + "; " + cluster_.explain(), violation.at);
        }
        poll();
        look_at_names();
    }

    void poll() {
        for (const Violation& violation : cluster_.violations()) {
            fail(violation.invariant, violation.text, violation.at);
        }
        for (; plan_.no_false_deaths && deaths_seen_ < cluster_.deaths().size(); ++deaths_seen_) {
            const Death& death = cluster_.deaths()[deaths_seen_];
            if (death.is_false || faults_.is_promised_to_live(death)) {
                fail("false-death",
                     fmt::format("{} declared {} dead, which was healthy", name_of(death.observer),
                                 name_of(death.victim)),
                     death.at);
            }
        }
    }

    // A process ends when its name belongs to another one. That is right only if another process
    // with that name runs, or has just ended.
    void look_at_names() {
        const auto has_rival = [this](Member member) {
            for (Member other = 0; other < cluster_.size(); ++other) {
                if (other != member && cluster_.name(other) == cluster_.name(member) &&
                    last_ran_[other] != Instant{} &&
                    names_looked_at_ - last_ran_[other] <= kNameConflictWindow) {
                    return true;
                }
            }
            return false;
        };
        for (Member member = 0; member < cluster_.size(); ++member) {
            if (cluster_.world().life(member) != Life::Absent) {
                last_ran_[member] = cluster_.now();
            }
        }
        for (Member member = 0; member < cluster_.size(); ++member) {
            const std::vector<Notice>& notices = cluster_.world().notices(member);
            for (; notices_seen_[member] < notices.size(); ++notices_seen_[member]) {
                const Notice& notice = notices[notices_seen_[member]];
                const bool is_refused = notice.kind == NoticeKind::JoinRefused;
                const auto code = notice.refusal;
                const bool is_foreign = is_refused && (code == RefuseCode::OtherCluster ||
                                                       code == RefuseCode::OtherVersion);
                const bool is_about_name = notice.kind == NoticeKind::NameLost ||
                                           (is_refused && code == RefuseCode::NameTaken);
                if (is_foreign || (is_about_name && !has_rival(member))) {
                    fail("lost-name",
                         fmt::format("{} was refused without a reason: {}", name_of(member),
                                     notice.text),
                         cluster_.now());
                }
            }
        }
        names_looked_at_ = cluster_.now();
    }

    const Plan& plan_;
    Cluster cluster_;
    Faults faults_;
    std::optional<Failure> failure_;
    std::map<std::string, std::uint64_t> took_hold_;
    std::size_t deaths_seen_ = 0;
    Instant names_looked_at_;  // the last time: a notice may be as old as that
    std::vector<Instant> last_ran_;
    std::vector<std::size_t> notices_seen_;
};

}  // namespace

Outcome run_plan(const Plan& plan, const std::optional<LogChoice>& log) {
    ClusterOptions options = cluster_options(plan);
    options.log = log;
    return Execution(plan, std::move(options)).run();
}

// --- In another process ---

std::string run_as_job(const Plan& plan, const std::optional<LogChoice>& log) {
    const Outcome outcome = run_plan(plan, log);
    const Failure failure = outcome.failure.value_or(Failure{});
    return nlohmann::json{failure.invariant,  failure.text,      failure.at.count(),
                          outcome.trace_hash, outcome.took_hold, outcome.needless_returns}
        .dump();
}

Outcome outcome_of(const JobResult& result) {
    const nlohmann::json json = nlohmann::json::parse(result.output, nullptr, false);
    Outcome outcome;
    if (!result.failed() && !json.is_discarded()) {
        if (!json.at(0).get<std::string>().empty()) {
            outcome.failure = {json.at(0), json.at(1), Duration(json.at(2).get<std::int64_t>())};
        }
        outcome.trace_hash = json.at(3);
        outcome.took_hold = json.at(4).get<std::map<std::string, std::uint64_t>>();
        outcome.needless_returns = json.at(5);
        return outcome;
    }
    const std::string& text = result.failed() ? result.failure : result.output;
    const std::size_t mark = text.find(": check failed: ");
    if (mark == std::string::npos) {
        outcome.failure = {"crash", text, {}};
    } else {
        const std::size_t begin = text.find_last_of(" /", mark) + 1;
        outcome.failure = {"check " + text.substr(begin, mark - begin), text.substr(begin), {}};
    }
    return outcome;
}

Outcome run_isolated(const Plan& plan) {
    Outcome outcome;
    run_jobs(
        {1, kRunSecondsMax}, 1, [&](std::uint64_t) { return run_as_job(plan); },
        [&](const JobResult& result) {
            outcome = outcome_of(result);
            return NextJobs::Go;
        });
    return outcome;
}

}  // namespace memberd::sim
