#include "membership/servers/consul/consul_questions.hpp"

#include <algorithm>
#include <array>
#include <memory>
#include <optional>
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "membership/addons/services/consul_tags.hpp"
#include "membership/servers/consul/consul_answers.hpp"
#include "membership/servers/consul/consul_documents.hpp"
#include "membership/servers/consul/consul_filter.hpp"

namespace memberd::consul {
namespace {

// These Consul query parameters are ignored: all answers come from memory, and there are no ACLs.
constexpr std::array<std::string_view, 12> kIgnored{
    "stale", "consistent", "cached", "pretty", "token", "index",
    "wait",  "dc",         "leader", "wan",    "hash",  "merge-central-config"};

// The first parameter that would change the answer, if it were supported. Empty if there is none.
std::string unsupported_parameter(const HttpRequest& request, std::string_view supported) {
    for (const auto& [key, value] : request.query) {
        const bool is_known =
            std::ranges::contains(kIgnored, key) ||
            (" " + std::string(supported) + " ").find(" " + key + " ") != std::string::npos;
        if (!is_known && !value.empty()) {
            return key;
        }
    }
    return "";
}

bool is_true(const HttpRequest& request, const char* key) {
    const std::string value = query_text(request, key);
    return request.query.contains(key) && value != "0" && value != "false";
}

// A path of Consul's API. If `path` ends with a slash, a name follows, which becomes Choice::name.
struct Route {
    std::string_view path;
    std::variant<Find, List> source;
    std::string_view parameters;  // the supported ones, separated by spaces
    int status = 200;

