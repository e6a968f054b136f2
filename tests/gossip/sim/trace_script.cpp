#include "tests/gossip/sim/trace_script.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <optional>
#include <sstream>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "membership/config/duration.hpp"
#include "tests/gossip/sim/trace_log.hpp"
#include "tests/support/sim/cluster_case.hpp"

namespace memberd::sim {
namespace {

// Before the story begins, the members join, connect, and measure their round trips.
constexpr Duration kTraceWarmUp = std::chrono::seconds(30);
// The members start this far apart, so that they don't all ping at the same instant.
constexpr Duration kTraceStartInterval = std::chrono::milliseconds(370);
// Each message takes one unit of the trace's times, so an effect comes visibly after its cause.
constexpr Duration kTraceDelay = std::chrono::milliseconds(10);
// The cluster runs on after the last command, so that a message in transit isn't called lost.
constexpr Duration kTraceEpilogue = std::chrono::seconds(1);
constexpr Duration kTraceRunMax = std::chrono::hours(1);

enum class TraceVerb : std::uint8_t {
    Start,
    Join,
    Leave,
    Kill,
    PowerOff,
    Pause,
    Resume,
    Cut,
    Partition,
    Heal,
    Run,
    ShowMessages,
    ShowNoMessages,
    ShowVerdicts,
    ShowSilence,
};

bool only_shows(TraceVerb verb) {
    return verb == TraceVerb::ShowMessages || verb == TraceVerb::ShowNoMessages ||
           verb == TraceVerb::ShowVerdicts || verb == TraceVerb::ShowSilence;
}

struct TraceCommand {
    TraceVerb verb = TraceVerb::Start;
    std::string_view usage;  // Words in capitals are arguments; "..." allows more of the last.
};

constexpr std::array<TraceCommand, 15> kTraceCommands{{
    {TraceVerb::Start, "start NAME..."},
    {TraceVerb::Join, "join NAME"},
    {TraceVerb::Leave, "leave MEMBER"},
    {TraceVerb::Kill, "kill MEMBER"},
    {TraceVerb::PowerOff, "power off MEMBER"},
    {TraceVerb::Pause, "pause MEMBER"},
    {TraceVerb::Resume, "resume MEMBER"},
    {TraceVerb::Cut, "cut MEMBER MEMBER"},
    {TraceVerb::Partition, "partition MEMBER..."},
    {TraceVerb::Heal, "heal"},
    {TraceVerb::Run, "run DURATION"},
    {TraceVerb::ShowMessages, "show messages of MEMBER..."},
    {TraceVerb::ShowNoMessages, "show no messages"},
    {TraceVerb::ShowVerdicts, "show verdicts of MEMBER..."},
    {TraceVerb::ShowSilence, "show required silence of MEMBER"},
}};

using TraceWords = std::vector<std::string>;

TraceWords trace_words(std::string_view line) {
    std::istringstream stream{std::string(line)};
    return {std::istream_iterator<std::string>(stream), {}};
}

Error trace_error(std::string text) {
    return {ErrorCode::BadInput, std::move(text)};
}

struct TraceStep {
    TraceVerb verb = TraceVerb::Start;
    TraceWords arguments;
};

Result<TraceStep> parse_trace_step(const std::string& line) {
    const TraceWords words = trace_words(line);
    std::vector<std::string_view> usages;
    for (const TraceCommand& command : kTraceCommands) {
        usages.push_back(command.usage);
        const TraceWords usage = trace_words(command.usage);
        const auto placeholder = std::ranges::mismatch(usage, words).in1;
        const auto keyword_count =
            std::ranges::count_if(usage, [](const std::string& word) { return word[0] >= 'a'; });
        if (placeholder - usage.begin() < keyword_count) {
            continue;
        }
        const bool allows_more = command.usage.ends_with("...");
        if (words.size() < usage.size() || (words.size() > usage.size() && !allows_more)) {
            return trace_error(fmt::format("write it as `{}`", command.usage));
        }
        return TraceStep{command.verb, {words.begin() + keyword_count, words.end()}};
    }
    return trace_error(
        fmt::format("there is no such command; the commands are\n  {}", fmt::join(usages, "\n  ")));
}

// What the members did: an indented line that begins with a time.
bool is_trace_output(const std::string& line) {
    const std::size_t first = line.find_first_not_of(' ');
    return first > 0 && first != std::string::npos && line[first] >= '0' && line[first] <= '9';
}

bool is_trace_command(const std::string& line) {
    const TraceWords words = trace_words(line);
    return !words.empty() && !words[0].starts_with('#') && !is_trace_output(line);
}

class TracePlayer {
  public:
    // finish() reports faults without effect, so that a trace with a wrong command has one error.
    TracePlayer() : cluster_(options(), TestFaults::MayBeIdle) {}

