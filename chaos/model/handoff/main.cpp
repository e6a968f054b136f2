// Checks the handoff protocol of Cluster::keep(): visits the states that three instances can reach,
// and tests the invariants of membership/client/handoff/README.md in each.
#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <functional>
#include <iostream>
#include <iterator>
#include <optional>
#include <span>
#include <sstream>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "chaos/model/handoff/world.hpp"
#include "chaos/model/search.hpp"
#include "detector/base/random.hpp"
#include "membership/client/handoff/write_order.hpp"

namespace memberd::handoff::model {
namespace {

constexpr std::string_view kUsage =
    "handoff_model [--quick]    check the invariants; the exit code is 1 if one fails\n"
    "handoff_model --traces     print calls and their results, for the replay in Python\n"
    "handoff_model PROGRAM RUNNING EVENTS [ordered | delayed] [coarse] [odd] [unreduced]\n"
    "              [sample] [apart] [refusing]\n"
    "  PROGRAM   write-behind, write-through, transfer, replicas, replicas-give, guarded or\n"
    "            items\n"
    "  RUNNING   how many instances run at first: 1 to 3\n"
    "  EVENTS    how many, or which: 'kill-agent(a)' 'stop(b)' 'start(b)'. The others are crash,\n"
    "            stall, freeze, hang-callback, stop-agent, isolate, unreach and slow-request.\n"
    "            Both, as in 3 'crash(a)': so many events, of which these are the first\n"
    "  ordered   the processes take their steps in one fixed order, not in all\n"
    "  delayed   a process may see the news of one peer before that of the other\n"
    "  coarse    events and repairs come only while all processes wait\n"
    "  odd       the instance on c has other `copies` and another `limit`, or is unguarded\n"
    "  apart     c is isolated before it has met the others\n"
    "  refusing  the seeds beyond a partition refuse connections, so they aren't silent\n"
    "  unreduced tell states apart that have the same future\n"
    "  sample    5000 random schedules\n";

// Nearly each rule of the protocol is needed in one of these. Add each schedule that has broken it.
constexpr std::array kQuickSearches{
    "write-behind 2 start(c) delayed",
    "transfer 2 start(c) delayed",
    "replicas-give 3 stop(a)",
    "write-behind 2 stop-agent(a) stop(b) start(b) ordered",
    "replicas 2 freeze(a) crash(b) start(b) ordered",
    "write-behind 2 kill-agent(a) stop(b) ordered",
    "write-behind 1 kill-agent(a) start(b) stop(b) ordered",
    "write-behind 2 freeze(a) kill-agent(b) ordered",
    "write-behind 2 freeze(a)",
    "write-behind 1 start(b) stall(a) start(c) ordered",
    "write-behind 2 start(c) crash(a) delayed ordered",
    "write-behind 2 start(c) stall(a) ordered",
    "write-behind 2 start(c) hang-callback(a) ordered",
    "transfer 2 start(c) hang-callback(a) ordered",
    "transfer 3 stop(b) hang-callback(a) ordered",
    "transfer 2 stop(b) hang-callback(a) ordered",
    "transfer 2 stop(a) freeze(a) hang-callback(b) ordered",
    "write-behind 2 slow-request(a) start(c) ordered",
    "write-behind 1 slow-request(a) stop(a)",
    "write-behind 1 slow-request(a) kill-agent(a)",
    "write-behind 1 start(b) hang-callback(a) hang-callback(a) ordered",
    "write-through 2 crash(a) freeze(b) start(c) delayed",
    "write-through 2 kill-agent(b) stall(a) stop(b) ordered",
    "write-through 2 stop-agent(a) stall(b) ordered",
    "write-through 2 start(c) stall(a) crash(c) ordered",
    "transfer 2 start(c) crash(c) ordered",
    "replicas 2 start(c) stall(c)",
    "transfer 2 slow-request(a) stop(a)",
    "replicas 2 start(c) crash(a) start(a) ordered",
    "replicas 2 start(c) stall(a) ordered",
    "replicas 2 slow-request(a) start(c) ordered",
    "replicas 2 stop-agent(a) kill-agent(b) ordered",
    "replicas 2 freeze(a) stop-agent(b) ordered",
    "replicas 2 freeze(b) stall(a) kill-agent(b) ordered",
    "replicas 1 start(b) stop-agent(a) kill-agent(b) ordered",
    "replicas 3 isolate(a) ordered",
    "transfer 3 unreach(a) ordered",
    "replicas 3 unreach(a) ordered",
    "write-behind 3 unreach(a) ordered",
    "replicas 3 freeze(a) stall(a) ordered",
    "replicas 2 start(c) odd",
    "replicas 2 stall(a) stop-agent(b) ordered",
    "write-behind 2 stall(b) kill-agent(a) ordered",
    "guarded 2 isolate(a) ordered",
    "guarded 3 isolate(a) ordered",
    "guarded 2 start(c) isolate(a) ordered",
    "guarded 3 isolate(c) crash(b) ordered",
    "guarded 2 isolate(b) crash(b) start(b) ordered coarse refusing",
    "guarded 2 isolate(b) start(c) crash(a) isolate(c) ordered refusing",
    "guarded 2 stop-agent(a) crash(b) start(b) ordered",
    "guarded 1 start(b) start(c) stall(b) stall(c) ordered",
    "guarded 1 slow-request(a) stop(a) start(b) freeze(a) ordered coarse",
    "guarded 3 slow-request(c) isolate(a) crash(c) ordered coarse",
    "guarded 3 crash(c) kill-agent(b) start(c) ordered",
    "guarded 3 crash(a) crash(b) ordered",
    "guarded 2 start(c) apart ordered",
    "guarded 2 start(c) crash(c) start(c) apart ordered coarse",
    "guarded 2 start(c) apart refusing ordered",
    "guarded 2 start(c) stall(c) ordered",
    "guarded 3 stall(c) stop(b) ordered coarse",
    "guarded 2 stop(a) freeze(a) ordered",
    "guarded 2 slow-request(a) start(c) ordered",
    "guarded 2 crash(a) start(a) ordered",
    "guarded 1 start(b) crash(a) ordered",
    "guarded 2 start(c) stop(a) odd ordered",
    "guarded 2 start(c) hang-callback(c) stop(a) stop(b) ordered coarse",
    "guarded 1 start(b) hang-callback(b) stop(a) ordered",
    "guarded 2 isolate(b) stop(b) ordered coarse",
    "guarded 3 stall(c) stop-agent(b) crash(a) ordered coarse",
    "guarded 3 isolate(c) stop(a) stop(b) start(a) ordered coarse refusing",
    "guarded 3 freeze(c) crash(a) crash(b) start(a) ordered coarse refusing",
    "items 2 isolate(a) ordered",
    "items 3 isolate(a) ordered",
    "items 2 kill-agent(b) ordered",
    "items 2 slow-request(a) start(c) isolate(a) ordered coarse",
    "items 3 isolate(a) crash(a) start(a) ordered coarse",
    "items 3 isolate(a) crash(b) start(b) ordered coarse",
    "items 2 start(c) apart ordered",
    "items 2 isolate(a) isolate(a) ordered",
    "items 3 kill-agent(a) isolate(b) ordered coarse",
};
constexpr std::array kProgramNames{"write-behind",  "write-through", "transfer", "replicas",
                                   "replicas-give", "guarded",       "items"};
constexpr std::size_t kDepthMax = 1000;  // Only a livelock gets there.
constexpr const char* kLivelock = "invariant 3: a livelock";

// The handoff model, for the search.
struct Explored {
    struct State {
        Model::Successor last;  // the step that has led here
        std::size_t depth = 0;
    };

