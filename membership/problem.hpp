// Why the answers of an agent may be stale. Part of the client package. Plain values.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

namespace memberd {

enum class ProblemKind : std::uint8_t {
    None,
    Silent,     // the agent doesn't answer; only the client library reports this
    Removed,    // the cluster has declared this member dead; the view shows it as its peers do
    Doubt,      // poor local health: the agent may be partitioned or overloaded
    Alone,      // the agent reaches no peer, although there may be some
    Minority,   // the agent sees at most half of its cluster
    Unreached,  // the peers can't reach the agent, so they will declare it dead
    Other,      // one that only a later version knows
};

// An empty text for None.
constexpr std::string_view to_string(ProblemKind kind) {
    constexpr std::array<std::string_view, 8> kTexts{"",      "silent",   "removed",   "doubt",
                                                     "alone", "minority", "unreached", "other"};
    return kTexts.at(static_cast<std::size_t>(kind));
}

constexpr ProblemKind parse_problem_kind(std::string_view text) {
    for (std::uint8_t i = 0; i < static_cast<std::uint8_t>(ProblemKind::Other); ++i) {
        if (to_string(ProblemKind{i}) == text) {
            return ProblemKind{i};
        }
    }
    return ProblemKind::Other;
}

struct Problem {
    ProblemKind kind = ProblemKind::None;
    std::string text;  // whole sentences; empty if there is no problem

    explicit operator bool() const { return kind != ProblemKind::None; }

    bool operator==(const Problem&) const = default;
};

}  // namespace memberd
