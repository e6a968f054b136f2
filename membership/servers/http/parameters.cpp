#include "membership/servers/http/parameters.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

#include <fmt/format.h>

#include "detector/base/number.hpp"
#include "membership/config/words.hpp"

namespace memberd {
namespace {

struct QueryParameter {
    enum class Value : std::uint8_t {
        Service,
        Texts,  // The parameter may be repeated.
        Number,
        NumberFromOne,
        Flag,
    };

    std::string_view name;
    Value value = Value::Service;
    std::string_view needs = {};     // another parameter, without which this one has no effect
    std::string_view excludes = {};  // another parameter, beside which this one has no effect
};

struct QueryPath {
    std::string_view path;  // If it ends with a slash, a name follows.
    std::span<const QueryParameter> parameters = {};
    // With this parameter, the path ignores unknown ones.
    std::string_view is_lenient_with = {};
};

using QueryValue = QueryParameter::Value;

constexpr std::array kReadinessParameters{QueryParameter{"service"}};
constexpr std::array kDetailParameters{QueryParameter{"detail", QueryValue::Number}};
constexpr std::array kOwnerParameters{QueryParameter{"key", QueryValue::Texts},
                                      QueryParameter{"service"},
                                      QueryParameter{"copies", QueryValue::NumberFromOne}};
constexpr std::array kEventParameters{QueryParameter{"follow", QueryValue::Flag},
                                      QueryParameter{"service", QueryValue::Service, "follow"},
                                      QueryParameter{"last", QueryValue::Number, "", "follow"},
                                      QueryParameter{"since_s", QueryValue::Number, "", "follow"}};
constexpr std::array kTargetParameters{
    QueryParameter{"share"}, QueryParameter{"copies", QueryValue::NumberFromOne, "share"}};

// The web page, /metrics and /healthz aren't listed: no parameter changes what the agent sends.
constexpr std::array kQueryPaths{
    // A load balancer may add parameters of its own, and would take 400 for a failed instance.
    QueryPath{"/readyz", kReadinessParameters, "service"},
    QueryPath{"/v1/status"},
    QueryPath{"/v1/members"},
    QueryPath{"/v1/info"},
    QueryPath{"/v1/versions"},
    QueryPath{"/v1/why/"},
    QueryPath{"/v1/services", kDetailParameters},
    QueryPath{"/v1/ring", kDetailParameters},
    QueryPath{"/v1/overview", kDetailParameters},
    QueryPath{"/v1/owners", kOwnerParameters},
    QueryPath{"/v1/events", kEventParameters},
    QueryPath{"/v1/targets/agents", kTargetParameters},
    QueryPath{"/v1/targets/services", kTargetParameters},
};

std::string unknown_parameter_text(const QueryPath& path, const std::string& name) {
    constexpr std::size_t kQuotedBytesMax = 80;
    std::vector<std::string> known;
    for (const QueryParameter& parameter : path.parameters) {
        known.emplace_back(parameter.name);
    }
    const std::string suggestion = suggestion_for(name, known);
    return fmt::format("{} has no parameter \"{}\"{}", path.path, name.substr(0, kQuotedBytesMax),
                       !suggestion.empty() || known.empty()
                           ? suggestion
                           : fmt::format("; it has {}", fmt::join(known, ", ")));
}

// What the parameter's value must be. Empty if it is that.
std::string_view unmet_rule(QueryValue wanted, const std::string& value) {
    switch (wanted) {
        case QueryValue::Number:
            return parse_number<std::uint64_t>(value) ? "" : "a number";
        case QueryValue::NumberFromOne:
            return parse_number<std::uint64_t>(value).value_or(0) > 0 ? "" : "a number from 1";
        case QueryValue::Flag:
            return value.empty() || value == "1" || lower_case(value) == "true"
                       ? ""
                       : "empty, 1 or true";
        case QueryValue::Service:
            return value.empty() ? "the name of a service" : "";
        case QueryValue::Texts:
            break;
    }
    return "";
}

std::string problem_of_parameter(const HttpRequest& request,
                                 const QueryParameter& parameter,
                                 const std::string& value) {
    const auto count = [&request](std::string_view name) {
        return request.query.count(std::string(name));
    };
    if (parameter.value != QueryValue::Texts && count(parameter.name) > 1) {
        return fmt::format("{} may be given only once", parameter.name);
    }
    if (const std::string_view rule = unmet_rule(parameter.value, value); !rule.empty()) {
        return fmt::format("{} must be {}", parameter.name, rule);
    }
    if (!parameter.needs.empty() && count(parameter.needs) == 0) {
        return fmt::format("{} needs the parameter {}", parameter.name, parameter.needs);
    }
    if (!parameter.excludes.empty() && count(parameter.excludes) > 0) {
        return fmt::format("{} and {} exclude each other", parameter.name, parameter.excludes);
    }
    return "";
}

}  // namespace

std::string problem_of_query(const HttpRequest& request) {
    const auto* const path = std::ranges::find_if(kQueryPaths, [&request](const QueryPath& one) {
        return one.path.ends_with('/') ? request.path.starts_with(one.path)
                                       : request.path == one.path;
    });
    if (path == kQueryPaths.end()) {
        return "";
    }
    const bool is_lenient = !path->is_lenient_with.empty() &&
                            request.query.contains(std::string(path->is_lenient_with));
    std::string problem;
    for (const auto& [name, value] : request.query) {
        const auto known = std::ranges::find(path->parameters, name, &QueryParameter::name);
        // Clients add `_` to get past caches, and a stray & gives an empty name.
        const bool is_ignored = is_lenient || name == "_" || (name.empty() && value.empty());
        if (known == path->parameters.end() && !is_ignored) {
            // An unknown name comes first, because it may be the cause of the other problems.
            return unknown_parameter_text(*path, name);
        }
        if (known != path->parameters.end() && problem.empty()) {
            problem = problem_of_parameter(request, *known, value);
        }
    }
    return problem;
}

}  // namespace memberd
