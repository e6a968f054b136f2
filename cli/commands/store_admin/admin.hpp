// etcd's cluster and maintenance APIs. Calls wait for the network.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "detector/base/result.hpp"
#include "membership/addons/failover/store/etcd_client.hpp"
#include "membership/addons/failover/store/http_client.hpp"
#include "membership/addons/failover/store/store_address.hpp"
#include "membership/local_protocol.hpp"

namespace memberd::store {

// An entry of etcd's member list.
struct EtcdMember {
    std::string id;
    std::string name;        // empty until its etcd has started for the first time
    std::string peer_url;    // where the other etcd members connect
    std::string client_url;  // empty until the first start, like `name`
    bool is_learner = false;

    // HOST:PORT of client_url, or empty.
    [[nodiscard]] std::string client_endpoint() const;

    friend bool operator==(const EtcdMember&, const EtcdMember&) = default;
};

// The status that one etcd member reports.
struct Health {
    std::string id;
    std::string store;   // etcd's cluster id
    std::string leader;  // its member id; empty: there is no leader
    std::string version;
    std::uint64_t bytes = 0;         // the size of its file
    std::uint64_t bytes_in_use = 0;  // Defragmentation frees the rest of the file.
    bool is_learner = false;
    std::uint64_t revision = 0;
};

// Whether the endpoint accepts TCP connections. Waits for 1 s at most.
bool is_listening(const std::string& endpoint);

class Admin {
  public:
    explicit Admin(failover::StoreAddress address);

    // For the answer of one endpoint.
    static constexpr std::chrono::milliseconds kLimit = std::chrono::seconds(2);
    // The same while etcd's writes are slow, because its reads wait for them.
    static constexpr std::chrono::milliseconds kLimitWhileSlow = std::chrono::seconds(10);

    Status check_quorum(std::chrono::milliseconds limit = kLimit);

    Result<std::vector<EtcdMember>> etcd_members();
    Status add_learner(const std::string& peer_url);
    Status promote(const std::string& id);
    Status remove(const std::string& id);
    Status change_url(const std::string& id, const std::string& peer_url);

    // These act on the etcd member that answers, so the address must have exactly one endpoint.
    Result<Health> health();
    Status defragment();

    // By the name of each alarm, such as kFullAlarm: the ids of the members that have raised it.
    using Alarms = std::map<std::string, std::vector<std::string>>;
    static constexpr const char* kFullAlarm = "NOSPACE";
    Result<Alarms> alarms(std::chrono::milliseconds limit = kLimit);
    Status clear_full_alarm(const std::string& id);

    // Streams a snapshot of etcd to `write`.
    Status read_snapshot(const std::function<bool(std::string_view)>& write);

  private:
    // Tries each endpoint once.
    Result<Document> ask(const std::string& path,
                         const Document& request,
                         std::chrono::milliseconds limit = kLimit);

    failover::StoreAddress address_;
    failover::NameCache names_;
    failover::EtcdClient client_;
};

}  // namespace memberd::store
