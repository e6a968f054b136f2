// The process that job.hpp describes. A machine may run a thousand, so it uses no streams: their
// locale would cost each process several pages.
#include <cstdlib>
#include <fcntl.h>
#include <set>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>
#include <utility>

#include "membership/os/job.hpp"
#include "membership/os/os_clock.hpp"
#include "membership/os/process_tree.hpp"

namespace memberd {
namespace {

// systemd signals all of a unit's processes within this time.
constexpr Duration kSignalSpread = std::chrono::milliseconds(500);
// No signal tells a subreaper of a new orphan, so during a stop the job looks this often.
constexpr timespec kStopPause{0, 100'000'000};
constexpr timespec kNoPause{};

sigset_t signals_except(std::initializer_list<int> numbers) {
    sigset_t signals;
    sigfillset(&signals);
    for (const int number : numbers) {
        sigdelset(&signals, number);
    }
    return signals;
}

class JobProcess {
  public:
    JobProcess(const JobRules& rules, pid_t command)
        : rules_(rules),
          command_(command),
          stop_(rules.stop) {}

    void run() {
        while (reap()) {
            const Instant now = os_now();
            pass_on(now);
            if (command_ < 0 && orders_.empty() && !stop_orphans(now) &&
                rules_.leftovers == Leftovers::Released) {
                return;
            }
            if (is_killing_ || (stop_.has_begun() && stop_.is_overdue(now, command_ > 0))) {
                kill_all();
            }
            take_signal(signals_except({}),
                        stop_.has_begun() || !orders_.empty() ? &kStopPause : nullptr);
        }
    }

  private:
    struct Order {
        int signal = 0;
        bool is_from_systemd = false;
        Instant at;
    };

    static bool is_stop(int number) { return number == SIGTERM || number == SIGINT; }

    [[nodiscard]] int for_command(int number) const {
        return number == SIGTERM ? rules_.stop.signal : number;
    }

    // A pipe takes a write of this size whole.
    void report(const JobReport& news) const {
        [[maybe_unused]] const ssize_t size = ::write(rules_.reports, &news, sizeof news);
    }

    // False if no signal comes within `limit`. Null: no limit.
    bool take_signal(const sigset_t& signals, const timespec* limit) {
        siginfo_t info{};
        int number = ::sigtimedwait(&signals, &info, limit);
        if (number == SIGRTMIN) {  // an order of signal_job(), or the caller's death
            const int value = info.si_code == SI_QUEUE ? info.si_value.sival_int : SIGTERM;
            number = std::abs(value);
            orders_.push_back({number, value < 0, os_now()});
        } else if (number > 0 && number != SIGCHLD && is_systemd(info.si_pid) &&
                   for_command(number) == number) {
            sent_by_systemd_.insert(number);
            has_systemd_stopped_ = has_systemd_stopped_ || is_stop(number);
        }
        // A terminal or systemd may end the command before the caller's order arrives.
        told_to_stop_at_ = std::min(told_to_stop_at_, is_stop(number) ? os_now() : kNever);
        return number > 0;
    }

    void pass_on(Instant now) {
        for (; !orders_.empty(); orders_.erase(orders_.begin())) {
            const auto [number, is_from_systemd, at] = orders_.front();
            const bool is_sent = sent_by_systemd_.erase(number) != 0 && is_from_systemd;
            if (is_from_systemd && !is_sent && now < at + kSignalSpread) {
                return;
            }
            is_killing_ = is_killing_ || number == SIGKILL;
            if (is_stop(number) || is_killing_) {
                stop_.begin(now);
            }
            if (command_ > 0) {
                signal_once(command_, for_command(number), is_sent);
            }
        }
    }

    // False if no process is left.
    bool reap() {
        int status = 0;
        pid_t ended = 0;
        while ((ended = ::waitpid(-1, &status, WNOHANG)) > 0) {
            if (ended == command_) {
                command_ = -1;  // An orphan may get the same number.
                // The signal that has ended the command may have reached this process too.
                while (take_signal(signals_except({SIGCHLD}), &kNoPause)) {
                }
                report({false, status, ::getpid(), told_to_stop_at_, has_systemd_stopped_});
            }
        }
        return ended == 0;
    }

