// The results of checks that clients of Consul's API report themselves, such as TTL checks.
//
// Such a service has a service file, which the helper process registers. The helper doesn't run
// these checks, but only lists them as `reported`; the agent gets their results from the API.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "membership/document.hpp"

namespace memberd {

class ClientReports {
  public:
    // `problems` has a text for each client-reported check of the service file `source`, empty if
    // the check passes. An empty list removes the file's entry.
    void set(const std::string& source, std::vector<std::string> problems);

    // Why the first reported check in the helper's `report` about a service file fails
    // (LOCAL_API.md section 6). Empty if all pass; nothing if their results aren't known yet.
    [[nodiscard]] std::optional<std::string> problem_in(const Document& report) const;
    // Fills the results of the reported checks into the helper's report.
    [[nodiscard]] Document completed(Document report) const;

  private:
    // The result of the reported check with this index. Null if it isn't known.
    [[nodiscard]] const std::string* find(const Document& report, std::size_t index) const;

    std::map<std::string, std::vector<std::string>> problems_;  // by source
};

}  // namespace memberd
