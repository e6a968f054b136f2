#include "membership/addons/services/registry/local_services.hpp"

#include <algorithm>
#include <map>
#include <unistd.h>
#include <utility>

#include <fmt/format.h>

#include "gossip/wire/messages.hpp"
#include "gossip/wire/service.hpp"
#include "membership/addons/services/registry/service_request.hpp"
#include "membership/local_api/parse_json.hpp"
#include "membership/local_api/reason_codes.hpp"
#include "membership/service_document.hpp"

namespace memberd {
namespace {

// An instance that was registered on a program's behalf ends after this long without a connection
// from the registering process. Restarting the agent and `memberctl service-files` takes less.
constexpr Duration kSilenceMax = std::chrono::seconds(30);

Document failure(std::string sentence) {
    return Document{{"ok", false}, {"error", std::move(sentence)}};
}

Document lack_of_room() {
    return failure(
        fmt::format("the services of a machine have at most {} bytes of names and tags together",
                    kMemberServicesBytesMax));
}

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

Document LocalServices::answer(Instant now,
                               int fd,
                               const Document& request,
                               ServiceChanges& changes) {
    if (!request.is_object()) {
        return failure("each line must be a JSON object");
    }
    const std::string op = text_at(request, "op");
    if (op == "serve") {
        Document reply = serve(now, fd, request, changes);
        if (reply["ok"] == true) {
            refused_.accept(text_at(request, "service"), uint32_at(request, "port"));
        } else if (!request.contains("only_if_known")) {
            refused_.refuse(request, reports_.source_of(fd), reply["error"].get<std::string>(),
                            now + RefusedServices::kRetryWithin);
        }
        return with_ignored_keys(std::move(reply), request);
    }
    if (op == "set" || op == "stop") {
        return with_ignored_keys(change(now, fd, request, changes), request);
    }
    if (op == "checks") {  // Only the helper process uses this op and the next three.
        return Document{{"ok", true}, {"checks", wanted_checks()}};
    }
    if (op == "checked" || op == "rate_limited") {
        return on_check_result(request, changes);
    }
    if (op == "files") {
        return on_service_files(now, fd, request, changes);
    }
    const Document* const report = value_of(request, "report");
    if (op == "report" && report != nullptr && report->is_object()) {
        if (std::string problem = problem_of_report(*report); !problem.empty()) {
            return failure(std::move(problem));
        }
        reports_.on_report(now, fd, *report);
        return Document{{"ok", true}};
    }
    return failure("op must be serve, set, stop or report");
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

Document LocalServices::change(Instant now,
                               int fd,
                               const Document& request,
                               ServiceChanges& changes) {
    RegisteredService* registered =
        table_.find(text_at(request, "service"), uint32_at(request, "number"));
    if (registered == nullptr || registered->has_ended()) {
        return failure("there is no such instance");
    }
    if (registered->is_for_other ? registered->connection != fd
                                 : registered->owner != socket_.owner(fd)) {
        return failure("another process has registered this instance");
    }
    if (text_at(request, "op") == "stop") {
        true_at(request, "crashed") ? on_process_exited(now, *registered, changes)
                                    : end(now, *registered, changes);
        return Document{{"ok", true}};
    }
    Result<ServiceInstance> changed = changed_instance(registered->offered, request);
    if (!changed || (changed->tags != registered->offered.tags && !table_.has_room_for(*changed))) {
        return changed ? lack_of_room() : failure(changed.error().text);
    }
    registered->offered = *std::move(changed);
    registered->apply_status(now, request);
    announce(*registered, changes);
    return table_.reply_to(*registered);
}

Document LocalServices::serve(Instant now,
                              int fd,
                              const Document& request,
                              ServiceChanges& changes) {
    const Result<ServiceInstance> instance = instance_in(request);
    if (!instance) {
        return failure(instance.error().text);
    }
    RegisteredService wanted;
    wanted.offered = *instance;
    wanted.is_for_other = request.contains("process");
    const auto process = static_cast<pid_t>(uint32_at(request, "process"));
    wanted.owner = wanted.is_for_other ? owner_with(process) : socket_.owner(fd);
    wanted.status.listens = listens_in(request);
    wanted.status.check.wanted = text_at(request, "check");
    if (!wanted.status.check.wanted.empty()) {
        wanted.status.check.awaited_until = now + ListenProbe::kStartMax;
    }
    if (process != 0 && wanted.owner.pid == 0) {
        return failure(fmt::format("there is no process {}", process));
    }
    wanted.connection = wanted.is_for_other || wanted.owner.pid == 0 ? fd : -1;
    wanted.is_from_file = wanted.is_for_other && is_file_reader(fd);
    wanted.offered.number = table_.choose_number(wanted, uint32_at(request, "number"));
    if (request.contains("only_if_known") &&
        table_.find(wanted.offered.service, wanted.offered.number) == nullptr) {
        return failure("there is no such instance");
    }
    if (!table_.has_room_for(wanted.offered)) {
        return lack_of_room();
    }
    RegisteredService* const known =
        insert_or_replace(std::move(wanted), uint32_at(request, "number"));
    if (known == nullptr) {
        return failure(
            fmt::format("a machine offers at most {} instances of services", kServiceInstancesMax));
    }
    known->apply_status(now, request);
    known->apply_options(request);
    known->served_on = fd;
    if (listen_probe_) {
        listen_probe_->begin(now, table_.address(), *known);
    }
    announce(*known, changes);
    reports_.note_begin(now, known->offered.service);
    Document reply = table_.reply_to(*known);
    reply["member"] = table_.member();
    reply["service"] = known->offered.service;
    reply["number"] = known->offered.number;
    reply["name"] = instance_name(table_.member(), known->offered);
    if (!known->status.check.wanted.empty()) {
        reply["check"] = known->status.check.wanted;
    }
    if (known->offered.keys.run != 0) {
        reply["keys"] = true;
    }
    return reply;
}

// Adds an instance, or replaces the one of the same service and number. Null if the table is full.
RegisteredService* LocalServices::insert_or_replace(RegisteredService wanted,
                                                    std::uint32_t asked_number) {
    wanted.status.reported = reported_problem(wanted);
    RegisteredService* known = table_.find(wanted.offered.service, wanted.offered.number);
    if (known == nullptr) {
        if (table_.all.size() >= kServiceInstancesMax) {
            return nullptr;
        }
        known = &table_.all.emplace_back();
        known->hold_ends = Instant::min();
    }
    // The same process registers again after a restart of the agent, and keeps its status. Any
    // other registration starts afresh, also that of the same process after exec().
    if (known->has_ended() || known->owner != wanted.owner ||
        (wanted.is_for_other ? wanted.owner.pid == 0 : asked_number != known->offered.number)) {
        const auto word = operator_states_.find(wanted.offered.service);
        wanted.status.by_operator =
            word == operator_states_.end() ? RequestedState() : word->second;
        if (known->is_replaced_by(wanted) &&
            known->status.check.wanted == wanted.status.check.wanted) {
            wanted.status.check = known->status.check;  // The helper reports only changes.
        }
        *known = std::move(wanted);
        watch(*known);
    } else {
        known->offered = std::move(wanted.offered);
        if (known->status.check.wanted != wanted.status.check.wanted) {
            known->status.check = wanted.status.check;
        }
        known->status.reported = wanted.status.reported;
        known->connection = wanted.connection;
        known->is_from_file = wanted.is_from_file;
        known->silence_ends = kNever;
    }
    return known;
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
            list.push_back(registered.saved(now, table_.member(), table_.address()));
        }
    }
    for (const auto& [service, word] : operator_states_) {
        list.push_back({{"operator_on", service}, {"word", word.saved(now)}});
    }
    return list.dump(-1, ' ', false, Document::error_handler_t::replace);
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
        // Older agents saved a state set by the operator, such as a drain, only per instance. Apply
        // it to the whole service.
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

Document LocalServices::on_check_result(const Document& request, ServiceChanges& changes) {
    RegisteredService* const registered =
        table_.find(text_at(request, "service"), uint32_at(request, "number"));
    if (registered != nullptr && !registered->has_ended() &&
        !registered->status.check.wanted.empty()) {
        registered->apply_check_result(request);
        announce(*registered, changes);
    }
    return Document{{"ok", true}};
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

bool LocalServices::is_file_reader(int connection) const {
    return connection >= 0 && file_reader_.pid != 0 && socket_.owner(connection) == file_reader_;
}

// Handles the list of service files from `memberctl service-files`. Ends instances restored from
// the agent's last run whose file is gone, because no process will register them again.
Document LocalServices::on_service_files(Instant now,
                                         int fd,
                                         const Document& request,
                                         ServiceChanges& changes) {
    file_reader_ = socket_.owner(fd);
    if (const Document* const files = value_of(request, "declared")) {
        declared_ = std::make_shared<const Document>(*files);
    }
    const Document* const list = value_of(request, "services");
    for (RegisteredService& registered : table_.all) {
        if (is_file_reader(registered.connection) &&
            !std::exchange(registered.is_from_file, true)) {
            is_changed_ = true;
        }
        const Document place =
            Document::array({registered.offered.service, registered.offered.port});
        if (registered.is_from_file && registered.connection < 0 && !registered.has_ended() &&
            list != nullptr && std::find(list->begin(), list->end(), place) == list->end()) {
            end(now, registered, changes);
        }
    }
    return Document{{"ok", true}};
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
    std::sort(reports.begin(), reports.end(),
              [&key](const Document& a, const Document& b) { return key(a) < key(b); });
    return Document(std::move(reports));
}

void LocalServices::presume_readiness(const SharedView& view, ServiceChanges& changes) {
    for (const RegisteredService* const registered : table_.presume_readiness(view)) {
        std::erase_if(changes, [registered](const ServiceInstance& change) {
            return change.is_same_place(registered->offered) && change.state != ServiceState::Ended;
        });
        announce(*registered, changes);
    }
}

}  // namespace memberd
