// A member of the cluster inside a program: an agent without its sockets, files and threads. Its
// owner, a thread of join() or a World, supplies the time and the network.
//
// As in the agent's loop, call run_once() whenever something has arrived, and at next_deadline().
// Between these calls, the parts may be used.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include <spdlog/details/log_msg.h>
#include <spdlog/logger.h>

#include "gossip/wire/transport.hpp"
#include "membership/addons/services/registry/offers.hpp"
#include "membership/log_level.hpp"
#include "membership/member/cluster_member.hpp"
#include "membership/member/core/core.hpp"
#include "membership/os/inbox.hpp"

namespace memberd {

class EmbeddedMember {
  public:
    struct Beginning {
        AgentConfig config;
        Endpoint bound;                // where the transport listens
        std::uint64_t generation = 0;  // see next_generation()
        Entropy entropy;
        std::shared_ptr<spdlog::logger> log;
        Moment at;
    };

    // `services` is connected to the program. `inbox` as for ViewUpdater. The transport must
    // outlive this object.
    EmbeddedMember(Beginning beginning,
                   Transport& transport,
                   LocalServices services,
                   std::shared_ptr<Inbox> inbox);

    void run_once(const Moment& now);
    // Call this after the process was paused for `gap`, before run_once(). Closes all connections
    // with `forget_all`, because the peers have given them up.
    void recover_from_pause(const Moment& now,
                            Duration gap,
                            const std::function<void()>& forget_all);
    [[nodiscard]] Instant next_deadline() const;

    // Begins to leave the cluster. The peers have learned of it when has_ended() is true.
    void leave();

    // True if the member has left or failed. AgentCore::failure has the reason for a failure.
    [[nodiscard]] bool has_ended() const { return member.departure.exit_code().has_value(); }

    // The new encryption keys that peers have sent since the last call.
    [[nodiscard]] std::vector<HeardKey> take_keys() { return std::exchange(keys_, {}); }

    // The events for the program since the last call.
    [[nodiscard]] std::vector<Event> take_events();

    ProfilePool pool;
    AgentCore core;
    ClusterMember member;
    Offers offers;

  private:
    void set_time(const Moment& now);
    void receive(const Received& message);
    void carry_out();

    Transport& transport_;
    std::vector<HeardKey> keys_;
    std::uint64_t requests_received_ = 0;  // from other members
    Instant next_tick_;
};

// A line of the member's log, as JoinOptions::on_log gets it.
using LogLine = std::pair<LogLevel, std::string>;
LogLine line_for_programs(const spdlog::details::log_msg& message);

}  // namespace memberd
