// Visits all states that two machines can reach by the rules of failover, and looks for one in
// which both run the command. failover.hpp explains the model.
//
//     failover_model etcd                   # exit code 1, and the way there, if two run at once
//     failover_model bucket --quick         # the same with a bucket, but no machine is paused
//     failover_model etcd --disks           # nor that, but disks die
//     failover_model etcd --without leave   # what happens if a rule is missing
//     failover_model etcd --rules           # leaves out each rule once: then two must run at once
#include <algorithm>
#include <array>
#include <cstdint>
#include <cstdio>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "chaos/model/failover.hpp"
#include "chaos/model/search.hpp"

namespace memberd::model {
namespace {

struct RuleText {
    const char* name = "";
    const char* text = "";
    // Only a bucket shows that it is needed. With etcd, the gap that follows each grant hides some.
    bool is_for_buckets = false;
    bool needs_pauses = false;
    bool needs_dead_disks = false;
};

// In the order of Rule.
constexpr std::array<RuleText, static_cast<std::size_t>(Rule::None)> kRules{{
    {"condition", "a write happens only if the lease is as it was read"},
    {"clocks", "others wait longer than a holder relies on a write"},
    {"question", "an extension counts from its question", true},
    {"agent-clock", "an agent reads the clock when it has the question", true},
    {"all-promise", "all witnesses must extend"},
    {"leave", "a candidate needs the grant of a witness"},
    {"unanswered", "a write without an answer counts, with its witnesses"},
    {"silence", "a grant counts only if the lease was silent before the question"},
    {"young-agent", "an agent grants nothing in its first 5.5 s", true},
    {"gap", "an extension adds nothing to a write if its witness granted in between", false, true},
    {"ended", "whoever had to stop needs a new write", true},
    {"free", "whoever has sent `free` needs a new write"},
    {"old-state", "an old state is no proof", true},
    {"second-write", "the command starts after a second write", true},
    {"third-write", "a second write that comes late needs a third", true},
    {"alone", "others wait longer if the holder has no remote witness", true},
    {"stuck", "a stuck lease is taken only after --fence", false, false, true},
    {"survivor-leave", "an agent grants nothing while its machine can't end the command", false,
     false, true},
    {"survivor-free", "nobody writes `free` while somebody is left", false, false, true},
    {"stuck-first", "who is told to end, and can't, says so before it is killed", false, false,
     true},
}};

// The same state if the machines exchange their names. Only one of both is visited.
State mirrored(State state) {
    std::swap(state.machines[0], state.machines[1]);
    for (Machine& machine : state.machines) {
        std::swap(machine.extended[0], machine.extended[1]);
        for (Byte* const gaps : {&machine.gaps, &machine.found.gaps, &machine.sent.gaps}) {
            *gaps = static_cast<Byte>((*gaps & 1) << 1 | *gaps >> 1);
        }
    }
    if (state.holder != 0) {
        state.holder = static_cast<Byte>(((state.holder - 1) ^ 1) + 1);
    }
    state.late_from = static_cast<Byte>(state.late == Witnesses::NoWrite ? 0 : 1 - state.late_from);
    return state;
}

std::string_view bytes_of(const State& state) {
    return {reinterpret_cast<const char*>(&state), sizeof state};
}

// The rules, for the search.
class FailoverModel {
  public:
    struct State {
        model::State canonical;
        bool is_mirrored = false;  // In a schedule, the machines keep their names.
    };

    explicit FailoverModel(const Settings& settings) : failover_(settings) {}

    static std::uint64_t fingerprint(const State& state) { return hash_of_bytes(state.canonical); }

    [[nodiscard]] std::string_view violation(const State& state) const {
        const bool both_run =
            failover_.runs(state.canonical, 0) && failover_.runs(state.canonical, 1);
        return both_run ? "Now both run the command." : "";
    }

    void expand(const State& state, const auto& visit) {
        for (const Step& step : failover_.next(state.canonical)) {
            const model::State other = mirrored(step.state);
            visit(bytes_of(other) < bytes_of(step.state) ? State{other, !state.is_mirrored}
                                                         : State{step.state, state.is_mirrored},
                  [&] { return text_of(step, state.is_mirrored ? 1 : 0); });
        }
    }

  private:
    // `ash` is the index of the machine with that name.
    static std::string text_of(const Step& step, std::size_t ash) {
        const auto name = [ash](std::size_t i) { return i == ash ? "ash" : "elm"; };
        std::string text;
        for (const char letter : std::string_view(step.text)) {
            text += letter == '#'   ? name(step.who)
                    : letter == '@' ? name(step.whom)
                                    : std::string(1, letter);
        }
        return text;
    }

    Failover failover_;
};

Verdict check(const Settings& settings) {
    FailoverModel model(settings);
    return search(model, {});
}

// True if none of them can be left out.
bool needs_all_rules(Settings settings) {
    bool result = true;
    for (std::size_t i = 0; i < kRules.size(); ++i) {
        const RuleText& rule = kRules[i];
        if (settings.is_bucket || !rule.is_for_buckets) {
            settings.without = static_cast<Rule>(i);
            settings.has_pauses = rule.needs_pauses;
            settings.has_dead_disks = rule.needs_dead_disks;
            const bool is_needed = !check(settings).violation.empty();
            std::printf("%-13s%s: %s\n", rule.name, rule.text,
                        is_needed ? "else two run at once" : "NOT NEEDED");
            result = result && is_needed;
        }
    }
    return result;
}

int run(const std::vector<std::string_view>& words) {
    const auto has = [&words](std::string_view word) { return std::ranges::contains(words, word); };
    Settings settings{has("bucket"), !has("--quick") && !has("--disks"), has("--disks")};
    for (std::size_t i = 0; has("--without") && i < kRules.size(); ++i) {
        settings.without = has(kRules[i].name) ? static_cast<Rule>(i) : settings.without;
    }
    if (has("bucket") == has("etcd") || has("--without") != (settings.without != Rule::None)) {
        std::fputs(
            "usage: failover_model etcd|bucket [--quick | --disks] [--rules | --without RULE]\n",
            stderr);
        return 2;
    }
    if (has("--rules")) {
        return needs_all_rules(settings) ? 0 : 1;
    }
    const Verdict verdict = check(settings);
    if (verdict.violation.empty()) {
        std::printf("%zu states, which are all: never two at once\n", verdict.state_count);
        return 0;
    }
    std::printf("%zu states, then two at once:\n", verdict.state_count);
    for (const std::string& step : verdict.schedule) {
        std::printf("  %s\n", step.c_str());
    }
    std::printf("  %s\n", verdict.violation.c_str());
    return 1;
}

}  // namespace
}  // namespace memberd::model

int main(int count, char** words) {
    return memberd::model::run({words + 1, words + count});
}
