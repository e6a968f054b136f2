#include "membership/config/toml_file.hpp"

#include <algorithm>

#include <fmt/format.h>

namespace memberd {
namespace {

// In TOML, every line after the header of a table belongs to that table.
constexpr std::string_view kSettingsAboveTags = "a setting must stand above the line [tags]";

// The type of a value that is not what its setting needs. The value itself may be a secret.
std::string_view type_name(const toml::node& value) {
    return value.is_string()           ? "a string in quotes"
           : value.is_integer()        ? "a number without quotes"
           : value.is_floating_point() ? "a number with a decimal point"
           : value.is_boolean()        ? "a boolean"
           : value.is_array()          ? "an array"
           : value.is_table()          ? "a table"
                                       : "a date or time of day";
}

}  // namespace

Result<toml::table> parse_toml(std::string_view text, const std::string& file) {
    try {
        return toml::parse(text, file);
    } catch (const toml::parse_error& error) {
        return Error{ErrorCode::BadInput, fmt::format("{}:{}: {}", file, error.source().begin.line,
                                                      error.description())};
    }
}

std::string TomlReader::text(const toml::key& key, const toml::node& value) {
    const auto text = value.value_exact<std::string>();
    if (!text) {
        fail_type(key, value, "a string");
    }
    return text.value_or("");
}

bool TomlReader::boolean(const toml::key& key, const toml::node& value) {
    const auto truth = value.value_exact<bool>();
    if (!truth) {
        fail_type(key, value, "true or false");
    }
    return truth.value_or(false);
}

double TomlReader::number(const toml::key& key, const toml::node& value) {
    if (!value.is_number()) {
        fail_type(key, value, "a number");
    }
    return value.value<double>().value_or(0.0);
}

std::uint64_t TomlReader::count(const toml::key& key,
                                const toml::node& value,
                                std::int64_t min,
                                std::optional<std::int64_t> max) {
    const auto number = value.value_exact<std::int64_t>();
    if (number && *number >= min && *number <= max.value_or(*number)) {
        return static_cast<std::uint64_t>(*number);
    }
    const std::string wanted =
        fmt::format("a number from {}{}", min, max ? fmt::format(" to {}", *max) : "");
    if (number) {
        fail(value.source(), fmt::format("{} must be {}", key.str(), wanted));
    } else {
        fail_type(key, value, wanted);
    }
    return 0;
}

std::vector<std::string> TomlReader::texts(const toml::key& key,
                                           const toml::node& value,
                                           std::string_view what) {
    std::vector<std::string> texts;
    const toml::array* list = value.as_array();
    if (list == nullptr) {
        fail_type(key, value, fmt::format("an array of {}", what));
        return texts;
    }
    for (const toml::node& entry : *list) {
        texts.push_back(text(key, entry));
    }
    return texts;
}

std::map<std::string, std::string> TomlReader::tags(const toml::key& key, const toml::node& value) {
    std::map<std::string, std::string> tags;
    const toml::table* table = value.as_table();
    if (table == nullptr) {
        fail_type(key, value, "a table of strings");
        return tags;
    }
    for (const auto& [tag, entry] : *table) {
        if (!entry.is_string() && !table->is_inline()) {
            fail(entry.source(),
                 fmt::format("the tag {} must be a string; {}", tag.str(), kSettingsAboveTags));
        }
        tags[std::string(tag.str())] = text(tag, entry);
    }
    return tags;
}

void TomlReader::fail(const toml::source_region& where, const std::string& what) {
    if (!error_) {
        error_ =
            Error{ErrorCode::BadInput, fmt::format("{}:{}: {}", file_, where.begin.line, what)};
    }
}

void TomlReader::fail_type(const toml::key& key, const toml::node& value, std::string_view wanted) {
    fail(value.source(), fmt::format("{} must be {}, not {}", key.str(), wanted, type_name(value)));
}

std::string misplaced_setting(std::string_view tag) {
    return fmt::format("the tag {} has the name of a setting, but not its effect; {}", tag,
                       kSettingsAboveTags);
}

std::string setting_name(const toml::key& key) {
    std::string name(key.str());
    std::ranges::replace(name, '-', '_');
    return name;
}

}  // namespace memberd
