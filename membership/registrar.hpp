// Registers this process as an instance of services, and keeps it registered: after the agent has
// restarted, the registrar registers each instance again under the same number.
//
// Speaks the protocol of services.sock (LOCAL_API.md section 6). One thread calls turn(), whenever
// fd() is readable and at next_turn(). All other functions may be called from any thread. Part of
// the client package; applications use Cluster::serve().
#pragma once

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <sys/types.h>
#include <unistd.h>
#include <utility>
#include <vector>

#include "detector/base/result.hpp"
#include "gossip/members/service_instance.hpp"
#include "membership/document.hpp"
#include "membership/offered_instance.hpp"
#include "membership/published.hpp"

namespace memberd {

class LocalRequests;
class LocalStream;

struct ServeOptions {
    double weight = 1.0;  // its share of keys and requests, relative to other instances
    std::map<std::string, std::string> tags = {};
    // How long the instance keeps its keys after its end, or after its check has failed. If it is
    // back within this time, no key moves.
    std::chrono::milliseconds hold{0};
    // Called if the agent refuses to register the instance again, or is down for long. The text is
    // a sentence. Runs on the library's thread, so it must be quick. By default, the sentence goes
    // to stderr.
    std::function<void(const std::string&)> on_problem = {};
    // The health check that the agent runs: "/health" asks for this path over HTTP, "grpc" for the
    // server's health, and "tcp" only connects. After three failures in a row, or 9 s without an
    // answer, the instance is unhealthy, and other instances get its keys until it answers again.
    // Timeouts leave half of the instances their keys, and for a minute their requests. Status 429
    // changes no verdict. Empty: the agent only notices a stopped process.
    std::string check = {};
    // Where the program listens, such as "10.0.0.9:7000"; "0.0.0.0:7000" is each address of the
    // machine. Use it if a firewall sends the requests to another port. Empty: the agent asks the
    // kernel, and clients send requests when and where this process listens. Without a listener,
    // requests begin after 10 s; a slower program needs a `check`.
    std::vector<std::string> listens = {};
};

// The names that the agent gave to an instance.
struct InstanceId {
    std::string name;  // "ash/web/1"
    std::string member;
    std::uint32_t number = 0;  // 0: not registered yet
};

// One registration of this process. The Registrar's mutex protects all but `id`.
struct RegisteredInstance : OfferedInstance {
    RegisteredInstance(std::string service_name,
                       std::uint16_t service_port,
                       ServeOptions serve_options);

    Published<InstanceId> id;
    const ServeOptions options;
    const pid_t process = ::getpid();  // that registered the instance

    bool has_ended = false;  // the agent has removed the instance, or never accepted it
    std::chrono::steady_clock::time_point retry_at{};
    std::string problem;  // why it isn't registered, or why the last change was refused

    decltype(tags) sent_tags;      // the program's tags at the latest request
    decltype(tags) accepted_tags;  // the latest that any agent has confirmed
};

class Registrar {
  public:
    using Clock = std::chrono::steady_clock;
    using Milliseconds = std::chrono::milliseconds;

    // `wake` makes the thread call turn() soon.
    Registrar(const std::string& runtime_dir, std::function<void()> wake);
    // For an embedded member: `open` returns a connection for registrations, or -1. If no thread
    // calls turn(), `work` does.
    Registrar(std::function<int()> open, std::function<void()> wake, std::function<bool()> work);
    Registrar(const Registrar&) = delete;
    Registrar& operator=(const Registrar&) = delete;
    ~Registrar();  // NOLINT(bugprone-exception-escape)

    // Waits until the agent has registered the instance, at most for `patience`.
    Result<std::shared_ptr<RegisteredInstance>> serve(
        const std::shared_ptr<RegisteredInstance>& place, Milliseconds patience);
    // Each waits at most `patience` for the agent to confirm the change. If the agent is down, the
    // registrar sends the change when the agent is back; set_tags() doesn't wait for that.
    Status change(RegisteredInstance& place,
                  ServiceState state,
                  std::optional<std::chrono::seconds> limit,
                  const std::string& reason,
                  Milliseconds patience);
    Status set_tags(RegisteredInstance& place,
                    const std::map<std::string, std::string>& tags,
                    Milliseconds patience);
    // The same for any other field of the registration.
    Status change_offer(RegisteredInstance& place,
                        const std::function<void(Offer&)>& change,
                        Milliseconds patience);
    void stop(RegisteredInstance& place, Milliseconds patience);
    // Publishes the handoff state and the weight of an instance of Cluster::keep(). Never waits.
    void offer_keys(RegisteredInstance& place,
                    const std::optional<KeyReport>& keys,
                    std::optional<std::uint32_t> weight_milli);
    // The same, together with OfferedInstance::library_tags and `obstacle`.
    void offer_handoff_state(RegisteredInstance& place,
                             const KeyReport& keys,
                             std::map<std::string, std::string> tags,
                             const OfferedInstance::Obstacle& obstacle);
    // Passes the problem to the application's `on_problem`.
    void complain(const RegisteredInstance& place, const std::string& problem);

    [[nodiscard]] std::string problem_of(const RegisteredInstance& place) const;
    // The state that the application has set.
    [[nodiscard]] ServiceState state_of(const RegisteredInstance& place) const;

    // The names of this process's instances of a service.
    [[nodiscard]] std::set<std::string> names_of(const std::string& service) const;

    // Tells the agent that all instances end, and closes the connection. Further instances are
    // refused. No thread may call turn() any more.
    void end();

    // Reads and sends without blocking. Returns true if the names of the instances have changed.
    bool turn();

    // The connection to the agent, or -1.
    [[nodiscard]] int fd() const;

    [[nodiscard]] Clock::time_point next_turn() const;

    // Freezes the registrar's state during fork(). The instances stay with the parent.
    void lock() { mutex_.lock(); }

    void unlock() { mutex_.unlock(); }

    void leave_to_parent();  // while locked

  private:
    // What the agent's absence does to a caller that waits for a confirmation.
    enum class Absence : std::uint8_t {
        IsWaitedOut,
        EndsWait
    };

    Status tell(RegisteredInstance& place,
                std::unique_lock<std::mutex>& lock,
                Milliseconds patience,
                Absence absence);
    Status tell_or_roll_back(RegisteredInstance& place,
                             const Offer& before,
                             std::unique_lock<std::mutex>& lock,
                             Milliseconds patience,
                             Absence absence);
    void forget_told();
    void take_reply(const std::string& line);
    void take_names(RegisteredInstance& place, const Document& reply);
    void send_next();
    void report(const RegisteredInstance& place, const std::string& problem);

    const std::function<void()> wake_;
    const std::function<bool()> work_;

    mutable std::mutex mutex_;
    std::condition_variable answered_;
    std::vector<std::shared_ptr<RegisteredInstance>> places_;
    bool has_ended_ = false;

    // Only the thread that calls turn() uses these.
    const std::unique_ptr<LocalRequests> requests_;
    LocalStream& stream_;                       // that of the requests
    std::shared_ptr<RegisteredInstance> sent_;  // whose request awaits its reply
    bool has_new_names_ = false;
    Clock::time_point connected_at_;  // when the agent was last there
    bool is_absence_reported_ = false;
    std::vector<std::function<void()>> reports_;  // to call without the mutex
};

}  // namespace memberd
