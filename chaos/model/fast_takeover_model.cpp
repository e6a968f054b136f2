// Visits all states that the rules of a fast takeover allow, and looks for one in which two run.
// Holder, agents and waiter are those of the product: FastValidity, LeaseWitness and FastGrants.
//
//     fast_takeover_model     # exit code 1, and the way there, if two run at once
//
// ash has the lease, and three witnesses. elm waits. Time passes in seconds, and between two of
// them, anything may happen in any order, or nothing. So whoever is dead or cut off does nothing.
//
// Not here: the rules that hold for every lease (failover.hpp), and machines that are paused with
// their clocks.
#include <algorithm>
#include <array>
#include <cstdint>
#include <cstdio>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

#include "chaos/model/search.hpp"
#include "membership/addons/leases/rules/fast_takeover.hpp"
#include "membership/addons/leases/rules/lease_timing.hpp"
#include "membership/addons/leases/rules/witness.hpp"

namespace memberd {

// Reads what decides about the future. Times that make no difference become the same.
struct ModelInspector {
    // How many seconds ago that was, or will be: below 0.
    static char age(Instant now, Instant at, int max) {
        return static_cast<char>(
            'm' + std::clamp<std::int64_t>((now - at) / std::chrono::seconds(1), -3, max));
    }

    static std::string of_agent(Instant now, std::uint64_t revision, const LeaseWitness& agent) {
        std::string result{age(now, agent.started_at_ + failover::kFastTakeoverDelay, 0)};
        for (const auto& [lease, known] : agent.leases_) {
            result += age(now, known.extended_until, 0);
            result += known.min_revision > revision ? '!' : ' ';
        }
        return result;
    }

    // What the holder and the waiter know of one agent.
    static std::string of_witness(Instant now,
                                  std::uint64_t revision,
                                  const std::string& witness,
                                  const failover::FastValidity& holder,
                                  const failover::FastGrants& waiter) {
        std::string result{age(now, holder.extensions_.at(witness).at, 2)};
        const auto add = [&](const failover::FastValidity::Write& write) {
            result += write.witnesses.empty() ? ' ' : write.lapsed.contains(witness) ? '-' : '+';
        };
        add(holder.next_);
        for (const auto& [sequence, write] : holder.writes_) {
            add(write);
        }
        for (const auto& [lease, grant] : waiter.grants_) {
            const auto granted = grant.granted.find(witness);
            const bool counts = grant.revision == revision && granted != grant.granted.end() &&
                                now < granted->second + failover::kFastGrantTtl;
            result += counts ? '+' : ' ';
        }
        return result;
    }

    static std::string of_grants(Instant now,
                                 std::uint64_t revision,
                                 const failover::FastGrants& waiter) {
        std::string result;
        for (const auto& [lease, grant] : waiter.grants_) {
            const bool counts = grant.revision == revision && grant.since != kNever;
            result += counts ? age(now, grant.until, 0) : ' ';
        }
        return result;
    }
};

namespace failover {
namespace {

constexpr std::array<const char*, 3> kAgents{"ash", "elm", "oak"};
const LeaseWitness::LeaseId kLease{"db", std::string("slot/000") + kFastSuffix};

struct Write {
    Instant sent;
    LeaseRecord value;
    std::uint64_t expects = 0;  // the revision; 0: nothing is on its way
};

struct State {
    Instant now{std::chrono::hours(1)};
    std::array<LeaseWitness, 3> agents{LeaseWitness(Instant()), LeaseWitness(Instant()),
                                       LeaseWitness(Instant())};
    FastValidity holder;
    FastGrants waiter;
    // Extensions that ash has not heard of yet: when it asked for them.
    std::array<Instant, 3> extended{kNever, kNever, kNever};
    LeaseRecord value;  // in the store
    std::uint64_t revision = 1;
    std::uint64_t sequence = 0;
    std::uint64_t found = 1;  // the revision that ash knows
    Write of_ash;
    std::uint64_t seen = 0;  // the revision that elm knows
    Instant seen_at;
    Write of_elm;
    bool has_elm = false;  // the lease
    bool elm_runs = false;
    bool ash_is_told = false;  // that it has lost the lease

