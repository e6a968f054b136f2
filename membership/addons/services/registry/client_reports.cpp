#include "membership/addons/services/registry/client_reports.hpp"

#include <utility>

#include <nlohmann/json.hpp>

#include "membership/addons/services/registry/service_request.hpp"
#include "membership/local_api/json_fields.hpp"

namespace memberd {
namespace {

// Programs send reports too, so these may have any form.
std::vector<std::size_t> reported_checks(const Document& report) {
    std::vector<std::size_t> indexes;
    const Document& checks = array_at(report, "checks");
    for (std::size_t i = 0; i < checks.size(); ++i) {
        if (checks[i].contains("reported")) {
            indexes.push_back(i);
        }
    }
    return indexes;
}

}  // namespace

void ClientReports::set(const std::string& source, std::vector<std::string> problems) {
    if (problems.empty()) {
        problems_.erase(source);
    } else {
        problems_[source] = std::move(problems);
    }
}

const std::string* ClientReports::find(const Document& report, std::size_t index) const {
    const auto found = problems_.find(text_at(report, "source"));
    return found != problems_.end() && index < found->second.size() ? &found->second[index]
                                                                    : nullptr;
}

std::optional<std::string> ClientReports::problem_in(const Document& report) const {
    const std::size_t count = reported_checks(report).size();
    for (std::size_t i = 0; i < count; ++i) {
        const std::string* const problem = find(report, i);
        if (problem == nullptr) {
            return std::nullopt;
        }
        if (!problem->empty()) {
            return *problem;
        }
    }
    return "";
}

Document ClientReports::completed(Document report) const {
    const std::vector<std::size_t> indexes = reported_checks(report);
    for (std::size_t i = 0; i < indexes.size(); ++i) {
        const std::string* const problem = find(report, i);
        Document& check = report["checks"][indexes[i]];
        check["result"] = problem == nullptr ? "none" : problem->empty() ? "passed" : "failed";
        check["reason"] = problem == nullptr ? "" : *problem;
    }
    return report;
}

}  // namespace memberd
