#include "cli/commands/ping.hpp"

#include <algorithm>
#include <thread>

#include <fmt/format.h>

#include "cli/commands/slow_requests.hpp"
#include "cli/terminal/format.hpp"
#include "cli/terminal/session.hpp"
#include "cli/terminal/text.hpp"
#include "membership/config/words.hpp"

namespace memberd::ctl {
namespace {

constexpr std::size_t kPings = 5;
constexpr int kConnectAttempts = 3;
constexpr std::chrono::milliseconds kPingPause{200};

Document number_or_nil(const std::optional<double>& number) {
    return number ? Document(*number) : Document();
}

Document ping_document(const std::string& name,
                       const std::string& address,
                       const PingSummary& summary,
                       const std::vector<std::optional<double>>& round_trips_ms) {
    Document list = Document::array();
    for (const auto& ms : round_trips_ms) {
        list.push_back(number_or_nil(ms));
    }
    return {{"name", name},
            {"address", address},
            {"sent", summary.sent},
            {"answered", summary.answered},
            {"rtt_ms", std::move(list)},
            {"min_ms", number_or_nil(summary.min_ms)},
            {"median_ms", number_or_nil(summary.median_ms)},
            {"max_ms", number_or_nil(summary.max_ms)}};
}

// Why a new connection to the member fails. Empty if it works, or if the agent can't try one.
// Packet loss can defeat a single attempt, so a member that answers pings gets several.
std::string new_connection_error(Session& session,
                                 const std::string& name,
                                 const PingSummary& pings) {
    std::string error;
    for (int left = pings.answered > 0 ? kConnectAttempts : 1; left > 0; --left) {
        const auto answer =
            session.ask("connect", Document::value_t::object, {{"name", name}}, kPingTakes);
        if (!answer || text_at(*answer, "error").empty()) {
            return "";
        }
        error = error.empty() ? text_at(*answer, "error") : error;
    }
    return error;
}

}  // namespace

PingSummary summary_of(const std::vector<std::optional<double>>& round_trips_ms) {
    std::vector<double> answered;
    for (const auto& ms : round_trips_ms) {
        if (ms) {
            answered.push_back(*ms);
        }
    }
    PingSummary summary{round_trips_ms.size(), answered.size(), {}, {}, {}};
    if (!answered.empty()) {
        std::ranges::sort(answered);
        const std::size_t middle = answered.size() / 2;
        summary.min_ms = answered.front();
        summary.median_ms = answered.size() % 2 == 1
                                ? answered[middle]
                                : (answered[middle - 1] + answered[middle]) / 2;
        summary.max_ms = answered.back();
    }
    return summary;
}

std::string summary_text(const PingSummary& summary) {
    std::string text =
        fmt::format("{} of {} answered", summary.answered, count_text(summary.sent, "ping"));
    if (summary.median_ms) {
        text +=
            fmt::format("; round trip min {}, median {}, max {}", round_trip_text(*summary.min_ms),
                        round_trip_text(*summary.median_ms), round_trip_text(*summary.max_ms));
    }
    return text + '\n';
}

int run_ping(Session& session) {
    const std::string& name = session.options().ping.member;
    Console& console = session.console();
    std::vector<std::optional<double>> round_trips;
    std::string address;
    std::string full_name;
    for (std::size_t i = 0; i < kPings && !console.is_closed(); ++i) {
        if (i > 0) {
            std::this_thread::sleep_for(kPingPause);
        }
        const Result<Document> answer =
            session.ask("ping", Document::value_t::object, {{"name", name}}, kPingTakes);
        if (!answer) {
            return session.fail(answer.error());
        }
        address = text_at(*answer, "address");
        full_name = text_at(*answer, "name");
        const auto ms = number_at(*answer, "rtt_ms");
        round_trips.push_back(true_at(*answer, "answered") ? ms : std::nullopt);
        if (!session.is_json()) {
            console.print(shortened(printable(fmt::format("{} at {}: {}", name, address,
                                                          round_trips.back()
                                                              ? round_trip_text(*round_trips.back())
                                                              : "no answer")),
                                    console.look().columns) +
                          '\n');
        }
    }
    const PingSummary summary = summary_of(round_trips);
    Document document = ping_document(name, address, summary, round_trips);
    std::string text;
    if (const std::string error = new_connection_error(session, full_name, summary);
        !error.empty()) {
        document["connect_error"] = error;
        text = wrapped(printable(fmt::format("A new connection to {} fails: {}.", address, error)),
                       0, console.look().columns) +
               '\n';
    }
    session.print(document, text + summary_text(summary));
    return summary.answered > 0 ? kExitDone : kExitNo;
}

}  // namespace memberd::ctl
