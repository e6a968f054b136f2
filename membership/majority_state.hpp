// Whether an agent sees the majority of its cluster. Part of the client package. Plain values.
#pragma once

#include <cstdint>
#include <string_view>

namespace memberd {

enum class Majority : std::uint8_t {
    NotSet,    // the agent's configuration doesn't say how many members the cluster should have
    Majority,  // more than half of the expected members are alive
    Minority,  // at most half of them are
    Unknown,   // the agent can't tell at present
};

// An empty text for NotSet.
constexpr std::string_view to_string(Majority majority) {
    switch (majority) {
        case Majority::NotSet:
            return "";
        case Majority::Majority:
            return "majority";
        case Majority::Minority:
            return "minority";
        case Majority::Unknown:
            return "unknown";
    }
    return "";
}

// Parses a state that only a later version knows as Unknown.
constexpr Majority parse_majority(std::string_view text) {
    return text.empty()         ? Majority::NotSet
           : text == "majority" ? Majority::Majority
           : text == "minority" ? Majority::Minority
                                : Majority::Unknown;
}

}  // namespace memberd
