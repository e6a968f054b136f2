// Keeps one process running for each work item, and restarts an ended process with a backoff.
//
// Each process has its own process group, which must end before the item's next process starts. Use
// from one thread, and construct before other threads start: the constructor blocks SIGCHLD.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <sys/types.h>
#include <vector>

#include "cli/run_each/line_file.hpp"
#include "detector/base/owned_fd.hpp"
#include "detector/base/time.hpp"
#include "membership/os/spawn.hpp"

namespace memberd::failover {

class LineProcesses {
  public:
    using Say = std::function<void(const std::string& sentence)>;

    // In the command, {} stands for the line.
    LineProcesses(std::vector<std::string> command, Environment environment, Say say);
    ~LineProcesses();  // Kills all processes.
    LineProcesses(const LineProcesses&) = delete;
    LineProcesses& operator=(const LineProcesses&) = delete;

    // Runs exactly these work items. A dropped item's process gets SIGTERM, then SIGKILL if slow.
    void want(Instant now, const Lines& lines);
    // Like want() with no lines, but the caller sends the signal.
    void end(Instant now);
    void signal(int number) const;

    void work(Instant now);

    // Nothing runs, and nothing should.
    [[nodiscard]] bool empty() const { return processes_.empty(); }

    // True if the command keeps failing for every work item, which suggests a fault of the machine.
    [[nodiscard]] bool all_fail() const;

    // True if some work item's process has run for long enough to count as healthy.
    [[nodiscard]] bool has_worked(Instant now) const;

    // The errno if the very first process couldn't be started, which means a wrong command; else 0.
    [[nodiscard]] int error() const { return error_; }

    // Readable when a process has ended.
    [[nodiscard]] int descriptor() const { return ended_.get(); }

    [[nodiscard]] Instant wake_at() const;

  private:
    struct Process {
        bool is_wanted = true;
        pid_t group = 0;      // 0: none. Its first process has the same id.
        bool is_led = false;  // The first process runs.
        Instant started_at;
        Instant start_at;
        Instant kill_at = kNever;  // set while the process is stopping
        int failures = 0;          // early exits in a row
        int errors = 0;            // the early exits that were errors
    };

    void start(Instant now, const std::string& line, Process& process);
    void reap(Instant now);
    void pause(Instant now,
               const std::string& line,
               Process& process,
               bool is_error,
               const std::string& reason);
    static void kill(const Process& process);

    const std::vector<std::string> command_;
    const Environment environment_;
    const Say say_;
    OwnedFd ended_;
    int error_ = 0;
    bool has_started_ = false;
    std::map<std::string, Process> processes_;  // by line
};

}  // namespace memberd::failover
