// The process that watchdog.hpp describes.
#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <deque>
#include <linux/capability.h>
#include <map>
#include <memory>
#include <optional>
#include <poll.h>
#include <string>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <unistd.h>
#include <utility>
#include <vector>

#include "membership/addons/failover/process/control_group.hpp"
#include "membership/addons/failover/process/item_subreapers.hpp"
#include "membership/addons/failover/process/orderly_stop.hpp"
#include "membership/addons/failover/process/programs.hpp"
#include "membership/addons/failover/process/watchdog.hpp"
#include "membership/os/os_clock.hpp"
#include "membership/os/process_tree.hpp"

namespace memberd::failover {
namespace {

using std::chrono::milliseconds;

// The watchdog repeats its kill this often, because a process may have forked meanwhile.
constexpr int kKillAgainMs = 10;
constexpr int kPollStopMs = 50;
constexpr int kPollOutsideMs = 200;
// systemd signals all of a unit's processes within this time. Must be under 1 s, to fit tv_nsec.
constexpr Duration kSignalSpread = milliseconds(500);

CommandLine with_item(CommandLine command, const std::string& item) {
    for (std::string& word : command.arguments) {
        for (std::size_t at = 0; (at = word.find("{}", at)) != std::string::npos;) {
            word.replace(at, 2, item);
            at += item.size();
        }
    }
    return command;
}

class WatchdogProcess {
  public:
    WatchdogProcess(const WatchdogOptions& options, int socket, Containment containment)
        : options_(options),
          socket_(socket),
          containment_(std::move(containment)),
          stop_(options.stop_signal, options.stop_timeout),
          outside_(options.make_outside ? options.make_outside() : nullptr) {
        sigset_t all;
        sigfillset(&all);
        ::pthread_sigmask(SIG_SETMASK, &all, nullptr);
        sigset_t children;
        sigemptyset(&children);
        sigaddset(&children, SIGCHLD);
        signals_ = ::signalfd(-1, &children, SFD_CLOEXEC | SFD_NONBLOCK);
        timer_ = ::timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC | TFD_NONBLOCK);
    }

    [[noreturn]] void run() {
        while (true) {
            const auto events = static_cast<short>(unsent_.empty() ? POLLIN : POLLIN | POLLOUT);
            std::array<pollfd, 5> ready{{{supervisor_is_gone_ ? -1 : socket_.get(), events, 0},
                                         {signals_, POLLIN, 0},
                                         {timer_, POLLIN, 0},
                                         {subreapers_.descriptor(), POLLIN, 0},
                                         {outside_runs_ ? outside_->descriptor() : -1, POLLIN, 0}}};
            ::poll(ready.data(), ready.size(),
                   is_killing_         ? kKillAgainMs
                   : stop_.has_begun() ? kPollStopMs
                   : outside_runs_     ? kPollOutsideMs
                                       : -1);
            // Check the lease's deadline before reading the supervisor's messages: after a freeze,
            // a stale message could extend a deadline that has already passed.
            check_deadline();
            send_reports();
            read_actions();
            drain(signals_);
            drain(timer_);
            report_item_ends();
            reap();
            go_on_stopping();
            follow_outside();
            if (is_killing_) {
                kill_rest();
            }
        }
    }

  private:
    static void drain(int descriptor) {
        std::array<char, 4096> bytes{};
        while (::read(descriptor, bytes.data(), bytes.size()) > 0) {
        }
    }

    void report(WatchdogReport::Kind kind,
                std::int32_t program = 0,
                std::int32_t value = 0,
                pid_t process = 0) {
        unsent_.push_back({kind, program, value, process});
        send_reports();
    }

    // Never waits: a frozen supervisor must not delay the watchdog. Loses no report either, though
    // the ends of a thousand work items overflow the socket's queue.
    void send_reports() {
        while (!unsent_.empty() && (::send(socket_.get(), &unsent_.front(), sizeof(WatchdogReport),
                                           MSG_DONTWAIT | MSG_NOSIGNAL) >= 0 ||
                                    errno != EAGAIN)) {
            unsent_.pop_front();
        }
    }

    void set_deadline(Instant deadline) {
        if (options_.fencing == Fencing::KillHolder &&
            (deadline == kNever) != (deadline_ == kNever)) {
            deadline == kNever ? outside_->on_term_ended() : outside_->on_term_started();
        }
        deadline_ = deadline;
        itimerspec when{};  // Zero turns the timer off.
        if (deadline != kNever) {
            const auto since_boot = deadline.time_since_epoch();
            const auto whole = std::chrono::floor<std::chrono::seconds>(since_boot);
            when.it_value.tv_sec = whole.count();
            when.it_value.tv_nsec = (since_boot - whole).count() + 1;
        }
        ::timerfd_settime(timer_, TFD_TIMER_ABSTIME, &when, nullptr);
    }

