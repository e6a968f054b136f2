// Why the units of a service file don't run on this machine now. memberd-unit@NAME writes the
// reason to a world-readable file, which memberctl shows.
#pragma once

#include <string>
#include <vector>

namespace memberd::units {

struct WaitNote {
    std::string name;     // of the service file, without `.toml`
    std::string service;  // the name in the cluster
    std::string reason;   // such as "it runs on ash", without a full stop. Empty: units run here

    // Which unit has failed here, without a full stop; announced to all members. Empty: none.
    std::string failure = {};
    // The failed unit's last log line. The line may hold a secret, so it is empty except for root.
    std::string log_line = {};

    bool operator==(const WaitNote&) const = default;

    [[nodiscard]] std::string text() const {
        const std::string whole = log_line.empty() ? failure : failure + ": " + log_line;
        const bool is_new = reason.find(whole) == std::string::npos;
        return is_new ? reason + ". " + whole : reason;
    }

    // The units run on this machine, and a hot standby has been promoted.
    [[nodiscard]] bool is_active() const { return !service.empty() && reason.empty(); }

    // An operator has stopped memberd-unit@, so this machine is no candidate.
    [[nodiscard]] bool is_stopped() const { return reason.starts_with("stopped "); }
};

// A shell command that waits until this machine has given up the role, for 80 s at most.
std::string await_standby_command(const std::string& name);

void write_wait_note(const WaitNote& note);
std::vector<WaitNote> wait_notes();
// The result's `service` is empty if there is no such note.
WaitNote wait_note(const std::string& name);

// Why this machine doesn't run a service. Empty if the service runs here, or has no note here.
std::string reason_here(const std::string& service);

// memberd-unit@NAME has ended.
void note_stop(const std::string& name);
void remove_wait_note(const std::string& name);

}  // namespace memberd::units
