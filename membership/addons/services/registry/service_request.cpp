#include "membership/addons/services/registry/service_request.hpp"

#include <algorithm>
#include <array>
#include <initializer_list>
#include <string_view>
#include <utility>

#include <fmt/format.h>

#include "gossip/wire/messages.hpp"
#include "gossip/wire/service.hpp"
#include "membership/service_document.hpp"

namespace memberd {
namespace {

constexpr double kSecondsMax = 4'000'000.0;
constexpr std::size_t kPathBytesMax = 200;
constexpr std::size_t kProgramAddressesMax = 8;

std::string wrong_argument(const Document& request) {
    constexpr std::array<std::pair<const char*, std::string_view>, 6> kArguments{{
        {"port", "a number from 0 to 65535"},
        {"weight", "a number from 0 to 100"},
        {"hold", "a number of seconds"},
        {"state", "ready, draining or unhealthy"},
        {"number", "a number from 1"},
        {"tags", "an object whose values are texts"},
    }};
    for (const auto& [key, rule] : kArguments) {
        if (const Document* const value = value_of(request, key)) {
            const auto instance = instance_from_offer({{"service", "any"}, {key, *value}});
            if (!instance || instance->state == ServiceState::Ended) {
                return fmt::format("{} must be {}", key, rule);
            }
        }
    }
    return "service must be a name";
}

// True if the request has no health check, or one that runs no command: tcp, grpc or an HTTP path.
bool has_valid_check(const Document& request) {
    const Document* const value = value_of(request, "check");
    // NOLINTNEXTLINE(readability-container-size-empty): a Document with a string is never empty()
    if (value == nullptr || value->is_null() || *value == "") {
        return true;
    }
    const std::string check = text_at(request, "check");
    const bool is_path = check.starts_with('/') && check.size() <= kPathBytesMax &&
                         std::ranges::all_of(check, [](char c) { return c > ' ' && c <= '~'; });
    return uint32_at(request, "port") != 0 && (is_path || check == "tcp" || check == "grpc");
}

// Many languages send null for "not given".
bool is_given(const Document& request, const char* key) {
    const Document* const value = value_of(request, key);
    return value != nullptr && !value->is_null();
}

// What is wrong with the arguments that aren't fields of an instance. Empty if nothing is.
std::string wrong_option(const Document& request) {
    if (is_given(request, "for")) {
        const Document& limit = request.at("for");
        if (!limit.is_number() || limit.get<double>() < 0.0 || limit.get<double>() > kSecondsMax) {
            return "for must be a number of seconds";
        }
    }
    if (!has_valid_check(request)) {
        return R"(check must be "tcp", "grpc" or a path such as "/health", and needs a port)";
    }
    if (is_given(request, "strict_readiness") && !request.at("strict_readiness").is_boolean()) {
        return "strict_readiness must be true or false";
    }
    return "";
}

bool is_applied(const Document& request, std::string_view key, const Document& value) {
    const auto is_among = [key](std::initializer_list<std::string_view> keys) {
        return std::ranges::find(keys, key) != keys.end();
    };
    const std::string op = text_at(request, "op");
    if (is_among({"op", "service", "number"})) {
        return true;
    }
    if (op == "stop") {
        return key == "crashed" && value.is_boolean();
    }
    if (is_among({"listens", "addresses"})) {
        return value.is_array() &&
               value.size() == (key == "listens" ? listens_in : addresses_in)(request).size();
    }
    if (is_among({"for", "reason"})) {
        return is_given(request, "state");
    }
    // Readiness is always strict. The libraries and examples of 0.14.0 still ask for that.
    if (key == "strict_readiness") {
        return op == "serve" && value == true;
    }
    return is_among({"state", "weight", "hold", "tags"}) ||
           (op == "serve" &&
            (is_among({"port", "hold_s", "process", "check", "keys", "only_if_known"}) ||
             (key == "hangs" && value.is_string()) ||
             (is_among({"only_copy", "recoverable", "stopping"}) && value.is_boolean())));
}

}  // namespace

std::optional<ServiceState> state_in(const Document& request) {
    const std::string text = text_at(request, "state");
    for (const ServiceState state :
         {ServiceState::Ready, ServiceState::Draining, ServiceState::Unhealthy}) {
        if (text == to_string(state)) {
            return state;
        }
    }
    return std::nullopt;
}

// Reads the addresses at which a program listens, such as ["10.0.0.9:80"]. Skips invalid entries.
std::vector<Endpoint> listens_in(const Document& request) {
    std::vector<Endpoint> addresses;
    const Document* list = value_of(request, "listens");
    for (const Document& entry : list != nullptr && list->is_array() ? *list : Document::array()) {
        const auto address = entry.is_string() ? parse_endpoint(entry.get<std::string>())
                                               : std::optional<Endpoint>();
        if (address) {
            addresses.push_back(*address);
        }
    }
    return addresses;
}

std::vector<Endpoint> addresses_in(const Document& request) {
    std::vector<Endpoint> addresses;
    const Document* list = value_of(request, "addresses");
    for (const Document& entry : list != nullptr && list->is_array() ? *list : Document::array()) {
        const auto address = parse_ip(entry.is_string() ? entry.get<std::string>() : "");
        if (address && addresses.size() < kProgramAddressesMax) {
            addresses.push_back(*address);
        }
    }
    return addresses;
}

Result<ServiceInstance> instance_in(const Document& request) {
    std::optional<ServiceInstance> instance = instance_from_offer(request);
    if (!instance || instance->state == ServiceState::Ended) {
        return Error{ErrorCode::BadInput, wrong_argument(request)};
    }
    instance->state = ServiceState::Ready;  // apply_status() has the real one.
    instance->reason.clear();
    instance->number = std::max(1U, instance->number);  // Many languages send 0 for "any number".
    if (ServiceInstance named = *instance; !is_valid(named)) {
        named.tags.clear();
        return Error{
            ErrorCode::BadInput,
            is_valid(named)
                ? fmt::format("tags must be plain text, up to {} bytes each and {} bytes together",
                              kTagValueBytesMax, kServiceTagBytesMax)
                : fmt::format("the name of a service has 1 to {} bytes without /",
                              kServiceBytesMax)};
    }
    if (std::string wrong = wrong_option(request); !wrong.empty()) {
        return Error{ErrorCode::BadInput, std::move(wrong)};
    }
    return *std::move(instance);
}

Result<ServiceInstance> changed_instance(ServiceInstance instance, const Document& request) {
    Document changes{{"service", instance.service}};
    for (const char* const key : {"state", "for", "weight", "hold", "tags"}) {
        if (is_given(request, key)) {
            changes[key] = request.at(key);
        }
    }
    Result<ServiceInstance> wanted = instance_in(changes);
    if (!wanted) {
        return wanted.error();
    }
    if (changes.size() == 1 && !is_given(request, "listens") && !is_given(request, "addresses")) {
        return Error{ErrorCode::BadInput,
                     "set needs state, weight, hold, tags, listens or addresses"};
    }
    instance.weight_milli =
        changes.contains("weight") ? wanted->weight_milli : instance.weight_milli;
    instance.hold_ms = changes.contains("hold") ? wanted->hold_ms : instance.hold_ms;
    if (changes.contains("tags")) {
        instance.tags = wanted->tags;
    }
    return instance;
}

Document with_ignored_keys(Document reply, const Document& request) {
    for (const auto& [key, value] : request.items()) {
        if (true_at(reply, "ok") && !value.is_null() && !is_applied(request, key, value)) {
            reply["ignored"].push_back(key);
        }
    }
    return reply;
}

}  // namespace memberd