    void check_deadline() {
        if (deadline_ == kNever || os_now() < deadline_) {
            return;
        }
        if (options_.fencing == Fencing::Address) {
            fence_by_address();
            return;
        }
        report(WatchdogReport::Kind::Late);
        is_killing_ = true;
        kill_rest();
        set_deadline(kNever);
        options_.drop_addresses();
    }

    // The supervisor may be frozen, so the watchdog also begins the demotion.
    void fence_by_address() {
        const bool is_news = deadline_ > fenced_at_;  // A frozen watchdog finds many old deadlines.
        set_deadline(kNever);
        if (!is_news) {
            return;
        }
        fenced_at_ = os_now();
        report(WatchdogReport::Kind::Late);
        if (!options_.drop_addresses()) {
            is_killing_ = true;
            return;
        }
        for (const std::size_t hook : {kOnActive, kPrepareMove}) {
            signal({WatchdogAction::Kind::Signal, static_cast<std::int32_t>(hook), SIGKILL});
        }
        end_own_demotion();
        own_demotion_ = start_program(options_.programs.at(kOnStandby), options_.environment).pid;
    }

    void end_own_demotion() {
        if (own_demotion_ > 0) {
            kill_helper(std::exchange(own_demotion_, -1));
        }
    }

    void read_actions() {
        WatchdogAction action;
        while (!supervisor_is_gone_) {
            const ssize_t size =
                ::recv(socket_.get(), message_.data(), message_.size(), MSG_DONTWAIT);
            if (size >= static_cast<ssize_t>(sizeof action)) {
                std::memcpy(&action, message_.data(), sizeof action);
                perform(action, {message_.begin() + sizeof action, message_.begin() + size});
                // A thousand starts take seconds, so run() reports ended items between them.
                if (action.kind == WatchdogAction::Kind::StartItem) {
                    return;
                }
            } else if (size < 0 && (errno == EAGAIN || errno == EINTR)) {
                return;
            } else {
                lose_supervisor();
            }
        }
    }

    void follow_outside() {
        if (outside_runs_ && !is_killing_) {
            for (const WatchdogReport& event : outside_->work(os_now())) {
                report(event.kind, event.program, event.value);
            }
        }
    }

    [[nodiscard]] bool is_outside(std::int32_t program) const {
        return outside_ && program == static_cast<std::int32_t>(kCommand);
    }

    void perform(const WatchdogAction& action, const std::string& item) {
        switch (action.kind) {
            case WatchdogAction::Kind::StartItem:
                start_item(item);
                return;
            case WatchdogAction::Kind::Start:
                start(action);
                return;
            case WatchdogAction::Kind::Deadline:
                set_deadline(action.deadline);
                check_deadline();
                return;
            case WatchdogAction::Kind::Signal:
                receives_signal(action.signal, Duration::zero());  // Discards a pending one.
                signal(action);
                return;
            case WatchdogAction::Kind::SignalIfAlone:
                // The wait for the sender's signal must end before the deadline.
                if (is_outside(action.program) ||
                    !receives_signal(action.signal,
                                     std::min(kSignalSpread, deadline_ - os_now()))) {
                    signal(action);
                    return;
                }
                note_stop(action.signal, true);
                if (signal_for_command(action.signal) != action.signal ||
                    has_escaped(action.program)) {
                    signal(action);
                }
                return;
            case WatchdogAction::Kind::KillAll:
                kill_number_ = action.signal;
                is_killing_ = true;
                return;
            case WatchdogAction::Kind::Leave:
                end_helpers();
                ::_exit(0);
        }
    }

    void signal(const WatchdogAction& action) {
        if (is_outside(action.program)) {
            if (action.signal == SIGTERM || action.signal == SIGINT) {
                outside_->stop(os_now());
            } else if (action.signal == SIGKILL) {
                outside_->give_up_stop();
            }
            return;
        }
        for (const auto& [pid, program] : children_) {
            if (program != action.program) {
                continue;
            }
            if (!is_helper(program)) {
                ::kill(pid, signal_for_command(action.signal));
                note_stop(action.signal, false);
            } else if (action.signal == SIGKILL) {
                kill_helper(pid);
            } else {
                ::kill(-pid, action.signal);
            }
        }
    }

    // Starts the stop timeout once the command has received SIGTERM or SIGINT. If its descendants
    // got the signal too (`have_all_got_it`), the watchdog doesn't signal them again.
    void note_stop(int number, bool have_all_got_it) {
        if (options_.contains && (number == SIGTERM || number == SIGINT)) {
            stop_.begin(os_now(), have_all_got_it);
        }
    }

