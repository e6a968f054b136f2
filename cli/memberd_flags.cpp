#include "cli/memberd_flags.hpp"

#include <type_traits>
#include <vector>

#include <CLI/CLI.hpp>
#include <fmt/format.h>

#include "cli/terminal/literal_options.hpp"
#include "detector/base/result.hpp"
#include "membership/config/setting_table.hpp"
#include "membership/config/version.hpp"

namespace memberd {
namespace {

constexpr int kUsage = 2;

constexpr const char* kFooter =
    "Examples:\n"
    "  memberd --name a --runtime-dir /tmp/a\n"
    "  memberd --name b --bind 127.0.0.1:7748 --join 127.0.0.1:7747 --runtime-dir /tmp/b\n"
    "  memberd --config /etc/memberd/memberd.toml --check-config\n"
    "The configuration file has the same settings, such as runtime_dir for --runtime-dir. Some "
    "are\n"
    "only there, such as store. SIGTERM and SIGINT make the agent leave the cluster and exit.\n"
    "SIGUSR1 makes it exit for a restart. SIGHUP makes it read the configuration again. See\n"
    "memberd(8).\n"
    "Exit codes: 0 left cleanly, 1 failed while running, 2 usage or configuration error.";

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
    const std::string help(setting.help);
    const auto add_list = [&](std::vector<std::string>& values) {
        add_literal_option(app, flag, values, help)->allow_extra_args(false);
    };
    std::visit(
        [&](auto place) {
            auto& option = options.*place;
            using Option = std::remove_reference_t<decltype(option)>;
            if constexpr (std::is_same_v<Option, std::optional<bool>>) {
                app.add_flag_callback(
                    flag, [&option] { option = true; }, help);
            } else if constexpr (std::is_same_v<Option, std::vector<std::string>>) {
                add_list(option);
            } else if constexpr (std::is_same_v<Option, std::map<std::string, std::string>>) {
                add_list(tags);
            } else {
                add_literal_option(app, flag, option, help);
            }
        },
        setting.value);
}

}  // namespace

Flags parse_flags(int count, char** arguments) {
    Flags flags;
    AgentOptions& options = flags.options;
    std::vector<std::string> tags;
    std::string unused;

    CLI::App app{
        "memberd: the agent for cluster membership and failure detection. Run one on each machine.",
        "memberd"};
    app.footer(kFooter);
    app.set_help_flag("-h,--help", "Print this text and exit");
    app.set_version_flag("--version", fmt::format("memberd {}", kProgramVersion));
    add_literal_option(app, "--config", flags.config_file,
                       "Configuration file (TOML); flags override it");
    for (const Setting& setting : all_settings()) {
        if (!setting.flag.empty()) {
            add(app, setting, options, tags);
        }
    }
    // --detection is accepted for compatibility, but has no effect, so --help hides it.
    add_literal_option(app, "--detection", unused)->group("");
    add_literal_option(app, "--lifeline", flags.lifeline,
                       "FIFO; leave the cluster when no program has it open for writing");
    add_literal_option(app, "--generate-key", flags.new_key_folder,
                       "Add a new encryption key to this folder and exit");
    CLI::Option* const check_config =
        app.add_flag("--check-config", flags.only_check, "Check the configuration and exit");
    add_literal_option(app, "--check-service", flags.service_file,
                       "Check this one service file and exit")
        ->excludes(check_config);
    try {
        app.parse(escaped_arguments({arguments + 1, arguments + count}));
    } catch (const CLI::CallForHelp&) {
        flags.message = app.help();
        return flags;
    } catch (const CLI::CallForVersion&) {
        flags.message = fmt::format("memberd {}\n", kProgramVersion);
        return flags;
    } catch (const CLI::ParseError& error) {
        flags.message = error.what();
        flags.exit_code = kUsage;
        return flags;
    }
    if (const Status read = read_tags(tags, options); !read) {
        flags.message = read.error().text;
        flags.exit_code = kUsage;
    }
    return flags;
}

}  // namespace memberd