    Model& model;

    [[nodiscard]] std::uint64_t fingerprint(const State& state) const {
        return hash_of_bytes(model.canonical(state.last.world));
    }

    static std::string_view violation(const State& state) {
        return state.last.violation != nullptr ? state.last.violation
               : state.depth > kDepthMax       ? kLivelock
                                               : "";
    }

    // A service at rest waits for ever.
    static std::string_view cycle_violation(const State& state) {
        return state.last.action.act == Act::Wait ? "" : kLivelock;
    }

    void expand(const State& state, const auto& visit) {
        for (const Model::Successor& next : model.successors(state.last.world)) {
            visit(State{next, state.depth + 1}, [&next] { return next.action.text(); });
        }
    }
};

// What one setup reaches and breaks.
class Findings {
  public:
    explicit Findings(const Setup& setup) : model(setup) {}

    void visit_all() {
        const World first = model.initial();
        const auto keep = [&](std::string_view violation, const Explored::State& /*state*/,
                              const memberd::model::Steps& steps) {
            Path path;
            for (const std::uint32_t step : steps) {
                path.push_back(model.successors(path.empty() ? first : path.back().world).at(step));
            }
            record(violation, path);
            return false;
        };
        memberd::model::Search<Explored> search(explored_, memberd::model::SearchOrder::DepthFirst,
                                                keep);
        state_count = search.run({{{}, first}}) - 1;  // without the first
    }

