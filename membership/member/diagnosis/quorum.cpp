#include "membership/member/diagnosis/quorum.hpp"

#include <algorithm>

#include "membership/member/diagnosis/ephemeral.hpp"

namespace memberd {
namespace {

bool is_forgotten(const MemberInfo* member, WallTime now) {
    return member == nullptr || !counts_as_member(*member, now);
}

}  // namespace

QuorumCount count_majority(const QuorumRule& rule, const SharedMembers& members, bool is_in_doubt) {
    QuorumCount count;
    if (!rule.is_set()) {
        return count;
    }
    std::uint64_t suspect = 0;
    const auto add = [&](const MemberInfo& member) {
        count.alive += member.state == MemberState::Alive ? 1 : 0;
        suspect += member.state == MemberState::Suspect ? 1 : 0;
    };
    for (const std::string& name : rule.roster) {
        if (const auto found = members.find(name); found != members.end()) {
            add(found->second);
        }
    }
    count.expected = rule.roster.size();
    if (rule.roster.empty()) {
        count.alive = members.count(MemberState::Alive);
        suspect = members.count(MemberState::Suspect);
        // If the cluster has outgrown its configured size, count the majority from its real size.
        // Otherwise both halves of a partition could be the majority.
        count.expected = std::max(*rule.expected, count.alive + suspect);
    }
    const bool is_majority = 2 * count.alive > count.expected;
    const bool may_be_majority = 2 * (count.alive + suspect) > count.expected;
    count.state = is_in_doubt || (may_be_majority && !is_majority) ? Majority::Unknown
                  : is_majority                                    ? Majority::Majority
                                                                   : Majority::Minority;
    return count;
}

bool is_silent(const MemberInfo& member) {
    return member.state == MemberState::Dead && member.cause != kCauseProcessEnded &&
           member.cause != kCauseRestarting;
}

std::uint64_t LossWatch::count_live(const SharedMembers& members) const {
    const MemberInfo* const self = members.get(self_);
    return members.on_ring_count() + (self != nullptr && !self->is_on_ring() ? 1 : 0);
}

std::optional<LossWatch::Loss> LossWatch::loss(WallTime now, const SharedMembers& members) const {
    if (!loss_) {
        return std::nullopt;
    }
    std::uint64_t forgotten = forgotten_;
    members.for_each_change(seen_,
                            [&](const std::string& name, const auto* before, const auto* after) {
                                if (std::ranges::binary_search(lost_, name)) {
                                    forgotten += is_forgotten(after, now) ? 1U : 0U;
                                    forgotten -= is_forgotten(before, seen_at_) ? 1U : 0U;
                                }
                            });
    if (forgotten >= loss_->lost) {
        return std::nullopt;
    }
    const Loss rest{loss_->lost - forgotten, loss_->before - forgotten};
    return 2 * count_live(members) > rest.before ? std::nullopt : std::optional(rest);
}

void LossWatch::count_forgotten() {
    forgotten_ =
        static_cast<std::uint64_t>(std::ranges::count_if(lost_, [this](const std::string& name) {
            return is_forgotten(seen_.get(name), seen_at_);
        }));
}

void LossWatch::note(const Moment& now, const SharedMembers& members) {
    members.for_each_change(std::exchange(seen_, members),
                            [&](const std::string& name, const auto*, const MemberInfo* member) {
                                if (name != self_ && member != nullptr && is_silent(*member)) {
                                    silent_.emplace(name, now.at);
                                } else {
                                    silent_.erase(name);
                                }
                            });
    seen_at_ = now.wall;
    count_forgotten();
    if (loss_ && !loss(now.wall, members)) {
        loss_.reset();
        lost_.clear();
        samples_.clear();
    }
    std::erase_if(samples_, [&now](const Sample& sample) { return now.at - sample.at > kWindow; });
    const std::uint64_t live = count_live(members);
    for (const Sample& before : samples_) {
        const auto has_died = [&before](const auto& entry) { return entry.second > before.at; };
        const std::uint64_t fewer = before.live - std::min(before.live, live);
        if (2 * fewer < before.live || fewer <= (loss_ ? loss_->lost : 0)) {
            continue;  // The usual case, which saves counting the silent members.
        }
        const std::uint64_t lost =
            std::min(fewer, static_cast<std::uint64_t>(std::ranges::count_if(silent_, has_died)));
        if (lost > (loss_ ? loss_->lost : 0) && 2 * lost >= before.live) {
            loss_ = Loss{lost, before.live};
            lost_.clear();
            for (const auto& entry : silent_) {
                if (has_died(entry)) {
                    lost_.push_back(entry.first);
                }
            }
            count_forgotten();
        }
    }
    samples_.push_back(Sample{now.at, live});
}

}  // namespace memberd
