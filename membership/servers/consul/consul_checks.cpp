#include "membership/servers/consul/consul_checks.hpp"

#include <algorithm>
#include <array>
#include <cctype>
#include <tuple>
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "gossip/wire/endpoint.hpp"
#include "membership/addons/services/check_helper.hpp"
#include "membership/config/duration.hpp"
#include "membership/local_api/reason_codes.hpp"

namespace memberd::consul {
namespace {

// The first unsupported setting of a check. It is refused rather than ignored, because the check
// would then test something else than its author meant.
std::string strange_setting(const Document& check) {
    const std::string key =
        first_used(check, {"Args", "Script", "ScriptArgs", "DockerContainerID", "AliasService",
                           "AliasNode", "H2PING", "UDP", "OSService", "Header", "Body",
                           "TLSServerName", "GRPCUseTLS", "TCPUseTLS"});
    const std::string method = text_at(check, "Method");
    return key.empty() && !method.empty() && method != "GET" ? "Method" : key;
}

constexpr std::array<std::pair<const char*, const char*>, 3> kTargets{
    {{"HTTP", "http"}, {"TCP", "tcp"}, {"GRPC", "grpc"}}};

// The Definition by which to run an agentless node's check. Null if clients report its status.
Document definition_of(const Document& check) {
    const Document* const definition = value_at(check, "Definition");
    return definition != nullptr && definition->is_object() && !type_of(*definition).empty()
               ? *definition
               : Document();
}

// As in Consul, a check begins as critical.
std::string status_of(const Document& check) {
    const std::string status = text_at(check, "Status");
    return status.empty() ? "critical" : status;
}

}  // namespace

Error bad_input(std::string sentence) {
    return Error{ErrorCode::BadInput, std::move(sentence)};
}

Error not_supported(std::string_view what) {
    return bad_input(fmt::format("memberd doesn't support {}", what));
}

const Document* value_at(const Document& map, std::string_view key) {
    const auto plain = [](std::string_view text) {
        std::string result;
        for (const char c : text) {
            if (c != '_') {
                result += static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
            }
        }
        return result;
    };
    for (const auto& [name, value] : map.items()) {
        if (!value.is_null() && plain(name) == plain(key)) {
            return &value;
        }
    }
    return nullptr;
}

std::string text_at(const Document& map, std::string_view key) {
    const Document* const value = value_at(map, key);
    return value != nullptr && value->is_string() ? value->get<std::string>() : "";
}

std::string first_used(const Document& map, std::initializer_list<const char*> keys) {
    const auto* const found = std::ranges::find_if(keys, [&map](const char* key) {
        const Document* const value = value_at(map, key);
        const bool is_empty_text =
            value != nullptr && value->is_string() && text_at(map, key).empty();
        return value != nullptr && !value->empty() && !is_empty_text && *value != false;
    });
    return found == keys.end() ? "" : *found;
}

Result<Document> checks_in(const Document& body, const std::string& id, const std::string& name) {
    Document checks = Document::array();
    if (const Document* check = value_at(body, "Check"); check != nullptr && !check->empty()) {
        checks.push_back(*check);
    }
    if (const Document* list = value_at(body, "Checks"); list != nullptr && list->is_array()) {
        checks.insert(checks.end(), list->begin(), list->end());
    }
    for (std::size_t i = 0; i < checks.size(); ++i) {
        if (!checks[i].is_object()) {
            return bad_input("a check must be an object");
        }
        const std::string given = text_at(checks[i], "CheckID");
        const std::string label = text_at(checks[i], "Name");
        const std::string usual =
            checks.size() == 1 ? "service:" + id : fmt::format("service:{}:{}", id, i + 1);
        Document check{{"CheckID", given.empty() ? usual : given},
                       {"Name", label.empty() ? usual_check_name(name) : label}};
        for (const auto& [key, value] : checks[i].items()) {
            if (value_at(check, key) == nullptr) {
                check[key] = value;
            }
        }
        checks[i] = std::move(check);
    }
    return checks;
}

std::string usual_check_name(const std::string& service) {
    return fmt::format("Service '{}' check", service);
}

bool is_status(std::string_view text) {
    return text == "passing" || text == "warning" || text == "critical";
}

std::string type_of(const Document& check) {
    const auto* const found = std::ranges::find_if(
        kTargets, [&check](const auto& target) { return !text_at(check, target.first).empty(); });
    return found != kTargets.end() ? found->second : text_at(check, "TTL").empty() ? "" : "ttl";
}

Document description_of(const Document& registration) {
    const auto usual_id = "service:" + registration["ID"].get<std::string>();
    const std::string usual_name = usual_check_name(registration["Name"].get<std::string>());
    const bool is_external = registration.contains("Node");
    Document described = Document::array();
    for (const Document& check : registration["Checks"]) {
        Document told = Document::object();
        const Document definition = is_external ? definition_of(check) : check;
        for (const auto& [key, value, usual] :
             {std::tuple("CheckID", text_at(check, "CheckID"), usual_id),
              {"Name", text_at(check, "Name"), usual_name},
              {"Type", type_of(definition), std::string()}}) {
            if (value != usual || (is_external && !value.empty())) {
                told[key] = value;
            }
        }
        if (is_external && definition.is_null()) {
            told["Status"] = status_of(check);
        }
        for (const char* const key : {"Notes", "Output"}) {
            if (is_external && !text_at(check, key).empty()) {
                told[key] = text_at(check, key);
            }
        }
        described.push_back(std::move(told));
    }
    return described.size() > 1 && !is_external ? Document() : described;
}

std::string report_in(const std::string& reason) {
    // Strip the agent's prefixes from a TTL check's output. The second appears with the service
    // files of 0.3.0, whose checks poll answer_older_file() over HTTP.
    const std::string_view report =
        without_wording(ReasonCode::LegacyReport, without_wording(ReasonCode::CheckFails, reason));
    return reason_code(ReasonField::Check, report) == ReasonCode::NoReport ? ""
                                                                           : std::string(report);
}

namespace {

// As in Consul, a check without a Timeout gets 10 s, whatever its interval.
constexpr const char* kUsualTimeout = "10s";
// An HTTP check that gets status 429 only warns: the service is busy, and still gets requests.
constexpr std::int64_t kTooManyRequests = 429;

// Copies a Consul check's interval, timeout, and failure and success thresholds to a service file.
Status add_limits(const Document& check, toml::table& table) {
    for (const auto& [key, name] :
         {std::pair("Interval", "every"), std::pair("Timeout", "timeout")}) {
        const std::string text = text_at(check, key);
        const auto time = text.empty() ? std::nullopt : parse_clamped_duration(text);
        if (!text.empty() && !time) {
            return bad_input(fmt::format("the {} \"{}\" of a check is no time", key, text));
        }
        if (time && *time > Duration::zero()) {
            table.insert_or_assign(
                name,
                fmt::format("{}ms", std::chrono::ceil<std::chrono::milliseconds>(
                                        std::max<Duration>(*time, std::chrono::milliseconds(100)))
                                        .count()));
        }
    }
    table.insert("timeout", kUsualTimeout);  // Keeps a timeout that is set already.
    table.insert("unhealthy_after", 1);
    for (const auto& [key, name] : {std::pair("FailuresBeforeCritical", "unhealthy_after"),
                                    std::pair("SuccessBeforePassing", "healthy_after")}) {
        if (const Document* count = value_at(check, key); count && count->is_number_unsigned()) {
            const std::uint64_t most = std::min(count->get<std::uint64_t>(), std::uint64_t{999});
            table.insert_or_assign(name, static_cast<std::int64_t>(most) + 1);
        }
    }
    return Status();
}

// Translates a Consul health check, except for its id, into the settings of a service file.
Result<toml::table> check_table(const Document& check) {
    if (const std::string key = strange_setting(check); !key.empty()) {
        return not_supported("a check with " + key);
    }
    if (const std::string status = text_at(check, "Status");
        !status.empty() && !is_status(status)) {
        return bad_input("the Status of a check must be passing, warning or critical");
    }
    if (const std::string limit = text_at(check, "DeregisterCriticalServiceAfter");
        !limit.empty() && !parse_clamped_duration(limit)) {
        return bad_input(
            fmt::format("DeregisterCriticalServiceAfter has the invalid duration \"{}\"",
                        limit));  // Clients of Consul look for `invalid duration`.
    }
    toml::table result;
    for (const auto& [key, name] : kTargets) {
        if (const std::string target = text_at(check, key); !target.empty()) {
            // A target such as ":80" means this machine.
            result.insert(name, target.starts_with(':') ? "localhost" + target : target);
        }
    }
    const std::string ttl = text_at(check, "TTL");
    if (result.size() + (ttl.empty() ? 0 : 1) != 1) {
        return not_supported("a check without exactly one of HTTP, TCP, GRPC and TTL");
    }
    if (!ttl.empty()) {
        if (!parse_clamped_duration(ttl)) {
            return bad_input(fmt::format("the TTL \"{}\" of a check is no time", ttl));
        }
        return toml::table{{"reported", true}};
    }
    if (const std::string url = text_at(check, "HTTP");
        !url.empty() && !url.starts_with("http://") && !url.starts_with("https://")) {
        return bad_input(fmt::format("\"{}\" is no URL", url));
    }
    std::string server = text_at(check, "TCP") + text_at(check, "GRPC");
    server.insert(0, server.starts_with(':') ? "localhost" : "");
    const auto address = split_host_port(server.substr(0, server.find('/')));
    if (!server.empty() && (!address || address->host.empty() || address->port == 0)) {
        return bad_input(
            fmt::format("a check needs an address such as 127.0.0.1:80, not \"{}\"", server));
    }
    if (!text_at(check, "HTTP").empty()) {
        result.insert("warning", kTooManyRequests);
        for (const auto& [key, name, value] : {std::tuple("DisableRedirects", "redirects", false),
                                               {"TLSSkipVerify", "any_certificate", true}}) {
            if (!first_used(check, {key}).empty()) {
                result.insert(name, value);
            }
        }
    }
    if (const Status added = add_limits(check, result); !added) {
        return added.error();
    }
    return result;
}

// The settings by which a Consul check runs: the check itself, or on an agentless node its
// Definition. Null if it has no Definition there, because clients report its status.
Document definition_in(const Document& registration, const Document& check) {
    return registration.contains("Node") ? definition_of(check) : check;
}

// The fixed health that a client has stated in a Consul registration: why the service fails, or ""
// if it passes. Nothing if the agent finds the health by running checks or probing the port.
std::optional<std::string> said_problem(const Document& registration) {
    const Document& checks = registration["Checks"];
    std::optional<std::string> problem;
    if (checks.empty() && registration["Port"] == 0U) {
        problem = "";
    }
    for (const Document& check : checks) {
        if (!definition_in(registration, check).is_null()) {
            continue;
        }
        const std::string output = text_at(check, "Output");
        problem = status_of(check) != "critical" ? problem.value_or("")
                  : output.empty()               ? "a client says so"
                                                 : output;
    }
    return problem;
}

}  // namespace

std::vector<std::string> reported_problems(
    const Document& registration, const std::function<std::string(const Document&)>& of_ttl) {
    std::vector<std::string> problems;
    for (const Document& check : registration["Checks"]) {
        if (const Document definition = definition_in(registration, check);
            !definition.is_null() && type_of(definition) == "ttl") {
            problems.push_back(of_ttl(check));
        }
    }
    if (auto said = said_problem(registration)) {
        problems.push_back(*std::move(said));
    }
    return problems;
}

Result<toml::array> check_tables(const Document& registration) {
    toml::array tables;
    for (const Document& check : registration["Checks"]) {
        const Document definition = definition_in(registration, check);
        if (definition.is_null()) {
            continue;
        }
        Result<toml::table> table = check_table(definition);
        if (!table) {
            return table.error();
        }
        tables.push_back(*std::move(table));
    }
    if (said_problem(registration)) {
        tables.push_back(toml::table{{"reported", true}});
    }
    if (tables.size() > CheckHelper::kChecksMax) {
        return bad_input(fmt::format("a service has at most {} checks, not {}",
                                     CheckHelper::kChecksMax, tables.size()));
    }
    return tables;
}

}  // namespace memberd::consul
