// The commands for the lease store. Each run_...() returns its exit code.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "cli/commands/store_admin/discovery.hpp"
#include "detector/base/result.hpp"
#include "membership/addons/failover/store/store_address.hpp"

namespace memberd::store {

// `memberctl store check`: the service file of the store runs it on each machine, every 30 s.
// Checks this machine's etcd member, defragments it, and clears the NOSPACE alarm once there is
// room. `quota` is how large its file may be.
Status check_store(const ClusterFacts& facts, std::uint64_t quota);

// Whether this etcd member may defragment now, which blocks it for up to a minute. All members'
// files grow alike, so each of `ids` has a time slot: simultaneous pauses would lose the quorum.
bool may_defragment(std::vector<std::string> ids, const std::string& own, std::int64_t unix_s);

// `memberctl setup --store`: makes this machine a member of etcd. Idempotent.
int run_setup_store(ctl::Session& session);

int run_store(ctl::Session& session);
int run_store_assign(ctl::Session& session);
int run_store_backup(ctl::Session& session);
int run_store_restore(ctl::Session& session);
int run_store_check(ctl::Session& session);
int run_store_identify(ctl::Session& session);
int run_store_may_start(ctl::Session& session);

inline constexpr std::string_view kHelp =
    R"(Usage: memberctl store
       memberctl store backup FILE
       memberctl store restore [FILE]
       memberctl store assign NAME
       memberctl store check
       memberctl store identify
       memberctl store may-start

Shows the cluster's own lease store (etcd), which `run --active`, locks and leases need: which
machines run it, how many of them may fail, and what to do next. Exit code 1 if it doesn't work.

`memberctl setup --store` adds a machine to the lease store. The same command on another member
replaces a machine that is lost for good.

backup copies all data of the lease store to FILE. restore creates a new store on this machine from
FILE. Without FILE, restore uses this machine's own copy of the data: do that if the store has lost
its quorum for good. With /dev/null as FILE, it restores no backup. Before a restore, stop
everything that runs with --active, and stop the store on all other machines. Afterwards, run
`memberctl setup --store` on those machines again. The services that FILE or this machine's own copy
name stay switched off until `memberctl start`. The new store's fencing tokens exceed the old ones.

assign gives the name of a lock or service to this machine's cluster, as after the cluster's
renaming. A name belongs to the first cluster that has acquired it, and others can't use it. A
holder that runs isn't stopped.

check, identify and may-start are internal. The agent runs check every 30 s, and identify to learn
whether another member's address names the same store. systemd runs may-start before etcd: its exit
code is 1 on a clone of a machine whose etcd answers.

Examples
  memberctl setup --store
  memberctl store backup /var/backups/memberd-store
)";

// Writes the setting `store` of this machine's agent. Returns whether anything has changed.
using WriteSetting = std::function<Result<bool>(const std::string& address)>;

// `memberctl setup --store ADDRESS`: checks that store, and writes it into the configuration.
int run_setup_named_store(ctl::Session& session, const WriteSetting& write);

// Says whether this machine can use the store. `origin` is the setting or variable that names it.
int run_named_store(ctl::Session& session, const std::string& address, std::string_view origin);

// What to do before this version of etcd is upgraded; or nothing. Pure.
std::string advice_on_version(const std::string& version);

// Tests that a bucket's conditional writes are atomic. If an object store checks the condition
// first and writes later, two candidates could acquire one lease. 12 writers race to create and to
// replace an object, 200 times each; machines that test at the same time also race each other. Each
// of the two phases ends after `time_each`, so a slow or throttled bucket gets fewer races.
Status check_conditional_writes(const failover::S3Address& address,
                                const std::function<void(int percent)>& progress,
                                std::chrono::milliseconds time_each = std::chrono::seconds(22));

}  // namespace memberd::store
