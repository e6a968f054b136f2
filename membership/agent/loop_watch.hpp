// Measures how long each iteration of the agent's loop takes, and on what. That matters because
// other members suspect this one after 2 s without answers. Use from one thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "detector/base/time.hpp"

namespace memberd {

struct SlowIteration {
    Duration took{};
    Duration cpu{};                // how much CPU time it used; the rest it waited
    std::string busy_with;         // what took longest
    std::uint64_t unreported = 0;  // slow iterations since the last report
};

class LoopWatch {
  public:
    static constexpr Duration kIterationMax = std::chrono::milliseconds(100);
    // Slow iterations are reported at most this often, so that they don't fill the log.
    static constexpr Duration kReportInterval = std::chrono::seconds(10);

    // `cpu` is the CPU time that the thread has used so far.
    void begin(Instant now, Duration cpu);

    // Attributes the time from `now` on to `what`.
    void enter(std::string_view what, Instant now);

    // Ends the iteration. Returns a report if the iteration was slow and should be logged.
    std::optional<SlowIteration> end(Instant now, Duration cpu);

    [[nodiscard]] std::uint64_t slow_count() const { return slow_count_; }

    // The most CPU time that one iteration has used. Unlike its duration, this doesn't grow with
    // the load of the machine.
    [[nodiscard]] Duration iteration_cpu_max() const { return iteration_cpu_max_; }

    void note_pause() { ++pause_count_; }

    [[nodiscard]] std::uint64_t pause_count() const { return pause_count_; }

  private:
    Instant began_{};
    Duration cpu_began_{};
    Duration iteration_cpu_max_{};
    Instant entered_{};
    std::string current_;
    std::string longest_;
    Duration longest_took_{};
    std::uint64_t slow_count_ = 0;
    std::uint64_t pause_count_ = 0;
    std::uint64_t reported_count_ = 0;
    Instant next_report_ = Instant::min();
};

}  // namespace memberd
