#include "membership/servers/consul/consul_external.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "membership/servers/consul/consul_catalog.hpp"
#include "membership/servers/consul/consul_checks.hpp"
#include "membership/servers/consul/consul_folder.hpp"
#include "membership/servers/consul/consul_service_file.hpp"

namespace memberd::consul {
namespace {

constexpr std::size_t kFileNameMax = 250;

bool is_true(const Document& body, const char* key) {
    const Document* const value = value_at(body, key);
    return value != nullptr && *value == true;
}

Result<Document> node_registration(const Document& body, const std::string& node) {
    Document settings = {{"Name", kNodesService}, {"ID", node}};
    if (const Document* const meta = value_at(body, "NodeMeta")) {
        settings["Meta"] = *meta;
    }
    Result<Document> registration = service_registration(settings);
    if (registration) {
        (*registration)["Node"] = node;
        for (const char* const key : {"Address", "ID", "TaggedAddresses", "Locality"}) {
            if (!first_used(body, {key}).empty()) {
                (*registration)["More"][key] = *value_at(body, key);
            }
        }
    }
    return registration;
}

// Makes the registration of a service on an external node. Weights that are all 0 count as absent,
// because clients send them even if they aren't set.
Result<Document> external_service(Document service, const std::string& node) {
    service["Name"] = text_at(service, "Service");
    if (service["Name"] == kNodesService) {
        return bad_input(fmt::format("memberd needs the name {} for itself", kNodesService));
    }
    if (const Document* const weights = value_at(service, "Weights");
        weights != nullptr && *weights == Document{{"Passing", 0}, {"Warning", 0}}) {
        service.erase("Weights");
    }
    // Store Consul Connect settings instead of refusing them: an agentless node never uses them.
    const Document connect = std::exchange(service["Connect"], Document());
    Result<Document> registration = service_registration(service);
    if (registration) {
        (*registration)["Node"] = node;
        if (!connect.empty()) {
            (*registration)["More"]["Connect"] = connect;
        }
    }
    return registration;
}

// The checks in a request, each with its CheckID and Name.
Result<Document> external_checks(const Document& body) {
    Document checks = Document::array();
    if (const Document* const check = value_at(body, "Check")) {
        checks.push_back(*check);
    }
    if (const Document* const list = value_at(body, "Checks");
        list != nullptr && list->is_array()) {
        checks.insert(checks.end(), list->begin(), list->end());
    }
    for (Document& check : checks) {
        const std::string name = check.is_object() ? text_at(check, "Name") : "";
        const std::string id = check.is_object() ? text_at(check, "CheckID") : "";
        if (name.empty() && id.empty()) {
            return bad_input("a check must have a Name or a CheckID");
        }
        const std::string status = text_at(check, "Status");
        if (!status.empty() && !is_status(status)) {
            return bad_input("the Status of a check must be passing, warning or critical");
        }
        check["CheckID"] = id.empty() ? name : id;
        check["Name"] = name.empty() ? id : name;
    }
    return checks;
}

// Adds each check of a catalog registration to the service that it names, or else to the node.
Status add_checks(const Document& body,
                  const std::string& node,
                  const RegisteredByFile& known,
                  RegisteredByFile& changed) {
    const Result<Document> checks = external_checks(body);
    if (!checks) {
        return checks.error();
    }
    for (const Document& check : *checks) {
        const std::string service = text_at(check, "ServiceID");
        const std::string file =
            service.empty() ? Folder::node_file(node) : Folder::external_file(node, service);
        if (!changed.contains(file)) {
            const auto old = known.find(file);
            if (old == known.end()) {
                return Error{ErrorCode::NotFound,
                             fmt::format("{} has no service with the ID \"{}\"", node, service)};
            }
            changed[file] = old->second;
        }
        put_checks(changed[file], Document::array({check}));
    }
    return Status();
}

}  // namespace

bool is_on(const Document& registration, const std::string& node) {
    return registration.contains("Node") &&
           is_same_name(registration["Node"].get_ref<const std::string&>(), node);
}

bool is_external_shown(const RegisteredByFile& registered,
                       const Document& node,
                       const Document& checks) {
    if (registered.empty() || !node.contains("Services")) {
        return registered.empty() && !node.contains("Services");
    }
    const Document& services = node["Services"];
    std::size_t without_check = 0;
    std::size_t checks_wanted = 0;
    for (const auto& [file, registration] : registered) {
        const std::string id = text_at(registration, "ID");
        if (registration["Name"] == kNodesService) {
            if (node["Node"]["Meta"].size() != registration["Meta"].size()) {
                return false;
            }
        } else if (!services.contains(id) || services[id]["Port"] != registration["Port"] ||
                   services[id]["Tags"].size() != registration["Tags"].size()) {
            return false;
        }
        without_check += registration["Checks"].empty() ? 1 : 0;
        checks_wanted += registration["Checks"].size();
        for (const Document& told : description_of(registration)) {
            if (std::ranges::none_of(checks, [&told](const Document& shown) {
                    return shown["CheckID"] == told["CheckID"] &&
                           (!told.contains("Status") || shown["Status"] == told["Status"]);
                })) {
                return false;
            }
        }
    }
    return services.size() + 1 == registered.size() &&
           checks.size() <= checks_wanted + without_check;
}

std::string address_of_node(const std::string& node, const RegisteredByFile& known) {
    const auto found = known.find(Folder::node_file(node));
    return found == known.end() ? "" : text_at(found->second.value("More", Document()), "Address");
}

Result<RegisteredByFile> register_external(const Document& body, const RegisteredByFile& known) {
    const std::string node = text_at(body, "Node");
    const std::string node_file = Folder::node_file(node);
    const bool keeps_node = is_true(body, "SkipNodeUpdate");
    if (node.empty() || (text_at(body, "Address").empty() && !keeps_node)) {
        return bad_input("the catalog needs the Node and its Address");
    }
    RegisteredByFile changed;
    const auto known_node = known.find(node_file);
    if (known_node == known.end() || !keeps_node) {
        Result<Document> registration = node_registration(body, node);
        if (!registration) {
            return registration.error();
        }
        changed[node_file] = *std::move(registration);
        // Services without an address of their own follow the node's address.
        for (const auto& [file, service] : known) {
            if (is_on(service, node) && text_at(service, "Written").empty()) {
                changed.emplace(file, service);
            }
        }
    }
    if (const Document* const service = value_at(body, "Service");
        service != nullptr && service->is_object() && !service->empty()) {
        Result<Document> registration = external_service(*service, node);
        if (!registration) {
            return registration.error();
        }
        const std::string service_file =
            Folder::external_file(node, (*registration)["ID"].get<std::string>());
        if (service_file.size() > kFileNameMax) {
            return bad_input("the Node and the ID of a service are too long together");
        }
        changed[service_file] = *std::move(registration);
    }
    // An entry that is registered again keeps its checks.
    for (auto& [file, registration] : changed) {
        if (const auto old = known.find(file); old != known.end()) {
            registration["Checks"] = old->second["Checks"];
        }
    }
    if (const Status added = add_checks(body, node, known, changed); !added) {
        return added.error();
    }
    return changed;
}

Result<RegisteredByFile> deregister_external(const Document& body, const RegisteredByFile& known) {
    const std::string node = text_at(body, "Node");
    const std::string service = text_at(body, "ServiceID");
    const std::string check = text_at(body, "CheckID");
    if (node.empty()) {
        return bad_input("the Node is missing");
    }
    RegisteredByFile changed;
    for (const auto& [file, registration] : known) {
        if (!is_on(registration, node)) {
            continue;
        }
        if (!service.empty()) {
            if (file == Folder::external_file(node, service)) {
                changed[file] = Document();
            }
        } else if (check.empty()) {
            changed[file] = Document();
        } else {
            Document rest = registration;
            Document& checks = rest["Checks"];
            checks.erase(
                std::remove_if(checks.begin(), checks.end(),
                               [&check](const Document& one) { return one["CheckID"] == check; }),
                checks.end());
            if (rest != registration) {
                changed[file] = std::move(rest);
            }
        }
    }
    return changed;
}

}  // namespace memberd::consul
