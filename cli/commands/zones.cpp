#include "cli/commands/zones.hpp"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cmath>
#include <functional>
#include <limits>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "cli/terminal/document.hpp"
#include "cli/terminal/find_agent.hpp"
#include "cli/terminal/format.hpp"
#include "cli/terminal/session.hpp"
#include "cli/terminal/text.hpp"
#include "detector/base/result.hpp"
#include "membership/base/thread.hpp"
#include "membership/client.hpp"

namespace memberd::ctl {
namespace {

// Limits the members that are asked at once, because the agent's connection pool is small.
constexpr std::size_t kAskedAtOnce = 12;
// The first ping may include the time to connect, and busy machines answer late.
constexpr std::size_t kTries = 5;
constexpr std::size_t kSilentTries = 2;
// The pause lets a busy member recover. Also, a helper doesn't ping the same member again sooner:
// see "ping-req" in PROTOCOL.md.
constexpr std::chrono::milliseconds kPauseBetweenTries{250};
constexpr std::chrono::milliseconds kAnswerLimit{5000};

// The landmarks are chosen among this many members, one after the other.
constexpr std::size_t kSampleMax = 60;

// The shortest round trip. Through a helper, it is the difference of two times: until the helper
// begins, and until it has an answer. Delays only lengthen each, so this subtracts the two minima.
// The smallest difference could be too short.
struct RoundTrip {
    double begin_ms = std::numeric_limits<double>::infinity();
    double end_ms = std::numeric_limits<double>::infinity();
};

// An Error means that the agent doesn't answer.
Status ping(Client& client, const Document& question, RoundTrip& shortest) {
    const Result<Answer> answer = client.request("ping", question, kAnswerLimit);
    if (!answer) {
        return Error{ErrorCode::Unavailable, answer.error().text};
    }
    if (const auto ms = number_at(answer->document, "rtt_ms"); answer->ok && ms) {
        const double way_ms = number_at(answer->document, "from_rtt_ms").value_or(0.0);
        shortest.begin_ms = std::min(shortest.begin_ms, way_ms);
        shortest.end_ms = std::min(shortest.end_ms, way_ms + *ms);
    }
    return Status();
}

// What the local agent, `self`, measures: the round trips to the landmarks.
struct Measuring {
    std::string runtime_dir;
    std::string self;
    std::vector<std::string> landmarks;
    const ZoneSurvey* sample = nullptr;  // if set, it has the same landmarks
};

// Empty if the member doesn't answer. A member that is where the sample has its zone needs no
// further tries, so a large cluster pauses only for the doubtful ones.
Result<Position> position_of(Client& client,
                             const Measuring& how,
                             const std::string& member,
                             const std::string& zone) {
    std::vector<RoundTrip> trips(how.landmarks.size());
    Position position;
    for (std::size_t tries = 0; tries < (position.empty() ? kSilentTries : kTries); ++tries) {
        if (tries > 0) {
            std::this_thread::sleep_for(kPauseBetweenTries);
        }
        position.clear();
        for (std::size_t i = 0; i < trips.size(); ++i) {
            const Document question = how.landmarks[i] == how.self
                                          ? Document{{"name", member}}
                                          : Document{{"name", how.landmarks[i]}, {"from", member}};
            Status done = ping(client, question, trips[i]);
            // A direct ping needs no pause, and the first has included the time to connect.
            if (done && tries == 0 && how.landmarks[i] == how.self &&
                !std::isinf(trips[i].end_ms)) {
                done = ping(client, question, trips[i]);
            }
            if (!done) {
                return done.error();
            }
            if (std::isinf(trips[i].end_ms)) {
                position.clear();
                break;
            }
            position.push_back(trips[i].end_ms - trips[i].begin_ms);
        }
        if (how.sample != nullptr && !position.empty() &&
            fits_zone(position, zone, how.sample->positions, how.sample->zones)) {
            break;
        }
    }
    return position;
}

// Extends the position of each member, several at a time, and removes those that don't answer.
Status measure(const Measuring& how,
               const std::function<void(std::size_t)>& on_progress,
               ZoneSurvey& survey) {
    std::vector<Result<Position>> found(survey.members.size(), Position());
    std::atomic<std::size_t> next = 0;
    const auto work = [&](const std::function<void(std::size_t)>& on_begun) {
        Result<Client> client = Client::open(how.runtime_dir);
        for (std::size_t i = next++; i < found.size(); i = next++) {
            on_begun(i);
            found[i] = client ? position_of(*client, how, survey.members[i], survey.zones[i])
                              : Error{ErrorCode::Unavailable, client.error().text};
            if (!found[i]) {
                next = found.size();
            }
        }
    };
    std::vector<Thread> threads;
    for (std::size_t i = 1; i < std::min(kAskedAtOnce, found.size()); ++i) {
        if (Result<Thread> thread = Thread::start([&work] { work([](std::size_t) {}); })) {
            threads.push_back(*std::move(thread));
        }
    }
    work(on_progress);
    for (Thread& thread : threads) {
        thread.join();
    }
    ZoneSurvey answering{{}, {}, {}, survey.landmarks, survey.silent};
    for (std::size_t i = 0; i < found.size(); ++i) {
        if (!found[i]) {
            return found[i].error();
        }
        if (found[i]->empty()) {
            answering.silent.push_back(survey.members[i]);
            continue;
        }
        Position position = survey.positions[i];
        position.append_range(*found[i]);
        answering.add(survey.members[i], survey.zones[i], std::move(position));
    }
    survey = std::move(answering);
    return Status();
}

constexpr std::size_t kLandmarksMax = 5;
constexpr double kOtherSiteMs = 1.0;  // A shorter round trip stays within one site.

// The zone that each member should have. If all are at one site, no zone changes.
std::vector<std::string> wanted_zones(const ZoneSurvey& survey) {
    const std::vector<std::size_t> places = find_places(survey.positions);
    const std::vector<std::string> names = name_places(places, survey.zones);
    if (names.size() < 2) {
        return survey.zones;
    }
    std::vector<std::string> result;
    result.reserve(places.size());
    for (const std::size_t place : places) {
        result.push_back(names[place]);
    }
    return result;
}

// The live members in two parts: the sample, which has about as many of each zone, and the rest.
std::pair<ZoneSurvey, ZoneSurvey> sample_and_rest(const MemberList& members,
                                                  const std::string& self) {
    std::map<std::string, std::size_t> counts;            // by zone
    std::set<std::pair<std::size_t, std::string>> order;  // the rank in its zone, and the name
    for (const MemberInfo& member : members) {
        if (member.state == MemberState::Alive) {
            const std::string& name = member.name;
            order.emplace(name == self ? 0 : ++counts[member.zone], name);
        }
    }
    std::set<std::string> sampled;
    for (auto each = order.begin(); each != order.end() && sampled.size() < kSampleMax; ++each) {
        sampled.insert(each->second);
    }
    std::pair<ZoneSurvey, ZoneSurvey> parts;
    for (const MemberInfo& member : members) {
        if (member.state == MemberState::Alive) {
            const std::string& name = member.name;
            (sampled.contains(name) ? parts.first : parts.second).add(name, member.zone, {});
        }
    }
    return parts;
}

// Both have the same landmarks. The result is sorted by name.
ZoneSurvey merged(const ZoneSurvey& sample, const ZoneSurvey& rest) {
    ZoneSurvey whole{{}, {}, {}, sample.landmarks, sample.silent};
    whole.silent.append_range(rest.silent);
    std::map<std::string, std::pair<std::string, Position>> by_name;
    for (const ZoneSurvey* const part : {&sample, &rest}) {
        for (std::size_t i = 0; i < part->members.size(); ++i) {
            by_name[part->members[i]] = {part->zones[i], part->positions[i]};
        }
    }
    for (const auto& [name, found] : by_name) {
        whole.add(name, found.first, found.second);
    }
    return whole;
}

// Measures the sample's round trips to a few landmarks in turn, the local member first. Then
// measures those of the other members to all landmarks at once.
Result<ZoneSurvey> take_survey(Session& session) {
    const Result<std::string> directory = runtime_dir(session.options().runtime_dir);
    if (!directory) {
        return directory.error();
    }
    const Result<Document> info = session.ask("info", Document::value_t::object);
    const Result<MemberList> members = session.members();
    if (!info || !members) {
        return info ? members.error() : info.error();
    }
    const std::string self = text_at(*info, "name");
    auto [sample, rest] = sample_and_rest(*members, self);
    std::string landmark = self;
    const std::size_t count = std::min(kLandmarksMax, sample.members.size());
    while (sample.landmarks.size() < count) {
        session.console().progress(
            fmt::format("measuring: step {} of {}", sample.landmarks.size() + 1, count));
        const Status done = measure({*directory, self, {landmark}}, [](std::size_t) {}, sample);
        if (!done) {
            return done.error();
        }
        sample.landmarks.push_back(landmark);
        const std::size_t farthest = farthest_member(sample.positions);
        const Position& position = sample.positions.at(farthest);
        if (!rest.members.empty() && *std::ranges::min_element(position) < kOtherSiteMs) {
            break;  // Each site has a landmark, and a further one costs a ping for each member.
        }
        landmark = sample.members[farthest];
        if (std::ranges::contains(sample.landmarks, landmark)) {
            break;  // The farthest member is a landmark already.
        }
    }
    const auto show = [&session, all = rest.members.size()](std::size_t begun) {
        session.console().progress(fmt::format("measuring: {} of {} further members", begun, all));
    };
    if (Status done = measure({*directory, self, sample.landmarks, &sample}, show, rest); !done) {
        return done.error();
    }
    session.console().progress("");
    return merged(sample, rest);
}

Document document_of(const ZoneSurvey& survey) {
    const std::vector<std::string> wanted = wanted_zones(survey);
    Document result = Document::array();
    for (std::size_t i = 0; i < survey.members.size(); ++i) {
        Document round_trips = Document::object();
        for (std::size_t n = 0; n < survey.landmarks.size(); ++n) {
            round_trips[survey.landmarks[n]] = survey.positions[i][n];
        }
        result.push_back({{"name", survey.members[i]},
                          {"zone", survey.zones[i]},
                          {"should_be", wanted[i]},
                          {"rtt_ms", std::move(round_trips)}});
    }
    return result;
}

// How many members have no zone, and how many a wrong one.
std::string summary(const ZoneSurvey& survey, std::size_t missing, std::size_t wrong) {
    const std::vector<std::size_t> places = find_places(survey.positions);
    const std::size_t last = places.empty() ? 0 : *std::ranges::max_element(places);
    if (last == 0) {
        return survey.members.size() < 2 ? "No other member answers.\n"
                                         : fmt::format(
                                               "All {} members are near each other, so round trips "
                                               "tell no zones apart.\n",
                                               survey.members.size());
    }
    std::string found;
    if (wrong > 0) {
        found = fmt::format("{} to have a wrong zone",
                            wrong == 1 ? "1 seems" : fmt::format("{} seem", wrong));
    }
    if (missing > 0) {
        found += fmt::format("{}{} {} no zone", found.empty() ? "" : ", and ", missing,
                             missing == 1 ? "has" : "have");
    }
    return fmt::format("{} members are at {} places. {}.\n", survey.members.size(), last + 1,
                       found.empty() ? "All have the right zone" : found);
}

}  // namespace

std::string zones_text(const ZoneSurvey& survey, const Look& look) {
    const std::vector<std::string> wanted = wanted_zones(survey);
    std::vector<Column> columns{name_column(), {"ZONE"}, {"SHOULD BE"}};
    for (const std::string& landmark : survey.landmarks) {
        columns.push_back({"TO " + landmark, Align::Right, 2, 8});
    }
    Table table(std::move(columns));
    std::size_t missing = 0;
    std::size_t wrong = 0;
    for (std::size_t i = 0; i < survey.members.size(); ++i) {
        if (survey.zones[i] == wanted[i]) {
            continue;
        }
        ++(survey.zones[i].empty() ? missing : wrong);
        std::vector<Cell> row{{survey.members[i]},
                              {survey.zones[i].empty() ? "-" : survey.zones[i], Style::Warning},
                              {wanted[i], Style::Good}};
        for (const double ms : survey.positions[i]) {
            row.push_back({round_trip_text(ms)});
        }
        table.add(std::move(row));
    }
    std::string text = summary(survey, missing, wrong);
    if (!survey.silent.empty()) {
        text += wrapped(printable("Left out, because they didn't answer: " +
                                  enumeration(survey.silent) + '.'),
                        0, look.columns) +
                '\n';
    }
    return table.empty() ? text : text + '\n' + table.render(look);
}

int run_zones(Session& session) {
    const Result<ZoneSurvey> survey = take_survey(session);
    if (!survey) {
        return session.fail(survey.error());
    }
    return session.print(document_of(*survey), zones_text(*survey, session.console().look()));
}

}  // namespace memberd::ctl
