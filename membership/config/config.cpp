#include "membership/config/config.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <filesystem>
#include <unistd.h>
#include <utility>

#include <fmt/format.h>

#include "detector/base/number.hpp"
#include "gossip/wire/messages.hpp"
#include "gossip/wire/msgpack.hpp"
#include "membership/config/duration.hpp"
#include "membership/config/seed_spelling.hpp"
#include "membership/config/setting_table.hpp"
#include "membership/config/toml_file.hpp"
#include "membership/local_protocol.hpp"
#include "membership/os/own_addresses.hpp"
#include "membership/os/resolver.hpp"
#include "membership/ring/weight.hpp"

namespace memberd {
namespace {

constexpr std::string_view kBindDefault = "127.0.0.1:7747";
constexpr double kRestartGraceMaxSeconds = 3600.0;

Error bad(std::string text) {
    return Error{ErrorCode::BadInput, std::move(text)};
}

void warn(AgentConfig& config, const std::string& sentence) {
    config.warning += (config.warning.empty() ? "" : "; ") + sentence;
}

// True for USER:PASSWORD@HOST, also in a bucket's endpoint. A password may contain anything, so
// only an '@' in the name of a file, or in a prefix, is known to be harmless.
bool names_password(std::string_view url) {
    constexpr std::array kHarmless{"ca=", "cert=", "key=", "keys=", "password=", "prefix="};
    const std::size_t colon = url.find(':', url.find("://") + 3);
    for (std::size_t at = url.find('@', colon); at != std::string::npos;
         at = url.find('@', at + 1)) {
        const std::size_t begin = url.find_last_of("?&", at) + 1;
        const std::string_view part = url.substr(begin, at - begin);
        const auto is_name = [part](const char* name) { return part.starts_with(name); };
        if (part.contains(':') || std::ranges::none_of(kHarmless, is_name)) {
            return true;
        }
    }
    return false;
}

// The wildcard address for "all interfaces". A listener for IPv6 takes IPv4 too, but the member
// would then advertise its IPv6 address, which other members may not reach. So that is only for a
// machine without IPv4.
std::string all_interfaces(const SystemDefaults& machine) {
    const auto leads_there = [&machine](std::string_view wildcard) {
        return global_address(machine.interface_addresses, *parse_ip(wildcard, 1)).has_value();
    };
    return !leads_there("0.0.0.0") && leads_there("::") ? "::" : "0.0.0.0";
}

// Reads HOST:PORT. The host is an address or a name; "" and "*" mean all interfaces. If the name
// has no address yet, notes that in `missing` and returns a placeholder.
Result<Endpoint> address_of(const std::string& setting,
                            const std::string& text,
                            const SystemDefaults& defaults,
                            std::string& missing) {
    const auto parts = split_host_port(text);
    if (!parts) {
        return bad(
            fmt::format("{} must be HOST:PORT (IPv6 as [HOST]:PORT), not \"{}\"", setting, text));
    }
    std::string host = parts->host;
    if (host.empty() || host == "*") {
        host = all_interfaces(defaults);
    } else if (host == "localhost") {
        host = "127.0.0.1";
    }
    auto endpoint = parse_ip(host);
    if (!endpoint) {
        const Addresses addresses = defaults.resolve(HostPort{host, 1});
        if (addresses && !addresses->empty()) {
            endpoint = addresses->front();
        } else {
            missing = fmt::format("{} needs an address for {}: {}", setting, host,
                                  addresses ? "there is none" : addresses.error().text);
            endpoint = parse_ip("127.0.0.1");
        }
    }
    endpoint->port = parts->port;
    return *endpoint;
}

Status read_addresses(const AgentOptions& options,
                      const SystemDefaults& defaults,
                      AgentConfig& config) {
    std::string listen = options.bind.value_or(std::string(kBindDefault));
    // With encryption keys, 0.0.0.0 means all interfaces, also IPv6. Without keys it stays IPv4,
    // because the operator may rely on a firewall that covers only IPv4.
    if (config.keys && listen.starts_with("0.0.0.0:")) {
        listen.erase(0, listen.find(':'));
    }
    auto bind = address_of(std::string(config.wording.bind_flag), listen, defaults, config.missing);
    if (!bind) {
        return bind.error();
    }
    config.bind = *bind;
    config.is_insecure = options.insecure.value_or(false);
    if (!config.bind.is_loopback() && !config.is_insecure && !config.keys) {
        return bad(fmt::format(
            "{} {} can be reached from other machines, so {} needs the cluster's keys; {}",
            config.wording.bind_flag, to_string(config.bind), config.wording.self,
            config.wording.get_keys));
    }
    // Without encryption keys, only the cluster's name keeps two clusters from merging.
    if (!config.bind.is_loopback() && config.is_insecure && !options.cluster) {
        warn(config, fmt::format("{}: two clusters that have neither keys nor a name could become "
                                 "one by accident",
                                 config.wording.unnamed));
    }
    if (options.advertise) {
        auto advertise = address_of("--advertise", *options.advertise, defaults, config.missing);
        if (!advertise) {
            return advertise.error();
        }
        if (!advertise->is_usable()) {
            return bad(fmt::format("--advertise {} is not an address that others can connect to",
                                   *options.advertise));
        }
        config.advertise = *advertise;
    } else if (config.bind.is_wildcard()) {
        config.advertise = global_address(defaults.interface_addresses, config.bind);
        config.is_advertise_found = true;
        if (!config.advertise) {
            config.missing =
                all_interfaces(defaults) == "::"
                    ? fmt::format(
                          "this machine has only IPv6 addresses; to use them, set {} to "
                          "\":{}\"",
                          config.wording.bind_flag, config.bind.port)
                    : "this machine has no address that others can reach; to name one, use "
                      "--advertise HOST:PORT";
        }
    }
    return Status();
}

// The address of a server that only reads, but shows everything.
Status read_server(const std::string& setting,
                   const std::optional<std::string>& text,
                   const SystemDefaults& defaults,
                   bool is_public,
                   std::optional<ServerAddress>& server) {
    if (!text) {
        return Status();
    }
    ServerAddress found;
    SystemDefaults asked = defaults;
    asked.resolve = [&](const HostPort& host) {
        found.name.host = host.host;
        return defaults.resolve(host);
    };
    std::string missing;
    const auto address = address_of(setting, *text, asked, missing);
    if (!address) {
        return address.error();
    }
    found.name.port = found.name.host.empty() ? std::uint16_t{0} : address->port;
    if (missing.empty()) {
        found.address = *address;
        if (Status status = check_server(setting, *address, is_public); !status) {
            return status;
        }
    }
    server = found;
    return Status();
}

Status read_servers(const AgentOptions& options,
                    const SystemDefaults& defaults,
                    AgentConfig& config) {
    const bool is_public = options.http_public.value_or(false);
    config.is_http_public = is_public;
    if (Status status = read_server("--http", options.http, defaults, is_public, config.http);
        !status) {
        return status;
    }
    if (Status status = read_server("--dns", options.dns, defaults, is_public, config.dns);
        !status) {
        return status;
    }
    return read_server("--consul", options.consul, defaults, is_public, config.consul);
}

Status add_seeds(const AgentOptions& options, AgentConfig& config) {
    const auto seeds = read_seeds(options.join, kDefaultPort, SeedSource::Saved);
    if (!seeds) {
        return bad("the setting join is wrong: " + seeds.error().text);
    }
    for (const std::string& seed : *seeds) {
        config.seeds.push_back(*split_host_port(seed));
    }
    return Status();
}

Status read_member(const AgentOptions& options,
                   const SystemDefaults& defaults,
                   AgentConfig& config) {
    config.name = options.name.value_or(defaults.host_name);
    config.cluster = options.cluster.value_or("default");
    config.attributes.zone = options.zone.value_or("");
    config.attributes.tags.assign(options.tags.begin(), options.tags.end());
    if (config.name.empty() || config.cluster.empty()) {
        return bad(config.name.empty() ? "--name must not be empty"
                                       : "--cluster must not be empty");
    }
    for (const auto& [what, text, limit] :
         {std::tuple{"--name", &config.name, kNameBytesMax},
          std::tuple{"--cluster", &config.cluster, kClusterBytesMax},
          std::tuple{"--zone", &config.attributes.zone, kZoneBytesMax}}) {
        if (Status status = check_text(what, *text, limit); !status) {
            return status;
        }
    }
    if (options.weight) {
        const auto weight = parse_weight(*options.weight);
        if (!weight) {
            return bad(fmt::format(
                "--weight must be a number from 0 to 100 with at most three decimals, not \"{}\"",
                *options.weight));
        }
        config.attributes.weight_milli = *weight;
    }
    for (const auto& [tag, value] : options.tags) {
        const std::string name = setting_name(toml::key(tag));
        if (config.wording.has_config_file &&
            std::ranges::any_of(all_settings(),
                                [&name](const Setting& setting) { return setting.name == name; })) {
            warn(config, misplaced_setting(tag));
        }
    }
    return check_tags(config.attributes.tags);
}

Status read_timing(const AgentOptions& options, AgentConfig& config) {
    if (options.profile) {
        const auto profile = parse_timing_profile(*options.profile);
        if (!profile) {
            return bad(fmt::format("{}profile must be lan, wan, local or pair, not \"{}\"",
                                   config.wording.flag, *options.profile));
        }
        config.profile = *profile;
    }
    if (options.phi_threshold) {
        const auto threshold = parse_phi_threshold(*options.phi_threshold);
        if (!threshold) {
            return threshold.error();
        }
        config.phi_threshold = *threshold;
    }
    config.leave_on_term = options.leave_on_term;
    config.restart_grace = timing_of(config.profile).membership.restart_grace;
    if (options.restart_grace_s) {
        const double grace = *options.restart_grace_s;
        if (!(grace > 0.0 && grace <= kRestartGraceMaxSeconds)) {
            return bad("restart_grace must be a number of seconds above 0 and at most 3600");
        }
        config.restart_grace = from_seconds(grace);
    }
    if (options.ephemeral) {
        config.ephemeral = parse_duration(*options.ephemeral);
        if (!config.ephemeral || *config.ephemeral < std::chrono::seconds(1) ||
            *config.ephemeral > std::chrono::days(1)) {
            return bad(
                fmt::format("--ephemeral must be a time from 1s to 1d, such as 5m, not \"{}\"",
                            *options.ephemeral));
        }
    }
    return Status();
}

Status read_rest(const AgentOptions& options, const SystemDefaults& defaults, AgentConfig& config) {
    if (options.keys && options.insecure.value_or(false)) {
        return bad(fmt::format("{0}keys and {0}insecure exclude each other; leave one out",
                               config.wording.flag));
    }
    if (options.keys && options.keys->empty()) {
        return bad("--keys must not be empty");
    }
    if (options.keys) {
        config.keys = std::filesystem::absolute(*options.keys).lexically_normal().string();
    }
    const std::string level = options.log_level.value_or("info");
    const auto parsed = parse_log_level(level);
    if (!parsed) {
        return bad(fmt::format(
            "--log-level must be trace, debug, info, warning or error, not \"{}\"", level));
    }
    config.log_level = *parsed;
    if (options.store && names_password(*options.store)) {
        return bad(
            "store must not contain a password, because every user can see it. Put it in a "
            "file: etcd://USER@HOST:PORT?password=FILE");
    }
    config.store = options.store;
    const std::string complaints = options.complaints.value_or("show");
    if (complaints != "show" && complaints != "drain") {
        return bad(fmt::format("complaints must be \"show\" or \"drain\", not \"{}\"", complaints));
    }
    config.do_outlier_reports_eject = complaints == "drain";
    const std::string format = options.log_format.value_or("text");
    if (format != "text" && format != "json") {
        return bad(fmt::format("--log-format must be text or json, not \"{}\"", format));
    }
    config.log_format = format == "json" ? LogFormat::Json : LogFormat::Text;
    config.runtime_dir = options.runtime_dir.value_or(defaults.default_runtime_dir);
    config.data_dir = options.data_dir;
    // even_shares corrects a member's ring weight, and needs a data directory to remember the
    // correction. Otherwise each restart would undo it, and move keys.
    config.has_even_shares = options.even_shares.value_or(false) && config.data_dir;
    if (options.even_shares.value_or(false) && !config.data_dir) {
        warn(config, "even_shares has no effect without data_dir");
    }
    if (config.runtime_dir.empty() || (config.data_dir && config.data_dir->empty())) {
        return bad(config.runtime_dir.empty() ? "--runtime-dir must not be empty"
                                              : "--data-dir must not be empty");
    }
    if (options.expected && !options.roster.empty()) {
        return bad(
            "expected and roster exclude each other: the roster says how many members there are");
    }
    config.expected = options.expected;
    config.roster = options.roster;
    return local::check_runtime_dir_length(config.runtime_dir);
}

}  // namespace

Result<AgentConfig> make_config(const AgentOptions& options,
                                const SystemDefaults& defaults,
                                const Wording& wording) {
    AgentConfig config;
    config.wording = wording;
    if (Status status = read_rest(options, defaults, config); !status) {
        return status.error();
    }
    if (Status status = read_member(options, defaults, config); !status) {
        return status.error();
    }
    if (Status status = read_timing(options, config); !status) {
        return status.error();
    }
    if (Status status = read_addresses(options, defaults, config); !status) {
        return status.error();
    }
    if (Status status = read_servers(options, defaults, config); !status) {
        return status.error();
    }
    if (Status status = add_seeds(options, config); !status) {
        return status.error();
    }
    return config;
}

void advertise_loopback_if_offline(AgentConfig& config) {
    if (config.is_advertise_found && !config.advertise) {
        config.advertise = parse_endpoint("127.0.0.1:1");
        config.advertise->port = config.bind.port;
        config.missing.clear();
    }
}

SystemDefaults system_defaults() {
    SystemDefaults defaults;
    std::array<char, 256> name{};
    if (gethostname(name.data(), name.size() - 1) == 0) {
        defaults.host_name = name.data();
    }
    defaults.default_runtime_dir = local::default_runtime_dir();
    for (const OwnAddress& own : own_addresses()) {
        defaults.interface_addresses.push_back(own.address);
    }
    return defaults;
}

Status check_server(const std::string& setting, const Endpoint& address, bool is_public) {
    return address.is_loopback() || is_public
               ? Status()
               : bad(fmt::format("{} {} lets other machines read everything about the cluster; add "
                                 "--http-public if they may, or use 127.0.0.1",
                                 setting, to_string(address)));
}

std::optional<Endpoint> global_address(std::span<const Endpoint> addresses, const Endpoint& bind) {
    std::optional<Endpoint> other;
    for (const Endpoint& address : addresses) {
        Endpoint candidate = address;
        if (!can_be_reached(address)) {
            continue;
        }
        candidate.port = bind.port;
        if (candidate.is_ipv4() == bind.is_ipv4()) {
            return candidate;
        }
        // A socket on the IPv6 wildcard also accepts IPv4 connections, but not the other way round.
        if (candidate.is_ipv4() && !other) {
            other = candidate;
        }
    }
    return other;
}

Status check_text(std::string_view what, std::string_view text, std::size_t bytes_max) {
    if (text.size() > bytes_max) {
        return Error{ErrorCode::TooLarge, fmt::format("{} may have at most {} bytes, not {}", what,
                                                      bytes_max, text.size())};
    }
    if (!wire::is_plain_text(text)) {
        return bad(fmt::format("{} must be UTF-8 without control characters", what));
    }
    return Status();
}

Status check_tags(std::span<const std::pair<std::string, std::string>> tags) {
    if (tags.size() > kTagCountMax) {
        return Error{ErrorCode::TooLarge, fmt::format("a member may have at most {} tags, not {}",
                                                      kTagCountMax, tags.size())};
    }
    std::size_t bytes = 0;
    for (const auto& [key, value] : tags) {
        if (key.empty()) {
            return bad("a tag must have a key");
        }
        if (Status status = check_text("the key of a tag", key, kTagKeyBytesMax); !status) {
            return status;
        }
        const std::string what = "the value of the tag " + key;
        if (Status status = check_text(what, value, kTagValueBytesMax); !status) {
            return status;
        }
        bytes += key.size() + value.size();
    }
    // Leaves 1 KiB for the rest of a member's metadata.
    constexpr std::size_t kTagsBytesMax = kMetadataBytesMax - 1024;
    if (bytes > kTagsBytesMax) {
        return Error{ErrorCode::TooLarge,
                     fmt::format("all tags together may have at most {} bytes, not {}",
                                 kTagsBytesMax, bytes)};
    }
    return Status();
}

Result<double> parse_phi_threshold(std::string_view text) {
    const double threshold = parse_number<double>(text).value_or(0);
    if (threshold >= kPhiThresholdDefault && threshold <= kPhiThresholdMax) {
        return threshold;
    }
    return bad(fmt::format("phi_threshold must be a number from {} to {}, not \"{}\"",
                           kPhiThresholdDefault, kPhiThresholdMax, text));
}

std::optional<LogLevel> parse_log_level(std::string_view text) {
    constexpr std::array<std::pair<std::string_view, LogLevel>, 6> kLevels{{
        {"trace", LogLevel::Trace},
        {"debug", LogLevel::Debug},
        {"info", LogLevel::Info},
        {"warning", LogLevel::Warning},
        {"warn", LogLevel::Warning},
        {"error", LogLevel::Error},
    }};
    for (const auto& [name, level] : kLevels) {
        if (text == name) {
            return level;
        }
    }
    return std::nullopt;
}

}  // namespace memberd
