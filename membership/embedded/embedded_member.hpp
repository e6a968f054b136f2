// A member of the cluster inside a program: an agent without its sockets, files and threads. Its
// owner, a thread of join() or a World, supplies the time and the network.
//
// The owner calls ClusterMember::run_once(). Between these calls, the parts may be used.
#pragma once

#include <cstdint>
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

class EmbeddedMember final : private LoopHooks {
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

    [[nodiscard]] Instant next_deadline() const;

    // Begins to leave the cluster. The peers have learned of it when has_ended() is true.
    void leave();

    // Cluster::forget(). Fails unless `name` is a silent member or seed.
    Status forget(const std::string& name);

    // True if the member has left or failed. AgentCore::failure has the reason for a failure.
    [[nodiscard]] bool has_ended() const { return member.departure.exit_code().has_value(); }

    // The events for the program since the last call.
    [[nodiscard]] std::vector<Event> take_events();

    MetadataPool pool;
    AgentCore core;
    ClusterMember member;
    Offers offers;

  private:
    void serve_input() override { offers.advance(); }

    void on_clock_set() override { offers.programs.clock_was_set(core.moment()); }

    void after_output() override;
};

// A line of the member's log, as JoinOptions::on_log gets it.
using LogLine = std::pair<LogLevel, std::string>;
LogLine line_for_programs(const spdlog::details::log_msg& message);

}  // namespace memberd