    // Each run chooses its steps at random, and an event with a chance of 1 in 8.
    void sample(std::size_t runs) {
        Random random(1);
        const World first = model.initial();
        memberd::model::Fingerprints visited;
        for (std::size_t run = 0; run < runs && !has_failed(); ++run) {
            Path path;
            for (auto next = model.successors(first); !next.empty();) {
                const auto others = std::ranges::partition_point(
                    next, [](const auto& one) { return one.action.act >= Act::Look; });
                const auto steps = static_cast<std::size_t>(others - next.begin());
                const bool is_step = steps == next.size() || (steps > 0 && random.below(8) != 0);
                const auto chosen =
                    next[is_step ? random.below(steps) : steps + random.below(next.size() - steps)];
                path.push_back(chosen);
                const Explored::State state{chosen, path.size()};
                visited.insert(explored_.fingerprint(state));
                if (const std::string_view violation = Explored::violation(state);
                    !violation.empty()) {
                    record(violation, path);
                    break;
                }
                next = model.successors(chosen.world);
            }
        }
        state_count = visited.size();
    }

    [[nodiscard]] bool has_failed() const { return !counterexample.empty(); }

    Model model;
    std::size_t state_count = 0;
    std::string counterexample;  // The search ends at the first.

  private:
    using Path = std::vector<Model::Successor>;

    // The events, and then each step with the state after it.
    void record(std::string_view violation, const Path& path) {
        std::string events;
        std::string steps;
        for (std::size_t i = 0; i < std::min<std::size_t>(path.size(), 150); ++i) {
            events += path[i].action.act < Act::Look ? ' ' + path[i].action.text() : "";
            steps += "\n  " + path[i].action.text() + ": " + model.describe(path[i].world);
        }
        counterexample = std::string(violation) + ':' + events + steps;
    }

    Explored explored_{model};
};

class Checks {
  public:
    // With `runs`, only so many random schedules.
    void search(const Setup& setup, std::size_t runs = 0) {
        Findings search(setup);
        runs == 0 ? search.visit_all() : search.sample(runs);
        (runs == 0 ? exhaustive_count : sampled_count) += search.state_count;
        std::cout << search.state_count << " states\n" << std::flush;
        if (search.has_failed()) {
            fail(search.counterexample);
        }
    }

    // Four writes of one key reach a replica in any order, and are applied in any order.
    void order_writes(std::size_t earlier_count) {
        constexpr std::uint32_t kFingerprint = 4711;
        WriteOrder order;
        std::array<std::uint32_t, 4> tokens{};
        Time now = kStart;
        for (std::size_t i = 0; i < earlier_count + tokens.size(); ++i) {
            now += std::chrono::milliseconds(4);
            tokens.at(i < earlier_count ? 0 : i - earlier_count) =
                order.next_token(now, 1, kFingerprint);
        }
        const std::function<void(const WriteOrder&, Mask, Mask, std::size_t)> visit =
            [&](const WriteOrder& before, Mask arrived, Mask open, std::size_t stored) {
                for (std::size_t i = 0; i < tokens.size() && !has_failed; ++i) {
                    WriteOrder after = before;
                    if (has_bit(open, i)) {
                        after.end_write(1);
                        i < stored ? fail("invariant 2: a replica applies an overtaken write")
                                   : visit(after, arrived, open ^ bit(i), i);
                    } else if (!has_bit(arrived, i)) {
                        const auto verdict = after.begin_write(now, 1, kFingerprint, tokens.at(i));
                        if (verdict == WriteOrder::Verdict::Apply) {
                            visit(after, arrived | bit(i), open | bit(i), stored);
                        } else if (open == 0 && arrived < bit(i)) {
                            fail("invariant 3: a replica refuses the latest write");
                        }
                    }
                }
            };
        visit(order, 0, 0, 0);
    }

