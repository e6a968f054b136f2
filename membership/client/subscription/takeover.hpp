// Notices that the peers have taken over this machine's keys while its agent is silent
// (LIBRARIES.md, "A program without its agent gives up its keys"). All libraries have this rule.
//
// A program goes on with its last view while its agent is away, since that may only be restarting.
// If the agent stays away, the peers declare it dead, and do the same work. So this machine leaves
// a ring once the peers must have done that, and while the agent of another owner on that ring
// accepts connections. If none does, all agents may have the same fault, and all work goes on.
//
// Never waits, and has no thread. Use from one thread.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "membership/client.hpp"
#include "membership/client/subscription/agent_probe.hpp"
#include "membership/document.hpp"
#include "membership/view.hpp"

namespace memberd {

// After how long a silence of an agent its peers must have declared it dead. The agent states these
// in its snapshot; the defaults are those of the profile `lan`.
struct TakeoverTimes {
    std::chrono::milliseconds ended{6000};          // its port refuses connections
    std::chrono::milliseconds hung{8000};           // its port still accepts them
    std::chrono::milliseconds hung_in_pair{15000};  // the same with a single peer

    static TakeoverTimes from_snapshot(const Document& fields);
};

class Takeover {
  public:
    using Time = std::chrono::steady_clock::time_point;

    // What the library knows of its agent.
    struct Agent {
        bool is_current = false;
        Time heard_at;
        std::chrono::milliseconds restart_grace{};
        TakeoverTimes times;
    };

    // Call this after each poll, at least twice a second while the view isn't current. Returns true
    // if has_service() or without_lost_keys() may have changed.
    bool update(Time now, const View& view, const Agent& agent);
    bool update(Time now, const View& view, const Client& client);

    [[nodiscard]] bool has_any() const { return !lost_.empty(); }

    // True if the peers own the keys that an instance of this machine had in the service.
    [[nodiscard]] bool has_service(const std::string& service) const;

    // The view with the weight 0 for what the peers have taken over, except in a service of keep()
    // or shard(). Its handoff already serves nothing without the agent, and would take the weight 0
    // for an order to discard keys, of which this process may have the last copy.
    [[nodiscard]] View without_lost_keys(View view) const;

    // Closes the sockets that a forked child has inherited.
    void leave_to_parent() { probe_.reset(); }

  private:
    // A service and the number of an instance. The member itself has the empty service.
    using Lost = std::set<std::pair<std::string, std::uint32_t>>;

    [[nodiscard]] std::set<std::string> choose_addresses(const View& view, const MemberInfo& own);
    [[nodiscard]] Lost find_lost(const View& view,
                                 const MemberInfo& own,
                                 std::chrono::nanoseconds silence,
                                 const TakeoverTimes& times) const;

    Lost lost_;
    std::optional<AgentProbe> probe_;
    Time probe_at_;
    std::size_t round_ = 0;
    std::set<std::string> accepting_;  // addresses, as of the latest probe
    Time updated_at_;
    Time resumed_at_;  // after the latest pause of this process
};

}  // namespace memberd
