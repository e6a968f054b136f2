// The two experiments of the Lifeguard paper (Dadgar, Phillips, Currey 2018), section V.
//
// After 15 s without faults, C of 128 members are blocked for a time D: they can neither send nor
// receive, but their timers run. Then all are unblocked together.
//
// threshold: one block. How soon does another member declare a blocked one dead, and how soon do
// all healthy ones know?
// interval: block for D, run for I, and so on for 120 s. How many false positives are there:
// healthy members that are declared dead by anybody (FP), or by a healthy member (FP-)?
#include <algorithm>
#include <array>
#include <cstdio>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "chaos/commands/command.hpp"
#include "chaos/plan/worker_pool.hpp"
#include "chaos/sim/cluster.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;
using Milliseconds = std::vector<std::uint32_t>;

constexpr Duration kIntervalLength = 120s;
constexpr Duration kThresholdTail = 15s;
constexpr std::array kShares{0.5, 0.99, 0.999};
// Limits in seconds for the profile lan. First, when the first member declares a blocked one dead,
// at each of these shares of cases. Then, how much later all know.
constexpr std::array kFirstMost{4.0, 4.6, 5.2};
constexpr double kSpreadMost = 0.2;
// Lifeguard's own results in the paper, in 4,320 runs.
constexpr double kFalseMostARun = 5193.0 / 4320;
constexpr double kFalseAtHealthyMostARun = 25.0 / 4320;

struct LifeguardArguments {
    std::string experiment;
    std::size_t n = 128;
    std::uint64_t seed = 1;
    std::uint32_t repetitions = 1;
    std::size_t jobs = 1;
    std::string transport = "datagram";  // as in the paper
    std::string checks = "on";
    // The paper's parameters. The threshold experiment leaves out blocks that end before anybody
    // can notice.
    std::vector<std::uint32_t> blocked{1, 4, 8, 12, 16, 20, 24, 28, 32};
    Milliseconds block_ms;
    Milliseconds run_ms{1, 4, 16, 64, 256, 1024, 4096, 16384};
};

struct Cell {
    std::uint32_t blocked = 0;
    Duration block{};
    Duration run{};
    std::uint64_t seed = 0;
};

// The results of one run, or of all.
struct Findings {
    std::vector<double> first;  // seconds until the first member declared a blocked one dead
    std::vector<double> full;   // seconds until all healthy members knew
    std::uint64_t blocked = 0;
    std::uint64_t false_positives = 0;
    std::uint64_t false_positives_at_healthy = 0;
    double messages = 0.0;  // per member and second
    double bytes = 0.0;
    std::string failure;

    NLOHMANN_DEFINE_TYPE_INTRUSIVE(Findings,
                                   first,
                                   full,
                                   blocked,
                                   false_positives,
                                   false_positives_at_healthy,
                                   messages,
                                   bytes,
                                   failure)
};

// Chooses the members to block.
std::set<Member> choose(const Cell& cell, std::size_t n) {
    Random random(mix64(cell.seed));
    std::set<Member> chosen;
    while (chosen.size() < cell.blocked) {
        chosen.insert(static_cast<Member>(random.below(n)));
    }
    return chosen;
}

Findings findings_of(const Cluster& cluster, const std::set<Member>& blocked, Instant begin) {
    Findings found;
    found.blocked = blocked.size();
    std::map<Member, std::map<Member, Instant>> seen;  // by victim, then by observer
    for (const Death& death : cluster.deaths()) {
        const bool is_healthy = blocked.count(death.observer) == 0;
        if (blocked.count(death.victim) != 0) {
            seen[death.victim].emplace(death.observer, death.at);
        } else {
            ++found.false_positives;
            found.false_positives_at_healthy += is_healthy ? 1U : 0U;
        }
    }
    for (const auto& [victim, observers] : seen) {
        Instant first = kNever;
        Instant last = begin;
        std::size_t healthy = 0;
        for (const auto& [observer, at] : observers) {
            first = std::min(first, at);
            if (blocked.count(observer) == 0) {
                ++healthy;
                last = std::max(last, at);
            }
        }
        found.first.push_back(seconds(first - begin));
        if (healthy == cluster.size() - blocked.size()) {
            found.full.push_back(seconds(last - begin));
        }
    }
    // A block of 128 ms may well hold no message: that is no failure of the run.
    found.failure = cluster.violations().empty() ? "" : cluster.explain();
    return found;
}

