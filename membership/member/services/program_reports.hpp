// What programs on this machine say about themselves, beside their instances: how their checks are,
// and why they can't serve. `memberctl checks` shows the first, and all members hear the second.
//
// Whoever has failed may be gone for good, such as a program that nobody starts again. So a failure
// lasts until the service works again, or is stopped properly, or for kFailureLasts.
// This class has no clock, no socket and no thread.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "detector/time.hpp"
#include "membership/document.hpp"

namespace memberd {

// A program that should serve here, and doesn't.
struct FailedProgram {
    enum class Kind : std::uint8_t {
        Turn,  // It runs on some machines at a time, so it may run on another one.
        Own,   // It should run here.
        Gone,  // It ended without a word. Perhaps somebody wanted that.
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
    std::uint32_t period_s = 0;  // It is due again so long after its begin.
};

class ProgramReports {
  public:
    static constexpr Duration kFailureLasts = std::chrono::hours(1);
    static constexpr std::size_t kFailuresMax = 64;
    static constexpr std::size_t kJobsMax = 256;
    // A job that hasn't ended here for three periods, and for this long, was removed or has moved.
    static constexpr Duration kJobLastsMin = std::chrono::hours(24);

    // The report of the program at the other end of a connection; see LOCAL_API.md section 6.
    void on_report(Instant now, int connection, Document report);
    // The connection has closed.
    void forget(int connection);

    // The process of an instance has ended, and had not said that it would.
    void note_end(Instant now, const std::string& service);
    // An instance of the service is there.
    void note_begin(Instant now, const std::string& service);

    // Forgets what is over. Call this now and then.
    void expire(Instant now);

    [[nodiscard]] std::vector<FailedProgram> failures() const;

    // The latest end of each job, by name and result.
    [[nodiscard]] const std::vector<EndedJob>& jobs() const { return jobs_; }

    [[nodiscard]] const std::map<int, Document>& all() const { return reports_; }

    // The service file that a connection speaks for. Empty: a program.
    [[nodiscard]] std::string source_of(int connection) const;

  private:
    struct Failure : FailedProgram {
        int connection = -1;       // who says it
        std::uint64_t before = 0;  // how often earlier processes have failed
        Instant back_at = kNever;  // since when an instance is there again
        Duration ran{};            // how long the one before was there
    };

    Failure* know(const std::string& service);
    void take_job(Instant now, const Document& job);

    std::map<int, Document> reports_;                       // by connection
    std::map<std::string, Failure, std::less<>> failures_;  // by service
    std::vector<EndedJob> jobs_;
};

// Why a report can't be accepted, as a sentence. Empty if it can. All members hear a part of it,
// and `memberctl checks` gets all reports in one answer, so a bad one would spoil the others.
std::string problem_of_report(const Document& report);

// How long a program must run before its failure is over. It had failed after `ran` before. So one
// that ends again and again isn't taken for well in between. After a run of a minute, the
// failure was a single one.
constexpr Duration proven_after(Duration ran) {
    return (ran < std::chrono::minutes(1) ? 2 * ran : Duration::zero()) + std::chrono::seconds(1);
}

}  // namespace memberd
