#include "cli/commands/watch.hpp"

#include <algorithm>
#include <chrono>
#include <optional>
#include <utility>

#include <fmt/format.h>

#include "cli/commands/follower.hpp"
#include "cli/commands/services.hpp"
#include "membership/os/child.hpp"

namespace memberd::ctl {
namespace {

using std::chrono::milliseconds;
using Clock = std::chrono::steady_clock;

// Changes that follow each other this closely lead to one run.
constexpr milliseconds kBurstGap{20};
constexpr milliseconds kBurstMax{200};
constexpr milliseconds kTick{500};
// The pause before a failed program runs again. It doubles with every failure.
constexpr std::chrono::seconds kRetryFirst{1};
constexpr std::chrono::seconds kRetryMax{60};
// With this exit code, a program asks for another run after kAskedPause (EX_TEMPFAIL).
constexpr int kRunAgain = 75;
constexpr std::chrono::seconds kAskedPause{2};

// False while the agent is still finding the other members. Without this, a restart of the agent
// would look as if all others had gone. An empty list would make the user's program remove every
// backend, so that also waits while the agent's initial sync is overdue.
bool knows_the_cluster(Session& session, bool is_empty) {
    const Result<Document> info = session.ask_quietly("info", Document::value_t::object);
    if (!info) {
        return false;
    }
    const std::string sync = text_at(*info, "initial_sync");
    return sync == "done" || (sync == "overdue" && !is_empty);
}

class ProgramRunner {
  public:
    ProgramRunner(Session& session, Follower& follower) : session_(session), follower_(follower) {}

    // Runs the program if the document has changed since its last successful run, or if it is time
    // for another run. Returns false if the user has interrupted it.
    bool run_if_needed() {
        const Document document =
            present_document(follower_.view().members(), session_.options().watch.service);
        Document fixed = without_measurements(document);
        const bool is_changed = !seen_ || *seen_ != fixed;
        if (!is_changed && !(again_at_ && Clock::now() >= *again_at_)) {
            return true;
        }
        seen_ = std::move(fixed);
        const Options& options = session_.options();
        const Result<RunResult> result = run_limited(options.watch.program, pretty_json(document),
                                                     options.watch.limit, follower_.signal_fd());
        if (result && result->end == RunEnd::Interrupted) {
            return false;
        }
        if (result && result->end == RunEnd::Exited &&
            (result->code == 0 || result->code == kRunAgain)) {
            const bool is_asked = result->code == kRunAgain && !options.watch.every;
            const auto pause =
                is_asked ? std::optional<Duration>(kAskedPause) : options.watch.every;
            again_at_ = pause ? std::optional(Clock::now() + *pause) : std::nullopt;
            pause_ = kRetryFirst;
            return true;
        }
        const std::string& name = options.watch.program.front();
        const std::string reason =
            !result ? result.error().text
            : result->end == RunEnd::TimedOut
                ? fmt::format("{} was stopped after {}", name, duration_text(options.watch.limit))
                : fmt::format("{} failed with exit code {}", name, result->code);
        session_.console().print_error(
            fmt::format("memberctl: {}; it runs again in {} s", reason, pause_.count()));
        again_at_ = Clock::now() + pause_;
        pause_ = std::min(2 * pause_, kRetryMax);
        return true;
    }

  private:
    Session& session_;
    Follower& follower_;
    std::optional<Document> seen_;
    std::optional<Clock::time_point> again_at_;
    std::chrono::seconds pause_ = kRetryFirst;
};

// Waits for a change, and then for the end of a burst of changes.
Outcome next_burst(Follower& follower, milliseconds wait) {
    Batch batch;
    Outcome outcome = follower.next(wait, batch);
    const auto deadline = Clock::now() + kBurstMax;
    while (outcome == Outcome::Changed && Clock::now() < deadline) {
        outcome = follower.next(kBurstGap, batch);
    }
    return outcome;
}

}  // namespace

Document present_document(const Members& members, const std::string& service) {
    Document all = Document::array();
    for (const auto& [name, member] : members) {
        const auto is_wanted = [&service](const auto& each) { return each.service == service; };
        if (service.empty() || std::ranges::any_of(member.services, is_wanted)) {
            all.push_back(to_document(member));
        }
    }
    return service.empty() ? all : instances_of(all, service);
}

Document without_measurements(Document document) {
    for (Document& each : document) {
        each.erase("phi");
        each.erase("rtt_ms");
    }
    return document;
}

int run_watch(Session& session) {
    Follower follower(session);
    if (const Status begun = follower.begin(); !begun) {
        return session.fail(begun.error());
    }
    ProgramRunner runner(session, follower);
    std::uint64_t known_epoch = 0;  // the agent's run that knows the whole cluster
    milliseconds wait = kTick;
    while (true) {
        const Outcome outcome = next_burst(follower, std::exchange(wait, kTick));
        if (outcome == Outcome::Silent) {
            return session.fail(follower.silence());
        }
        if (outcome == Outcome::Interrupted || outcome == Outcome::Closed) {
            return kExitDone;
        }
        const std::uint64_t epoch = follower.view().epoch();
        if (epoch != known_epoch && epoch != 0) {
            const bool is_empty =
                present_document(follower.view().members(), session.options().watch.service)
                    .empty();
            known_epoch = knows_the_cluster(session, is_empty) ? epoch : known_epoch;
            if (epoch == known_epoch) {
                wait = kBurstGap;  // The events of the agent's initial sync may be on their way.
                continue;
            }
        }
        if (epoch != 0 && epoch == known_epoch && !runner.run_if_needed()) {
            return kExitDone;
        }
    }
}

}  // namespace memberd::ctl
