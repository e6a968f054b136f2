// Visits every state that three machines reach with a number of commands and faults, each at every
// step, and checks the invariants of membership/addons/keys/rotation/README.md in each state.
#pragma once

#include <string>

#include "chaos/model/search.hpp"

namespace memberd::rotation_model {

enum Fault : unsigned {
    kPowerOff = 1U << 0U,  // A machine that is down may start at any step, so this is a reboot too.
    kLeave = 1U << 1U,
    kFreeze = 1U << 2U,      // SIGSTOP; it may go on at any step
    kTornWrite = 1U << 3U,   // the power fails between two files
    kReinstall = 1U << 4U,   // with an invitation of another machine
    kForget = 1U << 5U,      // of a machine that is down
    kHours = 1U << 6U,       // member lists drop the members that are down
    kWeek = 1U << 7U,        // the grace period passes
    kWrongClock = 1U << 8U,  // by 8 days, ahead or behind
    kLateKey = 1U << 9U,     // a new-key arrives at any later step
    kAllFaults = (1U << 10U) - 1,
};

struct Scenario {
    std::string name;
    int rotations = 0;  // `memberctl keys rotate`
    int leaks = 0;      // the same with --leaked
    int faults = 0;
    unsigned kinds = kAllFaults;
    bool has_stranger = false;  // each --leaked excludes cedar
    // Only cedar goes down, only ash is reinstalled, and both before the first command.
    bool is_cedar_away_first = false;
    // In a step, a member hears all members that it can reach, not only one.
    bool is_coarse = false;
    // birch has run alone, and the others start with copies of its folder. Only ash must stay.
    bool are_folders_copied = false;
};

// A violation begins with its invariant, as in "K1: ...".
model::Verdict search(const Scenario& scenario);

}  // namespace memberd::rotation_model
