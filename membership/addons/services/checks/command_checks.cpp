#include "membership/addons/services/checks/command_checks.hpp"

#include <algorithm>
#include <array>
#include <csignal>
#include <fcntl.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <system_error>
#include <unistd.h>
#include <utility>

#include "membership/os/process_tree.hpp"
#include "membership/os/spawn.hpp"

namespace memberd::services {
namespace {

constexpr std::size_t kPrintedMax = 200;

}  // namespace

CommandChecks::CommandChecks() {
    ::prctl(PR_SET_CHILD_SUBREAPER, 1);
}

CommandChecks::~CommandChecks() {
    for (const auto& [pid, running] : running_) {
        kill_helper(pid);
    }
}

pid_t CommandChecks::start(std::size_t id, const checks::Check& check) {
    forget(id);
    Pipe output;
    if (!output.open()) {
        ended_.push_back({id, {false, std::generic_category().message(errno)}});
        return 0;
    }
    ::fcntl(output.reader.get(), F_SETFL, O_NONBLOCK);
    CommandLine program = shell_command_line(check.target);
    program.output = output.writer.get();
    const Spawned spawned = spawn(program, {}, SIGKILL);
    if (spawned.pid < 0) {
        ended_.push_back({id, {false, std::generic_category().message(spawned.error)}});
        return 0;
    }
    running_[spawned.pid] = {id, true, std::move(output.reader), ""};
    return spawned.pid;
}

void CommandChecks::forget(std::size_t id) {
    for (auto& [pid, running] : running_) {
        if (running.id == id && std::exchange(running.is_wanted, false)) {
            kill_helper(pid);
        }
    }
    std::erase_if(ended_, [id](const Ended& ended) { return ended.id == id; });
}

std::vector<int> CommandChecks::descriptors() const {
    std::vector<int> result;
    for (const auto& [pid, running] : running_) {
        if (running.output) {
            result.push_back(running.output.get());
        }
    }
    return result;
}

// Drains a check's output, so that a full pipe never blocks its command. Keeps only the start.
void CommandChecks::read_output(Running& running) {
    std::array<char, 4096> bytes{};
    for (int i = 0; i < 16 && running.output; ++i) {
        const ssize_t size = ::read(running.output.get(), bytes.data(), bytes.size());
        if (size < 0) {
            return;
        }
        if (size == 0) {
            running.output.reset();
            return;
        }
        running.printed.append(bytes.data(), std::min(static_cast<std::size_t>(size),
                                                      kPrintedMax - running.printed.size()));
    }
}

void CommandChecks::work() {
    for (auto& [pid, running] : running_) {
        read_output(running);
    }
    siginfo_t ended{};
    while (::waitid(P_ALL, 0, &ended, WEXITED | WNOHANG | WNOWAIT) == 0 && ended.si_pid > 0) {
        const pid_t pid = std::exchange(ended.si_pid, 0);
        const auto found = running_.find(pid);
        if (found != running_.end()) {
            // Kill the check's process group before reaping it, while its id can't be reused.
            ::kill(-pid, SIGKILL);
        }
        int status = 0;
        ::waitpid(pid, &status, 0);
        if (found == running_.end()) {
            continue;  // This child was an orphan of a check, and has no result.
        }
        Running& running = found->second;
        read_output(running);
        if (running.is_wanted) {
            ended_.push_back({running.id, checks::finding_of_command(status, running.printed)});
        }
        running_.erase(found);
    }
}

std::optional<CommandChecks::Ended> CommandChecks::next_ended() {
    if (ended_.empty()) {
        return std::nullopt;
    }
    Ended first = std::move(ended_.front());
    ended_.erase(ended_.begin());
    return first;
}

}  // namespace memberd::services
