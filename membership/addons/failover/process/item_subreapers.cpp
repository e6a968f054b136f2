#include "membership/addons/failover/process/item_subreapers.hpp"

#include <cerrno>
#include <csignal>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "membership/base/process.hpp"

namespace memberd::failover {
namespace {

// A pipe takes a write of this size whole, so all subreapers can share one.
void write_report(int pipe, const WatchdogReport& report) {
    [[maybe_unused]] const ssize_t written = ::write(pipe, &report, sizeof report);
}

void discard_pending_signals() {
    sigset_t all;
    sigfillset(&all);
    const timespec no_wait{};
    while (::sigtimedwait(&all, nullptr, &no_wait) > 0) {
    }
}

[[noreturn]] void run_subreaper(const std::function<Spawned()>& start_command,
                                int answer,
                                int ends) {
    using Kind = WatchdogReport::Kind;
    ::prctl(PR_SET_NAME, "memberctl-item");
    ::prctl(PR_SET_CHILD_SUBREAPER, 1);
    ::prctl(PR_SET_PDEATHSIG, SIGKILL);
    auto [command, error] = start_command();
    discard_pending_signals();
    write_report(answer, error == 0 ? WatchdogReport{Kind::Started, 0, command, ::getpid()}
                                    : WatchdogReport{Kind::Failed, 0, error});
    int status = 0;
    for (pid_t ended = 0; (ended = ::wait(&status)) > 0 || errno == EINTR;) {
        if (ended > 0 && ended == command) {
            command = -1;  // An orphan may get the same number.
            write_report(ends, {Kind::Ended, 0, status, ::getpid()});
        }
    }
    ::_exit(0);
}

}  // namespace

WatchdogReport ItemSubreapers::start(const std::function<Spawned()>& start_command) {
    Pipe answer;
    const bool has_pipes = (descriptor() >= 0 || ends_.open()) && answer.open();
    const pid_t subreaper = has_pipes ? copy_process() : -1;
    if (subreaper < 0) {
        return {WatchdogReport::Kind::Failed, 0, errno};
    }
    if (subreaper == 0) {
        run_subreaper(start_command, answer.writer.get(), ends_.writer.get());
    }
    running_.insert(subreaper);
    answer.writer.reset();
    WatchdogReport report{WatchdogReport::Kind::Failed, 0, ECHILD};  // if the subreaper is killed
    [[maybe_unused]] const ssize_t size = ::read(answer.reader.get(), &report, sizeof report);
    return report;
}

std::vector<WatchdogReport> ItemSubreapers::take_ends() const {
    int size = 0;
    ::ioctl(descriptor(), FIONREAD, &size);
    std::vector<WatchdogReport> ends(static_cast<std::size_t>(size) / sizeof(WatchdogReport));
    if (size > 0 && ::read(descriptor(), ends.data(), ends.size() * sizeof(WatchdogReport)) < 0) {
        ends.clear();
    }
    return ends;
}

}  // namespace memberd::failover
