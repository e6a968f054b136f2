// Makes this process a member of a cluster.
#include <map>
#include <numeric>
#include <string>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "membership/addons/keys/files/key_files.hpp"
#include "membership/client/subscription/cluster_core.hpp"
#include "membership/cluster.hpp"
#include "membership/embedded/join_settings.hpp"
#include "membership/embedded/joined_source.hpp"
#include "membership/world.hpp"

namespace memberd {
namespace {

constexpr std::chrono::seconds kSeedTimeout{3};

// Ports for further embedded members on one machine. The ports between these and the default one
// belong to the agent's servers and the lease store.
std::vector<std::uint16_t> other_ports() {
    std::vector<std::uint16_t> ports(100);
    std::iota(ports.begin(), ports.end(), std::uint16_t{7800});
    return ports;
}

Result<AgentConfig> config_of(const JoinOptions& options,
                              const std::string& profile,
                              const std::map<std::string, std::string>& tags) {
    AgentOptions flags;
    flags.profile = profile;
    flags.tags = tags;
    flags.name = options.name.empty() ? "any" : options.name;
    if (options.cluster != JoinOptions().cluster) {
        flags.cluster = options.cluster;
    }
    flags.bind = listen_address(options);
    if (!options.advertise.empty()) {
        flags.advertise = options.advertise;
    }
    flags.join = seeds_with_ports(options);
    flags.zone = options.zone;
    if (!options.keys.empty()) {
        flags.keys = options.keys;
    }
    flags.insecure = options.insecure;
    auto config = make_config(flags, system_defaults(), kProgramWording);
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

Cluster join(const JoinOptions& options) {
    return JoinBuilder(options).join();
}

JoinBuilder& JoinBuilder::profile(std::string name) {
    profile_ = std::move(name);
    return *this;
}

JoinBuilder& JoinBuilder::phi_threshold(double threshold) {
    phi_threshold_ = threshold;
    return *this;
}

JoinBuilder& JoinBuilder::tags(std::map<std::string, std::string> values) {
    tags_ = std::move(values);
    return *this;
}

// UBSan's check of the virtual call needs World's type information, which only tests link.
__attribute__((no_sanitize("vptr"))) Cluster JoinBuilder::join() const {
    check_member_tags(tags_);
    const std::string chosen(profile_.empty() ? to_string(AgentConfig().profile) : profile_);
    const double threshold = value_or_throw(parse_phi_threshold(fmt::format("{}", phi_threshold_)));
    if (options_.world != nullptr) {
        return options_.world->add(options_, chosen, threshold, tags_);
    }
    AgentConfig config = value_or_throw(config_of(options_, chosen, tags_));
    config.phi_threshold = threshold;
    UsableKeys keys = config.keys ? value_or_throw(load_usable_keys(*config.keys)) : UsableKeys{};
    for (const std::string& reason : keys.left_out) {
        if (options_.on_log) {
            options_.on_log(LogLevel::Error, reason + "; this key is not used");
        }
    }
    if (options_.on_log && !config.warning.empty()) {
        options_.on_log(LogLevel::Warning, config.warning);
    }
    // A configured `listen` or `advertise` fixes the port, so no other port is tried then.
    const bool may_choose_port = options_.listen.empty() && options_.advertise.empty();
    auto source = value_or_throw(
        JoinedSource::create(std::move(config), std::move(keys),
                             may_choose_port ? other_ports() : std::vector<std::uint16_t>(),
                             options_.on_log, options_.driven));
    const JoinedSource& joined = *source;
    const auto core = std::make_shared<ClusterCore>(std::move(source), "");
    // If the following code throws, this object's destructor stops the member.
    Cluster cluster(core);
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
