// The one rule by which a side of a possible network partition may go on without the others.
#pragma once

#include <set>
#include <string>

namespace memberd {

// More voters are present than silent, or as many with the lowest name. Voters that are gone are in
// neither set. Two sides can't both win, even if they know of different ends: a voter that only one
// side counts as gone is silent for the other.
inline bool wins_vote(const std::set<std::string>& present, const std::set<std::string>& silent) {
    return silent.empty() || present.size() > silent.size() ||
           (present.size() == silent.size() && *present.begin() < *silent.begin());
}

}  // namespace memberd
