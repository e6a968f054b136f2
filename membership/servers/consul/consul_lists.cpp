#include "membership/servers/consul/consul_lists.hpp"

#include <algorithm>
#include <string_view>

#include <nlohmann/json.hpp>

namespace memberd::consul {
namespace {

// The elements of an array as JSON, without the brackets.
std::string elements_text(const Document& array) {
    const std::string line = json_line(array);
    return line.substr(1, line.rfind(']') - 1);
}

}  // namespace

AnswerText::AnswerText(const Document& document) : body_(shared_text(json_line(document))) {}

AnswerText::AnswerText(const std::function<void(const AddPart&)>& list,
                       const Revisions& revisions,
                       const AnswerText& earlier) {
    const std::string_view old_text = earlier.body_ ? *earlier.body_ : std::string_view();
    std::string text = "[";
    text.reserve(old_text.size() + old_text.size() / 16);
    list([&](const ShownInstance& about, const MakeEntries& make) {
        const Node& node = *about.node;
        // A node without an agent has no revision, because it combines the data of several members.
        const PartKey key{node.has_agent ? revisions.at(node.name) : 0,
                          std::ranges::find(node.services, about.instance) - node.services.begin()};
        const Part* const known = node.has_agent ? earlier.find(key) : nullptr;
        const std::string made = known == nullptr ? elements_text(make()) : "";
        const std::string_view part =
            known == nullptr ? made : old_text.substr(known->offset, known->size);
        if (!part.empty() && text.size() > 1) {
            text += ',';
        }
        parts_.push_back({key, text.size(), part.size()});
        text += part;
    });
    body_ = shared_text(std::move(text) + "]\n");
    std::ranges::sort(parts_, [](const Part& a, const Part& b) { return a.key < b.key; });
}

std::size_t AnswerText::memory_bytes() const {
    return (body_ ? body_->size() : 0) + parts_.size() * sizeof(Part);
}

const AnswerText::Part* AnswerText::find(const PartKey& key) const {
    const auto found =
        std::ranges::partition_point(parts_, [&key](const Part& part) { return part.key < key; });
    return found != parts_.end() && found->key == key ? &*found : nullptr;
}

}  // namespace memberd::consul
