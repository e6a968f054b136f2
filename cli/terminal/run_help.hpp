// What `memberctl help` says about commands that run programs, and about these programs.
#pragma once

#include <string_view>

#include "cli/terminal/command_help.hpp"

namespace memberd::ctl {

inline constexpr CommandHelp kRun{
    .text = R"(Usage: memberctl run --service NAME[:PORT] [OPTION]... -- COMMAND...

Runs a command, and registers it as an instance of a service. The instance is registered as soon as
the command listens on the port, and deregistered as soon as it exits. Signals are forwarded. If the
agent stops, the command keeps running, and is registered again when the agent is back.

If another program already listens on the port, a message names that program. The command is then
registered only if it still runs after 15 s: it may have attached to a container that was running.
With --check, only the health checks decide.

Other machines get the address where the command really listens, such as that of --vip. If it
listens only on localhost, other machines see the instance as unhealthy.

{run}

With --each: run the same command on all machines that share the work, with the same FILE. Each line
is a work item: its owner runs one process for it. If the owner's memberctl ends, another machine
starts the process within 2 s; if its machine is lost, after about 18 s. A process that exits is
restarted, with a backoff from 1 s to 60 s. If all processes fail on one machine, the other machines
take over its lines. FILE may change at any time. Blank lines and lines that begin with # are
ignored. A machine runs at most 1,000 lines. It says so if it owns more: these run nowhere until you
add machines. `memberctl ring lookup --service NAME LINE` says where a line runs.

When a line moves, the new owner starts its process only after the old one has ended. In a network
partition, only the side with more than half of the instances runs the lines, or the half with the
lowest name. So a pair stops while its lower-named machine is silent. --may-overlap turns these
rules off. To prevent an overlap with a paused machine too, use `memberctl lock`: see WORKERS.md.

With --active: run the same command line on every candidate machine. Only a holder of the lease is
active. Read FAILOVER.md first, and DATABASES.md for a database. Needs a lease store: `memberctl
setup --store` makes one. For your own etcd, the address is etcd://[USER@]HOST:PORT,... with any of
the parameters ?password=FILE&ca=FILE&cert=FILE&key=FILE. For an S3 bucket, it is
s3://BUCKET/FOLDER, with any of ?endpoint=URL&region=NAME&keys=FILE&ca=FILE. Both also take
prefix=PREFIX, for a store that several clusters use.

The command finds MEMBERD_SERVICE in its environment, and with --active also MEMBERD_TOKEN: the
fencing token, a number that grows each time another machine takes over.

Exit codes: that of the command; 127 if there is no such command, 126 if it can't be run, 125 for
other failures.

Examples
  memberctl run --service web:8080 -- ./server --port 8080
  memberctl run --service recorder --each cameras.txt -- ./record {}
  memberctl run --service db:5432 --active 1 --vip 10.0.0.9/24@eth0 -- /usr/bin/db
)",
    .group = CommandGroup::Run,
    .operands = "--service NAME -- COMMAND...",
    .summary =
        "runs a command and registers it as a service instance; with --active N, on N machines at "
        "once, with failover to standbys",
};

inline constexpr CommandHelp kLock{
    .text = R"(Usage: memberctl lock NAME [OPTION]... -- COMMAND...
       memberctl lock NAME [OPTION]... --report
       memberctl lock NAME --retry | --dismiss

A distributed lock: acquires the lease NAME, then runs the command. If the lease is lost or moved,
it stops the command, and exits with 125. MEMBERD_TOKEN has the fencing token, a number that grows
with every holder. In a new or restarted etcd, and in a bucket, the first acquisition of a name
takes 6 s, in case an earlier holder still runs. Any name will do, except that of a service of `run
--active`.

When the command exits, the processes that it has started are ended too, because another candidate
may then acquire the lease. Needs a lease store. See LOCKS.md.

{lock}

Examples
  memberctl lock nightly-report -- ./report
  memberctl lock --wait 30s migration -- ./migrate
)",
    .group = CommandGroup::Run,
    .operands = "NAME -- COMMAND...",
    .summary = "runs a command under a distributed lock",
};

inline constexpr CommandHelp kChecks{
    .text = R"(Usage: memberctl checks [SERVICE]

Shows the latest result of each health check on this machine, and its reason. Lists the services of
`memberctl run` and those of service files, even if the cluster doesn't see them yet. Also lists
invalid service files. The commands of service files run in the agent's systemd sandbox: see
memberd.services(5).

Examples
  memberctl checks
  memberctl checks db --format json
)",
    .group = CommandGroup::Services,
    .operands = "[SERVICE]",
    .summary = "the results of the health checks on this machine",
};

inline constexpr std::string_view kServiceFiles =
    R"(Usage: memberctl service-files [FOLDER [COPIES [REGISTERED]]]

Internal. Until standard input closes, monitors the services of the files in FOLDER and those
registered through the Consul API, and runs the health checks that programs have requested. The
agent starts this command; see memberd.services(5).
)";

inline constexpr std::string_view kUnits =
    R"(Usage: memberctl units apply FOLDER
       memberctl units wait FILE
       memberctl units end NAME

Internal. Runs a systemd unit on the machine that holds the lease, as configured by `active` in the
service file FILE. NAME is the file's name without `.toml`. systemd calls these commands; see
memberd.services(5).
)";

inline constexpr CommandHelp kLeader{
    .text = R"(Usage: memberctl leader NAME [OPTION]...

Prints which member holds the lease of a `run --active` service, or of a lock. Exit code 1 if no
member does. It takes half a second to confirm that the holder is alive, and up to 6 s to detect
that it has died. See LOCKS.md.

{leader}

Examples
  memberctl leader db
)",
    .group = CommandGroup::Run,
    .operands = "NAME",
    .summary = "which member holds the lease of a service or a lock",
};

inline constexpr CommandHelp kMove{
    .text = R"(Usage: memberctl move SERVICE --to MEMBER [OPTION]...

Stops a service of `run --active` where it runs, and starts it on another member. That member must
be waiting for the lease, and a hot standby must be fit; otherwise nothing is stopped. After
`memberctl stop`, --force chooses the hot standby whose data the service starts with.

{move}

Examples
  memberctl move db --to store-2
)",
    .group = CommandGroup::Run,
    .operands = "SERVICE --to MEMBER",
    .summary = "moves a service of `run --active` to a standby",
};

inline constexpr CommandHelp kStopHelp{
    .text = R"(Usage: memberctl stop SERVICE [OPTION]...

Switches a failover service off in the whole cluster: one of `run --active`, or a service file with
`active`. The holder stops it, then hot standbys stop, and no machine takes over. That lasts until
`memberctl start`, even across reboots. Exit code 1 if it still runs after 60 s.

{stop}

Examples
  memberctl stop db
)",
    .group = CommandGroup::Run,
    .operands = "SERVICE",
    .summary = "switches such a service off in the whole cluster",
};

inline constexpr CommandHelp kStartHelp{
    .text = R"(Usage: memberctl start SERVICE [OPTION]...

Switches a service on again after `memberctl stop`. Exit code 1 if no machine has acquired its lease
after 30 s. To start the agent, see `memberctl help setup`.

After `memberctl store restore`, a service whose hot standbys keep state starts only once
`memberctl move SERVICE --to MEMBER --force` has chosen the machine that has its data.

{start}

Examples
  memberctl start db
)",
    .group = CommandGroup::Run,
    .operands = "SERVICE",
    .summary = "switches it on again",
};

}  // namespace memberd::ctl
