#include "membership/addons/failover/lease_client/lease_helper.hpp"

#include <algorithm>
#include <array>
#include <memory>
#include <optional>
#include <poll.h>
#include <string>
#include <string_view>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <nlohmann/json.hpp>

#include "detector/base/owned_fd.hpp"
#include "membership/addons/failover/lease_client/application_output.hpp"
#include "membership/addons/failover/lease_client/job_report.hpp"
#include "membership/addons/failover/lease_client/links.hpp"
#include "membership/addons/leases/rules/lease_machine.hpp"
#include "membership/addons/services/files/agent_link.hpp"
#include "membership/local_api/print_json.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd::failover {
namespace {

// The status reports a holder that has read nothing for this long. Its last deadline has passed.
constexpr Duration kReportFrozenAfter = kLeaseTtl;

// The application: the process that made the socket on standard input. Nothing if the input is no
// socket, or if the process can't be seen from here.
std::optional<pid_t> find_application() {
    ucred maker{};
    socklen_t size = sizeof maker;
    const bool is_known =
        ::getsockopt(STDIN_FILENO, SOL_SOCKET, SO_PEERCRED, &maker, &size) == 0 && maker.pid > 0;
    return is_known ? std::optional(maker.pid) : std::nullopt;
}

int open_application_pidfd() {
    const std::optional<pid_t> pid = find_application();
    return pid ? static_cast<int>(::syscall(SYS_pidfd_open, *pid, 0)) : -1;
}

// The reason in the application's line `failed REASON`. Empty for `done`.
std::string failure_in_line(std::string_view line) {
    constexpr std::string_view kWord = "failed";
    line = line.substr(0, line.find('\n'));
    if (!line.starts_with(kWord)) {
        return "";
    }
    return std::string(line.size() > kWord.size() + 1 ? line.substr(kWord.size() + 1)
                                                      : "no reason given");
}

class LeaseHelper {
  public:
    LeaseHelper(const LeaseMachineOptions& options, Links& links, const LeaseHelperOptions& helper)
        : lease_(options),
          once_(options.once),
          links_(links),
          options_(helper),
          application_(open_application_pidfd()),
          give_up_at_(helper.wait ? os_now() + *helper.wait : kNever) {}

    bool run() {
        while (true) {
            while (const auto news = links_.store.next()) {
                lease_.on_store_news(os_now(), *news);
                if (!news->complaint.empty() && !is_granted_) {
                    say("waiting " + news->complaint);
                }
            }
            while (const auto answer = links_.agents.next()) {
                lease_.on_answer(os_now(), *answer);
            }
            const Instant now = os_now();
            step(now);
            if (is_over(now)) {
                if (once_ && !lease_.is_refused()) {
                    JobReporter{options_.find_services_socket, options_.name,
                                utc_seconds(now, *once_)}
                        .report_result(lease_.entries());
                }
                return !is_lost_;
            }
            links_.send_requests(now, lease_);
            report_if_frozen(now);
            wait(wake_at(now));
        }
    }

  private:
    void step(Instant now) {
        lease_.set_wanted(!is_ending_);
        if (is_ending_) {
            leave_at_ = std::min(leave_at_, now + kReleaseTimeout);
            if (!lease_.is_releasing()) {
                lease_.release();
            }
        } else if (!is_granted_) {
            wait_for_lease(now);
        } else if (!lease_.is_held()) {
            lose("another candidate holds the lease");
        } else if (now >= lease_.ttl_start(now) + kStopAfter) {
            lose(lease_.stop_reason(now));
        } else if (options_.freeze_timeout && output_.unread_for(now) >= *options_.freeze_timeout) {
            // No release: the application may resume now, and rely on an unread deadline.
            lose("this process was frozen for longer than its freeze timeout");
        } else {
            if (lease_.requested_move() && !is_asked_) {
                is_asked_ = true;
                say("asked it moves to another member");
            }
            if (lease_.ttl_start(now) > ttl_start_) {
                ttl_start_ = lease_.ttl_start(now);
                const auto deadline = (ttl_start_ + kStopAfter).time_since_epoch();
                say("held " + std::to_string(lease_.token()) + ' ' +
                    std::to_string(std::chrono::nanoseconds(deadline).count()));
            }
        }
    }

    void wait_for_lease(Instant now) {
        if (lease_.is_job_done(now)) {
            if (const auto failure = failure_in(lease_.entries())) {
                say("failed " + describe(*failure));
            }
            say("done");
            is_ending_ = true;
            step(now);
            return;
        }
        if (lease_.is_refused()) {
            lose(lease_.problem());
            return;
        }
        if (lease_.is_held() && lease_.may_start(now)) {
            is_granted_ = true;
            step(now);
            return;
        }
        std::string reason = lease_.problem();
        if (reason.empty() && !lease_.is_held() && !lease_.holders().empty()) {
            reason = lease_.holders() + " has it";
        }
        if (lease_.is_wait_over(now, give_up_at_, options_.wait)) {
            give_up(now, lease_.is_held() ? "the lease store is too slow" : reason);
        } else if (!reason.empty() && reason != said_) {
            said_ = reason;
            say("waiting " + reason);
        }
    }

    void give_up(Instant now, const std::string& reason) {
        lose("the lease was not acquired in time" + (reason.empty() ? "" : ": " + reason));
        if (!lease_.is_held()) {
            lease_.request_silence_note();
        }
        is_ending_ = true;  // A pending write may still acquire the lease.
        step(now);
    }

