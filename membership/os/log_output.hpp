// Writes the agent's log to stderr on a thread of its own, because its reader may hang.
//
// If stderr's reader is too slow, the agent drops lines, and logs their number once the reader has
// caught up. Any thread may write.
#pragma once

#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "membership/os/worker.hpp"

namespace memberd {

class LogOutput {
  public:
    static constexpr std::size_t kLinesMax = 1024;
    // Longer lines are truncated, so that a pipe with any room accepts each line in one write.
    static constexpr std::size_t kLineBytesMax = 4096;

    // Makes the line that tells how many were dropped.
    using DroppedLine = std::function<std::string(std::uint64_t count)>;

    explicit LogOutput(DroppedLine dropped_line);

    // Gives the reader a moment to take the last lines.
    ~LogOutput() { worker_.finish(kEndTimeout); }

    LogOutput(const LogOutput&) = delete;
    LogOutput& operator=(const LogOutput&) = delete;

    // `fd` is stderr, except in tests. The line ends with a newline.
    void write(int fd, std::string line);

    [[nodiscard]] std::uint64_t dropped_count() const { return state_->dropped; }

  private:
    static constexpr std::chrono::milliseconds kEndTimeout{300};

    struct State {
        DroppedLine dropped_line;
        std::atomic<std::uint64_t> waiting = 0;
        std::atomic<std::uint64_t> dropped = 0;
        std::atomic<std::uint64_t> told = 0;  // how many of the dropped lines were reported
    };

    static void tell_dropped(State& state, int fd);

    std::shared_ptr<State> state_;  // shared with the thread, which may outlive this object
    Worker worker_;
};

// Writes all of the text. Waits as long as the reader needs. Gives up if there is no reader.
void write_whole(int fd, std::string_view text);

}  // namespace memberd
