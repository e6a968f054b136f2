// The commands of memsim. Each adds itself to the program's options. If it is chosen, it runs and
// sets the exit code: 0 passed, 1 failed, 2 could not start.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include <CLI/CLI.hpp>

#include "chaos/sim/world.hpp"

namespace memberd::sim {

inline constexpr int kFailed = 1;
inline constexpr int kCannotStart = 2;

// `exit_code` must exist until the command line is parsed.
void add_run_commands(CLI::App& app, int& exit_code);   // run, list
void add_plan_commands(CLI::App& app, int& exit_code);  // swarm, replay, shrink
void add_sweep_command(CLI::App& app, int& exit_code);
void add_lifeguard_command(CLI::App& app, int& exit_code);

// The options --log-of, --log-from and --log-until, for every command that runs a cluster.
class LogOptions {
  public:
    void add_to(CLI::App& command);
    // Nothing if no log was asked for.
    [[nodiscard]] std::optional<LogChoice> choice() const;

  private:
    std::vector<std::string> members_;
    double from_s_ = 0;
    double until_s_ = 1e9;
};

// Prints an error for the operator to stderr and returns kCannotStart.
int cannot_start(std::string_view sentence);

// The first line of a text, shortened if it is long.
std::string brief(std::string text);

// Shows progress if stderr is a terminal. An empty text clears the line.
void show_progress(const std::string& text);

// Prints the real time on stderr, so that the same seeds always give the same stdout.
void show_elapsed(double seconds);

// The commit from which memsim was built, with `-dirty` if files had changed. The build generates
// this function.
const char* built_commit();

}  // namespace memberd::sim
