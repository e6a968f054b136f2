#include "cli/terminal/settings_file.hpp"

#include <algorithm>
#include <span>
#include <sstream>
#include <unistd.h>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "membership/config/toml_file.hpp"
#include "membership/msgpack_scan.hpp"
#include "membership/os/text_lines.hpp"

namespace memberd::ctl {
namespace {

using Lines = std::vector<std::string>;

Lines lines_of(std::string_view text) {
    Lines lines;
    while (!text.empty()) {
        const std::size_t end = std::min(text.find('\n'), text.size() - 1) + 1;
        lines.emplace_back(text.substr(0, end));
        text.remove_prefix(end);
    }
    if (!lines.empty() && lines.back().back() != '\n') {
        lines.back() += '\n';
    }
    return lines;
}

// True if the line is such a setting behind a '#', as in the example file.
bool is_commented_out(std::string_view line, std::string_view name) {
    return line.starts_with('#') && line.contains('=') &&
           setting_name(toml::key(trimmed(line.substr(1, line.find('=') - 1)))) == name;
}

std::string text_of(std::span<const std::string> lines) {
    return fmt::format("{}", fmt::join(lines, ""));
}

// An empty `wanted` removes the setting. toml++ says which lines a setting has.
std::string with_line(std::string_view toml, std::string_view name, const std::string& wanted) {
    const Result<toml::table> document = parse_toml(toml, "");
    if (!document) {
        return std::string(toml);
    }
    Lines lines = lines_of(toml);
    auto tables = lines.end();  // the first line that belongs to a table
    for (const auto& [key, value] : *document) {
        const auto first = lines.begin() + key.source().begin.line - 1;
        if (trimmed(*first).starts_with('[')) {
            tables = std::min(tables, first);
        } else if (setting_name(key) == name) {
            *lines.erase(first, lines.begin() + value.source().end.line - 1) = wanted;
            return text_of(lines);
        }
    }
    while (tables != lines.end() && tables != lines.begin() &&
           trimmed(*(tables - 1)).starts_with('#')) {
        --tables;
    }
    for (auto line = lines.begin(); line != tables && !wanted.empty(); ++line) {
        // The text before the line is no TOML if the line lies inside a string or an array.
        if (is_commented_out(*line, name) && parse_toml(text_of({lines.begin(), line}), "")) {
            *line = wanted;
            return text_of(lines);
        }
    }
    lines.insert(tables, wanted);
    return text_of(lines);
}

}  // namespace

std::string toml_text(std::string_view text) {
    if (!local::is_utf8({reinterpret_cast<const std::uint8_t*>(text.data()), text.size()})) {
        return fmt::format("\"{}\"", text);  // The parser refuses this. The formatter would guess.
    }
    std::ostringstream quoted;
    quoted << toml::toml_formatter(toml::value<std::string>(text),
                                   toml::format_flags::allow_unicode_strings);
    return quoted.str();
}

std::string toml_list(const std::vector<std::string>& texts) {
    std::vector<std::string> quoted;
    std::ranges::transform(texts, std::back_inserter(quoted), toml_text);
    return fmt::format("[{}]", fmt::join(quoted, ", "));
}

std::string with_setting(std::string_view toml, std::string_view name, std::string_view value) {
    return with_line(toml, name, fmt::format("{} = {}\n", name, value));
}

std::string without_setting(std::string_view toml, std::string_view name) {
    return with_line(toml, name, "");
}

Error with_hint_at_root(Error error) {
    if (geteuid() != 0) {
        error.text += "; this needs root: try it with sudo";
    }
    return error;
}

}  // namespace memberd::ctl