    [[nodiscard]] bool ash_runs() const {
        const Instant at = holder.ttl_start();
        return !ash_is_told && (at == kNever || now < at + kFastKillAfter);
    }

    // The same for states that differ only in the names of the agents.
    [[nodiscard]] std::string key() const {
        std::array<std::string, 3> parts;
        for (std::size_t i = 0; i < parts.size(); ++i) {
            parts[i] = ModelInspector::of_agent(now, revision, agents[i]) +
                       ModelInspector::of_witness(now, revision, std::string(kAgents[i]) + ":id",
                                                  holder, waiter);
            const bool counts = extended[i] != kNever && now < extended[i] + kFastKillAfter;
            parts[i] += counts ? ModelInspector::age(now, extended[i], 2) : ' ';
        }
        std::ranges::sort(parts);
        std::string result = parts[0] + parts[1] + parts[2];
        result += ModelInspector::of_grants(now, revision, waiter);
        for (const Write* const write : {&of_ash, &of_elm}) {
            result += write->expects == 0 ? '0' : write->expects == revision ? '1' : '2';
        }
        result += of_elm.expects == revision ? ModelInspector::age(now, of_elm.sent, 2) : ' ';
        result += seen == revision ? ModelInspector::age(now, seen_at, 1) : ' ';
        for (const bool flag : {of_ash.value.is_fast, found == revision, value.is_fast, has_elm,
                                elm_runs, ash_is_told}) {
            result += flag ? '1' : '0';
        }
        return result;
    }
};

Witnesses all_witnesses() {
    Witnesses result;
    for (const char* const name : kAgents) {
        result.insert(std::string(name) + ":id");
    }
    return result;
}

Answer answer_of(std::size_t agent, bool is_yes) {
    Answer result;
    result.member = kAgents[agent];
    result.id = "id";
    result.is_yes = is_yes;
    result.clock_ms = 1;
    return result;
}

Questions::Asked question_of(Question::Kind kind, Instant at) {
    Question question;
    question.kind = kind;
    question.lease = kLease.name;
    return {question, at};
}

void receive_extension(State& state, std::size_t i) {
    state.holder.on_extension(state.now, question_of(Question::Kind::Extend, state.extended[i]),
                              answer_of(i, true));
    if (state.of_ash.expects == 0 && state.found == state.revision) {
        state.holder.enable(state.now, all_witnesses());
    }
    state.extended[i] = kNever;
}

void send_write(State& state) {
    ++state.sequence;
    LeaseRecord value;
    value.state = RecordState::Held;
    value.sequence = state.sequence;
    value.witnesses = text_of(all_witnesses());
    value.is_fast = state.holder.on_write_sent(state.now, state.sequence, all_witnesses());
    state.of_ash = {state.now, value, state.found};
}

// What ash reads: its own latest write, or that elm has the lease.
void read(State& state) {
    state.of_ash = {};
    if (state.has_elm) {
        state.ash_is_told = true;
    } else {
        state.found = state.revision;
        state.holder.on_record_read(state.now, state.value);
    }
}

State first_state() {
    State state;
    for (std::size_t i = 0; i < kAgents.size(); ++i) {
        state.agents[i].extend(state.now, kLease, "ash", state.revision);
        state.extended[i] = state.now;
        receive_extension(state, i);
    }
    send_write(state);
    state.value = state.of_ash.value;
    state.revision = 2;
    read(state);
    return state;
}

// Calls add(state, text) for all that can happen next. add() may move from the state.
template <class Add>
// NOLINTNEXTLINE(readability-function-size): one block for each step
void next(const State& state, const Add& add) {
    State after = state;
    after.now += std::chrono::seconds(1);
    add(after, "a second passes");
    for (std::size_t i = 0; i < kAgents.size(); ++i) {
        const std::string name = std::string(" ") + kAgents[i];
        for (int age = 0; age < 2 && !state.ash_is_told; ++age) {
            after = state;
            if (after.agents[i].extend(state.now, kLease, "ash", state.found)) {
                after.extended[i] = state.now - std::chrono::seconds(age);
                add(after,
                    (age == 0 ? "a witness extends:" : "it extends, and was asked 1 s ago:") +
                        name);
            } else {
                add(after, "an agent is too young to extend, but grants nothing:" + name);
            }
        }
        if (state.extended[i] != kNever && !state.ash_is_told) {
            after = state;
            receive_extension(after, i);
            add(after, "ash hears of the extension:" + name);
        }
        if (state.seen == state.revision && !state.has_elm) {
            after = state;
            if (after.agents[i].grant_takeover(state.now, kLease, "elm", state.seen)) {
                after.waiter.on_answer(state.now, question_of(Question::Kind::Takeover, state.now),
                                       answer_of(i, true), state.value, state.revision,
                                       state.seen_at);
                add(after, "a witness grants elm the takeover:" + name);
            }
        }
        after = state;
        after.agents[i] = LeaseWitness(state.now);
        add(after, "an agent starts again:" + name);
    }
    if (state.of_ash.expects == 0 && !state.ash_is_told) {
        after = state;
        send_write(after);
        add(after, "ash sends a write");
        after = state;
        read(after);
        add(after, "ash reads the lease");
    }
    if (state.of_ash.expects == state.revision) {
        after = state;
        ++after.revision;
        after.value = state.of_ash.value;
        after.of_ash.expects = 1;
        add(after, "the write of ash happens");
    }
    // Of several lost writes behind each other, two do as much harm as more.
    if (state.of_ash.expects != 0 &&
        (state.of_ash.expects != state.revision || state.sequence < state.value.sequence + 2)) {
        after = state;
        read(after);
        add(after, "ash hears what became of its write");
    }
    if (state.seen != state.revision && !state.has_elm) {
        after = state;
        after.seen = state.revision;
        after.seen_at = state.now;
        add(after, "elm sees the lease");
    }
    if (state.of_elm.expects == 0 && state.seen == state.revision && !state.has_elm) {
        after = state;
        after.waiter.drop_expired(state.now);
        if (after.waiter.quorum_since(kLease.name, state.seen)) {
            after.of_elm = {state.now, {}, state.seen};
            add(after, "elm sends a write that takes the lease");
        }
    }
    if (state.of_elm.expects == state.revision && !state.has_elm) {
        after = state;
        ++after.revision;
        after.has_elm = true;
        after.elm_runs = state.now < state.of_elm.sent + kStartWithin;
        add(after, "that write happens");
    }
}

struct FastTakeoverModel {
    using State = failover::State;

    static std::uint64_t fingerprint(const State& state) {
        return std::hash<std::string>()(state.key());
    }

    static std::string_view violation(const State& state) {
        return state.elm_runs && state.ash_runs() ? "Now both run the command." : "";
    }

    static void expand(const State& state, const auto& visit) {
        if (state.has_elm && !state.elm_runs) {
            return;  // Nothing more can happen.
        }
        next(state, [&visit](State& after, const std::string& text) {
            visit(std::move(after), [&text] { return text; });
        });
    }
};

int run() {
    FastTakeoverModel rules;
    const model::Verdict verdict = model::search(rules, first_state());
    if (verdict.violation.empty()) {
        std::printf("%zu states, and never two at once\n", verdict.state_count);
        return 0;
    }
    for (const std::string& step : verdict.schedule) {
        std::printf("  %s\n", step.c_str());
    }
    std::printf("  %s\n", verdict.violation.c_str());
    return 1;
}

}  // namespace
}  // namespace failover
}  // namespace memberd

int main() {
    return memberd::failover::run();
}
