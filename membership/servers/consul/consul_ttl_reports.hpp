// The latest result that a client has reported for each TTL check.
//
// A report turns critical once it is older than its check's TTL. Saved reports survive a restart of
// the agent, but not a reboot, which has ended the programs that sent them. A `check` is an element
// of a registration's `Checks`. This class has no lock: Registrations guards it.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "detector/base/time.hpp"
#include "membership/config/saved_files.hpp"
#include "membership/document.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd::consul {

class TtlReports {
  public:
    struct Report {
        Instant at;
        std::string status;  // passing, warning or critical
        std::string output;
        // The first output since the check has this status. The cluster gets no later one, because
        // each new text is an event on every member.
        std::string first_output = output;

        [[nodiscard]] std::string problem() const;
    };

    TtlReports(const std::string& runtime_dir, SavedFiles& files);

    // Records a client's report. `status` is passing, warning or critical.
    void record(const Document& check, const std::string& status, const std::string& output);
    // Gives a first report to each check that is registered as passing, and has none yet.
    void add_initial(const Document& registration);
    // Drops the report of each check for whose CheckID `is_removed` returns true.
    void drop_if(const std::function<bool(const std::string&)>& is_removed);

    // A TTL check's latest report, or "critical" once that has expired. Nothing before the first
    // report.
    [[nodiscard]] std::optional<Report> report_of(const Document& check) const;
    // For each check of the registration that clients report, why it fails, or "" if it passes.
    [[nodiscard]] std::vector<std::string> problems_in(const Document& registration) const;

    // Returns the document that the caller has to write to disk. restore() loads that document.
    [[nodiscard]] Document save();
    void restore(const Document& saved);

    // When save() or restore() was last called.
    [[nodiscard]] const Moment& saved_at() const { return saved_at_; }

  private:
    const std::uint64_t machine_boot_;       // saved with each report
    std::map<std::string, Report> reports_;  // by CheckID
    Moment saved_at_;
};

}  // namespace memberd::consul
