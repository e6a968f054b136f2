#include "membership/servers/consul/consul_service_file.hpp"

#include <algorithm>
#include <sstream>
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>
#include <toml++/toml.h>

#include "gossip/wire/messages.hpp"
#include "membership/addons/services/check_helper.hpp"
#include "membership/addons/services/consul_tags.hpp"
#include "membership/config/json_shape.hpp"
#include "membership/local_api/parse_json.hpp"
#include "membership/local_api/print_json.hpp"
#include "membership/servers/consul/consul_checks.hpp"
#include "membership/servers/http/http_message.hpp"

namespace memberd::consul {
namespace {

// A Consul service ID is limited because it goes into a file name, which has at most 255 bytes.
constexpr std::size_t kIdBytesMax = 80;
constexpr std::uint64_t kWeightMax = 100;
constexpr std::string_view kHead = CheckHelper::kRegistered;

bool is_list_of_texts(const Document& list) {
    return list.is_array() &&
           std::ranges::all_of(list, [](const auto& one) { return one.is_string(); });
}

bool is_service_name(std::string_view name) {
    return !name.empty() && name.size() <= kServiceBytesMax &&
           std::ranges::none_of(name, [](char letter) {
               const auto c = static_cast<unsigned char>(letter);
               return c <= ' ' || c == '/' || c == 127;
           });
}

// The number Passing of a service's Weights, or 0 if it is missing or invalid.
std::uint64_t passing_weight(const Document& weights) {
    const Document* const passing = weights.is_object() ? value_at(weights, "Passing") : nullptr;
    return passing != nullptr && passing->is_number_unsigned() ? passing->get<std::uint64_t>() : 0;
}

// The settings that only clients of Consul need. They are returned as they were registered.
Document more_in(const Document& body) {
    const Document usual_weights{{"Passing", 1}, {"Warning", 1}};
    Document more = Document::object();
    for (const char* key : {"TaggedAddresses", "EnableTagOverride", "Locality", "Weights"}) {
        if (!first_used(body, {key}).empty() && *value_at(body, key) != usual_weights) {
            more[key] = *value_at(body, key);
        }
    }
    return more;
}

std::string service_name_for(std::string check) {
    std::ranges::replace_if(check, [](char c) { return !is_service_name({&c, 1}); }, '-');
    return check.substr(0, kServiceBytesMax);
}

// Templates leave line breaks behind, as in "primary\n". Tags can't carry control characters, so
// these become spaces, or are dropped at the end.
std::string in_one_line(std::string text) {
    const auto is_control = [](char c) { return (c >= 0 && c < ' ') || c == '\x7f'; };
    while (!text.empty() && is_control(text.back())) {
        text.pop_back();
    }
    std::ranges::replace_if(text, is_control, ' ');
    return text;
}

Document with_plain_texts(const Document* given, const Document& otherwise) {
    Document plain = given == nullptr ? otherwise : *given;
    for (Document& text : plain) {
        text = in_one_line(text.get<std::string>());
    }
    return plain;
}

}  // namespace

Result<Document> service_registration(const Document& body) {
    const std::string name = text_at(body, "Name");
    const std::string id = text_at(body, "ID").empty() ? name : text_at(body, "ID");
    if (!is_service_name(name) || id.size() > kIdBytesMax) {
        return bad_input(
            fmt::format("a service needs a Name of at most {} bytes without spaces and /, "
                        "and an ID of at most {} bytes",
                        kServiceBytesMax, kIdBytesMax));
    }
    for (const char* key : {"Connect", "Proxy", "Kind"}) {
        if (!first_used(body, {key}).empty()) {
            return not_supported(fmt::format("{} of a service", key));
        }
    }
    const Document* const port = value_at(body, "Port");
    if (port != nullptr &&
        (!port->is_number_unsigned() || port->get<std::uint64_t>() > std::uint64_t{65535})) {
        return bad_input("the Port of a service must be a number from 0 to 65535");
    }
    const Document* const tags = value_at(body, "Tags");
    const Document* const meta = value_at(body, "Meta");
    if ((tags != nullptr && !is_list_of_texts(*tags)) ||
        (meta != nullptr &&
         (!meta->is_object() ||
          std::ranges::any_of(*meta, [](const auto& value) { return !value.is_string(); })))) {
        return bad_input(
            "the Tags of a service must be a list of strings, and its Meta a map of them");
    }
    if (const Document* const weights = value_at(body, "Weights");
        weights != nullptr && passing_weight(*weights) == 0) {
        return bad_input("the Weights of a service must have a number for Passing, from 1");
    }
    Result<Document> checks = checks_in(body, id, name);
    if (!checks) {
        return checks;
    }
    return Document{{"ID", id},
                    {"Name", name},
                    {"Port", port == nullptr ? Document(0U) : *port},
                    {"Address", text_at(body, "Address")},
                    {"Tags", with_plain_texts(tags, Document::array())},
                    {"Meta", with_plain_texts(meta, Document::object())},
                    {"More", more_in(body)},
                    {"Checks", *std::move(checks)}};
}

Result<Document> check_registration(const Document& body) {
    const std::string name = text_at(body, "Name");
    std::string id = text_at(body, "CheckID");
    id = id.empty() ? text_at(body, "ID") : id;
    id = id.empty() ? name : id;
    if (name.empty() || id.size() > kIdBytesMax) {
        return bad_input(
            fmt::format("a check needs a Name, and an ID of at most {} bytes", kIdBytesMax));
    }
    Document check = body;
    check["CheckID"] = id;
    return Document{{"ID", id},
                    {"Name", name},
                    {"Port", 0U},
                    {"Address", ""},
                    {"Tags", Document::array()},
                    {"Meta", Document::object()},
                    {"Checks", Document::array({std::move(check)})},
                    {"IsOfNode", true}};
}

void put_checks(Document& registration, const Document& checks) {
    Document& own = registration["Checks"];
    for (const Document& check : checks) {
        const auto known = std::ranges::find_if(
            own, [&check](const auto& other) { return other["CheckID"] == check["CheckID"]; });
        known == own.end() ? own.push_back(check) : void(*known = check);
    }
}

Result<std::string> service_file_of(const Document& registration) {
    const auto name = registration["Name"].get<std::string>();
    const auto port = registration["Port"].get<std::int64_t>();
    const auto address = registration["Address"].get<std::string>();
    const Document more = registration.value("More", Document::object());
    Document told = more;
    if (const Document checks = description_of(registration); !checks.is_null()) {
        told["Checks"] = checks;
    }
    const auto tags = tags_of(registration, told);
    if (!tags) {
        return tags.error();
    }
    toml::table tag_table;
    for (const auto& [key, value] : *tags) {
        tag_table.insert(key, value);
    }
    Result<toml::array> checks = check_tables(registration);
    if (!checks) {
        return checks.error();
    }
    if (checks->empty()) {
        toml::table check{{"tcp", port}};
        if (!address.empty()) {
            const bool is_v6 = address.contains(':');
            const std::string host = is_v6 ? "[" + address + "]" : address;
            check.insert_or_assign("tcp", fmt::format("{}:{}", host, port));
        }
        checks->push_back(std::move(check));
    }
    toml::table file{{"service", registration.contains("IsOfNode") ? service_name_for(name) : name},
                     {"tags", std::move(tag_table)},
                     {"checks", *std::move(checks)}};
    if (port != 0) {
        file.insert("port", port);
    }
    if (more.contains("Weights")) {
        const std::uint64_t weight = std::min(passing_weight(more["Weights"]), kWeightMax);
        file.insert("weight", static_cast<std::int64_t>(weight));
    }
    if (!address.empty() && port != 0) {
        file.insert("address", address);
    }
    std::ostringstream text;
    text << kHead << ascii_json(registration) << "\n" << file << "\n";
    return text.str();
}

Document registration_in(std::string_view service_file) {
    if (!service_file.starts_with(kHead)) {
        return {};
    }
    const std::string_view line = service_file.substr(0, service_file.find('\n'));
    Document registration = parse_json(line.substr(kHead.size()));
    // Today's limits of a registration don't apply: an earlier release may have accepted more.
    const JsonShape shape(R"({"ID": "", "Name": "", "Port": 0, "Address": "", "Tags": [""],
        "Meta": {"*": ""}, "Checks": [{"CheckID": "", "?Name": ""}], "?More": {}, "?Node": "",
        "?Written": "", "?IsOfNode": true})");
    const bool is_right =
        shape.fits(registration) && registration["Port"].get<std::uint64_t>() <= 65535;
    return is_right ? std::move(registration) : Document();
}

}  // namespace memberd::consul
