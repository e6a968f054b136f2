#include "membership/service_document.hpp"

#include <algorithm>

#include "membership/local_api/member_fields.hpp"

namespace memberd {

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
    return local::document_of(instance, local::OfferedBy{member, address});
}

std::optional<ServiceInstance> instance_from_document(const Document& document) {
    ServiceInstance instance;
    if (!local::Described().read_fields(document, instance, local::OfferedBy())) {
        return std::nullopt;
    }
    return instance;
}

Document offer_document(const ServiceInstance& instance) {
    Document offer = to_document(instance, "", "");
    // A command line may repeat a tag. Then its last value counts.
    Document& tags = offer["tags"] = Document::object();
    for (const auto& [key, value] : instance.tags) {
        tags[key] = value;
    }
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
        std::ranges::sort(instance->tags);
    }
    return instance;
}

}  // namespace memberd
