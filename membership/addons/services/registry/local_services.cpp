#include "membership/addons/services/registry/local_services.hpp"

#include <algorithm>
#include <map>
#include <unistd.h>
#include <utility>

#include "membership/local_api/json_fields.hpp"
#include "membership/local_api/parse_json.hpp"
#include "membership/local_api/print_json.hpp"
#include "membership/local_api/reason_codes.hpp"

namespace memberd {
namespace {

// An instance that was registered on a program's behalf ends after this long without a connection
// from the registering process. Restarting the agent and `memberctl service-files` takes less.
constexpr Duration kSilenceMax = std::chrono::seconds(30);

}  // namespace

Result<LocalServices> LocalServices::create(const std::string& path, std::string member) {
    Result<ServiceSocket> socket = ServiceSocket::create(path);
    if (!socket) {
        return socket.error();
    }
    return LocalServices(*std::move(socket), std::move(member));
}

Result<LocalServices> LocalServices::create(int connection, std::string member) {
    Result<ServiceSocket> socket = ServiceSocket::create(connection);
    if (!socket) {
        return socket.error();
    }
    return LocalServices(*std::move(socket), std::move(member));
}

LocalServices::LocalServices(ServiceSocket socket, std::string member)
    : socket_(std::move(socket)),
      table_(std::move(member)) {}

Instant LocalServices::next_deadline() const {
    Instant next = listen_probe_ ? listen_probe_->next_deadline() : kNever;
    for (const RegisteredService& registered : table_.all) {
        next = std::min(next, registered.next_deadline());
        if (registered.must_be_polled() || registered.can_be_stopped(own_pid_)) {
            next = std::min(next, next_check_);
        }
    }
    return std::min(next, table_.next_judgement());
}

void LocalServices::poll_processes(Instant now, ServiceChanges& changes) {
    if (now < next_check_) {
        return;
    }
    next_check_ = now + StopDetector::kPollInterval;
    for (RegisteredService& registered : table_.all) {
        if (registered.must_be_polled() && !is_running(registered.owner)) {
            on_process_exited(now, registered, changes);
        } else if (registered.can_be_stopped(own_pid_)) {
            registered.stop_detector.poll(now, registered.owner);
            const pid_t stopped = registered.stop_detector.is_stopped() ? registered.owner.pid : 0;
            if (std::exchange(registered.status.stopped_pid, stopped) != stopped) {
                announce(registered, changes);
            }
        }
    }
}

void LocalServices::advance(Instant now, ServiceChanges& changes) {
    socket_.advance({[&](int connection, const Document& request) {
                         return answer(now, connection, request, changes);
                     },
                     [&](int connection) { forget_connection(now, connection, changes); },
                     [&](int process_fd) {
                         for (RegisteredService& registered : table_.all) {
                             if (registered.pid_fd.get() == process_fd) {
                                 on_process_exited(now, registered, changes);
                             }
                         }
                     }});
    poll_processes(now, changes);
    if (listen_probe_) {
        listen_probe_->advance(now, table_.address(), table_.all,
                               [&](const auto& registered) { announce(registered, changes); });
    }
    refused_.expire(now);
    reports_.expire(now);
    for (auto word = operator_states_.begin(); word != operator_states_.end();) {
        word->second.expire(now);
        word = word->second.is_empty() ? operator_states_.erase(word) : std::next(word);
    }
    for (RegisteredService& registered : table_.all) {
        if (now >= registered.silence_ends) {
            end(now, registered, changes);
        }
        Instant& check_awaited_until = registered.status.check.awaited_until;
        const bool is_check_late = now >= check_awaited_until;
        check_awaited_until = is_check_late ? kNever : check_awaited_until;
        const bool program_is_done = registered.status.by_program.expire(now);
        if (registered.status.by_operator.expire(now) || program_is_done || is_check_late) {
            announce(registered, changes);
        }
    }
    std::erase_if(table_.all, [&](const RegisteredService& registered) {
        if (now < registered.hold_ends) {
            return false;
        }
        changes.push_back(table_.announced(registered));
        changes.back().hold_ms = 0;
        is_changed_ = true;
        return true;
    });
}

void LocalServices::forget_connection(Instant now, int connection, ServiceChanges& changes) {
    reports_.forget(connection);
    for (RegisteredService& registered : table_.all) {
        registered.served_on = registered.served_on == connection ? -1 : registered.served_on;
        if (registered.connection != connection) {
            continue;
        }
        registered.connection = -1;
        if (registered.is_for_other) {
            registered.silence_ends = registered.has_ended() ? kNever : now + kSilenceMax;
        } else {
            on_process_exited(now, registered, changes);
        }
    }
}

void LocalServices::judge_failures(Instant now, const SharedView& view, ServiceChanges& changes) {
    if (now >= std::min(judge_at_, table_.next_judgement())) {
        judge_at_ = now + StopDetector::kPollInterval;
        for (const RegisteredService* const registered : table_.judge_failures(now, view)) {
            announce(*registered, changes);
        }
    }
}

void LocalServices::set_outlier_reports(
    const std::function<std::string(const ServiceInstance&)>& complaints,
    bool do_they_count,
    ServiceChanges& changes) {
    for (RegisteredService& registered : table_.all) {
        InstanceStatus& status = registered.status;
        std::string said = registered.has_ended() ? "" : complaints(registered.offered);
        const bool is_same = said == status.complaints &&
                             (said.empty() || do_they_count == status.do_outlier_reports_count);
        status.complaints = std::move(said);
        status.do_outlier_reports_count = do_they_count;
        if (!is_same && !registered.has_ended()) {
            announce(registered, changes);
        }
    }
}

void LocalServices::watch(RegisteredService& registered) {
    if (registered.owner.pid == 0) {
        return;
    }
    registered.pid_fd = watch_process(registered.owner);
    if (registered.pid_fd && !socket_.watch(registered.pid_fd.get())) {
        registered.pid_fd.reset();
    }
    if (!registered.pid_fd && !is_running(registered.owner)) {
        registered.hold_ends = Instant::min();  // The process has exited already.
    }
}

void LocalServices::end(Instant now, RegisteredService& registered, ServiceChanges& changes) {
    registered.pid_fd.reset();
    registered.connection = -1;
    registered.silence_ends = kNever;
    registered.hold_ends = now + std::chrono::milliseconds(registered.offered.hold_ms);
    is_changed_ = true;
    if (registered.offered.hold_ms > 0) {
        changes.push_back(table_.announced(registered));
    }
}

void LocalServices::on_process_exited(Instant now,
                                      RegisteredService& registered,
                                      ServiceChanges& changes) {
    // An instance's end is recorded as a failure only if its program registered it itself. A
    // process that registers on a program's behalf reports the cause on its own.
    if (!registered.is_for_other && table_.announced(registered).state != ServiceState::Draining) {
        reports_.note_end(now, registered.offered.service);
    }
    end(now, registered, changes);
}

void LocalServices::announce(const RegisteredService& registered, ServiceChanges& changes) {
    changes.push_back(table_.announced(registered));
    is_changed_ = true;
}

void LocalServices::set_all(std::string_view service,
                            ServiceState state,
                            const std::string& reason,
                            Instant ends,
                            ServiceChanges& changes) {
    const std::size_t before = changes.size();
    for (RegisteredService& registered : table_.all) {
        if (registered.offered.service == service && !registered.has_ended()) {
            registered.status.by_operator.set(state, reason, ends);
            announce(registered, changes);
        }
    }
    if (state == ServiceState::Ready) {
        const bool was_drained = operator_states_.erase(std::string(service)) > 0;
        is_changed_ = is_changed_ || was_drained;
    } else if (changes.size() > before) {
        operator_states_[std::string(service)].set(state, reason, ends);
    }
}

void LocalServices::set_machine(const Endpoint& address,
                                const std::optional<std::string>& maintenance,
                                bool is_keyless,
                                const WeightCorrections& corrections,
                                ServiceChanges& changes) {
    if (!table_.set_machine({address, maintenance, is_keyless, corrections})) {
        return;
    }
    for (const RegisteredService& registered : table_.all) {
        if (!registered.has_ended()) {
            announce(registered, changes);
        }
    }
}

void LocalServices::refuse(const ServiceInstance& instance, const std::string& why) {
    if (const RegisteredService* const known = table_.find(instance.service, instance.number)) {
        refused_.refuse({{"service", instance.service}, {"port", known->offered.port}},
                        reports_.source_of(known->connection), why, kNever);
    }
}

void LocalServices::accept(const ServiceInstance& instance) {
    const RegisteredService* const known = table_.find(instance.service, instance.number);
    refused_.accept(instance.service, known == nullptr ? instance.port : known->offered.port);
}

void LocalServices::clock_was_set(const Moment& now) {
    for (RegisteredService& registered : table_.all) {
        registered.status.by_program.clock_was_set(now);
        registered.status.by_operator.clock_was_set(now);
    }
    for (auto& [service, word] : operator_states_) {
        word.clock_was_set(now);
    }
    is_changed_ = true;
}

std::string LocalServices::saved(const Moment& now) const {
    Document list = Document::array();
    for (const RegisteredService& registered : table_.all) {
        if (!registered.has_ended() && (registered.owner.pid != 0 || registered.is_for_other)) {
            list.push_back(registered.saved(now, table_.member()));
        }
    }
    for (const auto& [service, word] : operator_states_) {
        list.push_back({{"operator_on", service}, {"word", word.saved(now)}});
    }
    return compact_json(list);
}

void LocalServices::restore(const Moment& now,
                            std::string_view saved,
                            ServiceChanges& changes,
                            bool was_announced) {
    const Document list = parse_json(saved);
    if (!list.is_array()) {
        return;
    }
    for (const Document& entry : list) {
        const Document* const word = value_of(entry, "word");
        if (const std::string service = text_at(entry, "operator_on");
            !service.empty() && word != nullptr) {
            operator_states_[service] = RequestedState::from_saved(now, *word);
            continue;
        }
        auto registered = RegisteredService::from_saved(now, entry);
        if (!registered || (registered->has_ended() && !was_announced) ||
            table_.all.size() >= kServiceInstancesMax) {
            continue;
        }
        if (registered->is_for_other) {
            registered->silence_ends = now.at + kSilenceMax;
        }
        // A file of 0.1.0 has a state set by the operator, such as a drain, only per instance.
        // Apply it to the whole service.
        if (const RequestedState& said = registered->status.by_operator; !said.is_empty()) {
            operator_states_.try_emplace(registered->offered.service, said);
        }
        table_.all.push_back(*std::move(registered));
        watch(table_.all.back());
        if (table_.all.back().hold_ends > now.at) {
            if (listen_probe_ && !table_.all.back().has_ended()) {
                listen_probe_->resume(now.at, table_.address(), table_.all.back());
            }
            changes.push_back(table_.announced(table_.all.back()));
        }
    }
    std::erase_if(table_.all, [&now](const auto& each) { return each.hold_ends <= now.at; });
}

void LocalServices::on_client_reports(const std::string& source,
                                      std::vector<std::string> problems,
                                      ServiceChanges& changes) {
    client_reports_.set(source, std::move(problems));
    for (RegisteredService& registered : table_.all) {
        if (registered.has_ended() || reports_.source_of(registered.connection) != source) {
            continue;
        }
        const std::string problem = reported_problem(registered);
        if (std::exchange(registered.status.reported, problem) != problem) {
            announce(registered, changes);
        }
    }
}

// Why an instance fails a check whose results a client pushes, such as a TTL check. After a restart
// of the agent, the previous result applies until the client reports again.
std::string LocalServices::reported_problem(const RegisteredService& wanted) {
    const auto report = reports_.all().find(wanted.connection);
    if (report == reports_.all().end()) {
        return "";
    }
    const RegisteredService* const known =
        table_.find(wanted.offered.service, wanted.offered.number);
    const bool is_known = known != nullptr && !known->has_ended();
    return client_reports_.problem_in(report->second)
        .value_or(is_known ? known->status.reported : wording_of(ReasonCode::NoReport));
}

Document LocalServices::reports() const {
    const auto unhealthy = table_.unhealthy();
    std::vector<Document> reports;
    for (const auto& [connection, report] : reports_.all()) {
        reports.push_back(client_reports_.completed(report));
        const std::string service = text_at(report, "service");
        for (const auto& [registered, reason] : unhealthy) {
            const bool is_own = registered->connection == connection ||
                                (!registered->is_for_other && registered->owner.pid != 0 &&
                                 registered->owner == socket_.owner(connection));
            if (is_own && registered->offered.service == service) {
                reports.back()["unhealthy"] = reason;
            }
        }
    }
    table_.add_check_reports(reports);
    refused_.add_to(reports);
    const auto key = [](const Document& report) {
        return std::pair(text_at(report, "service"), text_at(report, "source"));
    };
    std::ranges::sort(reports,
                      [&key](const Document& a, const Document& b) { return key(a) < key(b); });
    return Document(std::move(reports));
}

}  // namespace memberd
