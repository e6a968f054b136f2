#include "cli/terminal/option_table.hpp"

namespace memberd::ctl {

// NOLINTNEXTLINE(readability-function-size): one long table
std::vector<OptionRow> option_table(Options& options, RawValues& raw) {
    RawRunOptions& run = raw.run;
    SetupOptions& setup = options.setup;
    return {
        {"", "--runtime-dir", "DIR", &options.runtime_dir,
         "the agent's runtime directory. Default: $MEMBERD_RUNTIME_DIR, else the directory of your "
         "own agent, else /run/memberd"},
        {"", "--format", "table|json", &raw.format,
         "output for people (the default) or for programs. `members` also has the format names"},
        {"", "--json", "", &raw.is_json, "the same as --format json"},
        {"", "--timeout", "TIME", &raw.timeout,
         "how long to wait for the agent; default 5s. A plain number counts seconds. Commands that "
         "involve other members wait "
         "longer: why by 1.5 s, ping 3 s, join 9 s, leave 15 s"},
        {"", "--version", "", &raw.version, "prints the version of memberctl"},

        {"members", "--state", "S", &options.members.states,
         "only members in this state: alive, suspect, dead or left. If repeated, any of them"},
        {"members", "--tag", "K=V", &raw.wanted_tags,
         "only members with this tag. If repeated, with all of them"},
        {"members", "--zone", "Z", &options.members.zone, "only members in this zone"},
        {"members", "--wide", "", &options.members.wide,
         "also shows addresses, versions, weights, measurements and tags, and truncates nothing"},
        {"members", "--watch", "", &options.members.watch,
         "keeps the table up to date until you press Ctrl-C. If the output is not a terminal, "
         "prints the table once, then a line for each change"},

        {"info", "--ready", "", &options.info.asks_if_ready,
         "only tells whether the agent has found its cluster: exits with 0 if so, else with 1. For "
         "readiness probes"},

        {"events", "--type", "T", &options.events.types,
         "only events of this type. If repeated, any of them"},
        {"events", "--snapshot", "", &options.events.snapshot,
         "first prints all current members, as events with \"snapshot\": true"},
        {"events", "--wait", "", &options.waits_for_agent,
         "if the agent doesn't run yet, such as after a boot, waits for it"},
        {"events", "--since", "TIME", &raw.since,
         "only events after this time: 10m, 1h or 2d ago, 02:40, or '2026-01-02 02:40'"},
        {"events", "--until", "TIME", &raw.until, "only events before this time"},
        {"events", "--last", "N", &raw.last,
         "the latest N events. The agent keeps 10,000; they survive its restart if it has a data "
         "directory"},

        {"why", "--service", "SERVICE", &options.why.service,
         "the lease holder of a `run --active` service, the earlier holders, and why the lease "
         "moved"},
        {"why", "--verbose", "", &options.why.verbose, "shows every ping and every accusation"},

        {"services", "--share", "NAME", &options.services.share,
         "shards the list among the instances of the service NAME, and shows only the share of "
         "this machine's instance"},
        {"drain", "--for", "TIME", &raw.drain_for,
         "ends the drain automatically after this time, such as 10m"},
        {"drain", "--reason", "TEXT", &options.drain.reason,
         "shown with the service on all members"},
        {"drain", "--member", "NAME", &options.drain.member,
         "cordons the instances on this member instead, even if it doesn't cooperate. They lose "
         "their shard keys too. Needs --for"},
        {"drain", "--force", "", &options.drain.force,
         "with --member: even if fewer than half of the instances would remain"},
        {"ready", "--member", "NAME", &options.drain.member,
         "the instances on this member instead"},

        {"maintenance on", "--for", "TIME", &raw.drain_for,
         "ends the maintenance automatically after this time, such as 2h"},
        {"maintenance on", "--reason", "TEXT", &options.drain.reason, "shown on all members"},
        {"maintenance on", "--wait", "TIME", &raw.wait,
         "gives up waiting after this time; default 5m"},
        {"maintenance on", "--drain-timeout", "TIME", &raw.drain_timeout,
         "stops waiting for requests and load balancers after this time, and succeeds. Never "
         "shortens the wait for leases. Default: no such limit"},
        {"maintenance on", "--member", "NAME", &options.drain.member,
         "cordons this member instead, even if it doesn't cooperate. Needs --for"},
        {"maintenance on", "--force", "", &options.drain.force,
         "moves a service even to an unfit standby, which may lose data, and succeeds although a "
         "primary with `follow` stays here. With --member: also even if fewer than half of the "
         "members would remain"},
        {"maintenance off", "--member", "NAME", &options.drain.member,
         "ends the cordon of this member instead"},

        {"watch", "--service", "SERVICE", &options.watch.service,
         "only when the instances of this service change"},
        {"watch", "--wait", "", &options.waits_for_agent,
         "if the agent doesn't run yet, such as after a boot, waits for it"},
        {"watch", "--every", "TIME", &raw.every,
         "also runs COMMAND at this interval, even without a change. For programs that lose their "
         "runtime state, such as HAProxy on a reload. COMMAND can request a rerun itself: after "
         "exit code 75, it runs again in 2 s"},
        {"watch", "--limit", "TIME", &raw.limit, "stops COMMAND after this time; default 30s"},

        {"ring lookup", "--replicas", "R", &raw.replicas,
         "the size of the replica set to show for each key, 1 to 64; default 3"},
        {"ring lookup", "--service", "SERVICE", &options.ring.service,
         "which instance of this service owns each key, instead of which member"},
        {"ring plan", "--add", "NAME[,weight=W][,zone=Z]", &raw.add,
         "a member to add, or a new weight and zone for an existing member. May be given up to 256 "
         "times"},
        {"ring plan", "--remove", "NAME", &options.ring.remove,
         "a member to remove. May be repeated"},

        {"join", "--forget", "", &options.join.take_back,
         "removes seeds that were added with join. The agent stays in its cluster"},
        {"leave", "--for-good", "", &options.leave.for_good,
         "systemd no longer starts the agent, even after a reboot. Needs root"},
        {"keys rotate", "--leaked", "", &options.keys.has_leaked,
         "the old encryption key may have leaked. Asks which members are yours, gives the new key "
         "only to them, and drops the old one at once"},
        {"keys retire", "--force", "", &options.keys.force, "even if a member still uses the key"},

        {"run", "--service", "NAME[:PORT]", &run.service,
         "the service, and the port on which the command answers", true},
        {"run", "--weight", "W", &run.weight, "the instance's share of the work, 1 by default"},
        {"run", "--tag", "K=V", &run.tags,
         "a tag of the instance. May be repeated, up to 4096 bytes together"},
        {"run", "--check", "CHECK", &run.checks,
         "a health check: a shell command that succeeds if the service is healthy, or a table such "
         "as {tcp = 8080}; see memberd.services(5). Replaces the check of the port. May be "
         "repeated"},
        {"run", "--every", "TIME", &run.every, "the interval of the health checks, 5s by default"},
        {"run", "--hold", "TIME", &run.hold,
         "how long the instance keeps its shard keys after the command has exited or its check has "
         "failed, 0s by default"},
        {"run", "--drain-before-stop", "TIME", &run.drain_before_stop,
         "after SIGTERM, the command keeps running for this time, but is drained: it gets no new "
         "requests. A systemd unit needs KillMode=mixed for this. Default: 0s"},
        {"run", "--each", "FILE", &run.each,
         "one process for each line of FILE, shared among all machines that run this. In COMMAND, "
         "{} stands for the line"},
        {"run", "--may-overlap", "", &run.may_overlap,
         "with --each: a line may run on two machines at once. It moves without a handoff, and "
         "each side of a network partition runs all lines"},
        {"run", "--active", "N", &run.active,
         "N machines run the command, the others are standbys and wait for the lease"},
        {"run", "--vip", "ADDRESS/BITS@INTERFACE", &run.vips,
         "a virtual IP that moves with the lease. May be repeated. Needs --active 1"},
        {"run", "--driver", "NAME", &run.driver,
         "a program that checks, promotes and demotes a hot standby: redis, or the path of your "
         "own. Needs a port, --active 1 and --vip"},
        {"run", "--standby", "cold|hot", &run.standby,
         "hot: the command runs on every machine. Needs --on-active and --on-standby. Default: "
         "cold"},
        {"run", "--on-active", "COMMAND", &run.on_active,
         "a shell command that promotes a hot standby, so that it serves"},
        {"run", "--on-standby", "COMMAND", &run.on_standby,
         "a shell command that demotes the program to a standby again"},
        {"run", "--standby-check", "CHECK", &run.standby_checks,
         "a health check of a hot standby, such as whether it replicates. An unfit standby doesn't "
         "take over, nor does one without this check, --driver or --stateless. May be repeated"},
        {"run", "--stateless", "", &run.is_stateless,
         "a hot standby has no data to lose, so it may take over even if it has missed a term"},
        {"run", "--needs-force", "", &run.needs_force,
         "this hot standby is promoted only by `move --force`, as suits a replica for backups"},
        {"run", "--failover-after", "TIME", &run.failover_after,
         "how long a --check may fail before a standby takes over. Default: 1m, or with --driver "
         "10s"},
        {"run", "--failback", "TIME", &run.failback,
         "when this machine has been a fit standby for this time, it takes over from a holder with "
         "a higher --prefer. Default: never"},
        {"run", "--prefer", "N", &run.prefer,
         "the standby with the lowest N takes over. Only with --failback does it preempt the "
         "holder. "
         "Set it on all candidate machines"},
        {"run", "--prefer-command", "COMMAND", &run.prefer_command,
         "a shell command that prints N, such as how far a replica is behind. Runs every 2 s. A "
         "standby on which it fails keeps its last number, and ranks last once that is 10 s older "
         "than the newest number of another standby"},
        {"run", "--fence", "COMMAND", &run.fence,
         "a shell command that fences the machine named in $MEMBERD_LOST, for instance by powering "
         "it off. It runs before this machine takes over from an unresponsive holder. If it fails, "
         "this machine doesn't take over. After 60 s, it is killed with all that it has started"},
        {"run", "--takeover", "TIME", &run.takeover,
         "2s: if this machine fails, another one takes over after 2 s instead of 5.5 s. Needs "
         "three candidate machines, and etcd. A machine that stalls for 1.5 s loses the lease"},
        {"run", "--stop-signal", "SIGNAL", &run.stop_signal,
         "the signal that stops COMMAND, such as INT. Default: TERM. Needs --active or --each"},
        {"run", "--stop-timeout", "TIME", &run.stop_timeout,
         "kills COMMAND and the processes that it has started if they take longer to stop. "
         "Default: 30s when the service moves to another machine, and with --each. Without "
         "--active and --each, there is no default: memberctl waits for them"},
        {"run", "--store", "ADDRESS", &run.store,
         "the lease store: etcd or an S3 bucket. Default: the agent's setting `store`, else the "
         "variable MEMBERD_STORE, else the cluster's own store"},

        {"lock", "--wait", "TIME", &run.wait,
         "gives up after this time, with exit code 125. 0s: only acquires a lock that is free. "
         "Default: waits forever"},
        {"lock", "--once", "TIME", &run.once,
         "runs the job on only one of the candidate machines, and then on none for this time. For "
         "a nightly job: 20h. The other candidates wait until the job is done, and exit with 0. If "
         "the holder's machine dies, another candidate repeats the job. A job that fails isn't "
         "repeated: the other candidates exit with 125"},
        {"lock", "--retry", "", &run.retries,
         "runs a job again that has failed. Add it to the job's command line. Without a command, "
         "it only makes the job due, for a program that calls lease()"},
        {"lock", "--dismiss", "", &run.dismisses,
         "runs no command, but lets a job that has failed count as done"},
        {"lock", "--report", "", &run.reports,
         "runs no command, but holds the lock for the calling program, until standard input "
         "closes. Prints a line for each change. Client libraries use it; LOCAL_API.md describes "
         "the lines"},
        {"lock", "--freeze-timeout", "TIME", &run.freeze_timeout,
         "with --report: lets the lease expire if the calling program has read no line for this "
         "time, at least 1s. That program may then resume beside the next holder. Default: a "
         "frozen program keeps the lease"},
        {"lock", "--stop-signal", "SIGNAL", &run.stop_signal, "see memberctl help run"},
        {"lock", "--stop-timeout", "TIME", &run.stop_timeout, "see memberctl help run"},
        {"lock", "--store", "ADDRESS", &run.store, "see memberctl help run"},
        {"leader", "--watch", "", &options.leader.watch,
         "prints a line for each change, until you press Ctrl-C"},
        {"leader", "--store", "ADDRESS", &run.store, "see memberctl help run"},
        {"move", "--to", "MEMBER", &run.to, "the member that runs the service next", true},
        {"stop", "--store", "ADDRESS", &run.store, "see memberctl help run"},
        {"start", "--store", "ADDRESS", &run.store, "see memberctl help run"},
        {"move", "--force", "", &options.move.force,
         "even if the member is an unfit standby, or has missed the last holder's writes, and also "
         "if the service runs nowhere. The other machines then copy its data"},
        {"move", "--lost", "MEMBER", &run.lost,
         "declares that this member is switched off, or has stopped the service and unmounted its "
         "disks, so that it loses the lease. May be repeated"},
        {"move", "--store", "ADDRESS", &run.store, "see memberctl help run"},

        {"help", "--all", "", &raw.all, "all commands, as without COMMAND"},

        {"setup", "--join", "HOST", &setup.join,
         "a seed: a machine that is in the cluster already. Or an invitation from `memberctl "
         "invite`. Or a file with an invitation, or with the secret of `memberctl export`; - is "
         "standard input. Leave it out on the first machine. Seeds may be repeated, or be a list "
         "with commas"},
        {"setup", "--cluster", "NAME", &setup.cluster,
         "name of the cluster. Needed only on the first machine; the others learn it when they "
         "join"},
        {"setup", "--name", "NAME", &setup.name, "name of this member. Default: the host name"},
        {"setup", "--bind", "ADDRESS", &setup.bind,
         "the address to listen on. Default: all addresses of the machine. Without encryption "
         "keys, the one that reaches the other members"},
        {"setup", "--zone", "Z", &setup.zone, "where this machine is, such as a data centre"},
        {"setup", "--ephemeral", "TIME", &setup.ephemeral,
         "for a machine that an autoscaler may terminate: the cluster forgets it once it has left, "
         "or has been dead for this time, such as 5m"},
        {"setup", "--insecure", "", &setup.insecure,
         "works without encryption keys. Only for networks that you trust"},
        {"setup", "--force", "", &setup.force,
         "allows --cluster to take the machine out of its current cluster"},
        {"setup", "--store", "[ADDRESS]", &setup.store,
         "adds the machine to the cluster's own lease store, which `run --active`, locks and "
         "leases need. Use it on one, three or five members. Also replaces a machine that is lost. "
         "With only two machines, name an S3 bucket: s3://BUCKET/FOLDER"},
        {"setup", "--dir", "DIR", &setup.dir,
         "uses this folder instead of /etc/memberd. Doesn't start the service"},

        {"invite", "--list", "", &options.invite.lists,
         "lists the invitations of the last hour or two: who issued them, and which machines have "
         "used them"},
        {"invite", "--cancel", "ID", &options.invite.cancelled, "revokes an invitation"},

        {"export", "--seed", "HOST", &options.exports.seeds,
         "a member through which new machines join, such as a DNS name. May be repeated, or be a "
         "list with commas. Default: "
         "the addresses of up to five members that aren't ephemeral. A member that is alone names "
         "its address in each of its networks"},
    };
}

}  // namespace memberd::ctl
