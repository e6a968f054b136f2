#include "cli/run_each/line_agent.hpp"

#include <algorithm>
#include <chrono>
#include <cstdint>

#include "cli/terminal/find_agent.hpp"
#include "membership/client/subscription/client_internals.hpp"

namespace memberd::ctl {
namespace {

constexpr Duration kFindAgentEvery = std::chrono::seconds(1);
constexpr Duration kHearAgentEvery = std::chrono::milliseconds(500);
constexpr Duration kHearAgentOften = std::chrono::milliseconds(50);  // until it is up to date
// Shorter than the handoff's shortest timeout, so that no peer is timed out by a stale view.
constexpr std::chrono::seconds kViewTrusted{2};

}  // namespace

void LineAgent::find(Instant now) {
    find_at_ = now + kFindAgentEvery;
    const Result<std::string> folder = runtime_dir(named_folder_);
    // The agent may have started with another runtime folder.
    if (folder && *folder != folder_) {
        folder_ = *folder;
        Result<Client> client = Client::open(folder_);
        if (client && client->follow()) {
            client_ = *std::move(client);
        }
    }
}

bool LineAgent::work(Instant now) {
    if (view().epoch() == 0 && now >= find_at_) {
        find(now);
    }
    if (!client_) {
        return false;
    }
    const std::uint64_t epoch = view().epoch();
    const Batch news = client_->poll(std::chrono::milliseconds(0));
    answered_at_ = view().epoch() == epoch ? answered_at_ : now;
    const auto polled_at = std::chrono::steady_clock::now();
    absences_.update(polled_at, view(), news, client_->restart_grace());
    takeover_.update(polled_at, view(), *client_);
    return !news.empty();
}

const View& LineAgent::view() const {
    static const View none;
    return client_ ? client_->view() : none;
}

handoff::AgentLink LineAgent::link() const {
    const bool is_current = client_ && client_->is_current() &&
                            view().problem().kind != ProblemKind::Removed &&
                            std::chrono::steady_clock::now() < client_->heard_at() + kViewTrusted;
    return {is_current ? handoff::Contact::Current : handoff::Contact::Silent,
            absences_.return_count(), view().epoch()};
}

// The time for a hung agent counts from its last heartbeat. This one counts from a suspicion, which
// comes at least a second later.
Duration LineAgent::takeover_time() const {
    const auto times = client_ ? ClientInternals::takeover_times(*client_) : TakeoverTimes();
    return std::max(times.ended, times.hung - std::chrono::seconds(1));
}

Instant LineAgent::wake_at(Instant now) const {
    return now + (client_ && client_->is_current() ? kHearAgentEvery : kHearAgentOften);
}

}  // namespace memberd::ctl
