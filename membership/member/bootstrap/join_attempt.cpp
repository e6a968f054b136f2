#include "membership/member/bootstrap/join_attempt.hpp"

#include <algorithm>
#include <utility>

namespace memberd {

JoinAttempt::JoinAttempt(std::vector<HostPort> asked) : asked_(std::move(asked)) {}

void JoinAttempt::note_refusal(const Seeds& seeds,
                               const Endpoint& from,
                               const std::string& reason) {
    if (!contains(addresses(seeds), from)) {
        return;
    }
    if (!contains(refused_by_, from)) {
        refused_by_.push_back(from);
    }
    if (!contains(reasons_, reason)) {
        reasons_.push_back(reason);
    }
}

bool JoinAttempt::is_refused(const Seeds& seeds) const {
    return std::ranges::all_of(asked_, [&](const HostPort& name) {
        const std::vector<Endpoint> known = seeds.addresses_of(name);
        const bool has_answer = !known.empty() || seeds.error_of(name);
        return has_answer && std::ranges::all_of(known, [this](const Endpoint& e) {
                   return contains(refused_by_, e);
               });
    });
}

std::vector<std::string> JoinAttempt::reasons(const Seeds& seeds) const {
    std::vector<std::string> all = reasons_;
    for (const HostPort& name : asked_) {
        const auto error = seeds.error_of(name);
        if (error && seeds.addresses_of(name).empty() && !contains(all, *error)) {
            all.push_back(*error);
        }
    }
    return all;
}

std::vector<Endpoint> JoinAttempt::addresses(const Seeds& seeds) const {
    std::vector<Endpoint> all;
    for (const HostPort& name : asked_) {
        const std::vector<Endpoint> known = seeds.addresses_of(name);
        all.insert(all.end(), known.begin(), known.end());
    }
    return all;
}

}  // namespace memberd