Findings run_cell(const LifeguardArguments& arguments, const Cell& cell) {
    ClusterOptions options;
    options.n = arguments.n;
    options.seed = cell.seed;
    options.transport =
        arguments.transport == "datagram" ? TransportKind::Datagram : TransportKind::Stream;
    options.checks = arguments.checks == "on" ? Checks::On : Checks::Off;
    Cluster cluster(options);
    const std::set<Member> victims = choose(cell, options.n);
    cluster.run_for(15s);
    const Instant begin = cluster.now();
    const History before = cluster.history();
    const bool is_threshold = arguments.experiment == "threshold";
    do {
        for (const Member victim : victims) {
            cluster.block(victim);
        }
        cluster.run_for(cell.block);
        for (const Member victim : victims) {
            cluster.unblock(victim);
        }
        cluster.run_for(is_threshold ? kThresholdTail : cell.run);
    } while (!is_threshold && cluster.now() < begin + kIntervalLength &&
             cluster.violations().empty());
    Findings found = findings_of(cluster, victims, begin);
    const double spent = seconds(cluster.now() - begin) * static_cast<double>(cluster.size());
    found.messages = static_cast<double>(cluster.history().messages - before.messages) / spent;
    found.bytes = static_cast<double>(cluster.history().bytes - before.bytes) / spent;
    return found;
}

std::vector<Cell> cells_of(const LifeguardArguments& arguments) {
    std::vector<Cell> cells;
    for (std::uint32_t i = 0; i < arguments.repetitions; ++i) {
        for (const std::uint32_t block : arguments.block_ms) {
            for (const std::uint32_t run : arguments.run_ms) {
                for (const std::uint32_t blocked : arguments.blocked) {
                    cells.push_back(
                        {blocked, block * 1ms, run * 1ms, arguments.seed + cells.size()});
                }
            }
        }
    }
    return cells;
}

// Prints one line of the report. Returns whether the value is within the limit.
bool hold(const std::string& what, double value, double most) {
    fmt::print("{:<44} {:>9.3f}, at most {:>7.3f}: {}\n", what, value, most,
               value <= most ? "holds" : "FAILS");
    return value <= most;
}

double quantile(std::vector<double>& values, double share) {
    std::ranges::sort(values);
    const auto place = static_cast<std::size_t>(share * static_cast<double>(values.size()));
    return values.empty() ? 1e9 : values[std::min(place, values.size() - 1)];
}

bool report_threshold(Findings& all) {
    bool holds = hold("blocked members that not all declared dead",
                      static_cast<double>(all.blocked - all.full.size()), 0);
    for (std::size_t i = 0; i < kShares.size(); ++i) {
        const double first = quantile(all.first, kShares[i]);
        const std::string share = fmt::format(", {:g} %", kShares[i] * 100);
        holds = hold("first declares it dead, s" + share, first, kFirstMost[i]) && holds;
        holds = hold("later, until all know, s" + share, quantile(all.full, kShares[i]) - first,
                     kSpreadMost) &&
                holds;
    }
    return holds;
}

bool report_interval(const Findings& all, std::size_t runs) {
    const auto a_run = [runs](std::uint64_t count) {
        return static_cast<double>(count) / static_cast<double>(runs);
    };
    const bool holds = hold("FP per run: healthy members declared dead", a_run(all.false_positives),
                            kFalseMostARun);
    return hold("FP- per run: the same, by healthy members", a_run(all.false_positives_at_healthy),
                kFalseAtHealthyMostARun) &&
           holds;
}

