// The part of LocalServices that answers the requests on services.sock (LOCAL_API.md section 6).
// Every request gets one reply, and a refusal says why. local_services.cpp follows the registered
// instances from then on.
#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include <fmt/format.h>

#include "gossip/wire/messages.hpp"
#include "gossip/wire/service.hpp"
#include "membership/addons/services/registry/local_services.hpp"
#include "membership/addons/services/registry/service_request.hpp"
#include "membership/local_api/json_fields.hpp"
#include "membership/service_document.hpp"

namespace memberd {
namespace {

Document failure(std::string sentence) {
    return Document{{"ok", false}, {"error", std::move(sentence)}};
}

Document lack_of_room() {
    return failure(
        fmt::format("the services of a machine have at most {} bytes of names and tags together",
                    kMemberServicesBytesMax));
}

}  // namespace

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
    // LOCAL_API.md promises these two keys to users' own clients.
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
        // A service file may name no process. Its keys must not return when its agent restarts.
        if (!known->has_ended() && known->owner == wanted.owner) {
            wanted.status.key_loss = known->status.key_loss;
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
            list != nullptr && std::ranges::find(*list, place) == list->end()) {
            end(now, registered, changes);
        }
    }
    return Document{{"ok", true}};
}

}  // namespace memberd
