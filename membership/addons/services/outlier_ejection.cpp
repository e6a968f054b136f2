#include "membership/addons/services/outlier_ejection.hpp"

#include <algorithm>

namespace memberd {
namespace {

constexpr Duration kSuspicionMax = std::chrono::minutes(5);
// An instance whose outlier ejection has ended counts as recovered after this long without a
// report, because programs stop reporting outcomes when no request fails.
constexpr Duration kTrialMax = std::chrono::minutes(1);

// An instance is ejected as an outlier only after this many failed requests beyond its first. Right
// after an earlier ejection, one failure is enough.
constexpr std::uint64_t kBadMin = 2;
constexpr std::uint64_t kPercentMin = 35;
constexpr std::uint64_t kTimesWorse = 4;
constexpr std::uint64_t kGoodInARow = 3;
// A suspicion ends when this many outcomes don't confirm it.
constexpr std::uint64_t kAnswersEnough = 8;
constexpr std::uint64_t kAnswersMax = 100;

AnswerCounts operator-(const AnswerCounts& a, const AnswerCounts& b) {
    return {a.good - b.good, a.bad - b.bad};
}

void operator+=(AnswerCounts& a, const AnswerCounts& b) {
    a.good += b.good;
    a.bad += b.bad;
}

bool has_share(const AnswerCounts& own) {
    return own.bad > 0 && 100 * own.bad >= kPercentMin * own.all();
}

}  // namespace

// An outlier fails four times as often as its peers. The peers are charged two extra failures, so
// that a small sample ejects nothing: they must have answered at least six times.
bool OutlierEjection::Suspicion::fails() const {
    return own.bad >= (ejection > Duration::zero() ? 1 : kBadMin) && has_share(own) &&
           own.bad * (others.all() + 2) >= kTimesWorse * (others.bad + 2) * own.all();
}

bool OutlierEjection::Suspicion::is_over() const {
    return (ejection > Duration::zero() && good_in_a_row >= kGoodInARow) ||
           (own.all() >= kAnswersEnough && !has_share(own)) || own.all() >= kAnswersMax;
}

void OutlierEjection::count(Instant now,
                            const std::string& service,
                            const std::map<std::string, AnswerCounts>& answers,
                            std::vector<Change>& changes) {
    AnswerCounts all;
    for (const auto& [name, counts] : answers) {
        all += counts;
    }
    Suspicions& suspicions = services_[service];
    for (auto& [name, known] : suspicions) {
        const auto found = answers.find(name);
        const AnswerCounts own = found == answers.end() ? AnswerCounts() : found->second;
        known.others += all - own;
        if (!known.is_ejected) {
            known.own += own;
            known.good_in_a_row = own.bad > 0 ? 0 : known.good_in_a_row + own.good;
        }
    }
    for (const auto& [name, own] : answers) {
        if (own.bad > 0 && !suspicions.contains(name)) {
            suspicions[name] = {
                .ends = now + kSuspicionMax, .own = {own.good, own.bad - 1}, .others = all - own};
        }
    }
    for (auto each = suspicions.begin(); each != suspicions.end();) {
        auto& [name, known] = *each;
        if (!known.is_ejected && known.fails()) {
            const Duration ejection = std::clamp(2 * known.ejection, kEjectionFirst, kEjectionMax);
            known = {.ends = now + ejection, .ejection = ejection, .is_ejected = true};
            changes.push_back({Change::Kind::Ejected, name, ejection});
        }
        each = known.is_over() ? close_suspicion(suspicions, each, changes) : std::next(each);
    }
    if (suspicions.empty()) {
        services_.erase(service);
    }
}

void OutlierEjection::advance(Instant now, std::vector<Change>& changes) {
    for (auto& [service, suspicions] : services_) {
        for (auto each = suspicions.begin(); each != suspicions.end();) {
            auto& [name, known] = *each;
            if (now >= known.ends && known.is_ejected) {
                known.is_ejected = false;
                known.ends = now + kTrialMax;
                changes.push_back({Change::Kind::Readmitted, name});
            }
            each = now >= known.ends ? close_suspicion(suspicions, each, changes) : std::next(each);
        }
    }
    std::erase_if(services_, [](const auto& entry) { return entry.second.empty(); });
}

OutlierEjection::Suspicions::iterator OutlierEjection::close_suspicion(
    Suspicions& suspicions, Suspicions::iterator which, std::vector<Change>& changes) {
    if (which->second.ejection > Duration::zero()) {
        changes.push_back({Change::Kind::Recovered, which->first});
    }
    return suspicions.erase(which);
}

Instant OutlierEjection::next_deadline() const {
    Instant next = kNever;
    for (const auto& [service, suspicions] : services_) {
        for (const auto& [name, known] : suspicions) {
            next = std::min(next, known.ends);
        }
    }
    return next;
}

}  // namespace memberd
