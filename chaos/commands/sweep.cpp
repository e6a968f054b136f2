// `memsim sweep` runs all scenarios and random plans, at many sizes and with many seeds.
#include "chaos/scenarios/sweep.hpp"

#include <chrono>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <map>
#include <memory>
#include <string>

#include <fmt/format.h>

#include "chaos/commands/command.hpp"
#include "chaos/plan/execution.hpp"
#include "chaos/plan/generator.hpp"
#include "chaos/sim/invariant_names.hpp"
#include "detector/base/check.hpp"

namespace memberd::sim {
namespace {

// A run that takes longer hangs. With sanitizers on a busy machine, the largest need minutes.
constexpr unsigned kSweptRunSecondsMax = 1200;

// Only some random plans may draw the largest sizes, which would otherwise take most of the time.
std::size_t plan_size_max(std::uint64_t seed) {
    return seed % 16 == 1 ? kSweepSizeMax : 64;
}

struct SweepArguments {
    double minutes = 0.0;
    std::uint64_t seeds = 0;
    std::uint64_t first_seed = 1;
    std::size_t jobs = 1;
    std::string only;

    [[nodiscard]] std::optional<SweptRun> run_of(std::uint64_t seed) const {
        return only.empty() ? swept_run(seed) : swept_run(seed, only);
    }
};

// The number of needless returns in a run, a space, and its first failure if it has one.
std::string result_of(const std::optional<SweptRun>& run, std::uint64_t seed) {
    if (!run) {
        const Outcome outcome = run_plan(generate_plan(seed, plan_size_max(seed)));
        const auto& failure = outcome.failure;
        return fmt::format("{} ", outcome.needless_returns) +
               (failure ? fmt::format("{} at {:.3f} s: {}", number_and_name(failure->invariant),
                                      seconds(failure->at), failure->text)
                        : "");
    }
    ScenarioOptions options(*find_scenario(run->scenario));
    options.cluster.n = run->n;
    options.cluster.timing = timing_of(run->profile);
    options.cluster.seed = seed;
    for (const std::string& setting : run->settings) {
        const Status status = options.set(setting);
        MEMBERD_CHECK(status.has_value(), status.error().text);
    }
    const Report report = run_scenario(options);
    return fmt::format("{} ", report.needless_returns) +
           (report.passed() ? "" : report.failures.front() + "; " + report.explanation);
}

std::string repetition_of(const std::optional<SweptRun>& run, std::uint64_t seed) {
    if (!run) {
        return fmt::format("memsim swarm --first-seed {} --seeds 1 --n-max {}", seed,
                           plan_size_max(seed));
    }
    std::string line = fmt::format("memsim run --scenario {} --n {} --seed {} --profile {}",
                                   run->scenario, run->n, seed, to_string(run->profile));
    for (const std::string& setting : run->settings) {
        line += " --set " + setting;
    }
    return line;
}

int sweep(const SweepArguments& arguments) {
    if (arguments.minutes <= 0.0 && arguments.seeds == 0) {
        return cannot_start("sweep needs --minutes, --seeds or both, otherwise it would never end");
    }
    if (!arguments.only.empty() && arguments.only != "swarm" && !arguments.run_of(1)) {
        return cannot_start(arguments.only + " is not a scenario; `memsim list` shows them all");
    }
    fmt::print("commit {}, first seed {}\n", built_commit(), arguments.first_seed);
    const auto begin = std::chrono::steady_clock::now();
    const auto elapsed = [begin] { return seconds(std::chrono::steady_clock::now() - begin); };
    std::map<std::string_view, std::pair<std::uint64_t, std::uint64_t>> counts;  // runs, failures
    std::uint64_t done = 0;
    std::uint64_t failed = 0;
    std::uint64_t needless_returns = 0;
    run_jobs(
        {arguments.jobs, kSweptRunSecondsMax},
        arguments.seeds != 0 ? arguments.seeds : kJobsWithoutEnd,
        [&](std::uint64_t job) {
            const std::uint64_t seed = arguments.first_seed + job;
            return result_of(arguments.run_of(seed), seed);
        },
        [&](const JobResult& result) {
            const std::uint64_t seed = arguments.first_seed + result.job;
            const std::optional<SweptRun> run = arguments.run_of(seed);
            auto& [runs, failures] = counts[run ? run->scenario : "swarm"];
            ++runs;
            ++done;
            needless_returns += std::strtoull(result.output.c_str(), nullptr, 10);
            const std::string failure = result.output.substr(result.output.find(' ') + 1);
            if (const std::string text = result.failure + failure; !text.empty()) {
                ++failures;
                ++failed;
                fmt::print("FAIL {}\n  repeat it with: {}\n", brief(text),
                           repetition_of(run, seed));
                std::fflush(stdout);
            }
            show_progress(fmt::format("{} seeds, {} failed", done, failed));
            const bool is_late = arguments.minutes > 0.0 && elapsed() >= arguments.minutes * 60.0;
            return is_late ? NextJobs::Stop : NextJobs::Go;
        });
    show_progress("");
    for (const auto& [name, count] : counts) {
        fmt::print("{:<17} {} runs, {} failed\n", name, count.first, count.second);
    }
    fmt::print("{} needless returns\n", needless_returns);
    fmt::print("{}: {} of {} seeds failed\n", failed == 0 ? "PASS" : "FAIL", failed, done);
    show_elapsed(elapsed());
    return failed == 0 ? 0 : kFailed;
}

}  // namespace

void add_sweep_command(CLI::App& app, int& exit_code) {
    CLI::App* const command = app.add_subcommand(
        "sweep", "run all scenarios and random fault plans, with 2 to 200 members");
    // The callback needs the arguments after this function has returned.
    const auto arguments = std::make_shared<SweepArguments>();
    command->add_option("--minutes", arguments->minutes, "start no more runs after this time");
    command->add_option("--seeds", arguments->seeds, "number of runs");
    command->add_option("--first-seed", arguments->first_seed, "the others follow it");
    command->add_option("--jobs", arguments->jobs, "number of parallel processes")
        ->check(CLI::Range(1, 256));
    command->add_option("--only", arguments->only, "run only this scenario, or `swarm`");
    command->callback([arguments, &exit_code] { exit_code = sweep(*arguments); });
}

}  // namespace memberd::sim
