#include "cli/commands/job_result.hpp"

#include <chrono>

#include <fmt/format.h>

#include "cli/commands/find_socket.hpp"
#include "cli/commands/run.hpp"
#include "cli/terminal/session.hpp"
#include "cli/terminal/text.hpp"
#include "membership/addons/failover/lease_client/switchover.hpp"
#include "membership/addons/leases/rules/job_failure.hpp"
#include "membership/addons/leases/rules/lease_record.hpp"
#include "membership/config/words.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd::ctl {

failover::JobReporter job_reporter(Session& session, const StoreChoice& choice) {
    const Duration utc = unix_time(os_wall_time()) + choice.clock_behind;
    return {find_socket(session, "services.sock"), session.options().run.offer.service,
            std::chrono::duration_cast<std::chrono::seconds>(utc).count()};
}

std::string skipped_job_text(Session& session,
                             const StoreChoice& choice,
                             const failover::Entries& entries) {
    const RunOptions& options = session.options().run;
    if (const auto failure = failover::failure_in(entries)) {
        return fmt::format(
            "the command doesn't run, because the job has failed {}. To run it again, add --retry. "
            "To count it as done: memberctl lock {} --dismiss",
            describe(*failure), shell_word(options.offer.service));
    }
    const failover::Job job =
        failover::parse_job(failover::value_in(entries, failover::keys::kJob));
    const std::chrono::seconds age(job_reporter(session, choice).now_s - job.began);
    return fmt::format(
        "the command doesn't run, because the job is already done: it began {} ago, and --once is "
        "{}",
        duration_text(age), duration_text(*options.once));
}

Result<bool> settle_failure(Session& session, const StoreChoice& choice) {
    const RunOptions& options = session.options().run;
    const auto store = open_store(session, *choice.address, options.lease_name);
    const auto entries = failover::ask_store(*store, {}, session.options().timeout);
    if (!entries) {
        return entries.error();
    }
    if (const Status own = choice.check_owner(*entries); !own) {
        return own.error();
    }
    const bool has_failed = failover::failure_in(*entries).has_value();
    if (has_failed) {
        const failover::Transaction change =
            options.dismisses ? failover::dismiss_failure(*entries) : failover::retry_job(*entries);
        const auto after = failover::ask_store(*store, change, session.options().timeout);
        if (!after) {
            return after.error();
        }
        if (failover::failure_in(*after)) {
            return Error{ErrorCode::Conflict, "the job has run meanwhile, and has failed again"};
        }
    }
    if (options.dismisses) {
        job_reporter(session, choice).report_dismissal(*entries);
    }
    return has_failed;
}

int run_settle_failure(Session& session) {
    const RunOptions& options = session.options().run;
    const StoreChoice choice = find_store(session);
    const Result<bool> had_failed =
        choice.address ? settle_failure(session, choice) : choice.address.error();
    if (!had_failed || !*had_failed) {
        session.console().print_error(fmt::format(
            "memberctl lock: {}.",
            printable(had_failed
                          ? "the lease store has no failure of the job " + options.offer.service
                          : had_failed.error().text)));
        return kExitOwnFailure;
    }
    return session.print(
        {{"job", options.offer.service}, {"due", !options.dismisses}},
        fmt::format("The job {} {}.\n", printable(options.offer.service),
                    options.dismisses ? "counts as done" : "is due again: start its program now"));
}

}  // namespace memberd::ctl
