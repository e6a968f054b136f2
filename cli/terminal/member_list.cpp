#include "cli/terminal/member_list.hpp"

#include <algorithm>
#include <cstddef>
#include <utility>

#include "membership/local_api/member_fields.hpp"

namespace memberd::ctl {
namespace {

using PackedValues = std::vector<local::PackedValue>;

constexpr local::Described kPartly{local::kAnyFields};

// Removes the array at this key from the entries, and returns its elements.
PackedValues take_array(local::PackedEntries& entries, std::string_view key) {
    const auto found =
        std::ranges::find_if(entries, [key](const auto& entry) { return entry.first == key; });
    if (found == entries.end()) {
        return {};
    }
    const local::PackedValue array = found->second;
    entries.erase(found);
    return elements_in(array).value_or(PackedValues());
}

}  // namespace

MemberList MemberList::decode(std::vector<std::uint8_t> answer) {
    MemberList list;
    list.answer_ = std::make_shared<const std::vector<std::uint8_t>>(std::move(answer));
    const local::PackedValue root{*list.answer_};
    list.rest_ = entries_in(root).value_or(local::PackedEntries());
    list.sent_ = elements_in(root).value_or(take_array(list.rest_, "members"));
    list.members_.reserve(list.sent_.size());
    for (const local::PackedValue sent : list.sent_) {
        MemberInfo& member = list.members_.emplace_back();
        const Status read =
            kPartly.read_fields(sent, member, member, local::InstancesOfMember{kPartly});
        list.is_understood_ = list.is_understood_ && read;
    }
    return list;
}

MemberList::MemberList(const Document& members)
    : MemberList(decode(Document::to_msgpack(members))) {}

const MemberInfo* MemberList::find(std::string_view name) const {
    const auto found =
        std::find_if(begin(), end(), [name](const MemberInfo& each) { return each.name == name; });
    return found == end() ? nullptr : &*found;
}

std::vector<std::string> MemberList::names() const {
    std::vector<std::string> all(members_.size());
    std::transform(begin(), end(), all.begin(), [](const MemberInfo& each) { return each.name; });
    return all;
}

Members MemberList::by_name() const {
    Members all;
    for (const MemberInfo& member : members_) {
        all.emplace_hint(all.end(), member.name, member);
    }
    return all;
}

local::PackedValue MemberList::sent(const MemberInfo& member) const {
    return sent_.at(static_cast<std::size_t>(&member - members_.data()));
}

PackedValues MemberList::sent_instances(const MemberInfo& member) const {
    local::PackedEntries entries = entries_in(sent(member)).value_or(local::PackedEntries());
    return take_array(entries, "services");
}

Document MemberList::rest() const {
    Document others = Document::object();
    for (const auto& [key, value] : rest_) {
        others[std::string(key)] = as_document(value);
    }
    return others;
}

Document extensible_document(local::PackedValue map) {
    constexpr std::size_t kAddedKeysMax = 4;
    const local::PackedEntries entries = entries_in(map).value_or(local::PackedEntries());
    Document document(Document::value_t::object);
    auto& added = document.get_ref<Document::object_t&>();
    added.reserve(entries.size() + kAddedKeysMax);
    for (const auto& [key, value] : entries) {
        added.emplace_back(key, as_document(value));
    }
    return document;
}

MemberInfo read_member(const Document& document) {
    MemberInfo member;
    kPartly.read(document, member);
    return member;
}

std::string tag_of(const MemberInfo& member, std::string_view key) {
    const auto found = member.tags.find(std::string(key));
    return found == member.tags.end() ? "" : found->second;
}

}  // namespace memberd::ctl
