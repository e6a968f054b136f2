// Checks the rules of key rotation: see membership/addons/keys/rotation/README.md.
//
//     rotation_model            all scenarios
//     rotation_model --quick    the small ones
//     rotation_model NAME...    these, with the schedules that break 0.4.0
//
// Exit codes: 0 passed, 1 failed, 2 wrong usage.
#include <algorithm>
#include <iostream>
#include <string>
#include <vector>

#include "chaos/model/rotation/search.hpp"

namespace {

using namespace memberd::rotation_model;

constexpr unsigned kAllOld = 7;

struct Case {
    Scenario scenario;
    bool is_quick = false;
    std::string expected = {};  // how the violation begins; empty: there must be none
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
        {{"0.4.0-no-fault", 1, 0, 0, 0, kAllOld}, true},
        {coarse({"0.4.0-off", 1, 0, 1, kLeave, kAllOld, false, true}), true},
        {coarse({"0.4.0-off-for-hours", 1, 0, 2, kLeave | kHours, kAllOld, false, true}), true,
         "K1"},
        {coarse({"0.4.0-reinstall", 1, 0, 2, kFreeze | kReinstall, kAllOld}), true, "K1"},
        {{"0.4.0-trusted-member-dies", 0, 1, 1, kFreeze, kAllOld, true}, true, "K3"},
        {{"0.4.0-reboot", 1, 0, 1, kPowerOff, kAllOld}, true, "K1"},
        {coarse({"0.4.0-wrong-clock", 1, 0, 2, kFreeze | kWrongClock, kAllOld}), false, "K1"},
        {{"0.4.0-stopped-program", 1, 0, 1, kLeave, kAllOld, false, true, true, true}, true, "K1"},
        {coarse({"0.4.0-late-key", 2, 0, 1, kLateKey, kAllOld}), false, "K2"},

        {coarse({"quick-rotate", 1, 0, 1}), true},
        {coarse({"quick-away", 1, 0, 3, kLeave | kHours | kReinstall, 0, false, true}), true},
        {coarse({"quick-leak", 0, 1, 1}), true},
        {coarse({"quick-stranger", 0, 1, 1, kAllFaults, 0, true}), true},
        {coarse({"quick-two-rotations", 2, 0, 0}), true},
        {coarse({"quick-mixed", 1, 0, 1, kLeave | kUpgrade, 1}), true},
        {copied(coarse({"quick-copied-folder", 1, 0, 0})), true},

        {{"rotate", 1, 0, 1}},
        {{"leak", 0, 1, 1}},
        {{"two-rotations", 2, 0, 0}},
        {{"mixed", 1, 0, 1, kAllFaults, 1}},
        {coarse({"rotate-2", 1, 0, 2})},
        {coarse({"stranger-2", 0, 1, 2, kAllFaults, 0, true})},
        {coarse({"two-rotations-1", 2, 0, 1})},
        {coarse({"stranger-rotates-1", 1, 1, 1, kLateKey, 0, true})},
        {coarse({"rotate-and-leak", 1, 1, 0})},
        {coarse({"two-leaks", 0, 2, 0})},
        {coarse({"mixed-leak-1", 0, 1, 1, kAllFaults, 1})},
        {coarse({"mixed-two-rotations", 2, 0, 0, kAllFaults, 1})},
    };
}

bool passes(const Case& wanted, bool shows_trace) {
    const memberd::model::Verdict verdict = search(wanted.scenario);
    const bool is_right = wanted.expected.empty() ? verdict.violation.empty()
                                                  : verdict.violation.starts_with(wanted.expected);
    std::cout << (is_right ? "ok     " : "FAILED ") << wanted.scenario.name << ": "
              << verdict.state_count << " states"
              << (verdict.violation.empty() ? "" : "; " + verdict.violation) << '\n';
    if (shows_trace || !is_right) {
        for (const std::string& step : verdict.schedule) {
            std::cout << step << '\n';
        }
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
                             : std::count(names.begin(), names.end(), each.scenario.name) == 0;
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
        have_all_passed = passes(each, !names.empty()) && have_all_passed;
    }
    return have_all_passed ? 0 : 1;
}