    [[nodiscard]] bool has_escaped(std::int32_t program) const {
        return std::ranges::any_of(children_, [program](const auto& child) {
            return child.second == program && has_left_unit(child.first);
        });
    }

    [[nodiscard]] int signal_for_command(int number) const {
        return number == SIGTERM ? options_.stop_signal : number;
    }

    // Whether the watchdog has received this signal too, or does so within `timeout`.
    static bool receives_signal(int number, Duration timeout) {
        sigset_t one;
        sigemptyset(&one);
        sigaddset(&one, number);
        const timespec limit{0, std::max(timeout, Duration::zero()).count()};
        return ::sigtimedwait(&one, nullptr, &limit) == number;
    }

    void start(const WatchdogAction& action) {
        if (is_killing_ || os_now() >= action.deadline) {
            report(WatchdogReport::Kind::Failed, action.program, ECANCELED);
            return;
        }
        if (action.deadline != kNever) {
            set_deadline(action.deadline);
        }
        if (is_outside(action.program)) {
            outside_runs_ = true;
            outside_->start(os_now());
            return;
        }
        Environment environment = options_.environment;
        if (action.token != 0) {
            environment.emplace_back("MEMBERD_TOKEN", std::to_string(action.token));
        }
        const std::string variable = action.variable.data();
        if (const std::size_t equals = variable.find('='); equals != std::string::npos) {
            environment.emplace_back(variable.substr(0, equals), variable.substr(equals + 1));
        }
        const auto program = static_cast<std::size_t>(action.program);
        if (program < kFirstCheck) {
            end_own_demotion();  // It could undo a later promotion.
        }
        const Spawned spawned = start_program(options_.programs.at(program), environment);
        if (!is_helper(action.program)) {
            stop_ = OrderlyStop(options_.stop_signal, options_.stop_timeout);
        }
        if (spawned.error != 0) {
            report(WatchdogReport::Kind::Failed, action.program, spawned.error);
            return;
        }
        children_[spawned.pid] = action.program;
        report(WatchdogReport::Kind::Started, action.program, spawned.pid);
    }

    void start_item(const std::string& item) {
        const WatchdogReport answer = subreapers_.start([&] {
            socket_.reset();  // The supervisor must notice the end of the watchdog.
            return start_program(with_item(options_.programs.at(kCommand), item),
                                 options_.environment);
        });
        report(answer.kind, answer.program, answer.value, answer.process);
    }

    void report_item_ends() {
        for (const WatchdogReport& end : subreapers_.take_ends()) {
            report(end.kind, end.program, end.value, end.process);
        }
    }

    void on_subreaper_end(pid_t subreaper, int status) {
        if (is_killing_) {
            return;
        }
        if (status != 0) {
            ::_exit(1);  // Nobody knows its item's processes now, so the reaper kills all items.
        }
        report_item_ends();
        report(WatchdogReport::Kind::Gone, 0, 0, subreaper);
    }

    // If the watchdog dies, the reaper stops a command that is fenced by its address.
    [[nodiscard]] Spawned start_program(const CommandLine& program,
                                        const Environment& environment) const {
        const bool survives = options_.fencing == Fencing::Address && !program.is_helper;
        const int death_signal = options_.contains ? SIGKILL : SIGTERM;
        const ControlGroup* const group = containment_.group;
        return spawn(program, environment, survives ? 0 : death_signal,
                     group == nullptr ? -1 : group->entrance());
    }

    [[nodiscard]] bool is_helper(std::int32_t program) const {
        return options_.programs.at(static_cast<std::size_t>(program)).is_helper;
    }

    // The helpers are health checks, whose results are no longer needed.
    void end_helpers() const {
        for (const auto& [pid, program] : children_) {
            if (is_helper(program)) {
                kill_helper(pid);
            }
        }
    }

    void lose_supervisor() {
        supervisor_is_gone_ = true;
        if (!is_killing_ && is_spared(options_.fencing, deadline_) &&
            (deadline_ == kNever || options_.drop_addresses())) {
            end_helpers();
            ::_exit(0);
        }
        if (options_.contains) {
            is_killing_ = true;
            return;
        }
        end_helpers();
        for (const auto& [pid, program] : children_) {
            ::kill(pid, SIGTERM);
        }
        ::_exit(0);
    }

