#include "membership/addons/services/outcome_reports.hpp"

#include <algorithm>
#include <map>
#include <string>

#include "gossip/wire/messages.hpp"
#include "membership/addons/services/registry/instance_status.hpp"
#include "membership/member/core/arguments.hpp"

namespace memberd {
namespace {

// The most successes or failures of an instance that a program may report at once, so that one
// program can't outweigh all others in outlier ejection. Programs report once a second.
constexpr std::uint64_t kCountMax = 100'000;
constexpr Duration kReportDelayMax = std::chrono::seconds(1);
// This agent's report of an outlier outlasts the ejection by this time, while clients retry it.
constexpr Duration kTrial = std::chrono::seconds(10);

bool is_count(const Document& value) {
    return value.is_number_unsigned() && value.get<std::uint64_t>() <= kCountMax;
}

// An entry is [name, good, bad].
bool is_entry(const Document& entry) {
    return entry.is_array() && entry.size() >= 3 && entry[0].is_string() && is_count(entry[1]) &&
           is_count(entry[2]);
}

}  // namespace

OutcomeReports::OutcomeReports(AgentCore& core)
    : core_(core),
      random_(core.engine.self().claim.instance) {}

void OutcomeReports::serve(const Requester& requester, const local::Request& request) {
    Arguments arguments(request.arguments);
    const std::string service = arguments.text("service");
    const Document list = arguments.array("answers");
    if (!core_.replies.accept(requester, arguments)) {
        return;
    }
    if (!std::ranges::all_of(list, is_entry)) {
        core_.replies.refuse(requester, "bad_request",
                             "\"answers\" must have entries [name, good, bad] with numbers up to "
                             "100000");
        return;
    }
    core_.service_uses->note(std::string_view(service).substr(0, kServiceBytesMax));
    const SharedView& view = core_.recorder.view();
    std::map<std::string, AnswerCounts> answers;
    bool may_differ = false;
    for (const Document& entry : list) {
        const auto name = entry[0].get<std::string>();
        const auto found = view.find_instance(name);
        if (found.instance != nullptr && found.instance->service == service) {
            answers[name] = {entry[1].get<std::uint64_t>(), entry[2].get<std::uint64_t>()};
            may_differ = may_differ || differs_on_purpose(*found.instance);
        }
    }
    if (!may_differ && !list.empty()) {
        std::vector<OutlierEjection::Change> changes;
        failing_.count(core_.now, service, answers, changes);
        on_changes(changes);
    }
    core_.replies.reply(requester, Document::object());
}

void OutcomeReports::advance() {
    if (core_.now >= failing_.next_deadline()) {
        std::vector<OutlierEjection::Change> changes;
        failing_.advance(core_.now, changes);
        on_changes(changes);
    }
    for (auto& [instance, complaint] : reports_) {
        if (core_.now >= complaint.due) {
            complaint.due = kNever;
            send_report(instance, complaint.ejection + kTrial);
        }
    }
}

Instant OutcomeReports::next_deadline() const {
    Instant next = failing_.next_deadline();
    for (const auto& [instance, complaint] : reports_) {
        next = std::min(next, complaint.due);
    }
    return next;
}

void OutcomeReports::send_report(const std::string& instance, Duration lasts) {
    const auto found = core_.recorder.view().find_instance(instance);
    if (found.instance != nullptr && found.instance->state == ServiceState::Ready &&
        found.member->name != core_.config.name) {
        core_.engine.complain(core_.now, found.member->name, found.instance->service,
                              found.instance->number, lasts, core_.out);
    }
}

void OutcomeReports::on_changes(const std::vector<OutlierEjection::Change>& changes) {
    for (const auto& [kind, instance, ejection] : changes) {
        if (kind == OutlierEjection::Change::Kind::Ejected) {
            core_.log->info("{} fails for this machine, and gets no requests from it for {:.0f} s",
                            instance, seconds(ejection));
            reports_[instance] = {core_.now + random_.between({}, kReportDelayMax), ejection};
        } else if (kind == OutlierEjection::Change::Kind::Recovered) {
            const auto known = reports_.find(instance);
            if (known != reports_.end() && known->second.due == kNever) {
                send_report(instance, Duration::zero());
            }
            reports_.erase(instance);
        }
        core_.recorder.record_ejection(instance, kind == OutlierEjection::Change::Kind::Ejected,
                                       core_.wall, core_.events);
    }
}

}  // namespace memberd
