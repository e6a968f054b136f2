#include "membership/addons/services/registry/registered_service.hpp"

#include <algorithm>
#include <string>
#include <utility>

#include "gossip/wire/service.hpp"
#include "membership/addons/services/registry/hangs.hpp"
#include "membership/addons/services/registry/service_request.hpp"
#include "membership/config/json_shape.hpp"
#include "membership/local_api/parse_json.hpp"
#include "membership/service_document.hpp"

namespace memberd {
namespace {

bool is_recoverable_in(const Document& document, const RegisteredService& registered) {
    const Document* const said = value_of(document, "recoverable");
    return said != nullptr && said->is_boolean()
               ? said->get<bool>()
               : registered.offered.keys.run == 0 && !registered.has_only_copy &&
                     !registered.is_for_other;
}

// A program that hangs doesn't register again, and a restart of its agent must move no key.
Document saved_hang(const RegisteredService& registered) {
    const InstanceStatus& status = registered.status;
    Document saved{{"since", status.hang.since.time_since_epoch().count()},
                   {"reported", status.reported_hang},
                   {"has_timed_out", status.check.has_timed_out},
                   {"has_lost_requests", status.hang.has_lost_requests},
                   {"has_lost_keys", status.hang.has_lost_keys}};
    if (status.stopped_pid != 0) {
        saved["cpu_ns"] = registered.stop_detector.cpu_ns();
    }
    return saved;
}

void restore_hang(Instant now, const Document& saved, RegisteredService& registered) {
    InstanceStatus& status = registered.status;
    status.hang = {std::min(now, Instant(Duration(saved.value("since", std::int64_t{0})))),
                   now + kHangNotice, true_at(saved, "has_lost_requests"),
                   true_at(saved, "has_lost_keys")};
    status.reported_hang = text_at(saved, "reported");
    status.check.has_timed_out = true_at(saved, "has_timed_out");
    if (const auto cpu_ns = count_at(saved, "cpu_ns")) {
        registered.stop_detector = StopDetector(*cpu_ns);
        status.stopped_pid = registered.owner.pid;
    }
}

void restore_key_loss(Instant now, const Document& saved, InstanceStatus& status) {
    status.is_stopping = true_at(saved, "stopping");
    status.key_loss.has_lost_keys = true_at(saved, "has_lost_keys");
    if (const Document* const since = value_of(saved, "failing_since")) {
        status.key_loss.failing_since =
            std::min(now, Instant(Duration(since->get<std::int64_t>())));
    }
}

}  // namespace

Instant RegisteredService::next_deadline() const {
    return std::min({hold_ends, silence_ends, status.check.awaited_until,
                     status.by_program.next_deadline(), status.by_operator.next_deadline()});
}

bool RegisteredService::is_replaced_by(const RegisteredService& wanted) const {
    const std::vector<Endpoint>& mine = status.listens;
    const std::vector<Endpoint>& its = wanted.status.listens;
    const bool may_share_address =
        mine.empty() || its.empty() || std::ranges::find_first_of(mine, its) != mine.end();
    return !has_ended() && served_on < 0 && !is_for_other && !wanted.is_for_other &&
           owner.pid != 0 && owner == wanted.owner && offered.service == wanted.offered.service &&
           offered.port != 0 && offered.port == wanted.offered.port && may_share_address;
}

void RegisteredService::apply_options(const Document& request) {
    has_only_copy = true_at(request, "only_copy");
    is_recoverable = is_recoverable_in(request, *this);
    status.reported_hang = text_at(request, "hangs");
    status.is_stopping = true_at(request, "stopping");
}

void RegisteredService::apply_check_result(const Document& request) {
    RequestedCheck& check = status.check;
    if (text_at(request, "op") == "rate_limited") {
        check.refusal = text_at(request, "refusal");
        return;
    }
    // A timeout may leave an instance ready, but never makes one ready that starts or has failed.
    check.has_timed_out =
        true_at(request, "timed_out") && !check.is_awaited() && !check.is_rejected();
    check.problem = text_at(request, "problem");
    check.awaited_until = kNever;
}

void RegisteredService::apply_status(Instant now, const Document& request) {
    if (const auto state = state_in(request)) {
        const Document* limit = value_of(request, "for");
        const bool has_limit = limit != nullptr && limit->is_number();
        status.is_stopping = status.is_stopping && *state != ServiceState::Ready;
        status.by_program.set(*state, text_at(request, "reason"),
                              has_limit ? now + from_seconds(limit->get<double>()) : kNever);
    }
    if (request.contains("listens")) {
        status.listens = listens_in(request);
    }
    if (request.contains("addresses")) {
        addresses = addresses_in(request);
    }
}

ServiceInstance RegisteredService::shown(const Endpoint& member,
                                         const std::optional<std::string>& maintenance) const {
    InstanceStatus all = status;
    if (maintenance && all.by_operator.draining() == nullptr) {
        all.by_operator.set(ServiceState::Draining, *maintenance);
    }
    ServiceInstance instance = shown_instance(offered, all, member);
    if (has_ended()) {
        instance.state = ServiceState::Ended;
        instance.reason.clear();
        instance.problem.clear();
    }
    return instance;
}

Document RegisteredService::saved(const Moment& now, const std::string& member_name) const {
    Document entry = to_document(offered, member_name, "");
    entry["pid"] = owner.pid;
    entry["started"] = owner.started;
    entry["by_program"] = status.by_program.saved(now);
    entry["by_operator"] = status.by_operator.saved(now);
    entry["for_other"] = is_for_other;
    entry["from_file"] = is_from_file;
    entry["check"] = status.check.wanted;
    entry["check_problem"] = status.check.problem.value_or(status.reported);
    entry["has_lost_keys"] = status.key_loss.has_lost_keys;
    if (status.key_loss.failing_since != kNever) {
        entry["failing_since"] = status.key_loss.failing_since.time_since_epoch().count();
    }
    if (status.is_stopping) {
        entry["stopping"] = true;
    }
    entry["listens"] = Document::array();
    for (const Endpoint& address : status.listens) {
        entry["listens"].push_back(to_string(address));
    }
    for (const Endpoint& address : addresses) {
        entry["addresses"].push_back(ip_text(address));
    }
    entry["has_listened"] = status.has_listened;
    entry["is_starting"] = status.is_starting();
    entry["recoverable"] = is_recoverable;
    if (!status.hang_reason().empty()) {
        entry["hang"] = saved_hang(*this);
    }
    return entry;
}

std::optional<RegisteredService> RegisteredService::from_saved(const Moment& now,
                                                               const Document& saved) {
    auto instance = instance_from_document(saved);
    if (!instance || !is_valid(*instance)) {
        return std::nullopt;
    }
    RegisteredService result;
    result.is_for_other = true_at(saved, "for_other");
    result.is_from_file = saved.value("from_file", false);
    result.owner = {static_cast<pid_t>(uint32_at(saved, "pid")),
                    saved.value("started", std::uint64_t{0})};
    if (result.owner.pid == 0 ? !result.is_for_other : !is_running(result.owner)) {
        if (instance->hold_ms == 0) {
            return std::nullopt;
        }
        result = RegisteredService();
        result.hold_ends = now.at + std::chrono::milliseconds(instance->hold_ms);
    }
    result.status.listens = listens_in(saved);
    result.addresses = addresses_in(saved);
    result.status.has_listened = saved.value("has_listened", false);
    if (saved.value("is_starting", false)) {
        result.status.seen.emplace();
    }
    result.status.check.wanted = text_at(saved, "check");
    if (const std::string problem = text_at(saved, "check_problem");
        result.status.check.wanted.empty()) {
        result.status.reported = problem;
    } else if (!problem.empty()) {
        result.status.check.problem = problem;
    }
    restore_key_loss(now.at, saved, result.status);
    if (const Document* by_operator = value_of(saved, "by_operator")) {
        result.status.by_operator = RequestedState::from_saved(now, *by_operator);
        result.status.by_program =
            RequestedState::from_saved(now, saved.value("by_program", Document()));
    } else {
        // 0.1.0 didn't save whether the operator or the program set an instance's state. Attribute
        // a drain to the operator, who won't repeat the command; a program resends its own state.
        const Instant ends(Duration(saved.value("state_ends", kNever.time_since_epoch().count())));
        RequestedState& word = instance->state == ServiceState::Draining ? result.status.by_operator
                                                                         : result.status.by_program;
        word.set(instance->state, instance->reason, ends);
    }
    instance->state = ServiceState::Ready;
    instance->reason.clear();
    result.offered = *std::move(instance);
    // Files up to 0.10.0 lack `recoverable` and `only_copy`, so only the next `serve` can tell.
    result.is_recoverable = saved.contains("recoverable") && is_recoverable_in(saved, result);
    if (const Document* const hang = value_of(saved, "hang")) {
        restore_hang(now.at, *hang, result);
    }
    return result;
}

bool can_restore_services(std::string_view saved) {
    const std::string condition = R"({"reason": "", "ends": -1, "?ends_utc": -1})";
    const std::string state =
        R"({"?draining": )" + condition + R"(, "?unhealthy": )" + condition + "}";
    const JsonShape of_operator(R"({"operator_on": "", "word": )" + state + "}");
    // The optional fields are those that the files of some releases lack.
    const std::string fields = R"("service": "", "number": 0, "port": 0, "state": "", "weight": 0.5,
        "hold_s": 0.5, "tags": {"*": ""}, "pid": 0, "started": 0, "?state_ends": -1, "?host": "",
        "?reason": "", "?problem": "", "?request_weight": 0.5, "?keys": {}, "?for_other": true,
        "?from_file": true, "?strict_readiness": true, "?check": "", "?check_problem": "",
        "?failing_since": -1, "?stopping": true,
        "?has_lost_keys": true, "?listens": [""], "?addresses": [""], "?has_listened": true,
        "?is_starting": true, "?recoverable": true, "?hang": {"since": -1, "reported": "",
        "has_timed_out": true, "has_lost_requests": true, "has_lost_keys": true, "?cpu_ns": 0})";
    const JsonShape of_instance("{" + fields + R"(, "?by_program": )" + state +
                                R"(, "?by_operator": )" + state + "}");
    const auto is_right = [&](const Document& entry) {
        if (entry.contains("operator_on") || entry.contains("word")) {
            return of_operator.fits(entry) && !text_at(entry, "operator_on").empty();
        }
        // restore() skips an entry of another kind, which a later version may add.
        return !(entry.contains("service") || entry.contains("pid")) || of_instance.fits(entry);
    };
    const Document list = parse_json(saved);
    return JsonShape(R"([{"?boot": 0}])").fits(list) && std::ranges::all_of(list, is_right);
}

}  // namespace memberd
