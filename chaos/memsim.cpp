// memsim simulates whole clusters of memberd, with faults. chaos/README.md explains its commands,
// which are implemented in chaos/commands.
#include <algorithm>
#include <chrono>
#include <csignal>
#include <cstdio>
#include <exception>
#include <string>
#include <unistd.h>

#include <fmt/format.h>

#include "chaos/commands/command.hpp"

namespace memberd::sim {

int cannot_start(std::string_view sentence) {
    fmt::print(stderr, "memsim: {}\n", sentence);
    return kCannotStart;
}

std::string brief(std::string text) {
    text = text.substr(0, std::min(text.find('\n'), text.size()));
    return text.size() <= 300 ? text : text.substr(0, 300) + "...";
}

void show_progress(const std::string& text) {
    static std::chrono::steady_clock::time_point next;
    const auto now = std::chrono::steady_clock::now();
    if (isatty(STDERR_FILENO) == 1 && (now >= next || text.empty())) {
        next = now + std::chrono::milliseconds(250);
        fmt::print(stderr, "\r\x1b[K{}", text);
        std::fflush(stderr);
    }
}

void show_elapsed(double seconds) {
    std::fflush(stdout);
    fmt::print(stderr, "took {:.1f} s\n", seconds);
}

void LogOptions::add_to(CLI::App& command) {
    command.add_option("--log-of", members_,
                       "log what these members receive, send and change, such as m0003, or all");
    command.add_option("--log-from", from_s_, "start of the log, in simulated seconds");
    command.add_option("--log-until", until_s_, "end of the log, in simulated seconds");
}

std::optional<LogChoice> LogOptions::choice() const {
    if (members_.empty()) {
        return std::nullopt;
    }
    const bool is_all = std::ranges::contains(members_, "all");
    return LogChoice{stdout, is_all ? std::vector<std::string>() : members_, from_seconds(from_s_),
                     from_seconds(std::min(until_s_, 1e9))};
}

namespace {

int main_of(int argc, char** argv) {
    CLI::App app(
        "Simulates clusters of memberd with faults. The same seed always gives the same run.");
    app.require_subcommand(1);
    int exit_code = 0;
    add_run_commands(app, exit_code);
    add_plan_commands(app, exit_code);
    add_sweep_command(app, exit_code);
    add_lifeguard_command(app, exit_code);
    try {
        app.parse(argc, argv);
    } catch (const CLI::ParseError& error) {
        return app.exit(error) == 0 ? 0 : kCannotStart;
    }
    return exit_code;
}

}  // namespace
}  // namespace memberd::sim

int main(int argc, char** argv) {
    std::signal(SIGCHLD, SIG_DFL);  // If ignored, the exit status of each worker would be lost.
    try {
        return memberd::sim::main_of(argc, argv);
    } catch (const std::exception& error) {
        return memberd::sim::cannot_start(error.what());
    }
}
