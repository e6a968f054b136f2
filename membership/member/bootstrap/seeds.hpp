// The addresses by which the agent finds its cluster: the configured seeds, and former peers.
//
// Seeds that are DNS names are resolved again and again, because a name may get other addresses.
// This class says which names to resolve and when; the caller resolves them. Use from one thread.
#pragma once

#include <algorithm>
#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "detector/base/result.hpp"
#include "detector/base/time.hpp"
#include "gossip/wire/endpoint.hpp"

namespace memberd {

struct Seed {
    HostPort configured;
    bool is_name = false;              // false: a numeric address, which never changes
    std::vector<Endpoint> addresses;   // as last resolved
    std::optional<std::string> error;  // why the last resolution failed
};

class Seeds {
  public:
    // Names are resolved every kRetryAtStart during the first kStart, and every kRetry after that.
    static constexpr Duration kRetryAtStart = std::chrono::seconds(5);
    static constexpr Duration kRetry = std::chrono::seconds(30);
    static constexpr Duration kStart = std::chrono::minutes(1);

    // The caller must refuse a `memberctl join` that would exceed this many seeds.
    static constexpr std::size_t kSeedsMax = 256;

    // `known_peers` are the addresses that were saved by the last run.
    Seeds(Instant now, std::span<const HostPort> configured, std::vector<Endpoint> known_peers);

    // Adds the seeds that are not known yet. Their names are due at once.
    void add(Instant now, std::span<const HostPort> more);
    // Replaces the configured seeds. Those that stay keep their resolved addresses.
    void replace(Instant now, std::span<const HostPort> configured);

    void set_known_peers(std::vector<Endpoint> peers) { known_peers_ = std::move(peers); }

    // The names to resolve now. Also sets the next deadline.
    [[nodiscard]] std::vector<HostPort> due(Instant now);
    [[nodiscard]] Instant next_deadline() const;

    // Takes the result of resolving a name. Returns true if addresses() has changed.
    bool resolved(const HostPort& name, const Result<std::vector<Endpoint>>& addresses);

    // All known addresses without repetitions: first the seeds, then the former peers.
    [[nodiscard]] std::vector<Endpoint> addresses() const;

    [[nodiscard]] bool is_known_peer(const Endpoint& address) const;

    // The addresses of one seed. Empty if it is not resolved, or no seed.
    [[nodiscard]] std::vector<Endpoint> addresses_of(const HostPort& name) const;

    [[nodiscard]] std::optional<std::string> error_of(const HostPort& name) const;

    [[nodiscard]] const std::vector<Seed>& seeds() const { return seeds_; }

  private:
    Instant started_;
    Instant next_;
    std::vector<Seed> seeds_;
    std::vector<Endpoint> known_peers_;
};

template <typename Value>
bool contains(const std::vector<Value>& values, const Value& value) {
    return std::ranges::find(values, value) != values.end();
}

}  // namespace memberd
