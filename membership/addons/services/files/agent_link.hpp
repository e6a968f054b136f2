// Registers one instance of a service with the agent of this machine, and keeps it registered.
//
// The link retries while the agent is missing or restarting. Never waits. Use from one thread:
//
//     agent_link.want(ServiceState::Ready);
//     poll(agent_link.descriptor(), agent_link.events(), until agent_link.wake_at())
//     agent_link.work(now);
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <sys/types.h>
#include <vector>

#include "detector/base/result.hpp"
#include "detector/base/time.hpp"
#include "gossip/members/service_instance.hpp"
#include "gossip/wire/endpoint.hpp"
#include "membership/local_api/local_requests.hpp"
#include "membership/offered_instance.hpp"

namespace memberd::services {

class AgentLink {
  public:
    // Finds the path of the agent's services.sock. It may change: an agent that starts later may
    // have its socket elsewhere.
    using FindSocket = std::function<Result<std::string>()>;

    // Nothing is registered yet. The state of `offer` doesn't matter.
    AgentLink(FindSocket find_socket, const ServiceInstance& offer);

    // The state that the cluster should see. `reason` may be empty.
    void want(ServiceState state, const std::string& reason = "");

    // As want(), but registers nothing new: only updates an instance that the agent already lists.
    void want_if_known(ServiceState state, const std::string& reason);

    // Says that the draining program was told to end. That lasts until another state is wanted.
    void set_stopping() { offered_.is_stopping = offered_.state == ServiceState::Draining; }

    // Deregisters the instance.
    void end();

    // Whether the agent lists the instance, perhaps from an earlier process.
    [[nodiscard]] bool is_listed() const { return is_listed_; }

    // Where the program listens. The agent decides which of these addresses peers can reach.
    void set_addresses(const std::vector<Endpoint>& addresses);

    // The serving process, if not this one. 0: only the checks decide whether the instance serves.
    void set_process(pid_t process) { offered_.server = process; }

    // All but the service and the port may change.
    void set_offer(const ServiceInstance& offer);

    [[nodiscard]] const std::string& service() const { return offered_.service; }

    // The instance's number on this member. 0 until the agent has chosen it.
    [[nodiscard]] std::uint32_t number() const { return offered_.number; }

    // The JSON object that `memberctl checks` shows for the instance. Empty: nothing.
    void set_report(const std::string& report) { report_ = report; }

    [[nodiscard]] const std::string& report() const { return report_; }

    void work(Instant now);

    // -1: not connected
    [[nodiscard]] int descriptor() const { return requests_ ? requests_->stream.fd() : -1; }

    [[nodiscard]] short events() const;

    [[nodiscard]] Instant wake_at() const;

    // True if the agent has confirmed the wanted state.
    [[nodiscard]] bool is_settled() const { return offered_.is_settled(); }

    // True if the agent has answered all requests, and none is left to send.
    [[nodiscard]] bool is_heard() const {
        return !has_news() && (!requests_ || requests_->is_ready());
    }

    // A failure or recovery of the registration, returned once, for the user. May be empty.
    std::string take_message();

  private:
    [[nodiscard]] bool has_news() const { return !is_settled() || report_ != told_report_; }

    void connect(Instant now);
    void disconnect(Instant now, const std::string& problem);
    void send_next();
    void take_reply(Instant now, const std::string& line);

    FindSocket find_socket_;
    OfferedInstance offered_;
    bool is_listed_ = false;
    bool is_reporting_ = false;  // The latest request was a report.
    std::string report_;
    std::string told_report_;
    std::unique_ptr<LocalRequests> requests_;  // empty: not connected
    Instant retry_at_;
    int failures_ = 0;
    std::string problem_;
    std::string unreachable_;  // the agent's reason why peers can't reach the instance
    std::string message_;
};

}  // namespace memberd::services
