#include "cli/commands/history_query.hpp"

#include <chrono>
#include <cstdint>
#include <thread>
#include <utility>

#include "cli/terminal/session.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd::ctl {
namespace {

constexpr std::chrono::milliseconds kAskWhetherLoadedEvery{100};

// Returns the agent's latest `info`.
Result<Document> wait_for_history(Session& session) {
    Result<Document> info = session.ask("info", Document::value_t::object);
    std::uint64_t lines_read = 0;
    Instant advanced_at = os_now();
    while (info && true_at(at(*info, "history"), "loading")) {
        const std::uint64_t count = count_at(at(*info, "history"), "lines_read").value_or(0);
        if (std::exchange(lines_read, count) != count) {
            advanced_at = os_now();
        } else if (os_now() - advanced_at >= session.options().timeout) {
            session.console().print_error(
                "memberctl: the agent is still loading its history, so events are missing.");
            break;
        }
        session.console().progress("waiting for the agent to load its history ...");
        std::this_thread::sleep_for(kAskWhetherLoadedEvery);
        info = session.ask_quietly("info", Document::value_t::object);
    }
    return info;
}

}  // namespace

Result<HistoryAnswer> ask_for_history(Session& session, const Document& arguments) {
    const Result<Document> info = wait_for_history(session);
    if (!info) {
        return info.error();
    }
    Result<local::MessageBytes> events = session.history(arguments);
    if (!events) {
        return events.error();
    }
    return HistoryAnswer{decode_events(*std::move(events)),
                         time_at(at(*info, "history"), "begins")};
}

}  // namespace memberd::ctl
