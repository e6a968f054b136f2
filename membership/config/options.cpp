#include "membership/config/options.hpp"

#include <algorithm>
#include <type_traits>
#include <utility>

#include <fmt/format.h>

#include "membership/config/seed_spelling.hpp"
#include "membership/config/setting_table.hpp"
#include "membership/config/toml_file.hpp"
#include "membership/os/text_lines.hpp"

namespace memberd {
namespace {

class OptionsReader {
  public:
    explicit OptionsReader(const std::string& file) : toml_(file) {}

    Result<AgentOptions> read(const toml::table& table) {
        for (const auto& [key, value] : table) {
            setting(setting_name(key), key, value);
        }
        if (toml_.error()) {
            return *toml_.error();
        }
        // A flag may override wrong seeds, so make_config() refuses them.
        if (auto seeds = read_seeds(options_.join, kDefaultPort, SeedSource::Saved)) {
            options_.join = *std::move(seeds);
        }
        return std::move(options_);
    }

  private:
    void setting(const std::string& name, const toml::key& key, const toml::node& value) {
        for (const Setting& known : all_settings()) {
            if (name == known.name) {
                std::visit([&](auto place) { read(known, key, value, options_.*place); },
                           known.value);
                return;
            }
        }
        if (name == "detection") {
            // A configuration from before 0.1.0 may have this setting. It has no effect.
            toml_.text(key, value);
        } else {
            toml_.fail(key.source(), fmt::format("unknown setting \"{}\"", key.str()));
        }
    }

    template <typename Option>
    void read(const Setting& setting,
              const toml::key& key,
              const toml::node& value,
              Option& option) {
        if constexpr (std::is_same_v<Option, std::optional<bool>>) {
            option = toml_.boolean(key, value);
        } else if constexpr (std::is_same_v<Option, std::optional<double>>) {
            option = toml_.number(key, value);
        } else if constexpr (std::is_same_v<Option, std::optional<std::uint64_t>>) {
            option = toml_.count(key, value);
        } else if constexpr (std::is_same_v<Option, std::vector<std::string>>) {
            // One string can list several seeds, so they need no array.
            option = setting.name == "join" && value.is_string()
                         ? Option{toml_.text(key, value)}
                         : toml_.texts(key, value, setting.elements);
        } else if constexpr (std::is_same_v<Option, std::map<std::string, std::string>>) {
            option = toml_.tags(key, value);
        } else if ((setting.name == "weight" || setting.name == "phi_threshold") &&
                   !value.is_string()) {
            // config.cpp checks these numbers of files and flags alike, as text.
            option = fmt::format("{}", toml_.number(key, value));
        } else {
            option = toml_.text(key, value);
        }
    }

    TomlReader toml_;
    AgentOptions options_;
};

template <typename T>
void prefer(std::optional<T>& value, const std::optional<T>& flag) {
    value = flag ? flag : value;
}

void prefer(std::vector<std::string>& values, const std::vector<std::string>& flags) {
    values = flags.empty() ? values : flags;
}

void prefer(std::map<std::string, std::string>& tags,
            const std::map<std::string, std::string>& flags) {
    for (const auto& [key, value] : flags) {
        tags[key] = value;
    }
}

template <typename T>
bool has_lost(const std::optional<T>& value, const std::optional<T>& merged) {
    return value && value != merged;
}

bool has_lost(const std::vector<std::string>& values, const std::vector<std::string>& merged) {
    return !values.empty() && values != merged;
}

bool has_lost(const std::map<std::string, std::string>& tags,
              const std::map<std::string, std::string>& merged) {
    return !std::ranges::includes(merged, tags);
}

}  // namespace

Result<AgentOptions> parse_options(std::string_view toml, const std::string& file) {
    const auto table = parse_toml(toml, file);
    return table ? OptionsReader(file).read(*table) : table.error();
}

Result<AgentOptions> load_options(const std::string& file) {
    const Result<std::string> text = read_file(file);
    if (!text) {
        return Error{ErrorCode::BadInput, fmt::format("the configuration file {} can't be read: {}",
                                                      file, text.error().text)};
    }
    return parse_options(*text, file);
}

AgentOptions merge(const AgentOptions& file, const AgentOptions& flags) {
    AgentOptions merged = file;
    for (const Setting& setting : all_settings()) {
        std::visit([&](auto place) { prefer(merged.*place, flags.*place); }, setting.value);
    }
    return merged;
}

std::vector<std::string> overridden_settings(const AgentOptions& file, const AgentOptions& flags) {
    const AgentOptions merged = merge(file, flags);
    std::vector<std::string> sentences;
    for (const Setting& setting : all_settings()) {
        if (std::visit([&](auto place) { return has_lost(file.*place, merged.*place); },
                       setting.value)) {
            sentences.push_back(
                fmt::format("the option {} overrides the setting {} of the configuration file",
                            setting.flag, setting.name));
        }
    }
    return sentences;
}

}  // namespace memberd
