// What `memberctl help` says about each command. A line such as {ring plan} stands for the options
// of this command.
#pragma once

#include <string_view>

#include "cli/terminal/command_help.hpp"

namespace memberd::ctl {

inline constexpr CommandHelp kMembers{
    .text = R"(Usage: memberctl members [OPTION]...

Shows the health of the cluster, and lists its members, as this agent sees them. Members with
problems come first. `memberctl status` is the same. Both exit with 0 despite faults, so a monitor
should run `memberctl` without a command.

{members}

Columns
  FOR          how long the member has been in this state
  SERVICES     what runs there, with its port
  EPHEMERAL    how long after its death the cluster forgets the member. Empty if it is permanent
  RESTARTS     how often this agent saw the member restart
  CAUSE        why it failed. "process ended": its connections closed or were refused. "no answer":
               none closed, so it is frozen, overloaded or partitioned. Empty if unknown
  VERSION      of its memberd; unknown if the member's metadata has no room for it
  PHI          phi-accrual suspicion level; below 1 is normal. At phi_threshold, by default 8,
               a silence suffices for a death
  RTT          average round trip
  "-"          this agent doesn't probe this member; other observers do

Columns in which all members have the usual value are hidden. --format json shows everything, the
versions only with --wide. --format names prints one name a line and no status, for scripts.

Examples
  memberctl members
  memberctl members --state suspect --state dead
  memberctl members --zone berlin --tag role=store --format json
  memberctl members --state alive --format names
  memberctl members --watch
)",
    .group = CommandGroup::Look,
    .summary = "who is in the cluster; members with problems come first",
};

inline constexpr CommandHelp kInfo{
    .text = R"(Usage: memberctl info [--ready]

Shows facts about this agent. Some of them need an explanation:

  by command     tags that were set or removed with memberctl; they override the configuration
  joined         no: the agent has not found any other member yet
  majority       whether this agent sees more than half of the expected members. Shown if the
                 configuration has `expected` or `roster`
  problem        why the answers of this agent may be wrong
  local health   0: the agent works normally. Otherwise it may itself be slow or partitioned, so it
                 does not accuse other members
  ring digest    a hash of the ring; equal on all members that agree on the owners of all keys
  agreement      how many of the other members have the same ring digest

An agent is ready once it has found another member, or if it has no seed but itself, or after 30 s
if its seed stands for itself and one unreachable peer. It then stays ready, even in a network
partition.

{info}

Examples
  memberctl info
  memberctl info --format json | jq .agreement
  memberctl info --ready
)",
    .group = CommandGroup::Look,
    .summary = "facts about this agent: addresses, cluster, health, versions",
};

inline constexpr CommandHelp kEvents{
    .text = R"(Usage: memberctl events [OPTION]...

Streams events, one per line, until you press Ctrl-C. If the agent stops, waits until it is back.
With --since, --until or --last, prints past events and exits.

{events}

Types
  alive, suspect, dead, left   a member has entered this state
  updated                      a member's tags, address, weight, zone or health have changed
  forgotten                    a member is no longer listed
  ring                         shard keys have moved to other owners
  service                      an instance of a service has started, changed or ended
  link                         a member does not answer this agent, but answers others (broken), or
                               answers it again (mended)
  majority                     this agent now sees the majority of the cluster, a minority, or can't
                               tell (unknown)
  problem                      this agent's answers may be wrong, or can be trusted again
  gap                          some events were missed, or the agent has restarted. All current
                               members follow, as with --snapshot. Shown with any --type

With --format json, each line is an object with seq, time and type, and with member if it is about
one. Without --type, seq counts up by one, except at a gap or a snapshot. For that, the stream also
has the types keys and silence, which the libraries use, and which --type can't select. Among past
events, numbers may be missing.

A gap has "after", the number of the last event before it. A gap and all events of a snapshot have
the same seq: the agent's present number, which may be lower after a restart.

Examples
  memberctl events
  memberctl events --type dead --type suspect
  memberctl events --snapshot --format json
  memberctl events --since 1h --type dead
  memberctl events --since 02:30 --until 03:00
)",
    .group = CommandGroup::Look,
    .summary = "prints every change as it happens, or those of the last hours",
};

