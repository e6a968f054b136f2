"""Mutants of the failover supervisor and the in-sync set."""

from mutants import mutant

CANDIDACY, PROGRAM, ROLE, SUPERVISOR_CPP, EVENTS, TERM, UPKEEP = (
    f"membership/addons/failover/supervisor/{name}.cpp"
    for name in ("candidacy", "program", "role", "supervisor", "supervisor_events", "term", "upkeep")
)
LEASE_CANDIDATE = "membership/addons/leases/rules/lease_candidate.cpp"
MACHINE = "membership/addons/leases/rules/lease_machine.cpp"
STANDBYS = "membership/addons/leases/rules/standbys.cpp"

SUPERVISOR = (
    mutant(
        "promoted-while-starting",
        "a program is promoted only once it has started",
        (PROGRAM, "state_ = Starting{};\n    out.", "state_ = Running{};\n    out."),
    ),
    mutant(
        "role-outlives-run",
        "the holder gives up role and address when the run ends",
        (EVENTS, "options_.is_hot && program_.exists()", "options_.is_hot && is_killing()"),
    ),
    mutant(
        "new-run-is-standby",
        "every new run is demoted",
        (ROLE, "is_demoted() || attempts_ >= kDemotionsMax", "!is_switched_on()"),
        (ROLE, "now < in<Undemoted>()->retry_at", "!is_switched_on() || now < in<Undemoted>()->retry_at"),
    ),
    mutant(
        "best-applicant-is-first",
        "without a record, the first machine to apply becomes the holder",
        (STANDBYS, "if (is_first_applicant())", "if (is_first_applicant() && run_.empty())"),
    ),
    mutant(
        "standby-before-demotion",
        "a run is no candidate until it is demoted",
        (ROLE, "is_demoted() || attempts_ >= kDemotionsMax", "is_demoted() || attempts_ >= 1"),
    ),
    mutant(
        "demotion-covers-next-run",
        "a demotion counts only for the run beside which it began",
        (ROLE, "has_passed && covers_run", "has_passed && (covers_run || attempts_ > 0)"),
    ),
    mutant(
        "promotion-meets-next-run",
        "a restart kills an --on-active that is at work",
        (EVENTS, "role_.in<Role::Promoting>() != nullptr", "false"),
    ),
    mutant(
        "unfit-stays-undemoted",
        "an unfit standby repeats a failed demotion",
        (ROLE, "has_failed_ || now >= attempted_at_ + kCatchUp", "now >= attempted_at_ + 100 * kCatchUp"),
    ),
    mutant(
        "promotion-may-hang",
        "--on-active has a timeout",
        (ROLE, "Promoting{now + kHookTimeout}", "Promoting{now + 1000 * kHookTimeout}"),
    ),
    mutant(
        "demotion-may-hang",
        "--on-standby has a timeout",
        (ROLE, "Demoting{now + kHookTimeout, has_run}", "Demoting{now + 1000 * kHookTimeout, has_run}"),
    ),
    mutant(
        "failed-demotion-releases",
        "a holder whose demotion fails kills its program before the release",
        (EVENTS, "term_.is_open() && has_passed", "term_.is_open()"),
    ),
    mutant(
        "address-is-kept",
        "the holder drops the address before the release",
        (TERM, "out.emplace_back(action::DropAddress{});", "out.emplace_back(action::EndIdleConnections{});"),
    ),
    mutant(
        "watchdog-has-no-deadline",
        "the watchdog ends the role of a frozen supervisor",
        (TERM, "action::SetDeadline{at}", "action::SetDeadline{kNever}"),
    ),
    mutant(
        "waits-in-silence",
        "a machine that may not take over says why",
        (CANDIDACY, "waits_for_ = reason;", "waits_for_.clear();"),
    ),
    mutant(
        "driver-promotes-undemoted",
        "with a driver, failed demotions never make a run a candidate",
        (SUPERVISOR_CPP, "options_.has_driver && is_hot_standby()", "options_.has_driver && is_active()"),
    ),
    mutant(
        "move-without-drain",
        "a move waits until the successor has all writes",
        (SUPERVISOR_CPP, "options_.has_driver && !move->is_forced", "options_.has_driver && move->is_forced"),
    ),
    mutant(
        "stop-without-drain",
        "a stop drains first",
        (SUPERVISOR_CPP, "= options_.has_driver && is_active();", "= false;"),
    ),
    mutant(
        "unconfirmed-standby-leads",
        "after a drain, only the standby that has confirmed takes over",
        (
            EVENTS,
            "lease_.set_confirmed({successor});",
            "const auto all = lease_.in_sync_members();\nlease_.set_confirmed({all.begin(), all.end()});",
        ),
    ),
    mutant(
        "stop-without-confirmation",
        "if no standby confirms, none takes over",
        (EVENTS, "lease_.set_confirmed({});\n        say(", "say("),
    ),
    mutant(
        "stale-standby-leads",
        "only the last holder and its in-sync set take over",
        (
            STANDBYS,
            "(!in_sync_set(entries, lease) && !has_fallen_behind_)",
            "(in_sync_set(entries, lease) || !has_fallen_behind_)",
        ),
    ),
    mutant(
        "unfit-stays-in-sync",
        "the holder drops a standby that stays unfit",
        (STANDBYS, "!is_gone && !is_behind", "!is_gone && (is_behind || !is_gone)"),
    ),
    mutant(
        "unchecked-is-fit",
        "a standby without a standby check is not fit",
        (STANDBYS, "rules_.lacks_check && is_fit()", "rules_.lacks_check && is_unchecked()"),
    ),
    mutant(
        "silent-stays-in-sync",
        "the holder drops a standby that no longer reports",
        (STANDBYS, "since + kStandbySilence", "since + 1000 * kStandbySilence"),
    ),
    mutant(
        "unreported-stays-listed",
        "a standby that can't report that it is unfit gives no other sign of life",
        (STANDBYS, "unfit_since_ + kReportOverdue", "unfit_since_ + 1000 * kReportOverdue"),
    ),
    mutant(
        "sick-holder-drops",
        "fitness counts as of the last healthy moment of the holder",
        (STANDBYS, "state == HolderState::Healthy", "state != HolderState::Changing"),
    ),
    mutant(
        "holder-ignores-its-lag",
        "the holder drops an unfit standby only when its own check would have failed",
        (STANDBYS, "unfit_since + rules_.health_lag", "unfit_since"),
    ),
    mutant(
        "set-is-not-carried",
        "a new holder begins with the old set",
        (STANDBYS, "set->members.erase(member_);", "set->members.clear();"),
    ),
    mutant(
        "former-holder-stays",
        "the holder drops a former holder that wasn't demoted",
        (STANDBYS, "report.fitness == Fitness::Active", "false"),
    ),
    mutant(
        "old-report-joins",
        "the holder adds a standby only for a report that is newer than its promotion",
        (STANDBYS, "report.revision > entries.at(set_key(lease)).revision", "report.revision > 0"),
    ),
    mutant(
        "outage-drops-standbys",
        "silence counts only while the store answers",
        (STANDBYS, "observing_since_ = now;", "observing_since_ = Instant();"),
    ),
    mutant(
        "outdated-set-counts",
        "a set counts only if the last holder wrote it",
        (
            STANDBYS,
            "is_current ? std::optional(set) : std::nullopt",
            "is_current || !set.run.empty() ? std::optional(set) : std::nullopt",
        ),
    ),
    mutant(
        "stopping-standby-takes",
        "a supervisor that is ending takes no lease",
        (SUPERVISOR_CPP, "is_waiting() && !exit_.ending() && !lease_.is_off()", "is_waiting() && !lease_.is_off()"),
    ),
    mutant(
        "no-demotion-after-kill",
        "--on-standby runs at every end of the active role",
        (SUPERVISOR_CPP, "role_.owes_first_demotion() && has_watchdog", "role_.owes_first_demotion() && !has_watchdog"),
    ),
    mutant(
        "stuck-is-said-late",
        "candidates know of a dead disk before an operator or systemd kills the supervisor",
        (EVENTS, "term_.detect_dead_disk(now, left)", "false"),
    ),
    mutant(
        "interrupted-is-done",
        "a job that was interrupted waits for the lease again",
        (EVENTS, "options_.lease.once && !exit_.ending() && !has_finished", "false"),
    ),
    mutant(
        "restart-without-drain",
        "the stop or restart of a unit drains first",
        (
            SUPERVISOR_CPP,
            'drain_and_stop(now, "systemd stops its unit");',
            'stop(now, "systemd stops its unit", limit);',
        ),
    ),
    mutant(
        "stays-after-planned-move",
        "after a planned move, a failing check moves the service without the wait",
        (CANDIDACY, "lease.was_moved() ?", "lease.was_forced() ?"),
    ),
    mutant(
        "due-failback-is-planned",
        "a takeover waits also on a machine that would have asked for a failback",
        (CANDIDACY, "lease.was_moved() ?", "lease.was_moved() || is_failback_due(now) ?"),
    ),
    mutant(
        "regained-lease-ends-the-wait",
        "a holder that regains its own lease goes on waiting",
        (CANDIDACY, "return std::max(now, stays_until_);", "return std::max(now, std::exchange(stays_until_, now));"),
    ),
    mutant(
        "any-move-is-planned",
        "only the target of a move skips the wait",
        (
            "membership/addons/leases/rules/lease_candidate.cpp",
            "move.lease == key && move.member == view.options.member;",
            "move.lease == key;",
        ),
    ),
    mutant(
        "driver-is-killed",
        "a driver's program is fenced by its address",
        (SUPERVISOR_CPP, "return options_.has_driver || (options_.is_hot", "return (options_.is_hot"),
    ),
    mutant(
        "late-watchdog-kills",
        "an expired lease kills no driver's program",
        (EVENTS, "!is_killing() && !options_.has_driver", "!is_killing()"),
    ),
    mutant(
        "stuck-address-is-ignored",
        "a program is killed if its address can't be removed",
        (EVENTS, "options_.has_driver && program_.exists()", "options_.has_driver && is_killing()"),
    ),
    mutant(
        "undemoted-primary-runs-on",
        "a former primary that can't be demoted gets an orderly stop",
        (ROLE, "was_primary_ = has_passed;", "was_primary_ = false;"),
    ),
    mutant(
        "sick-holder-skips-drain",
        "an unhealthy holder tries a drain",
        (SUPERVISOR_CPP, "options_.has_driver && !members.empty()", "is_killing() && !members.empty()"),
    ),
    mutant(
        "standby-is-never-repaired",
        "an unfit standby is demoted again",
        (UPKEEP, "needs_repair && role.in<Role::Standby>()", "needs_repair && role.in<Role::Active>()"),
    ),
    mutant(
        "confirmation-outlives-term",
        "a drain's confirmation ends with the lease",
        (MACHINE, "view_.standbys.on_lease_lost();", ""),
    ),
    mutant("force-outlives-promotion", "--force holds for one promotion", (EVENTS, "lease_.on_promoted();", "")),
    mutant(
        "slow-promotion-keeps-set",
        "during a slow promotion, the holder drops the machines that are down",
        (STANDBYS, "return without_silent(entries, lease);", "return std::nullopt;"),
    ),
    mutant(
        "failed-promotion-drops-holder",
        "during a driver's promotion, the holder drops no machine",
        (SUPERVISOR_CPP, "!options_.has_driver && term_.in<Term::Serving>()", "term_.in<Term::Serving>()"),
    ),
    mutant(
        "stopping-counts-as-ended",
        "a switched-off standby reports its end only when its program has ended",
        (SUPERVISOR_CPP, "lease_.is_off() && program_.exists() && !is_hot_standby()", "false"),
    ),
    mutant(
        "disk-needs-no-fence",
        "a standby without a fence command leaves the disk of a silent holder alone",
        (LEASE_CANDIDATE, "view.options.fences || view.shares_disk;", "view.options.fences;"),
    ),
    mutant(
        "grant-confirms-unmount",
        "the grant of the holder's agent doesn't replace the fence of a disk",
        (LEASE_CANDIDATE, "view.shares_disk || view.has_stop_command;", "view.has_stop_command;"),
    ),
    mutant(
        "grant-confirms-stop-command",
        "the grant of the holder's agent doesn't replace the fence of a unit with an ExecStop=",
        (LEASE_CANDIDATE, "view.shares_disk || view.has_stop_command;", "view.shares_disk;"),
    ),
    mutant(
        "ordered-restart-fails",
        "an ordered restart is no failure",
        (EVENTS, "is_ordered = !is_running();", "is_ordered = false;"),
    ),
)
