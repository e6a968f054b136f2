// Whether an instance gets requests, and where. Several things decide it, and none changes another:
//
//   health    the program says so, or a check; ends with the next result
//   sickness  requests of several members to it fail (outlier_votes.hpp); ends after a while
//   drain     the operator or the program wants no new requests; ends when they say so
//   address   where the program listens
//
// Members of 0.1.0 and older programs know only one state. shown_instance() makes it from these.
// Plain values.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "detector/time.hpp"
#include "gossip/members/service_instance.hpp"
#include "gossip/wire/endpoint.hpp"
#include "membership/document.hpp"
#include "membership/os/deadline.hpp"
#include "membership/view.hpp"

namespace memberd {

// What the program or the operator has said. Neither can take back what the other says.
class Word {
  public:
    // `Ready` takes back both others. `Draining` and `Unhealthy` can be true at the same time.
    void say(ServiceState state, std::string reason, Instant ends = kNever);

    // Somebody has set the wall clock.
    void clock_was_set(const Moment& now);

    // Forgets what is over. Returns true if there was something.
    bool expire(Instant now);

    [[nodiscard]] Instant next_deadline() const;

    [[nodiscard]] bool is_empty() const { return !draining_ && !unhealthy_; }

    // Null if it is not true. The text is the reason, and may be empty.
    [[nodiscard]] const std::string* draining() const;
    [[nodiscard]] const std::string* unhealthy() const;

    // For the file that survives a restart of the agent.
    [[nodiscard]] Document saved(const Moment& now) const;
    static Word from_saved(const Moment& now, const Document& saved);

  private:
    struct Fact {
        std::string reason;
        Deadline ends;
    };

    std::optional<Fact> draining_;
    std::optional<Fact> unhealthy_;
};

// A check that the program has asked for.
struct AskedCheck {
    std::string wanted;                  // as in LOCAL_API.md section 6; empty: none
    std::optional<std::string> problem;  // what it finds, empty if all is well; nothing yet
    bool has_lost_keys = false;          // because it fails: see gives_up_keys()
    // Until then, the program is starting, unless there is a result.
    Instant awaited_until = kNever;

    [[nodiscard]] bool is_awaited() const { return awaited_until != kNever && !problem; }
};

struct InstanceStatus {
    Word by_program;
    Word by_operator;
    std::string complaints;            // what other members say, as OutlierVotes::reason()
    bool do_complaints_count = false;  // If not, they are only shown.
    AskedCheck check;
    std::string reported;           // why a check fails that a client reports; see ClientReports
    std::vector<Endpoint> listens;  // as whoever has registered it says; empty: he doesn't
    // The same, as the kernel says, if nobody else does; see ListenProbe. Empty: nobody listens.
    // Nothing: the kernel can't tell either, so it counts as the member's address, or the pod's.
    std::optional<std::vector<Endpoint>> seen;
    // If the program has a network of its own that other machines reach: its addresses there.
    std::vector<Endpoint> pod;
    bool has_listened = false;  // as the kernel said earlier
    // While it is starting, it is shown as ready; see LocalServices::presume_readiness().
    bool is_presumed_ready = false;

    // True if `listens` leaves open where the program is. In a pod, a wildcard address does that.
    [[nodiscard]] bool lacks_address() const;

    [[nodiscard]] bool is_silent() const { return lacks_address() && seen && seen->empty(); }

    [[nodiscard]] bool is_starting() const { return is_silent() && !has_listened; }
};

// Where other members reach a program that listens at these addresses; null if they can't. While it
// doesn't listen at all, they expect it at `member`. Points into one of the arguments.
const Endpoint* reachable_address(const std::vector<Endpoint>& listens, const Endpoint& member);

// Why others can't reach the program, though it runs. Empty if they can.
std::string address_problem(const InstanceStatus& status,
                            std::uint16_t port,
                            const Endpoint& member);

// True if the instance needn't work like the others of its service, such as a primary among
// replicas. So nobody compares them.
bool differs_on_purpose(const ServiceInstance& instance);

// True if an instance of `member` may be sick because others complain about it. At most a fifth of
// a service is, but at least one instance. If news have crossed, and more are, those with the
// highest names are well again.
bool may_be_sick(const View& view,
                 std::string_view member,
                 const ServiceInstance& instance,
                 bool is_sick);
// So begins every OutlierVotes::reason().
inline constexpr std::string_view kComplaint = "requests from ";
// So begins the reason of an instance whose check fails.
inline constexpr std::string_view kCheckFails = "its check fails: ";
// So begins the reason of an instance whose machine can't start the program.
inline constexpr std::string_view kDoesNotRun = "it doesn't run: ";

// True if an instance of `member` whose check fails should lose its keys. Others then own them,
// because its weight is 0. All may fail for a common reason, but each key needs an owner. So at
// least half of the instances of a service keep theirs. All members decide that alike: the first
// names lose.
bool gives_up_keys(const View& view, std::string_view member, const ServiceInstance& instance);

// What other members are told. `offered` is what the program has registered.
ServiceInstance shown_instance(ServiceInstance offered,
                               const InstanceStatus& status,
                               const Endpoint& member);

}  // namespace memberd
