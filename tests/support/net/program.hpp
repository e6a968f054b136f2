// Runs a program under test as a child process, and gives access to its output and exit code.
//
// Functions that wait give up after a long time limit. The destructor kills the program if it is
// still running. Use each object from one thread.
#pragma once

#include <chrono>
#include <optional>
#include <string>
#include <sys/types.h>
#include <utility>
#include <vector>

namespace memberd {

// How a program is started.
struct ProgramSetup {
    std::vector<std::string> command;  // the path first
    // Changes to the inherited environment. Variables without a value are removed.
    std::vector<std::pair<std::string, std::optional<std::string>>> environment;
    std::string input;         // what the program reads from stdin
    bool terminal = false;     // stdout and stderr are a terminal of 120 columns
    bool closed_pipe = false;  // nobody reads stdout
};

class Program {
  public:
    using Seconds = std::chrono::seconds;

    explicit Program(const ProgramSetup& setup);
    ~Program();
    Program(const Program&) = delete;
    Program& operator=(const Program&) = delete;

    // Waits until stdout contains the text. Returns false if the program ends before that, or after
    // `limit`.
    bool wait_for(const std::string& text, Seconds limit = Seconds{90});
    void send(int signal) const;
    // Waits for the end of the program. Returns its exit code, 128 + the number of the signal that
    // killed it, or nothing if it is still running after `limit`.
    std::optional<int> wait(Seconds limit = Seconds{90});

    // The output so far. With a terminal, out() has both.
    [[nodiscard]] const std::string& out() const { return out_; }

    [[nodiscard]] const std::string& err() const { return err_; }

  private:
    // Reads new output, and waits up to 50 ms for it. Returns false when both outputs are closed.
    bool read_some();

    pid_t pid_ = -1;
    int out_fd_ = -1;
    int err_fd_ = -1;
    std::string out_;
    std::string err_;
    std::optional<int> exit_code_;
};

// The result of run_program().
struct Finished {
    int exit_code = -1;  // -1: it did not end
    std::string out;
    std::string err;
};

// Runs a program until it ends.
Finished run_program(const ProgramSetup& setup);

// Runs memberctl in this process. With sanitizers, starting the program takes half a second.
Finished run_memberctl(const std::vector<std::string>& arguments);

}  // namespace memberd
