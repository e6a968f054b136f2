// Which failures of `lock --once` jobs this member announces.
//
// Each agent whose programs have seen a failure announces it, so that it outlasts the machine on
// which the job ran. A later success or a dismissal may happen on any machine. That machine's agent
// announces it in the tag kSettledJobsTag, and the others then withdraw the failure for good. The
// agent saves both, because no program may read the job's records again before the job is due.
//
// No clock, socket, thread or file.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "membership/addons/services/registry/program_reports.hpp"
#include "membership/addons/status/declarations.hpp"
#include "membership/member/core/shared_view.hpp"

namespace memberd {

// Words such as "90b1e5ac3f6d2871:1766423012": the hash of a job's name, and the end of its latest
// failure that no longer counts.
inline constexpr const char* kSettledJobsTag = "memberd-settled-jobs";

class FailedJobs {
  public:
    // Reads a line of take_unsaved(). False if it is malformed.
    bool restore(std::string_view line, const Moment& now);
    // What to save for restore(). Nothing if no result has changed since the last call.
    std::optional<std::string> take_unsaved(const Moment& now);

    // Reads the members' tags only while this member announces a failure.
    void observe(Instant now, const ReportedJobs& reported, const SharedMembers& members);

    // The value of kSettledJobsTag. Empty: the member needs none.
    [[nodiscard]] std::string settled_text() const;

    [[nodiscard]] const std::vector<MemberFinding>& findings() const { return findings_; }

  private:
    void merge(const std::string& name, const ReportedJob& job);

    ReportedJobs jobs_;
    bool is_unsaved_ = false;
    std::vector<MemberFinding> findings_;
};

}  // namespace memberd
