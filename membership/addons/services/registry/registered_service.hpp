// An instance that a program on this machine has registered, and the process that it belongs to.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "detector/base/owned_fd.hpp"
#include "detector/base/time.hpp"
#include "gossip/members/service_instance.hpp"
#include "gossip/wire/endpoint.hpp"
#include "membership/addons/services/registry/instance_status.hpp"
#include "membership/document.hpp"
#include "membership/os/connect_round.hpp"
#include "membership/os/listening_sockets.hpp"
#include "membership/os/service_owner.hpp"
#include "membership/os/socket_search.hpp"
#include "membership/os/stop_detector.hpp"

namespace memberd {

// What the latest probe of a program's port has found; see ListenProbe.
struct ProbedPort {
    std::uint16_t number = 0;              // 0: it isn't probed
    std::uint32_t user = 0;                // of the program, when `sockets` last changed
    std::vector<ListeningSocket> sockets;  // of that user and of root
    SocketSearch search;                   // which of them the program's processes have
    std::vector<Endpoint> own;         // the program's sockets; until one is found, all of its user
    std::vector<Endpoint> of_proxies;  // where other processes of its user or of root listen
    Instant begun_at{};
    Instant silent_since{};  // when a listener was last seen, or `begun_at`
    // For a program in a pod: the connection attempts in progress. Shared only by copies of this.
    std::shared_ptr<ConnectRound> round;
    Instant next_round = Instant::min();
};

struct RegisteredService {
    ServiceInstance offered;  // as the program has registered it
    InstanceStatus status;
    std::vector<Endpoint>
        addresses;       // of the program's network interfaces, as it says; with port 0
    ServiceOwner owner;  // the process that serves; unknown if its `pid` is 0
    // A process other than the server has registered the instance. The instance then lives only
    // while the server, if known, runs and a registering process is connected.
    bool is_for_other = false;
    // The helper process has registered the instance from a service file.
    bool is_from_file = false;
    // The instance keeps its keys in a partial partition: new owners could fetch them nowhere else.
    bool has_only_copy = false;
    // New owners need nothing from the program's memory, so the keys may move while it hangs. An
    // instance that takes part in handoffs must say so, because it may have unsaved state.
    bool is_recoverable = false;
    int served_on = -1;   // the connection of the latest `serve`, until that closes
    int connection = -1;  // of the registering process, if `is_for_other` or no owner is known
    OwnedFd pid_fd;       // readable when the process has exited; none: poll it
    Instant hold_ends = kNever;     // set once the process has ended
    Instant silence_ends = kNever;  // when the instance ends, unless a connection returns
    ProbedPort port;
    StopDetector stop_detector;

    [[nodiscard]] bool has_ended() const { return hold_ends != kNever; }

    // True if the process must be polled, because it has no pidfd.
    [[nodiscard]] bool must_be_polled() const { return owner.pid != 0 && !pid_fd && !has_ended(); }

    // True if the process may be stopped while the member runs on, unlike with an embedded member.
    [[nodiscard]] bool can_be_stopped(pid_t member_pid) const {
        return owner.pid != 0 && owner.pid != member_pid && !has_ended();
    }

    [[nodiscard]] Instant next_deadline() const;

    // True if `wanted` takes this instance's place, because the program has called exec(): that
    // keeps the process, but closes its connection. A program may close that itself too, so the
    // same port at other addresses is another instance.
    [[nodiscard]] bool is_replaced_by(const RegisteredService& wanted) const;

    // Applies what only `serve` says.
    void apply_options(const Document& request);
    // Applies the helper's request `checked` or `rate_limited`.
    void apply_check_result(const Document& request);
    // Applies what a request of the program says about its health, its drain and its addresses.
    void apply_status(Instant now, const Document& request);

    // The instance as it is announced; `member` is the advertised address. `maintenance` drains the
    // instance with that reason, unless it is draining already.
    [[nodiscard]] ServiceInstance shown(
        const Endpoint& member, const std::optional<std::string>& maintenance = std::nullopt) const;

    // For the file that survives a restart of the agent.
    [[nodiscard]] Document saved(const Moment& now, const std::string& member_name) const;
    // Nothing if the saved entry is invalid, or if the instance's process has exited and it has no
    // hold time. With one, the hold begins now.
    static std::optional<RegisteredService> from_saved(const Moment& now, const Document& saved);
};

// True if each value of the text has the type that LocalServices::saved() gives it, which
// LocalServices::restore() and from_saved() require.
bool can_restore_services(std::string_view saved);

}  // namespace memberd
