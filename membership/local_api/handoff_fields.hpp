// The parts of a handoff state that the agent reads too. LOCAL_API.md section 9 has the format.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "gossip/members/service_instance.hpp"

namespace memberd {

// KeyReport::step is the number of the round times this, plus the step.
inline constexpr std::uint32_t kWireSteps = 4;
// KeyReport::limit_ms is a multiple of this, plus marks in its last two digits.
inline constexpr std::uint32_t kLimitUnitMs = 100;

inline constexpr std::string_view kHistoryTag = "memberd.history";

enum class ReplicaPhase : std::uint8_t {
    Starting,  // It hasn't had all its keys yet.
    Serving,
    Stopping,  // It will fetch no more keys.
};

// The value of kHistoryTag, which only a guarded instance has.
struct HistoryTag {
    std::uint64_t founded_ms = 0;
    bool knows_ring = true;
    ReplicaPhase phase = ReplicaPhase::Serving;
};

std::string history_tag_text(const HistoryTag& tag);
std::optional<HistoryTag> parse_history_tag(std::string_view text);
// Nothing unless the instance runs, and is guarded.
std::optional<HistoryTag> history_tag_of(const ServiceInstance& instance);

// True for a running instance of keep() that guards the copies of its keys.
bool is_guarded_replica(const ServiceInstance& instance);

// 9 stands for 9 or more.
inline std::size_t copies_in(const KeyReport& report) {
    return report.limit_ms % kLimitUnitMs / 10;
}

// The lower half of the XXH3 hash. Never 0.
std::uint32_t short_hash(const std::string& text);

// The text of a ring has one such line for each owner, sorted by name.
std::string ring_line(const std::string& instance,
                      std::uint32_t weight_milli,
                      const std::string& zone,
                      std::uint32_t session);
// The name of a ring in a round. Never 0.
std::uint32_t ring_version(const std::string& ring_text, std::uint32_t round);

}  // namespace memberd
