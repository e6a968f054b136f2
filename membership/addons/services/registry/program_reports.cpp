#include "membership/addons/services/registry/program_reports.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "gossip/wire/messages.hpp"
#include "gossip/wire/msgpack.hpp"
#include "membership/addons/services/registry/service_request.hpp"
#include "membership/local_api/json_fields.hpp"
#include "membership/msgpack_scan.hpp"

namespace memberd {

std::string problem_of_report(const Document& report) {
    const std::string service = text_at(report, "service");
    if (service.size() > kServiceBytesMax || service.contains('/') ||
        !wire::is_plain_text(service)) {
        return fmt::format("the name of a service has 1 to {} bytes without /", kServiceBytesMax);
    }
    // Validate a program's report at the nesting depth that it will have in the agent's answer to
    // `checks`, so that clients can decode that answer.
    const Document answer = Document::array({Document::array({report})});
    return local::is_acceptable(Document::to_msgpack(answer))
               ? ""
               : "the report is nested too deeply, or has too many keys";
}

// The failure record of a service, created if necessary. Null if too many services have one.
ProgramReports::Failure* ProgramReports::find_or_add_failure(const std::string& service) {
    if (service.empty() || (failures_.size() >= kFailuresMax && !failures_.contains(service))) {
        return nullptr;
    }
    Failure& known = failures_[service];
    known.service = service;
    return &known;
}

void ProgramReports::on_job_ended(Instant now, const Document& job) {
    const EndedJob ended{text_at(job, "name"), text_at(job, "result"), now,
                         uint32_at(job, "period_s")};
    const auto known = std::ranges::find_if(jobs_, [&ended](const EndedJob& each) {
        return each.name == ended.name && each.result == ended.result;
    });
    if (known != jobs_.end()) {
        *known = ended;
    } else if (jobs_.size() < kJobsMax) {
        jobs_.push_back(ended);
    }
}

void ProgramReports::on_job_result(Instant now, const Document& result) {
    constexpr std::size_t kFaultTextBytesMax = 200;
    const std::string name = wire::plain_text(text_at(result, "name"), kFaultTextBytesMax);
    if (name.empty() || (job_results_.size() >= kJobsMax && !job_results_.contains(name))) {
        return;
    }
    ReportedJob reported{wire::plain_text(text_at(result, "failure"), kFaultTextBytesMax),
                         count_at(result, "ended_s").value_or(0),
                         now + std::chrono::seconds(uint32_at(result, "lasts_s"))};
    ReportedJob& known = job_results_[name];
    if (reported.replaces(known)) {
        known = std::move(reported);
    }
}

void ProgramReports::on_term_ended(const Document& term, const std::string& reason) {
    constexpr std::size_t kTimeBytesMax = 32;
    constexpr std::size_t kEndBytesMax = 160;
    ended_terms_.insert(ended_terms_.begin(),
                        EndedTerm{wire::plain_text(text_at(term, "service"), kServiceBytesMax),
                                  wire::plain_text(text_at(term, "began"), kTimeBytesMax),
                                  wire::plain_text(reason, kEndBytesMax), kNever});
    ended_terms_.resize(std::min(ended_terms_.size(), kEndedTermsMax));
}

void ProgramReports::on_report(Instant now, int connection, Document report) {
    candidates_.on_report(connection, at(report, "candidacy"));
    if (const Document& term = at(report, "term");
        !text_at(term, "end").empty() && term != at(reports_[connection], "term")) {
        on_term_ended(term, text_at(term, "end"));
    }
    if (const Document* const job = value_of(report, "job")) {
        on_job_ended(now, *job);
    }
    on_job_result(now, at(report, "job_result"));
    const std::string service = text_at(report, "service");
    const std::string reason = text_at(report, "outage");
    const std::uint64_t count = std::max(1U, uint32_at(report, "outages"));
    const bool is_turn = true_at(report, "in_turns");
    reports_[connection] = std::move(report);
    if (const auto known = failures_.find(service); reason.empty()) {
        if (known != failures_.end() && known->second.connection == connection) {
            failures_.erase(known);
        }
        return;
    }
    Failure* const failure = find_or_add_failure(service);
    if (failure == nullptr) {
        return;
    }
    if (failure->connection != connection) {
        failure->before = failure->reason.empty() ? 0 : failure->count;
        failure->connection = connection;
    }
    const std::uint64_t all = failure->before + count;
    if (failure->reason != reason || failure->count != all) {
        failure->last_at = now;
    }
    failure->kind = is_turn ? FailedProgram::Kind::Leased : FailedProgram::Kind::Own;
    failure->reason = reason;
    failure->count = all;
    failure->back_at = kNever;
}

void ProgramReports::forget(int connection) {
    // Forget a service file's failure when the connection that reported it closes: the file may be
    // deleted. If it isn't, `memberctl service-files` reconnects and reports the failure again.
    const bool is_over = source_of(connection).ends_with(".toml");
    if (const Document& term = at(reports_[connection], "term");
        term.is_object() && text_at(term, "end").empty()) {
        on_term_ended(term, "its supervisor ended without a report, as after a kill");
    }
    reports_.erase(connection);
    candidates_.on_closed(connection);
    for (auto known = failures_.begin(); known != failures_.end();) {
        const bool is_its = known->second.connection == connection;
        known->second.connection = is_its ? -1 : known->second.connection;
        known = is_its && is_over ? failures_.erase(known) : std::next(known);
    }
}

void ProgramReports::note_end(Instant now, const std::string& service) {
    const auto known = failures_.find(service);
    const bool is_explained = known != failures_.end() &&
                              known->second.kind != FailedProgram::Kind::Gone &&
                              known->second.back_at == kNever;
    if (is_explained) {
        return;  // The program has reported a more precise cause.
    }
    if (Failure* const failure = find_or_add_failure(service)) {
        failure->count = failure->reason.empty() ? 1 : failure->count + 1;
        failure->ran = failure->back_at == kNever ? Duration() : now - failure->back_at;
        failure->kind = FailedProgram::Kind::Gone;
        failure->reason = "its process ended";
        failure->last_at = now;
        failure->back_at = kNever;
    }
}

void ProgramReports::note_begin(Instant now, const std::string& service) {
    const auto known = failures_.find(service);
    if (known != failures_.end() && known->second.connection < 0 &&
        known->second.back_at == kNever) {
        known->second.back_at = now;
    }
}

void ProgramReports::expire(Instant now) {
    for (EndedTerm& term : ended_terms_) {
        term.expires_at = std::min(term.expires_at, now + kEndedTermLasts);
    }
    std::erase_if(ended_terms_, [now](const EndedTerm& term) { return now >= term.expires_at; });
    std::erase_if(job_results_, [now](const auto& job) { return now >= job.second.expires_at; });
    std::erase_if(jobs_, [now](const EndedJob& job) {
        const auto age = std::chrono::duration_cast<std::chrono::seconds>(now - job.at);
        return age >= kJobLastsMin && age >= 3 * std::chrono::seconds(job.period_s);
    });
    std::erase_if(failures_, [now](const auto& entry) {
        const Failure& failure = entry.second;
        const bool is_back =
            failure.back_at != kNever && now >= failure.back_at + proven_after(failure.ran);
        return failure.connection < 0 && (is_back || now >= failure.last_at + kFailureLasts);
    });
}

std::vector<FailedProgram> ProgramReports::failures() const {
    std::vector<FailedProgram> result;
    for (const auto& [service, failure] : failures_) {
        // A program that exited once and is back was merely restarted, which is no failure.
        if (failure.back_at == kNever || failure.count > 1) {
            result.push_back(failure);
        }
    }
    return result;
}

std::string ProgramReports::source_of(int connection) const {
    const auto report = reports_.find(connection);
    return report == reports_.end() ? "" : text_at(report->second, "source");
}

}  // namespace memberd
