// Translates between the handoff rules and the agent: what the rules read from its view, and the
// tags and texts that an instance publishes for them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>

#include "membership/client/handoff/quorum.hpp"
#include "membership/client/handoff/service_view.hpp"
#include "membership/view.hpp"

namespace memberd {

handoff::WireState wire_state_of(const ServiceInstance& instance);
std::map<std::string, std::string> tags_of(const handoff::WireState& wire);

// Fills in what only a guarded instance reads.
void add_silence(const View& cluster, const std::string& service, handoff::ServiceView& view);

// How the user can forget a machine. A program that has called join() comes without memberctl.
enum class Remedy : std::uint8_t {
    Memberctl,
    Library,
};

// The agent cuts a reason after 160 bytes. This leaves room for the words before the cause.
inline constexpr std::size_t kCauseBytesMax = 130;

// Why the instance waits, and what ends the wait. Empty if it doesn't wait. To stay within
// `bytes_max`, the text leaves out whole names.
std::string cause_of(const handoff::Wait& wait, Remedy remedy, std::size_t bytes_max = SIZE_MAX);

}  // namespace memberd