    // False if there is no orphan to wait for.
    bool stop_orphans(Instant now) {
        if (told_to_stop_at_ == kNever && rules_.leftovers != Leftovers::Stopped) {
            return false;
        }
        stop_.begin(now);
        return stop_.signal_orphans(
            now, [this](pid_t pid, int number) { signal_once(pid, number, has_systemd_stopped_); });
    }

    void kill_all() {
        if (!std::exchange(is_killing_, true)) {
            report({true, 0, ::getpid()});
        }
        if (command_ > 0) {
            ::kill(command_, SIGKILL);  // /proc may not show it.
        }
        kill_descendants(::getpid());
    }

    const JobRules& rules_;
    pid_t command_;  // -1 once it has ended
    OrderlyStop stop_;
    std::vector<Order> orders_;
    std::set<int> sent_by_systemd_;  // signals whose order hasn't come yet
    bool has_systemd_stopped_ = false;
    Instant told_to_stop_at_ = kNever;
    bool is_killing_ = false;
};

Spawned start_requested_command(int socket, const JobRequest& request) {
    const JobRules& rules = request.rules;
    std::string strings(request.string_bytes, '\0');
    if (::recv(socket, strings.data(), strings.size(), MSG_WAITALL) != std::ssize(strings)) {
        ::_exit(1);
    }
    std::size_t at = 0;
    const auto next = [&] { return &strings[std::exchange(at, strings.find('\0', at) + 1)]; };
    CommandLine command{.arguments = {}, .has_own_group = rules.has_own_group};
    command.output = rules.output;
    while (command.arguments.size() < request.word_count) {
        command.arguments.emplace_back(next());
    }
    while (at < strings.size()) {
        const char* const name = next();
        command.environment.emplace_back(name, next());
    }
    ::dup2(rules.input, STDIN_FILENO);
    for (const int own : {socket, rules.reports, rules.input, rules.output, rules.control_group}) {
        ::fcntl(own, F_SETFD, FD_CLOEXEC);
    }
    ::send(socket, "", 1, MSG_NOSIGNAL);
    return spawn(command, {}, rules.death_signal, rules.control_group);
}

}  // namespace

void signal_once(pid_t pid, int number, bool has_systemd_signalled_unit) {
    if (!has_systemd_signalled_unit || has_left_unit(pid)) {
        ::kill(pid, number);
    }
}

void run_job(int socket) {
    JobRequest request;
    if (::recv(socket, &request.format, sizeof(int), MSG_PEEK) <= 0 ||
        request.format != kJobFormat ||
        ::recv(socket, &request, sizeof request, MSG_WAITALL) != sizeof request) {
        ::_exit(1);
    }
    ::prctl(PR_SET_NAME, kJobName);
    ::prctl(PR_SET_CHILD_SUBREAPER, 1);
    ::prctl(PR_SET_PDEATHSIG, request.rules.outlives_caller ? SIGRTMIN : SIGKILL);
    if (::getppid() != request.caller) {
        ::_exit(1);
    }
    std::signal(SIGCHLD, SIG_DFL);
    const Spawned command = start_requested_command(socket, request);
    // The command has missed the signals that came before its start.
    const sigset_t missed = signals_except({SIGRTMIN});
    while (::sigtimedwait(&missed, nullptr, &kNoPause) > 0) {
    }
    ::send(socket, &command.error, sizeof command.error, MSG_NOSIGNAL);
    // Readers of the command's output, and of a copied caller's sockets, wait for their close.
    request.rules.reports = ::dup2(request.rules.reports, 0);
    ::closefrom(1);
    JobProcess(request.rules, command.pid).run();
    ::_exit(0);
}

}  // namespace memberd