    void reap() {
        int status = 0;
        pid_t pid = 0;
        while ((pid = ::waitpid(-1, &status, WNOHANG)) > 0) {
            own_demotion_ = pid == own_demotion_ ? -1 : own_demotion_;
            if (subreapers_.forget(pid)) {
                on_subreaper_end(pid, status);
            }
            const auto child = children_.find(pid);
            if (child == children_.end()) {
                continue;
            }
            const std::int32_t program = child->second;
            children_.erase(child);
            if (!is_helper(program) && detect_stop()) {
                left_ = {WatchdogReport::Kind::Ended, program, status};
            } else {
                report(WatchdogReport::Kind::Ended, program, status, pid);
            }
        }
    }

    // Whether the command has ended because of a stop signal. If the terminal or systemd sent it,
    // the watchdog has received it too.
    bool detect_stop() {
        for (const int number : {SIGTERM, SIGINT}) {
            if (receives_signal(number, Duration::zero())) {
                note_stop(number, number == SIGTERM);
            }
        }
        return stop_.has_begun() && !is_killing_;
    }

    // Reports the command's end only when its orphans have ended too.
    void go_on_stopping() {
        const Instant now = os_now();
        if (left_) {
            if (is_killing_ || stop_.stop_orphans(now, children_)) {
                report(left_->kind, left_->program, left_->value);
                left_.reset();
                stop_ = OrderlyStop(options_.stop_signal, options_.stop_timeout);
            }
        } else if (stop_.is_command_late(now)) {
            for (const auto& [pid, program] : children_) {
                if (!is_helper(program)) {
                    ::kill(pid, SIGKILL);
                }
            }
        }
    }

    void kill_rest() {
        const ControlGroup* const group = containment_.group;
        const bool is_empty = group == nullptr || group->end();
        const bool is_outside_gone = !outside_runs_ || outside_->kill(os_now());
        // Killing the cgroup misses descendants that `su` has moved to a login session's cgroup.
        kill_descendants(::getpid());
        reap();
        // Orphans become children of the watchdog, so without children no process is left.
        siginfo_t child{};
        const bool has_children =
            ::waitid(P_ALL, 0, &child, WEXITED | WNOHANG | WNOWAIT) == 0 || errno != ECHILD;
        if (has_children || !is_empty || !is_outside_gone ||
            (containment_.mounts && !containment_.mounts->undo())) {
            return;
        }
        is_killing_ = outside_runs_ = false;
        report(WatchdogReport::Kind::Gone, 0, kill_number_);
        if (supervisor_is_gone_) {
            ::_exit(0);
        }
    }

    const WatchdogOptions& options_;
    OwnedFd socket_;
    int signals_ = -1;
    int timer_ = -1;
    Containment containment_;
    OrderlyStop stop_;                         // of the command
    std::unique_ptr<OutsideCommand> outside_;  // null: the command is a program
    bool outside_runs_ = false;                // from its start until no process is left
    std::optional<WatchdogReport> left_;       // the command's end, while its orphans stop
    bool is_killing_ = false;
    std::int32_t kill_number_ = 0;  // of the latest KillAll
    bool supervisor_is_gone_ = false;
    Instant deadline_ = kNever;
    Instant fenced_at_;        // the latest fence_by_address()
    pid_t own_demotion_ = -1;  // which the supervisor hasn't ordered, and hears nothing of
    std::map<pid_t, std::int32_t> children_;  // program by pid
    ItemSubreapers subreapers_;
    std::deque<WatchdogReport> unsent_;
    std::vector<char> message_ =
        std::vector<char>(sizeof(WatchdogAction) + (options_.runs_items ? kItemBytesMax : 0));
};

// Makes sure that no program started from now on may change addresses, not even as root.
void give_up_addresses() {
    ::prctl(PR_CAP_AMBIENT, PR_CAP_AMBIENT_CLEAR_ALL, 0, 0, 0);
    ::prctl(PR_CAPBSET_DROP, CAP_NET_ADMIN, 0, 0, 0);
    __user_cap_header_struct header{_LINUX_CAPABILITY_VERSION_3, 0};
    std::array<__user_cap_data_struct, 2> sets{};
    if (::syscall(SYS_capget, &header, sets.data()) == 0) {
        sets[0].inheritable &= ~(1U << CAP_NET_ADMIN);
        ::syscall(SYS_capset, &header, sets.data());
    }
}

}  // namespace

void run_watchdog(const WatchdogOptions& options, int socket, Containment containment) {
    ::prctl(PR_SET_NAME, "memberctl-guard");
    ::prctl(PR_SET_CHILD_SUBREAPER, options.contains ? 1 : 0);
    if (options.contains && !options.runs_items && ::geteuid() != 0) {
        // A normal user can't kill a process that has become root, for instance by sudo.
        ::prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
    }
    if (!options.may_change_addresses) {
        give_up_addresses();
    }
    WatchdogProcess(options, socket, std::move(containment)).run();
}

}  // namespace memberd::failover
