// `memsim swarm` runs many random plans, one for each seed, and saves those that fail. `memsim
// replay` runs such files, and `memsim shrink` makes them small.
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <filesystem>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include <fmt/format.h>

#include "chaos/commands/command.hpp"
#include "chaos/plan/execution.hpp"
#include "chaos/plan/generator.hpp"
#include "chaos/plan/shrink.hpp"
#include "chaos/sim/invariant_names.hpp"

namespace memberd::sim {
namespace {

struct PlanArguments {
    std::vector<std::string> files;
    std::string out;
    double minutes = 0.0;
    double seconds = 120.0;
    std::size_t jobs = 1;
    std::uint64_t first_seed = 1;
    std::uint64_t seeds = 0;
    std::size_t n_max = 64;
    LogOptions log;
};

double seconds_since(std::chrono::steady_clock::time_point begin) {
    return std::chrono::duration<double>(std::chrono::steady_clock::now() - begin).count();
}

std::string describe(const Failure& failure) {
    return fmt::format("{} at {:.3f} s: {}", number_and_name(failure.invariant),
                       seconds(failure.at), brief(failure.text));
}

int swarm(const PlanArguments& arguments) {
    if (arguments.minutes <= 0.0 && arguments.seeds == 0) {
        return cannot_start("swarm needs --minutes, --seeds or both, otherwise it would never end");
    }
    std::filesystem::create_directories(arguments.out);
    fmt::print("commit {}, first seed {}\n", built_commit(), arguments.first_seed);
    const std::optional<LogChoice> log = arguments.log.choice();
    const auto begin = std::chrono::steady_clock::now();
    std::map<std::string, std::uint64_t> took_hold;
    std::uint64_t done = 0;
    std::uint64_t failed = 0;
    const auto plan_of = [&](std::uint64_t job) {
        return generate_plan(arguments.first_seed + job, arguments.n_max);
    };
    run_jobs(
        {log ? 1 : arguments.jobs, kRunSecondsMax},
        arguments.seeds != 0 ? arguments.seeds : kJobsWithoutEnd,
        [&](std::uint64_t job) { return run_as_job(plan_of(job), log); },
        [&](const JobResult& result) {
            const Outcome outcome = outcome_of(result);
            ++done;
            for (const auto& [kind, count] : outcome.took_hold) {
                took_hold[kind] += count;
            }
            if (outcome.failure) {
                ++failed;
                Plan plan = plan_of(result.job);
                plan.found = describe(*outcome.failure) + " (" + built_commit() + ")";
                const std::string file = fmt::format("{}/seed-{}.json", arguments.out, plan.seed);
                const Status written = write_plan(file, plan);
                fmt::print("FAIL seed {}, n {}: {}; repeat it with: memsim replay {}{}\n",
                           plan.seed, plan.n, describe(*outcome.failure), file,
                           written ? "" : " (can't be written)");
                std::fflush(stdout);
            }
            show_progress(fmt::format("{} seeds, {} failed", done, failed));
            const bool is_late =
                arguments.minutes > 0.0 && seconds_since(begin) >= arguments.minutes * 60.0;
            return is_late ? NextJobs::Stop : NextJobs::Go;
        });
    show_progress("");
    for (const auto& [kind, count] : took_hold) {
        fmt::print("{:<17} {}\n", kind, count);
    }
    fmt::print("{}: {} of {} seeds failed\n", failed == 0 ? "PASS" : "FAIL", failed, done);
    show_elapsed(seconds_since(begin));
    return failed == 0 ? 0 : kFailed;
}

// Runs in this process, so that a debugger can follow it.
int replay(const PlanArguments& arguments) {
    bool has_passed = true;
    for (const std::string& file : arguments.files) {
        const Result<Plan> plan = read_plan(file);
        if (!plan) {
            return cannot_start(plan.error().text);
        }
        const Outcome outcome = run_plan(*plan, arguments.log.choice());
        if (outcome.failure) {
            has_passed = false;
            fmt::print("failure: {} at {:.3f} s: {}\n", number_and_name(outcome.failure->invariant),
                       seconds(outcome.failure->at), outcome.failure->text);
        }
        fmt::print("{}: {}; trace {:016x}\n", outcome.failure ? "FAIL" : "PASS", file,
                   outcome.trace_hash);
    }
    return has_passed ? 0 : kFailed;
}

std::string size_of(const Plan& plan) {
    return fmt::format("{} operations, {} members, {:.3f} s", plan.operations.size(),
                       member_count(plan) - plan.without.size(), seconds(plan.faults_end));
}

int shrink_file(const PlanArguments& arguments) {
    const std::string& file = arguments.files.front();
    const Result<Plan> plan = read_plan(file);
    if (!plan) {
        return cannot_start(plan.error().text);
    }
    Outcome outcome = run_isolated(*plan);
    if (!outcome.failure) {
        return cannot_start(file + " passes: there is nothing to shrink");
    }
    fmt::print("{}: {}\n{}\n", file, size_of(*plan), describe(*outcome.failure));
    std::fflush(stdout);
    const std::string invariant = outcome.failure->invariant;
    const auto begin = std::chrono::steady_clock::now();
    Plan small = shrink(
        *plan,
        [&](const Plan& attempt) {
            const Outcome again = run_isolated(attempt);
            const bool still_fails = again.failure && again.failure->invariant == invariant;
            outcome = still_fails ? again : outcome;
            return still_fails;
        },
        [&] { return seconds_since(begin) >= arguments.seconds; });
    small.found = describe(*outcome.failure) + " (" + built_commit() + ")";
    if (const Status written = write_plan(arguments.out, small); !written) {
        return cannot_start(written.error().text);
    }
    fmt::print("{}: {}\n{}\nrepeat it with: memsim replay {}\n", arguments.out, size_of(small),
               describe(*outcome.failure), arguments.out);
    return 0;
}

}  // namespace

void add_plan_commands(CLI::App& app, int& exit_code) {
    const auto add = [&](const char* name, const char* what, int (*run)(const PlanArguments&)) {
        const auto arguments = std::make_shared<PlanArguments>();
        CLI::App* const command = app.add_subcommand(name, what);
        command->callback([arguments, run, &exit_code] { exit_code = run(*arguments); });
        return std::pair(command, arguments);
    };
    const auto [swarming, seeds] = add("swarm", "run random fault plans, one for each seed", swarm);
    swarming->add_option("--minutes", seeds->minutes, "start no more plans after this time");
    swarming->add_option("--seeds", seeds->seeds, "number of plans");
    swarming->add_option("--jobs", seeds->jobs, "number of parallel processes")
        ->check(CLI::Range(1, 256));
    swarming->add_option("--first-seed", seeds->first_seed, "the first seed; the others follow it");
    swarming->add_option("--n-max", seeds->n_max, "greatest number of members at the start");
    seeds->out = ".";
    swarming->add_option("--out", seeds->out, "folder for plans that fail");
    seeds->log.add_to(*swarming);

    const auto [replaying, plans] = add("replay", "run plans from files", replay);
    replaying->add_option("file", plans->files, "a plan; chaos/plan/README.md describes the format")
        ->required();
    plans->log.add_to(*replaying);

    const auto [shrinking, large] = add("shrink", "make a failing plan small", shrink_file);
    shrinking->add_option("file", large->files, "a plan that fails")->required()->expected(1);
    shrinking->add_option("-o,--out", large->out, "the small plan")->required();
    shrinking->add_option("--seconds", large->seconds, "time limit");
}

}  // namespace memberd::sim