    // Between two writes of a key, the owner draws tokens that it never sends.
    void skip_tokens() {
        WriteOrder order;
        order.begin_write(kStart, 1, 1, order.next_token(kStart, 1, 1));
        for (Time now = kStart; now < kStart + kWriteMemory && !has_failed;
             now += std::chrono::milliseconds(1)) {
            const std::uint32_t token = order.next_token(now, 1, 1);
            if (WriteOrder(order).begin_write(now, 1, 1, token) == WriteOrder::Verdict::Overtaken) {
                fail("invariant 3: a replica refuses the latest write");
            }
        }
    }

    std::size_t exhaustive_count = 0;
    std::size_t sampled_count = 0;
    bool has_failed = false;

  private:
    void fail(const std::string& text) {
        std::cout << "FAILED " << text << '\n';
        has_failed = true;
    }
};

using Words = std::vector<std::string>;

Words words_of(const std::string& text) {
    std::istringstream stream(text);
    return {std::istream_iterator<std::string>(stream), {}};
}

Words all_events() {
    Words events;
    for (Action event{Act::Start}; event.is_event();
         event.act = static_cast<Act>(static_cast<int>(event.act) + 1)) {
        for (event.machine = 0; event.machine < kMachines; ++event.machine) {
            events.push_back(event.text());
        }
    }
    return events;
}

std::optional<Setup> setup_of(const Words& words) {
    const auto is_digit = [](const std::string& word, char most) {
        return word.size() == 1 && word[0] >= '1' && word[0] <= most;
    };
    const auto* const name = std::ranges::find(kProgramNames, words.at(0));
    if (name == kProgramNames.end() || words.size() < 3 || !is_digit(words[1], '3')) {
        return std::nullopt;
    }
    Setup setup{.program = static_cast<Program>(name - kProgramNames.begin()),
                .running = std::stoul(words[1]),
                .delays_each_report = std::ranges::contains(words, "delayed"),
                .has_odd_one = std::ranges::contains(words, "odd"),
                .starts_apart = std::ranges::contains(words, "apart"),
                .do_seeds_refuse = std::ranges::contains(words, "refusing"),
                .is_ordered = std::ranges::contains(words, "ordered"),
                .is_coarse = std::ranges::contains(words, "coarse"),
                .is_reduced = !std::ranges::contains(words, "unreduced")};
    const Words events = all_events();
    const bool has_count = is_digit(words[2], '9');
    for (std::size_t i = has_count ? 3 : 2; i < words.size(); ++i) {
        if (std::ranges::contains(events, words[i])) {
            setup.script.push_back(words[i]);
        } else if (!std::ranges::contains(Words{"ordered", "delayed", "coarse", "odd", "sample",
                                                "unreduced", "apart", "refusing"},
                                          words[i].c_str())) {
            return std::nullopt;
        }
    }
    setup.events =
        static_cast<std::uint8_t>(has_count ? std::stoul(words[2]) : setup.script.size());
    return setup;
}

// False if the words are no search.
bool run_search(const Words& words, Checks& checks) {
    const std::optional<Setup> setup = setup_of(words);
    if (!setup) {
        return false;
    }
    for (const std::string& word : words) {
        std::cout << word << ' ';
    }
    std::cout << "-> ";
    checks.search(*setup, std::ranges::contains(words, "sample") ? 5000 : 0);
    return true;
}

Words full_searches() {
    Words searches(kQuickSearches.begin(), kQuickSearches.end());
    for (const std::string program : std::span(kProgramNames).first(kProgramNames.size() - 2)) {
        for (const char* const scope :
             {" 2 1 delayed", " 3 1", " 1 2 ordered", " 2 2 ordered", " 2 3 delayed sample",
              " 3 3 delayed sample", " 2 3 odd sample"}) {
            searches.push_back(program + scope);
        }
    }
    searches.insert(searches.end(),
                    {"write-behind 3 2 ordered", "transfer 3 2 ordered", "replicas 3 2 ordered",
                     "write-behind 1 3 ordered", "replicas 2 start(c) crash(a) start(a) delayed"});
    searches.insert(
        searches.end(),
        {"guarded 2 1 delayed", "guarded 3 1", "guarded 1 2 ordered refusing",
         "guarded 2 2 ordered refusing", "guarded 3 2 ordered coarse refusing",
         "guarded 2 3 start(c) apart ordered coarse", "guarded 3 4 isolate(a) refusing sample",
         "guarded 2 4 refusing sample", "guarded 2 3 ordered coarse refusing", "guarded 1 4 sample",
         "guarded 3 3 sample", "guarded 3 4 delayed sample", "items 2 1 delayed", "items 3 1",
         "items 2 2 ordered", "items 3 2 ordered coarse", "items 2 3 ordered coarse",
         "items 3 4 sample", "items 3 4 isolate(a) sample"});
    // One search for each first event, because all together need more than 10 GB.
    for (const std::string program : {"write-behind", "transfer", "replicas"}) {
        for (const std::string& event : all_events()) {
            if (!event.starts_with("unreach")) {
                searches.push_back((program + " 3 3 ordered coarse ").append(event));
            }
        }
    }
    return searches;
}

// The calls that lead to some of the states of each quick search, and to its rarest ones.
void print_traces() {
    for (const char* const text : kQuickSearches) {
        const Setup setup = setup_of(words_of(text)).value();
        if (setup.program == Program::Items) {
            continue;  // Python runs no work items.
        }
        Findings search(setup);
        const bool has_pins = std::string_view(text).contains("slow");
        const bool hangs = setup.running > 1 && std::string_view(text).contains("hang");
        const bool is_small =
            setup.program == Program::Guarded && (setup.events == 1 || setup.starts_apart);
        has_pins || hangs || is_small ? search.visit_all()
                                      : search.sample(setup.program == Program::Guarded ? 40 : 12);
        Processes& processes = search.model.processes;
        for (std::uint32_t state = 1, rare = 0; state < processes.count(); ++state) {
            const Outputs& outputs = processes[state].outputs;
            const bool is_rare = !outputs.notices.empty() || (outputs.is_off_ring && !hangs);
            if (state % (has_pins || is_small || (hangs && outputs.is_off_ring) ? 5 : 50) == 0 ||
                (is_rare && ++rare < 10)) {
                processes.write_trace(state, std::cout);
            }
        }
    }
    write_order_trace(std::cout);
}

int run(const Words& words) {
    Checks checks;
    if (words == Words{"--traces"}) {
        print_traces();
        return 0;
    }
    if (words.empty() || words == Words{"--quick"}) {
        checks.order_writes(0);
        checks.order_writes(0xfffd);  // The sequence number wraps.
        checks.skip_tokens();
        for (const std::string& text : words.empty()
                                           ? full_searches()
                                           : Words(kQuickSearches.begin(), kQuickSearches.end())) {
            if (!checks.has_failed && !run_search(words_of(text), checks)) {
                return 2;
            }
        }
    } else if (!run_search(words, checks)) {
        std::cerr << kUsage;
        return 2;
    }
    std::cout << checks.exhaustive_count << " states in complete searches, " << checks.sampled_count
              << " in samples" << (checks.has_failed ? ": FAILED" : "") << '\n';
    return checks.has_failed ? 1 : 0;
}

}  // namespace
}  // namespace memberd::handoff::model

int main(int argc, char** argv) {  // NOLINT(bugprone-exception-escape)
    return memberd::handoff::model::run({argv + 1, argv + argc});
}
