// Makes every version of CLI11 take a value as it was typed. By itself, CLI11 reads "[a,b]" as a
// list, and newer versions read an empty value as a missing option.
#pragma once

#include <algorithm>
#include <optional>
#include <string>
#include <type_traits>
#include <vector>

#include <CLI/CLI.hpp>

namespace memberd {

// For App::parse(), which expects the reverse order. A NUL, which no argument can contain, hides a
// closing bracket.
inline std::vector<std::string> escaped_arguments(std::vector<std::string> arguments) {
    std::ranges::reverse(arguments);
    for (std::string& argument : arguments) {
        if (argument.ends_with(']')) {
            argument.push_back('\0');
        }
    }
    return arguments;
}

inline std::string unescaped_argument(const std::string& argument) {
    return argument.substr(0, argument.find('\0'));
}

// Replaces App::add_option() for escaped_arguments().
template <typename Value>
CLI::Option* add_literal_option(CLI::App& app, const std::string& name, Value& value) {
    if constexpr (std::is_same_v<Value, std::optional<std::string>>) {
        const auto assign = [&value](const std::string& text) { value = text; };
        return app.add_option_function<std::string>(name, assign)->transform(unescaped_argument);
    } else {
        return app.add_option(name, value)->transform(unescaped_argument);
    }
}

}  // namespace memberd
