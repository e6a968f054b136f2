// Drives the lease machine where no supervisor does.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "membership/addons/failover/lease_client/links.hpp"
#include "membership/addons/leases/rules/lease_machine.hpp"

namespace memberd::failover {

struct LeaseHelperOptions {
    std::string name;              // as the application has written it
    std::optional<Duration> wait;  // how long to be a candidate
    // The lease expires if the application reads nothing for this long. By default the helper only
    // reports that to the agent, because a frozen holder may resume in the middle of its work.
    std::optional<Duration> freeze_timeout;
    std::function<Result<std::string>()> find_services_socket;
};

// Holds a lease for another process, which has started this one: `memberctl lock NAME --report`.
// The client libraries use it, so that the rules of leases exist only once.
//
//     application  --- socket --->  standard input    its end frees the lease
//                  <-- socket ----  standard output   one line for each piece of news:
//
//     waiting SENTENCE     why the lease hasn't been acquired yet
//     held TOKEN DEADLINE  The lease is valid until then, in nanoseconds of CLOCK_BOOTTIME. Each
//                          renewal repeats this line with a later time.
//     asked SENTENCE       The application should soon let go.
//     lost SENTENCE        The lease is no longer ours, or never was. This is the last line.
//     failed TEXT          With --once: where, when and why the job has failed. `done` follows.
//     done                 With --once: another process has run the job. This is the last line.
//
// With --once, the application says "done" or "failed REASON" when the job has ended. If it says
// neither, the job stays due.
//
// No watchdog can kill an application. So the application's deadline is when a command would be
// asked to stop: 4 s after the last confirmed renewal, while candidates wait for 5.5 s.
//
// If standard input is a socket, the lease also ends when the socket's creator exits, since its
// forks may keep the socket open. Returns when the lease has ended: true if the application has
// released it.
bool hold_lease_for_parent(const LeaseMachineOptions& options,
                           Links& links,
                           const LeaseHelperOptions& helper);

// Releases the lease of a killed memberctl, so that candidates needn't wait for its expiry. The
// reaper calls this, with that memberctl's `options`, when no process of the command is left.
// `end_term` runs before the release, and returns whether the active role is fully undone. Returns
// false if the killed memberctl held no lease, or if the lease store doesn't answer soon.
bool free_lease_of_killed_run(const LeaseMachineOptions& options,
                              Links& links,
                              const std::function<bool()>& end_term);

// Writes `stuck` into the lease of a killed memberctl, which would otherwise expire. Returns false
// if the lease store doesn't answer soon.
bool keep_lease_of_killed_run(const LeaseMachineOptions& options, Links& links, const Stuck& stuck);

}  // namespace memberd::failover
