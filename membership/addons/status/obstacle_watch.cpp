#include "membership/addons/status/obstacle_watch.hpp"

#include <chrono>

#include "membership/addons/status/service_status.hpp"
#include "membership/addons/status/status_keeper.hpp"
#include "membership/local_api/reason_codes.hpp"

namespace memberd {
namespace {

// Shorter than StatusAnnouncer::kStoreSilence, so that a refusal isn't first reported as silence.
constexpr Duration kRefusalLasts = std::chrono::seconds(2);

std::string obstacle_of_candidate(const CandidateReport& report, const LocalFacts& facts) {
    const bool is_heard = facts.supervised.contains(report.service);
    if (facts.is_in_maintenance || (report.has_ended && is_heard)) {
        return "";  // The role that is heard may be that of a new supervisor.
    }
    return report.has_ended ? wording_of(ReasonCode::SupervisorEnded) + ", or has given up"
           : report.reports_role && !is_heard ? "its supervisor is silent, and may be frozen"
                                              : report.obstacle;
}

// Most obstacles may pass by themselves, but a missing setting doesn't.
Duration patience_with(const std::string& obstacle) {
    const ReasonCode code = reason_code(ReasonField::Obstacle, obstacle);
    const bool lacks_setting = code == ReasonCode::NeedsFence || code == ReasonCode::UnnamedDisk;
    return lacks_setting ? Duration::zero() : kTransitionMax;
}

}  // namespace

std::vector<MemberFinding> ObstacleWatch::find(Instant now,
                                               const LocalFacts& facts,
                                               const StatusIndex::Counts& holders) {
    const auto before = std::exchange(since_, {});
    std::vector<MemberFinding> found;
    for (const CandidateReport& report : facts.candidates) {
        const auto has_lasted = [&](const char* kind, Duration limit) {
            const auto known = before.find({kind, report.service});
            const Instant since = known == before.end() ? now : known->second;
            since_[{kind, report.service}] = since;
            return now >= since + limit;
        };
        if (const std::string text = obstacle_of_candidate(report, facts);
            !text.empty() && has_lasted(obstacle_kind::kBlocked, patience_with(text))) {
            found.push_back({report.has_ended ? obstacle_kind::kEnded : obstacle_kind::kBlocked,
                             report.service, text});
        }
        if (report.is_systemd_silent && has_lasted(obstacle_kind::kSilentSystemd, kTransitionMax)) {
            found.push_back({obstacle_kind::kSilentSystemd, report.service, ""});
        }
        // The following two go first, because full metadata drops the last obstacles.
        if (!report.refused_write.empty() && facts.supervised.contains(report.service) &&
            has_lasted(obstacle_kind::kRefusedWrite, kRefusalLasts)) {
            found.insert(found.begin(),
                         {obstacle_kind::kRefusedWrite, report.service, report.refused_write});
        }
        // A holder that has lost its power stays listed for up to the silence ceiling.
        if (const auto held = holders.find(report.service);
            held != holders.end() && report.places > 0 && report.reports_role &&
            report.obstacle.empty() && std::cmp_greater(held->second, report.places) &&
            has_lasted(obstacle_kind::kSurplus, facts.silence_ceiling + kTransitionMax)) {
            found.insert(found.begin(),
                         {obstacle_kind::kSurplus, report.service, std::to_string(report.places)});
        }
    }
    // One service stands for all, because they share the lease store.
    for (const CandidateReport& report : facts.candidates) {
        if (report.has_slow_writes && facts.supervised.contains(report.service)) {
            found.insert(found.begin(), {obstacle_kind::kSlowWrites, report.service});
            break;
        }
    }
    return found;
}

}  // namespace memberd
