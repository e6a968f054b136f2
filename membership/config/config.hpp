// The checked configuration of an agent. make_config() builds it from the operator's options.
//
// Every error is one sentence that names the setting, what is wrong with it and what is allowed.
// Plain values and pure functions, except where stated.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "detector/base/result.hpp"
#include "detector/base/time.hpp"
#include "detector/timing.hpp"
#include "gossip/core/engine_config.hpp"
#include "gossip/wire/endpoint.hpp"
#include "membership/config/options.hpp"
#include "membership/config/wording.hpp"
#include "membership/log_level.hpp"
#include "membership/os/resolver.hpp"

namespace memberd {

enum class LogFormat : std::uint8_t {
    Text,
    Json
};

// Where one of the agent's servers listens. The agent runs without a server that can't start.
struct ServerAddress {
    std::optional<Endpoint> address;  // empty until the host name is resolved
    HostPort name;                    // its host is empty for a numeric address

    bool operator==(const ServerAddress& other) const {
        return name.host == other.name.host && name.port == other.name.port &&
               (!name.host.empty() || address == other.address);
    }
};

struct AgentConfig {
    std::string name;
    std::string cluster = "default";
    Endpoint bind;
    std::optional<Endpoint> advertise;  // empty: the address of `bind`
    bool is_advertise_found = false;    // chosen from the machine's addresses, so it may change
    std::vector<HostPort> seeds;
    Attributes attributes;
    TimingProfile profile = TimingProfile::Lan;
    double phi_threshold = kPhiThresholdDefault;
    std::string runtime_dir;
    std::optional<std::string> data_dir;
    // Set if a program has started this agent, as join() does in Python: see os/lifeline.hpp.
    std::optional<std::string> lifeline;
    bool is_insecure = false;
    LogLevel log_level = LogLevel::Info;
    LogFormat log_format = LogFormat::Text;
    std::optional<bool> leave_on_term;  // empty: as the signal says
    // This member corrects its weight until it owns about its fair share of the keys.
    bool has_even_shares = false;
    Duration restart_grace{};
    // Set for an ephemeral member: the other agents forget it once it has been dead for this long.
    std::optional<Duration> ephemeral;
    std::optional<std::string> keys;  // directory of the cluster's keys
    std::optional<ServerAddress> http;
    bool is_http_public = false;
    std::optional<ServerAddress> dns;
    std::optional<ServerAddress> consul;    // where the agent serves Consul's API
    std::optional<std::string> store;       // of `memberctl run --active`, such as etcd://HOST:2379
    std::string store_identity;             // as far as that address tells it
    std::optional<std::uint64_t> expected;  // members that the cluster should have
    std::vector<std::string> roster;        // their names
    // The command of the helper process, which follows service files and runs checks. Empty: none.
    std::vector<std::string> helper;
    std::string service_folder;      // empty: there is no configuration file
    bool has_service_files = false;  // that folder exists
    // Whether the outlier reports of other members make local instances unhealthy.
    bool do_outlier_reports_eject = false;
    std::string consul_register;  // what clients register through --consul; empty: they only read
    // What this machine doesn't have yet, such as the address of a host name; empty if nothing is
    // missing. The agent must wait for it, but the configuration isn't wrong.
    std::string missing;
    std::string warning;  // what the operator should fix, although the agent starts; may be empty
    Wording wording = kAgentWording;      // of this member's messages
    std::vector<std::string> overridden;  // see overridden_settings(); `warning` has them too
};

// Facts about this machine that serve as defaults for settings.
struct SystemDefaults {
    std::string host_name;
    std::vector<Endpoint> interface_addresses;  // with port 0
    std::string default_runtime_dir;
    ResolveFunction resolve = resolve_by_system;  // for host names in addresses to listen on
};

SystemDefaults system_defaults();

// Checks all options. Opens no files and no sockets. Calls `defaults.resolve` for host names other
// than "localhost". Fails only for a setting that the operator must change; see
// AgentConfig::missing.
Result<AgentConfig> make_config(const AgentOptions& options,
                                const SystemDefaults& defaults,
                                const Wording& wording = kAgentWording);

// For join(), which doesn't wait for the machine to get an address. Until it has one, only programs
// on this machine can reach the member.
void advertise_loopback_if_offline(AgentConfig& config);

// Returns an Error if other machines could reach a server at this address, although the operator
// hasn't made it public. `setting` is the server's flag.
Status check_server(const std::string& setting, const Endpoint& address, bool is_public);

// The first address that other machines could reach: not loopback, link-local or multicast. Prefers
// the IP version of `bind`.
std::optional<Endpoint> global_address(std::span<const Endpoint> addresses, const Endpoint& bind);

// Returns an Error (TooLarge or BadInput) if a member can't have these tags.
Status check_tags(std::span<const std::pair<std::string, std::string>> tags);
// Checks a name, a zone or a cluster name. `what` is the beginning of the error message.
Status check_text(std::string_view what, std::string_view text, std::size_t bytes_max);

Result<double> parse_phi_threshold(std::string_view text);

std::optional<LogLevel> parse_log_level(std::string_view text);

}  // namespace memberd
