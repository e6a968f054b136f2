#include "membership/config/setting_table.hpp"

#include <array>

namespace memberd {
namespace {

template <auto Value>
bool keep(const AgentConfig& old, AgentConfig& config) {
    const bool differs = config.*Value != old.*Value;
    config.*Value = old.*Value;
    return differs;
}

using Options = AgentOptions;
using Config = AgentConfig;

constexpr std::array kSettings{
    Setting{"name", &Options::name, keep<&Config::name>, "--name", "NAME",
            "name of this member, unique in the cluster; default: the host name"},
    Setting{"cluster", &Options::cluster, keep<&Config::cluster>, "--cluster", "NAME",
            "name of the cluster; agents of other clusters are refused"},
    Setting{"bind", &Options::bind, keep<&Config::bind>, "--bind", "HOST:PORT",
            "where the agent listens for other members; default: 127.0.0.1:7747"},
    Setting{"advertise", &Options::advertise, nullptr, "--advertise", "HOST:PORT",
            "where other members reach this one; default: as --bind"},
    Setting{"join", &Options::join, nullptr, "--join", "HOST[:PORT]",
            "a seed, which is any other member; default port: 7747. May be repeated, or be a list "
            "with commas",
            "\"HOST[:PORT]\""},
    Setting{"zone", &Options::zone, nullptr, "--zone", "ZONE",
            "failure domain, such as a data centre; replicas go to different zones"},
    Setting{"weight", &Options::weight, nullptr, "--weight", "W",
            "share of the shard keys relative to other members, 0 to 100; default: 1"},
    Setting{"tags", &Options::tags, nullptr, "--tag", "KEY=VALUE",
            "a tag that applications can read; may be repeated"},
    Setting{"profile", &Options::profile, keep<&Config::profile>, "--profile", "PROFILE",
            "tunes failure detection: lan (default), wan, local or pair"},
    Setting{"phi_threshold", &Options::phi_threshold, keep<&Config::phi_threshold>,
            "--phi-threshold", "PHI",
            "8 (default) to 32; a higher one tolerates longer pauses, but delays deaths"},
    Setting{"ephemeral", &Options::ephemeral, nullptr, "--ephemeral", "TIME",
            "the cluster forgets this member once it has left, or has been dead for this time, "
            "such as 5m"},
    Setting{"runtime_dir", &Options::runtime_dir, keep<&Config::runtime_dir>, "--runtime-dir",
            "DIR", "directory for the agent's local sockets"},
    Setting{"data_dir", &Options::data_dir, keep<&Config::data_dir>, "--data-dir", "DIR",
            "directory for state that survives a restart; default: save nothing"},
    Setting{"keys", &Options::keys, keep<&Config::keys>, "--keys", "DIR",
            "directory with the encryption keys, from memberctl keys generate"},
    Setting{"insecure", &Options::insecure, keep<&Config::is_insecure>, "--insecure", "",
            "no encryption: any host in the network can read and change the membership"},
    Setting{"http", &Options::http, keep<&Config::http>, "--http", "HOST:PORT",
            "serves a web page, metrics and JSON documents"},
    Setting{"dns", &Options::dns, keep<&Config::dns>, "--dns", "HOST:PORT",
            "serves DNS, for service discovery"},
    Setting{"consul", &Options::consul, keep<&Config::consul>, "--consul", "HOST:PORT",
            "serves the Consul-compatible API (Consul uses port 8500)"},
    Setting{"consul_register", &Options::consul_register, keep<&Config::consul_register>, "", "",
            ""},
    Setting{"http_public", &Options::http_public, keep<&Config::is_http_public>, "--http-public",
            "", "lets other machines read --http, --dns and --consul"},
    Setting{"log_level", &Options::log_level, nullptr, "--log-level", "LEVEL",
            "trace, debug, info, warning or error; default: info"},
    Setting{"log_format", &Options::log_format, keep<&Config::log_format>, "--log-format", "FORMAT",
            "text or json; default: text"},
    Setting{"store", &Options::store, nullptr, "", "", ""},
    Setting{"expected", &Options::expected, nullptr, "", "", ""},
    Setting{"roster", &Options::roster, nullptr, "", "", "", "names"},
    Setting{"complaints", &Options::complaints, nullptr, "", "", ""},
    Setting{"leave_on_term", &Options::leave_on_term, nullptr, "", "", ""},
    Setting{"even_shares", &Options::even_shares, nullptr, "", "", ""},
    Setting{"restart_grace", &Options::restart_grace_s, keep<&Config::restart_grace>, "", "", ""},
};

}  // namespace

std::span<const Setting> all_settings() {
    return kSettings;
}

ReloadedSettings keep_fixed_settings(const AgentConfig& old, AgentConfig& config) {
    ReloadedSettings settings;
    for (const Setting& setting : kSettings) {
        if (setting.keep == nullptr) {
            settings.applied.push_back(setting.name);
        } else if (setting.keep(old, config)) {
            settings.fixed.push_back(setting.name);
        }
    }
    return settings;
}

}  // namespace memberd
