// Adds to Offers what only an agent does: it saves the instances for its next run, follows service
// files, and answers the operator's requests.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "membership/addons/services/check_helper.hpp"
#include "membership/addons/services/registry/offers.hpp"
#include "membership/config/saved_files.hpp"
#include "membership/member/core/core.hpp"
#include "membership/os/disk.hpp"

namespace memberd {

class OfferedServices {
  public:
    // `runtime_dir` survives a restart of the agent, but not one of the machine. `core` and `disk`
    // must outlive this object.
    OfferedServices(AgentCore& core,
                    Disk& disk,
                    std::shared_ptr<SavedFiles> saved_files,
                    const std::string& runtime_dir,
                    LocalServices services);

    // Restores the instances whose processes still run. Call this before the member announces
    // itself. For `was_announced`, see LocalServices::restore().
    void restore(bool was_announced);
    // Call this in each iteration.
    void advance();

    // Call this after a step of the wall clock.
    void clock_was_set() { offers_.programs.clock_was_set(core_.moment()); }

    // Begins to follow service files, or reads them again, as the configuration says now.
    void follow_files();

    // Shared with the threads of servers, which write such files.
    [[nodiscard]] const std::shared_ptr<CheckHelper>& files() const { return files_; }

    void on_complaint(const HeardComplaint& complaint) { offers_.on_complaint(complaint); }

    void serve_set(const Requester& requester, const local::Request& request);

    void serve_reported(const Requester& requester, const local::Request& request);

    // The answer to the request `checks`.
    [[nodiscard]] Document reports() const { return offers_.programs.reports(); }

    [[nodiscard]] const std::vector<EndedTerm>& ended_terms() const {
        return offers_.programs.ended_terms();
    }

    [[nodiscard]] const CandidateReports& candidates() const {
        return offers_.programs.candidates();
    }

    [[nodiscard]] std::vector<FailedProgram> failures() const {
        return offers_.programs.failures();
    }

    [[nodiscard]] const std::map<int, Document>& program_reports() const {
        return offers_.programs.program_reports();
    }

    [[nodiscard]] const Document* declared() const { return offers_.programs.declared(); }

    [[nodiscard]] const ReportedJobs& job_results() const { return offers_.programs.job_results(); }

    // The jobs that have ended on this machine, for the answer of the op `info`.
    [[nodiscard]] Document jobs(const Moment& now) const;

    [[nodiscard]] int fd() const { return offers_.programs.fd(); }

    [[nodiscard]] Instant next_deadline() const { return offers_.programs.next_deadline(); }

  private:
    void start_helper();
    void note_changes();
    // Notifies the helper process if the health checks that programs request have changed.
    void follow_checks();
    void save();

    AgentCore& core_;
    Disk& disk_;
    std::shared_ptr<SavedFiles> saved_files_;  // shared with the disk's thread
    SavedFile file_;
    std::uint64_t machine_boot_ = os_machine_boot();
    Offers offers_;
    std::shared_ptr<CheckHelper> files_;
    Document checks_ = Document::array();  // that programs want
    Instant next_helper_check_;
};

}  // namespace memberd
