// Checks the rules of key rotation: see membership/addons/keys/rotation/README.md.
//
//     rotation_model            all scenarios
//     rotation_model --quick    the small ones
//     rotation_model NAME...    these
//
// Exit codes: 0 passed, 1 failed, 2 wrong usage.
#include <algorithm>
#include <iostream>
#include <string>
#include <vector>

#include "chaos/model/rotation/search.hpp"

namespace {

using namespace memberd::rotation_model;

struct Case {
    Scenario scenario;
    bool is_quick = false;
};

Scenario coarse(Scenario scenario) {
    scenario.is_coarse = true;
    return scenario;
}

Scenario copied(Scenario scenario) {
    scenario.are_folders_copied = true;
    return scenario;
}

// The name, then the number of rotations, leaks and faults.
std::vector<Case> cases() {
    return {
        {coarse({"quick-rotate", 1, 0, 1}), true},
        {coarse({"quick-away", 1, 0, 3, kLeave | kHours | kReinstall, false, true}), true},
        {coarse({"quick-leak", 0, 1, 1}), true},
        {coarse({"quick-stranger", 0, 1, 1, kAllFaults, true}), true},
        {coarse({"quick-two-rotations", 2, 0, 0}), true},
        {copied(coarse({"quick-copied-folder", 1, 0, 0})), true},

        {{"rotate", 1, 0, 1}},
        {{"leak", 0, 1, 1}},
        {{"two-rotations", 2, 0, 0}},
        {coarse({"rotate-2", 1, 0, 2})},
        {coarse({"stranger-2", 0, 1, 2, kAllFaults, true})},
        {coarse({"two-rotations-1", 2, 0, 1})},
        {coarse({"stranger-rotates-1", 1, 1, 1, kLateKey, true})},
        {coarse({"rotate-and-leak", 1, 1, 0})},
        {coarse({"two-leaks", 0, 2, 0})},
    };
}

bool passes(const Case& wanted) {
    const memberd::model::Verdict verdict = search(wanted.scenario);
    const bool is_right = verdict.violation.empty();
    std::cout << (is_right ? "ok     " : "FAILED ") << wanted.scenario.name << ": "
              << verdict.state_count << " states"
              << (verdict.violation.empty() ? "" : "; " + verdict.violation) << '\n';
    for (const std::string& step : verdict.schedule) {
        std::cout << step << '\n';
    }
    std::cout << std::flush;
    return is_right;
}

}  // namespace

int main(int count, char** words) {
    std::vector<std::string> names(words + 1, words + count);
    const bool is_quick = std::erase(names, "--quick") > 0;
    std::vector<Case> chosen = cases();
    std::erase_if(chosen, [&](const Case& each) {
        return names.empty() ? is_quick && !each.is_quick
                             : !std::ranges::contains(names, each.scenario.name);
    });
    if (!names.empty() && chosen.size() != names.size()) {
        std::cerr << "usage: rotation_model [--quick | NAME...]. The names are:\n";
        for (const Case& each : cases()) {
            std::cerr << "  " << each.scenario.name << '\n';
        }
        return 2;
    }
    bool have_all_passed = true;
    for (const Case& each : chosen) {
        have_all_passed = passes(each) && have_all_passed;
    }
    return have_all_passed ? 0 : 1;
}
