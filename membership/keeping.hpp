// An instance that keeps state by key, and hands it over when keys move. Part of the client
// package; Cluster::keep() in cluster.hpp gives it.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "membership/base/abi.hpp"
#include "membership/instance.hpp"
#include "membership/keys.hpp"

namespace memberd {

// The callbacks run one at a time, on their own thread. The library retries a callback that throws.
// No callback gets a key that a request holds: such keys follow in later calls.
struct KeepOptions {
    // Flush these outgoing keys, usually to your database. The new owners wait until this returns.
    std::function<void(const Keys&)> give = {};
    // These keys have arrived. Without a database, fetch them: see Keys::sources().
    std::function<void(const Keys&)> take = {};
    // Evict these keys: other instances own them now, or may have changed them. Also called before
    // `take`.
    std::function<void(const Keys&)> forget = {};
    std::size_t copies = 1;  // the number of replicas of each key; see Held
    // How long peers wait for these functions, and for requests that hold a key.
    std::chrono::milliseconds limit = std::chrono::seconds(10);
    // As in ServeOptions.
    double weight = 1.0;
    std::map<std::string, std::string> tags = {};
    std::function<void(const std::string&)> on_problem = {};
    std::string check = {};
    std::vector<std::string> listens = {};
    // Accepts that a crash, a network partition or a timeout loses acknowledged writes. `give` and
    // `take` need this, unless there is `take` with `copies` above 1. With replicas, it lets both
    // sides of a partition go on.
    bool may_lose_writes = false;
};

class HandoffDriver;

// The lock of a key: while this object exists, no other request or instance serves the key. False
// if another instance has the key now: the caller should ask owner(key) again, after a few
// milliseconds.
class Held {
  public:
    Held() = default;  // The key isn't held.
    Held(Held&& other) noexcept = default;
    MEMBERD_ABI Held& operator=(Held&& other) noexcept;
    MEMBERD_ABI ~Held();

    explicit operator bool() const { return driver_ != nullptr; }

    // The other replicas of the key. Send them each change, together with the token. They call
    // hold(key, token), which refuses a change from a former owner that was frozen, and a change
    // that a later one has overtaken.
    [[nodiscard]] const std::vector<Instance>& copies() const { return copies_; }

    [[nodiscard]] MEMBERD_ABI std::uint32_t token() const;

  private:
    friend class HandoffDriver;

    std::shared_ptr<HandoffDriver> driver_;
    std::uint64_t key_hash_ = 0;
    std::vector<Instance> copies_;
    // Until token() first numbers this hold's write, `token_` is the bare replica-set fingerprint.
    mutable std::uint32_t token_ = 0;
    mutable bool needs_number_ = false;
    bool is_owner_ = true;
};

}  // namespace memberd
