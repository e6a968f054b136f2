// Takes over a changed configuration while the agent runs.
#include <string_view>
#include <utility>
#include <vector>

#include <fmt/ranges.h>

#include "membership/agent/agent.hpp"
#include "membership/config/log.hpp"
#include "membership/config/setting_table.hpp"

namespace memberd {

void Agent::reload_config() {
    machine_.systemd.notify_reloading();
    reload_.begin([this](const Result<AgentConfig>& config) {
        if (config) {
            apply(*config);
        } else {
            core_.log->error("the configuration is not reloaded: {}", config.error().text);
            announcer_.set_config_problem("the latest reload has failed");
        }
        machine_.systemd.notify("READY=1");
    });
}

void Agent::apply(AgentConfig config) {
    AgentConfig& current = core_.config;
    std::vector<std::string_view> taken_over;
    std::vector<std::string_view> fixed;
    for (const Setting& setting : all_settings()) {
        if (setting.keep == nullptr) {
            taken_over.push_back(setting.name);
        } else if (setting.keep(current, config)) {
            fixed.push_back(setting.name);
        }
    }
    if (!fixed.empty()) {
        core_.log->warn("can't change while the agent runs: {}; restart it to apply",
                        fmt::join(fixed, ", "));
    }
    announcer_.set_config_problem(
        fixed.empty() ? "" : fmt::format("a change of {} needs a restart", fmt::join(fixed, ", ")));
    if (!config.warning.empty()) {
        core_.log->warn("{}", config.warning);
    }
    const bool has_address = config.missing.empty();
    if (!has_address) {
        config.advertise = current.advertise;
        config.is_advertise_found = current.is_advertise_found;
    }
    current = std::move(config);
    if (has_address && !current.is_advertise_found &&
        member_.profile.move_to(current.advertise.value_or(machine_.transport->bound()))) {
        machine_.transport->forget_all();
    }
    set_level(*core_.log, current.log_level);
    member_.bootstrap.renew();
    if (!member_.profile.renew()) {
        core_.log->error(
            "tags, weight and zone are not reloaded: with the tags that were set by "
            "command, they are larger than a member may be");
    }
    services_.follow_files();
    if (current.keys) {
        if (const Status reloaded = keys_.reload(); !reloaded) {
            core_.log->error("the keys are not reloaded: {}", reloaded.error().text);
        }
    }
    core_.log->info("reloaded {} and service files", fmt::join(taken_over, ", "));
}

}  // namespace memberd
