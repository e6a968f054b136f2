#include "membership/member/bootstrap/seeds.hpp"

#include <algorithm>
#include <utility>

namespace memberd {
namespace {

Seed make_seed(const HostPort& configured) {
    Seed seed;
    seed.configured = configured;
    const bool is_v6 = configured.host.contains(':');
    const std::string host = is_v6 ? "[" + configured.host + "]" : configured.host;
    if (const auto numeric = parse_endpoint(host + ":" + std::to_string(configured.port))) {
        seed.addresses.push_back(*numeric);
    } else {
        seed.is_name = true;
    }
    return seed;
}

}  // namespace

Seeds::Seeds(Instant now, std::span<const HostPort> configured, std::vector<Endpoint> known_peers)
    : started_(now),
      next_(kNever),
      known_peers_(std::move(known_peers)) {
    add(now, configured);
}

void Seeds::add(Instant now, std::span<const HostPort> more) {
    for (const HostPort& entry : more) {
        const bool known =
            std::ranges::any_of(seeds_, [&](const Seed& seed) { return seed.configured == entry; });
        if (!known) {
            seeds_.push_back(make_seed(entry));
            next_ = seeds_.back().is_name ? now : next_;
        }
    }
}

void Seeds::replace(Instant now, std::span<const HostPort> configured) {
    std::erase_if(seeds_, [&](const Seed& seed) {
        return std::ranges::find(configured, seed.configured) == configured.end();
    });
    add(now, configured);
}

std::vector<HostPort> Seeds::due(Instant now) {
    std::vector<HostPort> names;
    if (now < next_) {
        return names;
    }
    for (const Seed& seed : seeds_) {
        if (seed.is_name) {
            names.push_back(seed.configured);
        }
    }
    if (names.empty()) {
        next_ = kNever;
    } else {
        next_ = now + (now - started_ < kStart ? kRetryAtStart : kRetry);
    }
    return names;
}

Instant Seeds::next_deadline() const {
    return next_;
}

bool Seeds::resolved(const HostPort& name, const Result<std::vector<Endpoint>>& addresses) {
    bool changed = false;
    for (Seed& seed : seeds_) {
        if (!seed.is_name || seed.configured != name) {
            continue;
        }
        if (!addresses) {
            seed.error = addresses.error().text;  // Keep the old addresses: they may still work.
            continue;
        }
        seed.error.reset();
        changed = changed || seed.addresses != *addresses;
        seed.addresses = *addresses;
    }
    return changed;
}

bool Seeds::is_known_peer(const Endpoint& address) const {
    return std::ranges::find(known_peers_, address) != known_peers_.end();
}

std::vector<Endpoint> Seeds::addresses() const {
    std::vector<Endpoint> all;
    const auto add_once = [&all](const Endpoint& endpoint) {
        if (std::ranges::find(all, endpoint) == all.end()) {
            all.push_back(endpoint);
        }
    };
    for (const Seed& seed : seeds_) {
        std::ranges::for_each(seed.addresses, add_once);
    }
    std::ranges::for_each(known_peers_, add_once);
    return all;
}

std::vector<Endpoint> Seeds::addresses_of(const HostPort& name) const {
    const auto found =
        std::ranges::find_if(seeds_, [&](const Seed& seed) { return seed.configured == name; });
    return found == seeds_.end() ? std::vector<Endpoint>{} : found->addresses;
}

std::optional<std::string> Seeds::error_of(const HostPort& name) const {
    const auto found =
        std::ranges::find_if(seeds_, [&](const Seed& seed) { return seed.configured == name; });
    return found == seeds_.end() ? std::nullopt : found->error;
}

}  // namespace memberd
