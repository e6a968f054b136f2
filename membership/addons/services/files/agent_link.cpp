#include "membership/addons/services/files/agent_link.hpp"

#include <algorithm>
#include <poll.h>
#include <sys/un.h>
#include <system_error>
#include <utility>

namespace memberd::services {
namespace {

using std::chrono::milliseconds;

constexpr Duration kFirstRetry = milliseconds(100);
constexpr Duration kLastRetry = milliseconds(2000);
constexpr auto kDrainingMax = std::chrono::hours(1);  // A cap: real drains end much sooner.

}  // namespace

AgentLink::AgentLink(FindSocket find_socket, const ServiceInstance& offer)
    : find_socket_(std::move(find_socket)) {
    offered_.is_wanted = false;
    set_offer(offer);
    // The program's state is unknown, and its commands run on while only memberctl is stopped.
    offered_.is_recoverable = false;
}

void AgentLink::want(ServiceState state, const std::string& reason) {
    if (state != ServiceState::Draining) {
        offered_.until.reset();
        offered_.is_stopping = false;
    } else if (!offered_.until) {
        offered_.until = Offer::Time::clock::now() + kDrainingMax;
    }
    offered_.state = state;
    offered_.reason = reason;
    offered_.is_wanted = true;
    offered_.only_if_known = false;
}

void AgentLink::want_if_known(ServiceState state, const std::string& reason) {
    want(state, reason);
    offered_.only_if_known = true;
}

// Deregisters the instance without waiting out the reconnect backoff: this process may exit next,
// which a restarted agent would take for a crash.
void AgentLink::end() {
    is_listed_ = false;
    if (std::exchange(offered_.is_wanted, false)) {
        retry_at_ = {};
    }
}

void AgentLink::set_addresses(const std::vector<Endpoint>& addresses) {
    offered_.listens.clear();
    for (const Endpoint& address : addresses) {
        offered_.listens.push_back(to_string(address));
    }
}

void AgentLink::set_offer(const ServiceInstance& offer) {
    ServiceInstance& offered = offered_;
    const ServiceInstance before = std::exchange(offered, offer);
    offered.number = before.number;
    offered.state = before.state;
    offered.reason = before.reason;
}

short AgentLink::events() const {
    return static_cast<short>(requests_ && requests_->stream.has_unsent() ? POLLIN | POLLOUT
                                                                          : POLLIN);
}

// While a connection is open, `retry_at_` is in the past, so a change is sent at once.
Instant AgentLink::wake_at() const {
    return has_news() && (!requests_ || requests_->is_ready()) ? retry_at_ : kNever;
}

std::string AgentLink::take_message() {
    return std::exchange(message_, "");
}

void AgentLink::work(Instant now) {
    if (!requests_ && has_news() && now >= retry_at_) {
        connect(now);
    }
    if (requests_) {
        requests_->run_once();
        // Handle the agent's reply before a closed connection: it may have stopped just afterwards.
        if (const auto reply = requests_->next_reply()) {
            take_reply(now, *reply);
        }
    }
    if (requests_ && requests_->is_ready() && has_news()) {
        send_next();
    }
    if (requests_ && requests_->stream.fd() < 0) {
        const int error = requests_->stream.error();
        disconnect(now, error == 0 ? "it has stopped" : std::generic_category().message(error));
    }
}

void AgentLink::connect(Instant now) {
    const Result<std::string> path = find_socket_();
    if (path && path->size() < sizeof(sockaddr_un::sun_path)) {
        requests_ = std::make_unique<LocalRequests>(*path);
    } else {
        disconnect(now, path ? "the path of its socket is too long" : path.error().text);
    }
}

void AgentLink::disconnect(Instant now, const std::string& problem) {
    requests_.reset();
    offered_.forget_told();
    told_report_.clear();
    retry_at_ = now + std::min(kLastRetry, kFirstRetry * (1 << std::min(failures_, 5)));
    ++failures_;
    if (problem_ != problem && offered_.is_wanted) {
        problem_ = problem;
        message_ = "not registered with the agent (" + problem + "); trying again";
    }
}

void AgentLink::send_next() {
    // Send the check report, which names the service file, before registering the instance. Then
    // the agent can name that file if it refuses the instance.
    const bool must_introduce = told_report_.empty() && !report_.empty();
    const auto line = must_introduce ? std::optional<std::string>()
                                     : offered_.next_line(Offer::Time::clock::now());
    is_reporting_ = !line;
    if (line) {
        requests_->send(*line);
    } else {
        told_report_ = report_;
        requests_->send(R"({"op":"report","report":)" + report_ + "}\n");
    }
}

void AgentLink::take_reply(Instant now, const std::string& line) {
    if (is_reporting_) {  // The reply to a report says nothing about the instance.
        return;
    }
    const Result<Document> reply = offered_.take(line);
    if (!reply) {
        disconnect(now, reply.error().text);
        return;
    }
    if (const Document* const ok = value_of(*reply, "ok"); ok == nullptr || *ok != true) {
        return;  // The instance is unknown, after end() or want_if_known(): no error.
    }
    is_listed_ = offered_.is_wanted;
    failures_ = 0;
    if (!std::exchange(problem_, "").empty()) {
        message_ = "registered with the agent";
    }
    const Document* const problem = value_of(*reply, "problem");
    const std::string unreachable =
        problem != nullptr && problem->is_string() ? problem->get<std::string>() : "";
    if (std::exchange(unreachable_, unreachable) != unreachable && !unreachable.empty()) {
        message_ = unreachable + ", so other machines don't use it";
    }
}

}  // namespace memberd::services
