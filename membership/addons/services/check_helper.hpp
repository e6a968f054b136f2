// Runs the helper process that follows service files: `memberctl service-files`. It registers their
// services on services.sock, as other programs do. It also runs the checks of programs that have
// asked for one.
//
// A thread of its own starts the helper, logs its output, and restarts it if it exits. The helper
// ends with the agent. Any thread may call everything here.
#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include <spdlog/logger.h>

namespace memberd {

class CheckHelper {
  public:
    // The most health checks that one service may have.
    static constexpr std::size_t kChecksMax = 64;

    // The first line of a service file that Consul's API has written begins with this.
    static constexpr std::string_view kRegistered = "# Registered through Consul's API: ";

    // When one of these inputs changes, the agent writes its character to the helper's stdin.
    enum class Source : char {
        Operator = '\n',   // the operator's service files
        Registered = 'r',  // the service files that Consul's API has written
        Programs = 'p',    // instances that want a check: services.sock has the list
        None = '.',        // shows whether the helper still reads
    };

    explicit CheckHelper(std::shared_ptr<spdlog::logger> log);
    CheckHelper(const CheckHelper&) = delete;
    CheckHelper& operator=(const CheckHelper&) = delete;
    // Makes the helper process exit, without waiting for it.
    ~CheckHelper();

    void start(const std::vector<std::string>& command);

    // Retries start() if the system had no thread left, and tests whether the helper still runs.
    // Call this once a second.
    void advance();

    // True if the helper hasn't run, or read its stdin, for 3 s. Its checks' results are stale.
    [[nodiscard]] bool is_stalled() const;

    // Makes the helper read the source again. If a folder is gone, its services end.
    void read_again(Source source);

  private:
    struct State;

    static void run(const std::shared_ptr<State>& state);
    void start_thread();

    std::shared_ptr<State> state_;  // shared with the thread, which may outlive this object
};

}  // namespace memberd