    // The agent drops the report when its connection closes. The link needs no place in poll(),
    // because a holder wakes for each renewal.
    void report_if_frozen(Instant now) {
        if (!is_granted_ || is_ending_ || output_.unread_for(now) < kReportFrozenAfter) {
            agent_.reset();
            return;
        }
        if (!agent_) {
            const nlohmann::json holder{{"lease", options_.name},
                                        {"pid", find_application().value_or(::getppid())}};
            const nlohmann::json report{{"frozen_holder", holder}};
            agent_ = std::make_unique<services::AgentLink>(options_.find_services_socket,
                                                           ServiceInstance());
            agent_->set_report(ascii_json(report));
        }
        agent_->work(now);
    }

    void say(const std::string& line) { output_.write_line(os_now(), line); }

    void lose(const std::string& sentence) {
        is_lost_ = true;
        say("lost " + sentence);
    }

    [[nodiscard]] bool is_over(Instant now) const {
        return is_ending_ ? (!lease_.is_held() && !lease_.is_busy()) || now >= leave_at_ : is_lost_;
    }

    [[nodiscard]] Instant wake_at(Instant now) const {
        const Instant limit = is_ending_          ? leave_at_
                              : is_granted_       ? lease_.ttl_start(now) + kStopAfter
                              : give_up_at_ > now ? give_up_at_
                                                  : give_up_at_ + extra_store_wait(options_.wait);
        // The agent's pending verdict may prolong the wait beyond its limit.
        return std::min(lease_.wake_at(),
                        limit > now || is_ending_ || is_granted_ ? limit : kNever);
    }

    void wait(Instant until) {
        std::array<pollfd, 4> ready{{{is_ending_ ? -1 : STDIN_FILENO, POLLIN, 0},
                                     {links_.store.descriptor(), POLLIN, 0},
                                     {links_.agents.descriptor(), POLLIN, 0},
                                     {is_ending_ ? -1 : application_.get(), POLLIN, 0}}};
        ::poll(ready.data(), ready.size(), poll_timeout(os_now(), until));
        std::array<char, 256> said{};
        if (ready[0].revents != 0) {
            const ssize_t size = ::read(STDIN_FILENO, said.data(), said.size());
            is_ending_ = size <= 0;
            if (size > 0 && is_granted_ && !lease_.has_done_job()) {
                lease_.on_job_ended(os_now(),
                                    failure_in_line({said.data(), static_cast<std::size_t>(size)}));
            }
        }
        is_ending_ = is_ending_ || ready[3].revents != 0;
    }

    LeaseMachine lease_;
    const std::optional<Once> once_;
    Links& links_;
    const LeaseHelperOptions& options_;
    ApplicationOutput output_;
    std::unique_ptr<services::AgentLink> agent_;  // only while the holder is frozen
    const OwnedFd application_;  // its process; -1: only the standard input tells its end
    Instant give_up_at_;
    Instant ttl_start_;  // of the last renewal that was printed
    Instant leave_at_ = kNever;
    std::string said_;  // the last reason to wait that was printed
    bool is_granted_ = false;
    bool is_asked_ = false;
    bool is_ending_ = false;  // The application no longer needs the lease.
    bool is_lost_ = false;
};

// Acts for a killed memberctl: calls `step` after each event, until it returns true. `step` may
// postpone the `end` of the attempt, when a candidate would acquire the lease anyway.
bool act_for_killed_run(const LeaseMachineOptions& options,
                        Links& links,
                        const std::function<bool(LeaseMachine& lease, Instant& end)>& step) {
    LeaseMachine lease(options);
    lease.set_wanted(false);
    for (Instant end = os_now() + kTakeoverDelay; os_now() < end;) {
        while (const auto news = links.store.next()) {
            lease.on_store_news(os_now(), *news);
        }
        while (const auto answer = links.agents.next()) {
            lease.on_answer(os_now(), *answer);
        }
        if (lease.has_read() && step(lease, end)) {
            return true;
        }
        const Instant now = os_now();
        links.send_requests(now, lease);
        std::array<pollfd, 2> ready{
            {{links.store.descriptor(), POLLIN, 0}, {links.agents.descriptor(), POLLIN, 0}}};
        ::poll(ready.data(), ready.size(), poll_timeout(now, std::min(lease.wake_at(), end)));
    }
    return false;
}

}  // namespace

bool hold_lease_for_parent(const LeaseMachineOptions& options,
                           Links& links,
                           const LeaseHelperOptions& helper) {
    return LeaseHelper(options, links, helper).run();
}

bool free_lease_of_killed_run(const LeaseMachineOptions& options,
                              Links& links,
                              const std::function<bool()>& end_term) {
    bool had_lease = false;
    const auto release = [&](LeaseMachine& lease, Instant& end) {
        if (lease.is_held() && !lease.is_releasing()) {
            if (end_term()) {
                lease.set_fitness(os_now(), Fitness::Ended);
            }
            end = std::max(end, os_now() + kReleaseTimeout);
            lease.release();
            had_lease = true;
        }
        return !lease.is_held() && !lease.is_busy();
    };
    return act_for_killed_run(options, links, release) && had_lease;
}

bool keep_lease_of_killed_run(const LeaseMachineOptions& options,
                              Links& links,
                              const Stuck& stuck) {
    return act_for_killed_run(options, links, [&stuck](LeaseMachine& lease, Instant& /*end*/) {
        if (lease.is_held()) {
            lease.set_stuck(stuck);
        }
        return !lease.is_held() || lease.has_written_stuck();
    });
}

}  // namespace memberd::failover
