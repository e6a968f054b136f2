// `memsim run` runs a scenario with one or more seeds. `memsim list` shows all scenarios.
#include <algorithm>
#include <cstdint>
#include <cstdio>
#include <fstream>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "chaos/commands/command.hpp"
#include "chaos/scenarios/scenario.hpp"

namespace memberd::sim {
namespace {

struct RunArguments {
    std::string scenario;
    std::size_t n = 0;
    std::uint64_t seed = 1;
    std::size_t seeds = 1;
    std::string profile = "lan";
    std::vector<std::string> settings;
    std::string json;
    LogOptions log;
};

std::string command_line(const RunArguments& arguments, std::uint64_t seed) {
    std::string line = fmt::format("memsim run --scenario {} --n {} --seed {} --profile {}",
                                   arguments.scenario, arguments.n, seed, arguments.profile);
    for (const std::string& setting : arguments.settings) {
        line += " --set " + setting;
    }
    return line;
}

// Prints the median of each measurement, and its range if there are several runs.
void print_figures(const std::vector<Report>& reports) {
    std::vector<std::string> names;
    std::map<std::string, std::vector<double>> values;
    for (const Report& report : reports) {
        for (const auto& [name, value] : report.figures) {
            if (values[name].empty()) {
                names.push_back(name);
            }
            values[name].push_back(value);
        }
    }
    for (const std::string& name : names) {
        std::vector<double>& sorted = values[name];
        std::ranges::sort(sorted);
        fmt::print("{:<28} {:<10.5g}", name, sorted[sorted.size() / 2]);
        fmt::print("{}\n", sorted.size() == 1
                               ? ""
                               : fmt::format(" {:.5g} to {:.5g} in {} runs", sorted.front(),
                                             sorted.back(), sorted.size()));
    }
}

bool write_json(const RunArguments& arguments, const std::vector<Report>& reports) {
    nlohmann::ordered_json json;
    json["commit"] = built_commit();
    json["command"] = command_line(arguments, arguments.seed);
    for (std::size_t i = 0; i < reports.size(); ++i) {
        nlohmann::ordered_json run;
        run["seed"] = arguments.seed + i;
        for (const auto& [name, value] : reports[i].figures) {
            run["figures"][name] = value;
        }
        run["failures"] = reports[i].failures;
        run["passed"] = reports[i].passed();
        json["runs"].push_back(run);
    }
    std::ofstream file(arguments.json);
    file << json.dump(1) << '\n';
    file.close();
    return file.good();
}

int run(RunArguments& arguments) {
    const Scenario* const scenario = find_scenario(arguments.scenario);
    if (scenario == nullptr) {
        return cannot_start(arguments.scenario +
                            " is not a scenario; `memsim list` shows them all");
    }
    const auto profile = parse_timing_profile(arguments.profile);
    if (!profile) {
        return cannot_start("--profile: " + profile.error().text);
    }
    ScenarioOptions options(*scenario);
    arguments.n = arguments.n == 0 ? scenario->n : arguments.n;
    options.cluster.n = arguments.n;
    options.cluster.timing = timing_of(*profile);
    options.cluster.log = arguments.log.choice();
    for (const std::string& setting : arguments.settings) {
        if (const Status status = options.set(setting); !status) {
            return cannot_start("--set " + status.error().text);
        }
    }
    fmt::print("commit {}\n", built_commit());
    std::vector<Report> reports;
    std::size_t passed = 0;
    for (std::uint64_t seed = arguments.seed; seed < arguments.seed + arguments.seeds; ++seed) {
        options.cluster.seed = seed;
        options.cluster.replay = command_line(arguments, seed);
        options.progress = [seed](Duration elapsed) {
            show_progress(fmt::format("seed {}: {:.0f} simulated seconds", seed, seconds(elapsed)));
        };
        reports.push_back(run_scenario(options));
        show_progress("");
        const Report& report = reports.back();
        passed += report.passed() ? 1U : 0U;
        for (const std::string& failure : report.failures) {
            fmt::print("failure: {}\n", failure);
        }
        fmt::print("{}{}; repeat it with: {}; trace {:016x}\n",
                   report.passed() ? "" : report.explanation + "\n",
                   report.passed() ? "PASS" : "FAIL", command_line(arguments, seed),
                   report.trace_hash);
        std::fflush(stdout);
    }
    print_figures(reports);
    if (reports.size() > 1) {
        fmt::print("{}: {} of {} seeds passed\n", passed == reports.size() ? "PASS" : "FAIL",
                   passed, reports.size());
    }
    if (!arguments.json.empty() && !write_json(arguments, reports)) {
        return cannot_start("cannot write " + arguments.json);
    }
    return passed == reports.size() ? 0 : kFailed;
}

void list() {
    for (const Scenario& scenario : scenarios()) {
        fmt::print("{:<17} {} (n={})\n", scenario.name, scenario.summary, scenario.n);
        for (const Setting& setting : scenario.settings) {
            fmt::print("{:<17}   {}={:.6g}: {}\n", "", setting.key, setting.standard,
                       setting.meaning);
        }
    }
    fmt::print("settings of all scenarios: {}\n", kCommonSettings);
}

}  // namespace

void add_run_commands(CLI::App& app, int& exit_code) {
    CLI::App* const command = app.add_subcommand("run", "run a scenario");
    // The callback needs the arguments after this function has returned.
    const auto arguments = std::make_shared<RunArguments>();
    command
        ->add_option("--scenario", arguments->scenario, "name of the scenario, see `memsim list`")
        ->required();
    command
        ->add_option("--n", arguments->n,
                     "members at the start; the default depends on the scenario")
        ->check(CLI::Range(2, 20'000));
    command->add_option("--seed", arguments->seed, "the same seed always gives the same run");
    command->add_option("--seeds", arguments->seeds, "number of runs, each with the next seed")
        ->check(CLI::Range(1, 100'000));
    command->add_option("--profile", arguments->profile, "lan, local, wan or pair");
    command->add_option("--set", arguments->settings, "KEY=VALUE; can be repeated");
    command->add_option("--json", arguments->json, "also write all results to this file");
    arguments->log.add_to(*command);
    command->callback([arguments, &exit_code] { exit_code = run(*arguments); });
    app.add_subcommand("list", "show scenarios and their settings")->callback(list);
}

}  // namespace memberd::sim
