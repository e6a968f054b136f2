// Which failures of `lock --once` jobs this member announces.
//
// Each agent whose programs have seen a failure announces it, so that it outlasts the machine on
// which the job ran. A later success or a dismissal may happen on any machine. That machine's agent
// announces it in the tag kSettledJobsTag, and the others then withdraw the failure for good.
//
// No clock, socket, thread or file.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "membership/addons/services/registry/program_reports.hpp"
#include "membership/addons/status/declarations.hpp"
#include "membership/member/core/shared_view.hpp"

namespace memberd {

// Words such as "90b1e5ac3f6d2871:1766423012": the hash of a job's name, and the end of its latest
// failure that no longer counts.
inline constexpr const char* kSettledJobsTag = "memberd-settled-jobs";

// The value of that tag. Empty: the member needs none.
std::string settled_jobs_text(const ReportedJobs& reported);

class FailedJobs {
  public:
    // Reads the members' tags only while this member announces a failure.
    void observe(const ReportedJobs& reported, const SharedMembers& members);

    [[nodiscard]] const std::vector<MemberFinding>& findings() const { return findings_; }

  private:
    std::map<std::string, std::uint64_t> withdrawn_;  // ReportedJob::ended_s, by job
    std::vector<MemberFinding> findings_;
};

}  // namespace memberd
