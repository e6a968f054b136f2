// Why the units of a service file don't run on this machine now. memberd-unit@NAME writes the
// reason to a world-readable file, which memberctl shows.
#pragma once

#include <string>
#include <vector>

#include "membership/local_api/reason_codes.hpp"

namespace memberd::units {

struct WaitNote {
    std::string name;     // of the service file, without `.toml`
    std::string service;  // the name in the cluster
    std::string reason;   // such as "it runs on ash", without a full stop. Empty: units run here

    // Which unit has failed here, without a full stop; announced to all members. Empty: none.
    std::string failure = {};
    // The failed unit's last log line. The line may hold a secret, so it is empty except for root.
    std::string log_line = {};
    // Which disk memberd has failed to unmount so far; announced like `failure`. Empty: none.
    std::string disk_fault = {};

    bool operator==(const WaitNote&) const = default;

    [[nodiscard]] std::string text() const {
        const std::string whole = log_line.empty() ? failure : failure + ": " + log_line;
        const bool is_new = !reason.contains(whole);
        return is_new ? reason + ". " + whole : reason;
    }

    [[nodiscard]] ReasonCode code() const { return reason_code(ReasonField::Wait, reason); }

    // The units run on this machine, and a hot standby has been promoted.
    [[nodiscard]] bool is_active() const { return !service.empty() && reason.empty(); }

    // This machine may have the role or the virtual IPs.
    [[nodiscard]] bool is_in_term() const {
        return is_active() || code() == ReasonCode::RoleChanges;
    }

    // An operator has stopped memberd-unit@, so this machine is no candidate.
    [[nodiscard]] bool is_stopped() const { return code() == ReasonCode::Stopped; }
};

// A shell command for ExecStop= that waits until this machine has given up the role, for 80 s at
// most, or until the program crashes. If the supervisor has failed instead, the command gives the
// successor 2 s to fetch the last writes.
std::string await_standby_command(const std::string& name);

// A shell command for before each start of a unit, so that a new run never has the virtual IPs. It
// announces the run, and then waits as long as the note shows a term. The supervisor does the
// reverse: it writes that note, and then adds the addresses only if announced_run() is unchanged.
// So one of them sees the other, however late either is, and without D-Bus.
std::string announce_run_command(const std::string& name);
std::string announced_run(const std::string& name);

void write_wait_note(const WaitNote& note);
std::vector<WaitNote> wait_notes();
// The result's `service` is empty if there is no such note.
WaitNote wait_note(const std::string& name);

// Why this machine doesn't run a service. Empty if the service runs here, or has no note here.
std::string reason_here(const std::string& service);

// memberd-unit@NAME has ended.
void note_stop(const std::string& name);
// memberd-unit@NAME has failed, and its term is over.
void note_failure(const std::string& name);
// Sets WaitNote::disk_fault while no supervisor runs.
void note_disk_fault(const std::string& name, const std::string& fault);
void remove_wait_note(const std::string& name);

}  // namespace memberd::units
