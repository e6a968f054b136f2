#include "membership/service_document.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "gossip/members/ring_digest.hpp"
#include "membership/local_api/json_fields.hpp"
#include "membership/local_api/object_of.hpp"

namespace memberd {
namespace {

constexpr std::array kServiceStates{ServiceState::Ready, ServiceState::Draining,
                                    ServiceState::Unhealthy, ServiceState::Ended};

}  // namespace

Document to_document(const KeyReport& keys) {
    return Document{{"run", keys.run},         {"ring", keys.ring},
                    {"step", keys.step},       {"agreed", keys.agreed},
                    {"support", keys.support}, {"limit_ms", keys.limit_ms}};
}

KeyReport key_report_in(const Document& document) {
    const Document& keys = at(document, "keys");
    return {uint32_at(keys, "run"),    uint32_at(keys, "ring"),    uint32_at(keys, "step"),
            uint32_at(keys, "agreed"), uint32_at(keys, "support"), uint32_at(keys, "limit_ms")};
}

std::string service_address(std::string_view member_address, std::uint16_t port) {
    if (port == 0) {
        return "";
    }
    return std::string(member_address.substr(0, member_address.rfind(':') + 1)) +
           std::to_string(port);
}

std::string service_address(std::string_view member_address, const ServiceInstance& instance) {
    if (instance.host.empty()) {
        return service_address(member_address, instance.port);
    }
    const bool is_ipv6 = instance.host.contains(':');
    return service_address((is_ipv6 ? '[' + instance.host + ']' : instance.host) + ':',
                           instance.port);
}

Document to_document(const ServiceInstance& instance,
                     std::string_view member,
                     std::string_view address) {
    Document tags = Document::object();
    for (const auto& [key, value] : instance.tags) {
        tags[key] = value;
    }
    Document document =
        object_of({{"service", instance.service},
                   {"number", instance.number},
                   {"name", instance_name(member, instance)},
                   {"address", service_address(address, instance)},
                   {"host", instance.host},
                   {"port", instance.port},
                   {"state", to_string(instance.state)},
                   {"weight", static_cast<double>(instance.weight_milli) / 1000.0},
                   {"hold_s", static_cast<double>(instance.hold_ms) / 1000.0},
                   {"reason", instance.reason},
                   {"problem", instance.problem},
                   {"tags", std::move(tags)},
                   {"request_weight", static_cast<double>(instance.request_weight()) / 1000.0}});
    if (instance.keys.run != 0) {
        document["keys"] = to_document(instance.keys);
    }
    return document;
}

std::optional<ServiceInstance> instance_from_document(const Document& document) {
    if (!document.is_object()) {
        return std::nullopt;
    }
    ServiceInstance instance;
    instance.service = text_at(document, "service");
    instance.reason = text_at(document, "reason");
    instance.host = text_at(document, "host");
    instance.problem = text_at(document, "problem");
    const Document* number = value_of(document, "number");
    const Document* port = value_of(document, "port");
    const auto weight = milli_at(document, "weight", kRingWeightMilliMax);
    const auto hold = milli_at(document, "hold_s", 4e9);
    if (instance.service.empty() || number == nullptr || !number->is_number_unsigned() ||
        port == nullptr || !port->is_number_unsigned() || port->get<std::uint64_t>() > 65535 ||
        !weight || !hold) {
        return std::nullopt;
    }
    instance.number = number->get<std::uint32_t>();
    instance.port = port->get<std::uint16_t>();
    instance.weight_milli = *weight;
    const auto requests = milli_at(document, "request_weight", kRingWeightMilliMax);
    instance.requests_milli = requests && requests != weight ? *requests : 0;
    instance.hold_ms = *hold;
    instance.keys = key_report_in(document);
    const std::string state = text_at(document, "state");
    bool is_known = false;
    for (const ServiceState candidate : kServiceStates) {
        if (to_string(candidate) == state) {
            instance.state = candidate;
            is_known = true;
        }
    }
    const Document* tags = value_of(document, "tags");
    if (!is_known || tags == nullptr || !tags->is_object()) {
        return std::nullopt;
    }
    for (const auto& [key, value] : tags->items()) {
        if (!value.is_string()) {
            return std::nullopt;
        }
        instance.tags.emplace_back(key, value.get<std::string>());
    }
    return instance;
}

Document offer_document(const ServiceInstance& instance) {
    Document offer = to_document(instance, "", "");
    offer["hold"] = offer["hold_s"];
    // The agent determines these fields itself, so a registration omits them.
    for (const char* key : {"hold_s", "name", "address", "host", "problem", "request_weight"}) {
        offer.erase(key);
    }
    return offer;
}

std::optional<ServiceInstance> instance_from_offer(const Document& request) {
    Document whole = to_document(ServiceInstance(), "", "");
    whole.erase("request_weight");
    for (const auto& [key, value] : request.items()) {
        if (!value.is_null() && key != "host" && key != "problem" && key != "request_weight") {
            whole[key == "hold" ? "hold_s" : key] = value;
        }
    }
    auto instance = instance_from_document(whole);
    if (instance) {
        std::sort(instance->tags.begin(), instance->tags.end());
    }
    return instance;
}

}  // namespace memberd
