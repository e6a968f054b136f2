#include "membership/addons/services/registry/candidate_reports.hpp"

#include <utility>

#include "gossip/members/service_instance.hpp"
#include "gossip/wire/messages.hpp"
#include "gossip/wire/msgpack.hpp"
#include "membership/local_api/json_fields.hpp"

namespace memberd {

void CandidateReports::on_report(int connection, const Document& candidacy) {
    constexpr std::size_t kReasonBytes = 160;
    const std::string service = wire::plain_text(text_at(candidacy, "service"), kServiceBytesMax);
    if (const auto before = running_.extract(connection)) {
        ended_.erase(before.mapped().service);
    }
    if (!service.empty()) {
        ended_.erase(service);
        running_[connection] = {service,
                                wire::plain_text(text_at(candidacy, "obstacle"), kReasonBytes),
                                wire::plain_text(text_at(candidacy, "refused_write"), kReasonBytes),
                                uint32_at(candidacy, "places"),
                                true_at(candidacy, "reports_role"),
                                true_at(candidacy, "renews_in_store"),
                                true_at(candidacy, "systemd_silent"),
                                true_at(candidacy, "slow_writes"),
                                true_at(candidacy, "needs_force")};
    }
}

void CandidateReports::on_closed(int connection) {
    if (const auto closed = running_.extract(connection); closed && ended_.size() < kEndedMax) {
        const std::string& service = closed.mapped().service;
        ended_[service] = {.service = service, .has_ended = true};
    }
}

std::vector<CandidateReport> CandidateReports::all() const {
    std::map<std::string, CandidateReport> best = ended_;
    for (const auto& [connection, report] : running_) {
        CandidateReport& known = best.emplace(report.service, report).first->second;
        if (known.has_ended || report.obstacle.empty()) {
            known = report;
        }
    }
    std::vector<CandidateReport> reports;
    reports.reserve(best.size());
    for (auto& [service, report] : best) {
        reports.push_back(std::move(report));
    }
    return reports;
}

}  // namespace memberd
