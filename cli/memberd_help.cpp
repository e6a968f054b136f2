#include "cli/memberd_help.hpp"

#include <cstddef>
#include <map>
#include <string_view>

#include <fmt/format.h>

#include "cli/terminal/text.hpp"
#include "membership/config/setting_table.hpp"

namespace memberd {
namespace {

constexpr std::size_t kHelpColumns = 80;
constexpr std::size_t kEffectColumn = 25;

constexpr std::string_view kBeforeSettings = R"(Usage: memberd [OPTION]...

The agent for cluster membership and failure detection. Run one on each machine;
`memberctl setup` configures it, and starts it under systemd.

Configuration
  --config FILE          a TOML file with the settings below, such as data_dir
                         for --data-dir, and some more, such as store. Options
                         override it
)";

constexpr std::string_view kAfterSettings = R"(Other
  --lifeline FIFO        leaves the cluster when no program has this FIFO open
                         for writing
  --check-config         checks the configuration, and exits
  --check-service FILE   checks only this service file, and exits
  --generate-key DIR     adds an encryption key to this directory, and exits
  --version              prints the version
  --help, -h             prints this text

Examples
  memberd --name a --runtime-dir /tmp/a
  memberd --name b --runtime-dir /tmp/b \
      --bind 127.0.0.1:7748 --join 127.0.0.1:7747
  memberd --config /etc/memberd/memberd.toml --check-config

SIGTERM and SIGINT make the agent leave the cluster and exit. SIGUSR1 makes it
exit for a restart. SIGHUP makes it read the configuration again.

Exit codes: 0 left cleanly, 1 failed while running, 2 wrong command line or
configuration. The manual page memberd(8) has all settings.
)";

}  // namespace

std::string agent_help() {
    const std::map<std::string_view, std::string_view> heading_before{
        {"--name", "Membership"},
        {"--runtime-dir", "Directories"},
        {"--keys", "Encryption"},
        {"--http", "Servers, all off by default"},
        {"--log-level", "Log"}};
    std::string text(kBeforeSettings);
    for (const Setting& setting : all_settings()) {
        if (heading_before.contains(setting.flag)) {
            text += fmt::format("{}\n", heading_before.at(setting.flag));
        }
        if (!setting.flag.empty()) {
            text +=
                fmt::format("{:{}}{}\n", fmt::format("  {} {}", setting.flag, setting.argument),
                            kEffectColumn, ctl::wrapped(setting.help, kEffectColumn, kHelpColumns));
        }
    }
    return text.append(kAfterSettings);
}

}  // namespace memberd