inline constexpr CommandHelp kRing{
    .text = R"(Usage: memberctl ring

Shows the consistent-hash ring, which shards work and data among the members. The ring assigns each
shard key, such as user:4711, to one owner. For encryption keys, see `memberctl help keys`.

  digest       a hash of the ring; equal on all members that agree on the owners of all keys
  agreement    how many members have the same digest
  balance      how evenly keys are spread: 1 is perfect; at 1.2, one member is 20 % above its share
  SHARE        the fraction of all keys that the member owns
  VNODES       the member's number of virtual nodes on the ring

Exit code 1 if no member can own keys.

Examples
  memberctl ring
  memberctl help ring lookup
  memberctl help ring plan
)",
    .group = CommandGroup::WorkAndData,
    .summary = "the consistent-hash ring: each member's share of the shard keys",
};

inline constexpr CommandHelp kLookup{
    .text = R"(Usage: memberctl ring lookup KEY... [OPTION]...

Shows the owner of each shard key, and its replica set: the members that should keep a replica, the
owner first. The key "-" reads keys from stdin, one per line. Exit code 1 if no member can own keys.

{ring lookup}

Examples
  memberctl ring lookup user:4711 user:4712
  memberctl ring lookup --replicas 2 --format json - < keys.txt
  memberctl ring lookup --service cache user:4711
)",
    .group = CommandGroup::WorkAndData,
    .operands = "KEY...",
    .summary = "the owner and the replica set of a shard key",
};

inline constexpr CommandHelp kPlan{
    .text = R"(Usage: memberctl ring plan OPTION...

Shows which shard keys would move if you added or removed members. Changes nothing. To see the
effect of a new weight, give --add the name of an existing member.

{ring plan}

Examples
  memberctl ring plan --remove store-17
  memberctl ring plan --add store-18,weight=2,zone=berlin --add store-19
)",
    .group = CommandGroup::WorkAndData,
    .summary = "what would move if members came or went; changes nothing",
};

inline constexpr CommandHelp kWhy{
    .text = R"(Usage: memberctl why NAME [OPTION]...
       memberctl why --service SERVICE

Explains what happened to a member, with a short timeline. A member that the cluster has forgotten
is explained for as long as `memberctl events` has its death or its leave. If no member has this
NAME but a service does, it explains the service, as --service does.

  Cause        why it failed, as far as its observers could see
  Agreed       how many of its observers accused it
  Impact       which keys moved to which owners, and which services are gone
  Next         what to look at, and on which machine

{why}

You can ask any agent. It collects the evidence of the other members that were involved, and waits
for them for up to 1 s. Times are local. Earlier incidents have one line each; --format json has all
evidence. Members send only their newest evidence, so older deaths come from the agent's history.

Examples
  memberctl why store-17
  memberctl why --service db
  memberctl why store-17 --format json
)",
    .group = CommandGroup::Look,
    .operands = "NAME",
    .summary = "what happened to a member, what it cost and what to do next",
};

inline constexpr CommandHelp kPing{
    .text = R"(Usage: memberctl ping NAME

Sends five pings from this agent to a member, and prints the round trips. Exit code 1 if no ping was
answered.

Pings use an established connection. So the agent also tries a new one, and the command prints the
kernel's error if that fails. This doesn't change the exit code.

Examples
  memberctl ping store-17
  memberctl ping store-17 --format json
)",
    .group = CommandGroup::Look,
    .operands = "NAME",
    .summary = "measures the round trip to a member",
};

