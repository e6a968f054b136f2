#include "membership/servers/consul/consul_commands.hpp"

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "membership/local_api/parse_json.hpp"
#include "membership/os/os_clock.hpp"
#include "membership/servers/consul/consul_checks.hpp"
#include "membership/servers/consul/consul_documents.hpp"
#include "membership/servers/consul/consul_external.hpp"
#include "membership/servers/consul/consul_questions.hpp"

namespace memberd::consul {
namespace {

constexpr Duration kShownWithin = std::chrono::seconds(1);
constexpr Duration kLookAgain = std::chrono::milliseconds(10);

std::vector<std::string> sorted_texts(const Document& list) {
    auto texts = list.get<std::vector<std::string>>();
    std::ranges::sort(texts);
    return texts;
}

bool all_pass(const Document& checks, const std::string& service) {
    return std::ranges::all_of(checks, [&service](const Document& check) {
        return text_at(check, "ServiceID") != service || text_at(check, "Status") == "passing" ||
               text_at(check, "Type") == "maintenance";
    });
}

// True if queries return the service as the client has registered it.
bool is_shown(const std::string& id, Registrations& all, const OwnDocuments& own) {
    const Document expected = all.expected(id);
    const Document services = own.services("");
    const auto service = services.find(id);
    if (expected.is_null() || service == services.end()) {
        return expected.is_null() == (service == services.end());
    }
    const std::string status = text_at(expected, "Status");
    const Document checks = own.checks("");
    return (*service)["Port"] == expected["Port"] &&
           sorted_texts((*service)["Tags"]) == sorted_texts(expected["Tags"]) &&
           (status.empty() ||
            (all_pass(checks, id) == (status == "passing") &&
             all_pass(all.checks(checks, own.self), id) == (status == "passing")));
}

// Waits until queries show a change, because Consul's clients expect to read their own writes.
// Returns false on a timeout.
template <typename IsShown>
bool wait_until(const IsShown& is_shown_now) {
    const Instant end = os_now() + kShownWithin;
    while (os_now() < end) {
        if (is_shown_now()) {
            return true;
        }
        std::this_thread::sleep_for(kLookAgain);
    }
    return false;
}

HttpResponse result_of(const Status& done) {
    if (done) {
        return {200, "application/json", shared_text("")};
    }
    const ErrorCode code = done.error().code;
    const int status = code == ErrorCode::System ? 500 : code == ErrorCode::NotFound ? 404 : 400;
    return http_text(status, done.error().text);
}

std::optional<std::string> after(const std::string& path, std::string_view prefix) {
    return path.starts_with(prefix) && path.size() > prefix.size()
               ? std::optional(path.substr(prefix.size()))
               : std::nullopt;
}

// Serves the TTL checks of service files that 0.3.0 has written, until they are rewritten.
std::optional<HttpReply> answer_older_file(const HttpRequest& request,
                                           const std::shared_ptr<Registrations>& all) {
    if (const auto check = after(request.path, "/v1/agent/check/ttl/"); check && all) {
        return HttpWork([all, check = *check] {
            const std::string problem = all->problem_of(check);
            return problem.empty() ? http_text(200, "ok") : http_text(503, problem);
        });
    }
    if (request.path == "/v1/agent/check/failed") {
        return http_text(503, query_text(request, "output"));
    }
    return std::nullopt;
}

using Command = std::function<Registrations::Changed(Registrations&)>;

Command service_command(const HttpRequest& request) {
    if (request.path == "/v1/agent/service/register") {
        const bool replaces = request.query.contains("replace-existing-checks") &&
                              query_text(request, "replace-existing-checks") != "false";
        return [body = request.body, replaces](Registrations& all) {
            return all.put_service(
                body, replaces ? Registrations::Checks::Replace : Registrations::Checks::Keep);
        };
    }
    if (const auto id = after(request.path, "/v1/agent/service/deregister/")) {
        return [id = *id](Registrations& all) { return all.remove_service(id); };
    }
    return nullptr;
}

Command check_command(const HttpRequest& request) {
    constexpr std::string_view kPrefix = "/v1/agent/check/";
    if (request.path == "/v1/agent/check/register") {
        return [body = request.body](Registrations& all) { return all.put_check(body); };
    }
    if (const auto id = after(request.path, std::string(kPrefix) + "deregister/")) {
        return [id = *id](Registrations& all) { return all.remove_check(id); };
    }
    for (const auto& [word, status] : {std::pair("pass/", "passing"), std::pair("warn/", "warning"),
                                       std::pair("fail/", "critical")}) {
        if (const auto check = after(request.path, std::string(kPrefix) + word)) {
            return [check = *check, status = std::string(status),
                    note = query_text(request, "note")](Registrations& all) {
                return all.report(check, status, note);
            };
        }
    }
    if (const auto check = after(request.path, std::string(kPrefix) + "update/")) {
        Document body = parse_json(request.body);
        body = body.is_object() ? std::move(body) : Document::object();
        return [check = *check, status = text_at(body, "Status"), output = text_at(body, "Output")](
                   Registrations& all) { return all.report(check, status, output); };
    }
    return nullptr;
}

// Answers /v1/catalog/register and deregister, which change external nodes.
HttpReply change_catalog(const HttpRequest& request,
                         const OwnDocuments& own,
                         const std::shared_ptr<Registrations>& registrations) {
    const bool adds = request.path == "/v1/catalog/register";
    return HttpWork([registrations, own, adds, body = request.body]() -> HttpResponse {
        const Document parsed = parse_json(body);
        const std::string node = parsed.is_object() ? text_at(parsed, "Node") : "";
        const Document told = own.keeper(node);
        const std::string keeper = told.is_string() ? told.get<std::string>() : "";
        if (is_same_name(keeper, node) && !node.empty()) {
            return http_text(400, node + " has an agent. Only that one changes its services");
        }
        const Result<bool> changed =
            registrations->change_external(body, adds ? register_external : deregister_external);
        if (!changed) {
            return result_of(changed.error());
        }
        if (!*changed && !keeper.empty() && keeper != own.self) {
            return http_text(400, fmt::format("the agent of {} keeps {}: ask there", keeper, node));
        }
        const bool is_shown_now = wait_until([&] {
            return is_external_shown(registrations->external(node), own.node(node),
                                     own.node_checks(node));
        });
        std::vector<std::string> files;
        for (const auto& [file, registration] : registrations->external(node)) {
            files.push_back(file);
        }
        const Status settled = registrations->settle(files, is_shown_now);
        return settled ? http_json(true) : result_of(settled);
    });
}

// Answers /v1/agent/service/maintenance: drains this machine's instances of the service that has
// this ID, or makes them ready again.
HttpReply maintain(const HttpRequest& request,
                   const std::string& id,
                   const OwnDocuments& own,
                   const std::shared_ptr<Registrations>& registrations) {
    const std::string enable = query_text(request, "enable");
    if (enable != "true" && enable != "false") {
        return http_text(400, "the parameter `enable` must be true or false");
    }
    return HttpWork(
        [registrations, id, own, is_on = enable == "true", reason = query_text(request, "reason")] {
            const Document services = registrations->services(own.services(""));
            const auto service = services.find(id);
            if (service == services.end()) {
                return http_text(404, "Unknown service ID \"" + id + '"');
            }
            const Status done =
                registrations->maintain((*service)["Service"].get<std::string>(), is_on, reason);
            if (done) {
                const std::string check = std::string(kMaintenance) + id;
                wait_until([&] { return own.checks("").contains(check) == is_on; });
            }
            return result_of(done);
        });
}

}  // namespace

std::optional<HttpReply> answer_own(const HttpRequest& request,
                                    const OwnDocuments& own,
                                    const std::function<Document(Document)>& choose,
                                    const std::shared_ptr<Registrations>& registrations) {
    if (registrations && request.path == "/v1/agent/services") {
        return HttpWork([registrations, choose, known = own.services("")] {
            return http_json(choose(registrations->services(known)));
        });
    }
    if (registrations && request.path == "/v1/agent/checks") {
        return HttpWork([registrations, choose, known = own.checks(""), self = own.self] {
            return http_json(choose(registrations->checks(known, self)));
        });
    }
    return std::nullopt;
}

std::optional<HttpReply> answer_command(const HttpRequest& request,
                                        const OwnDocuments& own,
                                        const std::shared_ptr<Registrations>& registrations) {
    if (auto reply = answer_older_file(request, registrations)) {
        return reply;
    }
    const bool is_of_catalog =
        request.path == "/v1/catalog/register" || request.path == "/v1/catalog/deregister";
    if (request.method != "PUT" || !(is_of_catalog || request.path.starts_with("/v1/agent/"))) {
        return std::nullopt;
    }
    if (!registrations) {
        return http_text(403,
                         "this agent only tells; to let programs register services, set "
                         "consul_register = true in its configuration");
    }
    if (!request.is_from_here) {
        return http_text(403, "only programs on this machine may register services");
    }
    if (is_of_catalog) {
        return change_catalog(request, own, registrations);
    }
    if (const auto id = after(request.path, "/v1/agent/service/maintenance/")) {
        return maintain(request, *id, own, registrations);
    }
    Command command = service_command(request);
    command = command ? std::move(command) : check_command(request);
    if (!command) {
        return std::nullopt;
    }
    return HttpWork([registrations, own, command = std::move(command)] {
        const Registrations::Changed changed = command(*registrations);
        if (!changed) {
            return result_of(changed.error());
        }
        if (changed->empty()) {
            return result_of(Status());
        }
        const bool is_shown_now =
            wait_until([&] { return is_shown(*changed, *registrations, own); });
        return result_of(registrations->settle({Registrations::file_of(*changed)}, is_shown_now));
    });
}

}  // namespace memberd::consul
