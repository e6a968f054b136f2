#include "membership/addons/failover/supervisor/host.hpp"

#include <algorithm>
#include <csignal>
#include <fcntl.h>
#include <poll.h>
#include <sys/signalfd.h>
#include <unistd.h>
#include <vector>

#include "detector/base/owned_fd.hpp"
#include "membership/os/os_clock.hpp"
#include "membership/os/process_tree.hpp"

namespace memberd::failover {
namespace {

sigset_t passed_signals() {
    sigset_t result;
    sigemptyset(&result);
    for (const int number : {SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2}) {
        sigaddset(&result, number);
    }
    using Action = struct sigaction;
    Action hangup{};
    ::sigaction(SIGHUP, nullptr, &hangup);
    if (hangup.sa_handler == SIG_IGN) {
        sigdelset(&result, SIGHUP);
    }
    return result;
}

bool has_terminal() {
    return OwnedFd(::open("/dev/tty", O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK)).get() >= 0;
}

}  // namespace

void hold_signals() {
    const sigset_t signals = passed_signals();
    ::pthread_sigmask(SIG_BLOCK, &signals, nullptr);
}

Host::Host(Watchdog& watchdog, const services::PresenceOptions& presence)
    : watchdog_(watchdog),
      presence_(presence),
      had_terminal_(has_terminal()) {
    const sigset_t signals = passed_signals();
    signals_ = ::signalfd(-1, &signals, SFD_CLOEXEC | SFD_NONBLOCK);
}

void Host::wait(Instant until, std::initializer_list<int> more) {
    services::AgentLink& agent_link = presence_.agent_link();
    std::vector<pollfd> ready{{watchdog_.descriptor(), POLLIN, 0},
                              {network_checks_.descriptor(), POLLIN, 0},
                              {signals_, POLLIN, 0},
                              {agent_link.descriptor(), agent_link.events(), 0}};
    for (const int descriptor : more) {
        ready.push_back({descriptor, POLLIN, 0});
    }
    ::poll(ready.data(), ready.size(),
           poll_timeout(os_now(), std::min({until, presence_.wake_at(), systemd_.wake_at(),
                                            network_checks_.wake_at()})));
    const Instant now = os_now();
    run_checks(now);
    presence_.work(now);
    systemd_.work(now);
}

void Host::leave() {
    constexpr Duration kLastReportTimeout = std::chrono::milliseconds(200);
    services::AgentLink& agent = presence_.agent_link();
    presence_.end();
    presence_.work(os_now());
    for (const Instant limit = os_now() + kLastReportTimeout;
         agent.descriptor() >= 0 && !agent.is_heard() && os_now() < limit;) {
        pollfd ready{agent.descriptor(), agent.events(), 0};
        ::poll(&ready, 1, poll_timeout(os_now(), limit));
        presence_.work(os_now());
    }
}

// The watchdog runs checks that are commands, and next_report() receives their results.
void Host::run_checks(Instant now) {
    const auto is_command = [this](std::size_t index) {
        return presence_.check(index).kind == checks::Check::Kind::Command;
    };
    while (const auto due = presence_.next_due(now)) {
        if (is_command(*due)) {
            // Discards the output of a run that has timed out.
            static_cast<void>(watchdog_.take_output(kFirstCheck + *due));
            watchdog_.start(kFirstCheck + *due, 0, kNever);
        } else {
            network_checks_.start(*due, presence_.check(*due));
        }
    }
    while (const auto late = presence_.next_late(now)) {
        is_command(*late) ? watchdog_.signal(kFirstCheck + *late, SIGKILL)
                          : network_checks_.forget(*late);
    }
    network_checks_.work(now);
    while (const auto ended = network_checks_.next_ended()) {
        presence_.check_ended(now, ended->id, ended->finding);
    }
}

std::optional<Signal> Host::next_signal() {
    signalfd_siginfo info{};
    if (::read(signals_, &info, sizeof info) != sizeof info) {
        return std::nullopt;
    }
    const auto number = static_cast<int>(info.ssi_signo);
    const bool is_from_terminal = info.ssi_code == SI_KERNEL;
    // Treat a terminal's hangup as SIGTERM, also if the shell forwards it to a background job.
    if (number == SIGHUP && (is_from_terminal || (had_terminal_ && !has_terminal()))) {
        return Signal{SIGTERM, false};
    }
    return Signal{number, is_from_terminal, is_systemd(static_cast<pid_t>(info.ssi_pid))};
}

void Host::pass_on(const Signal& signal) {
    if (!signal.is_from_terminal) {
        watchdog_.signal(kCommand, signal.number, signal.is_from_systemd);
    }
}

std::optional<WatchdogReport> Host::next_report() {
    while (auto report = watchdog_.next_report()) {
        const auto program = static_cast<std::size_t>(report->program);
        if (program < kFirstCheck) {
            return report;
        }
        const std::size_t index = program - kFirstCheck;
        if (report->kind == WatchdogReport::Kind::Started) {
            presence_.command_started(index, report->value);
        } else if (report->kind == WatchdogReport::Kind::Ended &&
                   presence_.awaits_command(index, report->process)) {
            presence_.check_ended(
                os_now(), index,
                checks::finding_of_command(report->value, watchdog_.take_output(program)));
        } else if (report->kind == WatchdogReport::Kind::Failed) {
            presence_.check_ended(os_now(), index,
                                  {false, std::generic_category().message(report->value)});
        }
    }
    return std::nullopt;
}

}  // namespace memberd::failover
