// What all parts of the agent share: the protocol engine, what programs see, the time, and what is
// to be done when the present step of the loop is over.
//
// A part owns its state. It knows the core and what it is given, never the whole agent. It reads
// the time here, passes `out` to the engine, and leaves its answers in `replies`. The loop
// (agent.cpp) sends, publishes and saves all of that. So a test can run a part without an agent.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include <spdlog/logger.h>

#include "detector/time.hpp"
#include "detector/timing.hpp"
#include "gossip/engine.hpp"
#include "gossip/table/profile_pool.hpp"
#include "gossip/wire/profile.hpp"
#include "membership/config/config.hpp"
#include "membership/member/core/event_recorder.hpp"
#include "membership/member/core/replies.hpp"
#include "membership/member/core/saved_state.hpp"
#include "membership/member/core/service_uses.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd {

// The random numbers for one run. The caller passes them in, so that the agent itself reads no
// random device.
struct Entropy {
    std::uint64_t instance = 0;     // identifies this run to other members; not 0
    std::uint64_t engine_seed = 0;  // for the engine's random choices
    std::uint64_t epoch = 0;        // identifies this run to subscribers; 1 to local::kEpochMax
};

// Asks the operating system for them.
Entropy draw_entropy();

// How many connections a member needs.
std::size_t connections_max(const Timing& timing);

// What the engine needs to know of the configuration.
EngineConfig engine_config(const AgentConfig& config);

// What this member announces about how well others reach it; see diagnosis/link_announcer.hpp.
enum class Reach : std::uint8_t {
    Good,
    Poor,            // most members can't connect to it
    PoorAndKeyless,  // and so it has given up its keys
};

struct AgentCore {
    struct Beginning {
        AgentConfig config;
        EngineConfig engine;
        SavedState saved;
        Profile self;  // what this member says about itself at first
        Entropy entropy;
        std::shared_ptr<spdlog::logger> log;
        Moment at;
    };

    // `profiles` must outlive this object.
    AgentCore(Beginning beginning, ProfilePool& profiles);

    AgentCore(const AgentCore&) = delete;
    AgentCore& operator=(const AgentCore&) = delete;

    // Where other members reach this one.
    [[nodiscard]] const Endpoint& address() const { return pool[engine.self().profile].endpoint; }

    [[nodiscard]] Moment moment() const { return {now, wall}; }

    AgentConfig config;
    const Timing timing;  // of the protocol
    std::shared_ptr<spdlog::logger> log;
    SavedState saved;           // survives a restart
    bool must_save = false;     // `saved` has changed
    std::uint64_t data_id = 0;  // `saved.id` once it is on the disk, else 0

    const Moment started;
    // For times in sentences: as the clocks were at the start, or when somebody set one.
    // moment() would differ by a little each time.
    Moment clock;
    Instant now;
    WallTime wall;

    ProfilePool& pool;
    Engine engine;
    Output out;  // what the engine wants done

    EventRecorder recorder;     // the members and the ring, as programs see them
    std::vector<Event> events;  // changes of these that are still to be published
    Replies replies;            // to local programs
    bool is_ring_read = false;  // programs follow it; else it is needed only for a request

    // Until then, this member owns no keys, because the others have removed it repeatedly. But it
    // gets requests.
    Instant keyless_until = Instant::min();

    // People have taken this member out of service from another machine; see cordons.hpp.
    bool is_ordered_out = false;

    // It leaves as soon as its programs have handed over what they keep by key; see departure.hpp.
    bool gives_up_keys = false;

    // For each local instance that takes part in handoffs: the last ring that it reported while it
    // had a weight. An idle report on that ring predates its handoff.
    std::map<std::string, std::uint32_t> rings_with_keys;
    void note_reported_ring(const ServiceInstance& instance);

    [[nodiscard]] bool is_keyless() const { return now < keyless_until || gives_up_keys; }

    Reach reach = Reach::Good;
    // Shared with the threads that answer programs.
    const std::shared_ptr<ServiceUses> service_uses = std::make_shared<ServiceUses>();

    // Where this agent listens, if the machine doesn't have that address any more.
    std::string lost_address;
    // A seed that accepts connections, but whose answers don't arrive. Empty if there is none.
    std::string silent_seed;
    bool is_stopping = false;
    bool is_in_program = false;  // a member without an agent: see EmbeddedMember
    std::string failure;         // a sentence that says why the agent must end
};

}  // namespace memberd
