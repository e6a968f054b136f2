#include "membership/servers/consul/consul_own_documents.hpp"

#include <algorithm>
#include <utility>

#include <nlohmann/json.hpp>

#include "membership/local_api/json_fields.hpp"
#include "membership/servers/consul/consul_checks.hpp"
#include "membership/servers/consul/consul_documents.hpp"

namespace memberd::consul {

Document results_of(const Document& results, const std::string& file) {
    const auto found = std::ranges::find_if(
        results, [&file](const auto& result) { return text_at(result, "source") == file; });
    return found == results.end() ? Document() : array_at(*found, "checks");
}

Document with_registered_services(Document known, const RegisteredByFile& registrations) {
    for (const auto& [file, registration] : registrations) {
        if (registration.contains("IsOfNode") || registration.contains("Node")) {
            continue;
        }
        const auto id = registration["ID"].get<std::string>();
        if (!known.contains(id)) {
            known[id] = {{"ID", id},
                         {"Service", registration["Name"]},
                         {"Tags", Document::array()},
                         {"Address", ""},
                         {"TaggedAddresses", Document::object()},
                         {"Meta", registration["Meta"]},
                         {"Port", registration["Port"]},
                         {"Weights", {{"Passing", 1}, {"Warning", 1}}},
                         {"EnableTagOverride", false},
                         {"CreateIndex", 1},
                         {"ModifyIndex", 1}};
            known[id].update(registration.value("More", Document::object()));
        }
        known[id]["Tags"] = registration["Tags"];
        known[id]["Address"] = registration.value("Written", registration["Address"]);
    }
    return known;
}

Document with_registered_checks(Document known,
                                const RegisteredByFile& registrations,
                                const Document& results,
                                const Document& reports,
                                const std::string& node) {
    for (const auto& [file, registration] : registrations) {
        if (registration.contains("Node")) {
            continue;
        }
        const Document found = results_of(results, file);
        const Document& checks = registration["Checks"];
        const bool is_of_service = !registration.contains("IsOfNode");
        const std::string service = is_of_service ? registration["ID"].get<std::string>() : "";
        if (is_of_service && !checks.empty()) {
            known.erase("service:" + service);
        }
        for (std::size_t i = 0; i < checks.size(); ++i) {
            const auto id = checks[i]["CheckID"].get<std::string>();
            const Document result = i < found.size() ? found[i] : Document::object();
            Document check = check_document(node, id, checks[i].value("Name", id));
            check["Type"] = type_of(checks[i]);
            check["Notes"] = text_at(checks[i], "Notes");
            const std::string reason = text_at(result, "reason");
            check["Status"] = text_at(result, "result") != "passed" ? "critical"
                              : reason.empty()                      ? "passing"
                                                                    : "warning";
            check["Output"] = reason;
            check.update(reports.value(id, Document::object()));
            if (is_of_service) {
                check["ServiceID"] = service;
                check["ServiceName"] = registration["Name"];
                check["ServiceTags"] = registration["Tags"];
            }
            known[id] = std::move(check);
        }
    }
    return known;
}

}  // namespace memberd::consul
