#include "detector/accusations.hpp"

#include <algorithm>

namespace memberd {

bool Accusations::add(MemberId subject, MemberId accuser, Instant expires_at) {
    const auto known = std::ranges::find_if(list_, [&](const Accusation& accusation) {
        return accusation.subject == subject && accusation.accuser == accuser;
    });
    if (known != list_.end()) {
        known->expires_at = expires_at;
        return false;
    }
    if (list_.size() >= kAccusationsMax) {
        return false;
    }
    list_.push_back({subject, accuser, expires_at});
    return true;
}

template <typename Predicate>
std::vector<MemberId> Accusations::drop(Predicate is_over) {
    std::vector<MemberId> subjects;
    std::erase_if(list_, [&](const Accusation& accusation) {
        if (is_over(accusation)) {
            subjects.push_back(accusation.subject);
            return true;
        }
        return false;
    });
    std::erase_if(subjects, [this](MemberId subject) { return is_accused(subject); });
    std::ranges::sort(subjects);
    subjects.erase(std::unique(subjects.begin(), subjects.end()), subjects.end());
    return subjects;
}

std::vector<MemberId> Accusations::expire(Instant now) {
    return drop([&](const Accusation& accusation) { return accusation.expires_at <= now; });
}

std::vector<MemberId> Accusations::withdraw(MemberId subject, MemberId accuser) {
    return drop([&](const Accusation& accusation) {
        return accusation.subject == subject && accusation.accuser == accuser;
    });
}

std::vector<MemberId> Accusations::forget(MemberId member) {
    return drop([&](const Accusation& accusation) {
        return accusation.subject == member || accusation.accuser == member;
    });
}

bool Accusations::is_accused(MemberId subject) const {
    return std::ranges::any_of(
        list_, [subject](const Accusation& accusation) { return accusation.subject == subject; });
}

std::vector<MemberId> Accusations::accusers_of(Instant now, MemberId subject) const {
    std::vector<MemberId> accusers;
    for (const Accusation& accusation : list_) {
        if (accusation.subject == subject && accusation.expires_at > now) {
            accusers.push_back(accusation.accuser);
        }
    }
    return accusers;
}

Instant Accusations::next_expiry() const {
    Instant next = kNever;
    for (const Accusation& accusation : list_) {
        next = std::min(next, accusation.expires_at);
    }
    return next;
}

}  // namespace memberd