int run(LifeguardArguments& arguments) {
    const bool is_threshold = arguments.experiment == "threshold";
    if (arguments.block_ms.empty()) {
        arguments.block_ms = is_threshold ? Milliseconds{8192, 16384, 32768}
                                          : Milliseconds{128, 512, 2048, 8192, 16384, 32768};
    }
    arguments.run_ms = is_threshold ? Milliseconds{0} : arguments.run_ms;
    if (*std::ranges::max_element(arguments.blocked) >= arguments.n) {
        return cannot_start("--c must be less than --n");
    }
    const std::vector<Cell> cells = cells_of(arguments);
    Findings all;
    bool holds = true;
    run_jobs(
        {arguments.jobs, 0}, cells.size(),
        [&](std::uint64_t job) { return nlohmann::json(run_cell(arguments, cells[job])).dump(); },
        [&](const JobResult& job) {
            Findings one;
            one.failure = job.failure;
            if (!job.failed()) {
                nlohmann::json::parse(job.output).get_to(one);
            }
            if (!one.failure.empty()) {
                const Cell& cell = cells[job.job];
                fmt::print("failure: --c {} --d-ms {} --i-ms {} --seed {}: {}\n", cell.blocked,
                           cell.block / 1ms, cell.run / 1ms, cell.seed, one.failure);
                holds = false;
            }
            all.first.append_range(one.first);
            all.full.append_range(one.full);
            all.blocked += one.blocked;
            all.false_positives += one.false_positives;
            all.false_positives_at_healthy += one.false_positives_at_healthy;
            all.messages += one.messages / static_cast<double>(cells.size());
            all.bytes += one.bytes / static_cast<double>(cells.size());
            show_progress(fmt::format("{} of {} runs", job.job + 1, cells.size()));
            return NextJobs::Go;
        });
    show_progress("");
    fmt::print("commit {}, seed {}, {} runs, {} blocked\n", built_commit(), arguments.seed,
               cells.size(), all.blocked);
    holds = (is_threshold ? report_threshold(all) : report_interval(all, cells.size())) && holds;
    fmt::print("{:.2f} messages and {:.0f} bytes per member and second\n{}\n", all.messages,
               all.bytes, holds ? "PASS" : "FAIL");
    return holds ? 0 : kFailed;
}

}  // namespace

void add_lifeguard_command(CLI::App& app, int& exit_code) {
    CLI::App* const command =
        app.add_subcommand("lifeguard", "run the experiments of the Lifeguard paper");
    const auto arguments = std::make_shared<LifeguardArguments>();
    command->add_option("experiment", arguments->experiment, "threshold or interval")
        ->required()
        ->check(CLI::IsMember({"threshold", "interval"}));
    command->add_option("--n", arguments->n, "members")->check(CLI::Range(2, 2000));
    command->add_option("--seed", arguments->seed, "the first seed");
    command->add_option("--repetitions", arguments->repetitions,
                        "runs with each combination of parameters");
    command->add_option("--jobs", arguments->jobs, "number of parallel processes")
        ->check(CLI::Range(1, 256));
    command->add_option("--transport", arguments->transport, "datagram or stream")
        ->check(CLI::IsMember({"datagram", "stream"}));
    command
        ->add_option("--checks", arguments->checks,
                     "on or off: check the invariants at every event")
        ->check(CLI::IsMember({"on", "off"}));
    command->add_option("--c", arguments->blocked, "number of blocked members")->delimiter(',');
    command->add_option("--d-ms", arguments->block_ms, "how long a block lasts")->delimiter(',');
    command->add_option("--i-ms", arguments->run_ms, "time between two blocks")->delimiter(',');
    command->callback([arguments, &exit_code] { exit_code = run(*arguments); });
}

}  // namespace memberd::sim
