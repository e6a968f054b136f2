#include "membership/addons/services/registry/outlier_votes.hpp"

#include <algorithm>

#include "membership/local_api/reason_codes.hpp"

namespace memberd {
namespace {

constexpr Duration kClusterEjectionFirst = std::chrono::seconds(30);
constexpr Duration kClusterEjectionMax = std::chrono::seconds(120);
constexpr Duration kRememberedFor = std::chrono::minutes(1);
constexpr Duration kComplaintMax = std::chrono::minutes(2);
constexpr std::size_t kVotersMax = 64;
constexpr std::size_t kPlacesMax = 256;
constexpr std::size_t kNamesMax = 3;

std::string reason_of(const std::map<std::string, Instant>& members) {
    std::string text = wording_of(ReasonCode::Outlier);
    std::size_t count = 0;
    for (const auto& [name, until] : members) {
        if (++count > kNamesMax) {
            return text + " and " + std::to_string(members.size() - kNamesMax) + " more fail";
        }
        text += count == 1 ? "" : count == members.size() ? " and " : ", ";
        text += name;
    }
    return text + " fail";
}

}  // namespace

void OutlierVotes::on_vote(Instant now,
                           const InstanceKey& key,
                           const std::string& member,
                           Duration lasts) {
    if (instances_.size() >= kPlacesMax && !instances_.contains(key)) {
        return;
    }
    Known& known = instances_[key];
    if (!known.reason.empty()) {
        return;
    }
    if (lasts <= Duration::zero()) {
        known.until.erase(member);
    } else if (known.until.size() < kVotersMax || known.until.contains(member)) {
        known.until[member] = now + std::min(lasts, kComplaintMax);
    }
}

void OutlierVotes::advance(
    Instant now,
    std::size_t needed,
    const std::function<bool(const InstanceKey&, bool is_ejected)>& may_be_ejected) {
    for (auto& [key, known] : instances_) {
        std::erase_if(known.until, [now](const auto& each) { return now >= each.second; });
        if (!known.reason.empty()) {
            if (now >= known.ends || !may_be_ejected(key, true)) {
                known.reason.clear();
                known.ends = now + kRememberedFor;
            }
        } else if (known.until.size() >= needed && may_be_ejected(key, false)) {
            known.length = now < known.ends ? std::min(2 * known.length, kClusterEjectionMax)
                                            : kClusterEjectionFirst;
            known.ends = now + known.length;
            known.reason = reason_of(known.until);
            known.until.clear();
        }
    }
    std::erase_if(instances_, [now](const auto& entry) {
        const Known& known = entry.second;
        return known.reason.empty() && known.until.empty() && now >= known.ends;
    });
}

std::string OutlierVotes::reason(const InstanceKey& key) const {
    const auto known = instances_.find(key);
    return known == instances_.end() ? "" : known->second.reason;
}

void OutlierVotes::forget(const std::string& service) {
    std::erase_if(instances_,
                  [&service](const auto& entry) { return entry.first.service == service; });
}

}  // namespace memberd