inline constexpr CommandHelp kJoin{
    .text = R"(Usage: memberctl join HOST[:PORT]...
       memberctl join --forget HOST[:PORT]...

Makes the agent join a cluster through these seeds. One seed that answers is enough. The agent
remembers an address that works, and keeps it across restarts if it has a data directory. Exit code
1 if no seed has accepted the agent within 5 s; then nothing has changed.

A seed without a port has port 7747. Separate several with blanks or commas, and write an IPv6
address in brackets.

{join}

Examples
  memberctl join 10.0.0.7
  memberctl join seed.example,10.0.0.8:7750
)",
    .group = CommandGroup::Act,
    .operands = "HOST[:PORT]...",
    .summary = "makes the agent join a cluster through these seeds",
};

inline constexpr CommandHelp kLeave{
    .text = R"(Usage: memberctl leave [--for-good]

Makes the agent leave the cluster and exit. Returns when other members have acknowledged it. Exit
code 1 if none of them did; they will then detect its absence by themselves. After a reboot, the
machine rejoins.

{leave}

Examples
  memberctl leave
  memberctl leave --runtime-dir /run/memberd
)",
    .group = CommandGroup::Act,
    .summary = "makes the agent leave the cluster and exit",
};

inline constexpr CommandHelp kForget{
    .text = R"(Usage: memberctl forget NAME...

Removes members that are dead or have left from the lists of all members. Their service files no
longer count for the status, and no key rotation waits for them. Exit code 1 if one of them is
unknown or still in the cluster; the others are forgotten nevertheless.

A service of keep() or `run --each` that waits for such a member goes on without it. NAME may also
be a member that is no longer listed, or the address of a silent seed. If it still runs, writes may
be lost.

Warns if this agent sees no majority: the members may then be running beyond a partition.

Examples
  memberctl forget store-17
  memberctl forget web-3 web-4 web-5
)",
    .group = CommandGroup::Act,
    .operands = "NAME...",
    .summary = "removes members that are dead or have left from all lists",
};

inline constexpr std::string_view kTags =
    R"(Usage: memberctl tags set K=V...
       memberctl tags unset K...
       memberctl tags reset [K]...

Changes the tags of this member, and prints all its tags. All members see the change. The change
overrides the configuration, even after a reload or a restart. `tags reset` removes the overrides of
the given tags, or of all tags.

Examples
  memberctl tags set role=store version=7
  memberctl tags unset role
)";

inline constexpr CommandHelp kTagsSet{
    .text = kTags,
    .group = CommandGroup::Act,
    .operands = "K=V...",
    .summary = "sets tags of this member",
};
inline constexpr CommandHelp kTagsUnset{
    .text = kTags,
    .group = CommandGroup::Act,
    .operands = "K...",
    .summary = "removes tags of this member",
};
inline constexpr CommandHelp kTagsReset{
    .text = kTags,
    .group = CommandGroup::Act,
    .summary = "undoes all changes made with `tags set` and `tags unset`",
};

inline constexpr std::string_view kKeys =
    R"(Usage: memberctl keys rotate [OPTION]...
       memberctl keys list
       memberctl keys generate DIR
       memberctl keys use ID
       memberctl keys retire ID [OPTION]...

With an encryption key, members encrypt their traffic, and only machines that have the key can join.
All machines have a copy of the same keyring, which is a folder: /etc/memberd/keys after `memberctl
setup`, or the DIR of memberd --keys. (For shard keys, see `memberctl help ring`.)

rotate replaces the key on all machines, without downtime. Run it on any one of them.
list shows which members use and accept each key. You can ask any agent.
generate makes a key, and the folder if it is missing. The first key of a folder is used at once;
later keys are only accepted until you run `keys use`.

If a tool such as Ansible distributes the key files, rotate in steps. Finish each step on all
machines before you begin the next:
  1.  memberctl keys generate DIR, on one machine. Copy the new file to the others. systemctl reload
      memberd makes an agent read its keys again.
  2.  memberctl keys use NEW, once `keys list` says that all members accept it
  3.  memberctl keys retire OLD. Refuses while a member still uses it.

A machine that was down meanwhile can rejoin with the old key while the other members accept it.

