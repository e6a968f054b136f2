#include "membership/addons/services/consul_tags.hpp"

#include <algorithm>
#include <array>
#include <map>
#include <set>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "gossip/wire/messages.hpp"
#include "membership/local_api/parse_json.hpp"
#include "membership/local_api/print_json.hpp"

namespace memberd::consul {
namespace {

// A Consul tag `name=value` normally becomes the memberd tag `name`. If it can't, as with a long
// name, the whole Consul tag is stored as the value of a tag with this prefix.
constexpr std::string_view kWholeTag = "consul-tag-";

std::string joined(std::string_view key, std::string_view value) {
    return value.empty() ? std::string(key) : fmt::format("{}={}", key, value);
}

bool is_meta_key(std::string_view keys, std::string_view key) {
    return ("," + std::string(keys) + ",").find("," + std::string(key) + ",") != std::string::npos;
}

bool is_ours(std::string_view key) {
    return key.starts_with("consul-") || key.starts_with("memberd.");
}

bool is_map_of_texts(const Document& map) {
    return map.is_object() &&
           std::ranges::all_of(map, [](const auto& one) { return one.is_string(); });
}

// True for what a registration writes into kMoreTag. Any program can set that tag, and other keys
// would replace fields of an answer whose types the server relies on.
bool is_registered_setting(std::string_view key, const Document& value) {
    constexpr std::array<std::string_view, 7> kKeys{
        "Address", "Connect", "EnableTagOverride", "ID", "Locality", "TaggedAddresses", "Weights"};
    return key == "Checks" ? value.is_array() && std::ranges::all_of(value, is_map_of_texts)
                           : std::ranges::contains(kKeys, key);
}

Error too_large(std::string what) {
    return Error{ErrorCode::TooLarge, std::move(what)};
}

// Internal tags with a registration's extra settings and node. Consul's clients don't see them.
std::map<std::string, std::string> hidden_tags(const Document& registration, const Document& more) {
    std::map<std::string, std::string> hidden;
    const std::string rest = more.empty() ? "" : ascii_json(more);
    for (std::size_t i = 0; i * kTagValueBytesMax < rest.size(); ++i) {
        hidden[i == 0 ? std::string(kMoreTag) : fmt::format("{}-{}", kMoreTag, i)] =
            rest.substr(i * kTagValueBytesMax, kTagValueBytesMax);
    }
    if (registration.contains("Node")) {
        hidden[std::string(kNodeTag)] = registration["Node"].get<std::string>();
    }
    return hidden;
}

Status have_room_for(const std::map<std::string, std::string>& tags) {
    std::size_t bytes = 0;
    for (const auto& [key, value] : tags) {
        if (key.size() > kTagKeyBytesMax || value.size() > kTagValueBytesMax) {
            return too_large(fmt::format(
                "a tag, and a value in Meta, has at most {} bytes, and a key in Meta {}",
                kTagValueBytesMax, kTagKeyBytesMax));
        }
        bytes += key.size() + value.size();
    }
    if (tags.size() > kTagCountMax) {
        return too_large(fmt::format("a service has at most {} entries in Tags and Meta together",
                                     kTagCountMax - 2));
    }
    if (bytes > kServiceTagBytesMax) {
        return too_large(
            fmt::format("ID, Tags and Meta have {} bytes together. At most {} are possible: use "
                        "fewer or shorter tags",
                        bytes, kServiceTagBytesMax));
    }
    return Status();
}

}  // namespace

std::string_view tag_value(const ServiceInstance& instance, std::string_view key) {
    const auto found =
        std::ranges::find_if(instance.tags, [key](const auto& tag) { return tag.first == key; });
    return found == instance.tags.end() ? std::string_view() : found->second;
}

std::vector<std::string> tags_for_clients(const ServiceInstance& instance) {
    const std::string_view meta = tag_value(instance, kMetaTag);
    std::vector<std::string> tags;
    for (const auto& [key, value] : instance.tags) {
        if (key.starts_with(kWholeTag)) {
            tags.push_back(value);
        } else if (key != kIdTag && key != kMetaTag && key != kCheckTag && key != kNodeTag &&
                   !key.starts_with(kMoreTag) && !is_meta_key(meta, key)) {
            tags.push_back(joined(key, value));
        }
    }
    return tags;
}

Document tag_list(const ServiceInstance& instance) {
    const std::vector<std::string> tags = tags_for_clients(instance);
    return tags.empty() ? Document::array() : Document(tags);
}

Document meta_of(const ServiceInstance& instance) {
    const bool is_registered = !tag_value(instance, kIdTag).empty();
    const std::string_view keys = tag_value(instance, kMetaTag);
    Document meta = Document::object();
    for (const auto& [key, value] : instance.tags) {
        if (!is_registered || (is_meta_key(keys, key) && !is_ours(key))) {
            meta[key] = value;
        }
    }
    return meta;
}

Document more_of(const ServiceInstance& instance) {
    std::string text;
    for (const auto& [key, value] : instance.tags) {  // sorted, and never more than ten of these
        text += key.starts_with(kMoreTag) ? value : "";
    }
    Document more = Document::object();
    Document written = text.empty() ? Document() : parse_json(text);
    for (const auto& [key, value] : written.items()) {
        if (is_registered_setting(key, value)) {
            more[key] = std::move(value);
        }
    }
    return more;
}

void add_more(const ServiceInstance& instance, const std::string& prefix, Document& entry) {
    const Document more = more_of(instance);
    for (const auto& [key, value] : more.items()) {
        if (key != "Checks") {
            entry[prefix + key] = value;
        }
    }
}

Result<std::vector<std::pair<std::string, std::string>>> tags_of(const Document& registration,
                                                                 const Document& more) {
    std::map<std::string, std::string> tags = hidden_tags(registration, more);
    tags[std::string(kIdTag)] = registration["ID"].get<std::string>();
    if (registration.contains("IsOfNode")) {
        tags[std::string(kCheckTag)] = registration["Name"].get<std::string>();
    }
    std::set<std::string> meta;
    for (const auto& [key, value] : registration["Meta"].items()) {
        if (key.empty() || is_ours(key) || key.contains(',')) {
            return Error{ErrorCode::BadInput, fmt::format("memberd can't use \"{}\" in Meta", key)};
        }
        tags[key] = value.get<std::string>();
        meta.insert(key);
    }
    std::string meta_keys;
    for (const std::string& key : meta) {
        meta_keys += (meta_keys.empty() ? "" : ",") + key;
    }
    if (!meta_keys.empty()) {
        tags[std::string(kMetaTag)] = meta_keys;
    }
    std::size_t whole = 0;
    for (const Document& tag : registration["Tags"]) {
        const auto text = tag.get<std::string>();
        const std::size_t equals = std::min(text.find('='), text.size());
        const std::string key = text.substr(0, equals);
        const std::string value = text.substr(std::min(equals + 1, text.size()));
        const bool fits = !key.empty() && key.size() <= kTagKeyBytesMax && !is_ours(key) &&
                          !tags.contains(key) && joined(key, value) == text;
        fits ? tags[key] = value : tags[fmt::format("{}{}", kWholeTag, whole++)] = text;
    }
    if (const Status room = have_room_for(tags); !room) {
        return room.error();
    }
    return std::vector<std::pair<std::string, std::string>>(tags.begin(), tags.end());
}

}  // namespace memberd::consul
