// An instance that a program registers: its desired state, and the state that the agent has.
//
// Speaks the protocol of services.sock (LOCAL_API.md section 6), but has no thread, socket or
// clock: send next_line(), and give the reply to take(). Part of the client package.
#pragma once

#include <chrono>
#include <map>
#include <optional>
#include <string>
#include <sys/types.h>
#include <utility>
#include <vector>

#include "detector/base/result.hpp"
#include "gossip/members/service_instance.hpp"
#include "membership/document.hpp"

namespace memberd {

struct Offer : ServiceInstance {
    using Time = std::chrono::steady_clock::time_point;

    std::string check;                 // that the agent should run; see ServeOptions
    bool is_wanted = true;             // false: the agent should not list it
    std::optional<Time> until;         // when it is ready again
    std::vector<std::string> listens;  // such as "10.0.0.9:8080"; empty: as the agent knows it
    std::optional<pid_t> server;       // the process that serves, if it isn't this one; 0: unknown
    bool only_if_known = false;  // The agent may only update an instance that it lists already.
    bool is_stopping = false;    // The program was told to end, so it should give up its keys.

    bool operator==(const Offer&) const = default;
};

// The caller sets the fields to the desired state; next_line() brings the agent up to date.
class OfferedInstance : public Offer {
  public:
    OfferedInstance() { number = 0; }  // The agent chooses it.

    // The next request to send to the agent, or nothing.
    std::optional<std::string> next_line(Time now);

    // Handles the agent's reply. After a refusal, the next request registers the instance again.
    Result<Document> take(const std::string& reply);

    // Call this for each new connection. The agent may have forgotten the instance.
    void forget_told() { told_.reset(); }

    // True if the agent has confirmed on this connection that it lists the instance.
    [[nodiscard]] bool is_told() const { return told_.has_value(); }

    // True if the agent has the desired state.
    [[nodiscard]] bool is_settled() const {
        return is_wanted ? told_ == wanted() : !may_be_listed_;
    }

    // The tags that the library adds to the registration, without changing the program's own tags.
    std::map<std::string, std::string> library_tags;
    std::vector<std::string> addresses;  // of this process's network interfaces, such as "10.0.0.9"

    bool has_only_copy = false;     // See Handoff::has_only_copy().
    bool may_have_crashed = false;  // The agent then counts its end as a crash.

    struct Obstacle {
        std::string reason;        // If set, the instance is unhealthy.
        bool is_off_ring = false;  // The instance announces weight 0.

        bool operator==(const Obstacle&) const = default;
    };

    Obstacle obstacle;

    // Whether the keys may move while the process hangs. Nothing: the agent's default.
    std::optional<bool> is_recoverable;

  private:
    [[nodiscard]] Offer wanted() const;

    Document serve();

    std::optional<Offer> told_;
    Offer asked_;  // in the request that awaits its reply
    // The agent may list the instance, even after a disconnect: it watches the process itself.
    bool may_be_listed_ = false;
};

}  // namespace memberd
