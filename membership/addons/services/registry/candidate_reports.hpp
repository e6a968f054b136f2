// What the supervisors of this machine report about their ability to take over a service.
//
// A supervisor that ends in order withdraws its report. One whose connection closes without that
// stays listed as ended, until another supervisor of that service reports. No clock or socket.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "membership/document.hpp"

namespace memberd {

// The field `candidacy` of a report (LOCAL_API.md, section 6).
struct CandidateReport {
    std::string service;
    std::string obstacle = {};       // why it couldn't take over; empty if it could
    std::string refused_write = {};  // the lease store's error
    std::uint32_t places = 0;        // its --active; 0: unknown
    bool reports_role = false;       // once a second, so that silence means a frozen supervisor
    bool renews_in_store = false;    // as with etcd, so it notices an outage of the store at once
    bool is_systemd_silent = false;  // of a holder or a hot standby; else that is the obstacle
    bool has_slow_writes = false;    // Its writes to the lease store keep taking too long.
    bool needs_force = false;        // It takes over only by `move --force`.
    bool has_ended = false;          // set by the agent

    bool operator==(const CandidateReport&) const = default;
};

class CandidateReports {
  public:
    static constexpr std::size_t kEndedMax = 256;

    void on_report(int connection, const Document& candidacy);
    void on_closed(int connection);

    // One for each service. Of several supervisors of a service, one without an obstacle counts.
    [[nodiscard]] std::vector<CandidateReport> all() const;

  private:
    std::map<int, CandidateReport> running_;        // by connection
    std::map<std::string, CandidateReport> ended_;  // by service
};

}  // namespace memberd
