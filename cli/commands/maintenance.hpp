// `memberctl maintenance`: takes a machine out of service, and back.
#pragma once

#include <string>
#include <string_view>

#include "detector/base/result.hpp"
#include "membership/document.hpp"

namespace memberd::ctl {

class Session;

int run_maintenance_on(Session& session);
int run_maintenance_off(Session& session);

// Cordon and uncordon another member, or only its instances of `service` if that isn't empty.
Result<Document> request_cordon(Session& session, const std::string& service);
Result<Document> request_uncordon(Session& session, const std::string& service);

inline constexpr std::string_view kMaintenanceHelp =
    R"(Usage: memberctl maintenance on [OPTION]...
       memberctl maintenance off [OPTION]...

Takes this machine out of service, so that you can upgrade or reboot it without failed requests. All
other members see that it is in maintenance, and why.

`on` drains all services here, also those that start later. It moves the jobs of `memberctl run
--active` to standbys, and starts none here. Then it waits until each moved job runs on another
machine, and all requests in flight are answered. The maintenance lasts until `off`, even across
reboots.

If the agent has the setting http_public, a load balancer may poll it. `on` then takes at least
10 s, unless --wait is shorter, so that the load balancer notices the drain.

`on` names the clients that keep it waiting. It can't tell their requests from heartbeats or
replication, which never end: limit that wait with --drain-timeout.

A virtual IP with `follow` stays with its database's primary. On that machine, `on` fails until the
database's own switchover has moved the primary.

`on` doesn't wait for requests to containers with their own network, or for requests that take
longer than 30 s.

With --member, `on` cordons another machine, for example one whose disk is dead or whose programs
hang. Within a second, no member sends it requests, and its shard keys have new owners. The machine
needn't cooperate. The cordon survives all restarts. A job of `run --active` moves if the holder
releases the lease, or when the lease expires. For a machine that may still write, see --fence in
`memberctl help run`.

{maintenance on}

Exit code 1 if the machine can't be drained, for example because a job has no standby, or starts on
none. It then stays in maintenance, and a further `on` waits for the same jobs. If the maintenance
ends meanwhile, `on` ends at once, with exit code 1 if it has moved a job. With --force, a failed
start is no failure of `on`.

Examples
  memberctl maintenance on --for 2h --reason "kernel update" && reboot
  memberctl maintenance off
  memberctl maintenance on --member cedar --for 2h --reason "disk"
  memberctl maintenance off --member cedar
)";

inline constexpr std::string_view kMaintenanceOffHelp =
    R"(Usage: memberctl maintenance off [OPTION]...

Brings this machine back into service, even if an operator has cordoned it from another machine.

{maintenance off}

Examples
  memberctl maintenance off
  memberctl maintenance off --member cedar
)";

}  // namespace memberd::ctl
