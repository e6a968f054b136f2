// What all parts of the agent share: the protocol engine, the view that programs see, the time, and
// the work that is left for the end of the loop's current step.
//
// A part owns its state. It knows the core and what it is given, never the whole agent. It reads
// the time here, passes `out` to the engine, and leaves its answers in `replies`. The loop
// and its host send, publish and save all of that. So a test can run a part without an agent.
//
// The loop calls a part's advance() in each iteration, and its tick() once a second.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include <spdlog/logger.h>

#include "detector/base/time.hpp"
#include "detector/timing.hpp"
#include "gossip/engine.hpp"
#include "gossip/table/metadata_pool.hpp"
#include "gossip/wire/metadata.hpp"
#include "membership/config/config.hpp"
#include "membership/member/core/connect_errors.hpp"
#include "membership/member/core/event_recorder.hpp"
#include "membership/member/core/owner_floor.hpp"
#include "membership/member/core/replies.hpp"
#include "membership/member/core/ring_cache.hpp"
#include "membership/member/core/saved_state.hpp"
#include "membership/member/core/service_uses.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd {

// The random numbers for one run. The caller passes them in, so that the agent itself reads no
// random device.
struct Entropy {
    std::uint64_t instance = 0;     // the boot id; not 0
    std::uint64_t engine_seed = 0;  // for the engine's random choices
    std::uint64_t epoch = 0;        // identifies this run to subscribers; 1 to local::kEpochMax
};

// Draws the numbers from the operating system.
Entropy draw_entropy();

// How many connections a member needs.
std::size_t connections_max(const Timing& timing);

EngineConfig engine_config(const AgentConfig& config);

// What this member announces about how well its peers reach it; see diagnosis/link_announcer.hpp.
enum class Reach : std::uint8_t {
    Good,
    Poor,         // most members can't connect to it
    PoorForLong,  // and so it wants to give up its keys
};

// How far a starting agent has got with its member list, while programs wait for it.
enum class FirstList : std::uint8_t {
    Awaited,
    Arriving,   // in several pages. The agent derives the ring and the status once, after the last.
    NeedsRing,  // It has arrived. ViewUpdater ends this state.
    Shown,
};

struct AgentCore {
    struct Beginning {
        AgentConfig config;
        EngineConfig engine;
        SavedState saved;
        Metadata self;  // this member's first metadata
        Entropy entropy;
        std::shared_ptr<spdlog::logger> log;
        Moment at;
    };

    // `metadata_pool` must outlive this object.
    AgentCore(Beginning beginning, MetadataPool& metadata_pool);

    AgentCore(const AgentCore&) = delete;
    AgentCore& operator=(const AgentCore&) = delete;

    [[nodiscard]] const Endpoint& address() const { return pool[engine.self().metadata].endpoint; }

    [[nodiscard]] Moment moment() const { return {now, wall}; }

    AgentConfig config;
    const Timing timing;  // of the protocol
    std::shared_ptr<spdlog::logger> log;
    SavedState saved;           // survives a restart
    bool must_save = false;     // `saved` has changed
    std::uint64_t data_id = 0;  // `saved.id` once it is on the disk, else 0

    const Moment started;
    // Both clocks at the start, or at the last step of the wall clock. Times in messages are
    // converted with this pair, because with moment() they would jitter.
    Moment clock;
    Instant now;
    WallTime wall;

    MetadataPool& pool;
    Engine engine;
    Output out;  // the engine's output

    EventRecorder recorder;     // the members and the ring, as programs see them
    std::vector<Event> events;  // changes of these that are still to be published
    Replies replies;            // to local programs
    bool is_ring_read = false;  // a subscriber awaits ring events; else only requests need the ring
    // When an HTTP client that follows the events last got a line. The server's thread sets it.
    std::shared_ptr<std::atomic<Instant>> streamed_at =
        std::make_shared<std::atomic<Instant>>(Instant::min());
    FirstList first_list = FirstList::Shown;

    // A flapping member wants to own no keys until this time, so that its next removal moves none.
    Instant damped_until = Instant::min();
    // The rings on which this member has given up its keys, because it flaps or is poorly reached.
    // It still gets requests. OwnMetadata decides this.
    Rings withheld;

    // An operator has cordoned this member; see cordons.hpp.
    bool is_cordoned = false;

    // This member is about to leave, and waits for its programs' handoffs; see departure.hpp.
    bool gives_up_keys = false;
    // The local instances that still have keys to hand off, by instance_name() without a member.
    std::set<std::string> unfinished_handoffs;
    // The guarded local instances that have flushed their keys since they left the ring.
    std::set<std::string> flushed_replicas;

    Reach reach = Reach::Good;
    // Shared with the threads that answer programs.
    const std::shared_ptr<ServiceUses> service_uses = std::make_shared<ServiceUses>();
    const std::shared_ptr<RingCache> rings = std::make_shared<RingCache>();

    // The address on which this agent listens, if the machine has lost it.
    std::string lost_address;
    // A seed that accepts connections, but whose answers don't arrive. Empty if there is none.
    std::string silent_seed;
    ConnectErrors connect_errors;
    bool is_stopping = false;
    bool is_in_program = false;  // a member without an agent: see EmbeddedMember
    std::string failure;         // a sentence that says why the agent must end
};

}  // namespace memberd