Examples
  memberctl keys rotate
  memberctl keys list
)";

inline constexpr CommandHelp kKeysGenerate{
    .text = kKeys,
    .group = CommandGroup::Encryption,
    .operands = "DIR",
    .summary = "makes an encryption key for the cluster",
};
inline constexpr CommandHelp kKeysList{
    .text = kKeys,
    .group = CommandGroup::Encryption,
    .summary = "which members use and accept each encryption key",
};
inline constexpr CommandHelp kKeysUse{
    .text = kKeys,
    .group = CommandGroup::Encryption,
    .operands = "ID",
    .summary = "makes this machine encrypt with this key",
};

inline constexpr CommandHelp kRotate{
    .text = R"(Usage: memberctl keys rotate [OPTION]...

Generates a new encryption key, and switches all machines to it without downtime. Run it on any one
machine, as root. If a rotation is already under way, this only shows its progress.

{keys rotate}

A machine that is down gets the new key when it comes back. Members accept the old key until then,
but for 7 days at most. After that, the machine needs an invitation: `memberctl help invite`. To
drop the old key sooner: memberctl forget NAME

With --leaked, the exit code is 1 if a trusted member hasn't confirmed that it has retired the old
key. The message names it.

A rotation can't be rolled back. If you don't trust the new key, rotate again.

Refuses, and changes nothing, if a member can't take part, or if this machine sees fewer than half
of the other members.

Examples
  memberctl keys rotate
  memberctl keys rotate --leaked
)",
    .group = CommandGroup::Encryption,
    .summary = "changes the encryption key on all machines",
    .is_first_of_group = true,
};

inline constexpr CommandHelp kRetire{
    .text = R"(Usage: memberctl keys retire ID [OPTION]...

Makes this machine refuse an encryption key from now on. Refuses to do so while a member still uses
the key.

{keys retire}

`memberctl keys rotate` retires the old key automatically.

Examples
  memberctl keys retire 4be1c0de
)",
    .group = CommandGroup::Encryption,
    .operands = "ID",
    .summary = "makes this machine refuse this key from now on",
};

inline constexpr CommandHelp kServices{
    .text = R"(Usage: memberctl services [SERVICE] [OPTION]...

Lists all services: how many instances are ready, how many ended within the last hour, and where
they run. With SERVICE, lists its instances, with the addresses where other machines reach them.
--format json prints an array of instances.

{services}

UNREACHED counts the instances that this machine avoids, for one of two reasons: the instance's
member answers other members but not this one, or requests from this machine fail on that instance
and succeed on others (outlier ejection). Local programs send such an instance no new requests, and
JSON shows it as draining. At most half of a service's instances are ejected.

Exit code 1 if no member offers SERVICE, or if this machine's share has no instance of it.

Examples
  memberctl services
  memberctl services web --format json | jq -r '.[] | select(.state == "ready") | .address'
)",
    .group = CommandGroup::Services,
    .operands = "[SERVICE]",
    .summary = "which services there are, and where",
};

inline constexpr CommandHelp kDrain{
    .text = R"(Usage: memberctl drain SERVICE [OPTION]...

The instances of SERVICE on this machine get no new requests, but finish those in flight. They keep
their shard keys. `memberctl ready SERVICE` ends the drain. A passing health check doesn't, nor does
a restart of the agent.

{drain}

Exit code 1 if no instance of SERVICE runs on the machine.

Examples
  memberctl drain web --for 10m --reason "kernel update"
  memberctl drain web --member cedar --for 2h --reason "hangs"
)",
    .group = CommandGroup::Services,
    .operands = "SERVICE",
    .summary = "the instances on this machine get no new requests",
};

inline constexpr CommandHelp kReady{
    .text = R"(Usage: memberctl ready SERVICE

Ends `memberctl drain`: the instances of SERVICE on this machine get requests again. If an instance
still isn't ready, for example because a health check fails, the command says why.

{ready}

Exit code 1 if no instance of SERVICE runs on the machine.

Examples
  memberctl ready web
)",
    .group = CommandGroup::Services,
    .operands = "SERVICE",
    .summary = "they get requests again",
};