    // What the command causes goes into this section of the log.
    Status play(const std::string& line, std::size_t section);
    Status finish();

    [[nodiscard]] const TraceLog& log() const { return log_; }

  private:
    ClusterOptions options();
    Status start(const TraceWords& new_names);
    Status add_member(const std::string& name);
    Status run(const std::string& duration);
    Status act_on_members(const TraceStep& step);
    [[nodiscard]] Result<Member> find(const std::string& name, TraceVerb verb) const;
    [[nodiscard]] TraceWords names() const;
    void show_required_silence(Member subject);

    TraceLog log_;  // Declared first, because the cluster writes to it.
    CheckedCluster cluster_;
    Instant origin_;  // of the times in the trace: the last command that changed the cluster
};

// The seed is fixed, whatever --gtest_random_seed says. Without jitter, the network needs no
// floating-point function, whose last bit may differ between C libraries.
ClusterOptions TracePlayer::options() {
    ClusterOptions options;
    options.n = 0;
    options.network.delay = kTraceDelay;
    options.network.jitter = {};
    LogChoice choice;
    choice.listener = [this](const EngineCall& call) { log_.add_call(call); };
    options.log = choice;
    return options;
}

Status TracePlayer::play(const std::string& line, std::size_t section) {
    const Result<TraceStep> step = parse_trace_step(line);
    if (!step) {
        return step.error();
    }
    const TraceVerb verb = step->verb;
    if ((verb == TraceVerb::Start) != (cluster_.size() == 0)) {
        return trace_error("`start` must be the first command, and only the first");
    }
    if (verb == TraceVerb::Start) {
        return start(step->arguments);
    }
    if (verb != TraceVerb::Run && !only_shows(verb)) {
        origin_ = cluster_.now();
    }
    log_.begin_section(section, origin_);
    if (verb == TraceVerb::Join) {
        return add_member(step->arguments[0]);
    }
    return verb == TraceVerb::Run ? run(step->arguments[0]) : act_on_members(*step);
}

Status TracePlayer::start(const TraceWords& new_names) {
    for (const std::string& name : new_names) {
        if (Status added = add_member(name); !added) {
            return added;
        }
        cluster_.run_for(kTraceStartInterval);
    }
    cluster_.run_for(kTraceWarmUp);
    origin_ = cluster_.now();
    return {};
}

// Its seed is the first member.
Status TracePlayer::add_member(const std::string& name) {
    const bool has_only_letters =
        std::ranges::all_of(name, [](char letter) { return letter >= 'a' && letter <= 'z'; });
    if (!has_only_letters || name.size() > kNameBytesMax) {
        return trace_error(
            fmt::format("`{}` is no name: use up to {} small letters", name, kNameBytesMax));
    }
    if (std::ranges::contains(names(), name)) {
        return trace_error(fmt::format("the name {} is taken", name));
    }
    NewMember wanted;
    wanted.name = name;
    cluster_.add(wanted);
    return {};
}

Status TracePlayer::run(const std::string& duration) {
    const std::optional<Duration> length = parse_duration(duration);
    if (!length || *length > kTraceRunMax) {
        return trace_error("the duration must be like 500ms or 4s, and at most 1h");
    }
    cluster_.run_for(*length);
    return {};
}

Status TracePlayer::act_on_members(const TraceStep& step) {
    std::vector<Member> members;
    for (const std::string& name : step.arguments) {
        const Result<Member> member = find(name, step.verb);
        if (!member) {
            return member.error();
        }
        if (std::ranges::contains(members, *member)) {
            return trace_error(fmt::format("it names {} twice", name));
        }
        members.push_back(*member);
    }
    switch (step.verb) {
        case TraceVerb::Leave:
            cluster_.leave(members[0]);
            break;
        case TraceVerb::Kill:
            cluster_.kill(members[0]);
            break;
        case TraceVerb::PowerOff:
            cluster_.power_off(members[0]);
            break;
        case TraceVerb::Pause:
            cluster_.pause(members[0]);
            break;
        case TraceVerb::Resume:
            cluster_.resume(members[0]);
            break;
        case TraceVerb::Cut:
            cluster_.cut(members[0], members[1]);
            break;
        case TraceVerb::Partition:
            cluster_.partition({members});
            break;
        case TraceVerb::Heal:
            cluster_.heal();
            break;
        case TraceVerb::ShowSilence:
            show_required_silence(members[0]);
            break;
        case TraceVerb::ShowVerdicts:
            log_.show_verdicts_of({step.arguments.begin(), step.arguments.end()});
            break;
        case TraceVerb::ShowMessages:
        case TraceVerb::ShowNoMessages:
            log_.show_messages_of({step.arguments.begin(), step.arguments.end()});
            break;
        case TraceVerb::Start:
        case TraceVerb::Join:
        case TraceVerb::Run:
            break;  // These name no member of the cluster; play() handles them.
    }
    return {};
}

// Fails unless the member is in a state that the command can change.
Result<Member> TracePlayer::find(const std::string& name, TraceVerb verb) const {
    const TraceWords all = names();
    const auto found = std::ranges::find(all, name);
    if (found == all.end()) {
        return trace_error(
            fmt::format("there is no member {}; the members are {}", name, fmt::join(all, ", ")));
    }
    const auto member = static_cast<Member>(found - all.begin());
    const Life life = cluster_.world().life(member);
    if (life == Life::Absent && !only_shows(verb)) {
        return trace_error(fmt::format("{} has ended", name));
    }
    if (life == Life::Paused && (verb == TraceVerb::Pause || verb == TraceVerb::Leave)) {
        return trace_error(fmt::format("{} is paused", name));
    }
    if (life == Life::Up && verb == TraceVerb::Resume) {
        return trace_error(fmt::format("{} isn't paused", name));
    }
    return member;
}

TraceWords TracePlayer::names() const {
    TraceWords all;
    for (Member member = 0; member < cluster_.size(); ++member) {
        all.push_back(cluster_.name(member));
    }
    return all;
}

void TracePlayer::show_required_silence(Member subject) {
    const std::string& name = cluster_.name(subject);
    for (const Member observer : cluster_.up()) {
        if (const auto seen = cluster_.engine(observer).observation(cluster_.now(), name)) {
            const auto tenths = (seen->required.total + std::chrono::milliseconds(50)) /
                                std::chrono::milliseconds(100);
            log_.add_verdict(cluster_.now(), cluster_.name(observer),
                             fmt::format("would declare {} dead after {}.{} s of silence", name,
                                         tenths / 10, tenths % 10));
        }
    }
}

Status TracePlayer::finish() {
    if (cluster_.size() == 0) {
        return trace_error("the trace has no command");
    }
    log_.end_sections();
    cluster_.run_for(kTraceEpilogue);
    if (!cluster_.violations().empty()) {
        return trace_error("an invariant broke: " + cluster_.explain());
    }
    if (const std::string idle = cluster_.idle_faults(); !idle.empty()) {
        return trace_error("these faults had no effect: " + idle);
    }
    return {};
}

}  // namespace

std::vector<std::string> trace_lines(std::string_view text) {
    std::vector<std::string> lines;
    std::istringstream stream{std::string(text)};
    for (std::string line; std::getline(stream, line);) {
        lines.push_back(line.ends_with('\r') ? line.substr(0, line.size() - 1) : line);
    }
    return lines;
}

Result<std::vector<std::string>> play_trace(const std::vector<std::string>& lines) {
    TracePlayer player;
    for (std::size_t i = 0; i < lines.size(); ++i) {
        if (!is_trace_command(lines[i])) {
            continue;
        }
        if (const Status played = player.play(lines[i], i); !played) {
            return trace_error(
                fmt::format("line {}, `{}`: {}", i + 1, lines[i], played.error().text));
        }
    }
    if (const Status finished = player.finish(); !finished) {
        return finished.error();
    }
    std::vector<std::string> result;
    for (std::size_t i = 0; i < lines.size(); ++i) {
        if (!is_trace_output(lines[i])) {
            result.push_back(lines[i]);
            std::ranges::move(player.log().lines_of(i), std::back_inserter(result));
        }
    }
    return result;
}

std::string trace_diff(const std::vector<std::string>& expected,
                       const std::vector<std::string>& actual) {
    // common[e][a] is the length of the longest common subsequence of the lines from e and a on.
    std::vector<std::vector<int>> common(expected.size() + 1, std::vector<int>(actual.size() + 1));
    for (std::size_t e = expected.size(); e-- > 0;) {
        for (std::size_t a = actual.size(); a-- > 0;) {
            common[e][a] = expected[e] == actual[a] ? common[e + 1][a + 1] + 1
                                                    : std::max(common[e + 1][a], common[e][a + 1]);
        }
    }
    std::string diff;
    for (std::size_t e = 0, a = 0; e < expected.size() || a < actual.size();) {
        const bool have_both = e < expected.size() && a < actual.size();
        if (have_both && expected[e] == actual[a]) {
            diff += " " + expected[e] + "\n";
            ++e;
            ++a;
        } else if (have_both ? common[e + 1][a] >= common[e][a + 1] : e < expected.size()) {
            diff += "-" + expected[e++] + "\n";
        } else {
            diff += "+" + actual[a++] + "\n";
        }
    }
    return diff;
}

}  // namespace memberd::sim