    [[nodiscard]] bool is(std::variant<Find, List> other) const { return source == other; }
};

Document datacenters(const Snapshot& /*snapshot*/, const Scope& scope, const Choice& /*choice*/) {
    return Document::array({scope.datacenter});
}

// The key-value store is always empty. Blocking queries on it wait as they do in Consul.
Document no_key(const Snapshot& /*snapshot*/, const Scope& /*scope*/, const Choice& /*choice*/) {
    return {};
}

constexpr std::array kRoutes{
    Route{"/v1/catalog/nodes", nodes, "near filter node-meta"},
    Route{"/v1/catalog/services", services, "filter node-meta"},
    Route{"/v1/catalog/datacenters", datacenters, ""},
    Route{"/v1/catalog/node/", node, "filter"},
    Route{"/v1/catalog/service/", service, "tag near filter node-meta"},
    Route{"/v1/health/service/", service_health, "tag near passing filter node-meta"},
    Route{"/v1/health/checks/", service_checks, "filter node-meta"},
    Route{"/v1/health/node/", node_checks, "filter"},
    Route{"/v1/health/state/", checks_in_state, "filter node-meta"},
    Route{"/v1/agent/self", agent_self, ""},
    Route{"/v1/agent/members", agent_members, "filter"},
    Route{"/v1/agent/services", agent_services, "filter"},
    Route{"/v1/agent/checks", agent_checks, "filter"},
    Route{"/v1/status/leader", leader, ""},
    Route{"/v1/status/peers", peers, ""},
    Route{"/v1/kv/", no_key, "recurse keys raw separator", 404},
};

const Route* route_of(const std::string& path) {
    const auto* const found = std::ranges::find_if(kRoutes, [&path](const auto& one) {
        return one.path.ends_with('/') ? path.starts_with(one.path) && path.size() > one.path.size()
                                       : path == one.path;
    });
    return found == kRoutes.end() ? nullptr : found;
}

Choice choice_of(const HttpRequest& request, const Route& route, const std::string& self) {
    Choice choice;
    choice.name = request.path.substr(std::min(route.path.size(), request.path.size()));
    const auto [first, last] = request.query.equal_range("tag");
    std::transform(first, last, std::back_inserter(choice.tags),
                   [](const auto& parameter) { return parameter.second; });
    choice.only_passing = is_true(request, "passing");
    choice.near = query_text(request, "near") == "_agent" ? self : query_text(request, "near");
    return choice;
}

// The cache key of the request's answer.
std::string text_of(const HttpRequest& request) {
    std::string text = request.path;
    for (const char* key : {"tag", "near", "passing", "filter", "node-meta"}) {
        const auto [first, last] = request.query.equal_range(key);
        for (auto parameter = first; parameter != last; ++parameter) {
            text += fmt::format("\n{}={}", key, parameter->second);
        }
    }
    return text;
}

// The Question::subject of a query. With `near` it is empty, because the answer then also depends
// on another member's zone.
std::string subject_of(const Route& route,
                       const Choice& choice,
                       const std::optional<Filter>& filter) {
    if (!choice.near.empty()) {
        return "";
    }
    if (route.is(service) || route.is(service_health) || route.is(service_checks)) {
        return subject_of_service(choice.name);
    }
    if (route.is(node) || route.is(node_checks)) {
        return subject_of_node(choice.name);
    }
    // A filter of the services' names may read any field of their instances.
    return route.is(nodes) || (route.is(services) && !filter) ? kSubjectOfCatalog : "";
}

std::vector<std::pair<std::string, std::string>> node_meta_in(const HttpRequest& request) {
    std::vector<std::pair<std::string, std::string>> meta;
    const auto [first, last] = request.query.equal_range("node-meta");
    for (auto parameter = first; parameter != last; ++parameter) {
        const std::size_t colon = std::min(parameter->second.find(':'), parameter->second.size());
        meta.emplace_back(parameter->second.substr(0, colon),
                          parameter->second.substr(std::min(colon + 1, parameter->second.size())));
    }
    return meta;
}

// A sample entry of the route's answer with all possible fields, to validate a filter's fields.
Document sample_of(const Route& route) {
    constexpr const char* kAny = "any";  // As the state of /v1/health/state, it matches all checks.
    MemberInfo member;
    member.name = kAny;
    member.address = "127.0.0.1:1";
    ServiceInstance instance;
    instance.service = kAny;
    instance.tags = {{std::string(kMoreTag),
                      R"({"Locality": {"Region": "", "Zone": ""}, "TaggedAddresses": {}})"}};
    member.services = {instance};
    Snapshot snapshot;
    snapshot.view = std::make_shared<const SharedView>(View(1, 1, "", Members{{kAny, member}}));
    snapshot.lost_services = std::make_shared<const LostServices>();
    const Scope scope{kAny, kAny, ""};
    const auto source = route.is(services) ? service : route.source;
    const Document answer = std::holds_alternative<List>(source)
                                ? whole_list(std::get<List>(source), snapshot, scope, {kAny})
                                : std::get<Find>(source)(snapshot, scope, {kAny});
    const Document& entries = route.is(node) ? answer["Services"] : answer;
    return *entries.begin();
}

Document filtered(const Filter& filter, const Document& entries) {
    Document chosen = entries.is_object() ? Document::object() : Document::array();
    for (const auto& [key, entry] : entries.items()) {
        if (filter.accepts(entry)) {
            entries.is_object() ? void(chosen[key] = entry) : chosen.push_back(entry);
        }
    }
    return chosen;
}

// Both arguments must outlive the result.
AddPart filtering(const Filter& filter, const AddPart& add) {
    return [&](const ShownInstance& about, const MakeEntries& make) {
        add(about, [&] { return filtered(filter, make()); });
    };
}

Document answer_with(const Filter& filter,
                     Find find,
                     const Snapshot& snapshot,
                     const Scope& scope,
                     const Choice& choice) {
    if (find == services) {
        return service_names(filtered(filter, whole_list(service, snapshot, scope, choice)));
    }
    Document answer = find(snapshot, scope, choice);
    if (find == node && answer.is_object()) {
        answer["Services"] = filtered(filter, answer["Services"]);
        return answer;
    }
    return filtered(filter, answer);
}

}  // namespace

std::string query_text(const HttpRequest& request, const char* key) {
    const auto found = request.query.find(key);
    return found == request.query.end() ? "" : found->second;
}

std::variant<Question, HttpResponse> read_question(const HttpRequest& request,
                                                   const std::string& self) {
    const Route* const route = route_of(request.path);
    if (route == nullptr || (request.method != "GET" && request.method != "HEAD")) {
        return http_text(
            501, fmt::format("memberd doesn't support {} {}", request.method, request.path));
    }
    if (const std::string key = unsupported_parameter(request, route->parameters); !key.empty()) {
        return http_text(400, fmt::format("memberd doesn't support the parameter `{}` of {}", key,
                                          request.path));
    }
    const Choice choice = choice_of(request, *route, self);
    std::optional<Filter> filter;
    if (const std::string text = query_text(request, "filter"); !text.empty()) {
        const Result<Filter> parsed = Filter::parse(text);
        const auto problem = parsed ? parsed->problem_with(sample_of(*route)) : parsed.error().text;
        if (problem) {
            return http_text(400, *problem);
        }
        filter = *parsed;
    }
    const auto answer = [route, choice, filter, meta = node_meta_in(request)](
                            const Snapshot& snapshot, Scope scope, const Revisions& revisions,
                            const AnswerText& earlier) {
        scope.meta = meta;
        if (const Find* const find = std::get_if<Find>(&route->source)) {
            return AnswerText(filter ? answer_with(*filter, *find, snapshot, scope, choice)
                                     : (*find)(snapshot, scope, choice));
        }
        const auto list = [&](const AddPart& add) {
            std::get<List>(route->source)(snapshot, scope, choice,
                                          filter ? filtering(*filter, add) : add);
        };
        return AnswerText(list, revisions, earlier);
    };
    const auto choose = [filter](const Document& document) {
        return filter ? filtered(*filter, document) : document;
    };
    return Question{text_of(request), subject_of(*route, choice, filter), answer, choose,
                    route->status};
}

}  // namespace memberd::consul
