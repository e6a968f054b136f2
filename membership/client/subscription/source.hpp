// The back end of a Cluster, which supplies the view and takes registrations: the agent of this
// machine, or a member in this process. Part of the client package, but not for applications.
//
// ClusterCore calls everything with its mutex locked, except for work(), deliver_log() and end().
#pragma once

#include <chrono>
#include <string>

#include "detector/base/result.hpp"
#include "membership/document.hpp"
#include "membership/follow.hpp"
#include "membership/problem.hpp"
#include "membership/view.hpp"

namespace memberd {

class ClusterSource {
  public:
    ClusterSource() = default;
    ClusterSource(const ClusterSource&) = delete;
    ClusterSource& operator=(const ClusterSource&) = delete;
    virtual ~ClusterSource() = default;

    // What has changed since the last call. Never waits.
    virtual Batch poll() = 0;
    // Readable when poll() has something. If the source is driven: when there is something to do.
    // -1 in a simulation.
    [[nodiscard]] virtual int fd() const = 0;
    // As of the last poll().
    [[nodiscard]] virtual const View& view() const = 0;
    [[nodiscard]] virtual bool is_current() const = 0;
    [[nodiscard]] virtual Problem problem() const = 0;

    // What has become of the live members that the last poll() has dropped from the view.
    [[nodiscard]] virtual MemberState state_of_unlisted() const { return MemberState::Left; }

    // When the agent last sent anything, by now().
    [[nodiscard]] virtual std::chrono::steady_clock::time_point heard_at() const { return now(); }

    // See Client. An embedded member has neither.
    [[nodiscard]] virtual std::chrono::steady_clock::time_point starting_until() const {
        return {};
    }

    [[nodiscard]] virtual std::chrono::milliseconds restart_grace() const { return {}; }

    // The steady clock, except in a simulation. Any thread may call it.
    [[nodiscard]] virtual std::chrono::steady_clock::time_point now() const {
        return std::chrono::steady_clock::now();
    }

    // Why this process can neither query the cluster nor register. Empty if no reason is known.
    [[nodiscard]] virtual std::string refusal() const = 0;

    // Reports request outcomes for a service. An empty document only marks the service as used.
    virtual void take_answers(const std::string& /*service*/, const Document& /*answers*/) {}

    // Cluster::forget() for an embedded member. An agent gets a request on its own connection.
    virtual Status forget(const std::string& /*name*/) {
        return Error{ErrorCode::Unsupported, "this cluster can forget no member"};
    }

    // A connection that takes registrations as services.sock does (LOCAL_API.md section 6), or -1.
    virtual int connect() { return -1; }

    // True if this source has no thread. A caller that waits must then call work().
    [[nodiscard]] virtual bool is_driven() const { return false; }

    // Waits until there is something to do, at most for `timeout`, and does it.
    virtual void work(std::chrono::milliseconds /*patience*/) {}

    virtual void deliver_log() {}

    // Makes fd() of a driven source readable whenever the given descriptor is.
    virtual void watch(int /*fd*/) {}

    // Called after the last registration has ended. An embedded member leaves its cluster.
    virtual void end() {}

    // Freezes the source's state during fork(). The child calls leave_to_parent() before unlock().
    virtual void lock() {}

    virtual void unlock() {}

    virtual void leave_to_parent() {}
};

}  // namespace memberd
