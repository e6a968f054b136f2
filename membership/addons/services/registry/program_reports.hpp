// What programs on this machine report about themselves: the results of their health checks, which
// `memberctl checks` shows, and why they can't serve, which is announced to all members.
//
// A failed program may never be restarted. So the agent reports its failure even after its
// connection has closed, until the service works again, is stopped in order, or kFailureLasts has
// passed. This class has no clock, no socket and no thread.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "detector/base/time.hpp"
#include "membership/addons/services/registry/candidate_reports.hpp"
#include "membership/document.hpp"

namespace memberd {

// A program that should serve here, and doesn't.
struct FailedProgram {
    enum class Kind : std::uint8_t {
        Leased,  // It runs under a lease, so another machine may run it.
        Own,     // It should run here.
        Gone,    // It exited without a report, perhaps on purpose.
    };
    std::string service;
    Kind kind = Kind::Own;
    std::string reason;  // such as "exit code 3"
    std::uint64_t count = 1;
    Instant last_at;

    bool operator==(const FailedProgram&) const = default;
};

// A job that `memberctl lock --once` has run here.
struct EndedJob {
    std::string name;
    std::string result;  // "done" or "failed"
    Instant at;
    std::uint32_t period_s = 0;  // It is due again this long after it began.
};

// What a program has read in the lease store about the latest failure of a job.
struct ReportedJob {
    std::string failure;        // where, when and why. Empty: it no longer counts
    std::uint64_t ended_s = 0;  // orders the failures of a job
    Instant expires_at;

    // A report that is late replaces neither a newer failure nor the end of its own.
    [[nodiscard]] bool replaces(const ReportedJob& known) const {
        return ended_s > known.ended_s || (ended_s == known.ended_s && failure.empty());
    }
};

using ReportedJobs = std::map<std::string, ReportedJob>;  // by job

// Why a supervisor of this machine no longer holds a service's lease.
struct EndedTerm {
    std::string service;
    std::string began;  // RFC 3339; tells the terms of a service apart
    std::string reason;
    Instant expires_at;  // kNever until the next expire()

    bool operator==(const EndedTerm&) const = default;
};

class ProgramReports {
  public:
    // The end of a term is announced only until each member has it in its history.
    static constexpr Duration kEndedTermLasts = std::chrono::minutes(1);
    static constexpr std::size_t kEndedTermsMax = 8;
    static constexpr Duration kFailureLasts = std::chrono::hours(1);
    static constexpr std::size_t kFailuresMax = 64;
    static constexpr std::size_t kJobsMax = 256;
    // The agent forgets a job that hasn't finished here for three of its periods, and at least for
    // this long, because the job was probably removed or has moved.
    static constexpr Duration kJobLastsMin = std::chrono::hours(24);

    // The report of the program at the other end of a connection; see LOCAL_API.md section 6.
    void on_report(Instant now, int connection, Document report);
    void forget(int connection);

    // The process of an instance has exited without announcing it.
    void note_end(Instant now, const std::string& service);
    // An instance of the service has registered.
    void note_begin(Instant now, const std::string& service);

    // Forgets expired jobs, terms and failures. Call this periodically.
    void expire(Instant now);

    [[nodiscard]] std::vector<FailedProgram> failures() const;

    [[nodiscard]] const CandidateReports& candidates() const { return candidates_; }

    // The latest end of each job, by name and result.
    [[nodiscard]] const std::vector<EndedJob>& jobs() const { return jobs_; }

    [[nodiscard]] const ReportedJobs& job_results() const { return job_results_; }

    // Newest first.
    [[nodiscard]] const std::vector<EndedTerm>& ended_terms() const { return ended_terms_; }

    [[nodiscard]] const std::map<int, Document>& all() const { return reports_; }

    // The service file that a connection has registered. Empty for a program's own connection.
    [[nodiscard]] std::string source_of(int connection) const;

  private:
    struct Failure : FailedProgram {
        int connection = -1;       // that reports the failure
        std::uint64_t before = 0;  // how often earlier processes have failed
        Instant back_at = kNever;  // when an instance registered again
        Duration ran{};            // how long the previous instance ran
    };

    Failure* find_or_add_failure(const std::string& service);
    void on_job_ended(Instant now, const Document& job);
    void on_job_result(Instant now, const Document& result);
    void on_term_ended(const Document& term, const std::string& reason);

    std::map<int, Document> reports_;                       // by connection
    std::map<std::string, Failure, std::less<>> failures_;  // by service
    std::vector<EndedJob> jobs_;
    ReportedJobs job_results_;
    std::vector<EndedTerm> ended_terms_;
    CandidateReports candidates_;
};

// Why a report is refused, as a sentence; empty if it is accepted. `memberctl checks` gets all
// reports in one answer, so a single malformed report would make that answer unreadable.
std::string problem_of_report(const Document& report);

// How long a restarted program must run before its failure is cleared: about twice `ran`, the
// length of its previous run, so that a crash loop never looks healthy. After a run of a minute or
// more, the failure was isolated, and a second is enough.
constexpr Duration proven_after(Duration ran) {
    return (ran < std::chrono::minutes(1) ? 2 * ran : Duration::zero()) + std::chrono::seconds(1);
}

}  // namespace memberd
