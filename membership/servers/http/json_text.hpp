// Writes JSON with long arrays one element at a time. A document of 10,000 members would take ten
// times the memory of its text.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <utility>

#include <nlohmann/json.hpp>

#include "membership/document.hpp"
#include "membership/local_api/print_json.hpp"

namespace memberd {

class JsonText {
  public:
    // The text is one array.
    JsonText() = default;

    // The text is a map, which begins with the entries of `map`.
    explicit JsonText(const Document& map) : text_(dumped(map)), end_("}") { text_.pop_back(); }

    void reserve(std::size_t bytes) { text_.reserve(bytes); }

    // In a map, `key` names the array. It must need no escaping.
    void begin_array(std::string_view key = {}) {
        begin_value(key);
        text_ += '[';
    }

    // Adds an element to the array, or with `key` an entry to the map.
    void add(const Document& value, std::string_view key = {}) {
        begin_value(key);
        text_ += dumped(value);
    }

    void end_array() { text_ += ']'; }

    // As json_line() of the whole document.
    [[nodiscard]] std::string take_line() { return std::move(text_) + end_ + '\n'; }

  private:
    static std::string dumped(const Document& value) { return compact_json(value); }

    void begin_value(std::string_view key) {
        if (!text_.empty() && text_.back() != '[' && text_.back() != '{') {
            text_ += ',';
        }
        if (!key.empty()) {
            text_.append("\"").append(key).append("\":");
        }
    }

    std::string text_;
    std::string end_;
};

}  // namespace memberd
