// All settings of memberd. From this table come the flags and their help, the settings of the file,
// and which settings a reload applies.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "membership/config/config.hpp"
#include "membership/config/options.hpp"

namespace memberd {

struct Setting {
    using Value = std::variant<std::optional<std::string> AgentOptions::*,
                               std::optional<bool> AgentOptions::*,
                               std::optional<double> AgentOptions::*,
                               std::optional<std::uint64_t> AgentOptions::*,
                               std::vector<std::string> AgentOptions::*,
                               std::map<std::string, std::string> AgentOptions::*>;

    std::string_view name;  // in the file
    Value value;
    // For a setting that needs a restart: copies the old value into the reloaded configuration, and
    // returns true if the two differed. Null: a reload applies the setting.
    bool (*keep)(const AgentConfig& old, AgentConfig& config);
    std::string_view flag;           // such as --runtime-dir; empty: only the file has it
    std::string_view argument;       // of the flag, such as DIR; empty: it takes no value
    std::string_view help;           // of the flag
    std::string_view elements = {};  // of a list: what they are
};

std::span<const Setting> all_settings();

struct ReloadedSettings {
    std::vector<std::string_view> applied;  // all that a reload applies
    std::vector<std::string_view> fixed;    // those that differ, but need a restart
};

// Puts the old values of the settings that need a restart into a reloaded configuration.
ReloadedSettings keep_fixed_settings(const AgentConfig& old, AgentConfig& config);

}  // namespace memberd
