// Whether an instance gets requests, and at which address. Five independent inputs decide that:
//
//   health    reported by the program or a check; lasts until the next result
//   hang      the process is stopped, or has timed out (hangs.hpp)
//   ejection  requests of several members fail (outlier_votes.hpp); ends after a while
//   drain     requested by the operator or the program; lasts until that party ends it
//   address   where the program listens
//
// The cluster sees a single state, which shown_instance() derives from these inputs. Plain values.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <sys/types.h>
#include <vector>

#include "detector/base/time.hpp"
#include "gossip/members/service_instance.hpp"
#include "gossip/wire/endpoint.hpp"
#include "membership/document.hpp"
#include "membership/member/core/shared_view.hpp"
#include "membership/os/deadline.hpp"

namespace memberd {

// The state that one party, the program or the operator, has set. Neither can clear the other's.
class RequestedState {
  public:
    // `Ready` clears both other states. `Draining` and `Unhealthy` can be set at the same time.
    void set(ServiceState state, std::string reason, Instant ends = kNever);

    // Call this after a step of the wall clock.
    void clock_was_set(const Moment& now);

    // Clears states that have expired. Returns true if there were any.
    bool expire(Instant now);

    [[nodiscard]] Instant next_deadline() const;

    [[nodiscard]] bool is_empty() const { return !draining_ && !unhealthy_; }

    // The reason, which may be empty. Null if the state isn't set.
    [[nodiscard]] const std::string* draining() const;
    [[nodiscard]] const std::string* unhealthy() const;

    // For the file that survives a restart of the agent.
    [[nodiscard]] Document saved(const Moment& now) const;
    static RequestedState from_saved(const Moment& now, const Document& saved);

  private:
    struct Condition {
        std::string reason;
        Deadline ends;
    };

    std::optional<Condition> draining_;
    std::optional<Condition> unhealthy_;
};

// A health check that the program has requested.
struct RequestedCheck {
    std::string wanted;                  // as in LOCAL_API.md section 6; empty: none
    std::optional<std::string> problem;  // empty if it passes; nothing before the first result
    bool has_timed_out =
        false;  // `problem` is a timeout of a program that was ready: see hangs.hpp
    // Until this time or the first result, the program counts as starting.
    Instant awaited_until = kNever;
    std::string refusal = {};  // such as "status 429", while that answer leaves `problem` as it was

    [[nodiscard]] bool is_awaited() const { return awaited_until != kNever && !problem; }

    // True if the check fails, and not as `has_timed_out` says.
    [[nodiscard]] bool is_rejected() const {
        return problem && !problem->empty() && !has_timed_out;
    }

    // `problem` without the program's answer, which may hold a password.
    [[nodiscard]] std::string outcome() const {
        return problem ? problem->substr(0, problem->find(": ")) : "";
    }

    // What `memberctl checks` shows beside the result. `failure` is `problem`, or outcome().
    [[nodiscard]] std::string reason(const std::string& failure) const {
        return refusal.empty()   ? failure
               : failure.empty() ? refusal + " changes no result; answer 503 to fail"
                                 : refusal + " changes no result; before: " + failure;
    }
};

// What judge_hang() has decided.
struct Hang {
    Instant since = kNever;
    Instant notice_ends = kNever;  // If set, the agent decides nothing before.
    bool has_lost_requests = false;
    bool has_lost_keys = false;
};

// What judge_keys() has decided.
struct KeyLoss {
    Instant failing_since = kNever;  // of a health check
    bool has_lost_keys = false;
};

struct InstanceStatus {
    RequestedState by_program;
    RequestedState by_operator;
    std::string complaints;  // the outlier reports of other members, as OutlierVotes::reason()
    bool do_outlier_reports_count = false;  // If false, they are shown, but eject nothing.
    RequestedCheck check;
    pid_t stopped_pid = 0;      // of the process, while StopDetector finds it stopped
    std::string reported_hang;  // what the program says with `hangs`
    Hang hang;
    bool is_stopping = false;  // as the registration says
    KeyLoss key_loss;
    std::string reported;           // why a check fails that a client reports; see ClientReports
    std::vector<Endpoint> listens;  // as stated in the registration; empty if it states none
    // Where the kernel says that the program listens, if `listens` doesn't say; see ListenProbe.
    // Empty: no process listens. Nothing: unknown, so the member's or the pod's address is assumed.
    std::optional<std::vector<Endpoint>> seen;
    // If the program has a network of its own that other machines reach: its addresses there.
    std::vector<Endpoint> pod;
    bool has_listened = false;  // ListenProbe has seen it listen before
    // Its time to start is over, and ListenProbe sees that its processes listen on no port at all.
    bool has_no_port = false;
    bool has_serving_sibling = false;  // as of the latest judgement; only until it has listened

    // True if a health check fails, whichever process runs it. For the timeouts of `check`, see
    // hang_reason().
    [[nodiscard]] bool is_check_failing() const;

    // Why the program seems to hang. Empty if it doesn't.
    [[nodiscard]] std::string hang_reason() const;

    // True if `listens` doesn't determine the program's address, like a wildcard address in a pod.
    [[nodiscard]] bool lacks_address() const;

    [[nodiscard]] bool is_silent() const { return lacks_address() && seen && seen->empty(); }

    [[nodiscard]] bool is_starting() const {
        return (is_silent() && !has_listened) ||
               (has_no_port && has_serving_sibling && lacks_address());
    }
};

// The address at which other members reach a program that listens on `listens`; null if they can't.
// For a program that doesn't listen yet, it is `member`. Points into one of the arguments.
const Endpoint* reachable_address(const std::vector<Endpoint>& listens, const Endpoint& member);

// Why other members can't reach the running program. Empty if they can.
std::string address_problem(const InstanceStatus& status,
                            std::uint16_t port,
                            const Endpoint& member);

// True if the instance may behave differently from its peers, such as a primary among replicas.
// Outlier ejection then doesn't compare the instances of its service.
bool differs_on_purpose(const ServiceInstance& instance);

// True if outlier reports may make an instance of `member` unhealthy. At most a fifth of a service
// is ejected at a time, but one instance always may be. If concurrent decisions have exceeded that
// limit, the instances with the highest names are readmitted.
bool may_be_ejected(const SharedView& view,
                    std::string_view member,
                    const ServiceInstance& instance,
                    bool is_ejected);

// True if another instance of the service is ready, and not only presumed to be. Instances that
// never listen would otherwise take each other out in turn.
bool has_serving_sibling(const SharedView& view,
                         std::string_view member,
                         const ServiceInstance& instance);

// The instance as it is announced to the cluster. `offered` is what the program has registered.
ServiceInstance shown_instance(ServiceInstance offered,
                               const InstanceStatus& status,
                               const Endpoint& member);

}  // namespace memberd