inline constexpr CommandHelp kWatch{
    .text = R"(Usage: memberctl watch [OPTION]... -- COMMAND [ARGUMENT]...

Runs COMMAND now, and again whenever something changes, until you press Ctrl-C. COMMAND gets the
current state on its standard input, as JSON: what `memberctl members` prints, or `memberctl
services SERVICE`.

Changes that come close together cause a single run, and runs never overlap. A failed run is retried
after a pause. After the agent restarts, COMMAND doesn't run until the agent knows the other members
again.

{watch}

Examples
  memberctl watch -- sh -c 'jq length > /run/members'
  # If you installed the tar file, replace /usr with /opt/memberd.
  memberctl watch --wait --service web -- /usr/share/memberd/examples/haproxy-servers \
      /run/haproxy/admin.sock web
)",
    .group = CommandGroup::Services,
    .operands = "-- COMMAND...",
    .summary = "runs a command whenever something changes",
};

inline constexpr CommandHelp kSetup{
    .text = R"(Usage: memberctl setup [OPTION]...

Configures the memberd service of this machine, starts it, and waits until it is in the cluster.
Changes only the settings that you name in /etc/memberd/memberd.toml, and saves the old file as
memberd.toml.old. If the machine's address has changed, run `setup` without options. If the agent
runs with these settings already, `setup` restarts nothing, and says so. Needs root.

{setup}

The members encrypt their traffic, and only machines with the cluster's encryption keys can join.
These are in /etc/memberd/keys. The first machine generates them, and `memberctl invite` passes them
to each new machine. For machines that join without an operator, see `memberctl export`.

Examples
  memberctl setup --cluster prod
  memberctl setup --join store-1.example.org
  memberctl setup --join /root/memberd.secret --ephemeral 5m
  memberctl setup --store
)",
    .group = CommandGroup::Other,
    .summary = "puts this machine into a cluster, and starts its agent",
};

inline constexpr CommandHelp kInvite{
    .text = R"(Usage: memberctl invite [OPTION]...

Prints the command that lets one new machine into the cluster. The invitation works once, within an
hour, and only while this agent keeps running. It gives that machine the cluster's encryption keys,
so keep it secret. Needs root.

{invite}

All members see each invitation, and who has used it, in `memberctl events` and with --list.

Examples
  memberctl invite
  memberctl invite | ssh root@elm memberctl setup --join -
)",
    .group = CommandGroup::Other,
    .summary = "prints the command that lets one new machine in",
};

inline constexpr CommandHelp kExport{
    .text = R"(Usage: memberctl export [OPTION]...

Prints one secret with which any number of machines can join: the cluster's name, its seeds, its
timing profile and phi_threshold, its encryption keys and the credentials for its lease store. It
works until the next key rotation. `memberctl setup --join` reads it from a file or from standard
input. Needs root.

{export}

Examples
  memberctl export --seed memberd.example.org
  memberctl export | ssh root@elm memberctl setup --join -
)",
    .group = CommandGroup::Other,
    .summary = "prints a secret with which machines join without an operator",
};

inline constexpr CommandHelp kVersion{
    .text = R"(Usage: memberctl version

Prints the versions of memberctl and of the agent.

Examples
  memberctl version
  memberctl version --format json
)",
    .group = CommandGroup::Other,
    .summary = "the versions of memberctl and of the agent",
};

inline constexpr CommandHelp kHelp{
    .text = R"(Usage: memberctl help [COMMAND]

Lists all commands, or the options and examples of one command. On a machine that is in no cluster,
`memberctl` alone lists those that you need first.

{help}

Examples
  memberctl help members
  memberctl help ring plan
)",
    .group = CommandGroup::Other,
    .operands = "[COMMAND]",
    .summary = "this text, or the options and examples of one command",
};

}  // namespace memberd::ctl
