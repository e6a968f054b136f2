// Sends requests to etcd, and logs in when etcd asks for it. Every request goes through here, since
// a newer etcd wants a login even for its status. Calls wait for the network.
#pragma once

#include <chrono>
#include <cstddef>
#include <mutex>
#include <string>

#include "membership/addons/failover/store/etcd_gateway.hpp"
#include "membership/addons/failover/store/http_client.hpp"
#include "membership/addons/failover/store/store_address.hpp"

namespace memberd::failover {

// The jitter that keeps the clients of one etcd from asking at the same moment.
std::chrono::milliseconds random_up_to(std::chrono::milliseconds limit);

class EtcdClient {
  public:
    // A login costs etcd much CPU time, and after its restart all clients need one at once.
    enum class Relogin {
        AtOnce,       // for a holder, and for a command that a user waits for
        AfterJitter,  // for a candidate. Its requests fail meanwhile, without a problem.
    };

    // `address` and `names` must outlive the client.
    EtcdClient(const StoreAddress& address, NameCache& names)
        : address_(address),
          gateway_(address, names) {}

    // Like EtcdGateway::post(), but fills in the token. A login may exceed the request's limit.
    EtcdGateway::Answer post(EtcdGateway::Request request, Relogin relogin);

    // The client tries no login before this time.
    [[nodiscard]] std::chrono::steady_clock::time_point login_after() const { return login_after_; }

    // The auth token, for a watch on another thread. Empty: there is no login.
    [[nodiscard]] std::string token() const;

    // To choose the next endpoint, and to stop.
    EtcdGateway& gateway() { return gateway_; }

  private:
    bool log_in(Relogin relogin);
    void set_token(const std::string& token);

    const StoreAddress& address_;
    EtcdGateway gateway_;
    mutable std::mutex mutex_;  // for the token
    std::string token_;
    std::size_t forgotten_count_ = 0;  // how many endpoints in a row don't know the token
    std::chrono::steady_clock::time_point login_after_;
    int login_failures_ = 0;  // in a row
    std::string login_problem_;
};

}  // namespace memberd::failover
