#include "cli/memberd_flags.hpp"

#include <algorithm>
#include <type_traits>
#include <vector>

#include <CLI/CLI.hpp>
#include <fmt/format.h>

#include "cli/memberd_help.hpp"
#include "cli/terminal/literal_options.hpp"
#include "detector/base/result.hpp"
#include "membership/config/setting_table.hpp"
#include "membership/config/version.hpp"
#include "membership/config/words.hpp"

namespace memberd {
namespace {

constexpr int kUsage = 2;

// Splits each "KEY=VALUE" at the first "=".
Status read_tags(const std::vector<std::string>& texts, AgentOptions& options) {
    for (const std::string& text : texts) {
        const std::size_t equals = text.find('=');
        if (equals == std::string::npos || equals == 0) {
            return Error{ErrorCode::BadInput,
                         fmt::format("--tag must be KEY=VALUE, not \"{}\"", text)};
        }
        options.tags.insert_or_assign(text.substr(0, equals), text.substr(equals + 1));
    }
    return {};
}

// Adds the flag of a setting. `tags` gets the values of --tag.
void add(CLI::App& app,
         const Setting& setting,
         AgentOptions& options,
         std::vector<std::string>& tags) {
    const std::string flag(setting.flag);
    const auto add_list = [&](std::vector<std::string>& values) {
        add_literal_option(app, flag, values)->allow_extra_args(false);
    };
    std::visit(
        [&](auto place) {
            auto& option = options.*place;
            using Option = std::remove_reference_t<decltype(option)>;
            if constexpr (std::is_same_v<Option, std::optional<bool>>) {
                app.add_flag_callback(flag, [&option] { option = true; });
            } else if constexpr (std::is_same_v<Option, std::vector<std::string>>) {
                add_list(option);
            } else if constexpr (std::is_same_v<Option, std::map<std::string, std::string>>) {
                add_list(tags);
            } else {
                add_literal_option(app, flag, option);
            }
        },
        setting.value);
}

// Explains an argument that is no flag.
std::string unknown_argument_text(const CLI::App& app, const std::string& argument) {
    const std::string flag = argument.substr(0, argument.find('='));
    std::string name = flag.starts_with("--") ? flag.substr(2) : "";
    std::ranges::replace(name, '-', '_');
    for (const Setting& setting : all_settings()) {
        if (setting.flag.empty() && setting.name == name) {
            return fmt::format("there is no option '{}': set {} in the file of --config", flag,
                               name);
        }
    }
    std::vector<std::string> known;
    for (const CLI::Option* option : app.get_options()) {
        known.push_back(option->get_name());
    }
    const std::string meant = nearest(flag, known);
    return fmt::format("unknown option or argument '{}'{}", argument,
                       meant.empty() ? "" : ", perhaps '" + meant + "'");
}

// Returns the mistake in the arguments, if there is one. Throws for --help and --version.
Status parse_arguments(CLI::App& app, std::vector<std::string> arguments) {
    try {
        app.parse(escaped_arguments(std::move(arguments)));
        return {};
    } catch (const CLI::Success&) {
        throw;
    } catch (const CLI::ExtrasError&) {
        const std::vector<std::string> extra = app.remaining();
        return Error{
            ErrorCode::BadInput,
            unknown_argument_text(app, extra.empty() ? "?" : unescaped_argument(extra.front()))};
    } catch (const CLI::ArgumentMismatch& error) {
        const std::string text = error.what();
        return Error{ErrorCode::BadInput, text.substr(0, text.find(':')) + " needs one value"};
    } catch (const CLI::ParseError& error) {
        return Error{ErrorCode::BadInput, error.what()};
    }
}

}  // namespace

Flags parse_flags(int count, char** arguments) {
    Flags flags;
    AgentOptions& options = flags.options;
    std::vector<std::string> tags;

    CLI::App app;
    app.set_version_flag("--version", kProgramVersion);
    add_literal_option(app, "--config", flags.config_file);
    for (const Setting& setting : all_settings()) {
        if (!setting.flag.empty()) {
            add(app, setting, options, tags);
        }
    }
    add_literal_option(app, "--lifeline", flags.lifeline);
    add_literal_option(app, "--generate-key", flags.new_key_folder);
    CLI::Option* const check_config = app.add_flag("--check-config", flags.only_check);
    add_literal_option(app, "--check-service", flags.service_file)->excludes(check_config);
    try {
        const Status parsed = parse_arguments(app, {arguments + 1, arguments + count});
        if (const Status read = parsed ? read_tags(tags, options) : parsed; !read) {
            flags.message = read.error().text;
            flags.exit_code = kUsage;
        }
    } catch (const CLI::CallForHelp&) {
        flags.message = agent_help();
    } catch (const CLI::CallForVersion&) {
        flags.message = fmt::format("memberd {}\n", kProgramVersion);
    }
    return flags;
}

}  // namespace memberd
