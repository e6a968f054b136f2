// Uses the templates of other libraries that most of our sources use. No code calls these
// functions: they only make the compiler instantiate the templates.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>

namespace memberd::tests {

template <typename Value>
void use_value() {
    Value first;
    Value copy = first;
    copy = first;
    Value moved = std::move(copy);
    first = std::move(moved);
}

template <typename Value>
void use_vector() {
    use_value<std::vector<Value>>();
    const Value value{};
    std::vector<Value> values{value};
    values.push_back(value);
    values.push_back(Value());
    values.erase(values.begin());
    values.resize(2);
}

inline void use_containers(const std::string& text, std::map<std::string, std::string>& map) {
    use_vector<std::string>();
    use_vector<std::uint8_t>();
    use_vector<std::uint64_t>();
    std::set<std::string> set{text};
    set.insert(map[text]);
    set.erase(map.at(text));
    std::vector<std::string> list(set.begin(), set.end());
    std::ranges::sort(list);
}

inline void use_document(nlohmann::ordered_json& document, const std::string& text) {
    using Json = nlohmann::ordered_json;
    document = {Json::parse(text),
                Json::parse(std::string_view(text)),
                Json::from_msgpack(Json::to_msgpack(document)),
                document.dump(),
                document.value(text, text),
                document == document.at(0),
                document.get<double>(),
                document.get<int>(),
                document.get<std::int64_t>(),
                document.get<std::uint32_t>(),
                document.get<std::uint64_t>(),
                document.get<std::vector<std::string>>(),
                document.get<std::map<std::string, std::string>>(),
                text};
    document[text] = Json::array();
    document["key"].push_back(Json::object());
    document.update(document.at(text));
    for (const auto& item : document.items()) {
        document.erase(item.key());
    }
}

}  // namespace memberd::tests
