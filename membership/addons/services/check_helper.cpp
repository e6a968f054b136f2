#include "membership/addons/services/check_helper.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <condition_variable>
#include <fcntl.h>
#include <mutex>
#include <sys/ioctl.h>
#include <sys/wait.h>
#include <system_error>
#include <unistd.h>
#include <utility>

#include "detector/base/owned_fd.hpp"
#include "membership/os/child.hpp"
#include "membership/os/worker.hpp"

namespace memberd {
namespace {

constexpr std::chrono::milliseconds kFirstPause{200};
constexpr std::chrono::milliseconds kLastPause{10'000};
constexpr std::size_t kLineMax = 2000;
// Looks are counted, not timed, so that a pause of the whole machine is no stall of the helper.
constexpr int kUnreadLooksMax = 3;

struct Helper {
    pid_t pid = -1;
    OwnedFd input;   // closing it ends the helper
    OwnedFd output;  // the helper's log lines
    int error = 0;   // as errno, if it can't be started
};

Helper start_helper(const std::vector<std::string>& command) {
    Pipe input;
    Pipe output;
    Helper helper;
    if (!input.open() || !output.open()) {
        helper.error = errno;
    } else {
        helper.error =
            start_program(command, {input.reader.get(), output.writer.get(), output.writer.get()},
                          ProgramSignals::Default, helper.pid);
    }
    if (helper.error == 0) {
        helper.input = std::move(input.writer);
        helper.output = std::move(output.reader);
    }
    return helper;
}

void log_lines(int output, spdlog::logger& log) {
    std::array<char, 4096> bytes{};
    std::string text;
    ssize_t size = 0;
    while ((size = read(output, bytes.data(), bytes.size())) != 0) {
        if (size < 0 && errno != EINTR) {
            return;
        }
        text.append(bytes.data(), static_cast<std::size_t>(std::max<ssize_t>(size, 0)));
        for (std::size_t end = 0; (end = text.find('\n')) != std::string::npos;) {
            log.warn("service files: {}", text.substr(0, std::min(end, kLineMax)));
            text.erase(0, end + 1);
        }
        text.resize(std::min(text.size(), kLineMax));
    }
}

}  // namespace

struct CheckHelper::State {
    std::vector<std::string> command;
    std::shared_ptr<spdlog::logger> log;
    std::mutex mutex;
    std::condition_variable changed;
    OwnedFd input;         // of the helper that runs
    int unread_looks = 0;  // in a row, that have found no helper, or bytes in its stdin
    bool must_end = false;
    bool has_thread = false;
    bool is_refusal_told = false;
};

CheckHelper::CheckHelper(std::shared_ptr<spdlog::logger> log) : state_(std::make_shared<State>()) {
    state_->log = std::move(log);
}

CheckHelper::~CheckHelper() {
    const std::lock_guard lock(state_->mutex);
    state_->must_end = true;
    state_->input.reset();
    state_->changed.notify_all();
}

void CheckHelper::start(const std::vector<std::string>& command) {
    const std::lock_guard lock(state_->mutex);
    if (state_->command.empty()) {
        state_->command = command;
    }
    start_thread();
}

void CheckHelper::advance() {
    const std::lock_guard lock(state_->mutex);
    start_thread();
    int unread = 0;
    if (state_->input && ioctl(state_->input.get(), FIONREAD, &unread) == 0 && unread == 0) {
        const Source none = Source::None;
        [[maybe_unused]] const ssize_t written = write(state_->input.get(), &none, 1);
    }
    const bool is_well = state_->command.empty() || (state_->input && unread == 0);
    state_->unread_looks = is_well ? 0 : std::min(state_->unread_looks + 1, kUnreadLooksMax);
}

bool CheckHelper::is_stalled() const {
    const std::lock_guard lock(state_->mutex);
    return state_->unread_looks == kUnreadLooksMax;
}

// Requires the lock.
void CheckHelper::start_thread() {
    if (state_->command.empty() || state_->has_thread) {
        return;
    }
    state_->has_thread = Worker::do_apart([state = state_] { run(state); });
    if (!state_->has_thread && !std::exchange(state_->is_refusal_told, true)) {
        state_->log->error(
            "service files and health checks are ignored until the system has a thread for them");
    }
}

void CheckHelper::read_again(Source source) {
    const std::lock_guard lock(state_->mutex);
    if (state_->input) {
        // Ignore a failed write: the pipe to the health check process fills only if that one hangs.
        [[maybe_unused]] const ssize_t written = write(state_->input.get(), &source, 1);
    }
}

void CheckHelper::run(const std::shared_ptr<State>& state) {
    std::chrono::milliseconds pause = kFirstPause;
    std::unique_lock lock(state->mutex);
    while (!state->must_end) {
        Helper helper = start_helper(state->command);
        if (helper.error != 0) {
            state->log->error(
                "service files and health checks are ignored: {} can't be started: {}",
                state->command.front(), std::generic_category().message(helper.error));
        } else {
            state->input = std::move(helper.input);
            const auto begin = std::chrono::steady_clock::now();
            lock.unlock();
            log_lines(helper.output.get(), *state->log);
            helper.output.reset();
            waitpid(helper.pid, nullptr, 0);
            lock.lock();
            state->input.reset();
            if (std::chrono::steady_clock::now() - begin > kLastPause) {
                pause = kFirstPause;
            }
            if (!state->must_end) {
                state->log->error(
                    "the helper that follows service files has ended; it starts again");
            }
        }
        state->changed.wait_for(lock, pause, [&] { return state->must_end; });
        pause = std::min(2 * pause, kLastPause);
    }
}

}  // namespace memberd
