// What an instance publishes to its peers, and how that is encoded: LOCAL_API.md section 9.
//
// Agents gossip the six numbers of KeyReport. These have no field for `copies`, Step::Confirmed or
// pins, which travel in the last two digits of the time limit, and in a tag. Instances of 0.14.0
// read this encoding too.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "gossip/members/service_instance.hpp"
#include "membership/client/handoff/timeouts.hpp"
#include "membership/local_api/handoff_fields.hpp"

namespace memberd::handoff {

// The tag of a service instance that lists its pins.
constexpr std::string_view kPinsTag = "memberd.pins";

// What an instance has done in a round.
enum class Step : std::uint8_t {
    Draining,   // It serves no moving key, and waits for its requests and for `give`.
    Flushed,    // The database has its outgoing keys.
    Fetched,    // It has its incoming keys.
    Confirmed,  // It was still running after all instances had fetched.
    Evicted,    // It no longer has its outgoing keys.
};

// The leading hex digits of the hashes of keys that stay out of a round, because a request holds
// them. Sorted.
using Pins = std::vector<std::string>;

// An instance's handoff state, in the form that agents gossip.
struct WireState {
    KeyReport report;
    std::string pins_tag = {};  // empty: the instance has no such tag
    std::string history_tag = {};

    bool operator==(const WireState&) const = default;
};

using WireStates = std::map<std::string, WireState, std::less<>>;

struct State {
    std::uint32_t session = 0;
    std::uint32_t version = 0;  // the name of its ring in its round
    std::uint32_t round = 0;
    Step step = Step::Draining;
    std::uint32_t agreed = 0;   // the version of the latest ring that all instances had seen
    std::uint32_t support = 0;  // the number of owners, summed over all agreed rings
    Milliseconds limit{0};
    std::size_t copies = 0;  // as published_copies(); 0 if the report lacks the marks
    Pins pins = {};
    bool is_guarded = false;
    bool knows_ring = false;       // see Quorum
    std::uint64_t founded_ms = 0;  // the Unix time that names its history; 0 counts as the oldest
    ReplicaPhase phase = ReplicaPhase::Serving;

    // True if the instance has nothing left to do in its round.
    [[nodiscard]] bool is_idle() const { return step == Step::Evicted && pins.empty(); }

    bool operator==(const State&) const = default;
};

WireState encode(const State& state);
State decode(const WireState& wire);

// A session id with the mark that peers require, from any random number.
std::uint32_t session_id(std::uint32_t random);

// The number of replicas as an instance publishes it: a KeyReport has room for one decimal digit.
std::size_t published_copies(std::size_t copies);

// Pins that cover these hashes. To fit many into the tag, they are widened, and cover other keys.
Pins pins_for(const std::vector<std::uint64_t>& hashes);
Keys::Range range_of_pin(const std::string& pin);

// False if the agent would refuse the instance with kPinsTag beside the program's own tags.
bool has_room_for_pins(const ServiceInstance& instance);

}  // namespace memberd::handoff
