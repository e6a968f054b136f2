// A ring of a service together with the session of each instance: which processes keep which key.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <limits>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "membership/local_api/handoff_fields.hpp"
#include "membership/service_table.hpp"

namespace memberd {

constexpr std::uint64_t kHashMax = std::numeric_limits<std::uint64_t>::max();

// The session id of each instance, by name. 0 if the instance takes no part in handoffs.
using Sessions = std::map<std::string, std::uint32_t, std::less<>>;
// The name and the session id of each instance that keeps a key, the owner first.
using ReplicaSet = std::vector<std::pair<std::string, std::uint32_t>>;

// The replica-set fingerprint; never 0. By it, a replica refuses the write of an owner that has
// missed a ring change.
std::uint32_t fingerprint_of(const ReplicaSet& replicas);

// The instances that should keep the key by this ring, the owner first.
std::vector<std::string> replica_names(const Ring& ring,
                                       std::uint64_t key_hash,
                                       std::size_t copies);

class RingEpoch {
  public:
    RingEpoch() = default;
    RingEpoch(const ServiceTable& table, Sessions sessions, std::size_t copies);

    // Two rings with the same text have the same replica sets.
    [[nodiscard]] const std::string& text() const { return text_; }

    [[nodiscard]] bool has_owners() const { return !text_.empty(); }

    // The name of this ring in a round of the protocol. Never 0.
    [[nodiscard]] std::uint32_t version(std::uint32_t round) const;

    [[nodiscard]] ReplicaSet replicas(std::uint64_t key_hash) const {
        return with_sessions(replica_names(table_.ring(), key_hash, copies_));
    }

    // The same ring, with another session id for one instance.
    [[nodiscard]] RingEpoch with_session(const std::string& name, std::uint32_t session) const;

    [[nodiscard]] std::uint32_t session_of(const std::string& name) const;
    [[nodiscard]] ReplicaSet with_sessions(const std::vector<std::string>& names) const;

    // The names and zones of all instances with a weight above 0.
    [[nodiscard]] std::map<std::string, std::string> owners() const;

    [[nodiscard]] const ServiceTable& table() const { return table_; }

    // Among the keys that the instance keeps by this ring, adds the last hash of each range whose
    // replica set is uniform in both rings.
    void add_bounds(const std::string& name,
                    const RingEpoch& other,
                    std::set<std::uint64_t>& bounds) const;

  private:
    ServiceTable table_;
    Sessions sessions_;
    std::size_t copies_ = 1;
    std::string text_;
};

}  // namespace memberd
