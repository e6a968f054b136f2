// The service instances that programs on this machine have registered, and whether these programs
// still run.
//
// A program connects to services.sock and registers; it sends no heartbeats (LOCAL_API.md section
// 6). Its instances live as long as its process. A pidfd reports the exit at once; without one,
// this class polls every second. If the process is in another container and can't be seen, its
// instances live as long as its connection. After a restart, the agent restores the instances of
// processes that still run. The poll also finds the processes that are stopped.
//
// ServiceSocket has the connections, and instance_status.hpp derives what is announced. The caller
// passes the resulting changes to the engine. Nothing here blocks. Use from one thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unistd.h>
#include <utility>
#include <vector>

#include "detector/base/result.hpp"
#include "detector/base/time.hpp"
#include "gossip/members/service_instance.hpp"
#include "gossip/wire/endpoint.hpp"
#include "membership/addons/services/registry/client_reports.hpp"
#include "membership/addons/services/registry/instance_status.hpp"
#include "membership/addons/services/registry/instance_table.hpp"
#include "membership/addons/services/registry/listen_probe.hpp"
#include "membership/addons/services/registry/program_reports.hpp"
#include "membership/addons/services/registry/refused_services.hpp"
#include "membership/addons/services/registry/service_socket.hpp"
#include "membership/local_protocol.hpp"
#include "membership/member/core/weight_corrections.hpp"

namespace memberd {

// Changes for the engine, which removes an Ended instance unless that retains its keys (`hold`).
using ServiceChanges = std::vector<ServiceInstance>;

class LocalServices {
  public:
    // Listens on `path`. `member` is this member's name.
    static Result<LocalServices> create(const std::string& path, std::string member);
    // Serves only the program at the other end of this connection.
    static Result<LocalServices> create(int connection, std::string member);

    // For simulations: the agent probes no ports, and believes where programs say they listen.
    void disable_listen_probe() { listen_probe_.reset(); }

    // Readable when advance() has something to do.
    [[nodiscard]] int fd() const { return socket_.fd(); }

    [[nodiscard]] Instant next_deadline() const;

    // Handles requests and exited processes, and expires key retentions and drains.
    void advance(Instant now, ServiceChanges& changes);

    // Applies the operator's state to all local instances of a service, also to future ones.
    // Appends the existing ones to `changes`.
    void set_all(std::string_view service,
                 ServiceState state,
                 const std::string& reason,
                 Instant ends,
                 ServiceChanges& changes);

    // Sets what applies to all instances. `address` is the advertised one, and decides which
    // listening addresses are reachable. During `maintenance`, all instances are drained, also new
    // ones. If `is_keyless`, they own no keys, but get requests. `corrections` change the weights
    // on the ring, but not those for requests.
    void set_machine(const Endpoint& address,
                     const std::optional<std::string>& maintenance,
                     bool is_keyless,
                     const WeightCorrections& corrections,
                     ServiceChanges& changes);

    // What must survive a restart of the agent, as text. restore() loads that text, and reports the
    // instances whose processes still live. After an announced restart, it also begins the holds
    // of those that have exited meanwhile. After any other, only peers know what is left of these.
    [[nodiscard]] std::string saved(const Moment& now) const;
    void restore(const Moment& now,
                 std::string_view saved,
                 ServiceChanges& changes,
                 bool was_announced = false);
    // Call this after a step of the wall clock.
    void clock_was_set(const Moment& now);

    // True once after each change of what saved() returns.
    [[nodiscard]] bool take_changed() { return std::exchange(is_changed_, false); }

    [[nodiscard]] bool has_only_copy(const ServiceInstance& instance) const {
        return std::ranges::any_of(table_.all, [&](const auto& registered) {
            return registered.has_only_copy && registered.offered.is_same_place(instance);
        });
    }

    // The results of health checks, from programs and from the helper process.
    [[nodiscard]] Document reports() const;

    // The programs' reports alone, by connection.
    [[nodiscard]] const std::map<int, Document>& program_reports() const { return reports_.all(); }

    [[nodiscard]] const std::vector<EndedTerm>& ended_terms() const {
        return reports_.ended_terms();
    }

    [[nodiscard]] const CandidateReports& candidates() const { return reports_.candidates(); }

    [[nodiscard]] std::vector<FailedProgram> failures() const { return reports_.failures(); }

    [[nodiscard]] const ReportedJobs& job_results() const { return reports_.job_results(); }

    [[nodiscard]] const std::vector<EndedJob>& jobs() const { return reports_.jobs(); }

    // What the helper says about the operator's service files. Null before it has read them.
    [[nodiscard]] const Document* declared() const { return declared_.get(); }

    // The health checks that programs have requested, for the helper process to run.
    [[nodiscard]] Document wanted_checks() const { return table_.wanted_checks(); }

    // See ClientReports::set().
    void on_client_reports(const std::string& source,
                           std::vector<std::string> problems,
                           ServiceChanges& changes);

    // See InstanceTable::judge_failures(). Call this in each iteration, after advance().
    void judge_failures(Instant now, const SharedView& view, ServiceChanges& changes);

    // Updates the outlier reports about each instance. `complaints` returns their text, or "".
    void set_outlier_reports(const std::function<std::string(const ServiceInstance&)>& complaints,
                             bool do_they_count,
                             ServiceChanges& changes);

    // Records that the engine has refused to announce this instance, or has now accepted it.
    void refuse(const ServiceInstance& instance, const std::string& why);
    void accept(const ServiceInstance& instance);

    [[nodiscard]] std::size_t connection_count() const { return socket_.connection_count(); }

  private:
    LocalServices(ServiceSocket socket, std::string member);

    void forget_connection(Instant now, int connection, ServiceChanges& changes);
    Document answer(Instant now, int fd, const Document& request, ServiceChanges& changes);
    Document serve(Instant now, int fd, const Document& request, ServiceChanges& changes);
    RegisteredService* insert_or_replace(RegisteredService wanted, std::uint32_t asked_number);
    Document change(Instant now, int fd, const Document& request, ServiceChanges& changes);
    Document on_check_result(const Document& request, ServiceChanges& changes);
    [[nodiscard]] std::string reported_problem(const RegisteredService& wanted);
    [[nodiscard]] bool is_file_reader(int connection) const;
    Document on_service_files(Instant now,
                              int fd,
                              const Document& request,
                              ServiceChanges& changes);
    void watch(RegisteredService& registered);
    void poll_processes(Instant now, ServiceChanges& changes);
    void end(Instant now, RegisteredService& registered, ServiceChanges& changes);
    // Ends an instance whose process has exited.
    void on_process_exited(Instant now, RegisteredService& registered, ServiceChanges& changes);
    void announce(const RegisteredService& registered, ServiceChanges& changes);

    ServiceSocket socket_;
    InstanceTable table_;
    ProgramReports reports_;
    ClientReports client_reports_;
    RefusedServices refused_;
    // The state that the operator has set for each service. It also applies to future instances.
    std::map<std::string, RequestedState, std::less<>> operator_states_;
    ServiceOwner file_reader_;                  // the helper that follows service files
    std::shared_ptr<const Document> declared_;  // needs no complete type, unlike unique_ptr
    pid_t own_pid_ = ::getpid();
    bool is_changed_ = false;
    Instant next_check_ = Instant::min();
    Instant judge_at_ = Instant::min();
    std::optional<ListenProbe> listen_probe_ = ListenProbe();
};

}  // namespace memberd
