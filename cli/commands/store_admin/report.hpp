// What `memberctl store` says: the members of etcd, their health, and what to do next.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "cli/commands/store_admin/admin.hpp"
#include "cli/commands/store_admin/discovery.hpp"
#include "cli/terminal/document.hpp"
#include "cli/terminal/table.hpp"

namespace memberd::store {

// What the supervisors report about their writes.
struct WriteFaults {
    std::string refusal;   // why the store doesn't work although it answers reads; may be empty
    std::string slowness;  // a warning with its remedy, in whole sentences; may be empty
};

struct Report {  // NOLINT(bugprone-exception-escape): see ClusterFacts
    ClusterFacts facts;
    std::vector<EtcdMember> etcd_members;  // empty: no voter answers
    std::map<std::string, Health> health;  // by member id; only those that answer
    std::vector<std::string> full;         // the ids of members that have no space left
    std::string problem;                   // why the store can't be used; empty: it works
    std::set<std::string> learners;        // that answer; only without a member list
    std::string warning;                   // WriteFaults::slowness

    [[nodiscard]] bool works() const { return problem.empty() && full.empty(); }
};

// Asks all machines of the store. Takes up to 2 s for each that doesn't answer.
Report inspect_store(const ClusterFacts& facts, const WriteFaults& writes = {});

// What an alarm of etcd means, and what to do, without a full stop.
std::string alarm_text(const std::string& alarm);

// Asks the agent. This command never writes itself, because a monitor may have read-only
// credentials.
Result<WriteFaults> find_write_faults(ctl::Session& session);

// The status of one etcd member, which answers even without a leader.
Result<Health> ask_health(const std::string& endpoint, const ClusterFacts& facts);

// One or two sentences each: the lease store's state, and what the operator should do next. Pure.
std::string state_sentence(const Report& report);
std::string next_sentence(const Report& report);  // empty: nothing

std::string report_text(const Report& report, const ctl::Look& look);
Document report_document(const Report& report);

}  // namespace memberd::store
