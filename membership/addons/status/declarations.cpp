#include "membership/addons/status/declarations.hpp"

#include <algorithm>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "gossip/members/service_instance.hpp"
#include "gossip/wire/messages.hpp"
#include "gossip/wire/msgpack.hpp"
#include "membership/local_api/json_fields.hpp"
#include "membership/local_api/parse_json.hpp"
#include "membership/local_api/print_json.hpp"
#include "membership/local_protocol.hpp"

namespace memberd {
namespace {

// A declaration's highest version: it leaves room to increment, and is exact in every JSON reader.
constexpr std::uint64_t kDeclarationVersionMax = std::uint64_t{1} << 52U;

std::vector<std::string> declared_names(const Document& document, const char* key) {
    std::vector<std::string> names;
    for (const std::string& name : texts_of(at(document, key))) {
        names.push_back(wire::plain_text(name, kServiceBytesMax));
    }
    std::erase(names, "");
    std::ranges::sort(names);
    return names;
}

}  // namespace

Document to_document(const Declaration& declaration) {
    Document document = Document::object();
    document["version"] = declaration.version;  // Must come first: see has_declaration().
    document["services"] = declaration.services;
    if (!declaration.failover.empty()) {
        document["failover"] = declaration.failover;
    }
    if (!declaration.store.empty()) {
        document["store"] = declaration.store;
    }
    if (declaration.is_in_maintenance) {
        document["maintenance"] = true;
    }
    if (declaration.maintenance_ends != 0) {
        document["maintenance_ends"] = declaration.maintenance_ends;
    }
    if (declaration.is_ephemeral) {
        document["ephemeral"] = true;
    }
    return document;
}

Declaration declaration_in(const Document& document) {
    return {std::min(count_at(document, "version").value_or(0), kDeclarationVersionMax),
            declared_names(document, "services"),
            declared_names(document, "failover"),
            wire::plain_text(text_at(document, "store"), kNameBytesMax),
            true_at(document, "maintenance"),
            uint32_at(document, "maintenance_ends"),
            true_at(document, "ephemeral")};
}

Document to_document(const MemberFinding& finding) {
    return Document::array({finding.kind, wire::plain_text(finding.subject, kFindingTextBytesMax),
                            wire::plain_text(finding.detail, kFindingTextBytesMax)});
}

std::vector<MemberFinding> findings_in(const Document& list) {
    std::vector<MemberFinding> findings;
    for (std::size_t i = 0; list.is_array() && i < list.size(); ++i) {
        const Document& entry = list[i];
        const auto text = [&entry](std::size_t index) {
            return index < entry.size() && entry[index].is_string()
                       ? wire::plain_text(entry[index].get<std::string>(), kFindingTextBytesMax)
                       : "";
        };
        if (entry.is_array() && !text(0).empty()) {
            findings.push_back({text(0), text(1), text(2)});
        }
    }
    return findings;
}

std::vector<MemberFinding> findings_in_tags(const MemberTags& tags) {
    return findings_in(document_in_pieces(kFindingsTag, tags));
}

std::string compact_text(const Document& document) {
    return ascii_json(document);
}

void add_pieces(std::string_view prefix, const Document& document, TagList& tags) {
    const std::string text = compact_text(document);
    for (std::size_t at = 0; at < text.size(); at += kTagValueBytesMax) {
        tags.emplace_back(fmt::format("{}{}", prefix, at / kTagValueBytesMax + 1),
                          text.substr(at, kTagValueBytesMax));
    }
}

bool has_tag_prefix(const MemberTags& tags, std::string_view prefix) {
    const auto first =
        std::ranges::find_if(tags, [prefix](const auto& tag) { return tag.first >= prefix; });
    return first != tags.end() && first->first.starts_with(prefix);
}

Document document_in_pieces(std::string_view prefix, const MemberTags& tags) {
    if (!has_tag_prefix(tags, prefix)) {
        return {};  // The status asks this of every member, so it allocates nothing.
    }
    std::string text;
    for (std::size_t number = 1; number <= tags.size(); ++number) {
        const auto piece = tags.find(std::string(prefix) + std::to_string(number));
        if (piece == tags.end()) {
            break;
        }
        text += piece->second;
    }
    if (text.empty()) {
        return {};
    }
    Document document = parse_json(text);
    if (document.is_discarded()) {
        return {};
    }
    return document;
}

bool has_declaration(const MemberTags& tags, std::uint64_t version) {
    const auto first = tags.find(std::string(kDeclaresTag) + '1');
    return first != tags.end() &&
           first->second.starts_with("{\"version\":" + std::to_string(version) + ',');
}

}  // namespace memberd
