#include "membership/member/diagnosis/find_problem.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "membership/member/diagnosis/ephemeral.hpp"

namespace memberd {
namespace {

std::string text_of_waiting(const Situation& situation) {
    const std::string start = situation.name + " knows no other member yet";
    if (!situation.silent_seed.empty()) {
        return fmt::format("{}. {}.", start, text_of_silence(situation.silent_seed));
    }
    return fmt::format("{}, because {}.", start,
                       situation.obstacle.empty() ? "no seed answers" : situation.obstacle);
}

std::string text_of_overdue_peer(const Situation& situation) {
    return fmt::format(
        "{} has reached no other member since its restart{}. It shows the members as they were "
        "before.",
        situation.name, situation.obstacle.empty() ? "" : ", because " + situation.obstacle);
}

std::string text_of_lost_address(const Situation& situation) {
    return fmt::format(
        "No other member reaches {}, because this machine no longer has the address {}. If it has "
        "another one now, {}.",
        situation.name, situation.lost_address, situation.wording.readdress);
}

std::string text_of_removal(const Situation& situation) {
    return fmt::format("The other members have removed {} and own its keys, because {}. {}.",
                       situation.name,
                       situation.unreached.empty() ? "it didn't answer them" : situation.unreached,
                       situation.status.waits_to_be_reached
                           ? "It stays out until a member has reached it"
                           : fmt::format("It tries to return at {}, or at once if you {}",
                                         situation.returns_at, situation.wording.restart));
}

Problem problem_of_reach(const Situation& situation) {
    const std::string& name = situation.name;
    if (!situation.unreached.empty()) {
        return {ProblemKind::Unreached,
                fmt::format("Others may remove {}: {}.", name, situation.unreached)};
    }
    if (situation.status.is_poorly_reached) {
        return {ProblemKind::Unreached,
                fmt::format("Most members can't connect to {}{}. Check the network and the "
                            "firewalls between them.",
                            name, situation.has_given_up_keys ? ", so it owns no keys" : "")};
    }
    if (situation.has_given_up_keys) {
        return {ProblemKind::Unreached,
                fmt::format("Most members couldn't connect to {} until a moment ago. It owns keys "
                            "again soon.",
                            name)};
    }
    return {};
}

Problem problem_of_majority(const Situation& situation) {
    const std::string& name = situation.name;
    const QuorumCount& majority = situation.majority;
    if (majority.state == Majority::Minority) {
        return {
            ProblemKind::Minority,
            fmt::format("{} sees a minority: {} of {} members. The others may go on without it.",
                        name, majority.alive, majority.expected)};
    }
    if (majority.state == Majority::Unknown) {
        return {ProblemKind::Doubt,
                fmt::format("{} can't tell at present whether it sees the majority of the members.",
                            name)};
    }
    if (majority.state == Majority::NotSet && situation.loss) {
        return {ProblemKind::Minority,
                fmt::format("{} of {} members were lost within a minute. They may only be "
                            "partitioned, and go on without {}.",
                            situation.loss->lost, situation.loss->before, name)};
    }
    return problem_of_reach(situation);
}

}  // namespace

std::string text_of_silence(const std::string& seed) {
    return fmt::format(
        "{} accepts connections, but its answers don't arrive. Perhaps its agent is frozen, "
        "another program has that port, a round trip takes more than half a second, or the network "
        "in between loses large packets, as a VPN with a wrong MTU does",
        seed);
}

Problem find_problem(const Situation& situation, const SharedMembers& members) {
    const EngineStatus& status = situation.status;
    const std::string& name = situation.name;
    const QuorumCount& majority = situation.majority;
    if (!situation.lost_address.empty()) {
        return {situation.returns_at.empty() ? ProblemKind::Unreached : ProblemKind::Removed,
                text_of_lost_address(situation)};
    }
    if (!situation.returns_at.empty()) {
        return {ProblemKind::Removed, text_of_removal(situation)};
    }
    if (situation.is_peer_overdue) {
        return {ProblemKind::Alone, text_of_overdue_peer(situation)};
    }
    const bool is_single = status.alive + status.suspect <= 1;
    // A member whose peers have all left, or were forgotten or terminated, misses no answer.
    const auto has_peer = [&](auto is_wanted) {
        return std::ranges::any_of(members, [&](const auto& entry) {
            return entry.first != name && is_wanted(entry.second) &&
                   counts_as_member(entry.second, situation.now);
        });
    };
    const bool is_unanswered =
        (status.is_alone && has_peer([](const MemberInfo&) { return true; })) ||
        (is_single ? has_peer(is_silent) : situation.is_in_doubt);
    if (is_single && situation.waits_for_seed && majority.state != Majority::Majority) {
        return {ProblemKind::Alone, text_of_waiting(situation)};
    }
    if (status.alive <= 1 && is_unanswered && majority.state != Majority::Majority) {
        return {ProblemKind::Alone,
                fmt::format("{0} reaches no other member. Either all have failed, or {0} is "
                            "partitioned and they go on without it.",
                            name)};
    }
    if (situation.is_list_partial) {
        return {ProblemKind::Doubt,
                fmt::format("{} hasn't received the whole member list yet, so keys may have other "
                            "owners than it shows.",
                            name)};
    }
    if (!is_single && situation.is_in_doubt) {
        return {ProblemKind::Doubt,
                fmt::format("{} is partitioned or overloaded, or was a moment ago. Others may have "
                            "removed it, and own its keys.",
                            name)};
    }
    return problem_of_majority(situation);
}

}  // namespace memberd
