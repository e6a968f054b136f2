// Makes this process a member of a cluster.
#include <numeric>
#include <string>
#include <utility>
#include <vector>

#include "membership/client/cluster_core.hpp"
#include "membership/cluster.hpp"
#include "membership/keyring/key_files.hpp"
#include "membership/member/embedded/joined_source.hpp"
#include "membership/world.hpp"

namespace memberd {
namespace {

constexpr std::chrono::seconds kSeedTimeout{3};

// All addresses of this machine. A listener for IPv6 takes IPv4 too, but others would then prefer
// the IPv6 address, and may have none.
std::string listen_default(const SystemDefaults& machine) {
    const std::string v4 = "0.0.0.0:7748";
    const std::string v6 = "[::]:7748";
    const auto leads_there = [&](const std::string& listen) {
        return global_address(machine.interface_addresses, *parse_endpoint(listen)).has_value();
    };
    return !leads_there(v4) && leads_there(v6) ? v6 : v4;
}

// For further programs of a machine. The agents' store and servers have some ports between these
// and the first one.
std::vector<std::uint16_t> other_ports() {
    std::vector<std::uint16_t> ports(100);
    std::iota(ports.begin(), ports.end(), std::uint16_t{7800});
    return ports;
}

Result<AgentConfig> config_of(const JoinOptions& options) {
    AgentOptions flags;
    flags.name = options.name.empty() ? "any" : options.name;
    flags.cluster = options.cluster;
    const SystemDefaults machine = system_defaults();
    flags.bind = options.listen.empty() ? listen_default(machine) : options.listen;
    if (!options.advertise.empty()) {
        flags.advertise = options.advertise;
    }
    flags.join = options.seeds;
    flags.zone = options.zone;
    if (!options.keys.empty()) {
        flags.keys = options.keys;
    }
    flags.insecure = options.keys.empty();
    auto config = make_config(flags, machine, kProgramWording);
    if (!config) {
        return config;
    }
    config->name = options.name;
    advertise_loopback_if_offline(*config);
    return config->missing.empty() ? std::move(config)
                                   : Error{ErrorCode::Unavailable, config->missing};
}

template <typename T>
T value_or_throw(Result<T> result) {
    if (!result) {
        throw ClusterError(result.error().text);
    }
    return *std::move(result);
}

}  // namespace

// The check of the virtual call would need the type, which only tests link.
__attribute__((no_sanitize("vptr"))) Cluster join(const JoinOptions& options) {
    if (options.world != nullptr) {
        return options.world->add(options);
    }
    AgentConfig config = value_or_throw(config_of(options));
    UsableKeys keys = config.keys ? value_or_throw(load_usable_keys(*config.keys)) : UsableKeys{};
    for (const std::string& reason : keys.left_out) {
        if (options.on_log) {
            options.on_log(LogLevel::Error, reason + "; this key is not used");
        }
    }
    // Whoever names a port, or says where others reach it, means just that one.
    const bool may_choose_port = options.listen.empty() && options.advertise.empty();
    auto source = value_or_throw(
        JoinedSource::create(std::move(config), std::move(keys),
                             may_choose_port ? other_ports() : std::vector<std::uint16_t>(),
                             options.on_log, options.driven));
    const JoinedSource& joined = *source;
    const auto core = std::make_shared<ClusterCore>(std::move(source), "");
    Cluster cluster(core);  // If this throws, it ends what has begun.
    if (const Status started = core->start(kSeedTimeout); !started) {
        throw ClusterError(started.error().text);
    }
    std::unique_lock lock(core->mutex);
    core->wait(lock, kSeedTimeout, [&] { return joined.is_in() || !joined.refusal().empty(); });
    if (const std::string refusal = joined.refusal(); !refusal.empty()) {
        lock.unlock();
        throw ClusterError(refusal);
    }
    lock.unlock();
    return cluster;
}

}  // namespace memberd
